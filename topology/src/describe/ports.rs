//! The open ports of a host: who holds them, where they are published, and who can reach them. The details of a node and the
//! changes of ports both start from this list.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use foldhash::{HashMap, HashSet};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::fact::{Container, InterfaceAddress, Listener, ListenerKey, LocalBridge, Process, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{ContainerId, Netns};

/// The address of Docker's DNS server in each container. Its ports are random, and do not belong to the container.
const DOCKER_DNS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11));

/// From where a port can be reached. Each variant includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reachable {
    /// From the container itself.
    Container,
    /// From its host.
    Host,
    /// From the containers in the same networks.
    ContainerNetworks,
    /// From other machines.
    Network,
}

/// A listening socket, or a published port behind which no listener is known.
#[derive(Debug)]
pub struct HostPort<'a> {
    /// Protocol of the port.
    pub protocol: Protocol,
    /// Its number. For a published port, this is the number inside the container.
    pub port: u16,
    /// The socket.
    pub listener: Option<&'a Listener>,
    /// The container that holds the socket. If no process is known to hold it, this is a container in its network namespace.
    pub container: Option<&'a Container>,
    /// The container with the networks and the published ports. It differs from `container` if both share a network namespace.
    namespace_owner: Option<&'a Container>,
    /// The addresses and ports of the host that lead to it.
    pub published: Vec<SocketAddr>,
    /// Whether the socket is in the host's own network namespace.
    pub is_in_host_network: bool,
    /// Whether the socket only holds the published port of a container on the host. That container has its own entry.
    pub is_forwarder: bool,
    /// From where connections can come, if no firewall blocks them.
    pub reachable: Reachable,
}

impl<'a> HostPort<'a> {
    /// The open ports of a host. The listeners come first.
    #[must_use]
    pub fn all(graph: &'a HostGraph) -> Vec<Self> {
        let containers = RunningContainers::of(graph);
        let listeners = graph.listeners.values().filter(|listener| listener.key.address != DOCKER_DNS);
        let mut ports: Vec<Self> = listeners.map(|listener| containers.listening(listener)).collect();
        let served = ports.iter().filter(|port| !port.published.is_empty());
        let mut listed: HashSet<_> =
            served.filter_map(|port| Some((&port.namespace_owner?.id, port.protocol, port.port))).collect();
        for container in graph.containers.values().filter(|container| container.state.is_running()) {
            for port in container.ports.iter().filter(|port| port.published.is_some()) {
                if listed.insert((&container.id, port.protocol, port.container_port)) {
                    ports.push(containers.port(port.protocol, port.container_port, None, Some(container)));
                }
            }
        }
        ports
    }

    /// The known processes that hold the socket.
    pub fn processes(&self, graph: &'a HostGraph) -> impl Iterator<Item = &'a Process> + use<'a> {
        self.listener.into_iter().flat_map(|listener| processes(graph, listener))
    }

    /// Why the port can have clients that scope does not see, as text for people.
    #[must_use]
    pub fn blind_spot(&self) -> Option<&'static str> {
        match self.listener {
            _ if self.protocol == Protocol::Tcp => None,
            Some(listener) if listener.owners.is_empty() => Some("scope does not see tunnels of the kernel"),
            _ => Some("scope can miss clients that do not use TCP"),
        }
    }
}

/// Indexes of the running containers of a host.
struct RunningContainers<'a> {
    graph: &'a HostGraph,
    namespace_owners: HashMap<&'a ContainerId, &'a Container>,
    /// One container of each network namespace, except the host's own.
    by_netns: HashMap<Netns, &'a Container>,
    /// The addresses at which each port of the host is published.
    published: HashMap<(Protocol, u16), Vec<IpAddr>>,
}

