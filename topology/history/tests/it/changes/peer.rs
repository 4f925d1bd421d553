//! A peer with one table, a virtual clock, and the facts of its host.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use history::changes::{Change, ChangeFilter, ChangeStore, HostResponse, NewConnection, ROWS_MAX};
use tempfile::TempDir;
use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, ContainerState, Direction, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress, Listener,
    ListenerKey, Port, ProbeStatus, Process, Protocol, RemoteName, ResourceLimits, SettingHashes, SourceMode,
    SourceState, SourceStatus,
};
use topology::model::graph::FactChange;
use topology::{ContainerId, FactKey, HostId, Netns, ProcessId, Timestamp};

pub(super) const SECOND: u64 = 1000;
pub(super) const MINUTE: u64 = 60 * SECOND;
pub(super) const HOUR: u64 = 60 * MINUTE;
pub(super) const DAY: u64 = 24 * HOUR;

/// The first start of each peer, at a full hour.
pub(super) const START: Timestamp = Timestamp(1_800_000_000_000);

const HOST_NETNS: Netns = Netns(1);

/// A process, and its container if it has one.
#[derive(Clone, Debug)]
pub(super) struct Program {
    pub(super) process: Process,
    pub(super) container: Option<Container>,
}

impl Program {
    pub(super) fn address(&self) -> IpAddr {
        self.container.as_ref().map_or([10, 0, 0, 1].into(), |container| container.networks["net"][0])
    }

    pub(super) fn container_key(&self) -> FactKey {
        FactKey::Container(self.container.as_ref().unwrap().id.clone())
    }

    fn netns(&self) -> Netns {
        self.process.netns.unwrap()
    }
}

pub(super) struct Peer {
    pub(super) directory: TempDir,
    pub(super) table: ChangeStore,
    pub(super) now: Timestamp,
    pub(super) writer: ClusterWriter,
    pub(super) facts: BTreeMap<FactKey, Fact>,
    bytes_max: u64,
    last_number: u32,
}

pub(super) fn own() -> HostId {
    HostId::new("peer-a").unwrap()
}

impl Peer {
    /// A peer that has not observed anything yet.
    pub(super) fn with_limit(bytes_max: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let table = ChangeStore::new(directory.path().join("changes.db"), bytes_max, own());
        let mut peer = Self {
            directory,
            table,
            now: START,
            writer: ClusterWriter::default(),
            facts: BTreeMap::new(),
            bytes_max,
            last_number: 1,
        };
        let network = |name: &str, address: [u8; 4]| InterfaceAddress::new(name, address.into(), 16);
        peer.put(Fact::Host(Host {
            name: "a".into(),
            netns: Some(HOST_NETNS),
            booted_at: Timestamp(START.0 - DAY),
            networks: vec![network("eth0", [10, 0, 0, 1]), network("docker0", [172, 17, 0, 1])],
            ..Host::default()
        }));
        peer
    }

    pub(super) fn new() -> Self {
        Self::with_limit(64 << 20)
    }

    /// A peer that has watched an empty host for two minutes.
    pub(super) fn started() -> Self {
        let mut peer = Self::new();
        peer.pass(2 * MINUTE);
        peer
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.path().join("changes.db")
    }

    pub(super) fn put(&mut self, fact: Fact) {
        self.facts.insert(fact.key(), fact.clone());
        self.writer.apply(&own(), [FactChange::put(fact)]);
    }

    pub(super) fn remove(&mut self, key: &FactKey) {
        self.facts.remove(key);
        self.writer.apply(&own(), [FactChange::Remove(key.clone())]);
    }

    /// Starts a process on the host.
    pub(super) fn spawn(&mut self, name: &str) -> Program {
        self.last_number += 1;
        let id = ProcessId { pid: self.last_number, start: (self.now.0 + DAY).saturating_sub(START.0) / 10 };
        let process = Process { name: name.into(), netns: Some(HOST_NETNS), ..Process::new(id) };
        self.put(Fact::Process(process.clone()));
        Program { process, container: None }
    }

