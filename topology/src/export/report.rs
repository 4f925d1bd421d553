//! The report: all facts of the cluster as one JSON document, for scripts and bug reports. It has the structure of Weave
//! Scope's report.
//!
//! In Weave Scope, the topology `Endpoint` had one node for each end of each connection. Here, `Endpoint` has one node
//! for each listener and each flow, because no fact describes a single connection. The entries `Namespace`,
//! `RemoteName` and `Services` do not exist in Weave Scope.

mod endpoints;
mod node;
mod templates;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::describe::metadata::{self, weave_scope};
use crate::model::id::{HostId, Timestamp};
use crate::model::image_name::{image_name, image_tag};
use crate::model::key::FactKey;
use crate::view::node::{NodeId, NodeSubject};
use node::ReportNode;
use templates::Templates;

/// The period that a report of Weave Scope covers, in nanoseconds.
const WINDOW_NANOS: u64 = 15_000_000_000;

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
            ("Endpoint", ENDPOINT, endpoints::take),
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
            let templates = &RefCell::new(Templates::of(name));
            let nodes = ReportNodes { report: self, take, templates };
            map.serialize_entry(name, &SerializedTopology { shape, label, label_plural: plural, nodes, templates })?;
        }
        map.serialize_entry("DNS", &dns(&self.cluster))?;
        map.serialize_entry("Window", &WINDOW_NANOS)?;
        map.serialize_entry("Shortcut", &false)?;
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
    /// Must come after `nodes`, because serializing the nodes fills it.
    #[serde(flatten)]
    templates: &'a RefCell<Templates>,
}

/// Calls a function for each node of a topology.
type TakeNodes = fn(&Cluster, Timestamp, &mut dyn FnMut(ReportNode));

/// The nodes of a topology by id.
struct ReportNodes<'a> {
    report: &'a Report,
    take: TakeNodes,
    templates: &'a RefCell<Templates>,
}

impl Serialize for ReportNodes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Report { cluster, now } = self.report;
        let mut map = serializer.serialize_map(None)?;
        let mut result = Ok(());
        (self.take)(cluster, *now, &mut |node| {
            if result.is_ok() {
                self.templates.borrow_mut().add(&node);
                result = map.serialize_entry(&node.id, &node.to_json(*now));
            }
        });
        result?;
        map.end()
    }
}

fn host_id(peer: &HostId) -> String {
    NodeId::Host(peer.clone()).to_string()
}

fn take_hosts(cluster: &Cluster, now: Timestamp, put: &mut dyn FnMut(ReportNode)) {
    for (peer, entry) in cluster.hosts() {
        let subject = NodeSubject::Host { peer: peer.clone(), host: entry.graph.host.clone(), troubles: Vec::new() };
        put(ReportNode::of(NodeId::Host(peer.clone()), subject, "host", entry, cluster, now));
    }
}

fn take_processes(cluster: &Cluster, now: Timestamp, put: &mut dyn FnMut(ReportNode)) {
    let hosts = cluster.hosts();
    let processes =
        hosts.flat_map(|(peer, entry)| entry.graph.processes.values().map(move |process| (peer, entry, process)));
    for (peer, entry, process) in processes {
        let host = entry.graph.host.clone();
        let subject = NodeSubject::Process { peer: peer.clone(), host, process: process.clone(), container: None };
        let mut node =
            ReportNode::of(NodeId::Process(peer.clone(), process.id.pid), subject, "process", entry, cluster, now);
        node.set("name", &process.name);
        if let Some(id) = &process.container {
            node.set("docker_container_id", id);
            node.parents.insert("container", [NodeId::Container(id.clone()).to_string()]);
        }
        let image = entry.graph.container_of(process).map(|container| image_name(&container.image));
        if let Some(name) = image.filter(|name| !name.is_empty()) {
            node.parents.insert("container_image", [NodeId::ImageName(name.into()).to_string()]);
        }
        put(node);
    }
}

