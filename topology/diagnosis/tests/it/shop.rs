//! A shop in virtual time: `web` uses `api`, `api` and `worker` use `db` on host `a`, and `api` uses `payment` on host `b`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use diagnosis::{Detector, Difference, LogDetector, LogReading, LogRequest, Moment, Problem, Severity, diagnose};
use logs::Line;
use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, ContainerExit, ContainerState, Direction, ExitCause, Fact, Failure, Flow, FlowKey, FlowOwner, Host,
    InterfaceAddress, Limit, Listener, ListenerKey, Port, Process, Protocol, ResourceLimits,
};
use topology::model::graph::FactChange;
use topology::model::metrics::{Histogram, RequestCounts, RequestProtocol};
use topology::model::signal::{Destination, Holder, Signal};
use topology::{ContainerId, FactKey, HostId, HostLiveness, Netns, ProcessId, Timestamp, Timing};

pub(crate) type Incident = fn(&mut Shop);

/// The time at which the shop and its containers start.
const START: Timestamp = Timestamp(1_800_000_000_000);

/// A container with one process. The number is its pid, its namespace, and the end of its address.
#[derive(Clone, Copy)]
pub(crate) struct Service(pub(crate) &'static str, pub(crate) &'static str, pub(crate) u8);

pub(crate) const API: Service = Service("a", "api", 2);
pub(crate) const WORKER: Service = Service("a", "worker", 3);
pub(crate) const DB: Service = Service("a", "db", 4);
pub(crate) const WEB: Service = Service("a", "web", 5);
pub(crate) const ADMIN: Service = Service("a", "admin", 6);
pub(crate) const PAYMENT: Service = Service("b", "payment", 7);

/// The published port of `payment`.
pub(crate) const PAYMENT_AT: &str = "10.0.0.2:80";
pub(crate) const API_AT: &str = "172.17.1.2:80";
pub(crate) const DB_AT: &str = "172.17.1.4:80";

pub(crate) fn peer(host: &str) -> HostId {
    HostId::new(&format!("peer-{host}")).unwrap()
}

fn number(host: &str) -> u8 {
    host.as_bytes()[0] - b'a' + 1
}

impl Service {
    pub(crate) fn process(self) -> ProcessId {
        ProcessId { pid: self.2.into(), start: 0 }
    }

    pub(crate) fn netns(self) -> Netns {
        Netns(self.2.into())
    }

    pub(crate) fn container(self) -> Container {
        let Self(host, name, last) = self;
        let labels = [("com.docker.compose.project", "shop"), ("com.docker.compose.service", name)];
        let port = Port { container_port: 80, protocol: Protocol::Tcp, published: "0.0.0.0:80".parse().ok() };
        Container {
            name: format!("shop-{name}-1"),
            image: format!("{name}:1"),
            runtime: "docker".to_owned(),
            started_at: Some(START),
            labels: labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into(),
            networks: [("shop".to_owned(), vec![IpAddr::from([172, 17, number(host), last])])].into(),
            ports: Vec::from_iter((host == "b").then_some(port)),
            init_pid: Some(last.into()),
            limits: Some(ResourceLimits { memory_bytes: Some(48 << 20), ..ResourceLimits::default() }),
            ..Container::new(ContainerId::new(&format!("container-{name}")).unwrap())
        }
    }

    pub(crate) fn listener(self, address: Ipv4Addr) -> Listener {
        let key = ListenerKey { netns: self.netns(), protocol: Protocol::Tcp, address: address.into(), port: 80 };
        Listener { key, v6_only: false, owners: vec![self.process()] }
    }

    pub(crate) fn flow(self, direction: Direction, to: &str) -> FlowKey {
        let to: SocketAddr = to.parse().unwrap();
        let owner = FlowOwner::Process(self.process());
        FlowKey { owner, direction, protocol: Protocol::Tcp, remote: to.ip(), port: to.port() }
    }
}

pub(crate) struct Shop {
    pub(crate) writer: ClusterWriter,
    pub(crate) detectors: BTreeMap<&'static str, Detector>,
    pub(crate) log_detectors: BTreeMap<&'static str, LogDetector>,
    pub(crate) now: Moment,
    /// The signals that each round repeats, with their hosts.
    pub(crate) signals: Vec<(&'static str, Signal)>,
    /// The responses to the log requests of the detectors, and the number of those about a problem.
    pub(crate) logs: Vec<LogReading>,
    pub(crate) log_readings: usize,
    /// The serial number of a flow is its position, from 1.
    flows: Vec<FlowKey>,
    pub(crate) was_critical: bool,
    /// With a hosted service: the facts of each host, which are all that its detector knows.
    own_facts: Option<BTreeMap<String, ClusterWriter>>,
}

impl Shop {
    /// The shop after two good minutes.
    pub(crate) fn new() -> Self {
        Self::start(None)
    }

