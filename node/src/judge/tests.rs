//! Outages of a shop, from the signals to the problems: `api` and `worker` use `db` on host `a`, and `api` uses `payment` on host `b`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, Direction, ExitCause, Failure, Flow, FlowKey, FlowOwner,
    Host, InterfaceAddress, Limit, Listener, ListenerKey, Port, Process, Protocol, ResourceLimits, Silence,
};
use topology::model::graph::FactChange;
use topology::model::metrics::{Histogram, RequestCounts, RequestProtocol};
use topology::model::signal::{Destination, Holder};
use topology::problems::{self, Problem, Severity, Silences};
use topology::{ContainerId, HostLiveness, Netns, ProcessId};

use super::*;

/// A container with one process. The number is its pid, its namespace, and the end of its address.
#[derive(Clone, Copy)]
struct Service(&'static str, &'static str, u8);

const API: Service = Service("a", "api", 2);
const WORKER: Service = Service("a", "worker", 3);
const DB: Service = Service("a", "db", 4);
const WEB: Service = Service("a", "web", 5);
const ADMIN: Service = Service("a", "admin", 6);
const PAYMENT: Service = Service("b", "payment", 7);

/// The published port of `payment`.
const PAYMENT_AT: &str = "10.0.0.2:80";
const DB_AT: &str = "172.17.1.4:80";

fn peer(host: &str) -> HostId {
    HostId::new(&format!("peer-{host}")).unwrap()
}

fn number(host: &str) -> u8 {
    host.as_bytes()[0] - b'a' + 1
}

impl Service {
    fn process(self) -> ProcessId {
        ProcessId { pid: self.2.into(), start: 0 }
    }

    fn netns(self) -> Netns {
        Netns(self.2.into())
    }

    fn container(self) -> Container {
        let Self(host, name, last) = self;
        let labels = [("com.docker.compose.project", "shop"), ("com.docker.compose.service", name)];
        let port = Port { container_port: 80, protocol: Protocol::Tcp, published: "0.0.0.0:80".parse().ok() };
        Container {
            name: format!("shop-{name}-1"),
            labels: labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into(),
            networks: [("shop".to_owned(), vec![IpAddr::from([172, 17, number(host), last])])].into(),
            ports: Vec::from_iter((host == "b").then_some(port)),
            init_pid: Some(last.into()),
            limits: Some(ResourceLimits { memory_bytes: Some(48 << 20), ..ResourceLimits::default() }),
            ..Container::new(ContainerId::new(&format!("container-{name}")).unwrap())
        }
    }

    fn flow(self, direction: Direction, to: &str) -> FlowKey {
        let to: SocketAddr = to.parse().unwrap();
        let owner = FlowOwner::Process(self.process());
        FlowKey { owner, direction, protocol: Protocol::Tcp, remote: to.ip(), port: to.port() }
    }
}

struct Shop {
    writer: ClusterWriter,
    judges: BTreeMap<&'static str, Judge>,
    now: Moment,
    /// The signals that each round repeats, with their hosts.
    signals: Vec<(&'static str, Signal)>,
    flows: u32,
    was_critical: bool,
    /// With a hosted service: the facts of each host, which are all that its judge knows.
    own_facts: Option<BTreeMap<String, ClusterWriter>>,
}

impl Shop {
    /// The shop after two good minutes.
    fn new() -> Self {
        Self::start(None)
    }

    fn of_hosted_service() -> Self {
        Self::start(Some(BTreeMap::new()))
    }

