//! The report: all facts of the cluster as one JSON document, for scripts and bug reports. It has the structure of Weave
//! Scope's report.
//!
//! In Weave Scope, the topology `Endpoint` had one node for each end of each connection. Here, `Endpoint` has one node
//! for each listener and each flow, because no fact describes a single connection. The entries `Namespace`,
//! `RemoteName` and `Services` do not exist in Weave Scope.

use std::collections::BTreeMap;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::cluster::{Cluster, HostEntry};
use crate::detail::connection_metrics::{self, ConnectionMetrics};
use crate::fact::{Direction, Flow, FlowOwner};
use crate::id::{HostId, Timestamp};
use crate::key::FactKey;
use crate::liveness::HostLiveness;
use crate::metadata;
use crate::metric::{self, SampleSelection};
use crate::node::{Node, NodeId, NodeSubject};
use crate::sums;

/// The fixed description of a topology.
struct ReportTopology {
    shape: &'static str,
    label: &'static str,
    plural: &'static str,
}

const ENDPOINT: ReportTopology = ReportTopology { shape: "", label: "", plural: "" };
const PROCESS: ReportTopology = ReportTopology { shape: "square", label: "process", plural: "processes" };
const CONTAINER: ReportTopology = ReportTopology { shape: "hexagon", label: "container", plural: "containers" };
const IMAGE: ReportTopology = ReportTopology { shape: "hexagon", label: "image", plural: "images" };
const NAMESPACE: ReportTopology =
    ReportTopology { shape: "", label: "network namespace", plural: "network namespaces" };
const REMOTE_NAME: ReportTopology = ReportTopology { shape: "", label: "remote name", plural: "remote names" };
const HOST: ReportTopology = ReportTopology { shape: "circle", label: "host", plural: "hosts" };

/// The report of the whole cluster at `now`. The report can have many megabytes, so each node is created only when it
/// is serialized.
#[must_use]
pub fn report(cluster: Cluster, now: Timestamp) -> impl Serialize {
    Report { cluster, now }
}

struct Report {
    cluster: Cluster,
    now: Timestamp,
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let topologies: [(&str, ReportTopology, TakeNodes); 7] = [
            ("Endpoint", ENDPOINT, take_endpoints),
            ("Process", PROCESS, take_processes),
            ("Container", CONTAINER, take_containers),
            ("ContainerImage", IMAGE, take_images),
            ("Host", HOST, take_hosts),
            ("Namespace", NAMESPACE, take_namespaces),
            ("RemoteName", REMOTE_NAME, take_names),
        ];
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("TS", &self.now.to_string())?;
        map.serialize_entry("ID", &self.cluster.version().to_string())?;
        for (name, ReportTopology { shape, label, plural }, take) in topologies {
            let nodes = ReportNodes { report: self, take };
            map.serialize_entry(name, &SerializedTopology { shape, label, label_plural: plural, nodes })?;
        }
        map.serialize_entry("Services", &services(&self.cluster))?;
        map.serialize_entry("Plugins", &[(); 0])?;
        map.end()
    }
}

#[derive(Serialize)]
struct SerializedTopology<'a> {
    shape: &'a str,
    label: &'a str,
    label_plural: &'a str,
    nodes: ReportNodes<'a>,
}

/// Calls a function for each node of a topology.
type TakeNodes = fn(&Cluster, Timestamp, &mut dyn FnMut(ReportNode<'_>));

/// The nodes of a topology by id.
struct ReportNodes<'a> {
    report: &'a Report,
    take: TakeNodes,
}

impl Serialize for ReportNodes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Report { cluster, now } = self.report;
        let mut map = serializer.serialize_map(None)?;
        let mut result = Ok(());
        (self.take)(cluster, *now, &mut |node| {
            if result.is_ok() {
                result = map.serialize_entry(&node.id, &node.to_json(*now));
            }
        });
        result?;
        map.end()
    }
}

/// A node of a topology. Rows without a value are left out.
struct ReportNode<'a> {
    id: String,
    topology: &'a str,
    latest: Vec<(String, String)>,
    parents: Value,
    metrics: Value,
    /// Liveness of its host.
    life: HostLiveness,
}

impl ReportNode<'_> {
    fn to_json(&self, now: Timestamp) -> Value {
        let value = |value: &str| json!({ "timestamp": now.to_string(), "value": value });
        let latest = self.latest.iter().filter(|(_, text)| !text.is_empty());
        let latest: Map<String, Value> = latest.map(|(name, text)| (name.clone(), value(text))).collect();
        let mut node = json!({
            "id": self.id,
            "topology": self.topology,
            "latest": latest,
            "parents": self.parents,
            "metrics": self.metrics,
        });
        if let Some(stale) = self.life.stale() {
            node["stale"] = json!(stale);
        }
        node
    }
}

