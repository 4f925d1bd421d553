//! Finds the two ends of a flow's usage, and decides how long to wait for better facts.
//!
//! | the cluster shows the remote end as | wait | then the end is |
//! | --- | --- | --- |
//! | a container or a program | no | this container or program |
//! | a host, or loopback | [`FACTS_WAIT`] | the host, unless its flows show the [client](super::clients) earlier |
//! | an unknown machine in a private network | [`FACTS_WAIT`] | its DNS name or address |
//! | a server in the Internet | [`NAME_WAIT`], if it has no name | its DNS name or address |
//! | a client in the Internet | no | its address |
//! | nothing: the flow has no edge | [`FACTS_WAIT`] | a [usual client](super::usual_clients) or "unknown client"; a server is left out |
//!
//! After the start of the peer, all ends outside the cluster wait, because they can be hosts whose facts have not arrived.
//!
//! A [provisional](EndFinder::provisional) search does not wait, and gives the end of the last column at once.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use topology::cluster::HostEntry;
use topology::cluster::aggregates::aggregate_address;
use topology::model::fact::{Direction, Flow, FlowKey};
use topology::model::usage::FlowUsage;
use topology::{Cluster, Endpoint, HostId, Timestamp};

use super::clients::ClientFlows;
use super::endpoint_names::{EndpointNames, ServerPort, is_starting, lacks_name};
use super::known_flows::{KnownFlow, KnownFlows};
use super::recent_ends::{Place, RecentEnd, RecentEnds};
use super::shares::Origin;
use super::usual_clients::UsualClients;
use super::waiting::{LocalEnd, WaitingUsage};
use super::{LocalRelation, RemoteEnd};
use crate::relations::{End, EndKind};

/// Time that a flow waits for the DNS name of its server. The names probe publishes once a second.
pub(super) const NAME_WAIT: Duration = Duration::from_secs(4);

/// Time that a flow waits for the facts of a new container, process or host.
pub(super) const FACTS_WAIT: Duration = Duration::from_secs(10);

/// Time after the start in which a public address can belong to a host that this peer does not know yet. A private address is
/// more likely to do so, and waits twice as long.
pub(super) const START_WAIT: Duration = Duration::from_secs(15);

pub(super) enum Outcome {
    Found(FoundEnds),
    /// The usage must wait. The value is what can be recorded if there is no room to wait.
    Uncertain(Option<FoundEnds>),
    /// The usage belongs to no relation, or its ends have stayed unknown.
    Ignored,
}

pub(super) struct FoundEnds {
    pub(super) relation: LocalRelation,
    pub(super) origin: Origin,
    pub(super) program: Option<Arc<str>>,
    pub(super) published_port: Option<u16>,
    /// The clients among which the usage cannot be divided. `relation` has [`End::several_clients`] then.
    pub(super) clients: Vec<Arc<End>>,
}

/// Finds ends in one version of the cluster.
pub(super) struct EndFinder<'a> {
    flows: &'a mut KnownFlows,
    /// `None` until this host has facts.
    search: Option<Search<'a>>,
}

struct Search<'a> {
    cluster: &'a Cluster,
    own: &'a HostEntry,
    names: EndpointNames<'a>,
    clients: ClientFlows<'a>,
    recent: &'a mut RecentEnds,
    usual: &'a mut UsualClients,
    now: Duration,
    /// See [`EndFinder::provisional`].
    is_provisional: bool,
}

impl<'a> EndFinder<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        own: &HostId,
        flows: &'a mut KnownFlows,
        recent: &'a mut RecentEnds,
        usual: &'a mut UsualClients,
        now: Duration,
    ) -> Self {
        let names = EndpointNames::new(cluster);
        let clients = ClientFlows::default();
        Self {
            flows,
            search: cluster.host(own).map(|own| Search {
                cluster,
                own,
                names,
                clients,
                recent,
                usual,
                now,
                is_provisional: false,
            }),
        }
    }

    /// Makes the finder act as if all waits had ended. Later searches do not see its results.
    pub(super) fn provisional(self) -> Self {
        Self { search: self.search.map(|search| Search { is_provisional: true, ..search }), ..self }
    }

    pub(super) fn find(&mut self, waiting: &mut WaitingUsage) -> Outcome {
        let Some(search) = &mut self.search else { return Outcome::Uncertain(None) };
        let usage = &waiting.usage;
        let aggregate = FlowKey { remote: aggregate_address(usage.via.map(|via| via.port())), ..usage.key };
        if let Some(known) = self.flows.get_mut(&usage.key) {
            return search.find(waiting, known);
        }
        if let Some(aggregate) = self.flows.get_mut(&aggregate).filter(|_| search.is_public(usage.key.remote)) {
            // The addresses in an aggregate share only their local end.
            (aggregate.remote_end, aggregate.since) = (None, waiting.since);
            return search.find(waiting, aggregate);
        }
        let mut unknown = KnownFlow::default();
        unknown.local = search.own.owner_of(&Flow::new(usage.key, 0, usage.netns, Timestamp::default()));
        unknown.since = waiting.since;
        search.find(waiting, &mut unknown)
    }
}

