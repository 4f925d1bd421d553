//! Details of one node: its summary with samples, the nodes it contains, and its connections. A node has details even
//! if the options hide it in its view, because links can lead to the node.

mod children;
pub(crate) mod connection_metrics;
mod connections;
mod edge;
mod edges;
mod ports;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::cluster::aggregates::FetchedAddresses;
use crate::describe::metadata;
use crate::describe::metric::SampleSelection;
use crate::describe::summary::Summary;
use crate::model::id::{HostId, Timestamp};
use crate::view::node::{Node, NodeId, NodeSubject};
use crate::view::{View, ViewKind, ViewOptions};

pub use connection_metrics::{ConnectionMetrics, ConnectionTraffic};
pub use edge::{EdgeDetail, EdgeNode, RelationDetail, RelationEnd};
pub use edges::{EdgeMetrics, ViewEdges};
pub use ports::OpenPort;

/// Everything the page shows about one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct Detail {
    /// The node as in its view, with samples.
    #[serde(flatten)]
    pub summary: Summary,
    /// The nodes that this node contains, by view.
    pub children: Vec<ChildTable>,
    /// Its connections, inbound and outbound.
    pub connections: Vec<ConnectionTable>,
    /// Its open ports.
    pub ports: Vec<OpenPort>,
    /// The live hosts that report [aggregates](crate::cluster::aggregates) among its connections. They know the single addresses.
    #[serde(skip)]
    pub aggregating_hosts: BTreeSet<HostId>,
}

/// A table of nodes that are inside another node. All of them belong to the same view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChildTable {
    /// Identifies the table.
    pub id: &'static str,
    /// Title that people see.
    pub label: &'static str,
    /// The nodes, ordered by label.
    pub nodes: Vec<Summary>,
    /// The view that contains these nodes.
    pub topology_id: &'static str,
    /// The table's columns. Each column shows one metadata or metric row of the nodes.
    pub columns: Vec<TableColumn>,
}

/// A column of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TableColumn {
    /// Id of a metadata or metric row.
    pub id: &'static str,
    /// Name that people see.
    pub label: &'static str,
    /// Whether the table is initially sorted by this column.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub default_sort: bool,
    /// Type of the values: `filesize`, or a type from [`crate::MetadataRow::data_type`].
    pub data_type: &'static str,
}

/// A node's connections in one direction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionTable {
    /// `incoming-connections` or `outgoing-connections`.
    pub id: &'static str,
    /// The view whose nodes are at the other end.
    pub topology_id: &'static str,
    /// `Inbound` or `Outbound`.
    pub label: &'static str,
    /// Columns of the rows' metadata.
    pub columns: Vec<TableColumn>,
    /// One row for each port and node at the other end, at most 1,000.
    pub connections: Vec<ConnectionRow>,
    /// Number of rows that were left out. These are the rows with the fewest connections, and the addresses in
    /// the rest of an aggregate.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more: usize,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// Connections with the same port and the same node at the other end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct ConnectionRow {
    /// Identifies the row.
    pub id: String,
    /// The node at the other end.
    pub node_id: NodeId,
    /// Its label.
    pub label: String,
    /// Second line of its label.
    pub label_minor: String,
    /// Values, each with its column.
    pub metadata: Vec<TableCell>,
    /// Absent if no host has seen a request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<crate::model::metrics::RequestMetrics>,
}

/// One value of a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TableCell {
    /// Id of the column.
    pub id: &'static str,
    /// The value as text.
    pub value: String,
}

pub(super) const fn column(id: &'static str, label: &'static str, data_type: &'static str) -> TableColumn {
    TableColumn { id, label, default_sort: false, data_type }
}

/// The column by which a table is initially sorted.
pub(super) const fn sort_column(id: &'static str, label: &'static str, data_type: &'static str) -> TableColumn {
    TableColumn { id, label, default_sort: true, data_type }
}

impl Detail {
    /// The details of a node at `now`. `None` if the cluster has no such node. Renders a whole view to find the node.
    #[must_use]
    pub fn of(cluster: &Cluster, kind: ViewKind, id: &NodeId, now: Timestamp) -> Option<Self> {
        Self::of_view(&View::of(cluster, kind, ViewOptions::default()), cluster, id, now, &FetchedAddresses::new())
    }

    /// Like [`Detail::of`], with an existing view of the cluster. That view must filter nothing: use
    /// [`ViewOptions::default`]. The addresses in `fetched` get rows of their own.
    #[must_use]
    pub fn of_view(
        drawn: &View,
        cluster: &Cluster,
        id: &NodeId,
        now: Timestamp,
        fetched: &FetchedAddresses,
    ) -> Option<Self> {
        let kind = drawn.kind();
        let node = drawn.node(id).cloned().or_else(|| unconnected(cluster, id))?;
        let mut summary = Summary::with(&node, cluster, now, SampleSelection::All);
        summary.tables.splice(..0, metadata::limits_table(&node.subject, cluster));
        if let NodeSubject::Collection(collection) = &node.subject {
            summary.tables.extend(metadata::collections::events_table(collection, cluster.objects(), now));
        }
        if let NodeSubject::Host { peer, .. } = &node.subject {
            summary.tables.extend(cluster.host(peer).and_then(metadata::sources_table));
        }
        if let Some(entry) =
            node.subject.peer().and_then(|peer| cluster.host(peer)).filter(|entry| entry.life.is_live())
        {
            summary.metadata.splice(..0, metadata::missing_metrics(&node.subject, entry, now));
        }
        let (ports, omitted) = ports::of(cluster, kind, id);
        summary.metadata.extend(metadata::of_certificates(&node.subject, cluster));
        summary.metadata.extend(metadata::omitted_ports(ports.len(), omitted));
        let (connections, aggregating_hosts) = connections::of(cluster, kind, id, drawn, fetched);
        Some(Self { summary, children: children::of(cluster, kind, &node, now), connections, ports, aggregating_hosts })
    }
}

/// The node for the processes of a host that run in no container. Without connections, this node is in no view, but
/// links can still lead to it.
fn unconnected(cluster: &Cluster, id: &NodeId) -> Option<Arc<Node>> {
    let NodeId::Uncontained(peer) = id else { return None };
    let entry = cluster.host(peer)?;
    let subject = NodeSubject::Pseudo { host: Some(entry.graph.host.clone()) };
    Some(Arc::new(Node { id: id.clone(), subject, adjacency: Vec::new(), life: entry.life }))
}