    /// Its logs have been silent for so long that a repeated error is a new one.
    pub(crate) fn with_known_logs() -> Self {
        let mut shop = Self::new();
        shop.pass(420);
        shop
    }

    pub(crate) fn of_hosted_service() -> Self {
        Self::start(Some(BTreeMap::new()))
    }

    fn start(own_facts: Option<BTreeMap<String, ClusterWriter>>) -> Self {
        let detectors = ["a", "b", "c"].map(|host| (host, Detector::new(peer(host), Timing::REAL))).into();
        let now = Moment { uptime: Duration::ZERO, at: START };
        let writer = ClusterWriter::default();
        let mut shop = Self {
            writer,
            detectors,
            log_detectors: BTreeMap::new(),
            now,
            signals: Vec::new(),
            logs: Vec::new(),
            log_readings: 0,
            flows: Vec::new(),
            was_critical: false,
            own_facts,
        };
        for name in ["a", "b", "c"] {
            let networks = [("eth0", [10, 0, 0, number(name)]), ("docker0", [172, 17, number(name), 1])];
            let networks = networks.map(|(name, address)| InterfaceAddress::new(name, address.into(), 24)).into();
            shop.put(name, Fact::Host(Host { name: name.into(), netns: Some(Netns(1)), networks, ..Host::default() }));
        }
        [API, WORKER, DB, WEB, ADMIN, PAYMENT].into_iter().for_each(|service| shop.add(service));
        for (client, to) in [(WEB, API_AT), (API, DB_AT), (WORKER, DB_AT), (API, PAYMENT_AT)] {
            shop.open(client, Direction::Outgoing, to);
        }
        shop.open(PAYMENT, Direction::Incoming, "10.0.0.1:80");
        shop.pass(120);
        shop
    }

    pub(crate) fn put(&mut self, host: &str, fact: Fact) {
        self.apply(host, FactChange::put(fact));
    }

    pub(crate) fn apply(&mut self, host: &str, change: FactChange) {
        if let Some(own_facts) = &mut self.own_facts {
            own_facts.entry(host.to_owned()).or_default().apply(&peer(host), [change.clone()]);
        }
        self.writer.apply(&peer(host), [change]);
    }

    pub(crate) fn open(&mut self, owner: Service, direction: Direction, other: &str) {
        self.flows.push(owner.flow(direction, other));
        let flow = Flow::new(owner.flow(direction, other), self.flows.len() as u32, owner.netns(), self.now.at);
        self.put(owner.0, Fact::Flow(Flow { open: true, ..flow }));
    }

    pub(crate) fn close(&mut self, client: Service, to: &str) {
        self.apply(client.0, FactChange::Remove(FactKey::Flow(client.flow(Direction::Outgoing, to))));
    }

    pub(crate) fn change(&mut self, service: Service, change: impl FnOnce(&mut Container)) {
        let mut container = service.container();
        change(&mut container);
        self.put(service.0, Fact::Container(container));
    }

    pub(crate) fn exit(&mut self, service: Service, code: i64, cause: ExitCause) {
        let last_exit = Some(ContainerExit { at: self.now.at, code, cause });
        self.change(service, |container| {
            container.state = ContainerState::Exited(code);
            container.last_exit = last_exit;
        });
    }

    pub(crate) fn crash_again_and_again(&mut self, service: Service) {
        for _ in 0..5 {
            self.exit(service, 1, ExitCause::Unknown);
            self.pass(10);
        }
    }

    /// `to` is an address with a port, or a name.
    pub(crate) fn attempt(&mut self, client: Service, to: &str, failure: Option<Failure>, count: u64) {
        let destination = to.parse().map_or_else(|_| Destination::Name(to.to_owned()), Destination::Address);
        let (host, netns, client) = (client.0, client.netns(), FlowOwner::Process(client.process()));
        self.signals.push((host, Signal::Attempts { client, netns, destination, failure, count }));
    }

    /// The client loses its connection to `old`, and fails at `new` from now on.
    pub(crate) fn fail(&mut self, client: Service, [old, new]: [&str; 2], failure: Failure) {
        self.close(client, old);
        self.attempt(client, new, Some(failure), 1);
    }

    pub(crate) fn lose_db(&mut self, code: i64, cause: ExitCause) {
        self.exit(DB, code, cause);
        self.fail(API, [DB_AT, "db"], Failure::NoSuchName);
        self.fail(WORKER, [DB_AT; 2], Failure::Unreachable);
    }

