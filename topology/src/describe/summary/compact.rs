//! Summaries for the stream of `/api/live`. Most of a Weave Scope summary is the same for all nodes: the labels, priorities and types
//! of its rows. A message has these once, and each node has only its values.
//!
//! The JSON is written here and not in `ui`, because this crate is compiled for speed. A whole view has megabytes of it.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};
use utoipa::ToSchema;

use super::Summary;
use crate::cluster::Cluster;
use crate::describe::metadata::MetadataRow;
use crate::model::id::Timestamp;
use crate::view::condition;
use crate::view::node::{Node, NodeSubject};

/// Number of nodes that one thread writes at a time.
const CHUNK_NODES: usize = 16;

/// Writes the nodes of one message, and collects the kinds of their rows.
#[derive(Debug)]
pub struct CompactWriter<'a> {
    cluster: &'a Cluster,
    now: Timestamp,
    /// There are about twenty kinds, so a list is faster than a map.
    kinds: Vec<(&'static str, RowKind)>,
}

/// The fields of a metadata row that are the same in every node.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RowKind {
    label: &'static str,
    priority: f64,
    data_type: &'static str,
    truncate: u8,
}

/// A node in the stream of `/api/live`.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeyedSummary<'a> {
    /// The number of the node in this stream.
    key: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    created: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    troubles: Vec<&'static str>,
    #[serde(flatten)]
    summary: Summary,
    #[serde(serialize_with = "values_by_id", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = BTreeMap<String, String>)]
    values: Vec<MetadataRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<&'a BTreeMap<String, String>>,
}

impl<'a> CompactWriter<'a> {
    /// A writer for nodes of `cluster`. Ages are those at `now`.
    #[must_use]
    pub fn new(cluster: &'a Cluster, now: Timestamp) -> Self {
        Self { cluster, now, kinds: Vec::new() }
    }

    /// The JSON of each node. The numbers are the keys of the nodes in the stream.
    pub fn write(&mut self, nodes: &[(u32, &Node)]) -> Vec<Box<RawValue>> {
        let cluster = self.cluster;
        let now = self.now;
        let write_chunk = |nodes: &[(u32, &Node)]| {
            let mut writer = Self::new(cluster, now);
            (nodes.iter().map(|(key, node)| writer.write_node(*key, node)).collect::<Vec<_>>(), writer.kinds)
        };
        let mut texts = Vec::with_capacity(nodes.len());
        for (of_chunk, kinds) in cluster.threads().map(nodes.chunks(CHUNK_NODES).collect(), write_chunk) {
            texts.extend(of_chunk);
            kinds.into_iter().for_each(|(id, kind)| self.add_kind(id, kind));
        }
        texts
    }

    fn write_node(&mut self, key: u32, node: &Node) -> Box<RawValue> {
        let mut summary = Summary::compact(node, self.cluster, self.now);
        let mut values = std::mem::take(&mut summary.metadata);
        // This is the default tag, and many containers have it.
        values.retain(|row| row.id != "docker_image_tag" || row.value != "latest");
        for &MetadataRow { id, label, priority, data_type, truncate, .. } in &values {
            self.add_kind(id, RowKind { label, priority, data_type, truncate });
        }
        let labels = match &node.subject {
            NodeSubject::Container { container, .. } if !container.labels.is_empty() => Some(&container.labels),
            _ => None,
        };
        let created = condition::created_at(&node.subject, self.cluster).map(|at| at.to_string());
        let troubles = condition::troubles(&node.subject).collect();
        to_raw_value(&KeyedSummary { key, created, troubles, summary, values, labels })
            .expect("plain data with string keys can be serialized")
    }

    fn add_kind(&mut self, id: &'static str, kind: RowKind) {
        if self.kinds.iter().all(|(known, _)| *known != id) {
            self.kinds.push((id, kind));
        }
    }

    /// The kinds of all rows that were written, by their ids.
    #[must_use]
    pub fn row_kinds(&self) -> BTreeMap<&'static str, &RowKind> {
        self.kinds.iter().map(|(id, kind)| (*id, kind)).collect()
    }
}

fn values_by_id<S: Serializer>(rows: &[MetadataRow], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(rows.iter().map(|row| (row.id, &row.value)))
}