    /// Starts a container, after `change` has changed its fact. A name such as `shop-web-1` is a service of Compose.
    pub(super) fn run_with(&mut self, name: &str, image: &str, change: impl FnOnce(&mut Container)) -> Program {
        let Program { mut process, .. } = self.spawn(image.split(':').next().unwrap());
        let number = self.last_number;
        let mut container = Container {
            name: name.into(),
            image: image.into(),
            runtime: "docker".into(),
            created_at: self.now,
            started_at: Some(self.now),
            init_pid: Some(number),
            limits: Some(ResourceLimits::default()),
            setting_hashes: Some(hashes(0, &[], &[])),
            networks: [("net".into(), vec![Ipv4Addr::from_bits(0xac11_0000 + number).into()])].into(),
            ..Container::new(ContainerId::new(&format!("{number:016x}{:048}", 0)).unwrap())
        };
        if let [project, service, _] = name.split('-').collect::<Vec<_>>()[..] {
            let labels = [("com.docker.compose.project", project), ("com.docker.compose.service", service)];
            container.labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        }
        change(&mut container);
        (process.container, process.netns) = (Some(container.id.clone()), Some(Netns(number.into())));
        self.put(Fact::Process(process.clone()));
        self.put(Fact::Container(container.clone()));
        Program { process, container: Some(container) }
    }

    pub(super) fn run(&mut self, name: &str, image: &str) -> Program {
        self.run_with(name, image, |_| {})
    }

    /// Changes the fact of a container.
    pub(super) fn change(&mut self, program: &mut Program, change: impl FnOnce(&mut Container)) {
        let container = program.container.as_mut().unwrap();
        change(container);
        self.put(Fact::Container(container.clone()));
    }

    pub(super) fn stop(&mut self, program: &mut Program) {
        self.delete(program);
        self.change(program, |container| (container.state, container.init_pid) = (ContainerState::Exited(0), None));
    }

    /// Starts a container that exists.
    pub(super) fn start(&mut self, program: &mut Program) {
        self.last_number += 1;
        self.put(Fact::Process(program.process.clone()));
        let now = Some(self.now);
        let pid = Some(self.last_number);
        self.change(program, |container| {
            (container.state, container.started_at, container.init_pid) = (ContainerState::Running, now, pid);
        });
    }

    /// Removes a container with its process and its ports.
    pub(super) fn delete(&mut self, program: &Program) {
        let is_own = |key: &&FactKey| matches!(key, FactKey::Listener(key) if key.netns == program.netns());
        let mut keys: Vec<FactKey> = self.facts.keys().filter(is_own).cloned().collect();
        keys.extend([FactKey::Process(program.process.id), program.container_key()]);
        keys.iter().for_each(|key| self.remove(key));
    }

    /// Sets the state of Docker. The connections probe works.
    pub(super) fn set_docker(&mut self, state: SourceState) {
        let sources = [("docker", state), ("connections", SourceState::Ok)];
        let status = |(name, state): (&str, _)| {
            (name.into(), SourceStatus { state, mode: SourceMode::None, reason: String::new() })
        };
        self.put(Fact::Status(ProbeStatus::of(sources.map(status).into())));
    }

    /// Ends the peer without a commit, and starts it again after some time.
    pub(super) fn restart(&mut self, downtime_ms: u64) {
        self.table = ChangeStore::new(self.path(), self.bytes_max, own());
        self.now.0 += downtime_ms;
    }

    /// Lets the facts arrive as after a start: source by source, with some seconds between them.
    pub(super) fn receive_facts_slowly(&mut self) {
        let facts = std::mem::take(&mut self.facts);
        self.writer.forget(&own());
        let order = |fact: &Fact| match fact {
            Fact::Host(_) => 0,
            Fact::Listener(_) => 1,
            Fact::Process(_) => 2,
            Fact::Status(_) => 4,
            _ => 3,
        };
        for round in 0..=4 {
            self.pass(2 * SECOND);
            facts.values().filter(|fact| order(fact) == round).for_each(|fact| self.put(fact.clone()));
        }
    }

    /// Returns the changes that `action` causes within three minutes.
    pub(super) fn changes_of(&mut self, action: impl FnOnce(&mut Self)) -> Vec<String> {
        self.pass(3 * MINUTE);
        self.now.0 += 1;
        let since = self.now;
        action(self);
        self.pass(3 * MINUTE);
        self.changes_since(since)
    }

    /// The changes that streams get after a position.
    pub(super) fn streamed(&self, position: u64) -> Vec<String> {
        self.table.changes_after(Some(position)).changes.iter().map(change_text).collect()
    }

