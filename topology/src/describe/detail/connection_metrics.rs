//! Metrics of connections: joins the flows that both ends report.
//!
//! Both ends count the same connections and bytes. Usually the larger value is taken, because the end with the smaller value
//! has missed something. There are three exceptions:
//!
//! - Numbers that include ended connections (`opened`, `recent`): a server's flow counts the connections of all clients from one address,
//!   including clients that have ended. So the client's number is taken if the client's host has counted every
//!   connection that ended.
//! - Round trip time: the client's value is taken, because the client waits for the server.
//! - Counters, such as retransmitted segments: both values are added, because each end counts only its own.
//!
//! Requests are those of the client, because they include the network. Those of the server count if the client has missed many.

mod relation_parts;
mod shared_flows;

use std::cmp::Reverse;

use foldhash::HashMap;
use serde::Serialize;
use utoipa::ToSchema;

use crate::cluster::claims::ContainerIdentity;
use crate::cluster::objects::ObjectSets;
use crate::cluster::resolve::{FlowRef, Relation};
use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::{Direction, Evidence, Flow, ProbeStatus, Protocol};
use crate::model::graph::ReplicaNames;
use crate::model::id::{HostId, Timestamp};
use crate::model::liveness::{HostLiveness, StaleSince};
use crate::model::metrics::{Counters, KnownCounters, RequestMetrics, RequestRates, RequestSample};
use crate::model::rfc3339;
pub(super) use relation_parts::{RelationPart, RelationParts};
use shared_flows::{BothEndsMetrics, SharedFlowGroups};

/// Metrics of connections, from the client's side. A value is unknown if no live host reports it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionMetrics {
    /// Number of open connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open: Option<u32>,
    /// Number of connections that were open at any time in the last 15 seconds. Only tables of connections show it.
    #[serde(skip)]
    pub recent: Option<u32>,
    /// Number of connections since the first one was seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opened: Option<u32>,
    /// Bytes per second from client to server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent: Option<u64>,
    /// Bytes per second from server to client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received: Option<u64>,
    /// Smoothed round trip time in microseconds. The longest one if there are several relations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rtt_micros: Option<u32>,
    /// The totals of both ends since the first connection.
    #[serde(flatten, serialize_with = "KnownCounters::serialize")]
    #[schema(value_type = KnownCounters)]
    pub counters: Counters<Option<u32>>,
}

/// Combines both values with `join`. If only one value is known, returns that value.
fn known<V>(a: Option<V>, b: Option<V>, join: impl FnOnce(V, V) -> V) -> Option<V> {
    match (a, b) {
        (Some(a), Some(b)) => Some(join(a, b)),
        (a, b) => a.or(b),
    }
}

impl ConnectionMetrics {
    /// Current metrics of a flow, from its owner's side. All metrics are unknown if the host is silent.
    pub(crate) fn of_flow(entry: &HostEntry, flow: &Flow) -> Self {
        if !entry.life.is_live() {
            return Self::default();
        }
        let Some(sample) = entry.metrics.flow(flow.serial) else {
            let open = (!flow.open).then_some(0);
            return Self { open, recent: open, ..Self::default() };
        };
        let is_measured = is_measured(flow);
        let bytes = |count: u64| (is_measured || count > 0).then_some(count);
        Self {
            open: Some(sample.open),
            recent: Some(sample.open.saturating_add(sample.ended)),
            opened: (sample.opened > 0).then_some(sample.opened),
            sent: bytes(sample.sent),
            received: bytes(sample.received),
            rtt_micros: sample.rtt,
            counters: sample.counters.map(|count| (is_measured || count > 0).then_some(count)),
        }
    }

    /// The sum of metrics of different connections.
    fn plus(self, other: Self) -> Self {
        Self {
            open: known(self.open, other.open, u32::saturating_add),
            recent: known(self.recent, other.recent, u32::saturating_add),
            opened: known(self.opened, other.opened, u32::saturating_add),
            sent: known(self.sent, other.sent, u64::saturating_add),
            received: known(self.received, other.received, u64::saturating_add),
            rtt_micros: self.rtt_micros.max(other.rtt_micros),
            counters: self.counters.zip(other.counters, |a, b| known(a, b, u32::saturating_add)),
        }
    }

