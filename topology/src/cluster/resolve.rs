//! Resolution: turns flows into edges.
//!
//! A client's flow has the address and port of the server. The server is searched in these places, in this order:
//! - on the client's own host: loopback addresses in the client's network namespace, addresses of containers, published
//!   ports, ports of the host itself
//! - on the other hosts of the cluster
//! - outside the cluster: a known service (by DNS name or network), a DNS resolver, an unknown machine in a known or private
//!   network, a server with the name that the client has looked up, or the Internet
//!
//! An [aggregate](crate::cluster::aggregates) of flows always leads to the Internet. A flow over a Unix socket leads to the
//! process that listens on this socket.
//!
//! A server's flow has the address of the client. If the client's host reports the connections too, there are two edges
//! for the same connections. A [`Relation`] joins them.
//!
//! Address translation is undone on the host where it happened. So a flow has the real address of the far end, if the
//! flow's own host knows this address. If not, published ports and accepted connections show which endpoint is at the far
//! end.
//!
//! A host can forward connections to a server on a third host, and hide their client from it. It then reports them in the place of
//! the server, see [`FlowOwner::Forwarded`].
//!
//! A missing edge is better than a false one. If two endpoints are possible, there is no edge. Examples are two hosts
//! with the same address, or two containers in one namespace. There is one exception: if several hosts have an address
//! but only one of them still reports, that host is used. This happens when a peer loses its key and returns as a new
//! peer, because its old entry stays on the map for a while.
//!
//! A flow does not lead to an endpoint that got the address after the connections were opened, see `owner_changes`.
//!
//! Limits:
//! - An address leads to a host only if the host has it, or reports it as its masquerade address. If a router or a
//!   cloud gateway translates addresses, client and server see addresses that no host has. Then there is one edge from
//!   the client to the Internet, and one from the Internet to the server.
//! - If a client connects to a load balancer (IPVS, VRRP), the client's edge leads to the host that has the balancer's
//!   address. No socket on that host shows where the balancer forwards the connections. If the balancer keeps the
//!   client's address, the server's report adds an edge from the client to the real server. Each of these two edges is
//!   reported by one end only. If the client's own host is the balancer (a service of Kubernetes or Swarm), the
//!   client's flow has the address of the real server, and the edge is correct.
//! - Some addresses exist only in the address translation of a host, and no interface has them. Such an address can
//!   lead to a different server for each client, so there is no edge to it.
//! - In a network of containers or namespaces, an address without an owner belongs to a container that is starting or
//!   was removed. There is no edge to this address, because otherwise each restart of a container would add an edge to
//!   an unknown host. In a LAN, even if containers have addresses in it, an address without an owner belongs to a machine that runs no
//!   peer, or whose facts have not arrived yet. The edge leads to an unknown host, and moves when a host reports the
//!   address. A private address outside all known networks is an unknown host in its private address block. Such an
//!   address never counts as the Internet.
//! - If several servers behind one port see several clients at the same address, it is unknown which client uses which
//!   server. Then the edges lead to the servers' host.

mod address_index;
mod confirmations;
mod flow_endpoints;
mod host_resolution;
mod owner_changes;
mod relation;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use foldhash::HashMap;

pub(crate) use address_index::{AddressIndex, NetworkCounts};
pub(crate) use host_resolution::HostResolution;
pub use owner_changes::RemoteWatch;
pub use relation::{FlowRef, Relation};
pub(crate) use relation::{HostEdges, relations};

use crate::cluster::claims::{self, ClientAddressFilter, Endpoint, ResolvedServer};
use crate::cluster::{Cluster, HostEntry, aggregates};
use crate::model::address;
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, InterfaceAddress, Protocol};
use crate::model::id::{ContainerId, HostId, Netns, ProcessId};
use crate::model::services::Service;
use crate::model::shared_map::{MapEntry, SharedMap};
use address_index::AddressHolder;
use owner_changes::may_be_older;

/// The ports of DNS, and of DNS over TLS.
const DNS_PORTS: [u16; 2] = [53, 853];

