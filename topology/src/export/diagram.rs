//! Diagrams: a view as a flowchart of Mermaid. People keep the text in a repository and compare it.
//!
//! The text changes only if the structure changes. So a diagram contains no ids, pids, metrics, times, states or numbers of replicas.
//! Nodes with the same stable name become one node, and everything is sorted by name. An edge that fades out counts like any other.
//! An edge from a node to itself is left out, because most of these are health checks that come and go.

mod mermaid;
mod names;
mod ports;

use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashMap;

use crate::cluster::Cluster;
use crate::model::fact::Dialled;
use crate::search::SearchResult;
use crate::view::node::NodeId;
use crate::view::{Projection, View, ViewKind};
use names::{IdSource, NodeName, Shape};
use ports::Ports;

/// Maximum number of nodes in a diagram, after replicas have become one node.
pub const NODES_MAX: usize = 2000;

/// Maximum number of edges in a diagram.
pub const EDGES_MAX: usize = 5000;

/// The boxes around the nodes of a diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grouping {
    /// One box for each Compose project, Swarm stack or Kubernetes namespace.
    Project,
    /// One box for each host. A service has a node on each of its hosts.
    Host,
    /// No boxes.
    None,
}

/// Why a view is too large for a diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiagramTooLarge {
    /// It has more than [`NODES_MAX`] nodes.
    #[error("the diagram has {0} nodes, but the limit is {NODES_MAX}; select a part of the map with a search")]
    Nodes(usize),
    /// It has more than [`EDGES_MAX`] edges.
    #[error("the diagram has {0} edges, but the limit is {EDGES_MAX}; select a part of the map with a search")]
    Edges(usize),
}

/// The structure of a view. Its texts contain only printable characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagram {
    kind: ViewKind,
    /// Sorted by name.
    groups: Vec<Group>,
    /// Sorted by group and name. Nodes without a group come first.
    nodes: Vec<Node>,
    /// Sorted by client and server.
    edges: Vec<Edge>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Group {
    id: String,
    label: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Node {
    id: String,
    /// Index in [`Diagram::groups`].
    group: Option<usize>,
    label: String,
    /// The second line. It can be empty.
    detail: String,
    shape: Shape,
}

/// The ends are indexes in [`Diagram::nodes`]. They differ.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Edge {
    client: usize,
    server: usize,
    /// For example `80, 443, 53/udp`.
    ports: String,
}

impl Diagram {
    /// The diagram of a view, or of those nodes that a search has `found`. `view` must show `cluster`.
    ///
    /// # Errors
    /// [`DiagramTooLarge`] if it has too many nodes or edges.
    pub fn of(
        view: &View,
        cluster: &Cluster,
        found: Option<&SearchResult>,
        grouping: Grouping,
    ) -> Result<Self, DiagramTooLarge> {
        let mut members: BTreeMap<NodeName, Vec<&NodeId>> = BTreeMap::new();
        for node in view.nodes().filter(|node| found.is_none_or(|found| found.matches.contains_key(&node.id))) {
            members.entry(NodeName::of(node, grouping)).or_default().push(&node.id);
        }
        if members.len() > NODES_MAX {
            return Err(DiagramTooLarge::Nodes(members.len()));
        }
        let indexes = members.values().enumerate().flat_map(|(index, ids)| ids.iter().map(move |id| (*id, index)));
        let edges = edges(view.kind(), cluster, &indexes.collect())?;
        let (groups, nodes) = groups_and_nodes(members.into_keys().collect());
        Ok(Self { kind: view.kind(), groups, nodes, edges })
    }

    /// Number of nodes.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// The diagram in the language of Mermaid. It ends with a line break.
    #[must_use]
    pub fn text(&self) -> String {
        mermaid::lines(self).join("\n") + "\n"
    }

    fn title(&self) -> String {
        format!("Map of {}", self.kind.id().replace('-', " "))
    }

    /// The nodes of a group, or those without a group.
    fn nodes_in(&self, group: Option<usize>) -> &[Node] {
        let start = self.nodes.partition_point(|node| node.group < group);
        &self.nodes[start..self.nodes.partition_point(|node| node.group <= group)]
    }
}

/// Gives ids to sorted names.
fn groups_and_nodes(names: Vec<NodeName>) -> (Vec<Group>, Vec<Node>) {
    let mut ids = IdSource::default();
    let labels: BTreeSet<&String> = names.iter().map(|name| &name.group).filter(|group| !group.is_empty()).collect();
    let groups: Vec<Group> =
        labels.into_iter().map(|label| Group { id: ids.next(&["g", label]), label: label.clone() }).collect();
    let node = |NodeName { group, label, detail, shape }| Node {
        id: ids.next(&["n", &group, &label, &detail]),
        group: groups.binary_search_by(|other| other.label.cmp(&group)).ok(),
        label,
        detail,
        shape,
    };
    let nodes = names.into_iter().map(node).collect();
    (groups, nodes)
}

/// The edges between the nodes in `indexes`. Reads the edges of all hosts once.
fn edges(kind: ViewKind, cluster: &Cluster, indexes: &HashMap<&NodeId, usize>) -> Result<Vec<Edge>, DiagramTooLarge> {
    let ids = Projection::new(kind, cluster);
    let index = |id: Option<NodeId>| indexes.get(&id?).copied();
    let mut ports: BTreeMap<(usize, usize), Ports> = BTreeMap::new();
    for (flow, edge) in cluster.hosts().flat_map(|(_, host)| host.flows_with_edges()) {
        let Some(edge) = edge else { continue };
        let Some(client) = index(ids.client(&edge.client)) else { continue };
        for endpoint in std::iter::once(&edge.server).chain(&edge.servers) {
            if let Some(server) =
                index(ids.server(endpoint, edge.server_socket.1, Dialled::of(flow))).filter(|server| *server != client)
            {
                ports.entry((client, server)).or_default().add(edge);
            }
        }
    }
    if ports.len() > EDGES_MAX {
        return Err(DiagramTooLarge::Edges(ports.len()));
    }
    Ok(ports.into_iter().map(|((client, server), ports)| Edge { client, server, ports: ports.text() }).collect())
}
