//! A small cluster, and an observer on its host `a`.

use std::net::{Ipv4Addr, SocketAddr};

use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress, Listener, ListenerKey, Port, Process, RemoteName,
};
use topology::model::graph::FactChange;
use topology::{ContainerId, FactKey, Netns, ProcessId};

use super::*;

const HOST_NETNS: Netns = Netns(1);

pub(super) struct World {
    pub(super) writer: ClusterWriter,
    pub(super) observer: Observer,
    pub(super) now: Timestamp,
    serial: u32,
}

/// A process. The namespace of a container has the number of its first pid.
#[derive(Clone, Copy)]
pub(super) struct Actor {
    pub(super) host: &'static str,
    pub(super) owner: FlowOwner,
    pub(super) netns: Netns,
}

impl Actor {
    /// An unknown process in the same namespace.
    pub(super) fn unknown(self) -> Self {
        Self { owner: FlowOwner::Netns(self.netns), ..self }
    }
}

pub(super) fn peer(host: &str) -> HostId {
    HostId::new(&format!("peer-{host}")).unwrap()
}

/// A container of the Compose project `shop`.
pub(super) fn service(name: &str, pid: u32, address: &str) -> Container {
    let labels = [("com.docker.compose.project", "shop"), ("com.docker.compose.service", name)];
    Container {
        name: format!("shop-{name}-{pid}"),
        labels: labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into(),
        networks: address.parse().into_iter().map(|address| ("bridge".to_owned(), vec![address])).collect(),
        init_pid: Some(pid),
        ..Container::new(ContainerId::new(&format!("container-{pid}")).unwrap())
    }
}

pub(super) fn publishing(container: Container, port: u16, container_port: u16) -> Container {
    let published = Some((Ipv4Addr::UNSPECIFIED, port).into());
    Container { ports: vec![Port { container_port, protocol: Protocol::Tcp, published }], ..container }
}

impl World {
    /// Host `a` at 10.0.0.1, whose peer starts now.
    pub(super) fn starting() -> Self {
        let writer = ClusterWriter::default();
        let observer = Observer::new(peer("a"));
        let mut world = Self { writer, observer, now: Timestamp(1_800_000_000_000), serial: 0 };
        world.host("a", 1);
        world.observe(Vec::new());
        world
    }

    /// Host `a`, whose peer has run for a while.
    pub(super) fn new() -> Self {
        let mut world = Self::starting();
        world.after(2 * START_WAIT);
        world
    }

    pub(super) fn put(&mut self, host: &str, fact: Fact) {
        self.writer.apply(&peer(host), [FactChange::put(fact)]);
    }

    pub(super) fn remove(&mut self, key: FactKey) {
        self.writer.apply(&peer("a"), [FactChange::Remove(key)]);
    }

    /// Adds a host at 10.0.0.`number`, with a bridge at 172.17.`number`.1.
    pub(super) fn host(&mut self, name: &str, number: u8) {
        let networks = [("eth0", [10, 0, 0, number]), ("docker0", [172, 17, number, 1])]
            .map(|(name, address)| InterfaceAddress::new(name, address.into(), 24));
        let host = Host { name: name.into(), netns: Some(HOST_NETNS), networks: networks.into(), ..Host::default() };
        self.put(name, Fact::Host(host));
    }

    pub(super) fn program(&mut self, host: &'static str, pid: u32, name: &str) -> Actor {
        self.process(host, pid, name, HOST_NETNS, None)
    }

    pub(super) fn container(&mut self, host: &'static str, container: Container) -> Actor {
        let pid = container.init_pid.unwrap();
        let id = container.id.clone();
        self.put(host, Fact::Container(container));
        self.process(host, pid, "app", Netns(pid.into()), Some(id))
    }

    pub(super) fn process(
        &mut self,
        host: &'static str,
        pid: u32,
        name: &str,
        netns: Netns,
        container: Option<ContainerId>,
    ) -> Actor {
        let id = ProcessId { pid, start: 0 };
        self.put(host, Fact::Process(Process { name: name.into(), netns: Some(netns), container, ..Process::new(id) }));
        Actor { host, owner: FlowOwner::Process(id), netns }
    }