    pub(crate) fn use_up(&mut self, service: Service, limit: Limit, percent: u8) {
        let holder = Holder::Container(service.container().id);
        self.signals.push((service.0, Signal::Usage { holder, limit, object: "80".to_owned(), percent, max: 64 }));
    }

    /// The log of the current container of a service.
    pub(crate) fn log_of(&mut self, service: Service) -> &mut LogReading {
        let cluster = self.writer.cluster();
        let processes = &cluster.host(&peer(service.0)).unwrap().graph.processes;
        let container = processes.get(&service.process()).unwrap().container.clone().unwrap();
        let position = self.logs.iter().position(|log| log.container == container).unwrap_or(self.logs.len());
        if position == self.logs.len() {
            self.logs.push(empty_log(container));
        }
        &mut self.logs[position]
    }

    /// Lets a service write a line now.
    pub(crate) fn write(&mut self, service: Service, text: &str) {
        let line = Line { time: self.now.at.exact(), text: text.to_owned(), ..Line::default() };
        self.log_of(service).lines.push(line);
    }

    /// For some minutes, a service logs the same line every 20 seconds.
    pub(crate) fn repeat(&mut self, minutes: usize, service: Service, text: &str) {
        for _ in 0..3 * minutes {
            self.write(service, text);
            self.pass(20);
        }
    }

    /// The headlines of the messages that the detectors quote.
    pub(crate) fn quotes(&self) -> Vec<&str> {
        let messages = self.log_detectors.values().flat_map(LogDetector::quotes).map(|quote| &quote.message);
        messages.map(|message| message.headline.as_str()).collect()
    }

    pub(crate) fn lose_host(&mut self, host: &str) {
        self.detectors.remove(host);
        self.writer.set_life(&peer(host), HostLiveness::Gone { since: self.now.at });
    }

    pub(crate) fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds / Detector::INTERVAL.as_secs() {
            self.now.uptime += Detector::INTERVAL;
            self.now.at.0 += 1000 * Detector::INTERVAL.as_secs();
            let cluster = self.writer.cluster();
            for (host, detector) in &mut self.detectors {
                let graph = cluster.host(&peer(host)).map(|host| &host.graph).into_iter();
                let old = graph.flat_map(|graph| {
                    graph
                        .symptoms
                        .keys()
                        .map(|key| FactKey::Symptom(*key))
                        .chain(graph.workloads.keys().map(|key| FactKey::Workload(*key)))
                });
                let signals: Vec<Signal> =
                    self.signals.iter().filter(|(at, _)| at == host).map(|(_, signal)| signal.clone()).collect();
                let own = self.own_facts.as_mut().and_then(|all| all.get_mut(*host)).map(ClusterWriter::cluster);
                let log_detector = self.log_detectors.entry(host).or_default();
                let read = |request: &LogRequest| {
                    let log = self.logs.iter().find(|log| log.container == request.container).cloned();
                    log.map_or_else(|| empty_log(request.container.clone()), |log| requested_part(log, request))
                };
                let logs: Vec<LogReading> = log_detector.requests().iter().map(read).collect();
                self.log_readings += log_detector.requests().iter().filter(|it| it.beginning.is_some()).count();
                let seen = own.as_ref().unwrap_or(&cluster);
                let interest = detector.round(self.now, seen, &signals, &log_detector.take(self.now, &logs));
                if let Some(entry) = seen.host(&peer(host)) {
                    log_detector.plan(self.now, &Timing::REAL, &entry.graph, &interest);
                }
                let new = detector.facts();
                self.writer.apply(&peer(host), old.map(FactChange::Remove).chain(new.map(FactChange::put)));
            }
            self.was_critical |= self.problems().iter().any(|problem| problem.severity == Severity::Critical);
        }
    }

    pub(crate) fn problems(&mut self) -> Vec<Problem> {
        diagnose(&self.writer.cluster())
    }

    /// Each problem as `SEVERITY SUBJECT KIND [AFFECTED]`, without the name of the project.
    pub(crate) fn lines(&mut self) -> Vec<String> {
        let line = |problem: Problem| {
            format!("{:?} {} {} [{}]", problem.severity, problem.subject, problem.kind, problem.affected.join(" "))
        };
        self.problems().into_iter().map(|problem| line(problem).replace("shop/", "")).collect()
    }

    /// The only problem.
    #[track_caller]
    pub(crate) fn problem(&mut self) -> Problem {
        let [only] = &self.problems()[..] else { panic!("{:#?}", self.problems()) };
        only.clone()
    }

