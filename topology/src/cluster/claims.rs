//! Claims: the addresses and ports of a host, and the endpoints that they lead to. An endpoint is a process, a container or the
//! host itself. The claims of a host are derived from its own facts only. To find the endpoint at the far end of a flow, the
//! claims of the flow's own host are searched first, then those of other hosts.
//!
//! An address leads to a network namespace, and a connection ends at a port of that namespace (a [`NamespacePort`]).
//! The server is the endpoint that accepted connections at this port. If no endpoint or several endpoints accepted connections
//! there, the server is the endpoint that listens at this port. If no endpoint listens there, the owner of the namespace counts
//! as the server.

mod differences;
mod endpoint;
mod from_facts;
mod listening_processes;
mod port_table;
mod published_ports;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};

use crate::model::address::{self, IpNetwork};
use crate::model::fact::{Flow, FlowOwner, Process, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{ClusterId, HostId, Netns, ProcessId};

pub(crate) use differences::ClaimDifferences;
pub use endpoint::Endpoint;
use listening_processes::Holder;
use port_table::PortTable;
use published_ports::{ForwardedPort, PublishedPort, TranslatedPort};

/// Returns whether a server can see the client of a flow at this address.
pub(crate) type ClientAddressFilter<'a> = dyn Fn(IpAddr) -> bool + 'a;

/// A port of a network namespace, where connections end.
pub(crate) type NamespacePort = (Netns, Protocol, u16);

/// Maximum number of servers for one flow. Usually, one port of a host leads to fewer servers.
pub(crate) const SERVERS_MAX: usize = 64;

/// The server of a connection, and where the connection ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvedServer {
    pub(crate) endpoint: Endpoint,
    /// The namespace where the connection ends, if known.
    pub(crate) netns: Option<Netns>,
    /// The port where the connection ends. If the client connected to a published port, that port can have another
    /// number.
    pub(crate) port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct ListenerClaim {
    address: IpAddr,
    v6_only: bool,
    endpoint: Endpoint,
}

impl ListenerClaim {
    /// How well the listener matches an address: 0 if it is bound to this address, 1 if it is bound to all addresses.
    /// `None` if it does not match.
    fn fit(&self, to: IpAddr) -> Option<u8> {
        let covers = match self.address {
            IpAddr::V4(_) => to.is_ipv4(),
            IpAddr::V6(_) => to.is_ipv6() || !self.v6_only,
        };
        match self.address {
            exact if exact == to => Some(0),
            wildcard if wildcard.is_unspecified() && covers => Some(1),
            _ => None,
        }
    }
}

/// Where an address of a container or namespace leads. Both fields are `None` if several namespaces have the address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct AddressTarget {
    /// The container, if it is the only one in the namespace.
    endpoint: Option<Endpoint>,
    netns: Option<Netns>,
}

/// Accepted connections of one flow.
#[derive(Clone, Debug, PartialEq, Eq)]
struct AcceptedFlow {
    remote: IpAddr,
    /// Address that the client connected to, if address translation changed it.
    via: Option<SocketAddr>,
    /// The endpoint that accepted the connections.
    endpoint: Endpoint,
    holder: Holder,
}

/// How certain it is that an address belongs to this host. This can be uncertain, because an interface in a namespace
/// can have any address, even the address of another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum AddressConfidence {
    /// An address of the host itself, or one that a container runtime reported.
    Reported,
    /// An address that is known only from an interface in a namespace. Either the namespace belongs to one container,
    /// or the address is private. An address on the host's loopback interface has this rank too, because a load balancer
    /// that has the same address receives the connections first.
    NamespaceOnly,
    /// A public address that is known only from an interface in a namespace without an owner. The address leads to this
    /// host only if it is in a network of some host.
    Doubtful,
}