    /// Removes a container of host `a` with its process.
    pub(super) fn remove_container(&mut self, pid: u32) {
        self.remove(FactKey::Container(service("", pid, "").id));
        self.observe(Vec::new());
        self.remove(FactKey::Process(ProcessId { pid, start: 0 }));
        self.observe(Vec::new());
    }

    pub(super) fn listen(&mut self, server: Actor, port: u16) {
        let FlowOwner::Process(id) = server.owner else { panic!("a listener needs a process") };
        let address = Ipv4Addr::UNSPECIFIED.into();
        let key = ListenerKey { netns: server.netns, protocol: Protocol::Tcp, address, port };
        self.put(server.host, Fact::Listener(Listener { key, v6_only: false, owners: vec![id] }));
    }

    pub(super) fn look_up(&mut self, client: Actor, address: &str, names: &[&str]) {
        let address = address.parse().unwrap();
        let receivers = vec![[client.netns].into(); names.len()];
        let names = names.iter().map(|&name| name.to_owned()).collect();
        self.put("a", Fact::RemoteName(RemoteName { address, names, receivers, reverse: None }));
    }

    /// Adds an outgoing flow to `ADDRESS:PORT`, and returns the usage of one connection.
    pub(super) fn connect(&mut self, client: Actor, to: &str) -> FlowUsage {
        self.flow(client, Direction::Outgoing, to.parse().unwrap())
    }

    /// Adds an incoming flow, and returns the usage of one connection.
    pub(super) fn accept(&mut self, server: Actor, port: u16, from: &str) -> FlowUsage {
        self.flow(server, Direction::Incoming, SocketAddr::new(from.parse().unwrap(), port))
    }

    /// The client sends 10 bytes, and the server 200.
    fn flow(&mut self, actor: Actor, direction: Direction, at: SocketAddr) -> FlowUsage {
        let key = FlowKey { owner: actor.owner, direction, protocol: Protocol::Tcp, remote: at.ip(), port: at.port() };
        self.serial += 1;
        self.put(actor.host, Fact::Flow(Flow::new(key, self.serial, actor.netns, self.now)));
        let (sent, received) = if direction == Direction::Outgoing { (10, 200) } else { (200, 10) };
        FlowUsage { connections: 1, sent, received, ..FlowUsage::new(key, actor.netns) }
    }

    pub(super) fn sightings(&mut self, usage: Vec<FlowUsage>) -> Vec<Sighting> {
        self.observer.observe(self.now, &self.writer.cluster(), usage)
    }

    /// The sightings as lines: `DIRECTION CLIENT@HOST > SERVER@HOST:PORT via PUBLISHED_PORT xCONNECTIONS`.
    pub(super) fn observe(&mut self, usage: Vec<FlowUsage>) -> Vec<String> {
        self.sightings(usage).iter().map(line).collect()
    }

    pub(super) fn after(&mut self, time: Duration) -> Vec<String> {
        self.now.0 += u64::try_from(time.as_millis()).unwrap();
        self.observe(Vec::new())
    }

    /// The sightings of `usage`, including those that wait.
    pub(super) fn finally(&mut self, usage: Vec<FlowUsage>) -> Vec<String> {
        [self.observe(usage), self.after(FACTS_WAIT)].concat()
    }
}

fn line(sighting: &Sighting) -> String {
    let end = |end: &End| if end.host.is_empty() { end.to_string() } else { format!("{end}@{}", end.host) };
    let RelationKey { client, server, port, .. } = &sighting.key;
    let direction = if sighting.seen_from == Direction::Outgoing { "out" } else { "in" };
    let via = sighting.published_port.map(|port| format!(" via {port}")).unwrap_or_default();
    format!("{direction} {} > {}:{port}{via} x{}", end(client), end(server), sighting.connections)
}
