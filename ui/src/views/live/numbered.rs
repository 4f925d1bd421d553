//! The messages of `/api/live`: numbered differences of a view.
//!
//! Each node and each metric value has the number of the message with which it last changed. So one rule gives the content of all
//! messages: everything that changed after the state that the client has. A new client has the state 0, a client that
//! returns after a break has an older state, and all others have the previous one.
//!
//! Nodes have short keys in the stream, so that a metric value needs only a few bytes.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::str::FromStr;

use foldhash::{HashMap, HashSet};
use serde::{Serialize, Serializer};
use topology::describe::summary::{KeyedSummary, RowKind, Summary};
use topology::{Cluster, HostId, MetricRow, Node, NodeId, Timestamp, View, ViewKind, ViewOptions};
use utoipa::ToSchema;

use super::deflated_json::DeflatedJson;
use super::edge_columns::{EdgeColumns, StreamedEdges};
use super::format::{LiveMessage, NumberedMessage, ViewMessages, newly_measured};
use super::node_summaries::{NodeList, RowKinds, summaries};
use crate::server::metrics::MessageTrigger;
use crate::server::random::random_bytes;

/// Maximum number of removed nodes that a stream remembers. A client whose state is older than the oldest of them gets the whole
/// view.
const REMOVED_MAX: usize = 4096;

/// A state of a stream. Its text form is `STREAM.NUMBER`, for example `9c41d2e0.17`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StatePosition {
    /// A random number, so that a client cannot continue a stream that has ended.
    stream: u32,
    /// Number of the message that led to this state.
    number: u64,
}

impl fmt::Display for StatePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}.{}", self.stream, self.number)
    }
}

/// The text is not the position of a state.
#[derive(Debug)]
pub(crate) struct InvalidPosition;

impl FromStr for StatePosition {
    type Err = InvalidPosition;

    fn from_str(text: &str) -> Result<Self, InvalidPosition> {
        let (stream, number) = text.split_once('.').ok_or(InvalidPosition)?;
        let stream = u32::from_str_radix(stream, 16).map_err(|_| InvalidPosition)?;
        Ok(Self { stream, number: number.parse().map_err(|_| InvalidPosition)? })
    }
}

/// Significant digits of the metrics of nodes. So the noise of an idle container is no change.
const METRIC_DIGITS: i32 = 3;

/// A node in the stream.
pub(super) struct StreamedNode {
    pub(super) key: u32,
    /// Number of the message with which the node last changed.
    pub(super) changed: u64,
    metrics: Vec<StreamedMetric>,
}

/// A metric of a node.
struct StreamedMetric {
    row: MetricRow,
    /// Number of the message with which its value last changed.
    changed: u64,
}

/// A view, and when its parts changed.
pub(crate) struct NumberedMessages {
    view: View,
    /// The cluster that the view shows.
    shown: Cluster,
    /// The cluster at the end of the last metrics interval.
    metrics_cluster: Cluster,
    newest: StatePosition,
    nodes: HashMap<NodeId, StreamedNode>,
    edges: StreamedEdges,
    last_key: u32,
    /// Keys of removed nodes, with the numbers of the messages that removed them. Oldest first.
    removed: VecDeque<(u64, u32)>,
    /// The oldest number from which a client can continue, because `removed` is complete after it.
    complete_after: u64,
}

impl NumberedMessages {
    pub(crate) fn new(kind: ViewKind, options: ViewOptions) -> Self {
        Self {
            view: View::new(kind, options),
            shown: Cluster::default(),
            metrics_cluster: Cluster::default(),
            newest: StatePosition { stream: u32::from_le_bytes(random_bytes()), number: 0 },
            nodes: HashMap::default(),
            edges: StreamedEdges::default(),
            last_key: 0,
            removed: VecDeque::new(),
            complete_after: 0,
        }
    }

    /// Whether `position` is a state of this stream.
    pub(crate) fn has(&self, position: StatePosition) -> bool {
        position.stream == self.newest.stream
    }