/// All claims of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AddressClaims {
    netns: Option<Netns>,
    /// The Kubernetes cluster of the host.
    pub(crate) cluster: Option<ClusterId>,
    /// The host's own addresses.
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// The addresses that connect the host to a network. No other machine in that network has them.
    link_addresses: BTreeSet<IpAddr>,
    /// The host's own networks, including bridges of container runtimes, and the LANs of its containers.
    pub(crate) networks: BTreeSet<IpNetwork>,
    /// The networks in `networks` and the networks of the host's namespaces. Networks that are too wide to be local are
    /// left out. No address in a local network belongs to the Internet.
    pub(crate) local: BTreeSet<IpNetwork>,
    /// Networks of container runtimes, and networks in which a container or namespace has an address, except LANs. An unknown
    /// address in such a network belongs to a container that is starting or was removed.
    pub(crate) container_networks: BTreeSet<IpNetwork>,
    /// Addresses of containers and of namespaces.
    namespace_addresses: HashMap<IpAddr, AddressTarget>,
    /// Confidence in addresses that only namespaces or the loopback interface have. The confidence in all other addresses is
    /// [`AddressConfidence::Reported`].
    address_confidence: HashMap<IpAddr, AddressConfidence>,
    /// Addresses of the host or of a runtime's containers that another namespace has too. For example, Docker inside a
    /// container gives its containers the same addresses as Docker on the host.
    contested: HashSet<IpAddr>,
    /// Namespaces of containers whose addresses a runtime reported.
    runtime_namespaces: HashSet<Netns>,
    /// Source addresses that this host's address translation sets, and that no interface on this host has.
    pub(crate) masquerade_addresses: BTreeSet<IpAddr>,
    /// Destination addresses that this host's address translation replaces, and that no interface on this host has.
    pub(crate) translated_addresses: BTreeSet<IpAddr>,
    offers: PortTable<NamespacePort, ListenerClaim>,
    /// Accepted connections by the port where they end.
    accepted: PortTable<NamespacePort, AcceptedFlow>,
    /// Namespace ports where connections were accepted, by port number. Each namespace port is listed under its own
    /// number and under the number of the port that clients connected to.
    accepted_ports: PortTable<(Protocol, u16), NamespacePort>,
    published: PortTable<(Protocol, u16), PublishedPort>,
    /// Published ports, learned from accepted connections. These entries are used if Docker does not report the port.
    translated: PortTable<(Protocol, u16), TranslatedPort>,
    /// Ports whose connections the host forwards to servers that do not see their clients.
    forwarded: PortTable<(Protocol, u16), ForwardedPort>,
    /// The docker-proxies.
    pub(crate) proxies: HashSet<ProcessId>,
    /// Ports to which a docker-proxy forwards connections.
    pub(crate) proxied: HashSet<NamespacePort>,
    /// Owner of each network namespace: the host, the only container in it, or else the sandbox of its pod.
    namespace_owners: HashMap<Netns, Endpoint>,
}

impl AddressClaims {
    /// The endpoint at the local end of a flow.
    pub(crate) fn owner(&self, graph: &HostGraph, flow: &Flow) -> Option<Endpoint> {
        match flow.key.owner {
            FlowOwner::Process(id) => process(graph, id),
            FlowOwner::Netns(netns) => self.namespace_owners.get(&netns).cloned(),
            FlowOwner::Forwarded(_) => None,
        }
    }

    /// Whether an endpoint of this host is a docker-proxy. A connection to a docker-proxy counts as a connection to the
    /// container behind the proxy.
    pub(crate) fn is_docker_proxy(&self, endpoint: &Endpoint) -> bool {
        matches!(endpoint, Endpoint::Process { process, .. } if endpoint::is_docker_proxy(process, self.netns))
    }

    /// The container that has `address` on this host. If several containers share the namespace, this is the sandbox of their pod, or
    /// `None`.
    pub(crate) fn container(&self, address: IpAddr) -> Option<&Endpoint> {
        self.namespace_addresses.get(&address)?.endpoint.as_ref()
    }

