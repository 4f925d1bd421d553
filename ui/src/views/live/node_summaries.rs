//! The nodes in the messages of `/api/live`. They are written while the message is serialized.

use std::cell::RefCell;
use std::rc::Rc;

use serde::{Serialize, Serializer};
use topology::describe::summary::CompactWriter;
use topology::{Cluster, Node, Timestamp};

/// Number of nodes whose uncompressed text is in memory at the same time. A view can have many thousands.
const NODES_AT_ONCE: usize = 256;

/// The field `nodes` of a message.
pub(super) struct NodeList<'a>(Vec<(u32, &'a Node)>, Rc<RefCell<CompactWriter<'a>>>);

/// The field `rows` of a message. It must be serialized after the nodes.
pub(super) struct RowKinds<'a>(Rc<RefCell<CompactWriter<'a>>>);

/// Both fields, for nodes with their keys. `None` without nodes.
pub(super) fn summaries<'a>(
    nodes: Vec<(u32, &'a Node)>,
    cluster: &'a Cluster,
    now: Timestamp,
) -> Option<(NodeList<'a>, RowKinds<'a>)> {
    let writer = Rc::new(RefCell::new(CompactWriter::new(cluster, now)));
    (!nodes.is_empty()).then(|| (NodeList(nodes, writer.clone()), RowKinds(writer)))
}

impl Serialize for NodeList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut writer = self.1.borrow_mut();
        serializer.collect_seq(self.0.chunks(NODES_AT_ONCE).flat_map(|nodes| writer.write(nodes)))
    }
}

impl Serialize for RowKinds<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.borrow().row_kinds().serialize(serializer)
    }
}
