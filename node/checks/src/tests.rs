//! A checker in virtual time, on a host with Traefik in front of one application. `scope/tests/e2e/sites.rs` makes real requests.

mod harmless;
mod ingresses;
mod shared;

use std::time::Duration;

use diagnosis::Moment;
use shared_settings::Watched;
use topology::cluster::ClusterWriter;
use topology::model::fact::SiteState::{Down, Paused, Up};
use topology::model::fact::{
    Certificate, CheckFailure, Container, ContainerExit, ContainerState, Direction, ExitCause, Fact, Flow, FlowKey,
    FlowOwner, Host, InterfaceAddress, Listener, ListenerKey, NotChecked, Port, Process, Protocol, Site, SiteState,
    SymptomEndpoint, WorkloadReport,
};
use topology::model::graph::FactChange;
use topology::model::metrics::{FlowMetrics, MetricBlock, RequestCounts, RequestProtocol, RequestSample};
use topology::{ContainerId, HostId, Netns, ProcessId, Timestamp, Timing};

use crate::call::Attempt;
use crate::{CheckConfig, Checker, Outcome, SavedChecks};

const CONFIG: CheckConfig = CheckConfig { given: Vec::new(), finds_sites: true };

struct World {
    writer: ClusterWriter,
    checker: Checker,
    watched: Watched,
    now: Moment,
}

impl World {
    fn empty() -> Self {
        let now = Moment { uptime: Duration::ZERO, at: Timestamp(1_800_000_000_000) };
        let checker = Checker::new(own(), &CONFIG, SavedChecks::default(), Timing::REAL, now.at);
        let mut world = Self { writer: ClusterWriter::default(), checker, watched: Watched::default(), now };
        let networks = [("eth0", [10, 0, 0, 1]), ("docker0", [172, 17, 0, 1])];
        let networks = networks.map(|(name, address)| InterfaceAddress::new(name, address.into(), 24)).into();
        world.put(Fact::Host(Host { netns: Some(Netns(1)), networks, ..Host::default() }));
        world
    }

    fn with(application: Container) -> Self {
        let mut world = Self::empty();
        let port =
            |port| Port { container_port: port, protocol: Protocol::Tcp, published: Some(([0; 4], port).into()) };
        world.put(Fact::Container(Container { ports: vec![port(80), port(443)], ..container("traefik") }));
        world.listen("traefik", Netns(2), "0.0.0.0", 80);
        world.listen("traefik", Netns(2), "0.0.0.0", 443);
        world.put(Fact::Container(application));
        world
    }

    /// The site has said `status` for two minutes.
    fn usually(status: u16) -> Self {
        let mut world = Self::with(application("shop"));
        world.run(120, status);
        world
    }

    /// nginx runs in the namespace of the host, and has a certificate.
    fn with_nginx(address: &str) -> Self {
        let mut world = Self::empty();
        world.put(Fact::Container(unit("nginx")));
        world.listen("nginx", Netns(1), address, 443);
        let report = WorkloadReport::new(SymptomEndpoint::outside("alpha/nginx".to_owned()));
        world.put(Fact::Workload(WorkloadReport { certificates: vec![certificate(Timestamp(0))], ..report }));
        world
    }