    /// Everything that a client in the state `since` lacks, before it is serialized. Ages are those at `now`.
    pub(crate) fn document_since(&self, since: Option<StatePosition>, now: Timestamp) -> StreamMessage<'_> {
        let known = since.filter(|since| self.has(*since) && since.number >= self.complete_after);
        self.document(known.map_or(0, |since| since.number), now)
    }

    /// Updates the view. Returns whether a node changed.
    fn update_nodes(&mut self, cluster: &Cluster, changed: u64) -> bool {
        let diff = self.view.update(cluster);
        for id in &diff.removed {
            self.remove(id, changed);
        }
        for node in diff.added.iter().chain(&diff.updated) {
            self.put(node, cluster, changed);
        }
        !diff.is_empty()
    }

    fn put(&mut self, node: &Node, cluster: &Cluster, changed: u64) {
        let metrics = measure(node, cluster).map(|row| StreamedMetric { row, changed }).collect();
        let known = self.nodes.get(&node.id).map(|known| known.key);
        let key = known.unwrap_or_else(|| {
            self.last_key += 1;
            self.last_key
        });
        self.nodes.insert(node.id.clone(), StreamedNode { key, changed, metrics });
    }

    fn remove(&mut self, id: &NodeId, changed: u64) {
        let Some(node) = self.nodes.remove(id) else { return };
        self.removed.push_back((changed, node.key));
        if self.removed.len() > REMOVED_MAX {
            let (forgotten, _) = self.removed.pop_front().expect("the queue is not empty");
            self.complete_after = forgotten;
        }
    }

    /// Updates the metrics of all edges, and of the nodes of all hosts with new measurements. Returns whether a value changed.
    fn update_metrics(&mut self, cluster: &Cluster, changed: u64) -> bool {
        let hosts: HashSet<&HostId> = newly_measured(&self.metrics_cluster, cluster).collect();
        let mut differs = self.edges.update(&self.view, cluster, changed);
        for node in self.view.nodes().filter(|node| node.subject.peer().is_some_and(|peer| hosts.contains(peer))) {
            // A node that changes with this message has new metrics already.
            let Some(known) = self.nodes.get_mut(&node.id).filter(|known| known.changed < changed) else { continue };
            for (metric, row) in known.metrics.iter_mut().zip(measure(node, cluster)) {
                let value = |row: &MetricRow| (row.id, row.value.to_bits(), row.max.to_bits(), row.value_empty);
                if value(&metric.row) != value(&row) {
                    *metric = StreamedMetric { row, changed };
                    differs = true;
                }
            }
        }
        self.metrics_cluster = cluster.clone();
        differs
    }

    /// Everything that changed after message number `since`.
    fn document(&self, since: u64, now: Timestamp) -> StreamMessage<'_> {
        let has_news = |(_, streamed): &(&NodeId, &StreamedNode)| {
            streamed.changed > since || streamed.metrics.iter().any(|metric| metric.changed > since)
        };
        let mut nodes: Vec<_> = self
            .nodes
            .iter()
            .filter(has_news)
            .filter_map(|(id, streamed)| Some((streamed, &**self.view.node(id)?)))
            .collect();
        nodes.sort_unstable_by_key(|(streamed, _)| streamed.key);
        let mut metrics = BTreeMap::new();
        for (streamed, metric) in
            nodes.iter().flat_map(|(node, _)| node.metrics.iter().map(move |metric| (*node, metric)))
        {
            if metric.changed > since {
                let column = metrics.entry(metric.row.id).or_insert_with(|| MetricColumn::new(&metric.row));
                column.keys.push(streamed.key);
                column.values.push((!metric.row.value_empty).then_some(Number(metric.row.value)));
                column.max.push(Number(metric.row.max));
            }
        }
        nodes.retain(|(streamed, _)| streamed.changed > since);
        let nodes = nodes.into_iter().map(|(streamed, node)| (streamed.key, node)).collect();
        let (nodes, rows) = summaries(nodes, &self.shown, now).unzip();
        let newer = |(number, _): &&(u64, u32)| *number > since;
        StreamMessage {
            position: self.newest.to_string(),
            reset: since == 0,
            time: now.to_string(),
            nodes,
            rows,
            // A new client knows no nodes.
            removed: self.removed.iter().filter(newer).filter(|_| since > 0).map(|(_, key)| *key).collect(),
            metrics: metrics.into_values().collect(),
            edges: self.edges.since(since, &self.view, &self.nodes),
        }
    }

    fn compressed(&self, document: &impl Serialize) -> LiveMessage {
        LiveMessage::Numbered(NumberedMessage { position: self.newest, text: DeflatedJson::new(document) })
    }
}

impl ViewMessages for NumberedMessages {
    fn update(&mut self, cluster: &Cluster, trigger: MessageTrigger) -> bool {
        let next = self.newest.number + 1;
        let measures =
            trigger == MessageTrigger::MetricsInterval && self.metrics_cluster.version() != cluster.version();
        // The metrics of edges need the relations, and the cluster keeps them.
        let find_relations = || measures.then(|| cluster.relations());
        let (has_new_nodes, _) = cluster.threads().join(|| self.update_nodes(cluster, next), find_relations);
        let has_new_metrics = measures && self.update_metrics(cluster, next);
        self.shown = cluster.clone();
        let differs = has_new_nodes || has_new_metrics;
        self.newest.number += u64::from(differs);
        differs
    }