    /// Starts a container that listens on port 80.
    pub(crate) fn add(&mut self, service: Service) {
        let container = service.container();
        let process = Process {
            netns: Some(service.netns()),
            container: Some(container.id.clone()),
            ..Process::new(service.process())
        };
        self.put(service.0, Fact::Container(container));
        self.put(service.0, Fact::Process(process));
        self.put(service.0, Fact::Listener(service.listener(Ipv4Addr::UNSPECIFIED)));
    }

    /// Replaces the container of a service by one with the image `NAME:2`. Its process stays, so that the signals still fit.
    pub(crate) fn deploy(&mut self, service: Service) {
        let old = service.container();
        let id = ContainerId::new(&format!("new-{}", service.1)).unwrap();
        let process =
            Process { netns: Some(service.netns()), container: Some(id.clone()), ..Process::new(service.process()) };
        self.apply(service.0, FactChange::Remove(FactKey::Container(old.id.clone())));
        let image = format!("{}:2", service.1);
        self.put(
            service.0,
            Fact::Container(Container { id, image, created_at: self.now.at, started_at: Some(self.now.at), ..old }),
        );
        self.put(service.0, Fact::Process(process));
    }

    /// In each round, a client counts these requests on its flow to an address. They replace the earlier ones.
    pub(crate) fn call(&mut self, client: Service, to: &str, protocol: RequestProtocol, counts: RequestCounts) {
        let key = client.flow(Direction::Outgoing, to);
        let flow = self.flows.iter().rposition(|flow| *flow == key).map(|position| position as u32 + 1);
        self.count(client, Direction::Outgoing, flow, protocol, counts);
    }

    /// In each round, a server counts these requests of clients outside the cluster. They replace the earlier ones.
    pub(crate) fn serve_outside(&mut self, server: Service, counts: RequestCounts) {
        self.count(server, Direction::Incoming, None, RequestProtocol::Http, counts);
    }

    pub(crate) fn count(
        &mut self,
        service: Service,
        direction: Direction,
        flow: Option<u32>,
        protocol: RequestProtocol,
        counts: RequestCounts,
    ) {
        let owner = FlowOwner::Process(service.process());
        let is_earlier = |signal: &Signal| matches!(signal, Signal::Requests { owner: old, flow: old_flow, .. } if (*old, *old_flow) == (owner, flow));
        self.signals.retain(|(_, signal)| !is_earlier(signal));
        if counts.attempts() > 0 {
            self.signals.push((
                service.0,
                Signal::Requests { owner, netns: service.netns(), direction, port: 80, protocol, flow, counts },
            ));
        }
    }

    /// Each detector is replaced by one that knows what the old one has saved.
    pub(crate) fn restart_peers(&mut self) {
        self.restart_peers_after(0);
    }

    /// Like [`Self::restart_peers`], with some seconds in which no peer runs.
    pub(crate) fn restart_peers_after(&mut self, seconds: u64) {
        let stopped_at = self.now.at;
        self.now = Moment { uptime: Duration::ZERO, at: Timestamp(stopped_at.0 + 1000 * seconds) };
        self.detectors.values_mut().for_each(|detector| *detector = detector.restarted(stopped_at..self.now.at));
        self.log_detectors.values_mut().for_each(|detector| *detector = detector.restarted());
    }
}

fn empty_log(container: ContainerId) -> LogReading {
    LogReading { has_start: true, ..LogReading::empty(container) }
}

/// A problem gets the whole log. Otherwise a reading has only the newest lines.
fn requested_part(mut log: LogReading, request: &LogRequest) -> LogReading {
    if request.beginning.is_none() {
        log.lines.retain(|line| line.time >= request.since.exact());
        let dropped = log.lines.len().saturating_sub(LogRequest::PART_LINES_MAX as usize);
        log.lines.drain(..dropped);
        log.has_start &= dropped == 0;
    }
    log
}

/// The texts of some differences.
pub(crate) fn texts(differences: &[Difference]) -> Vec<&str> {
    differences.iter().map(|difference| difference.text.as_str()).collect()
}

/// Responses after 2 ms, of which some are errors.
pub(crate) fn fast(responses: u32, server_errors: u32) -> RequestCounts {
    RequestCounts { server_errors, ..after(responses, 2) }
}

/// Successful responses after some milliseconds.
pub(crate) fn after(responses: u32, millis: u64) -> RequestCounts {
    RequestCounts {
        responses,
        checked: responses,
        latency: Histogram::of([(1000 * millis, responses)]),
        ..RequestCounts::default()
    }
}

/// Requests whose client has given up.
pub(crate) fn unanswered(count: u32) -> RequestCounts {
    RequestCounts { unanswered: count, ..RequestCounts::default() }
}
