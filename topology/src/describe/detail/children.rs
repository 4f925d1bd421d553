//! The children of a node: the nodes of other views that it contains.

use std::collections::BTreeMap;

use super::{ChildTable, TableColumn, column, sort_column};
use crate::cluster::{Cluster, HostEntry};
use crate::describe::summary::Summary;
use crate::model::fact::{Container, SymptomEndpoint};
use crate::model::id::{HostId, Timestamp};
use crate::model::image_name::image_name;
use crate::model::liveness::HostLiveness;
use crate::model::metrics::Quantized;
use crate::model::workload::is_sandbox;
use crate::view::collection::Collection;
use crate::view::node::{Node, NodeId, NodeSubject};
use crate::view::{Projection, ViewKind};

const NUMBER: &str = "number";

const OF_CONTAINERS: [TableColumn; 2] =
    [sort_column("docker_cpu_total_usage", "CPU", NUMBER), column("docker_memory_usage", "Memory", NUMBER)];

const OF_PODS: [TableColumn; 2] = [column("state", "State", ""), OF_CONTAINERS[0]];
/// For the replicas of a server.
const OF_REQUESTS: [TableColumn; 3] = [
    column("requests_per_second", "Requests/s", NUMBER),
    column("request_errors_percent", "Errors", NUMBER),
    column("request_latency_seconds", "p95", NUMBER),
];

const OF_PROCESSES: [TableColumn; 3] = [
    column("pid", "PID", NUMBER),
    sort_column("process_cpu_usage_percent", "CPU", NUMBER),
    column("process_memory_usage_bytes", "Memory", NUMBER),
];

const OF_IMAGES: [TableColumn; 1] = [sort_column("container", "# Containers", NUMBER)];

/// The containers, processes and images of a node.
#[derive(Default)]
struct Members {
    containers: Vec<Node>,
    processes: Vec<Node>,
    /// By image name: the number of containers, and the liveness of their host.
    images: BTreeMap<String, (usize, HostLiveness)>,
}

/// The children of a node, grouped by view. Views without children are left out.
pub(super) fn of(cluster: &Cluster, kind: ViewKind, parent: &Node, now: Timestamp) -> Vec<ChildTable> {
    let id = &parent.id;
    let ids = Projection::new(kind, cluster);
    if id.is_outside() || matches!(id, NodeId::Process(..)) {
        return Vec::new();
    }
    let mut members = Members::default();
    for (peer, entry) in cluster.hosts() {
        members.take_processes(ids, id, peer, entry);
        if !matches!(id, NodeId::Container(_)) {
            members.take_containers(ids, id, peer, entry);
        }
    }
    let replicas = replicas(cluster, id);
    let image = |(name, (members, life)): (String, _)| {
        node(NodeId::ImageName(name.into()), NodeSubject::Group { members, hosts: Vec::new() }, life)
    };
    let images = members.images.into_iter().map(image).collect();
    let group = |id, label, topology_id, columns: &[TableColumn], nodes: Vec<Node>| {
        let nodes = summaries(&nodes, cluster, now);
        let is_used =
            |column: &&TableColumn| nodes.iter().flat_map(|node| &node.metrics).any(|metric| metric.id == column.id);
        let columns = columns.iter().chain(OF_REQUESTS.iter().filter(is_used)).copied().collect();
        ChildTable { id, label, nodes, topology_id, columns }
    };
    let groups = [
        group("pods", "Pods", ViewKind::Pods.id(), &OF_PODS, pods(cluster, parent)),
        group("containers", "Containers", ViewKind::Containers.id(), &OF_CONTAINERS, members.containers),
        group("replicas", "Replicas", ViewKind::Containers.id(), &OF_CONTAINERS[..1], replicas),
        group("processes", "Processes", ViewKind::Processes.id(), &OF_PROCESSES, members.processes),
        group("container_images", "Container images", ViewKind::ContainersByImage.id(), &OF_IMAGES, images),
    ];
    groups.into_iter().filter(|group| !group.nodes.is_empty()).collect()
}

