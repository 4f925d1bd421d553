//! The edges of a view, with the metrics that the page needs to draw them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::connection_metrics::{FlowIndex, TrafficAggregate};
use crate::cluster::Cluster;
use crate::cluster::resolve::Relation;
use crate::model::fact::Protocol;
use crate::model::liveness::StaleSince;
use crate::model::metrics::RequestMetrics;
use crate::view::node::NodeId;
use crate::view::{Projection, View};

/// Maximum number of ports that an edge lists. Its details have all of them.
const PORTS_MAX: usize = 8;

/// The edges of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ViewEdges {
    /// Ordered by source and target.
    pub edges: Vec<EdgeMetrics>,
}

/// Metrics of one edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct EdgeMetrics {
    /// The client's node.
    pub source: NodeId,
    /// The server's node.
    pub target: NodeId,
    /// The ports of the server in ascending order, at most eight.
    pub ports: Vec<u16>,
    /// The Kubernetes Service that the client has used: `shop/web:80`. The details list all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Number of open connections, if a live host reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open: Option<u32>,
    /// Bytes per second from source to target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<u64>,
    /// Bytes per second from target to source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received: Option<u64>,
    /// Absent if no host has seen a request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<Box<RequestMetrics>>,
    /// Whether both ends report the edge.
    pub confirmed: bool,
    /// Whether the edge fades out. This happens if no live host has reported a connection in the last few seconds.
    pub fading: bool,
    /// Set if all hosts that report the edge are silent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<StaleSince>,
}

impl ViewEdges {
    /// The edges of a view of the cluster. Costs one pass over all relations and their flows.
    #[must_use]
    pub fn of_view(drawn: &View, cluster: &Cluster) -> Self {
        let relations = cluster.relations();
        let flow_index = FlowIndex::new(cluster, &relations);
        let ids = Projection::new(drawn.kind(), cluster);
        let mut sorted: Vec<_> =
            relations.iter().filter_map(|relation| Some((ids.ends(relation)?, relation))).collect();
        sorted.sort_by(|(a, _), (b, _)| a.cmp(b));
        let measure = |of_edge: &[((NodeId, NodeId), &Relation)]| {
            let ((source, target), _) =
                of_edge.first().filter(|((source, target), _)| drawn.has_edge(source, target))?;
            let mut tally = TrafficAggregate::default();
            of_edge.iter().for_each(|(_, relation)| tally.take(relation, &flow_index));
            let ports = of_edge
                .iter()
                .filter(|(_, relation)| relation.protocol != Protocol::Unix)
                .map(|(_, relation)| relation.port)
                .collect();
            let service = of_edge.iter().filter_map(|(_, relation)| flow_index.service(relation)).min();
            Some(EdgeMetrics { service, ..EdgeMetrics::of((source.clone(), target.clone()), &tally, ports) })
        };
        let by_edge = sorted.chunk_by(|(a, _), (b, _)| a == b).collect();
        Self { edges: cluster.threads().map(by_edge, measure).flatten().collect() }
    }
}

impl EdgeMetrics {
    fn of((source, target): (NodeId, NodeId), tally: &TrafficAggregate, mut ports: Vec<u16>) -> Self {
        ports.sort_unstable();
        ports.dedup();
        ports.truncate(PORTS_MAX);
        ports.shrink_to_fit();
        let totals = tally.totals();
        Self {
            source,
            target,
            ports,
            service: None,
            open: totals.open,
            sent: totals.sent,
            received: totals.received,
            requests: tally.requests().map(Box::new),
            confirmed: tally.is_confirmed(),
            fading: tally.is_fading(),
            stale: tally.stale(),
        }
    }
}
