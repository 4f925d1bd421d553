//! Details of one edge of a view: its ends, the metrics of all its connections, and each relation that it consists of.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use serde::Serialize;
use utoipa::ToSchema;

use super::connection_metrics::{ConnectionTraffic, FlowIndex, RelationPart, RelationParts, TrafficAggregate};
use super::connections::ROWS_MAX;
use super::is_zero;
use crate::cluster::Cluster;
use crate::cluster::aggregates::{self, FetchedAddresses};
use crate::cluster::claims::Endpoint;
use crate::cluster::resolve::Relation;
use crate::describe::metric::{self, MetricRow};
use crate::describe::summary;
use crate::model::fact::{Direction, Protocol};
use crate::model::graph::{HostGraph, ReplicaNames};
use crate::model::id::{HostId, Timestamp};
use crate::model::metrics::{COUNTERS, CounterName, REQUEST_STEP_MS, REQUEST_STEPS};
use crate::model::workload::is_sandbox;
use crate::view::node::NodeId;
use crate::view::{Projection, View, ViewKind};

/// Everything the page shows about one edge.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct EdgeDetail {
    /// The view that contains the edge.
    pub topology: &'static str,
    /// The client's node.
    pub source: EdgeNode,
    /// The server's node.
    pub target: EdgeNode,
    /// Metrics of all its connections together.
    #[serde(flatten)]
    pub traffic: ConnectionTraffic,
    /// The rate, the errors and the latency of its requests, with the samples of up to two minutes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricRow>,
    /// The names of the counters that the edge and its relations can have.
    pub counters: Vec<CounterName>,
    /// The relations that the edge consists of, ordered by the labels of their ends. At most 1,000.
    pub relations: Vec<RelationDetail>,
    /// Number of relations that were left out. These are the relations with the fewest connections, and the
    /// addresses in the rest of an aggregate.
    #[serde(skip_serializing_if = "is_zero")]
    pub more: usize,
    /// The live hosts that report [aggregates](crate::cluster::aggregates) among its relations. They know the single addresses.
    #[serde(skip)]
    pub aggregating_hosts: BTreeSet<HostId>,
}

/// A node at an end of an edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EdgeNode {
    /// Its id in its view.
    pub id: NodeId,
    /// First line of its label.
    pub label: String,
    /// Second line of its label.
    pub label_minor: String,
}

/// Connections between one client and one server on one port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RelationDetail {
    /// `tcp`, `udp`, …
    pub protocol: &'static str,
    /// The server's port, see [`Relation::port`].
    pub port: u16,
    /// The path of the server's Unix socket, if the protocol is `unix`. The port is 0 then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub socket: Option<String>,
    /// The client.
    pub client: RelationEnd,
    /// The server.
    pub server: RelationEnd,
    /// The server's address as the client's host sees it. If only the server's host reports the relation, this is the
    /// client's address as the server sees it. `None` for a sum of several addresses, and for a Unix socket.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
    /// The address and port that the client connected to, if address translation replaced them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub via: Option<SocketAddr>,
    /// The Kubernetes Service that the client has used: `shop/web:80`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The client's address as the server sees it, if the client's host translates it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub masquerade: Option<IpAddr>,
    /// DNS name of `address`. For an aggregate, the text `other addresses`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Metrics of the connections.
    #[serde(flatten)]
    pub traffic: ConnectionTraffic,
    /// Names of the hosts that report the relation. The client's host comes first.
    pub reported_by: Vec<String>,
}

/// The endpoint at one end of a relation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
pub struct RelationEnd {
    /// Name that people see.
    pub label: String,
    /// Name of the endpoint's host, if the endpoint is in the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Its node.
    pub node: NodeId,
    /// The view that contains the node.
    pub topology: &'static str,
}

impl EdgeDetail {
    /// The details of an edge in a view of the cluster. `None` if the view has no such edge. The addresses
    /// in `fetched` are relations of their own.
    #[must_use]
    pub fn of_view(
        drawn: &View,
        cluster: &Cluster,
        source: &NodeId,
        target: &NodeId,
        fetched: &FetchedAddresses,
    ) -> Option<Self> {
        let kind = drawn.kind();
        let from = vertex(drawn, source)?;
        let to = vertex(drawn, target)?;
        let all = cluster.relations();
        let flow_index = FlowIndex::new(cluster, &all);
        let is_of_edge = |relation: &Relation| {
            Projection::new(kind, cluster).ends(relation).is_some_and(|ends| (&ends.0, &ends.1) == (source, target))
        };
        let relations: Vec<&Relation> = all.iter().filter(|relation| is_of_edge(relation)).collect();
        if relations.is_empty() {
            return None;
        }
        let mut total = TrafficAggregate::default();
        let mut divided = RelationParts::default();
        for relation in &relations {
            total.take(relation, &flow_index);
            divided.take(relation, &flow_index, fetched);
        }
        let RelationParts { parts, unlisted, aggregating_hosts } = divided;
        let more = parts.len().saturating_sub(ROWS_MAX).saturating_add(unlisted);
        let metrics = charts(&relations, &flow_index);
        let relations = links(&parts, cluster, kind, &flow_index);
        Some(Self {
            topology: kind.id(),
            source: from,
            target: to,
            counters: COUNTERS.values().collect(),
            traffic: total.traffic(),
            metrics,
            relations,
            more,
            aggregating_hosts,
        })
    }
}

