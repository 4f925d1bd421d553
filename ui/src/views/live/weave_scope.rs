//! The messages of Weave Scope: complete summaries of added and changed nodes.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use serde::{Serialize, Serializer};
use topology::describe::summary::Summary;
use topology::view::ViewDiff;
use topology::{Cluster, HostId, Node, NodeId, Timestamp, View, ViewKind, ViewOptions};
use utoipa::ToSchema;

use super::format::{LiveMessage, ViewMessages, newly_measured};
use super::numbered::StatePosition;
use crate::http::encoding::shared_json::SharedJson;
use crate::server::metrics::MessageTrigger;
use crate::views::cache::sorted;

/// A view and what its subscribers know of it.
pub(super) struct WeaveScopeMessages {
    view: View,
    /// The cluster that the view shows.
    shown: Cluster,
    /// The cluster at the end of the last metrics interval.
    metrics_cluster: Cluster,
    /// Hash of the metrics that all subscribers have, by node. A node is missing if it cannot have metrics, or if new
    /// subscribers have newer metrics than earlier subscribers.
    sent: HashMap<NodeId, u64>,
    /// The changes of the last update.
    diff: ViewDiff,
}

impl WeaveScopeMessages {
    pub(super) fn new(kind: ViewKind, options: ViewOptions) -> Self {
        Self {
            view: View::new(kind, options),
            shown: Cluster::default(),
            metrics_cluster: Cluster::default(),
            sent: HashMap::new(),
            diff: ViewDiff::default(),
        }
    }

    /// Nodes whose metrics differ from those that subscribers have, with the hashes of the new metrics. Only checks hosts
    /// that have new measurements since the end of the last metrics interval.
    fn nodes_with_new_metrics(&self, cluster: &Cluster) -> Vec<(Arc<Node>, u64)> {
        let hosts: HashSet<&HostId> = newly_measured(&self.metrics_cluster, cluster).collect();
        if hosts.is_empty() {
            return Vec::new();
        }
        let nodes = self.view.nodes().filter(|node| node.subject.peer().is_some_and(|peer| hosts.contains(peer)));
        let moved = |node: &Arc<Node>| {
            let metrics = fingerprint(node, cluster)?;
            (self.sent.get(&node.id) != Some(&metrics)).then(|| (node.clone(), metrics))
        };
        nodes.filter_map(moved).collect()
    }
}

impl ViewMessages for WeaveScopeMessages {
    fn update(&mut self, cluster: &Cluster, trigger: MessageTrigger) -> bool {
        let mut diff = self.view.update(cluster);
        for node in diff.added.iter().chain(&diff.updated) {
            if let Some(metrics) = fingerprint(node, cluster) {
                self.sent.insert(node.id.clone(), metrics);
            }
        }
        for id in &diff.removed {
            self.sent.remove(id);
        }
        if trigger == MessageTrigger::MetricsInterval {
            for (node, metrics) in self.nodes_with_new_metrics(cluster) {
                self.sent.insert(node.id.clone(), metrics);
                diff.updated.push(node);
            }
            self.metrics_cluster = cluster.clone();
        }
        self.shown = cluster.clone();
        self.diff = diff;
        !self.diff.is_empty()
    }

    fn changes(&mut self, now: Timestamp) -> LiveMessage {
        message(&std::mem::take(&mut self.diff), false, &self.shown, now)
    }

    /// The whole view. This format has no numbers, so the position has no effect.
    fn all_since(&mut self, _: Option<StatePosition>, now: Timestamp) -> LiveMessage {
        // The snapshot may contain newer metrics than earlier subscribers have. So the hashes of all nodes with newer
        // metrics are removed. Then the next metrics message contains these nodes, and all subscribers have the same
        // values again.
        for (node, _) in self.nodes_with_new_metrics(&self.shown) {
            self.sent.remove(&node.id);
        }
        let whole = ViewDiff { added: sorted(&self.view), updated: Vec::new(), removed: Vec::new() };
        message(&whole, true, &self.shown, now)
    }
}

/// Hash of a node's metric values, without their time. `None` if the node cannot have metrics.
fn fingerprint(node: &Node, cluster: &Cluster) -> Option<u64> {
    node.subject.peer()?;
    let mut hasher = DefaultHasher::new();
    for row in Summary::metrics_of(node, cluster) {
        (row.id, row.value.to_bits(), row.max.to_bits(), row.value_empty).hash(&mut hasher);
    }
    Some(hasher.finish())
}

fn message(diff: &ViewDiff, reset: bool, cluster: &Cluster, now: Timestamp) -> LiveMessage {
    LiveMessage::WeaveScope(SharedJson::new(&ViewMessage {
        add: Summaries { nodes: &diff.added, cluster, now },
        update: Summaries { nodes: &diff.updated, cluster, now },
        remove: (!diff.removed.is_empty()).then_some(&diff.removed[..]),
        reset,
    }))
}

/// A message of `/api/topology/{t}/ws`. Empty lists are `null`.
#[derive(Serialize, ToSchema)]
pub(crate) struct ViewMessage<'a> {
    #[schema(value_type = Option<Vec<Summary>>)]
    add: Summaries<'a>,
    #[schema(value_type = Option<Vec<Summary>>)]
    update: Summaries<'a>,
    remove: Option<&'a [NodeId]>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    reset: bool,
}

/// The summaries of nodes. They are created while they are serialized, because a view can have thousands.
struct Summaries<'a> {
    nodes: &'a [Arc<Node>],
    cluster: &'a Cluster,
    now: Timestamp,
}

impl Serialize for Summaries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.nodes.is_empty() {
            return serializer.serialize_none();
        }
        serializer.collect_seq(self.nodes.iter().map(|node| Summary::of(node, self.cluster, self.now)))
    }
}