/// An edge between two endpoints, as one flow reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edge {
    /// The endpoint that opens the connections.
    pub client: Endpoint,
    /// The endpoint that accepts the connections.
    pub server: Endpoint,
    /// Key of the flow. Its direction is outgoing if the client's host has reported it.
    pub flow: FlowKey,
    /// Serial number of the flow at its origin. It identifies the flow's metrics.
    pub serial: u32,
    /// Where connections end on the server's host: the network namespace, if known, and the port. For a published port,
    /// this is the port inside the container, if known.
    pub server_socket: (Option<Netns>, u16),
    /// The endpoints inside `server` that accepted connections of this client, if `server` is a container or a host.
    /// Empty if these endpoints are unknown.
    pub servers: Box<[Endpoint]>,
}

impl Edge {
    fn of(flow: &Flow, client: Endpoint, server: Endpoint, server_socket: (Option<Netns>, u16)) -> Self {
        Self { client, server, flow: flow.key, serial: flow.serial, server_socket, servers: Box::default() }
    }

    /// The endpoint at the local end of the flow.
    #[must_use]
    pub fn local_endpoint(&self) -> &Endpoint {
        match self.flow.direction {
            Direction::Outgoing => &self.client,
            Direction::Incoming => &self.server,
        }
    }

    /// The endpoint at the remote end of the flow.
    #[must_use]
    pub fn remote_endpoint(&self) -> &Endpoint {
        match self.flow.direction {
            Direction::Outgoing => &self.server,
            Direction::Incoming => &self.client,
        }
    }

    /// Whether this edge was created from `flow`.
    pub(crate) fn is_of(&self, flow: &Flow) -> bool {
        self.flow == flow.key
    }
}

/// The edges of one host, by the keys of their flows.
pub type EdgeMap = SharedMap<Arc<Edge>>;

impl MapEntry for Arc<Edge> {
    type Key = FlowKey;
    type Value = Edge;

    fn key(&self) -> &FlowKey {
        &self.flow
    }

    fn value(&self) -> &Edge {
        self
    }
}

/// Resolves flows of one host.
struct FlowResolver<'a> {
    own: &'a HostEntry,
    cluster: &'a Cluster,
    index: &'a AddressIndex,
    /// The client of each target, or `None` if the target has several clients. Computed on first use, because few hosts
    /// need it.
    clients: Option<HashMap<FlowTarget, Option<ClientIdentity>>>,
    /// See [`HostResolution::dependent_flows`].
    dependent_flows: Vec<FlowKey>,
    /// A cache, because many flows have the same remote address. For each address, its host. `None` if the address
    /// means another machine there, see [`claims::AddressClaims::agrees_on`].
    agreeing: HashMap<IpAddr, Option<&'a HostEntry>>,
    /// Whether [`FoundServer::reported_at`] is filled. Only hosts with marked flows need it.
    lists_reports: bool,
}

/// The server of an outgoing flow.
struct FoundServer {
    place: ResolvedServer,
    /// The value for [`Edge::servers`].
    servers: Box<[Endpoint]>,
    /// Whether the flow may be older than this server, and the server reports no connections of the client.
    is_doubtful: bool,
    /// The addresses at which the server reports the client, see [`confirmations`].
    reported_at: Vec<IpAddr>,
}

impl FoundServer {
    fn outside(endpoint: Endpoint, port: u16) -> Self {
        let place = ResolvedServer { endpoint, netns: None, port };
        Self { place, servers: Box::default(), is_doubtful: false, reported_at: Vec::new() }
    }
}

/// Protocol, remote address and port of a flow.
type FlowTarget = (Protocol, IpAddr, u16);

fn target(flow: &Flow) -> FlowTarget {
    (flow.key.protocol, flow.key.remote.to_canonical(), flow.key.port)
}

/// The container of a client, or the client's process if it runs in no container. Both fields are `None` if the client
/// is unknown.
type ClientIdentity = (Option<ContainerId>, Option<ProcessId>);

fn runs_in(client: &Endpoint) -> ClientIdentity {
    match (client.container(), client) {
        (Some(container), _) => (Some(container.id().clone()), None),
        (None, Endpoint::Process { process, .. }) => (None, Some(process.id)),
        (None, _) => (None, None),
    }
}

