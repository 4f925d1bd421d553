//! The metrics of edges in the messages of `/api/live`.

use foldhash::HashMap;
use serde::Serialize;
use topology::describe::detail::{EdgeMetrics, ViewEdges};
use topology::model::metrics::{RequestMetrics, RequestSample};
use topology::{Cluster, NodeId, StaleSince, View};
use utoipa::ToSchema;

use super::numbered::{StreamedNode, rounded};

/// Significant digits of the traffic. It changes all the time, and the page shows it as the thickness of a line.
const TRAFFIC_DIGITS: i32 = 2;

/// The map does not show a smaller share of errors, or a lower latency.
const ERROR_PERCENT_MIN: f64 = 1.0;
const P95_MICROS_MIN: u64 = 250_000;

/// The metrics of all edges of a view.
#[derive(Default)]
pub(super) struct StreamedEdges {
    /// Each edge with the number of the message with which its metrics last changed. Ordered by source and target.
    edges: Vec<(EdgeMetrics, u64)>,
}

impl StreamedEdges {
    /// Measures all edges. `changed` is the number of the next message. Returns whether there is a difference.
    pub(super) fn update(&mut self, view: &View, cluster: &Cluster, changed: u64) -> bool {
        let mut differs = false;
        let numbered = |edge: EdgeMetrics| {
            let [sent, received] = [edge.sent, edge.received].map(|bytes| bytes.map(rounded_whole));
            let requests = edge.requests.as_deref().map(|requests| Box::new(rounded_requests(requests)));
            let edge = EdgeMetrics { sent, received, requests, ..edge };
            let ends = (&edge.source, &edge.target);
            let known = self.edges.binary_search_by(|(known, _)| (&known.source, &known.target).cmp(&ends)).ok();
            let same = known.map(|at| &self.edges[at]).filter(|(known, _)| *known == edge);
            differs |= same.is_none();
            let number = same.map_or(changed, |(_, number)| *number);
            (edge, number)
        };
        self.edges = ViewEdges::of_view(view, cluster).edges.into_iter().map(numbered).collect();
        differs
    }

    /// The metrics that a client lacks whose state is that after message number `since`. If a node changed, these are the metrics of
    /// all its edges.
    pub(super) fn since(&self, since: u64, view: &View, nodes: &HashMap<NodeId, StreamedNode>) -> EdgeColumns {
        let mut columns = EdgeColumns::default();
        for (edge, changed) in &self.edges {
            let [Some(source), Some(target)] = [&edge.source, &edge.target].map(|end| nodes.get(end)) else { continue };
            let is_new = [*changed, source.changed, target.changed].iter().any(|number| *number > since);
            // The view can have changed after the last measurement.
            if is_new && view.has_edge(&edge.source, &edge.target) {
                columns.push(source.key, target.key, edge);
            }
        }
        columns
    }
}

/// Keeps only the metrics that the map shows, so that an edge seldom changes.
fn rounded_requests(totals: &RequestMetrics) -> RequestMetrics {
    RequestMetrics {
        rate: totals.rate.map(|rate| rounded(rate, TRAFFIC_DIGITS)),
        error_percent: totals.error_percent.filter(|share| *share >= ERROR_PERCENT_MIN).map(f64::round),
        p95_micros: totals.p95_micros.filter(|micros| *micros >= P95_MICROS_MIN).map(rounded_whole),
        ..RequestSample::default().metrics()
    }
}

fn rounded_whole(number: u64) -> u64 {
    rounded(number as f64, TRAFFIC_DIGITS) as u64
}

/// The metrics of several edges. All columns have the same length.
#[derive(Default, Serialize, ToSchema)]
pub(super) struct EdgeColumns {
    sources: Vec<u32>,
    targets: Vec<u32>,
    ports: Vec<Vec<u16>>,
    open: Vec<Option<u32>>,
    sent: Vec<Option<u64>>,
    received: Vec<Option<u64>>,
    /// Requests per second.
    #[serde(rename = "requestRate", skip_serializing_if = "has_no_value")]
    request_rate: Vec<Option<f64>>,
    /// The share of failed requests, if it is at least 1 %.
    #[serde(rename = "errorPercent", skip_serializing_if = "has_no_value")]
    error_percent: Vec<Option<f64>>,
    /// The 95th percentile of the latency, if it is at least 250 ms.
    #[serde(rename = "p95Micros", skip_serializing_if = "has_no_value")]
    p95_micros: Vec<Option<u64>>,
    confirmed: Vec<bool>,
    fading: Vec<bool>,
    stale: Vec<Option<StaleSince>>,
}

fn has_no_value<T>(column: &[Option<T>]) -> bool {
    column.iter().all(Option::is_none)
}

impl EdgeColumns {
    fn push(&mut self, source: u32, target: u32, edge: &EdgeMetrics) {
        self.sources.push(source);
        self.targets.push(target);
        self.ports.push(edge.ports.clone());
        self.open.push(edge.open);
        self.sent.push(edge.sent);
        self.received.push(edge.received);
        self.request_rate.push(edge.requests.as_ref().and_then(|requests| requests.rate));
        self.error_percent.push(edge.requests.as_ref().and_then(|requests| requests.error_percent));
        self.p95_micros.push(edge.requests.as_ref().and_then(|requests| requests.p95_micros));
        self.confirmed.push(edge.confirmed);
        self.fading.push(edge.fading);
        self.stale.push(edge.stale);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }
}