impl<'a> Search<'a> {
    fn find(&mut self, waiting: &mut WaitingUsage, known: &mut KnownFlow) -> Outcome {
        if known.is_proxy_hop {
            return Outcome::Ignored;
        }
        if self.is_provisional {
            // A flow can lead to a starting container only because this container has got the address of an older one.
            let may_be_false = known.remote.as_ref().is_some_and(is_starting);
            return if may_be_false {
                Outcome::Ignored
            } else {
                self.find_at(waiting, &mut known.clone(), [Duration::MAX; 2])
            };
        }
        // The facts of a host arrive one after the other. So the wait for them begins again if the flow gets another endpoint.
        let waits_since = known.since.clamp(waiting.since, waiting.since.saturating_add(2 * START_WAIT));
        let ages = [waits_since, known.since.min(waiting.since)].map(|since| self.now.saturating_sub(since));
        self.find_at(waiting, known, ages)
    }

    /// `age` is the time for which the usage has waited, and `flow_age` is the age of its flow.
    fn find_at(
        &mut self,
        waiting: &mut WaitingUsage,
        known: &mut KnownFlow,
        [age, flow_age]: [Duration; 2],
    ) -> Outcome {
        if waiting.local.is_none() {
            waiting.local = self.local_end(&waiting.usage, known, age);
        }
        let Some(local) = waiting.local.clone() else { return wait_for_facts(age) };
        let usage = &waiting.usage;
        let FlowKey { direction, protocol, port, .. } = usage.key;
        let port = known.server_socket.map_or(port, |(_, port)| port);
        let ends = FoundEnds {
            relation: LocalRelation { local: local.end, remote: RemoteEnd::Other, direction, protocol, port },
            origin: Origin::Cluster,
            program: local.program,
            published_port: published_port(usage, known),
            clients: Vec::new(),
        };
        let is_incoming = direction == Direction::Incoming;
        match known.remote.clone() {
            None if is_incoming && usage.key.remote.to_canonical().is_loopback() => {
                self.with_clients_on(self.own, ends, usage, known, age)
            }
            Some(Endpoint::Host(host)) if is_incoming && let Some(host) = self.cluster.host(&host) => {
                self.with_clients_on(host, ends, usage, known, age)
            }
            Some(endpoint) if endpoint.peer().is_some() => self.with_endpoint(&endpoint, ends, usage, known, age),
            Some(_) => self.with_outside(ends, usage, known, flow_age),
            None if self.is_public(usage.key.remote) && age >= FACTS_WAIT => {
                self.with_outside(ends, usage, known, flow_age)
            }
            None if is_incoming && age >= FACTS_WAIT => Outcome::Found(self.with_usual_clients(ends, usage)),
            None => wait_for_facts(age),
        }
    }

    /// The cluster shows no client for an incoming flow.
    fn with_usual_clients(&mut self, mut ends: FoundEnds, usage: &FlowUsage) -> FoundEnds {
        let host = self.own.graph.name();
        let mut clients = self.usual.at(usage.key.remote.to_canonical(), &ends.relation, host);
        ends.relation.remote = RemoteEnd::Named(match clients.len() {
            0 => self.names.shared(End::unknown_client(host)),
            1 => clients.remove(0),
            _ => self.names.shared(End::several_clients(host)),
        });
        FoundEnds { clients, ..ends }
    }

    fn local_end(&mut self, usage: &FlowUsage, known: &mut KnownFlow, age: Duration) -> Option<LocalEnd> {
        if known.local_end.is_none() {
            known.local_end = self.owner_end(usage, known, age);
        }
        let owner = known.local_end.clone()?;
        // A short process with the name of the owner is its worker. The kernel can have cut this name.
        let is_other = |short: &&Arc<str>| owner.program.as_ref().is_none_or(|name| !name.starts_with(&***short));
        let Some(short) = usage.program.as_ref().filter(is_other) else { return Some(owner) };
        let end = match (usage.key.direction, owner.end.kind) {
            (Direction::Outgoing, EndKind::Program | EndKind::Host) => {
                self.names.shared(End::of_program(&owner.end.host, short))
            }
            _ => owner.end,
        };
        Some(LocalEnd { end, program: Some(short.clone()) })
    }

