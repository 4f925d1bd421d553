//! Nodes of the map, as the API of the peer describes them.

use std::io::{self, Write as _};

use anyhow::Result;
use api::client::LocalPeer;
use api::map::Nodes;
use serde::Serialize;
use topology::describe::summary::{ParentNode, Summary};

/// A node of the map: the summary from `/api/topology/{t}`.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub(crate) struct Node(pub(crate) Summary);

/// Reads the nodes of a view such as `containers?stopped=both`, sorted by host and name. Warns if nodes may be missing.
pub(crate) async fn read(peer: &LocalPeer, view: &str) -> Result<Vec<Node>> {
    let Nodes { nodes, incomplete, .. }: Nodes = peer.get(&format!("/api/topology/{view}")).await?;
    if let Some(reason) = incomplete {
        // The nodes are still useful if standard error is closed.
        let _ = writeln!(io::stderr(), "scope: {reason}");
    }
    let mut nodes: Vec<Node> = nodes.into_values().map(Node).collect();
    nodes.sort_by(|a, b| (a.host_name(), a.name(), &a.0.id).cmp(&(b.host_name(), b.name(), &b.0.id)));
    Ok(nodes)
}

impl Node {
    /// The name that people see.
    pub(crate) fn name(&self) -> &str {
        &self.0.label
    }

    /// Name of the node's host. Empty if the node is on no host or on several hosts.
    pub(crate) fn host_name(&self) -> &str {
        self.parent_name("hosts")
    }

    /// `HOST/NAME` or `HOST/POD/NAME`. If the node is a container, other commands accept this name.
    pub(crate) fn full_name(&self) -> String {
        let parts = [self.host_name(), self.metadata("kubernetes_pod"), self.name()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/")
    }

    /// `PROJECT/NAME` of a workload, a pod or a Service.
    pub(crate) fn name_in_project(&self) -> String {
        let projects = ["kubernetes_namespace", "swarm_stack", "compose_project"].map(|id| self.metadata(id));
        projects.into_iter().filter(|project| !project.is_empty()).chain([self.name()]).collect::<Vec<_>>().join("/")
    }

    /// Name of the node in the view `topology` that contains this node, for example the container of a process.
    pub(crate) fn parent_name(&self, topology: &str) -> &str {
        self.parent(topology).map_or("", |parent| &parent.label)
    }

    /// The value of the metadata row `id`. Empty if there is none.
    pub(crate) fn metadata(&self, id: &str) -> &str {
        self.0.metadata.iter().find(|row| row.id == id).map_or("", |row| &row.value)
    }

    /// The newest value of a metric.
    pub(crate) fn metric(&self, id: &str) -> Option<f64> {
        self.0.metrics.iter().find(|metric| metric.id == id && !metric.value_empty).map(|metric| metric.value)
    }

    fn parent(&self, topology: &str) -> Option<&ParentNode> {
        self.0.parents.iter().find(|parent| parent.topology_id == topology)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Reads a document as the client does.
    pub(crate) fn parsed<T: serde::Deserialize<'static>>(document: &Value) -> T {
        serde_json::from_str(document.to_string().leak()).expect("a valid response")
    }

    /// A container with these metadata rows. `host` is empty if it has none.
    pub(crate) fn node(label: &str, minor: &str, host: &str, rows: &[(&str, &str)]) -> Node {
        let rows = rows.iter().map(|(id, value)| json!({ "id": id, "label": "", "priority": 0, "value": value }));
        let host =
            (!host.is_empty()).then(|| json!({ "id": "12D3KooWa;<host>", "label": host, "topologyId": "hosts" }));
        Node(parsed(&json!({
            "id": "4f5e;<container>", "label": label, "labelMinor": minor, "rank": "", "shape": "",
            "metadata": Vec::from_iter(rows), "parents": Vec::from_iter(host),
        })))
    }
}