impl<'a> RunningContainers<'a> {
    fn of(graph: &'a HostGraph) -> Self {
        let owners = graph.namespace_owners();
        let mut published = HashMap::<_, Vec<_>>::default();
        for port in owners.iter().flat_map(|(container, _)| &container.ports) {
            if let Some(at) = port.published {
                published.entry((port.protocol, at.port())).or_default().push(at.ip());
            }
        }
        let inside = graph.processes.values().filter(|process| process.netns != graph.host.netns);
        let mut by_netns = HashMap::default();
        for (netns, container) in inside.filter_map(|process| Some((process.netns?, graph.container_of(process)?))) {
            by_netns.entry(netns).or_insert(&**container);
        }
        let namespace_owners = owners.into_iter().map(|(container, owner)| (&container.id, owner)).collect();
        Self { graph, namespace_owners, by_netns, published }
    }

    fn listening(&self, listener: &'a Listener) -> HostPort<'a> {
        let key = listener.key;
        // The first process of a host only opens sockets for services.
        let container = match processes(self.graph, listener).min_by_key(|process| process.id.pid == 1) {
            Some(process) => self.graph.container_of(process).map(AsRef::as_ref),
            None => self.by_netns.get(&key.netns).copied(),
        };
        self.port(key.protocol, key.port, Some(listener), container)
    }

    fn port(
        &self,
        protocol: Protocol,
        port: u16,
        listener: Option<&'a Listener>,
        container: Option<&'a Container>,
    ) -> HostPort<'a> {
        let key = listener.map(|listener| listener.key);
        let in_host_network = key.filter(|key| self.graph.host.netns.is_none_or(|netns| netns == key.netns));
        let namespace_owner =
            container.map(|container| self.namespace_owners.get(&container.id).copied().unwrap_or(container));
        let ports = namespace_owner.iter().flat_map(|owner| &owner.ports);
        let same = ports.filter(|mapping| (mapping.protocol, mapping.container_port) == (protocol, port));
        let published: Vec<SocketAddr> = same.filter_map(|mapping| mapping.published).collect();
        let reachable = match in_host_network {
            Some(key) => self.reachable_at_host(key.address),
            None => self.reachable_in_namespace(key, namespace_owner, &published),
        };
        HostPort {
            protocol,
            port,
            listener,
            container,
            namespace_owner,
            published,
            is_in_host_network: in_host_network.is_some(),
            is_forwarder: in_host_network.is_some_and(|key| self.is_published(key)),
            reachable,
        }
    }

    fn is_published(&self, key: ListenerKey) -> bool {
        let overlaps = |at: &IpAddr| *at == key.address || at.is_unspecified() || key.address.is_unspecified();
        self.published.get(&(key.protocol, key.port)).is_some_and(|addresses| addresses.iter().any(overlaps))
    }

    fn reachable_at_host(&self, address: IpAddr) -> Reachable {
        let is_bridge = |interface: &InterfaceAddress| {
            interface.address == address && interface.local_bridge() == Some(LocalBridge::Containers)
        };
        match address {
            _ if address.to_canonical().is_loopback() => Reachable::Host,
            _ if self.graph.host.networks.iter().any(is_bridge) => Reachable::ContainerNetworks,
            _ => Reachable::Network,
        }
    }

    fn reachable_in_namespace(
        &self,
        key: Option<ListenerKey>,
        owner: Option<&Container>,
        published: &[SocketAddr],
    ) -> Reachable {
        let bound = key.map(|key| key.address.to_canonical());
        // A published port does not lead to the loopback interface of its container.
        if bound.is_some_and(|address| address.is_loopback()) {
            return Reachable::Container;
        }
        let is_bound =
            |interface: &InterfaceAddress| bound.is_some_and(|at| at.is_unspecified() || at == interface.address);
        let addresses = self.graph.addresses_in(key.map(|key| key.netns));
        if addresses.iter().any(|interface| is_bound(interface) && self.graph.is_in_lan(interface)) {
            return Reachable::Network;
        }
        if owner.is_some_and(|owner| owner.network_mode == "none") {
            return Reachable::Container;
        }
        published.iter().map(|at| self.reachable_at_host(at.ip())).fold(Reachable::ContainerNetworks, Reachable::max)
    }
}

fn processes<'a>(graph: &'a HostGraph, listener: &'a Listener) -> impl Iterator<Item = &'a Process> {
    listener.owners.iter().filter_map(|id| graph.processes.get(id)).map(AsRef::as_ref)
}