    fn owner_end(&mut self, usage: &FlowUsage, known: &KnownFlow, age: Duration) -> Option<LocalEnd> {
        let Some(endpoint) = &known.local else {
            let end = self.names.of_namespace(&self.own.graph, usage.netns);
            return end.filter(|end| end.kind == EndKind::Service).map(|end| LocalEnd { end, program: None });
        };
        if lacks_name(endpoint) && age < FACTS_WAIT {
            return None;
        }
        let port =
            (usage.key.direction == Direction::Incoming).then_some((usage.netns, usage.key.protocol, usage.key.port));
        let endpoint = if self.own.is_docker_proxy(endpoint) { &self.behind_proxy(usage)?.0 } else { endpoint };
        let program =
            if let Endpoint::Process { process, .. } = endpoint { Some(process.name.as_str().into()) } else { None };
        Some(LocalEnd { end: self.names.of_endpoint(endpoint, port)?, program })
    }

    /// The server and the port to which a docker-proxy forwards connections from loopback. Their flow has no edge.
    fn behind_proxy(&mut self, usage: &FlowUsage) -> Option<(Endpoint, u16)> {
        let flows = self.clients.find(self.own, &self.own.graph.peer, usage, (None, usage.key.port));
        let (_, edge) = flows.first().filter(|_| usage.key.direction == Direction::Incoming)?;
        Some((edge.server.clone(), edge.server_socket.1))
    }

    /// The remote end is `endpoint`, which is in the cluster.
    fn with_endpoint(
        &mut self,
        endpoint: &Endpoint,
        ends: FoundEnds,
        usage: &FlowUsage,
        known: &mut KnownFlow,
        age: Duration,
    ) -> Outcome {
        if (matches!(endpoint, Endpoint::Host(_)) || is_starting(endpoint)) && age < FACTS_WAIT {
            return Outcome::Uncertain(None);
        }
        if known.remote_end.is_none() {
            known.remote_end = self.names.of_endpoint(endpoint, remote_port(usage, known));
        }
        match known.remote_end.clone() {
            Some(end) => self.confirmed(end, ends, usage),
            None => wait_for_facts(age),
        }
    }

    /// The remote end is a client on `host`.
    fn with_clients_on(
        &mut self,
        host: &'a HostEntry,
        mut ends: FoundEnds,
        usage: &FlowUsage,
        known: &KnownFlow,
        age: Duration,
    ) -> Outcome {
        let socket = known.server_socket.unwrap_or((Some(usage.netns), usage.key.port));
        let mut flows = self.clients.find(host, &self.own.graph.peer, usage, socket);
        if let Some((_, edge)) = flows.first().filter(|(_, edge)| edge.server_socket.0 != socket.0) {
            // A docker-proxy has accepted the connections.
            (ends.relation.port, ends.published_port) = (edge.server_socket.1, Some(usage.key.port));
        }
        if flows.iter().any(|(flow, _)| flow.open) {
            flows.retain(|(flow, _)| flow.open);
        }
        flows.dedup_by_key(|(flow, _)| flow.key.owner);
        let mut clients: Vec<_> =
            flows.iter().filter_map(|(_, edge)| self.names.of_endpoint(&edge.client, None)).collect();
        clients.sort_unstable();
        clients.dedup();
        if clients.is_empty() && age < FACTS_WAIT {
            return Outcome::Uncertain(None);
        }
        let is_in_container =
            usage.key.remote.to_canonical().is_loopback() && host.graph.host.netns != Some(usage.netns);
        let around = match clients.as_slice() {
            [] if is_in_container => self.names.of_namespace(&host.graph, usage.netns),
            [] => None,
            [_] => clients.pop(),
            _ => Some(self.names.shared(End::several_clients(host.graph.name()))),
        };
        match around.or_else(|| self.names.of_endpoint(&Endpoint::Host(host.graph.peer.clone()), None)) {
            Some(end) => self.confirmed(end, FoundEnds { clients, ..ends }, usage),
            None => wait_for_facts(age),
        }
    }