    fn start(own_facts: Option<BTreeMap<String, ClusterWriter>>) -> Self {
        let judges = ["a", "b", "c"].map(|host| (host, Judge::new(peer(host), Timing::REAL))).into();
        let now = Moment { uptime: Duration::ZERO, at: Timestamp(1_800_000_000_000) };
        let writer = ClusterWriter::default();
        let mut shop = Self { writer, judges, now, signals: Vec::new(), flows: 0, was_critical: false, own_facts };
        for name in ["a", "b", "c"] {
            let networks = [("eth0", [10, 0, 0, number(name)]), ("docker0", [172, 17, number(name), 1])];
            let networks = networks.map(|(name, address)| InterfaceAddress::new(name, address.into(), 24)).into();
            shop.put(name, Fact::Host(Host { name: name.into(), netns: Some(Netns(1)), networks, ..Host::default() }));
        }
        for service in [API, WORKER, DB, WEB, ADMIN, PAYMENT] {
            let (container, netns) = (service.container(), service.netns());
            let process = Process::new(service.process());
            let process = Process { netns: Some(netns), container: Some(container.id.clone()), ..process };
            let key = ListenerKey { netns, protocol: Protocol::Tcp, address: Ipv4Addr::UNSPECIFIED.into(), port: 80 };
            let listener = Listener { key, v6_only: false, owners: vec![service.process()] };
            for fact in [Fact::Container(container), Fact::Process(process), Fact::Listener(listener)] {
                shop.put(service.0, fact);
            }
        }
        for (client, to) in [(WEB, "172.17.1.2:80"), (API, DB_AT), (WORKER, DB_AT), (API, PAYMENT_AT)] {
            shop.open(client, Direction::Outgoing, to);
        }
        shop.open(PAYMENT, Direction::Incoming, "10.0.0.1:80");
        shop.pass(120);
        shop
    }

    fn put(&mut self, host: &str, fact: Fact) {
        self.apply(host, FactChange::put(fact));
    }

    fn apply(&mut self, host: &str, change: FactChange) {
        if let Some(own_facts) = &mut self.own_facts {
            own_facts.entry(host.to_owned()).or_default().apply(&peer(host), [change.clone()]);
        }
        self.writer.apply(&peer(host), [change]);
    }

    fn open(&mut self, owner: Service, direction: Direction, other: &str) {
        self.flows += 1;
        let flow = Flow::new(owner.flow(direction, other), self.flows, owner.netns(), self.now.at);
        self.put(owner.0, Fact::Flow(Flow { open: true, ..flow }));
    }

    fn close(&mut self, client: Service, to: &str) {
        self.apply(client.0, FactChange::Remove(FactKey::Flow(client.flow(Direction::Outgoing, to))));
    }

    fn change(&mut self, service: Service, change: impl FnOnce(&mut Container)) {
        let mut container = service.container();
        change(&mut container);
        self.put(service.0, Fact::Container(container));
    }

    fn exit(&mut self, service: Service, code: i64, cause: ExitCause) {
        let last_exit = Some(ContainerExit { at: self.now.at, code, cause });
        self.change(service, |it| (it.state, it.last_exit) = (ContainerState::Exited(code), last_exit));
    }

    /// `to` is an address with a port, or a name.
    fn attempt(&mut self, client: Service, to: &str, failure: Option<Failure>, count: u64) {
        let destination = to.parse().map_or_else(|_| Destination::Name(to.to_owned()), Destination::Address);
        let (host, netns, client) = (client.0, client.netns(), FlowOwner::Process(client.process()));
        self.signals.push((host, Signal::Attempts { client, netns, destination, failure, count }));
    }

    /// The client loses its connection to `old`, and fails at `new` from now on.
    fn fail(&mut self, client: Service, [old, new]: [&str; 2], failure: Failure) {
        self.close(client, old);
        self.attempt(client, new, Some(failure), 1);
    }

    fn lose_db(&mut self, code: i64, cause: ExitCause) {
        self.exit(DB, code, cause);
        self.fail(API, [DB_AT, "db"], Failure::NoSuchName);
        self.fail(WORKER, [DB_AT; 2], Failure::Unreachable);
    }

    fn use_up(&mut self, service: Service, limit: Limit, percent: u8) {
        let holder = Holder::Container(service.container().id);
        self.signals.push((service.0, Signal::Usage { holder, limit, object: "80".to_owned(), percent, max: 64 }));
    }

    fn lose_host(&mut self, host: &str) {
        self.judges.remove(host);
        self.writer.set_life(&peer(host), HostLiveness::Gone { since: self.now.at });
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds / INTERVAL.as_secs() {
            self.now.uptime += INTERVAL;
            self.now.at.0 += 1000 * INTERVAL.as_secs();
            let cluster = self.writer.cluster();
            for (host, judge) in &mut self.judges {
                let old = Vec::from_iter(judge.symptoms.keys().map(|it| FactChange::Remove(FactKey::Symptom(*it))));
                let signals = self.signals.iter().filter(|(at, _)| at == host).map(|(_, signal)| signal.clone());
                let own = self.own_facts.as_mut().and_then(|all| all.get_mut(*host)).map(ClusterWriter::cluster);
                let new = judge
                    .round(self.now, own.as_ref().unwrap_or(&cluster), signals.collect())
                    .into_iter()
                    .map(Fact::Symptom);
                self.writer.apply(&peer(host), old.into_iter().chain(new.map(FactChange::put)));
            }
            self.was_critical |= self.problems().iter().any(|it| it.severity == Severity::Critical);
        }
    }