    /// Joins the metrics that client and server report for the same connections. `all` means that the client's host counted
    /// every connection.
    fn joined(client: Self, all: bool, server: Self) -> Self {
        Self {
            open: client.open.max(server.open),
            recent: client.recent.max(if all { server.open } else { server.recent }),
            opened: client.opened.filter(|_| all).or(client.opened.max(server.opened)),
            sent: client.sent.max(server.sent),
            received: client.received.max(server.received),
            rtt_micros: client.rtt_micros.or(server.rtt_micros),
            counters: client.counters.zip(server.counters, |a, b| known(a, b, u32::saturating_add)),
        }
    }

    /// Sort key: rows with greater weight have more connections.
    pub(super) fn weight(&self) -> impl Ord + use<> {
        (self.recent, self.opened, self.sent.max(self.received))
    }

    /// The same metrics, as the other end of the connections sees them.
    pub(super) fn mirrored(self) -> Self {
        Self { sent: self.received, received: self.sent, ..self }
    }
}

/// A flow with the host that reports it.
#[derive(Clone, Copy)]
pub(super) struct HostFlow<'a> {
    pub(super) entry: &'a HostEntry,
    pub(super) flow: &'a Flow,
    /// Number of relations that the flow belongs to. A server's flow can belong to several relations, because it covers
    /// all clients from one address.
    relations: u32,
}

impl HostFlow<'_> {
    /// Current metrics of the flow, from the client's side.
    fn totals(&self) -> ConnectionMetrics {
        let reported = ConnectionMetrics::of_flow(self.entry, self.flow);
        match self.flow.key.direction {
            Direction::Outgoing => reported,
            Direction::Incoming => reported.mirrored(),
        }
    }

    /// Whether the flow's host is live and has counted all connections of the flow.
    fn is_complete(&self) -> bool {
        let Self { entry, flow, .. } = self;
        let has_lost =
            || entry.metrics.host().next_back().and_then(|block| block.lost(ProbeStatus::EBPF)).unwrap_or(0) > 0;
        let is_counted = flow.key.protocol == Protocol::Tcp && entry.graph.status.counts_every_end();
        is_counted && entry.life.is_live() && !has_lost()
    }
}

/// Whether a count of 0 bytes is certain. This is the case for TCP flows that `sock_diag` or eBPF saw. For all other flows,
/// 0 means that the number is unknown.
fn is_measured(flow: &Flow) -> bool {
    let by = |source| flow.evidence.contains(source);
    flow.key.protocol == Protocol::Tcp && (by(Evidence::SOCK_DIAG) || by(Evidence::EBPF))
}

/// Time when the first connection of a flow was seen, by this peer's clock.
pub(crate) fn first_seen(entry: &HostEntry, flow: &Flow) -> Option<Timestamp> {
    (flow.first_seen.0 > 0).then(|| entry.clock.ours(flow.first_seen))
}

/// Time when a connection of a flow was last seen, by this peer's clock. While a connection is open, this is the time
/// of the newest metrics.
pub(crate) fn last_seen(entry: &HostEntry, flow: &Flow) -> Option<Timestamp> {
    let sample = entry.metrics.flow(flow.serial)?;
    let at = Timestamp(sample.at.0.saturating_sub(1000 * u64::from(sample.idle)));
    Some(entry.clock.ours(at))
}

/// The flows of all hosts, by host and serial.
pub(super) struct FlowIndex<'a>(HashMap<&'a HostId, HashMap<u32, HostFlow<'a>>>, &'a ObjectSets);