    /// Opens a flow of the process in a namespace. Its serial number is the port.
    fn connect(&mut self, netns: Netns, direction: Direction, remote: [u8; 4], port: u16) {
        let owner = FlowOwner::Process(process_in(netns));
        let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote: remote.into(), port };
        self.put(Fact::Flow(Flow { open: true, ..Flow::new(key, port.into(), netns, self.now.at) }));
    }

    /// From now on, a visitor from outside gets responses on port 80 of a namespace.
    fn visit(&mut self, netns: Netns, server_errors: u32) {
        self.connect(netns, Direction::Incoming, [203, 0, 113, 7], 80);
        let recent = RequestCounts { responses: 5, checked: 5, server_errors, ..RequestCounts::default() };
        let sample =
            RequestSample { protocol: RequestProtocol::Http, recent, rate: 0, totals: [0; 3], is_sampled: false };
        let flows = FlowMetrics { at: self.now.at, requests: vec![(80, sample)], ..FlowMetrics::default() };
        self.writer.add_metrics(&own(), [MetricBlock::Flows(flows)]);
    }

    fn put(&mut self, fact: Fact) {
        self.writer.apply(&own(), [FactChange::put(fact)]);
    }

    fn listen(&mut self, program: &str, netns: Netns, address: &str, port: u16) {
        let id = process_in(netns);
        let container = Some(if netns == Netns(1) { unit(program).id } else { container(program).id });
        self.put(Fact::Process(Process {
            name: program.to_owned(),
            container,
            netns: Some(netns),
            ..Process::new(id)
        }));
        let key = ListenerKey { netns, protocol: Protocol::Tcp, address: address.parse().unwrap(), port };
        self.put(Fact::Listener(Listener { key, v6_only: false, owners: vec![id] }));
    }

    fn run(&mut self, seconds: u32, status: u16) -> Vec<String> {
        self.run_with(seconds, |_| response(status))
    }

    /// Returns the URL and the address of each request.
    fn run_with(&mut self, seconds: u32, respond: impl Fn(&Attempt) -> Outcome) -> Vec<String> {
        let mut requests = Vec::new();
        for _ in 0..seconds {
            self.now = Moment { uptime: self.now.uptime + Checker::INTERVAL, at: Timestamp(self.now.at.0 + 1000) };
            self.checker.follow(&self.writer.cluster(), &self.watched, self.now);
            for call in self.checker.due(self.now) {
                let mut outcomes = Vec::new();
                while let Some(attempt) = call.next_attempt(&outcomes) {
                    requests.push(format!("{} at {}", attempt.url, attempt.route.as_ref().unwrap().address));
                    outcomes.push(Outcome { route: attempt.route.clone(), ..respond(attempt) });
                }
                self.checker.finish(call.best_of(outcomes), self.now);
            }
        }
        requests
    }

    /// The different requests of some minutes in which all sites work.
    fn requests(&mut self) -> Vec<String> {
        let mut requests = self.run(200, 200);
        requests.sort();
        requests.dedup();
        requests
    }

    /// The URL of each site that is only listed, with the reason.
    fn not_checked(&self) -> Vec<(&str, NotChecked)> {
        self.checker.sites().filter_map(|site| Some((&*site.url, site.not_checked?))).collect()
    }

    fn site(&self) -> &Site {
        self.checker.sites().next().unwrap()
    }

    fn state(&self) -> SiteState {
        self.site().state
    }
}

fn own() -> HostId {
    HostId::new("alpha").unwrap()
}

fn process_in(netns: Netns) -> ProcessId {
    ProcessId { pid: 100 + netns.0 as u32, start: 1 }
}

fn response(status: u16) -> Outcome {
    Outcome { status: Some(status), ..Outcome::default() }
}

fn container(name: &str) -> Container {
    Container { name: name.to_owned(), ..Container::new(ContainerId::new(name).unwrap()) }
}

fn unit(name: &str) -> Container {
    let id = ContainerId::new(&format!("unit-{name}")).unwrap();
    Container { id, is_application: true, ..container(name) }
}

fn application(name: &str) -> Container {
    let labels = [("traefik.http.routers.a.rule".to_owned(), format!("Host(`{name}.test`)"))].into();
    Container { labels, ..container(name) }
}

fn certificate(not_after: Timestamp) -> Certificate {
    let other_names = vec!["*.shop.test".to_owned()];
    Certificate { not_before: Timestamp(0), not_after, name: "shop.test".to_owned(), port: 443, other_names }
}

#[test]
fn a_site_that_is_up_is_called_once_a_minute_and_its_fact_stays_the_same() {
    let mut world = World::usually(200);
    let before = world.site().clone();
    assert_eq!(world.run(600, 200), ["https://shop.test/ at 10.0.0.1:443"; 10]);
    assert_eq!((world.site(), before.state), (&before, Up));
}