fn rows(node: &Node, cluster: &Cluster, now: Timestamp) -> Vec<(String, String)> {
    metadata::rows(node, cluster, now).into_iter().map(|row| (row.id.to_owned(), row.value)).collect()
}

fn metrics(node: &Node, cluster: &Cluster) -> Value {
    let metric = |row: metric::MetricRow| {
        let value = json!({ "samples": row.samples, "min": row.min, "max": row.max });
        (row.id.to_owned(), value)
    };
    Value::Object(metric::rows(&node.subject, cluster, SampleSelection::All).into_iter().map(metric).collect())
}

fn node(id: NodeId, subject: NodeSubject, life: HostLiveness) -> Node {
    Node { id, subject, adjacency: Vec::new(), life }
}

fn host_id(peer: &HostId) -> String {
    NodeId::Host(peer.clone()).to_string()
}

fn take_hosts(cluster: &Cluster, now: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    for (peer, entry) in cluster.hosts() {
        let subject = NodeSubject::Host { peer: peer.clone(), host: entry.graph.host.clone() };
        let node = node(NodeId::Host(peer.clone()), subject, entry.life);
        let (latest, metrics) = (rows(&node, cluster, now), metrics(&node, cluster));
        put(ReportNode { id: host_id(peer), topology: "host", latest, parents: json!({}), metrics, life: entry.life });
    }
}

fn take_processes(cluster: &Cluster, now: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    let hosts = cluster.hosts();
    let processes =
        hosts.flat_map(|(peer, entry)| entry.graph.processes.values().map(move |process| (peer, entry, process)));
    for (peer, entry, process) in processes {
        let graph = &entry.graph;
        let subject = NodeSubject::Process {
            peer: peer.clone(),
            host: graph.host.clone(),
            process: process.clone(),
            container: None,
        };
        let node = node(NodeId::Process(peer.clone(), process.id.pid), subject, entry.life);
        let mut latest = rows(&node, cluster, now);
        latest.push(("name".into(), process.name.clone()));
        let container = process.container.iter().map(|id| NodeId::Container(id.clone()).to_string());
        let parents = json!({ "host": [host_id(peer)], "container": container.collect::<Vec<_>>() });
        let metrics = metrics(&node, cluster);
        put(ReportNode { id: node.id.to_string(), topology: "process", latest, parents, metrics, life: entry.life });
    }
}

fn take_containers(cluster: &Cluster, now: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    let hosts = cluster.hosts();
    let containers =
        hosts.flat_map(|(peer, entry)| entry.graph.containers.values().map(move |container| (peer, entry, container)));
    for (peer, entry, container) in containers {
        let graph = &entry.graph;
        let subject =
            NodeSubject::Container { peer: peer.clone(), host: graph.host.clone(), container: container.clone() };
        let node = node(NodeId::Container(container.id.clone()), subject, entry.life);
        let mut latest = rows(&node, cluster, now);
        latest.push(("docker_container_name".into(), container.name.clone()));
        latest.push(("docker_container_hostname".into(), container.hostname.clone()));
        latest.push(("docker_container_state".into(), metadata::state(container.state).into()));
        latest.push(("docker_container_network_mode".into(), container.network_mode.clone()));
        let labels = container.labels.iter().map(|(name, value)| (format!("docker_label_{name}"), value.clone()));
        latest.extend(labels);
        let image = container.image_id.iter().map(|id| NodeId::Image(id.clone()).to_string());
        let parents = json!({ "host": [host_id(peer)], "container_image": image.collect::<Vec<_>>() });
        let metrics = metrics(&node, cluster);
        put(ReportNode { id: node.id.to_string(), topology: "container", latest, parents, metrics, life: entry.life });
    }
}

fn take_images(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    let hosts = cluster.hosts();
    let images =
        hosts.flat_map(|(peer, entry)| entry.graph.images.values().map(move |image| (&image.id, (peer, entry, image))));
    // Several hosts can have the same image. The report has one node for this image.
    let images: BTreeMap<_, _> = images.collect();
    for (peer, entry, image) in images.into_values() {
        let labels = image.labels.iter().map(|(name, value)| (format!("docker_image_label_{name}"), value.clone()));
        let latest = [
            ("docker_image_id".to_owned(), image.id.to_string()),
            ("docker_image_name".to_owned(), metadata::join(&image.tags)),
            ("docker_image_size".to_owned(), image.size_bytes.to_string()),
        ];
        let id = NodeId::Image(image.id.clone()).to_string();
        let (latest, parents) = (latest.into_iter().chain(labels).collect(), json!({ "host": [host_id(peer)] }));
        put(ReportNode { id, topology: "container_image", latest, parents, metrics: json!({}), life: entry.life });
    }
}

fn take_endpoints(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    cluster.hosts().for_each(|(peer, entry)| take_endpoints_of(peer, entry, put));
}