fn vertex(drawn: &View, id: &NodeId) -> Option<EdgeNode> {
    let (label, label_minor) = summary::label(drawn.node(id)?);
    Some(EdgeNode { id: id.clone(), label, label_minor })
}

fn charts(relations: &[&Relation], flow_index: &FlowIndex<'_>) -> Vec<MetricRow> {
    let hosts = relations.iter().flat_map(|relation| flow_index.in_order(relation)).map(|flow| flow.entry);
    let now = hosts.filter_map(|host| Some(host.clock.ours(host.metrics.newest().2?.at))).max().unwrap_or_default();
    let sample = |step: usize| {
        let ago_ms = step as u64 * REQUEST_STEP_MS;
        (Timestamp(now.0.saturating_sub(ago_ms)), TrafficAggregate::past_requests(relations, flow_index, ago_ms))
    };
    metric::of_requests(&Vec::from_iter((0..=REQUEST_STEPS).rev().map(sample)))
}

/// The relations with the most connections, ordered by their ends.
fn links(
    parts: &[RelationPart<'_>],
    cluster: &Cluster,
    kind: ViewKind,
    flow_index: &FlowIndex<'_>,
) -> Vec<RelationDetail> {
    let tally = |part| {
        let mut tally = TrafficAggregate::default();
        tally.take_part(part, flow_index);
        (part, tally)
    };
    let mut tallied: Vec<(&RelationPart<'_>, TrafficAggregate)> = parts.iter().map(tally).collect();
    if tallied.len() > ROWS_MAX {
        tallied.sort_by_cached_key(|(_, tally)| Reverse(tally.totals().weight()));
        tallied.truncate(ROWS_MAX);
    }
    let link = |(part, tally): (&RelationPart<'_>, TrafficAggregate)| {
        RelationDetail::of(part, tally.traffic(), cluster, kind, flow_index)
    };
    let mut links: Vec<RelationDetail> = tallied.into_iter().map(link).collect();
    links.sort_by(|a, b| a.order().cmp(&b.order()));
    links
}

impl RelationDetail {
    fn of(
        part: &RelationPart<'_>,
        traffic: ConnectionTraffic,
        cluster: &Cluster,
        kind: ViewKind,
        flow_index: &FlowIndex<'_>,
    ) -> Self {
        let relation = part.relation;
        let accounts = flow_index.in_order(relation);
        let flows = || accounts.iter().map(|account| account.flow);
        let mut hosts: Vec<&HostGraph> = Vec::new();
        for graph in accounts.iter().map(|account| &*account.entry.graph) {
            if hosts.iter().all(|met| met.peer != graph.peer) {
                hosts.push(graph);
            }
        }
        Self {
            protocol: relation.protocol.as_str(),
            port: relation.port,
            socket: flow_index.unix_socket(relation),
            client: RelationEnd::of(&relation.client, NodeId::InternetIn, cluster, kind),
            server: RelationEnd::of(&relation.server, NodeId::InternetOut, cluster, kind),
            address: Some(part.remote)
                .filter(|remote| !aggregates::is_aggregate(*remote) && relation.protocol != Protocol::Unix),
            via: flows().find_map(|flow| flow.via),
            service: flow_index.service(relation),
            masquerade: flows()
                .filter(|flow| flow.key.direction == Direction::Outgoing)
                .find_map(|flow| flow.masquerade),
            name: part.name(flow_index),
            traffic,
            reported_by: hosts.into_iter().map(|graph| graph.name().to_owned()).collect(),
        }
    }

    fn order(&self) -> impl Ord + '_ {
        (&self.client, &self.server, self.protocol, self.port, self.address)
    }
}

impl RelationEnd {
    fn of(endpoint: &Endpoint, internet: NodeId, cluster: &Cluster, kind: ViewKind) -> Self {
        let name = |peer: &HostId| cluster.host(peer).map_or(peer.as_str(), |entry| entry.graph.name()).to_owned();
        let (label, peer, node, kind) = match endpoint {
            Endpoint::Process { peer, process, .. } => {
                let pid = process.id.pid;
                let name = &process.name;
                let label = if name.is_empty() { pid.to_string() } else { format!("{name} ({pid})") };
                (label, Some(peer), NodeId::Process(peer.clone(), pid), ViewKind::Processes)
            }
            Endpoint::Container { peer, container }
                if is_sandbox(container.names())
                    && let Some((name, uid)) = ReplicaNames::of(container.names()).pod =>
            {
                (name.to_owned(), Some(peer), NodeId::Pod(uid.into()), ViewKind::Pods)
            }
            Endpoint::Container { peer, container } => {
                let fact = cluster.host(peer).and_then(|host| host.container_of(endpoint));
                let label = fact.map_or(container.name(), summary::container_label).to_owned();
                (label, Some(peer), NodeId::Container(container.id().clone()), ViewKind::Containers)
            }
            Endpoint::Host(peer) => (name(peer), Some(peer), NodeId::Host(peer.clone()), ViewKind::Hosts),
            Endpoint::Service(service) => (service.name.to_string(), None, NodeId::Service(service.name.clone()), kind),
            Endpoint::Unknown { network, prefix } => {
                (format!("{network}/{prefix}"), None, NodeId::Unknown(*network, *prefix), kind)
            }
            Endpoint::Internet => ("The Internet".to_owned(), None, internet, kind),
        };
        Self { label, host: peer.map(name), node, topology: kind.id() }
    }
}