    fn changes(&mut self, now: Timestamp) -> LiveMessage {
        self.compressed(&self.document(self.newest.number - 1, now))
    }

    fn all_since(&mut self, since: Option<StatePosition>, now: Timestamp) -> LiveMessage {
        self.compressed(&self.document_since(since, now))
    }
}

/// The metrics of a node, with [`METRIC_DIGITS`].
fn measure(node: &Node, cluster: &Cluster) -> impl Iterator<Item = MetricRow> + use<> {
    let rows = Summary::metrics_of(node, cluster).into_iter();
    rows.map(|row| MetricRow { value: rounded(row.value, METRIC_DIGITS), max: rounded(row.max, METRIC_DIGITS), ..row })
}

/// The value with this number of significant digits.
pub(super) fn rounded(value: f64, digits: i32) -> f64 {
    if value == 0.0 {
        return value;
    }
    // The exponent of the last digit. Dividing by a power of ten gives the nearest number with few digits, multiplying by
    // 0.01 would not.
    let exponent = value.abs().log10().floor() as i32 + 1 - digits;
    let unit = 10_f64.powi(exponent.abs());
    if exponent < 0 { (value * unit).round() / unit } else { (value / unit).round() * unit }
}

/// A number that is written as an integer if it is one: `100` and not `100.0`.
struct Number(f64);

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        /// All smaller integers are exact.
        const EXACT: f64 = 9_007_199_254_740_992.0;
        if self.0.fract() == 0.0 && self.0.abs() < EXACT {
            serializer.serialize_i64(self.0 as i64)
        } else {
            serializer.serialize_f64(self.0)
        }
    }
}

/// A message of `/api/live`. Apply its fields in the order `reset`, `removed`, `nodes`, `metrics`, `edges`.
#[derive(Serialize, ToSchema)]
pub(crate) struct StreamMessage<'a> {
    /// The name of the state after this message, for the parameter `since`.
    position: String,
    /// The message contains everything, so the client forgets what it has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    reset: bool,
    /// Uptimes in `nodes` are those at this time.
    time: String,
    /// New and changed nodes. The message also has all their metrics, and those of their edges.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<KeyedSummary<'a>>)]
    nodes: Option<NodeList<'a>>,
    /// For each ID in the `values` of the nodes: the other fields of its metadata row.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, RowKind>)]
    rows: Option<RowKinds<'a>>,
    /// The keys of nodes that no longer exist.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removed: Vec<u32>,
    /// A column for each metric with new values. Values have three significant digits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    metrics: Vec<MetricColumn>,
    #[serde(skip_serializing_if = "EdgeColumns::is_empty")]
    edges: EdgeColumns,
}

/// One metric of several nodes.
#[derive(Serialize, ToSchema)]
struct MetricColumn {
    id: &'static str,
    label: &'static str,
    format: &'static str,
    group: &'static str,
    priority: f64,
    min: f64,
    keys: Vec<u32>,
    #[schema(value_type = Vec<Option<f64>>)]
    values: Vec<Option<Number>>,
    #[schema(value_type = Vec<f64>)]
    max: Vec<Number>,
}

impl MetricColumn {
    fn new(row: &MetricRow) -> Self {
        let MetricRow { id, label, format, group, priority, min, .. } = *row;
        Self { id, label, format, group, priority, min, keys: Vec::new(), values: Vec::new(), max: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_three_significant_digits() {
        let cases = [
            (0.0, "0"),
            (100.0, "100"),
            (0.12, "0.12"),
            (0.123_456, "0.123"),
            (12.345, "12.3"),
            (99.99, "100"),
            (187_654_144.0, "188000000"),
            (-1.2345, "-1.23"),
        ];
        for (value, want) in cases {
            assert_eq!(serde_json::to_string(&Number(rounded(value, 3))).expect("a number"), want);
        }
    }

    #[test]
    fn a_position_is_read_as_it_was_written() {
        let position = StatePosition { stream: 0x9c41, number: 17 };
        assert_eq!(position.to_string(), "00009c41.17");
        assert_eq!(position.to_string().parse::<StatePosition>().ok(), Some(position));
        for text in ["", "9c41", "x.1", "9c41.", "1.2.3"] {
            assert!(text.parse::<StatePosition>().is_err(), "{text}");
        }
    }
}
