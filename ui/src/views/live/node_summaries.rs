//! The nodes in the messages of `/api/live`.

use std::cell::RefCell;

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use topology::describe::summary::CompactWriter;
use topology::{Cluster, Node, Timestamp};

/// Number of nodes whose uncompressed text is in memory at the same time. A view can have many thousands.
const NODES_AT_ONCE: usize = 256;

/// The fields `nodes` and `rows` of a message.
pub(super) struct NodeSummaries<'a> {
    /// The nodes with their keys.
    pub(super) nodes: Vec<(u32, &'a Node)>,
    pub(super) cluster: &'a Cluster,
    pub(super) now: Timestamp,
}

impl Serialize for NodeSummaries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(None)?;
        if !self.nodes.is_empty() {
            let list =
                NodeList { nodes: &self.nodes, writer: RefCell::new(CompactWriter::new(self.cluster, self.now)) };
            fields.serialize_entry("nodes", &list)?;
            fields.serialize_entry("rows", &list.writer.into_inner().into_row_kinds())?;
        }
        fields.end()
    }
}

struct NodeList<'a> {
    nodes: &'a [(u32, &'a Node)],
    writer: RefCell<CompactWriter<'a>>,
}

impl Serialize for NodeList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut writer = self.writer.borrow_mut();
        serializer.collect_seq(self.nodes.chunks(NODES_AT_ONCE).flat_map(|nodes| writer.write(nodes)))
    }
}