    /// Opens a port such as `0.0.0.0:80` or `[::]:53/udp`.
    pub(super) fn listen(&mut self, program: &Program, at: &str) -> FactKey {
        let (at, protocol) = at.strip_suffix("/udp").map_or((at, Protocol::Tcp), |at| (at, Protocol::Udp));
        let at: SocketAddr = at.parse().unwrap();
        let key = ListenerKey { netns: program.netns(), protocol, address: at.ip(), port: at.port() };
        self.put(Fact::Listener(Listener { key, v6_only: false, owners: vec![program.process.id] }));
        FactKey::Listener(key)
    }

    /// One connection within the host.
    pub(super) fn connect(&mut self, client: &Program, server: &Program, port: u16) {
        self.flow(client, Direction::Outgoing, server.address(), port);
        self.flow(server, Direction::Incoming, client.address(), port);
    }

    /// One connection to port 443 of a server in the Internet.
    pub(super) fn fetch(&mut self, client: &Program, name: &str, address: [u8; 4]) {
        let address = address.into();
        let names = vec![name.into()];
        self.put(Fact::RemoteName(RemoteName { address, names, receivers: Vec::new(), reverse: None }));
        self.flow(client, Direction::Outgoing, address, 443);
    }

    /// One connection, as one of its ends sees it.
    pub(super) fn flow(&mut self, owner: &Program, direction: Direction, remote: IpAddr, port: u16) -> FactKey {
        let key =
            FlowKey { owner: FlowOwner::Process(owner.process.id), direction, protocol: Protocol::Tcp, remote, port };
        if !self.facts.contains_key(&FactKey::Flow(key)) {
            self.put(Fact::Flow(Flow::new(key, self.facts.len() as u32, owner.netns(), self.now)));
        }
        FactKey::Flow(key)
    }

    pub(super) fn observe(&mut self) {
        self.table.observe(self.now, &self.writer.cluster());
    }

    /// Observes now, and again in a few steps until the time has passed. Then commits.
    pub(super) fn pass(&mut self, ms: u64) {
        self.observe();
        let end = self.now.0 + ms;
        while self.now.0 < end {
            self.now.0 = end.min(self.now.0 + (ms / 12).clamp(SECOND, 5 * MINUTE));
            self.observe();
        }
        self.table.commit().unwrap();
    }

    /// Calls `step` every five minutes, with the minute of the hour. Commits every six hours, and at the end.
    pub(super) fn pass_hours(&mut self, hours: u64, mut step: impl FnMut(&mut Self, u64)) {
        for index in 0..hours * 12 {
            step(self, self.now.0 / MINUTE % 60);
            self.observe();
            if index % 72 == 0 {
                self.table.commit().unwrap();
            }
            self.now.0 += 5 * MINUTE;
        }
        self.pass(0);
    }

    /// The changes since a time, the oldest first, as `Kind subject: detail`.
    pub(super) fn changes_since(&self, since: Timestamp) -> Vec<String> {
        self.response(since).rows.iter().rev().map(change_text).collect()
    }

    /// The response to a query for all changes since a time.
    pub(super) fn response(&self, since: Timestamp) -> HostResponse<Change> {
        self.table.changes(since, self.now, ChangeFilter::All, ROWS_MAX).unwrap()
    }

    /// Ends all flows.
    pub(super) fn disconnect(&mut self) {
        let flows = Vec::from_iter(self.facts.keys().filter(|key| matches!(key, FactKey::Flow(_))).cloned());
        flows.iter().for_each(|key| self.remove(key));
    }
}

pub(super) fn change_text(change: &Change) -> String {
    let subject = change.connection.as_ref().map_or_else(|| change.subject.to_string(), connection_text);
    format!("{:?} {subject}: {}", change.kind, change.detail).trim_end_matches(": ").to_owned()
}

/// The hashes of a command, of variables and of mounts.
pub(super) fn hashes(command: u64, variables: &[(&str, u64)], mounts: &[(&str, u64)]) -> Arc<SettingHashes> {
    let table = |rows: &[(&str, u64)]| Some(rows.iter().map(|(name, hash)| ((*name).to_owned(), *hash)).collect());
    Arc::new(SettingHashes { command, variables: table(variables), mounts: table(mounts), ..SettingHashes::default() })
}

/// Publishes a TCP port of a container.
pub(super) fn publish(container: &mut Container, at: &str, container_port: u16) {
    container.ports.push(Port { container_port, protocol: Protocol::Tcp, published: Some(at.parse().unwrap()) });
}

fn connection_text(connection: &NewConnection) -> String {
    format!("{} -> {}:{}", connection.client, connection.server, connection.port)
}