fn take_endpoints_of(peer: &HostId, entry: &HostEntry, put: &mut dyn FnMut(ReportNode<'_>)) {
    for listener in entry.graph.listeners.values() {
        let pids = metadata::join(listener.owners.iter().map(|owner| owner.pid));
        let latest = [
            ("pid".to_owned(), pids),
            ("host_node_id".to_owned(), host_id(peer)),
            ("protocol".to_owned(), listener.key.protocol.as_str().to_owned()),
            ("address".to_owned(), listener.key.address.to_string()),
            ("port".to_owned(), listener.key.port.to_string()),
        ];
        let id = format!("{peer};{}", FactKey::Listener(listener.key));
        put(endpoint(id, latest.into(), entry.life));
    }
    for flow in entry.graph.flows.values() {
        let id = format!("{peer};{}", FactKey::Flow(flow.key));
        put(endpoint(id, flow_rows(peer, entry, flow), entry.life));
    }
}

/// The rows of a flow. Bytes sent and received are those of the flow's owner.
fn flow_rows(peer: &HostId, entry: &HostEntry, flow: &Flow) -> Vec<(String, String)> {
    fn text<V: ToString>(value: Option<V>) -> String {
        value.map(|value| value.to_string()).unwrap_or_default()
    }
    let pid = match flow.key.owner {
        FlowOwner::Process(id) => Some(id.pid),
        FlowOwner::Netns(_) => None,
    };
    let direction = match flow.key.direction {
        Direction::Incoming => "incoming",
        Direction::Outgoing => "outgoing",
    };
    let remote = flow.key.remote;
    let remote = if sums::is_sum(remote) { sums::OTHER_ADDRESSES.to_owned() } else { remote.to_string() };
    let told = ConnectionMetrics::of_flow(entry, flow);
    let rows = [
        ("pid", text(pid)),
        ("host_node_id", host_id(peer)),
        ("direction", direction.to_owned()),
        ("protocol", flow.key.protocol.as_str().to_owned()),
        ("remote", remote),
        ("port", flow.key.port.to_string()),
        ("via", text(flow.via)),
        ("masquerade", text(flow.masquerade)),
        ("network_namespace", flow.netns.0.to_string()),
        ("conn_count", text(told.open)),
        ("conn_opened", text(told.opened)),
        ("bytes_sent_per_second", text(told.sent)),
        ("bytes_received_per_second", text(told.received)),
        ("rtt_micros", text(told.rtt_micros)),
        ("retransmits", text(told.retransmits)),
        ("first_seen", text(connection_metrics::first_seen(entry, flow))),
        ("last_seen", text(connection_metrics::last_seen(entry, flow))),
        ("seen_by", metadata::join(flow.evidence.names())),
    ];
    rows.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The network namespaces of all hosts, except each host's own.
fn take_namespaces(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    let hosts = cluster.hosts();
    let namespaces =
        hosts.flat_map(|(peer, entry)| entry.graph.namespaces.values().map(move |namespace| (peer, entry, namespace)));
    for (peer, entry, namespace) in namespaces {
        let networks = namespace.networks.iter().map(|net| format!("{}/{}", net.address, net.prefix));
        let latest = vec![
            ("network_namespace".to_owned(), namespace.netns.0.to_string()),
            ("host_node_id".to_owned(), host_id(peer)),
            ("local_networks".to_owned(), metadata::join(networks)),
        ];
        let id = format!("{peer};{}", FactKey::Namespace(namespace.netns));
        put(ReportNode { id, topology: "namespace", latest, parents: json!({}), metrics: json!({}), life: entry.life });
    }
}

/// The DNS names that each host knows for the remote addresses of its flows.
fn take_names(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode<'_>)) {
    let hosts = cluster.hosts();
    let names = hosts.flat_map(|(peer, entry)| entry.graph.names.values().map(move |name| (peer, entry, name)));
    for (peer, entry, name) in names {
        let latest = vec![
            ("address".to_owned(), name.address.to_string()),
            ("host_node_id".to_owned(), host_id(peer)),
            ("names".to_owned(), metadata::join(&name.names)),
            ("reverse".to_owned(), name.reverse.clone().unwrap_or_default()),
        ];
        let id = format!("{peer};{}", FactKey::RemoteName(name.address));
        put(ReportNode {
            id,
            topology: "remote_name",
            latest,
            parents: json!({}),
            metrics: json!({}),
            life: entry.life,
        });
    }
}

/// The rules for known services, by host. Hosts without rules are left out.
fn services(cluster: &Cluster) -> Value {
    let rules = cluster.hosts().filter(|(_, entry)| !entry.graph.services.is_empty());
    Value::Object(rules.map(|(peer, entry)| (host_id(peer), json!(*entry.graph.services))).collect())
}

fn endpoint(id: String, latest: Vec<(String, String)>, life: HostLiveness) -> ReportNode<'static> {
    ReportNode { id, topology: "endpoint", latest, parents: json!({}), metrics: json!({}), life }
}