fn clients(own: &HostEntry) -> HashMap<FlowTarget, Option<ClientIdentity>> {
    let mut clients = HashMap::default();
    for flow in own.graph.flows.values().filter(|flow| flow.key.direction == Direction::Outgoing) {
        let Some(client) = own.owner(flow.key.owner).map(|client| runs_in(&client)) else { continue };
        let known = clients.entry(target(flow)).or_insert_with(|| Some(client.clone()));
        if known.as_ref() != Some(&client) {
            *known = None;
        }
    }
    clients
}

impl<'a> FlowResolver<'a> {
    fn new(own: &'a HostEntry, cluster: &'a Cluster, index: &'a AddressIndex) -> Self {
        Self {
            own,
            cluster,
            index,
            clients: None,
            dependent_flows: Vec::new(),
            agreeing: HashMap::default(),
            lists_reports: false,
        }
    }

    /// Returns whether the flow may be older than its remote endpoint, and the edge.
    fn edge_of(&mut self, flow: &Flow) -> Option<(bool, Edge)> {
        match flow.key.direction {
            Direction::Outgoing if flow.key.protocol == Protocol::Unix => {
                let server = self.own.process(self.own.graph.unix_listeners.get(&flow.key.remote)?.owner)?;
                Some((false, Edge::of(flow, self.own.owner_of(flow)?, server, (None, 0))))
            }
            Direction::Outgoing => self.outgoing(flow),
            Direction::Incoming => {
                self.incoming(flow).map(|edge| (may_be_older(flow, &self.own.graph.peer, &edge.client), edge))
            }
        }
    }

    /// Returns [`FoundServer::is_doubtful`] and the edge.
    fn outgoing(&mut self, flow: &Flow) -> Option<(bool, Edge)> {
        let client = self.own.owner_of(flow)?;
        if self.own.claims.is_docker_proxy(&client) {
            return None; // The edge comes from the client's connection to the published port.
        }
        let FoundServer { place, servers, is_doubtful, .. } = self.server(flow, &client)?;
        Some((is_doubtful, Edge { servers, ..Edge::of(flow, client, place.endpoint, (place.netns, place.port)) }))
    }

    fn server(&mut self, flow: &Flow, client: &Endpoint) -> Option<FoundServer> {
        let to = flow.key.remote.to_canonical();
        let protocol = flow.key.protocol;
        let port = flow.key.port;
        if aggregates::is_aggregate(to) {
            return Some(FoundServer::outside(Endpoint::Internet, port));
        }
        let own = self.own;
        if !own.claims.is_host_netns(flow.netns) && self.is_loopback_in(flow.netns, to) {
            let from = |remote: IpAddr| remote.is_loopback() || remote == to;
            let endpoint = own.server_at_port((flow.netns, protocol, port), to, &from)?;
            let place = ResolvedServer { endpoint, netns: Some(flow.netns), port };
            return Some(self.inside(flow, own, (place, Box::default()), &from));
        }
        if to.is_loopback() || own.claims.has(to) {
            let from = |remote| own.claims.is_from(flow, client, remote);
            let place =
                own.claims.knows_for(flow.netns, to).then(|| own.server_at_address(protocol, to, port, &from))??;
            // A connection to a published port of the client's own host can be masqueraded (hairpin NAT).
            let is_turned = own.claims.addresses.contains(&to);
            let from = |remote| from(remote) || (is_turned && own.claims.may_be_from(flow, client, remote));
            let servers = self.servers_of(own, Some(&place), flow, client, &from);
            return Some(self.inside(flow, own, (place, servers), &from));
        }
        let endpoint = match self.holder(to) {
            AddressHolder::One(peer) => {
                let host = self.host_that_agrees(peer, flow.netns, to)?;
                // Connections from an address of the server's own host do not come from this client.
                let from = |remote| own.claims.may_be_from(flow, client, remote) && !host.claims.has(remote);
                let place = host.server_at_address(protocol, to, port, &from);
                let servers = self.servers_of(host, place.as_ref(), flow, client, &from);
                let on_host = || ResolvedServer { endpoint: Endpoint::Host(peer.clone()), netns: None, port };
                return Some(self.inside(flow, host, (place.unwrap_or_else(on_host), servers), &from));
            }
            AddressHolder::Several => return None,
            AddressHolder::Nobody => self.outside(to, Some(flow.netns))?,
        };
        let service = match (&endpoint, DNS_PORTS.contains(&port)) {
            (Endpoint::Unknown { .. }, true) => Some(Service::dns_resolver(to)),
            // A recursive resolver asks thousands of servers in the Internet, so only the configured ones get a node there.
            (Endpoint::Internet, true) => own.graph.host.resolvers.contains(&to).then(|| Service::dns_resolver(to)),
            (Endpoint::Internet, false) => {
                own.graph.names.get(&to).and_then(|names| Service::unlisted(names.received_by(flow.netns)))
            }
            _ => None,
        };
        Some(FoundServer::outside(service.map_or(endpoint, |service| Endpoint::Service(Arc::new(service))), port))
    }