    /// No host has the remote address. `age` is that of the flow, so only its first usage waits.
    fn with_outside(
        &mut self,
        mut ends: FoundEnds,
        usage: &FlowUsage,
        known: &mut KnownFlow,
        age: Duration,
    ) -> Outcome {
        let address = usage.key.remote.to_canonical();
        let is_server = usage.key.direction == Direction::Outgoing;
        let is_private = match &known.remote {
            Some(Endpoint::Service(service)) => service.resolver_address().is_some() && !self.is_public(address),
            remote => matches!(remote, Some(Endpoint::Unknown { .. })),
        };
        ends.origin = if is_private { Origin::PrivateNetwork } else { Origin::Internet };
        let recent = self.recent.get(&place(&ends, usage), self.now);
        let name = self.dns_name(usage, known, recent.as_ref()).filter(|_| is_server);

        let (start_wait, wait) = match (is_private, is_server && name.is_none()) {
            (true, _) => (2 * START_WAIT, FACTS_WAIT),
            (false, true) => (START_WAIT, NAME_WAIT),
            (false, false) => (START_WAIT, Duration::ZERO),
        };
        if !self.is_provisional && (self.now < start_wait || age < wait) {
            return Outcome::Uncertain((!is_private && !is_server).then_some(ends));
        }
        match (name, recent) {
            (_, Some(recent)) if recent.end.kind != EndKind::Outside => {
                (ends.relation.remote, ends.relation.port) = (RemoteEnd::Named(recent.end), recent.port);
                ends.origin = Origin::Cluster;
            }
            (Some(name), _) => return self.confirmed(name, ends, usage),
            (None, Some(recent)) => ends.relation.remote = RemoteEnd::Named(recent.end),
            (None, None) => ends.relation.remote = RemoteEnd::Address(address),
        }
        Outcome::Found(ends)
    }

    /// A name that the client has looked up. If it has looked up several names of the address, the connections can belong to any
    /// of them. Then the name that was used before stays.
    ///
    /// Names from reverse lookups are not used. They arrive late or not at all, and most of them only repeat the address.
    fn dns_name(&mut self, usage: &FlowUsage, known: &mut KnownFlow, recent: Option<&RecentEnd>) -> Option<Arc<End>> {
        if known.remote_end.is_none() {
            let received = known.names.iter().flat_map(|names| names.received_by(usage.netns));
            let is_new = |name: &&str| recent.is_none_or(|recent| recent.end.name != *name);
            let name = received.chain(usage.name.as_deref()).min_by_key(is_new);
            known.remote_end = name.map(|name| self.names.shared(End::outside(name)));
        }
        known.remote_end.clone()
    }

    /// The facts show that the remote end is `end`.
    fn confirmed(&mut self, end: Arc<End>, mut ends: FoundEnds, usage: &FlowUsage) -> Outcome {
        // The addresses of this host never count as outside, so they need no memory.
        if !self.is_provisional && end.host != self.own.graph.name() {
            let recent = RecentEnd { end: end.clone(), port: ends.relation.port, confirmed_at: self.now };
            self.recent.remember(place(&ends, usage), recent);
        } else if !self.is_provisional {
            self.usual.confirm(&ends.relation, end.clone(), self.now);
        }
        ends.relation.remote = RemoteEnd::Named(end);
        Outcome::Found(ends)
    }

    fn is_public(&self, address: IpAddr) -> bool {
        self.cluster.internet().contains(address, &[])
    }
}

/// Waits for [`FACTS_WAIT`], and then leaves the usage out.
fn wait_for_facts(age: Duration) -> Outcome {
    if age < FACTS_WAIT { Outcome::Uncertain(None) } else { Outcome::Ignored }
}

fn place(ends: &FoundEnds, usage: &FlowUsage) -> Place {
    let FlowKey { direction, protocol, remote, port, .. } = usage.key;
    (ends.relation.local.clone(), direction, protocol, remote.to_canonical(), port)
}

/// Where the connections of an outgoing flow end on the server's host.
fn remote_port(usage: &FlowUsage, known: &KnownFlow) -> Option<ServerPort> {
    let (netns, port) = known.server_socket.filter(|_| usage.key.direction == Direction::Outgoing)?;
    Some((netns?, usage.key.protocol, port))
}

/// The port that the client has dialled, if it is a published port of the server's container.
fn published_port(usage: &FlowUsage, known: &KnownFlow) -> Option<u16> {
    let (netns, server_port) = known.server_socket?;
    let (server, is_translated) = match usage.key.direction {
        Direction::Outgoing => {
            let server = known.remote.as_ref()?.container()?;
            let is_direct = server.has_address(usage.key.remote.to_canonical());
            (server, !is_direct && netns != Some(usage.netns))
        }
        Direction::Incoming => (known.local.as_ref()?.container()?, netns != Some(usage.netns)),
    };
    let dialled = usage.via.map(|via| via.port()).or(is_translated.then_some(usage.key.port))?;
    let is_published = server.ports().iter().any(|port| port.published.is_some_and(|at| at.port() == dialled));
    (is_published || dialled != server_port).then_some(dialled)
}
