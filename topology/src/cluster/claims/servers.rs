//! Finds the server behind an address and port of a host.

use std::cell::LazyCell;
use std::net::{IpAddr, SocketAddr};

use foldhash::HashSet;

use super::host_index::IncomingFlow;
use super::{AddressTarget, Endpoint, NamespacePort};
use crate::cluster::HostEntry;
use crate::model::fact::{Flow, FlowOwner, Listener, Protocol};
use crate::model::id::{Netns, ProcessId};

/// Returns whether a server can see the client of a flow at this address.
pub(crate) type ClientAddressFilter<'a> = dyn Fn(IpAddr) -> bool + 'a;

/// Maximum number of servers for one flow. Usually, one port of a host leads to fewer servers.
pub(crate) const SERVERS_MAX: usize = 64;

/// Maximum number of generations from a listening process to its workers. The limit also ends a cycle of parents.
pub(crate) const GENERATIONS_MAX: usize = 8;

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

/// How the endpoint that has accepted connections is related to the listeners of their port. When a server ends, its flows pass to an
/// ancestor and stay for a while. They say nothing about the clients of the next server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    /// A listening process, or a descendant of one.
    Server,
    /// Another endpoint.
    Other,
    /// No known process listens on the port.
    Unknown,
}

impl HostEntry {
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
        let mut holders = self
            .index
            .accepted(door)
            .filter(|incoming| from(incoming.remote()))
            .filter_map(|incoming| self.owner(incoming.key.owner));
        if let Some(first) = holders.next()
            && holders.all(|holder| holder == first)
        {
            return Some(first);
        }
        let endpoint = |listener: &Listener| {
            listener.owners.iter().find_map(|id| self.process(*id)).or_else(|| self.owner(FlowOwner::Netns(door.0)))
        };
        let offers = self.index.listeners(door).filter_map(|listener| Some((fit(listener, to)?, endpoint(listener)?)));
        offers.min_by_key(|(fit, _)| *fit).map(|(_, endpoint)| endpoint)
    }

    /// Whether a port of a namespace accepted connections from one of these addresses. False if the namespace is unknown.
    pub(crate) fn has_accepted(
        &self,
        socket: (Option<Netns>, u16),
        protocol: Protocol,
        from: &ClientAddressFilter<'_>,
    ) -> bool {
        self.holders_at(socket, protocol, from).next().is_some()
    }

    /// Like [`Self::has_accepted`], but only the listening processes and their descendants count.
    pub(crate) fn has_server_accepted(
        &self,
        socket: (Option<Netns>, u16),
        protocol: Protocol,
        from: &ClientAddressFilter<'_>,
    ) -> bool {
        self.holders_at(socket, protocol, from).any(|(_, holder)| holder == Holder::Server)
    }

    /// Those addresses of `from` from which a port has accepted connections, without those that can be left from an earlier server.
    pub(crate) fn accepted_from(
        &self,
        socket: (Option<Netns>, u16),
        protocol: Protocol,
        from: &ClientAddressFilter<'_>,
    ) -> impl Iterator<Item = IpAddr> {
        self.holders_at(socket, protocol, from).filter(|(_, holder)| *holder != Holder::Other).map(|(remote, _)| remote)
    }

    fn holders_at(
        &self,
        (netns, port): (Option<Netns>, u16),
        protocol: Protocol,
        from: &ClientAddressFilter<'_>,
    ) -> impl Iterator<Item = (IpAddr, Holder)> {
        netns.map(|netns| (netns, protocol, port)).into_iter().flat_map(move |door| {
            let accepted = self.index.accepted(door).filter(|incoming| from(incoming.remote()));
            let listening = LazyCell::new(move || self.listening(door));
            accepted.filter_map(move |incoming| {
                Some((incoming.remote(), self.holder(&self.owner(incoming.key.owner)?, &listening)))
            })
        })
    }

    /// The running processes that listen on a port.
    fn listening(&self, door: NamespacePort) -> HashSet<ProcessId> {
        self.index
            .listeners(door)
            .flat_map(|listener| &listener.owners)
            .copied()
            .filter(|id| self.process(*id).is_some())
            .collect()
    }

    fn holder(&self, endpoint: &Endpoint, listening: &HashSet<ProcessId>) -> Holder {
        if listening.is_empty() {
            return Holder::Unknown;
        }
        let Endpoint::Process { process, .. } = endpoint else { return Holder::Other };
        let mut lineage =
            std::iter::successors(Some(process), |process| self.graph.process(process.parent)).take(GENERATIONS_MAX);
        if lineage.any(|process| listening.contains(&process.id)) { Holder::Server } else { Holder::Other }
    }

    /// The server behind `to:port`, where `to` is an address of this host or of one of its namespaces.
    pub(crate) fn server_at_address(
        &self,
        protocol: Protocol,
        to: IpAddr,
        port: u16,
        from: &ClientAddressFilter<'_>,
    ) -> Option<ResolvedServer> {
        if self.claims.namespace_addresses.contains_key(&to) {
            return self.behind_home(protocol, to, port, from);
        }
        if let Some(published) = self.claims.publication(protocol, to, port) {
            // Behind docker-proxy or masquerade, the container sees all clients at the bridge's address. So it is
            // unknown which connections belong to this client, and the connections of all clients are searched. If one
            // process accepted all these connections, this process is the server.
            return self.behind_home(protocol, published.container, published.container_port, &|_| true);
        }
        if self.forwarded_to(protocol, (to, port).into(), from).next().is_some() {
            return None;
        }
        if let Some((netns, port)) = self.translation(protocol, (to, port).into(), from) {
            let serving = self.server_at_port((netns, protocol, port), to, from);
            let endpoint = serving.or_else(|| self.owner(FlowOwner::Netns(netns)))?;
            return Some(ResolvedServer { endpoint, netns: Some(netns), port });
        }
        let netns = self.claims.netns?;
        let endpoint = self
            .server_at_port((netns, protocol, port), to, from)
            .filter(|server| !self.claims.is_docker_proxy(server))?;
        Some(ResolvedServer { endpoint, netns: Some(netns), port })
    }

    /// The servers to which this host has forwarded the connections of a client to `dialled`.
    pub(crate) fn forwarded_to(
        &self,
        protocol: Protocol,
        dialled: SocketAddr,
        from: &ClientAddressFilter<'_>,
    ) -> impl Iterator<Item = SocketAddr> {
        let all = self.index.incoming(protocol, dialled.port());
        all.filter_map(move |incoming| {
            incoming.forwarded_to().filter(|_| incoming.came_via(dialled) && from(incoming.remote()))
        })
    }

    fn behind_home(
        &self,
        protocol: Protocol,
        to: IpAddr,
        port: u16,
        from: &ClientAddressFilter<'_>,
    ) -> Option<ResolvedServer> {
        let AddressTarget { container, netns } = self.claims.namespace_addresses.get(&to)?;
        let serving = netns.and_then(|netns| self.server_at_port((netns, protocol, port), to, from));
        let endpoint = serving.or_else(|| self.container(container.as_ref()?))?;
        Some(ResolvedServer { endpoint, netns: *netns, port })
    }

    /// The namespace and the port at which connections to `dialled` ended. This is used if no runtime reports the published port. If some
    /// of them came from the client (see `from`), only these count. `None` if they ended in different places, for example behind a load
    /// balancer.
    fn translation(
        &self,
        protocol: Protocol,
        dialled: SocketAddr,
        from: &ClientAddressFilter<'_>,
    ) -> Option<(Netns, u16)> {
        let all = self
            .index
            .incoming(protocol, dialled.port())
            .filter(|incoming| incoming.came_via(dialled) && incoming.forwarded_to().is_none());
        let is_known = all.clone().any(|incoming| from(incoming.remote()));
        let mut places = all
            .filter(|incoming| !is_known || from(incoming.remote()))
            .map(|incoming| (incoming.netns, incoming.key.port));
        let first = places.next()?;
        places.all(|place| place == first).then_some(first)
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
        let protocol = flow.key.protocol;
        let to = flow.key.remote.to_canonical();
        let port = flow.key.port;
        let names = |named: u16| named == port || flow.via.is_some_and(|via| via.port() == named);
        // Without address translation, a connection to an address of the host ends in the host's own namespace.
        let is_dialled = |incoming: &IncomingFlow<'_>| {
            incoming.came_via((to, port).into()) || incoming.via.is_none() && self.claims.is_host_netns(incoming.netns)
        };
        match place {
            _ if to.is_loopback() => Box::default(),
            Some(ResolvedServer { endpoint: Endpoint::Process { .. }, .. }) => Box::default(),
            Some(ResolvedServer { netns: Some(netns), port: inside, .. }) => {
                let accepted = self.index.accepted((*netns, protocol, *inside));
                self.owners(accepted.filter(|incoming| incoming.via.is_none_or(|via| names(via.port()))), from, |_| {
                    true
                })
            }
            Some(ResolvedServer { endpoint, port, .. }) => {
                self.owners(self.index.incoming(protocol, *port), from, |owner| {
                    owner.container() == endpoint.container()
                })
            }
            None => self.owners(self.index.incoming(protocol, port).filter(is_dialled), from, |_| true),
        }
    }

    fn owners<'f>(
        &self,
        flows: impl Iterator<Item = IncomingFlow<'f>>,
        from: &ClientAddressFilter<'_>,
        is_meant: impl Fn(&Endpoint) -> bool,
    ) -> Box<[Endpoint]> {
        let mut owners = Vec::new();
        let of_client = flows.filter(|incoming| !incoming.remote().is_loopback() && from(incoming.remote()));
        for owner in of_client.filter_map(|incoming| self.owner(incoming.key.owner)) {
            if is_meant(&owner) && !owners.contains(&owner) && !self.claims.is_docker_proxy(&owner) {
                owners.push(owner);
            }
            if owners.len() == SERVERS_MAX {
                break;
            }
        }
        owners.into()
    }
}

/// How well a listener matches an address: 0 if it is bound to this address, 1 if it is bound to all addresses. `None` if it does not
/// match.
fn fit(listener: &Listener, to: IpAddr) -> Option<u8> {
    let address = listener.key.address.to_canonical();
    let covers = if address.is_ipv4() { to.is_ipv4() } else { to.is_ipv6() || !listener.v6_only };
    (address == to).then_some(0).or((address.is_unspecified() && covers).then_some(1))
}
