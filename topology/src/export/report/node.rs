//! One node of the report, and its JSON form.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::host_id;
use crate::cluster::{Cluster, HostEntry};
use crate::describe::metadata::{self, MetadataRow};
use crate::describe::metric::{self, MetricRow, SampleSelection};
use crate::model::id::Timestamp;
use crate::model::liveness::HostLiveness;
use crate::view::node::{Node, NodeId, NodeSubject};

/// The values that are lists. Weave Scope has them in `sets`, and all others in `latest`.
pub(super) const SETS: [&str; 5] = [
    "docker_container_ips",
    "docker_container_ips_with_scopes",
    "docker_container_networks",
    "docker_container_ports",
    "local_networks",
];

/// A node of a topology. Empty values are left out.
pub(super) struct ReportNode {
    pub(super) id: String,
    pub(super) topology: &'static str,
    /// Values that have a template.
    pub(super) rows: Vec<MetadataRow>,
    /// Other values, by name.
    pub(super) latest: Vec<(String, String)>,
    pub(super) metrics: Vec<MetricRow>,
    /// The id of its parent in each topology.
    pub(super) parents: BTreeMap<&'static str, [String; 1]>,
    pub(super) adjacency: BTreeSet<String>,
    /// Liveness of its host.
    pub(super) life: HostLiveness,
}

impl ReportNode {
    pub(super) fn new(id: String, topology: &'static str, life: HostLiveness) -> Self {
        Self {
            id,
            topology,
            rows: Default::default(),
            latest: Default::default(),
            metrics: Vec::new(),
            parents: Default::default(),
            adjacency: Default::default(),
            life,
        }
    }

    /// A node whose parent is a host.
    pub(super) fn on_host(id: String, topology: &'static str, entry: &HostEntry) -> Self {
        let mut node = Self::new(id, topology, entry.life);
        let host = host_id(&entry.graph.peer);
        node.set("host_node_id", &host);
        node.parents.insert("host", [host]);
        node
    }

    /// A host, container or process with its rows and metrics.
    pub(super) fn of(
        id: NodeId,
        subject: NodeSubject,
        topology: &'static str,
        entry: &HostEntry,
        cluster: &Cluster,
        now: Timestamp,
    ) -> Self {
        let mut node = Self::on_host(id.to_string(), topology, entry);
        let shown = Node { id, subject, adjacency: Vec::new(), life: entry.life };
        node.rows = metadata::rows(&shown, cluster, now);
        metadata::weave_scope::extend_rows(&mut node.rows, &shown);
        node.metrics = metric::rows(&shown.subject, cluster, SampleSelection::All);
        node
    }

    pub(super) fn set(&mut self, name: impl Into<String>, value: impl std::fmt::Display) {
        self.latest.push((name.into(), value.to_string()));
    }

    pub(super) fn to_json(&self, now: Timestamp) -> Value {
        let mut latest = Map::new();
        let mut sets = Map::new();
        let timestamp = now.to_string();
        let rows = self.rows.iter().map(|row| (row.id, &row.value));
        let values = rows.chain(self.latest.iter().map(|(name, value)| (name.as_str(), value)));
        for (name, value) in values.filter(|(_, value)| !value.is_empty()) {
            if SETS.contains(&name) {
                sets.insert(name.to_owned(), value.split(", ").collect());
            } else {
                latest.insert(name.to_owned(), json!({ "timestamp": timestamp, "value": value }));
            }
        }
        let metric =
            |row: &MetricRow| (row.id.to_owned(), json!({ "samples": row.samples, "min": row.min, "max": row.max }));
        let mut node = json!({ "id": self.id, "topology": self.topology, "parents": self.parents });
        node["latest"] = latest.into();
        node["sets"] = sets.into();
        node["metrics"] = Value::Object(self.metrics.iter().map(metric).collect());
        if !self.adjacency.is_empty() {
            node["adjacency"] = json!(self.adjacency);
        }
        if let Some(stale) = self.life.stale() {
            node["stale"] = json!(stale);
        }
        node
    }
}