impl Members {
    fn take_processes(&mut self, ids: Projection<'_>, id: &NodeId, peer: &HostId, entry: &HostEntry) {
        let graph = &entry.graph;
        for process in graph.processes.values() {
            let container = graph.container_of(process).cloned();
            let is_pause = ids.kind.has_collections() && container.as_deref().is_some_and(is_sandbox);
            if !is_pause && ids.has_process(id, peer, process, container.as_deref()) {
                let id = NodeId::Process(peer.clone(), process.id.pid);
                let peer = peer.clone();
                let host = graph.host.clone();
                let process = process.clone();
                let subject = NodeSubject::Process { peer, host, process, container };
                self.processes.push(node(id, subject, entry.life));
            }
        }
    }

    /// Adds a host's containers that belong to the node, without sandboxes and system units. If the node is the host itself, also adds
    /// their images.
    fn take_containers(&mut self, ids: Projection<'_>, id: &NodeId, peer: &HostId, entry: &HostEntry) {
        let graph = &entry.graph;
        let containers =
            graph.containers.values().filter(|container| !container.is_system_unit() && !is_sandbox(container));
        for container in containers.filter(|container| ids.has_container(id, peer, container)) {
            let image = image_name(&container.image);
            if matches!(id, NodeId::Host(_)) && !image.is_empty() {
                self.images.entry(image.to_owned()).or_insert((0, entry.life)).0 += 1;
            }
            let peer = peer.clone();
            let host = graph.host.clone();
            let container = container.clone();
            let id = NodeId::Container(container.id.clone());
            self.containers.push(node(id, NodeSubject::Container { peer, host, container }, entry.life));
        }
    }
}

/// The pods of a workload or a Service.
fn pods(cluster: &Cluster, parent: &Node) -> Vec<Node> {
    let (NodeSubject::Collection(Collection { replicas, .. }), NodeId::Workload(_) | NodeId::KubernetesService(_)) =
        (&parent.subject, &parent.id)
    else {
        return Vec::new();
    };
    let pods = replicas.iter().filter_map(|replica| {
        let life = replica.host.as_ref().and_then(|(peer, _)| cluster.host(peer)).map_or(parent.life, |host| host.life);
        let subject = NodeSubject::Collection(Collection { replicas: vec![replica.clone()], ..Collection::default() });
        Some(node(NodeId::Pod(replica.names().pod?.1.into()), subject, life))
    });
    pods.collect()
}

/// The replicas of a container that serves requests, with itself. Empty if it is the only one.
fn replicas(cluster: &Cluster, id: &NodeId) -> Vec<Node> {
    let NodeId::Container(id) = id else { return Vec::new() };
    let serves = |host: &HostEntry| {
        host.metrics.container(id, |block| &block.request_rate).any(|(_, rate)| rate != Quantized::default())
    };
    let name = |host: &HostEntry, container: &Container| SymptomEndpoint::of_container(&host.graph, container).name;
    let own = |(_, host): (_, &HostEntry)| Some(name(host, host.graph.containers.get(id).filter(|_| serves(host))?));
    let Some(own) = cluster.hosts().find_map(own) else { return Vec::new() };
    let mut found = Vec::new();
    for (peer, entry) in cluster.hosts() {
        for container in
            entry.graph.containers.values().filter(|container| {
                container.state.is_running() && !is_sandbox(container) && name(entry, container) == own
            })
        {
            let peer = peer.clone();
            let host = entry.graph.host.clone();
            let container = container.clone();
            let id = NodeId::Container(container.id.clone());
            found.push(node(id, NodeSubject::Container { peer, host, container }, entry.life));
        }
    }
    if found.len() > 1 { found } else { Vec::new() }
}

fn node(id: NodeId, subject: NodeSubject, life: HostLiveness) -> Node {
    Node { id, subject, adjacency: Vec::new(), life }
}

/// Summaries of the nodes, ordered by label.
fn summaries(nodes: &[Node], cluster: &Cluster, now: Timestamp) -> Vec<Summary> {
    let mut summaries: Vec<Summary> = nodes.iter().map(|node| Summary::of(node, cluster, now)).collect();
    summaries.sort_by(|a, b| (&a.label, &a.id).cmp(&(&b.label, &b.id)));
    summaries
}