fn take_containers(cluster: &Cluster, now: Timestamp, put: &mut dyn FnMut(ReportNode)) {
    let hosts = cluster.hosts();
    let containers =
        hosts.flat_map(|(peer, entry)| entry.graph.containers.values().map(move |container| (peer, entry, container)));
    for (peer, entry, container) in containers {
        let host = entry.graph.host.clone();
        let subject = NodeSubject::Container { peer: peer.clone(), host, container: container.clone() };
        let mut node =
            ReportNode::of(NodeId::Container(container.id.clone()), subject, "container", entry, cluster, now);
        node.set("docker_container_name", &container.name);
        node.set("docker_container_hostname", &container.hostname);
        node.set("docker_container_state", metadata::state(container.state));
        node.set("docker_container_network_mode", &container.network_mode);
        if container.is_in_host_network() {
            node.set("docker_is_in_host_network", true);
        }
        for (name, value) in &container.labels {
            node.set(format!("docker_label_{name}"), value);
        }
        for (name, value) in &container.env {
            node.set(format!("docker_env_{name}"), value.as_deref().unwrap_or(metadata::HIDDEN));
        }
        let addresses = container.networks.values().flatten().map(|address| format!(";{address}"));
        node.set("docker_container_ips_with_scopes", metadata::join(addresses));
        if let Some(id) = &container.image_id {
            node.set("docker_image_id", id);
            node.parents.insert("container_image", [NodeId::Image(id.clone()).to_string()]);
        }
        put(node);
    }
}

fn take_images(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode)) {
    let hosts = cluster.hosts().map(|(_, entry)| entry);
    let images = hosts.flat_map(|entry| entry.graph.images.values().map(move |image| (&image.id, (entry, image))));
    // Several hosts can have the same image. The report has one node for this image.
    let images: BTreeMap<_, _> = images.collect();
    for (entry, image) in images.into_values() {
        let mut node = ReportNode::on_host(NodeId::Image(image.id.clone()).to_string(), "container_image", entry);
        let name = image.tags.first().map_or("", String::as_str);
        node.set("docker_image_id", &image.id);
        node.set("docker_image_name", image_name(name));
        node.set("docker_image_tag", image_tag(name));
        node.set("docker_image_size", weave_scope::size(image.size_bytes));
        node.set("docker_image_virtual_size", weave_scope::size(image.size_bytes));
        for (name, value) in &image.labels {
            node.set(format!("docker_image_label_{name}"), value);
        }
        put(node);
    }
}

/// The network namespaces of all hosts, except each host's own.
fn take_namespaces(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode)) {
    let hosts = cluster.hosts();
    let namespaces =
        hosts.flat_map(|(peer, entry)| entry.graph.namespaces.values().map(move |namespace| (peer, entry, namespace)));
    for (peer, entry, namespace) in
        namespaces.filter(|(_, entry, namespace)| Some(namespace.netns) != entry.graph.host.netns)
    {
        let networks = namespace.networks.iter().map(|net| format!("{}/{}", net.address, net.prefix));
        let latest = vec![
            ("network_namespace".to_owned(), namespace.netns.0.to_string()),
            ("host_node_id".to_owned(), host_id(peer)),
            ("local_networks".to_owned(), metadata::join(networks)),
        ];
        let id = format!("{peer};{}", FactKey::Namespace(namespace.netns));
        put(ReportNode { latest, ..ReportNode::new(id, "namespace", entry.life) });
    }
}

/// The DNS names that each host knows for the remote addresses of its flows.
fn take_names(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode)) {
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
        put(ReportNode { latest, ..ReportNode::new(id, "remote_name", entry.life) });
    }
}

/// The names of one address.
#[derive(Default, Serialize)]
struct DnsRecord<'a> {
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    forward: BTreeSet<&'a String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    reverse: BTreeSet<&'a String>,
}

/// The DNS names that all hosts know, by address.
fn dns(cluster: &Cluster) -> BTreeMap<IpAddr, DnsRecord<'_>> {
    let mut records = BTreeMap::<_, DnsRecord<'_>>::new();
    for name in cluster.hosts().flat_map(|(_, entry)| entry.graph.names.values()) {
        let record = records.entry(name.address).or_default();
        record.forward.extend(&name.names);
        record.reverse.extend(&name.reverse);
    }
    records
}

/// The rules for known services, by host. Hosts without rules are left out.
fn services(cluster: &Cluster) -> Value {
    let rules = cluster.hosts().filter(|(_, entry)| !entry.graph.services.is_empty());
    Value::Object(rules.map(|(peer, entry)| (host_id(peer), json!(*entry.graph.services))).collect())
}