    /// Whether connections to `address` stay in the namespace `netns`, even if other namespaces have the address too.
    fn is_loopback_in(&self, netns: Netns, address: IpAddr) -> bool {
        let is_it = |network: &InterfaceAddress| network.address == address && network.is_on_loopback();
        address.is_loopback() || !self.own.claims.is_host_netns(netns) && self.own.interfaces(netns).iter().any(is_it)
    }

    /// A server in the cluster. `host` is its host.
    fn inside(
        &self,
        flow: &Flow,
        host: &HostEntry,
        (place, servers): (ResolvedServer, Box<[Endpoint]>),
        from: &ClientAddressFilter<'_>,
    ) -> FoundServer {
        let accepted = || host.accepted_from((place.netns, place.port), flow.key.protocol, from);
        let may_be_older = may_be_older(flow, &self.own.graph.peer, &place.endpoint);
        let is_doubtful = may_be_older && servers.is_empty() && accepted().next().is_none();
        let mut reported_at = Vec::new();
        if self.lists_reports && may_be_older == flow.remote_has_left {
            reported_at.extend(accepted());
            if reported_at.is_empty() && !servers.is_empty() {
                // The server's socket is unknown. All clients with the same masquerade address count as one.
                reported_at.push(flow.masquerade.unwrap_or(flow.key.remote));
            }
        }
        FoundServer { place, servers, is_doubtful, reported_at }
    }

    /// The value for [`Edge::servers`]. Empty if it is unknown which client uses which server. This is the case if the
    /// servers are in several containers and the target has other clients on this host.
    fn servers_of(
        &mut self,
        host: &HostEntry,
        place: Option<&ResolvedServer>,
        flow: &Flow,
        client: &Endpoint,
        from: &ClientAddressFilter<'_>,
    ) -> Box<[Endpoint]> {
        let mut servers = host.servers(place, flow, from);
        let dialled = SocketAddr::new(flow.key.remote.to_canonical(), flow.key.port);
        if place.is_none() {
            let forwarded = host.forwarded_to(flow.key.protocol, dialled, from).take(claims::SERVERS_MAX);
            servers =
                servers.into_iter().chain(forwarded.filter_map(|server| self.forwarded_server(flow, server))).collect();
        }
        let is_one_place = place.is_some() || servers.windows(2).all(|two| runs_in(&two[0]) == runs_in(&two[1]));
        if is_one_place {
            return servers;
        }
        self.dependent_flows.push(flow.key);
        let clients = self.clients.get_or_insert_with(|| clients(self.own));
        let is_alone = clients.get(&target(flow)).is_none_or(|known| *known == Some(runs_in(client)));
        if is_alone { servers } else { Box::default() }
    }

    /// The server to which a host has forwarded the connections of a flow.
    fn forwarded_server(&self, flow: &Flow, server: SocketAddr) -> Option<Endpoint> {
        let protocol = flow.key.protocol;
        let to = server.ip();
        let port = server.port();
        let host = match self.own.claims.has(to) {
            true => self.own,
            false => match self.holder(to) {
                AddressHolder::One(peer) => self.cluster.host(peer)?,
                AddressHolder::Several | AddressHolder::Nobody => return None,
            },
        };
        Some(host.server_at_address(protocol, to, port, &|_| true)?.endpoint)
    }

