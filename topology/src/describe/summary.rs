//! Summaries: nodes as people and API clients see them in a view. Weave Scope calls this `NodeSummary`.

mod compact;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::describe::metadata::{self, MetadataRow, MetadataTable};
use crate::describe::metric::{self, MetricRow, SampleSelection};
use crate::model::fact::{Container, Host, Process};
use crate::model::graph::ReplicaNames;
use crate::model::id::{HostId, Timestamp};
use crate::model::image_name::image_name;
use crate::model::liveness::StaleSince;
use crate::model::services::Service;
use crate::model::workload::{is_sandbox, labels};
use crate::view::collection::Collection;
use crate::view::node::{Node, NodeId, NodeSubject};
use crate::view::projection::workload_id;
pub use compact::{CompactWriter, KeyedSummary, RowKind};

/// A node with its labels and rows. Empty lists are omitted in JSON, because Weave Scope's page fails on them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// The node's id in its view.
    pub id: NodeId,
    /// First line of its label.
    pub label: String,
    /// Second line of its label.
    pub label_minor: String,
    /// Similar nodes have the same rank. Clients order nodes by their rank.
    pub rank: String,
    /// Shape of the node.
    pub shape: &'static str,
    /// Icon inside the shape. Known services can have one, and unknown hosts have the icon `unknown`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub icon: Option<String>,
    /// Whether the node stands for several things and is drawn as a stack.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stack: bool,
    /// Whether it is a pseudo node, see [`NodeId::is_pseudo`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pseudo: bool,
    /// Set if no live host reports the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<StaleSince>,
    /// Rows with its facts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metadata: Vec<MetadataRow>,
    /// Nodes that contain this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parents: Vec<ParentNode>,
    /// Its metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricRow>,
    /// Tables of names and values, such as labels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<MetadataTable>,
    /// Nodes it connects to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjacency: Vec<NodeId>,
}

/// A node that contains another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ParentNode {
    /// Its id in its view.
    pub id: NodeId,
    /// Its label.
    pub label: String,
    /// The view it is in.
    pub topology_id: &'static str,
}

/// The two lines of a node's label, and its rank.
struct Labels {
    label: String,
    minor: String,
    rank: String,
}

impl Summary {
    /// The node at `now`, with its newest metrics. If its host is silent, uptimes end at the last contact and metrics have
    /// no value.
    #[must_use]
    pub fn of(node: &Node, cluster: &Cluster, now: Timestamp) -> Self {
        Self::with(node, cluster, now, SampleSelection::Recent)
    }

    pub(crate) fn with(node: &Node, cluster: &Cluster, now: Timestamp, samples: SampleSelection) -> Self {
        let mut summary = Self::compact(node, cluster, now);
        metadata::weave_scope::extend_rows(&mut summary.metadata, node);
        summary.tables = metadata::tables(node);
        summary.tables.extend(metadata::weave_scope::image_table(node, cluster));
        if let NodeSubject::Group { hosts, .. } = &node.subject {
            summary.parents.extend(hosts.iter().map(|entry| host_parent(&entry.peer, &entry.host)));
        }
        Self { metrics: metric::rows(&node.subject, cluster, samples), ..summary }
    }

    /// The node for a stream that sends it only when it changes. It has no metrics, no tables, and nothing that only clients of
    /// Weave Scope need.
    #[must_use]
    pub fn compact(node: &Node, cluster: &Cluster, now: Timestamp) -> Self {
        let Labels { label, minor, rank } = labels(node);
        Self {
            id: node.id.clone(),
            label,
            label_minor: minor,
            rank,
            shape: shape(node),
            icon: icon(node),
            stack: match &node.subject {
                NodeSubject::Collection(collection) => collection.readiness().1 > 1,
                subject => matches!(subject, NodeSubject::Group { .. }) || matches!(node.id, NodeId::Uncontained(_)),
            },
            pseudo: node.id.is_pseudo(),
            stale: node.life.stale(),
            metadata: metadata::rows(node, cluster, now),
            parents: parents(node),
            metrics: Vec::new(),
            tables: Vec::new(),
            adjacency: node.adjacency.clone(),
        }
    }