#[test]
fn given_sites_do_not_wait_for_their_turn_before_the_first_check() {
    let mut world = World::empty();
    let given = ["https://shop.test/", "https://wiki.test/"].map(|url| url.parse().unwrap()).into();
    let config = CheckConfig { given, finds_sites: false };
    let mut checker = Checker::new(own(), &config, SavedChecks::default(), Timing::REAL, world.now.at);
    checker.due_look_ups().iter().for_each(|look_up| checker.set_address(look_up));
    checker.follow(&world.writer.cluster(), &Watched::default(), world.now);
    assert!(checker.due(world.now).is_empty());
    world.now.uptime += Timing::REAL.burst;
    assert_eq!(checker.due(world.now).len(), 2);
}

#[test]
fn a_status_is_evaluated_by_the_usual_one() {
    let cases = [(200, 302, Up), (200, 401, Up), (404, 404, Up), (200, 404, Down), (200, 403, Down), (503, 503, Down)];
    for (usual, later, want) in cases {
        let mut world = World::usually(usual);
        world.run(125, later);
        assert_eq!(world.state(), want, "{usual}, then {later}");
        world.run(700, 200);
        assert_eq!(world.state(), Up);
    }
}

#[test]
fn a_short_exception_does_not_become_the_usual_status() {
    let mut world = World::usually(404);
    for (seconds, status) in [(600, 404), (120, 200), (300, 404)] {
        world.run(seconds, status);
    }
    assert_eq!(world.state(), Up);
}

#[test]
fn the_scheme_is_the_one_that_reaches_the_workload() {
    // Columns: the status with HTTPS and with HTTP, where 308 leads to HTTPS.
    for (secure, plain, want) in [(404, 200, "http://shop.test"), (502, 308, "https://shop.test")] {
        let mut world = World::with(application("shop"));
        world.run_with(80, |attempt| match attempt.url.scheme() {
            "https" => response(secure),
            _ => Outcome { is_redirect_to_https: plain == 308, ..response(plain) },
        });
        assert_eq!(world.site().url, want);
    }
}

#[test]
fn labels_choose_the_request_but_never_its_address() {
    let cases = [
        ("traefik.http.routers.a.rule", "Host(`169.254.169.254`)", Some("https://169.254.169.254/ at 10.0.0.1:443")),
        (Site::LABEL, "/health", Some("https://shop.test/health at 10.0.0.1:443")),
        (Site::LABEL, "http://10.0.0.2/", None),
        (Site::LABEL, "false", None),
        ("sablier.enable", "true", None),
    ];
    for (label, value, want) in cases {
        let mut shop = application("shop");
        shop.labels.insert(label.to_owned(), value.to_owned());
        assert_eq!(World::with(shop).run(80, 200).first().map(String::as_str), want, "{label}={value}");
    }
}

#[test]
fn the_labels_of_another_host_cause_no_request() {
    let mut world = World::with(container("db"));
    world.writer.apply(&HostId::new("beta").unwrap(), [FactChange::put(Fact::Container(application("shop")))]);
    assert_eq!(world.run(80, 200), [""; 0]);
}

#[test]
fn the_name_in_a_certificate_is_a_site_unless_the_listener_has_a_foreign_address() {
    for (address, want) in [("10.0.0.1", Some("https://shop.test/ at 10.0.0.1:443")), ("10.0.0.2", None)] {
        let mut requests = World::with_nginx(address).run(200, 200);
        requests.dedup();
        assert_eq!(requests, Vec::from_iter(want));
    }
}

#[test]
fn a_certificate_fails_when_it_expires() {
    let mut world = World::with(application("shop"));
    let end = Timestamp(world.now.at.0 + 100_000);
    world.run_with(220, |_| Outcome { certificate: Some(certificate(end)), ..response(200) });
    assert_eq!((world.state(), world.site().failure), (Down, Some(CheckFailure::Expired)));
}

#[test]
fn a_stopped_site_is_not_called_but_a_crashed_one_is_down() {
    for (cause, want) in [(ExitCause::Requested, Paused), (ExitCause::OutOfMemory, Down)] {
        let mut world = World::usually(200);
        let last_exit = Some(ContainerExit { at: world.now.at, code: 137, cause });
        world.put(Fact::Container(Container { state: ContainerState::Exited(137), last_exit, ..application("shop") }));
        assert_eq!((world.run(110, 404).is_empty(), world.state()), (want == Paused, want));
    }
}