impl<'a> FlowIndex<'a> {
    pub(super) fn new(cluster: &'a Cluster, relations: &[Relation]) -> Self {
        let by_serial = |entry: &'a HostEntry| {
            let account = |flow: &'a Flow| (flow.serial, HostFlow { entry, flow, relations: 0 });
            entry.graph.flows.values().map(account).collect()
        };
        let mut flow_index =
            Self(cluster.hosts().map(|(_, entry)| (&entry.graph.peer, by_serial(entry))).collect(), cluster.objects());
        for reference in relations.iter().flat_map(flow_refs) {
            let of_host = flow_index.0.get_mut(&reference.peer);
            if let Some(account) = of_host.and_then(|flows| flows.get_mut(&reference.serial)) {
                account.relations += 1;
            }
        }
        flow_index
    }

    /// The flows that report a relation. The flows of the client's end come first.
    pub(super) fn in_order(&self, relation: &Relation) -> Vec<HostFlow<'a>> {
        let mut accounts: Vec<HostFlow<'a>> = self.of(relation).collect();
        accounts.sort_by_key(|account| Reverse(account.flow.key.direction));
        accounts
    }

    /// The flows that report a relation, in no particular order.
    fn of(&self, relation: &Relation) -> impl Iterator<Item = HostFlow<'a>> {
        flow_refs(relation).filter_map(|reference| self.0.get(&reference.peer)?.get(&reference.serial).copied())
    }

    /// The path of the server's socket, if the relation uses a Unix socket.
    pub(super) fn unix_socket(&self, relation: &Relation) -> Option<String> {
        let graph = &self.of(relation).next().filter(|_| relation.protocol == Protocol::Unix)?.entry.graph;
        Some(graph.unix_listeners.get(&relation.remote)?.path.clone())
    }

    /// The Kubernetes Service that the client has dialled: `shop/web:80`.
    pub(super) fn service(&self, relation: &Relation) -> Option<String> {
        let server = ReplicaNames::of(
            relation.server.container().map(ContainerIdentity::names).filter(|it| it.owner.is_some())?,
        );
        let mut dialled = self.of(relation).filter_map(|account| account.flow.via);
        // A Service without a selector does not name its pods.
        let at = |via| {
            self.1.service_in_front(&server, via).or_else(|| self.1.get(server.cluster?.as_str())?.service_at(via))
        };
        dialled.find_map(at).map(|service| service.to_string())
    }

    /// The DNS name of the remote address, according to the hosts that report the relation. A name that the flow's own
    /// network namespace looked up takes precedence over a name from a reverse lookup.
    pub(super) fn name(&self, relation: &Relation) -> Option<String> {
        let name_for =
            |HostFlow { entry, flow, .. }: HostFlow<'_>| entry.graph.names.get(&relation.remote)?.label_for(flow.netns);
        self.in_order(relation).into_iter().find_map(name_for)
    }
}

fn flow_refs(relation: &Relation) -> impl Iterator<Item = &FlowRef> {
    let Relation { client_flows, server_flows, shared_client_flows, shared_server_flows, .. } = relation;
    [client_flows, server_flows, shared_client_flows, shared_server_flows].into_iter().flatten()
}

/// Metrics of one relation, or of several together.
#[derive(Default)]
pub(super) struct TrafficAggregate {
    /// Sum over the relations that share no flow with another relation.
    totals: ConnectionMetrics,
    /// Relations that share flows with other relations.
    pools: SharedFlowGroups,
    /// For each flow that belongs to several relations, the number of these relations that were added so far.
    met: HashMap<*const Flow, u32>,
    /// The requests as the clients and as the servers have counted them.
    requests: [Option<Box<RequestSample>>; 2],
    requests_ago_ms: u64,
    is_confirmed: bool,
    is_open: bool,
    /// Best liveness among the hosts that report the relations.
    life: Option<HostLiveness>,
    first_seen: Option<Timestamp>,
    last_seen: Option<Timestamp>,
    seen_by: Evidence,
}

impl TrafficAggregate {
    /// The requests of relations, as they were some time ago.
    pub(super) fn past_requests(relations: &[&Relation], flow_index: &FlowIndex<'_>, ago_ms: u64) -> RequestRates {
        let mut sum = Self { requests_ago_ms: ago_ms, ..Self::default() };
        relations.iter().for_each(|relation| sum.take(relation, flow_index));
        sum.request_sample().map_or_default(RequestSample::rates)
    }