    fn problems(&mut self) -> Vec<Problem> {
        problems::of(&self.writer.cluster())
    }

    /// Each problem as `SEVERITY SUBJECT KIND [AFFECTED]`, without the name of the project.
    fn lines(&mut self) -> Vec<String> {
        let line = |it: Problem| format!("{:?} {} {} [{}]", it.severity, it.subject, it.kind, it.affected.join(" "));
        self.problems().into_iter().map(|it| line(it).replace("shop/", "")).collect()
    }
}

type Incident = fn(&mut Shop);

#[test]
fn a_killed_database_is_one_problem_until_it_works_again() {
    let mut shop = Shop::new();
    shop.lose_db(137, ExitCause::OutOfMemory);
    shop.pass(10);
    let [early] = &shop.problems()[..] else { panic!("{:?}", shop.lines()) };
    shop.pass(40);
    let [problem] = &shop.problems()[..] else { panic!("{:?}", shop.lines()) };
    assert_eq!((early.severity, problem.severity, &early.id), (Severity::Warning, Severity::Critical, &problem.id));
    assert_eq!(problem.summary, "shop/db was killed: out of memory (limit 48 MB)");
    assert_eq!(problem.impact, "shop/api and shop/worker cannot reach it");

    let version = |shop: &mut Shop| shop.judges["a"].symptoms.clone();
    let before = version(&mut shop);
    shop.pass(600);
    assert_eq!(version(&mut shop), before, "a lasting outage causes traffic in the mesh");

    shop.signals.clear();
    shop.change(DB, |_| {});
    [API, WORKER].into_iter().for_each(|client| shop.open(client, Direction::Outgoing, DB_AT));
    shop.pass(24);
    assert_eq!(shop.lines(), [""; 0]);
}

#[test]
fn a_hosted_service_names_a_cause_on_another_host_like_a_mesh() {
    let incidents: [Incident; 3] =
        [|it| it.lose_host("b"), |it| it.change(PAYMENT, |payment| payment.state = ContainerState::Paused), |_| {}];
    for incident in incidents {
        let [of_mesh, of_service] = [Shop::new(), Shop::of_hosted_service()].map(|mut shop| {
            incident(&mut shop);
            shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
            shop.pass(60);
            shop.lines()
        });
        assert!(matches!(&of_mesh[..], [only] if only.starts_with("Critical") && only.contains("api")), "{of_mesh:?}");
        assert_eq!(of_service, of_mesh);
    }
}

#[test]
fn each_cause_is_one_problem_with_the_right_subject() {
    let cases: [(Incident, &[&str]); 22] = [
        (
            |it| {
                for _ in 0..5 {
                    let at = Some(it.now.at);
                    it.change(DB, |db| db.oom_kill_at = at);
                    it.pass(10);
                }
            },
            &["Critical db oom-kills [api worker]"],
        ),
        // The client crashes before it can fail.
        (
            |it| {
                it.exit(DB, 0, ExitCause::Requested);
                it.close(API, DB_AT);
                for _ in 0..5 {
                    it.exit(API, 1, ExitCause::Unknown);
                    it.pass(10);
                }
            },
            &["Critical db stopped [api]"],
        ),
        (
            |it| {
                it.change(API, |api| api.networks.clear());
                it.fail(API, [DB_AT, "db"], Failure::LookupError);
            },
            &["Critical api disconnected []"],
        ),
        (
            |it| {
                it.change(DB, |db| db.networks = [("shop".to_owned(), vec![[172, 17, 1, 99].into()])].into());
                it.fail(API, [DB_AT; 2], Failure::TimedOut);
            },
            &["Critical db stale-address [api]"],
        ),
        // An old warning is not the cause.
        (
            |it| {
                it.attempt(DB, "metrics", Some(Failure::NoSuchName), 1);
                it.pass(600);
                it.fail(API, [DB_AT; 2], Failure::TimedOut);
            },
            &["Critical db timed-out [api worker]"],
        ),
        // An old problem does not explain a new one.
        (
            |it| {
                it.use_up(DB, Limit::Cpu, 90);
                it.pass(600);
                it.use_up(API, Limit::OpenFiles, 100);
            },
            &["Critical db throttled [api worker]", "Critical api files-full [web]"],
        ),
        (
            |it| {
                it.judges.remove("b");
                it.fail(API, [PAYMENT_AT; 2], Failure::Unreachable);
                it.writer.forget(&peer("b"));
            },
            &["Critical b host-lost [api]"],
        ),
        // Another server over IPv6 is no fallback.
        (
            |it| {
                it.open(API, Direction::Outgoing, "[2001:db8::1]:80");
                it.fail(API, [PAYMENT_AT; 2], Failure::Refused);
            },
            &["Critical payment refused [api]"],
        ),
        (
            |it| it.attempt(API, "[fd00::4]:80", Some(Failure::Unreachable), 1),
            &[], // It falls back to IPv4.
        ),
        (
            |it| {
                it.fail(API, [DB_AT, "db"], Failure::LookupTimedOut);
                it.fail(API, [PAYMENT_AT, "payment"], Failure::LookupError);
            },
            &["Critical DNS dns-failed [api]"],
        ),
        (|it| it.lose_db(0, ExitCause::Requested), &["Critical db stopped [api worker]"]),
        (|it| it.fail(API, [PAYMENT_AT; 2], Failure::TimedOut), &["Critical payment timed-out [api]"]),
        (|it| it.fail(API, [DB_AT, "172.17.1.4:81"], Failure::Refused), &["Critical api wrong-destination [web]"]),
        (|it| it.fail(API, [PAYMENT_AT, "paymnet"], Failure::NoSuchName), &["Critical api wrong-destination [web]"]),
        (|it| it.attempt(API, "metrics", Some(Failure::NoSuchName), 1), &["Warning api failing-destination []"]),
        (|it| it.use_up(API, Limit::Cpu, 90), &["Critical api throttled [web]"]),
        (|it| it.use_up(ADMIN, Limit::Cpu, 90), &["Warning admin throttled []"]),
        (|it| it.change(DB, |db| db.health = Some(ContainerHealth::Unhealthy)), &["Warning db unhealthy []"]),
        (
            |it| {
                it.signals.push(("b", Signal::Frozen(PAYMENT.process())));
                it.use_up(PAYMENT, Limit::AcceptQueue, 100);
                it.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
                it.use_up(API, Limit::OpenFiles, 100);
            },
            &["Critical payment frozen [api web]"],
        ),
        (
            |it| {
                it.use_up(PAYMENT, Limit::Space, 100);
                it.pass(60);
                it.lose_host("b");
                it.lose_host("c");
                it.fail(API, [PAYMENT_AT; 2], Failure::Unreachable);
            },
            &["Critical b host-lost [api]"],
        ),
        (
            |it| {
                it.use_up(PAYMENT, Limit::Space, 100);
                it.pass(2);
                it.lose_db(1, ExitCause::Unknown);
            },
            &["Critical payment disk-full [api]", "Critical db crashed [api worker]"],
        ),
        (
            |it| {
                for _ in 0..5 {
                    it.lose_db(1, ExitCause::Unknown);
                    it.pass(10);
                }
            },
            &["Critical db crash-loop [api worker]"],
        ),
    ];
    for (number, (incident, want)) in cases.into_iter().enumerate() {
        let mut shop = Shop::new();
        incident(&mut shop);
        shop.pass(50);
        assert_eq!(shop.lines(), want, "case {number}: {:#?}", shop.problems());
    }
}

#[test]
fn routine_work_is_never_critical() {
    let cases: [(&str, Incident); 9] = [
        ("a redeployment of 30 s", |it| {
            it.lose_db(0, ExitCause::Requested);
            it.pass(30);
            it.signals.clear();
        }),
        ("a stop of an unused container", |it| it.exit(ADMIN, 0, ExitCause::Requested)),
        ("a failed job", |it| it.exit(WORKER, 1, ExitCause::Unknown)),
        ("a port scan", |it| {
            (1000..1100).for_each(|port| it.attempt(API, &format!("172.17.1.4:{port}"), Some(Failure::Refused), 1));
        }),
        ("a redeployment with a connection that still waits", |it| {
            it.attempt(API, DB_AT, Some(Failure::TimedOut), 1);
            it.pass(28);
            it.attempt(API, DB_AT, None, 2);
            it.pass(14);
            it.signals.clear();
        }),
        ("a dead optional server of a client with a rare call", |it| {
            for round in 0..5 {
                it.open(API, Direction::Outgoing, "192.0.2.1:443");
                it.pass(6);
                it.close(API, "192.0.2.1:443");
                if round == 2 {
                    it.attempt(API, "metrics", Some(Failure::NoSuchName), 1);
                }
                it.pass(54);
            }
            it.open(API, Direction::Outgoing, "192.0.2.1:443");
        }),
        ("rare failures", |it| {
            it.attempt(API, DB_AT, None, 100);
            it.attempt(API, DB_AT, Some(Failure::TimedOut), 1);
        }),
        ("a laptop that leaves", |it| it.lose_host("c")),
        ("peaks of the CPU", |it| {
            for percent in [90, 0].repeat(10) {
                it.signals.clear();
                it.use_up(API, Limit::Cpu, percent);
                it.pass(10);
            }
        }),
    ];
    for (what, work) in cases {
        let mut shop = Shop::new();
        work(&mut shop);
        shop.pass(120);
        assert!(!shop.was_critical, "{what}: {:#?}", shop.problems());
    }
}

#[test]
fn a_port_scan_does_not_hide_an_outage() {
    let mut shop = Shop::new();
    (1000..1100).for_each(|port| shop.attempt(API, &format!("172.17.1.6:{port}"), Some(Failure::Refused), 1));
    shop.pass(60);
    shop.lose_db(137, ExitCause::OutOfMemory);
    shop.pass(50);
    assert_eq!(shop.lines()[0], "Critical db out-of-memory [api worker]");
}

#[test]
fn a_scan_of_new_ports_does_not_displace_a_wrong_destination() {
    let mut shop = Shop::new();
    for round in 0..25 {
        shop.signals.clear();
        for port in (1000..1064).filter(|_| round > 0) {
            shop.attempt(API, &format!("172.17.1.6:{}", port + 64 * round), Some(Failure::Refused), 1);
        }
        shop.fail(API, [DB_AT, "172.17.1.4:81"], Failure::Refused);
        shop.pass(2);
    }
    assert_eq!(shop.lines(), ["Critical api wrong-destination [web]"]);
}

#[test]
fn a_peer_that_loses_all_others_doubts_itself() {
    let mut shop = Shop::new();
    shop.lose_host("b");
    let doubts = |shop: &mut Shop| shop.problems()[0].evidence.iter().any(|it| it.contains("cut off itself"));
    assert!(!doubts(&mut shop));
    shop.lose_host("c");
    assert!(doubts(&mut shop));
}

#[tokio::test]
async fn an_outage_outlasts_a_restart_of_its_peer() {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = StateDir::create(&directory.path().join("state")).unwrap();
    // The time for which the peer does not run, and whether its symptoms return at once.
    for (pause_ms, is_restored) in [(5_000, true), (3_600_000, false)] {
        let mut shop = Shop::new();
        let mut files = JudgeFiles::restore(state_dir.clone(), &mut Judge::new(peer("a"), Timing::REAL), Timestamp(0));
        shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
        shop.pass(50);
        let (before, old) = (shop.problems(), shop.judges.get_mut("a").unwrap());
        let symptoms = Vec::from_iter(old.symptoms.values().cloned());
        files.save(old, &symptoms, shop.now);
        files.writer.unwrap().await.unwrap();

        shop.now = Moment { uptime: Duration::ZERO, at: Timestamp(shop.now.at.0 + pause_ms) };
        let mut new = Judge::new(peer("a"), Timing::REAL);
        JudgeFiles::restore(state_dir.clone(), &mut new, shop.now.at);
        shop.writer.apply(&peer("a"), symptoms.iter().map(|it| FactChange::Remove(FactKey::Symptom(it.serial))));
        shop.judges = [("a", new)].into();
        for _ in 0..60 {
            shop.pass(2);
            assert_eq!(shop.problems() == before, is_restored);
        }
        assert_eq!(shop.lines(), ["Critical payment timed-out [api]"]);
    }
}

#[test]
fn a_silence_of_a_host_covers_no_other_host_that_is_lost_with_it() {
    let mut shop = Shop::new();
    ["b", "c"].into_iter().for_each(|host| shop.lose_host(host));
    let (cluster, now) = (shop.writer.cluster(), shop.now.at);
    for (subjects, from, want) in [(&["b"][..], 0, false), (&["b", "c"], 0, true), (&["b"], now.0 + 1, true)] {
        let (from, until) = (Timestamp(from), Some(Timestamp(u64::MAX)));
        let silence =
            |subject: &&str| Silence { subject: (*subject).into(), from, until, person: String::new(), proof: None };
        let mut problems = shop.problems();
        Silences::of(&cluster, &Vec::from_iter(subjects.iter().map(silence)), now).mark(&cluster, &mut problems);
        assert_eq!(problems[0].silence.is_some(), want, "{subjects:?} from {from}");
    }
}

#[test]
fn an_outage_ends_when_its_server_starts_although_the_client_has_not_tried_again() {
    let mut shop = Shop::new();
    for _ in 0..3 {
        shop.lose_db(0, ExitCause::Requested);
        shop.pass(2);
        shop.signals.clear();
        shop.pass(40);
    }
    assert_eq!(shop.lines(), ["Critical db stopped [api worker]"]);
    let at = Some(shop.now.at);
    shop.change(DB, |db| db.started_at = at);
    shop.pass(10);
    assert_eq!(shop.lines(), [""; 0]);
}

#[test]
fn a_repair_causes_no_new_problem() {
    let mut shop = Shop::new();
    shop.writer.set_life(&peer("c"), HostLiveness::Suspect { since: shop.now.at });
    shop.writer.set_life(&peer("b"), HostLiveness::Suspect { since: shop.now.at });
    assert_eq!(shop.lines(), [""; 0], "a peer restarts");
    shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
    shop.pass(60);
    ["b", "c"].into_iter().for_each(|host| shop.writer.set_life(&peer(host), HostLiveness::Live));
    assert_eq!(shop.lines(), ["Critical b host-lost [api]"]);
    shop.pass(2);
    assert_eq!(shop.lines(), [""; 0]);

    let mut shop = Shop::new();
    for (client, server, at) in [(WORKER, DB, DB_AT), (WEB, API, "172.17.1.2:80")] {
        shop.exit(server, 0, ExitCause::Requested);
        shop.fail(client, [at, server.1], Failure::LookupTimedOut);
    }
    shop.pass(60);
    let at = Some(shop.now.at);
    [DB, API].into_iter().for_each(|server| shop.change(server, |it| it.started_at = at));
    assert_eq!(shop.lines(), ["Critical api starting [web]", "Critical db starting [worker]"]);
}

impl Shop {
    /// In each round, the server gets four requests, with this many errors and this latency.
    fn serve(&mut self, server: Service, server_errors: u32, micros: u64) {
        let counts = RequestCounts {
            responses: 4,
            checked: 4,
            server_errors,
            latency: Histogram::of([(micros, 4)]),
            ..RequestCounts::default()
        };
        let (owner, netns) = (FlowOwner::Process(server.process()), server.netns());
        self.signals.push((
            server.0,
            Signal::Requests {
                owner,
                netns,
                direction: Direction::Incoming,
                port: 80,
                protocol: RequestProtocol::Http,
                flow: None,
                counts,
            },
        ));
    }
}

#[test]
fn requests_are_a_problem_of_the_last_server_whose_requests_have_become_worse() {
    const FAST: (u32, u64) = (0, 2000);
    const SLOW: (u32, u64) = (0, 2_000_000);
    const FAILING: (u32, u64) = (4, 2000);
    // The usual errors and latency of api and db, the later ones, and for how many seconds.
    let cases = [
        ([FAST; 2], [FAILING, FAST], 50, "Critical api failing [web]"),
        ([FAST; 2], [SLOW; 2], 50, "Critical db slow [api web worker]"),
        ([FAST; 2], [(1, 2000), FAST], 50, "Warning api failing []"),
        ([FAST; 2], [FAILING; 2], 30, ""),
        ([SLOW; 2], [SLOW; 2], 600, ""),
        ([FAILING; 2], [FAILING; 2], 600, ""),
    ];
    for (usual, later, seconds, want) in cases {
        let mut shop = Shop::new();
        let mut run = |[api, db]: [(u32, u64); 2], seconds| {
            shop.signals.clear();
            shop.serve(API, api.0, api.1);
            shop.serve(DB, db.0, db.1);
            shop.pass(seconds);
            (shop.lines().concat(), shop.was_critical)
        };
        run(usual, 60);
        assert_eq!(run(later, seconds).0, want, "{later:?}");
        assert_eq!(run(usual, 32), (String::new(), want.starts_with("Critical")), "after {later:?}");
    }
}

#[test]
fn a_problem_of_requests_changes_its_severity_and_outlasts_a_pause_of_the_source() {
    let mut shop = Shop::new();
    let steps = [
        (Some(0), 60, ""),
        (Some(1), 50, "Warning api failing []"),
        (Some(4), 20, "Warning api failing []"),
        (Some(4), 30, "Critical api failing [web]"),
        (None, 60, "Critical api failing [web]"),
        (Some(4), 10, "Critical api failing [web]"),
        (Some(1), 80, "Warning api failing []"),
    ];
    for (errors, seconds, want) in steps {
        shop.signals.clear();
        match errors {
            Some(errors) => shop.serve(API, errors, 2000),
            None => shop.signals.push((API.0, Signal::RequestsPaused)),
        }
        shop.pass(seconds);
        assert_eq!(shop.lines().concat(), want, "{errors:?} for {seconds} s");
    }
}

#[test]
fn a_few_slow_requests_in_the_past_hide_nothing_and_a_client_blames_its_server() {
    // The protocol of the calls of the API, and whether its own requests become slow too.
    let cases = [
        (RequestProtocol::Http, true, "Critical payment slow [api web]"),
        (RequestProtocol::Other, true, "Critical payment slow [api web]"),
        (RequestProtocol::Other, false, "Warning payment slow [api]"),
    ];
    for (protocol, has_effect, want) in cases {
        let mut shop = Shop::new();
        for (micros, seconds) in [(2000, 60), (900_000, 2), (2000, 40), (2_000_000, 56)] {
            shop.signals.clear();
            shop.serve(API, 0, micros);
            let Signal::Requests { owner, netns, counts, .. } = shop.signals[0].1.clone() else {
                panic!("no requests")
            };
            // The fourth flow leads to the payment service, which has no figures.
            let (direction, flow) = (Direction::Outgoing, Some(4));
            shop.signals.retain(|_| has_effect);
            shop.signals.push((API.0, Signal::Requests { owner, netns, direction, port: 80, protocol, flow, counts }));
            shop.pass(seconds);
        }
        assert_eq!(shop.lines(), [want]);
    }
}

#[test]
fn a_server_that_hangs_is_found_although_few_requests_end() {
    let mut shop = Shop::new();
    shop.serve(API, 0, 2000);
    shop.pass(60);
    for _ in 0..4 {
        shop.signals.clear();
        shop.pass(58);
        shop.serve(API, 4, 60_000_000);
        shop.pass(2);
    }
    shop.signals.clear();
    shop.pass(50);
    assert_eq!(shop.lines(), ["Critical api failing [web]"]);
}

/// A client sends a number of HTTP requests to the payment service in a period of seconds. Each gets its response after a time
/// in milliseconds, or the client gives up.
#[derive(Clone, Copy, Debug)]
struct Load(u32, u64, Option<u64>);

impl Shop {
    /// Both ends count the requests of the API to the payment service. The other signals go on.
    fn call_payment(&mut self, Load(count, period, millis): Load, seconds: u64) {
        let counts = match millis {
            Some(millis) => {
                let latency = Histogram::of([(1000 * millis, count)]);
                RequestCounts { responses: count, checked: count, latency, ..RequestCounts::default() }
            }
            None => RequestCounts { unanswered: count, ..RequestCounts::default() },
        };
        let others = self.signals.len();
        for _ in 0..seconds / period {
            self.pass(period - 2);
            for (end, direction, flow) in [(API, Direction::Outgoing, Some(4)), (PAYMENT, Direction::Incoming, None)] {
                let (owner, netns, protocol) = (FlowOwner::Process(end.process()), end.netns(), RequestProtocol::Http);
                let counts = counts.clone();
                self.signals
                    .push((end.0, Signal::Requests { owner, netns, direction, port: 80, protocol, flow, counts }));
            }
            self.pass(2);
            self.signals.truncate(others);
        }
    }
}

#[test]
fn a_long_poll_that_becomes_idle_is_never_critical() {
    // The load while events flow, and while the polls wait for their timeout.
    let cases = [
        (Load(10, 2, Some(5)), Load(1, 20, Some(20_000))),
        (Load(10, 2, Some(5)), Load(1, 30, None)),
        (Load(10, 2, Some(5)), Load(1, 10, None)),
        // 100 consumers.
        (Load(2000, 2, Some(5)), Load(100, 20, Some(20_000))),
        (Load(2000, 2, Some(5)), Load(10, 2, None)),
        // Four workers whose jobs take longer than the timeout.
        (Load(4, 30, Some(5)), Load(4, 20, Some(20_000))),
        // 200 browsers that get rare events.
        (Load(40, 2, Some(10_000)), Load(20, 2, None)),
    ];
    let is_critical = |(busy, idle): &(Load, Load)| {
        let mut shop = Shop::new();
        for (load, seconds) in [(busy, 420), (idle, 240), (busy, 60), (idle, 240)] {
            shop.call_payment(*load, seconds);
        }
        shop.was_critical
    };
    assert_eq!(format!("{:?}", Vec::from_iter(cases.into_iter().filter(is_critical))), "[]");
}

#[test]
fn long_waits_are_critical_if_they_cannot_be_long_polls() {
    const RARE: Load = Load(1, 4, None);
    let cases: [(Load, Incident, &[&str]); 8] = [
        (RARE, |_| {}, &["Warning payment failing [api]"]),
        // The clients do not wait for each other.
        (Load(4, 2, None), |_| {}, &["Critical payment failing [api]"]),
        (Load(4, 2, Some(20_000)), |_| {}, &["Critical payment slow [api]"]),
        // No long poll has such a short timeout.
        (Load(1, 2, Some(2000)), |_| {}, &["Critical payment slow [api]"]),
        (RARE, |it| it.signals.push(("b", Signal::Frozen(PAYMENT.process()))), &["Critical payment frozen [api]"]),
        (RARE, |it| it.use_up(PAYMENT, Limit::Cpu, 90), &["Critical payment throttled [api]"]),
        // The API fails after it has waited, or for its own reasons.
        (RARE, |it| it.serve(API, 4, 3_000_000), &["Critical payment failing [api web]"]),
        (RARE, |it| it.serve(API, 4, 2000), &["Critical api failing [web]", "Warning payment failing [api]"]),
    ];
    for (number, (load, incident, want)) in cases.into_iter().enumerate() {
        let mut shop = Shop::new();
        shop.serve(API, 0, 2000);
        shop.call_payment(Load(4, 2, Some(5)), 120);
        shop.signals.clear();
        incident(&mut shop);
        shop.call_payment(load, 80);
        assert_eq!(shop.lines(), want, "case {number}");
    }
}

#[test]
fn errors_after_idle_long_polls_are_critical_only_if_they_last() {
    let mut shop = Shop::new();
    for (errors, period, seconds, want) in
        [(0, 2, 120, false), (0, 30, 300, false), (4, 2, 20, false), (4, 2, 40, true)]
    {
        for _ in 0..seconds / period {
            shop.signals.clear();
            shop.pass(period - 2);
            shop.serve(API, errors, if period == 2 { 2000 } else { 30_000_000 });
            shop.pass(2);
        }
        assert_eq!(shop.was_critical, want, "{errors} errors for {seconds} s");
    }
}

#[test]
fn a_fault_of_a_host_is_a_warning_while_it_lasts() {
    let mut shop = Shop::new();
    let steps = [
        (HostFaults { has_wrong_clock: true, loses_large_packets: false }, "Warning b wrong-clock []"),
        (HostFaults { has_wrong_clock: false, loses_large_packets: true }, "Warning b large-packets-lost []"),
        (HostFaults::default(), ""),
    ];
    for (faults, want) in steps {
        shop.signals = faults.signals().map(|signal| ("b", signal)).collect();
        shop.pass(10);
        // NTP sets the clock.
        shop.now.at.0 -= 3_600_000;
        shop.pass(10);
        assert_eq!(shop.lines().concat(), want);
        assert!(!faults.has_wrong_clock || shop.problems()[0].since <= shop.now.at);
    }
}
