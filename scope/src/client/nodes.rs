//! Nodes of the map, as the API of the peer describes them.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use anyhow::Result;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::client::local_peer::LocalPeer;

/// A node of the map: the summary from `/api/topology/{t}`.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(transparent)]
pub(crate) struct Node(pub(crate) Value);

#[derive(Deserialize)]
struct View {
    nodes: BTreeMap<String, Node>,
    /// Why a search may have missed nodes.
    incomplete: Option<String>,
}

/// Reads the nodes of a view such as `containers?stopped=both`, sorted by host and name. Warns if nodes may be missing.
pub(crate) async fn read(peer: &LocalPeer, view: &str) -> Result<Vec<Node>> {
    let View { nodes, incomplete } = peer.get(&format!("/api/topology/{view}")).await?;
    if let Some(reason) = incomplete {
        // The nodes are still useful if standard error is closed.
        let _ = writeln!(io::stderr(), "scope: {reason}");
    }
    let mut nodes: Vec<Node> = nodes.into_values().collect();
    nodes.sort_by(|a, b| (a.host_name(), a.name(), a.id()).cmp(&(b.host_name(), b.name(), b.id())));
    Ok(nodes)
}

impl Node {
    pub(crate) fn id(&self) -> &str {
        self.text("id")
    }

    /// The name that people see.
    pub(crate) fn name(&self) -> &str {
        self.text("label")
    }

    /// The second line of the label.
    pub(crate) fn minor(&self) -> &str {
        self.text("labelMinor")
    }

    /// Name of the node's host. Empty if the node is on no host or on several hosts.
    pub(crate) fn host_name(&self) -> &str {
        self.parent("hosts").map_or("", |host| host["label"].as_str().unwrap_or_default())
    }

    /// Peer ID of the node's host.
    pub(crate) fn host(&self) -> Option<&str> {
        self.parent("hosts")?["id"].as_str()?.strip_suffix(";<host>")
    }

    /// Name of the node in the view `topology` that contains this node, for example the container of a process.
    pub(crate) fn parent_name(&self, topology: &str) -> &str {
        self.parent(topology).map_or("", |parent| parent["label"].as_str().unwrap_or_default())
    }

    /// The value of the metadata row `id`. Empty if there is none.
    pub(crate) fn metadata(&self, id: &str) -> &str {
        self.list("metadata")
            .iter()
            .find(|row| row["id"] == id)
            .map_or("", |row| row["value"].as_str().unwrap_or_default())
    }

    /// The newest value of a metric.
    pub(crate) fn metric(&self, id: &str) -> Option<f64> {
        let metric = self.list("metrics").iter().find(|metric| metric["id"] == id)?;
        if metric["valueEmpty"] == true { None } else { metric["value"].as_f64() }
    }

    /// Whether the node is something outside the cluster, or stands for processes without a container.
    pub(crate) fn is_pseudo(&self) -> bool {
        self.0["pseudo"] == true
    }

    /// Whether the node's host does not answer.
    pub(crate) fn is_stale(&self) -> bool {
        self.0["stale"].is_object()
    }

    fn parent(&self, topology: &str) -> Option<&Value> {
        self.list("parents").iter().find(|parent| parent["topologyId"] == topology)
    }

    fn list(&self, field: &str) -> &[Value] {
        self.0[field].as_array().map_or(&[], Vec::as_slice)
    }

    fn text(&self, field: &str) -> &str {
        self.0[field].as_str().unwrap_or_default()
    }
}
