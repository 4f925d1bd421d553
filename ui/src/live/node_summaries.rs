//! The nodes in the messages of `/api/live`. Most of a Weave Scope summary is the same for all nodes: the labels, priorities and types
//! of its rows. A message has these once, and each node has only its values.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use topology::summary::Summary;
use topology::{Cluster, MetadataRow, Node, NodeSubject, Timestamp, condition};

/// The fields `nodes` and `rows` of a message. Each summary is created while it is serialized, because a view can have thousands.
pub(super) struct NodeSummaries<'a> {
    /// The nodes with their keys.
    pub(super) nodes: Vec<(u32, &'a Node)>,
    pub(super) cluster: &'a Cluster,
    pub(super) now: Timestamp,
}

/// The fields of a metadata row that are the same in every node.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RowKind {
    label: &'static str,
    priority: f64,
    data_type: &'static str,
    truncate: u8,
}

type RowKinds = BTreeMap<&'static str, RowKind>;

#[derive(Serialize)]
struct KeyedSummary<'a> {
    key: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    created: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    troubles: Vec<&'static str>,
    #[serde(flatten)]
    summary: Summary,
    #[serde(serialize_with = "values_by_id", skip_serializing_if = "Vec::is_empty")]
    values: Vec<MetadataRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<&'a BTreeMap<String, String>>,
}

impl<'a> NodeSummaries<'a> {
    fn summary(&self, key: u32, node: &'a Node) -> KeyedSummary<'a> {
        let mut summary = Summary::compact(node, self.cluster, self.now);
        let mut values = std::mem::take(&mut summary.metadata);
        // This is the default tag, and many containers have it.
        values.retain(|row| row.id != "docker_image_tag" || row.value != "latest");
        let labels = match &node.subject {
            NodeSubject::Container { container, .. } if !container.labels.is_empty() => Some(&container.labels),
            _ => None,
        };
        let created = condition::created_at(&node.subject, self.cluster).map(|at| at.to_string());
        KeyedSummary { key, created, troubles: condition::troubles(&node.subject).collect(), summary, values, labels }
    }
}

impl Serialize for NodeSummaries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(None)?;
        if !self.nodes.is_empty() {
            let list = NodeList { summaries: self, kinds: RefCell::default() };
            fields.serialize_entry("nodes", &list)?;
            fields.serialize_entry("rows", &list.kinds.into_inner())?;
        }
        fields.end()
    }
}

/// Serializes the nodes, and collects the kinds of their rows.
struct NodeList<'a> {
    summaries: &'a NodeSummaries<'a>,
    kinds: RefCell<RowKinds>,
}

impl Serialize for NodeList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut kinds = self.kinds.borrow_mut();
        let summaries = self.summaries.nodes.iter().map(|(key, node)| self.summaries.summary(*key, node));
        serializer.collect_seq(summaries.inspect(|summary| {
            for &MetadataRow { id, label, priority, data_type, truncate, .. } in &summary.values {
                kinds.entry(id).or_insert(RowKind { label, priority, data_type, truncate });
            }
        }))
    }
}

fn values_by_id<S: Serializer>(rows: &[MetadataRow], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(rows.iter().map(|row| (row.id, &row.value)))
}
