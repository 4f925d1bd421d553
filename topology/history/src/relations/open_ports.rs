//! The ports that are open on a host now, with their owners.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use topology::model::fact::{Container, InterfaceAddress, Listener, ListenerKey, LocalBridge, Process, Protocol};
use topology::model::graph::HostGraph;

use super::{End, OpenPort, Reachable};

/// Programs that hold the published ports of containers.
const FORWARDERS: [&str; 8] =
    ["docker-proxy", "dockerd", "conmon", "rootlessport", "rootlesskit", "slirp4netns", "pasta", "gvproxy"];

/// The address of Docker's DNS server in each container. Its ports are random, and do not belong to the container.
const DOCKER_DNS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11));

/// By default, Linux gives clients the ports from this one upwards.
const EPHEMERAL_PORT_MIN: u16 = 32768;

/// Some resolvers choose the port of each query themselves, from this one upwards (RFC 6056, section 3.2).
const RANDOM_PORT_MIN: u16 = 1024;

/// An open port. All its addresses, of IPv4 and IPv6, are in one row.
#[derive(Debug)]
pub(super) struct FoundPort<'a> {
    /// It has no users yet.
    pub(super) row: OpenPort,
    pub(super) process: Option<&'a Process>,
    pub(super) container: Option<&'a Container>,
    pub(super) is_in_host_network: bool,
    /// Whether the facts that name the owner are complete. They come from several sources, one after the other.
    pub(super) is_owner_known: bool,
}

impl FoundPort<'_> {
    /// Whether this can be the socket of a UDP client. It looks like that of a server, but most are closed soon.
    pub(super) fn may_be_client(&self) -> bool {
        self.row.protocol == Protocol::Udp && self.row.port >= RANDOM_PORT_MIN && self.row.published.is_empty()
    }

    /// Whether this is probably the socket of a UDP client, even if it stays open.
    pub(super) fn is_ephemeral(&self) -> bool {
        self.may_be_client() && self.row.port >= EPHEMERAL_PORT_MIN
    }
}

/// The ports on which a process listens, and the published ports of running containers.
pub(super) fn open_ports(graph: &HostGraph) -> Vec<FoundPort<'_>> {
    let published = published_ports(graph);
    let is_forwarded = |key: &ListenerKey| {
        let is_same = |port: &FoundPort<'_>| {
            port.row.protocol == key.protocol
                && port.row.published.iter().any(|at| at.port() == key.port && overlap(at.ip(), key.address))
        };
        graph.host.netns.is_none_or(|netns| netns == key.netns) && published.iter().any(is_same)
    };
    let listeners = graph.listeners.values().filter(|it| it.key.address != DOCKER_DNS && !is_forwarded(&it.key));
    let listening: Vec<_> = listeners.map(|listener| listening_port(graph, listener)).collect();

    let mut ports = BTreeMap::new();
    for port in listening.into_iter().chain(published) {
        let key = (port.row.owner.clone(), port.row.port, port.row.protocol);
        match ports.get_mut(&key) {
            None => drop(ports.insert(key, port)),
            Some(FoundPort { row, .. }) => {
                row.addresses.extend(port.row.addresses);
                row.published.extend(port.row.published);
            }
        }
    }
    ports.into_values().map(|port| finished(graph, port)).collect()
}

fn overlap(a: IpAddr, b: IpAddr) -> bool {
    a == b || a.is_unspecified() || b.is_unspecified()
}

fn published_ports(graph: &HostGraph) -> Vec<FoundPort<'_>> {
    let mut found = Vec::new();
    for container in graph.containers.values().filter(|container| container.state.is_running()) {
        for (port, at) in container.ports.iter().filter_map(|port| Some((port, port.published?))) {
            let mut row = row(End::of_container(graph.name(), container), port.protocol, port.container_port);
            row.published.push(at);
            let container = Some(&**container);
            found.push(FoundPort { row, process: None, container, is_in_host_network: false, is_owner_known: true });
        }
    }
    found
}

fn listening_port<'a>(graph: &'a HostGraph, listener: &Listener) -> FoundPort<'a> {
    let key = listener.key;
    let is_in_host_network = graph.host.netns.is_none_or(|netns| netns == key.netns);
    let owners = listener.owners.iter().filter_map(|id| graph.processes.get(id));
    // This is the process that `End::of_listener` chooses.
    let process = owners.min_by_key(|process| process.id.pid == 1).map(|process| &**process);
    // A socket without a known process belongs to the container that has its namespace.
    let neighbour = || graph.processes.values().find(|it| it.netns == Some(key.netns) && it.container.is_some());
    let member = process.or_else(|| (!is_in_host_network).then(neighbour).flatten().map(|process| &**process));
    let container = member.and_then(|process| graph.container_of(process)).map(|container| &**container);
    let owner = member.map_or_else(|| End::of_host(graph.name()), |process| End::of_process(graph, process));

    let is_forwarder = process.is_some_and(|process| FORWARDERS.iter().any(|name| process.name.starts_with(name)));
    let lacks_container = member.is_some_and(|it| it.container.is_some()) && !container.is_some_and(is_described);
    let lacks_process =
        if is_in_host_network { process.is_none() && !listener.owners.is_empty() } else { member.is_none() };
    let mut row = row(owner, key.protocol, key.port);
    row.program = process.map(|process| process.name.clone()).unwrap_or_default();
    row.addresses.push(key.address);
    let is_owner_known = !(is_forwarder || lacks_container || lacks_process);
    FoundPort { row, process, container, is_in_host_network, is_owner_known }
}

/// Whether more than the id of the container is known. Its cgroup shows only the id until its runtime responds.
pub(super) fn is_described(container: &Container) -> bool {
    !container.image.is_empty() || !container.name.is_empty()
}

fn row(owner: End, protocol: Protocol, port: u16) -> OpenPort {
    OpenPort {
        owner,
        program: String::new(),
        protocol,
        port,
        addresses: Vec::new(),
        published: Vec::new(),
        reachable: Reachable::Container,
        networks: Vec::new(),
        users: Vec::new(),
        more_users: 0,
    }
}

fn finished<'a>(graph: &HostGraph, mut port: FoundPort<'a>) -> FoundPort<'a> {
    port.row.addresses.sort_unstable();
    port.row.addresses.dedup();
    port.row.published.sort_unstable();
    port.row.published.dedup();
    port.row.networks = port.container.iter().flat_map(|container| container.networks.keys().cloned()).collect();
    port.row.reachable = reachable(graph, &port);
    port
}

fn reachable(graph: &HostGraph, port: &FoundPort<'_>) -> Reachable {
    let is_loopback = |address: &IpAddr| address.to_canonical().is_loopback();
    let of_host_address = |address: IpAddr| {
        let is_bridge =
            |it: &InterfaceAddress| it.address == address && it.local_bridge() == Some(LocalBridge::Containers);
        match address {
            _ if is_loopback(&address) => Reachable::Host,
            _ if graph.host.networks.iter().any(is_bridge) => Reachable::ContainerNetworks,
            _ => Reachable::Network,
        }
    };
    let OpenPort { addresses, published, .. } = &port.row;
    if port.is_in_host_network {
        return addresses.iter().copied().map(of_host_address).max().unwrap_or(Reachable::Host);
    }
    // A published port does not lead to the loopback interface of its container.
    let is_only_loopback = !addresses.is_empty() && addresses.iter().all(is_loopback);
    if is_only_loopback || port.container.is_some_and(|container| container.network_mode == "none") {
        return Reachable::Container;
    }
    published.iter().map(|at| of_host_address(at.ip())).fold(Reachable::ContainerNetworks, Reachable::max)
}