    fn incoming(&mut self, flow: &Flow) -> Option<Edge> {
        let server = match flow.key.owner {
            FlowOwner::Forwarded(server) => self.forwarded_server(flow, (server, flow.key.port).into())?,
            _ => self.own.owner_of(flow)?,
        };
        let from = flow.key.remote.to_canonical();
        if self.is_loopback_in(flow.netns, from) {
            return None; // The client is in the same namespace, and the edge comes from its own flow.
        }
        let client = self.client_at_address(flow.netns, from)?;
        if !self.own.claims.is_of_proxy(flow) {
            let door = (flow.netns, flow.key.protocol, flow.key.port);
            if client == Endpoint::Host(self.own.graph.peer.clone()) && self.own.claims.proxied.contains(&door) {
                // A docker-proxy forwarded these connections. The edge comes from the proxy's incoming flow or from the
                // client's flow.
                return None;
            }
            return Some(Edge::of(flow, client, server, (Some(flow.netns), flow.key.port)));
        }
        // It is unknown on which address of this host the proxy accepted the connection. If the port does not lead to
        // the same place on all addresses, there is no edge.
        let protocol = flow.key.protocol;
        let port = flow.key.port;
        let mut behind = self
            .own
            .claims
            .addresses
            .iter()
            .filter_map(|to| self.own.server_at_address(protocol, *to, port, &|_| false));
        let first = behind.next()?;
        let behind = behind.all(|other| other == first).then_some(first)?;
        Some(Edge::of(flow, client, behind.endpoint, (behind.netns, behind.port)))
    }

    /// The endpoint that connects to the namespace `netns` of this host from the address `from`.
    fn client_at_address(&mut self, netns: Netns, from: IpAddr) -> Option<Endpoint> {
        if aggregates::is_aggregate(from) {
            return Some(Endpoint::Internet);
        }
        if self.own.claims.has(from) {
            if !self.own.claims.knows_for(netns, from) {
                return None;
            }
            return Some(self.own.endpoint_at(from));
        }
        if address::is_link_scoped(from) {
            return self.outside(from, None);
        }
        match self.index.origin(from, self.own.claims.cluster.as_ref()) {
            AddressHolder::One(peer) => Some(self.host_that_agrees(peer, netns, from)?.endpoint_at(from)),
            AddressHolder::Several => None,
            AddressHolder::Nobody => self.outside(from, None),
        }
    }

    /// The host that has an address. For a link-local address, the result is `Nobody`, because many hosts can have it.
    fn holder(&self, to: IpAddr) -> AddressHolder<'a> {
        if address::is_link_scoped(to) {
            return AddressHolder::Nobody;
        }
        self.index.holder(to, self.own.claims.cluster.as_ref())
    }

    /// Another host, if `address` means the same machine there as in the namespace `netns` of this host.
    fn host_that_agrees(&mut self, peer: &HostId, netns: Netns, address: IpAddr) -> Option<&'a HostEntry> {
        let find = || self.cluster.host(peer).filter(|host| self.own.claims.agrees_on(address, &host.claims));
        let host = (*self.agreeing.entry(address).or_insert_with(find))?;
        // If the other host also has the namespace's own address, the two hosts have separate networks with the same range.
        let is_separate = self.own.addresses_beside(netns, address).any(|own| host.claims.has(own));
        (!is_separate).then_some(host)
    }

    /// The endpoint at an address that no host has. If the endpoint is a server, `client` is the network namespace of its
    /// client. If the endpoint is a client, `client` is `None`. DNS names are used only for servers, because a client
    /// looks up the server's name before it connects. A name that only another namespace received is not used, because
    /// a container can run a DNS server that returns false names.
    fn outside(&self, address: IpAddr, client: Option<Netns>) -> Option<Endpoint> {
        let known = client.and_then(|netns| Some((netns, self.own.graph.names.get(&address)?)));
        let received = known.into_iter().flat_map(|(netns, known)| known.received_by(netns));
        let reverse = known.and_then(|(_, known)| known.reverse.as_deref());
        if let Some(service) = self.cluster.internet.services.find_unambiguous(address, received, reverse) {
            return Some(Endpoint::Service(service));
        }
        if client.is_some() && self.index.is_translation_address(address) {
            return None;
        }
        if let Some((network, prefix)) = self.index.unknown_network(&self.own.claims.networks, address) {
            return Some(Endpoint::Unknown { network, prefix });
        }
        (!self.index.is_local(address)).then_some(Endpoint::Internet)
    }
}