    /// Only the newest metrics of a node.
    #[must_use]
    pub fn metrics_of(node: &Node, cluster: &Cluster) -> Vec<MetricRow> {
        metric::rows(&node.subject, cluster, SampleSelection::Newest)
    }
}

fn shape(node: &Node) -> &'static str {
    if matches!(&node.subject, NodeSubject::Container { container, .. } if container.is_application) {
        return "octagon";
    }
    match node.id {
        NodeId::Host(_) => "circle",
        NodeId::Process(..) | NodeId::ProcessName(_) | NodeId::Uncontained(_) => "square",
        NodeId::Container(_) | NodeId::Image(_) | NodeId::ImageName(_) | NodeId::Hostname(_) => "hexagon",
        NodeId::Pod(_) => "heptagon",
        NodeId::Workload(_) => "octagon",
        NodeId::KubernetesService(_) => "pentagon",
        NodeId::InternetIn | NodeId::InternetOut | NodeId::Service(_) | NodeId::Unknown(..) => "cloud",
    }
}

fn icon(node: &Node) -> Option<String> {
    match (&node.id, &node.subject) {
        (NodeId::Unknown(..), _) => Some("unknown".to_owned()),
        (_, NodeSubject::Service { service }) => service.icon.as_deref().map(str::to_owned),
        _ => None,
    }
}

/// The two lines of a node's label.
pub(crate) fn label(node: &Node) -> (String, String) {
    let Labels { label, minor, .. } = labels(node);
    (label, minor)
}

fn labels(node: &Node) -> Labels {
    match &node.subject {
        NodeSubject::Host { peer, host, .. } => of_host(peer, host),
        NodeSubject::Process { host, process, container, .. } => of_process(host, process, container.as_deref()),
        NodeSubject::Container { host, container, .. } => of_container(host, container),
        NodeSubject::Group { members, .. } => of_group(&node.id, *members),
        NodeSubject::Collection(collection) => of_collection(&node.id, collection),
        NodeSubject::Service { service } => of_service(&node.id, service),
        NodeSubject::Pseudo { host } => of_pseudo(&node.id, host.as_deref()),
    }
}

fn of_host(peer: &HostId, host: &Host) -> Labels {
    if host.name.is_empty() {
        return Labels { label: peer.to_string(), minor: String::new(), rank: String::new() };
    }
    let (label, minor) = host.name.split_once('.').unwrap_or((&host.name, ""));
    Labels { label: label.into(), minor: minor.into(), rank: minor.into() }
}

fn of_process(host: &Host, process: &Process, container: Option<&Container>) -> Labels {
    let pid = process.id.pid.to_string();
    let name = if process.name.is_empty() { pid.clone() } else { process.name.clone() };
    let minor = match container.filter(|container| !container.is_system_unit()) {
        Some(container) => [&host.name, " (", container_label(container), ":", &pid, ")"].concat(),
        None => [&host.name, " (", &pid, ")"].concat(),
    };
    Labels { label: name.clone(), minor, rank: name }
}

fn of_container(host: &Host, container: &Container) -> Labels {
    let image = image_name(&container.image);
    let rank = if image.is_empty() { host.name.clone() } else { image.into() };
    Labels { label: container_label(container).into(), minor: host.name.clone(), rank }
}

/// The name that people use for a container. A name from the orchestrator takes precedence over the name from the runtime.
#[must_use]
pub fn container_label(container: &Container) -> &str {
    if container.id.is_host_workload() {
        return container.name.strip_suffix(".service").unwrap_or(&container.name);
    }
    let label = |name: &str| container.labels.get(name).map(String::as_str);
    let marathon = container.env.get("MARATHON_APP_ID").and_then(Option::as_deref);
    [
        label(labels::ECS_CONTAINER),
        label(labels::POD_CONTAINER),
        marathon,
        Some(container.name.as_str()),
        Some(container.hostname.as_str()),
    ]
    .into_iter()
    .flatten()
    .find(|name| !name.is_empty())
    .unwrap_or_else(|| container.id.short())
}