    /// Addresses of this host, its containers and its namespaces, without duplicates. Addresses that are valid only on
    /// one link are left out.
    pub(crate) fn all_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let inside = self.namespace_addresses.keys().filter(|address| !self.addresses.contains(*address));
        self.addresses.iter().chain(inside).copied().filter(|address| !address::is_link_scoped(*address))
    }

    /// How certain it is that an address belongs to this host. `None` if this host does not have the address, or if the
    /// address is valid only on one link.
    pub(crate) fn rank(&self, address: IpAddr) -> Option<AddressConfidence> {
        let is_known = self.has(address) && !address::is_link_scoped(address);
        is_known.then(|| self.address_confidence.get(&address).copied().unwrap_or(AddressConfidence::Reported))
    }

    /// Whether the host, a container or a namespace on it has the address.
    pub(crate) fn has(&self, address: IpAddr) -> bool {
        self.addresses.contains(&address) || self.namespace_addresses.contains_key(&address)
    }

    /// Whether these claims are valid for `address` when it is used in the namespace `netns` of this host. In some
    /// namespaces, a contested address means another machine.
    pub(crate) fn knows_for(&self, netns: Netns, address: IpAddr) -> bool {
        !self.contested.contains(&address) || self.is_host_netns(netns) || self.runtime_namespaces.contains(&netns)
    }

    /// Whether `address` means the same machine on this host and on `other`. The result is `false` if the hosts have
    /// separate networks with the same range. This is the case if both hosts themselves have the same address in the
    /// network of `address`. For example, every host can have the address 172.17.0.1 in the network of Docker's default
    /// bridge. A virtual address that both hosts serve does not count.
    pub(crate) fn agrees_on(&self, address: IpAddr, other: &Self) -> bool {
        let mut around = self.networks.iter().filter(|net| address::contains(**net, address));
        let shared = || self.link_addresses.intersection(&other.link_addresses);
        !around.any(|net| shared().any(|own| address::contains(*net, *own)))
    }

    /// The server at a port of a network namespace. `to` is the address that the client connected to, and `from`
    /// selects the possible addresses of the client.
    ///
    /// If one endpoint accepted all connections from these addresses, this endpoint is the server. Otherwise the result is
    /// the listener, which stands for all endpoints that accept its connections.
    pub(crate) fn server_at_port(
        &self,
        door: NamespacePort,
        to: IpAddr,
        from: &ClientAddressFilter<'_>,
    ) -> Option<Endpoint> {
        let accepted = self.accepted.get(door);
        let mut holders = accepted.filter(|it| from(it.remote)).map(|it| &it.endpoint);
        if let Some(first) = holders.next()
            && holders.all(|holder| holder == first)
        {
            return Some(first.clone());
        }
        let offers = self.offers.get(door);
        let best = offers.filter_map(|offer| Some((offer.fit(to)?, &offer.endpoint))).min_by_key(|(fit, _)| *fit);
        best.map(|(_, endpoint)| endpoint.clone())
    }

    /// Whether a port of a namespace accepted connections from one of these addresses. False if the namespace is unknown.
    pub(crate) fn has_accepted(
        &self,
        socket: (Option<Netns>, u16),
        protocol: Protocol,
        from: &ClientAddressFilter<'_>,
    ) -> bool {
        self.accepted_at(socket, protocol).any(|it| from(it.remote))
    }

    /// Like [`Self::has_accepted`], but only the listening processes and their descendants count.
    pub(crate) fn has_server_accepted(
        &self,
        socket: (Option<Netns>, u16),
        protocol: Protocol,
        from: &ClientAddressFilter<'_>,
    ) -> bool {
        self.accepted_at(socket, protocol).any(|it| it.holder == Holder::Server && from(it.remote))
    }

    /// The addresses from which a port has accepted connections, without those that can be left from an earlier server.
    pub(crate) fn accepted_from(
        &self,
        socket: (Option<Netns>, u16),
        protocol: Protocol,
    ) -> impl Iterator<Item = IpAddr> {
        self.accepted_at(socket, protocol).filter(|it| it.holder != Holder::Other).map(|it| it.remote)
    }

    fn accepted_at(
        &self,
        (netns, port): (Option<Netns>, u16),
        protocol: Protocol,
    ) -> impl Iterator<Item = &AcceptedFlow> {
        netns.into_iter().flat_map(move |netns| self.accepted.get((netns, protocol, port)))
    }

    /// The server behind `to:port`, where `to` is an address of this host or of one of its namespaces.
    pub(crate) fn server_at_address(
        &self,
        protocol: Protocol,
        to: IpAddr,
        port: u16,
        from: &ClientAddressFilter<'_>,
    ) -> Option<ResolvedServer> {
        if self.namespace_addresses.contains_key(&to) {
            return self.behind_home(protocol, to, port, from);
        }
        if let Some(published) = self.publication(protocol, to, port) {
            // Behind docker-proxy or masquerade, the container sees all clients at the bridge's address. So it is
            // unknown which connections belong to this client, and the connections of all clients are searched. If one
            // process accepted all these connections, this process is the server.
            return self.behind_home(protocol, published.container, published.container_port, &|_| true);
        }
        if self.forwarded_to(protocol, (to, port).into(), from).next().is_some() {
            return None;
        }
        if let Some(translation) = self.translation(protocol, to, port, from) {
            let TranslatedPort { netns, port, .. } = *translation;
            let serving = self.server_at_port((netns, protocol, port), to, from);
            let endpoint = serving.or_else(|| translation.tenant.clone())?;
            return Some(ResolvedServer { endpoint, netns: Some(netns), port });
        }
        let netns = self.netns?;
        let endpoint = self
            .server_at_port((netns, protocol, port), to, from)
            .filter(|endpoint| !self.is_docker_proxy(endpoint))?;
        Some(ResolvedServer { endpoint, netns: Some(netns), port })
    }

    /// The servers to which this host has forwarded the connections of a client to `dialled`.
    pub(crate) fn forwarded_to(
        &self,
        protocol: Protocol,
        dialled: SocketAddr,
        from: &ClientAddressFilter<'_>,
    ) -> impl Iterator<Item = SocketAddr> {
        let all = self.forwarded.get((protocol, dialled.port()));
        all.filter(move |it| it.address == dialled.ip() && from(it.remote)).map(|it| it.server)
    }

    fn behind_home(
        &self,
        protocol: Protocol,
        to: IpAddr,
        port: u16,
        from: &ClientAddressFilter<'_>,
    ) -> Option<ResolvedServer> {
        let AddressTarget { endpoint, netns } = self.namespace_addresses.get(&to)?;
        let serving = netns.and_then(|netns| self.server_at_port((netns, protocol, port), to, from));
        let endpoint = serving.or_else(|| endpoint.clone())?;
        Some(ResolvedServer { endpoint, netns: *netns, port })
    }

    fn publication(&self, protocol: Protocol, to: IpAddr, port: u16) -> Option<&PublishedPort> {
        let published = self.published.get((protocol, port));
        // A published port must lead to an address of a container. The lookup at the address of a container ignores
        // published ports, so there is no loop.
        published.filter(|it| self.namespace_addresses.contains_key(&it.container)).find(|it| it.fits(to))
    }

    /// The place where connections to `to:port` ended. If some of them came from the client (see `from`), only these
    /// count. `None` if the connections ended in different places, for example behind a load balancer.
    fn translation(
        &self,
        protocol: Protocol,
        to: IpAddr,
        port: u16,
        from: &ClientAddressFilter<'_>,
    ) -> Option<&TranslatedPort> {
        let all = self.translated.get((protocol, port)).filter(|it| it.address == to);
        let is_known = all.clone().any(|it| from(it.remote));
        let mut some = all.filter(|it| !is_known || from(it.remote));
        let first = some.next()?;
        some.all(|it| (it.netns, it.port) == (first.netns, first.port)).then_some(first)
    }

    /// The endpoints that accepted connections from the client of a flow: processes of a container, or servers behind a
    /// load-balanced port. `place` is the server that was found for the flow. If `place` is a process, the result is
    /// empty, because the server is already known. Returns at most [`SERVERS_MAX`] endpoints.
    pub(crate) fn servers(
        &self,
        place: Option<&ResolvedServer>,
        flow: &Flow,
        from: &ClientAddressFilter<'_>,
    ) -> Box<[Endpoint]> {
        let (protocol, to, port) = (flow.key.protocol, flow.key.remote.to_canonical(), flow.key.port);
        let names = |named: u16| named == port || flow.via.is_some_and(|via| via.port() == named);
        let is_named = |it: &AcceptedFlow| it.via.is_none_or(|via| via.ip().to_canonical() == to);
        // Without address translation, a connection to an address of the host ends in the host's own namespace.
        let named = |door: &NamespacePort, it: &AcceptedFlow| match it.via {
            Some(via) => via.port() == port,
            None => door.2 == port && self.is_host_netns(door.0),
        };
        let at = |port| self.accepted_ports.get((protocol, port)).copied();
        match place {
            _ if to.is_loopback() => Box::default(),
            Some(ResolvedServer { endpoint: Endpoint::Process { .. }, .. }) => Box::default(),
            Some(ResolvedServer { netns: Some(netns), port: inside, .. }) => {
                self.holders([(*netns, protocol, *inside)], from, |_, it| it.via.is_none_or(|via| names(via.port())))
            }
            Some(ResolvedServer { endpoint, port, .. }) => {
                self.holders(at(*port), from, |_, it| it.endpoint.container() == endpoint.container())
            }
            None => self.holders(at(port), from, |door, it| named(door, it) && is_named(it)),
        }
    }

    fn holders(
        &self,
        doors: impl IntoIterator<Item = NamespacePort>,
        from: &ClientAddressFilter<'_>,
        is_meant: impl Fn(&NamespacePort, &AcceptedFlow) -> bool,
    ) -> Box<[Endpoint]> {
        let mut holders: Vec<Endpoint> = Vec::new();
        for door in doors {
            let accepted = self.accepted.get(door);
            for it in accepted.filter(|it| !it.remote.is_loopback() && from(it.remote) && is_meant(&door, it)) {
                if holders.len() >= SERVERS_MAX {
                    return holders.into();
                }
                if !holders.contains(&it.endpoint) && !self.is_docker_proxy(&it.endpoint) {
                    holders.push(it.endpoint.clone());
                }
            }
        }
        holders.into()
    }

    /// Whether the server behind an address is searched by port alone. This is the case for the host's own addresses,
    /// and for addresses whose namespace or container is unknown.
    pub(crate) fn is_by_port(&self, address: IpAddr) -> bool {
        self.addresses.contains(&address)
            || self
                .namespace_addresses
                .get(&address)
                .is_some_and(|home| home.netns.is_none() || home.endpoint.is_none())
    }

    /// Whether this is the host's own namespace.
    pub(crate) fn is_host_netns(&self, netns: Netns) -> bool {
        self.netns == Some(netns)
    }

    /// The place where connections to an address of this host or of its namespaces end. Published ports are not taken
    /// into account.
    pub(crate) fn door(&self, to: IpAddr, protocol: Protocol, port: u16) -> Option<NamespacePort> {
        let netns = self.namespace_addresses.get(&to).map_or(self.netns, |home| home.netns);
        netns.map(|netns| (netns, protocol, port))
    }

    /// Whether a server on this host can see the client of `flow` at the address `remote`.
    pub(crate) fn is_from(&self, flow: &Flow, client: &Endpoint, remote: IpAddr) -> bool {
        if flow.masquerade.is_some_and(|seen| seen.to_canonical() == remote) {
            return true;
        }
        if self.is_host_netns(flow.netns) {
            return remote.is_loopback() || self.addresses.contains(&remote);
        }
        let of_client = |home: &AddressTarget| match home.netns {
            Some(netns) => netns == flow.netns,
            None => {
                home.endpoint.as_ref().and_then(Endpoint::container).is_some_and(|it| client.container() == Some(it))
            }
        };
        self.namespace_addresses.get(&remote).is_some_and(of_client)
    }

    /// Whether a server on another host can see the client of `flow` at the address `remote`. If the flow's masquerade
    /// address is unknown, the server can see the client at any address of this host.
    pub(crate) fn may_be_from(&self, flow: &Flow, client: &Endpoint, remote: IpAddr) -> bool {
        let is_ours = || self.addresses.contains(&remote) || self.masquerade_addresses.contains(&remote);
        self.is_from(flow, client, remote) || (flow.masquerade.is_none() && is_ours())
    }
}

/// The endpoint for a process id. `None` if the graph has no such process.
pub(super) fn process(graph: &HostGraph, id: ProcessId) -> Option<Endpoint> {
    graph.processes.get(&id).map(|process| of_process(graph, process))
}

fn of_process(graph: &HostGraph, process: &std::sync::Arc<Process>) -> Endpoint {
    let container = graph.container_of(process).cloned();
    Endpoint::Process { peer: graph.peer.clone(), process: process.clone(), container }
}

fn of_container(peer: &HostId, container: &std::sync::Arc<crate::model::fact::Container>) -> Endpoint {
    Endpoint::Container { peer: peer.clone(), container: container.clone() }
}
