//! The addresses at which a host reaches its own servers without entering their namespaces.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use topology::model::fact::{Container, Listener, Process, Protocol, SymptomEndpoint};
use topology::model::graph::HostGraph;

/// A TCP listener, with the address that leads to it.
#[derive(Debug)]
pub(crate) struct ReachableListener<'a> {
    pub(crate) server: SymptomEndpoint,
    pub(crate) container: Option<&'a Container>,
    pub(crate) process: &'a Process,
    pub(crate) listener: &'a Listener,
    /// Its socket or its published port on the host.
    pub(crate) on_host: Option<SocketAddr>,
    /// An address of the host, or else that of the container.
    pub(crate) address: SocketAddr,
}

impl<'a> ReachableListener<'a> {
    pub(crate) fn all(graph: &'a HostGraph) -> Vec<Self> {
        graph.tcp_servers().into_values().filter_map(|(listener, process)| Self::of(graph, listener, process)).collect()
    }

    fn of(graph: &'a HostGraph, listener: &'a Listener, process: &'a Process) -> Option<Self> {
        let container = graph.container_of(process).map(AsRef::as_ref);
        let bound = SocketAddr::new(listener.key.address, listener.key.port);
        let (on_host, address) = if graph.host.netns == Some(listener.key.netns) {
            (Some(bound), dialled(graph, bound, listener.v6_only))
        } else {
            let container = container.filter(|_| !bound.ip().is_loopback())?;
            let published = published(graph, container, bound.port());
            // A port on loopback leads through a forwarder, whose connections would be drawn.
            let direct = own_address(container).filter(|_| published.is_none_or(|at| at.ip().is_loopback()));
            let direct = direct.map(|address| SocketAddr::new(address, bound.port()));
            (published, direct.or(published.map(|at| dialled(graph, at, at.is_ipv6())))?)
        };
        let server = SymptomEndpoint::of_process(graph, process);
        Some(Self { server, container, process, listener, on_host, address })
    }

    /// Whether other machines can connect to it.
    pub(crate) fn is_public(&self) -> bool {
        self.on_host.is_some_and(|at| !at.ip().to_canonical().is_loopback())
    }

    /// Whether its port on the host or in its container is one of these.
    pub(crate) fn has_port(&self, ports: &[u16]) -> bool {
        ports.contains(&self.listener.key.port) || self.on_host.is_some_and(|at| ports.contains(&at.port()))
    }

    /// Whether a connection to an address of its host or its container arrives here.
    pub(crate) fn is_at(&self, graph: &HostGraph, address: SocketAddr) -> bool {
        let covers = |at: SocketAddr| {
            at == address
                || (at.port() == address.port() && at.ip().is_unspecified() && graph.has_address(address.ip()))
        };
        self.address == address || self.on_host.is_some_and(covers)
    }
}

/// Replaces a wildcard by the main address of the host. Servers often trust loopback more than they should trust a check.
fn dialled(graph: &HostGraph, bound: SocketAddr, needs_ipv6: bool) -> SocketAddr {
    if !bound.ip().is_unspecified() {
        return bound;
    }
    let networks = graph.host.networks.iter().filter(|network| network.address.is_ipv4());
    let main = networks.min_by_key(|network| (!network.has_default_route, network.local_bridge().is_some()));
    let ipv4 = main.map_or(Ipv4Addr::LOCALHOST.into(), |network| network.address);
    SocketAddr::new(if needs_ipv6 { Ipv6Addr::LOCALHOST.into() } else { ipv4 }, bound.port())
}

/// The runtime of a user can report anything, so its port counts only if a forwarder listens there.
fn published(graph: &HostGraph, container: &Container, inner_port: u16) -> Option<SocketAddr> {
    let is_forwarded = |at: &SocketAddr| {
        let on_host = graph.listeners.values().filter(|it| Some(it.key.netns) == graph.host.netns);
        let owners = on_host.filter(|it| it.key.port == at.port()).flat_map(|it| &it.owners);
        let mut owners = owners.filter_map(|id| graph.processes.get(id)).peekable();
        owners.peek().is_some() && owners.all(|owner| Process::is_forwarder(&owner.name))
    };
    let ports = container.ports.iter().filter(|it| (it.protocol, it.container_port) == (Protocol::Tcp, inner_port));
    let own = ports.filter_map(|it| it.published).filter(|at| at.ip().is_unspecified() || graph.has_address(at.ip()));
    own.filter(|at| container.user.is_none() || is_forwarded(at)).min_by_key(|at| (at.ip().is_loopback(), *at))
}

/// The address that a runtime of root has given to a container.
fn own_address(container: &Container) -> Option<IpAddr> {
    container.networks.values().flatten().copied().min().filter(|_| container.user.is_none())
}