fn of_group(id: &NodeId, members: usize) -> Labels {
    let (name, thing) = match id {
        NodeId::ProcessName(name) => (name, "process"),
        NodeId::ImageName(name) | NodeId::Hostname(name) => (name, "container"),
        _ => return Labels { label: id.to_string(), minor: String::new(), rank: String::new() },
    };
    let plural = match (members, thing) {
        (1, _) => "",
        (_, "process") => "es",
        _ => "s",
    };
    Labels { label: name.to_string(), minor: format!("{members} {thing}{plural}"), rank: name.to_string() }
}

fn of_collection(id: &NodeId, collection: &Collection) -> Labels {
    let label = collection.name(id);
    let first = collection.replicas.first();
    let rank = match (id, first) {
        (NodeId::Pod(_), Some(pod)) => pod.names().workload.name.into_owned(),
        _ => label.clone(),
    };
    Labels { label, minor: metadata::collections::state(id, collection), rank }
}

fn of_pseudo(id: &NodeId, host: Option<&Host>) -> Labels {
    let (label, minor) = match id {
        NodeId::InternetIn => ("The Internet", "Inbound connections".to_owned()),
        NodeId::InternetOut => ("The Internet", "Outbound connections".to_owned()),
        NodeId::Unknown(network, prefix) => ("Unknown hosts", format!("{network}/{prefix}")),
        _ => ("Uncontained", host.map_or_default(|host| host.name.clone())),
    };
    Labels { label: label.into(), minor, rank: id.to_string() }
}

fn of_service(id: &NodeId, service: &Service) -> Labels {
    if let Some(address) = service.resolver_address() {
        return Labels { label: Service::DNS_RESOLVER.to_owned(), minor: address.to_string(), rank: id.to_string() };
    }
    let minor = service.group.as_deref().unwrap_or_default().to_owned();
    Labels { label: service.name.to_string(), minor, rank: id.to_string() }
}

fn parents(node: &Node) -> Vec<ParentNode> {
    match &node.subject {
        NodeSubject::Process { peer, host, container, .. } => {
            let container = container.iter().filter(|container| !is_sandbox(container)).flat_map(|container| {
                let own = ParentNode {
                    id: NodeId::Container(container.id.clone()),
                    label: container_label(container).into(),
                    topology_id: "containers",
                };
                [Some(own), image_parent(container)].into_iter().flatten()
            });
            container.chain([host_parent(peer, host)]).collect()
        }
        NodeSubject::Container { peer, host, container } => {
            let of_pod = pod_parents(&ReplicaNames::of(container));
            of_pod.into_iter().flatten().chain(image_parent(container)).chain([host_parent(peer, host)]).collect()
        }
        NodeSubject::Collection(Collection { replicas, .. }) if matches!(node.id, NodeId::Pod(_)) => {
            let workload = replicas.first().and_then(|pod| pod_parents(&pod.names())).map(|[_, workload]| workload);
            let host = replicas.first().and_then(|pod| pod.host.as_ref()).map(|(peer, host)| host_parent(peer, host));
            workload.into_iter().chain(host).collect()
        }
        NodeSubject::Host { .. }
        | NodeSubject::Group { .. }
        | NodeSubject::Collection(_)
        | NodeSubject::Service { .. }
        | NodeSubject::Pseudo { .. } => Vec::new(),
    }
}

/// A pod and its workload.
fn pod_parents(names: &ReplicaNames<'_>) -> Option<[ParentNode; 2]> {
    let (name, uid) = names.pod?;
    Some([
        ParentNode { id: NodeId::Pod(uid.into()), label: name.into(), topology_id: "pods" },
        ParentNode { id: workload_id(None, names), label: names.workload.name.to_string(), topology_id: "workloads" },
    ])
}

fn image_parent(container: &Container) -> Option<ParentNode> {
    let name = image_name(&container.image);
    (!name.is_empty()).then(|| ParentNode {
        id: NodeId::ImageName(name.into()),
        label: name.into(),
        topology_id: "containers-by-image",
    })
}

fn host_parent(peer: &HostId, host: &Host) -> ParentNode {
    let label = if host.name.is_empty() { peer.to_string() } else { host.name.clone() };
    ParentNode { id: NodeId::Host(peer.clone()), label, topology_id: "hosts" }
}