#[test]
fn a_site_that_is_down_stays_so_when_its_container_is_stopped() {
    for usual in [200, 404] {
        let mut world = World::usually(usual);
        world.run(125, 500);
        let last_exit = Some(ContainerExit { at: world.now.at, code: 0, cause: ExitCause::Requested });
        world.put(Fact::Container(Container { state: ContainerState::Exited(0), last_exit, ..application("shop") }));
        world.run(600, 404);
        assert_eq!(world.state(), Down, "usually {usual}");
    }
}

#[test]
fn a_workload_has_two_minutes_to_start_and_its_outage_begins_with_the_start() {
    let mut world = World::usually(200);
    let start = Timestamp(world.now.at.0 + 1);
    world.put(Fact::Container(Container { started_at: Some(start), ..application("shop") }));
    assert!(world.run(119, 502).len() <= 2 && world.state() != Down);
    world.run(15, 502);
    assert_eq!((world.state(), world.site().since), (Down, start));
}

#[test]
fn many_sites_with_a_login_stay_below_the_limit_of_fail2ban() {
    let mut world = World::with(container("db"));
    (0..9).for_each(|number| world.put(Fact::Container(application(&format!("site{number}")))));
    let per_minute = Vec::from_iter((0..60).map(|_| world.run(60, 401).len()));
    assert!(per_minute.windows(20).all(|window| window.iter().sum::<usize>() < 5), "{per_minute:?}");
    assert!(world.checker.sites().all(|site| site.state == Up));
}

#[test]
fn a_restart_keeps_the_usual_status_and_leaves_a_gap_in_the_history() {
    let mut world = World::usually(200);
    let saved = serde_json::from_value(serde_json::to_value(world.checker.saved()).unwrap()).unwrap();
    world.now = Moment { uptime: Duration::ZERO, at: Timestamp(world.now.at.0 + 3_600_000) };
    world.checker = Checker::new(own(), &CONFIG, saved, Timing::REAL, world.now.at);
    world.run(180, 404);
    let [up, down] = world.checker.results()[&world.site().key()].periods[..] else { panic!("two periods") };
    assert!(up.is_up && !down.is_up && up.until.seconds_until(down.from) >= 3600);
}

#[test]
fn without_labels_a_site_is_paused_while_a_backend_is_stopped_and_the_proxy_misses_it() {
    let cases =
        [(ExitCause::Requested, 502, Paused), (ExitCause::Requested, 500, Down), (ExitCause::OutOfMemory, 502, Down)];
    for (cause, status, want) in cases {
        let mut world = World::with_nginx("10.0.0.1");
        let networks = [("a".to_owned(), vec![[172, 17, 0, 2].into()])].into();
        let shop = Container { networks, init_pid: Some(process_in(Netns(2)).pid), ..container("shop") };
        world.put(Fact::Container(shop.clone()));
        world.listen("shop", Netns(2), "0.0.0.0", 80);
        world.connect(Netns(1), Direction::Outgoing, [172, 17, 0, 2], 80);
        world.run(120, 200);
        let last_exit = Some(ContainerExit { at: world.now.at, code: 137, cause });
        world.put(Fact::Container(Container { state: ContainerState::Exited(137), last_exit, ..shop.clone() }));
        assert_eq!((world.run(600, status).len() == 1, world.state()), (want == Paused, want), "{cause:?}, {status}");
        world.put(Fact::Container(shop));
        world.run(80, 200);
        assert_eq!(world.state(), Up);
    }
}

#[test]
fn a_port_is_a_site_after_an_hour_of_http_unless_it_belongs_to_an_exporter() {
    for (program, want) in [("wiki", Some("http://10.0.0.1/ at 10.0.0.1:80")), ("node_exporter", None)] {
        let mut world = World::empty();
        world.put(Fact::Container(unit(program)));
        world.listen(program, Netns(1), "0.0.0.0", 80);
        world.visit(Netns(1), 0);
        assert_eq!(world.run(3600, 200), [""; 0]);
        assert_eq!(world.run(80, 200).first().map(String::as_str), want);
    }
}

#[test]
fn an_error_in_real_traffic_causes_one_check_at_once() {
    let mut world = World::usually(200);
    world.visit(Netns(2), 1);
    assert_eq!([world.run(1, 200).len(), world.run(5, 200).len()], [1, 0]);
}