    pub(super) fn take(&mut self, relation: &Relation, flow_index: &FlowIndex<'_>) {
        self.is_confirmed |= relation.is_confirmed();
        let mut sides = BothEndsMetrics::default();
        let mut shared = Vec::new();
        for account in flow_index.of(relation) {
            let entry = account.entry;
            let flow = account.flow;
            self.is_open |= flow.open && entry.life.is_live();
            self.life = Some(
                self.life.map_or(entry.life, |life| std::cmp::max_by_key(life, entry.life, |life| life.precedence())),
            );
            self.seen_by |= flow.evidence;
            self.first_seen = known(self.first_seen, first_seen(entry, flow), Ord::min);
            self.last_seen = self.last_seen.max(last_seen(entry, flow));
            if account.relations > 1 {
                shared.push(std::ptr::from_ref(flow));
            }
            if self.is_whole(&account) {
                sides.take(&account);
                self.take_requests(entry, flow);
            }
        }
        if shared.is_empty() {
            self.totals = self.totals.plus(sides.joined());
        } else {
            self.pools.take(sides, &shared);
        }
    }

    fn take_requests(&mut self, entry: &HostEntry, flow: &Flow) {
        let Some(sample) = entry.metrics.requests(flow.serial, self.requests_ago_ms).filter(|_| entry.life.is_live())
        else {
            return;
        };
        match &mut self.requests[usize::from(flow.key.direction == Direction::Incoming)] {
            Some(sum) => sum.add(sample),
            none => *none = Some(Box::new(sample.clone())),
        }
    }

    pub(super) fn requests(&self) -> Option<RequestMetrics> {
        self.request_sample().map(RequestSample::metrics)
    }

    fn request_sample(&self) -> Option<&RequestSample> {
        let [client, server] = self.requests.each_ref().map(Option::as_deref);
        let has_missed = |client: &&RequestSample| server.is_some_and(|server| client.rate < server.rate / 2);
        client.filter(|client| !has_missed(client)).or(server)
    }

    /// Records that one more relation of a flow was added. Returns whether this was the last relation of the flow. The
    /// metrics of the flow are a sum over all its relations, so they are added only with the last relation.
    fn is_whole(&mut self, account: &HostFlow<'_>) -> bool {
        if account.relations <= 1 {
            return true;
        }
        let met = self.met.entry(std::ptr::from_ref(account.flow)).or_default();
        *met += 1;
        *met == account.relations
    }

    pub(super) fn totals(&self) -> ConnectionMetrics {
        self.totals.plus(self.pools.totals())
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    pub(super) fn is_fading(&self) -> bool {
        !self.is_open
    }

    pub(super) fn stale(&self) -> Option<StaleSince> {
        self.life.and_then(HostLiveness::stale)
    }

    pub(super) fn traffic(&self) -> ConnectionTraffic {
        ConnectionTraffic {
            totals: self.totals(),
            requests: self.requests(),
            confirmed: self.is_confirmed,
            fading: self.is_fading(),
            stale: self.stale(),
            first_seen: self.first_seen,
            last_seen: self.last_seen,
            seen_by: self.seen_by.names().collect(),
        }
    }
}

/// Metrics of one or several relations, with times and sources.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionTraffic {
    /// The sums of all connections.
    #[serde(flatten)]
    pub totals: ConnectionMetrics,
    /// Absent if no host has seen a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<RequestMetrics>,
    /// Whether both ends report the connections. If there are several relations, it is enough that both ends report one of
    /// them.
    pub confirmed: bool,
    /// Whether the edge fades out. This happens if no live host has reported a connection in the last few seconds.
    pub fading: bool,
    /// Set if all hosts that report the connections are silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<StaleSince>,
    /// When the first connection was seen, by this peer's clock.
    #[serde(skip_serializing_if = "Option::is_none", with = "rfc3339::option")]
    pub first_seen: Option<Timestamp>,
    /// When a connection was last seen, by this peer's clock.
    #[serde(skip_serializing_if = "Option::is_none", with = "rfc3339::option")]
    pub last_seen: Option<Timestamp>,
    /// Names of the sources that saw the connections.
    pub seen_by: Vec<&'static str>,
}
