//! The tools `search`, `details` and `edges`. The types of this file have only those fields of the API that an agent gets.

use std::collections::BTreeMap;

use api::client::encoded;
use api::map::Problems;
use diagnosis::ProblemEdge;
use rmcp::schemars::{self, JsonSchema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use topology::describe::names::NamedContainer;
use topology::model::fact::SymptomEndpoint;
use topology::model::metrics::RequestMetrics;
use topology::model::units::{latency, size};
use topology::{NodeId, ViewKind};

use super::api_client::{ApiClient, ToolError};

/// The rows of metadata in a result of `search`.
const SEARCH_ROWS: [&str; 5] =
    ["docker_container_state_human", "docker_container_oom_killed", "state", "trouble", "docker_image_name"];

/// The cells of a connection in `details`, each with a name that says its unit.
const CONNECTION_CELLS: [(&str, &str); 10] = [
    ("port", "port"),
    ("protocol", "protocol"),
    ("socket", "socket"),
    ("service", "kubernetesService"),
    ("name", "dnsName"),
    ("remote", "address"),
    ("open", "openConnections"),
    ("sent", "sentBytesPerSecond"),
    ("received", "receivedBytesPerSecond"),
    ("rtt", "roundTripMillis"),
];

/// The rows of metadata that have the project of a workload.
const PROJECT_ROWS: [&str; 3] = ["kubernetes_namespace", "swarm_stack", "compose_project"];

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchQuery {
    /// Words and conditions, such as `nginx`, `host:db1 cpu > 50%`, `memory > 80%`, `errors > 1%`, `state:exited`, `is:trouble`,
    /// `port:5432` or `talks-to:redis`. They can be joined with `or` and `not`. Without it, everything is found.
    #[serde(default)]
    query: String,
    /// The kind of the results. The default is `containers`, which also has systemd units and other servers on the hosts.
    #[serde(default)]
    kind: NodeKind,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum NodeKind {
    #[default]
    Containers,
    Workloads,
    Pods,
    Services,
    Processes,
    Hosts,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct DetailsQuery {
    /// An `id` from `search`, or the name of a host, a container or a workload, such as `shop/db`.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct EdgesQuery {
    /// Only the edges of this workload or container, such as `shop/db`.
    name: Option<String>,
}

#[derive(Deserialize)]
struct Nodes {
    nodes: BTreeMap<String, Node>,
    incomplete: Option<String>,
}

#[derive(Deserialize)]
struct NodeDetails {
    node: Node,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Node {
    id: String,
    label: String,
    label_minor: String,
    pseudo: bool,
    stale: Option<Value>,
    metadata: Vec<Row>,
    metrics: Vec<Metric>,
    parents: Vec<Parent>,
    children: Vec<ChildTable>,
    ports: Vec<Value>,
    connections: Vec<ConnectionTable>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Row {
    id: String,
    label: String,
    value: String,
    data_type: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metric {
    label: String,
    format: String,
    value: f64,
    value_empty: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Parent {
    label: String,
    topology_id: String,
}

#[derive(Deserialize)]
struct ChildTable {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct ConnectionTable {
    id: String,
    connections: Vec<Connection>,
}

#[derive(Deserialize)]
struct Connection {
    label: String,
    #[serde(default)]
    metadata: Vec<Row>,
    requests: Option<RequestMetrics>,
}

#[derive(Deserialize)]
struct Edges {
    edges: Vec<Edge>,
}

#[derive(Deserialize, Serialize)]
struct Edge {
    #[serde(rename(serialize = "client"))]
    source: String,
    #[serde(rename(serialize = "server"))]
    target: String,
    ports: Vec<u16>,
    #[serde(rename(serialize = "openConnections"))]
    open: Option<u32>,
    #[serde(skip_serializing)]
    requests: Option<RequestMetrics>,
}

pub(super) async fn search(api: ApiClient, SearchQuery { query, kind }: SearchQuery) -> Result<Value, ToolError> {
    let view = match kind {
        NodeKind::Containers => ViewKind::Containers,
        NodeKind::Workloads => ViewKind::Workloads,
        NodeKind::Pods => ViewKind::Pods,
        NodeKind::Services => ViewKind::Services,
        NodeKind::Processes => ViewKind::Processes,
        NodeKind::Hosts => ViewKind::Hosts,
    };
    let Nodes { nodes, incomplete } = api.get(&format!("/api/topology/{}", view.id()), &[("q", Some(&query))]).await?;
    let mut nodes = Vec::from_iter(nodes.into_values().filter(|node| !node.pseudo));
    nodes.sort_by_cached_key(Node::name);
    let found = nodes.iter().map(|node| node.describe(|row| SEARCH_ROWS.contains(&row.id.as_str())));
    Ok(json!({ "found": Vec::from_iter(found), "incomplete": incomplete }))
}

pub(super) async fn details(api: ApiClient, DetailsQuery { name }: DetailsQuery) -> Result<Value, ToolError> {
    let (view, id, replicas) = match NodeId::kind_of(&name) {
        Some(view) => (view, name, Vec::new()),
        // Hosts come first, because a name like `db1` can also be the beginning of a container's ID.
        None => match find_host(&api, &name).await {
            Ok(host) => (ViewKind::Hosts, host, Vec::new()),
            Err(ToolError::UnknownName) => {
                let replicas = api.containers(&name).await?;
                (ViewKind::Containers, format!("{};<container>", replicas[0].id), replicas)
            }
            Err(error) => return Err(error),
        },
    };
    let NodeDetails { node } = api.get(&format!("/api/topology/{}/{}", view.id(), encoded(&id)), &[]).await?;
    let mut details = node.describe(|_| true);
    details["ports"] = json!(node.ports);
    for table in &node.connections {
        details[&table.id] = table.connections.iter().map(Connection::describe).collect();
    }
    let children = || node.children.iter().flat_map(|table| &table.nodes);
    let is_this = |end: &SymptomEndpoint| match view {
        ViewKind::Containers => node.is_container_of(end),
        ViewKind::Hosts => end.host.as_ref().is_some_and(|own| id.starts_with(own.as_str())),
        // A problem names the host before a single container or a unit, and the view of the workloads does not.
        _ => end.name == node.name() || children().any(|child| child.is_container_of(end)),
    };
    // Problems name no processes, pods and Services, and an empty list would say that nothing fails.
    if matches!(view, ViewKind::Containers | ViewKind::Hosts | ViewKind::Workloads) {
        details["failingConnections"] = failing_edges(&api, is_this).await?.into();
    }
    details["otherReplicas"] = replicas.into_iter().skip(1).map(|container| container.name).collect();
    Ok(details)
}

/// The ID of the only host with this short or full name.
async fn find_host(api: &ApiClient, name: &str) -> Result<String, ToolError> {
    let Nodes { mut nodes, .. } = api.get("/api/topology/hosts", &[]).await?;
    nodes.retain(|_, host| access::is_host_called(&format!("{}.{}", host.label, host.label_minor), name));
    if nodes.len() > 1 {
        return Err(ToolError::Ambiguous(nodes.into_keys().collect()));
    }
    nodes.into_keys().next().ok_or(ToolError::UnknownName)
}

/// The failing edges that have a selected end. They are not on the map, because they have no connection.
async fn failing_edges(
    api: &ApiClient,
    is_selected: impl Fn(&SymptomEndpoint) -> bool,
) -> Result<Vec<Value>, ToolError> {
    let Problems { problems, .. } = api.get("/api/problems", &[]).await?;
    let describe = |ProblemEdge { client, server, destination, failure }| json!({ "client": client.name, "server": server.name, "destination": destination, "failure": failure });
    let all = problems.into_iter().flat_map(|problem| problem.edges);
    let mut edges =
        Vec::from_iter(all.filter(|edge| is_selected(&edge.client) || is_selected(&edge.server)).map(describe));
    // Each replica of a client has its own edge.
    edges.dedup();
    Ok(edges)
}

pub(super) async fn edges(api: ApiClient, EdgesQuery { name }: EdgesQuery) -> Result<Value, ToolError> {
    let wanted = match name {
        Some(name) => Some(api.containers(&name).await?.swap_remove(0)),
        None => None,
    };
    let failing = failing_edges(&api, |end| wanted.as_ref().is_none_or(|wanted| wanted.subject == end.name)).await?;
    // A problem names the host before a single container, and the view of the workloads does not.
    let is_wanted = |name: &str| {
        wanted.as_ref().is_none_or(|NamedContainer { subject, workload, .. }| {
            subject == name || (workload.is_none() && subject.ends_with(&format!("/{name}")))
        })
    };

    let Nodes { nodes, .. } = api.get("/api/topology/workloads", &[]).await?;
    let Edges { mut edges } = api.get("/api/topology/workloads/edges", &[]).await?;
    for end in edges.iter_mut().flat_map(|edge| [&mut edge.source, &mut edge.target]) {
        if let Some(node) = nodes.get(end) {
            *end = node.name();
        }
    }
    edges.retain(|edge| is_wanted(&edge.source) || is_wanted(&edge.target));
    let errors = |edge: &Edge| edge.requests.as_ref().and_then(|requests| requests.error_percent).unwrap_or(0.0);
    edges.sort_by(|a, b| errors(b).total_cmp(&errors(a)));
    let working = edges.iter().map(|edge| {
        let mut described = json!(edge);
        described["requests"] = json!(edge.requests.as_ref().map(describe_requests));
        described
    });
    Ok(json!({ "edges": Vec::from_iter(failing.into_iter().chain(working)) }))
}

impl Node {
    /// The label, after the project if it is a workload.
    fn name(&self) -> String {
        let project = self.metadata.iter().find(|row| PROJECT_ROWS.contains(&row.id.as_str()));
        match project {
            Some(project) if NodeId::kind_of(&self.id) != Some(ViewKind::Containers) => {
                format!("{}/{}", project.value, self.label)
            }
            _ if self.pseudo && !self.label_minor.is_empty() => format!("{} ({})", self.label, self.label_minor),
            _ => self.label.clone(),
        }
    }

    fn is_container_of(&self, end: &SymptomEndpoint) -> bool {
        end.container.as_ref().is_some_and(|id| self.id.starts_with(id.as_str()))
    }

    fn describe(&self, is_shown: impl Fn(&Row) -> bool) -> Value {
        let rows = self.metadata.iter().filter(|row| is_shown(row)).map(|row| (row.label.clone(), json!(row.text())));
        let metrics = self.metrics.iter().filter(|metric| !metric.value_empty);
        let metrics = metrics.map(|metric| (metric.label.clone(), json!(metric.text())));
        let hosts = self.parents.iter().filter(|parent| parent.topology_id == ViewKind::Hosts.id());
        json!({
            "id": self.id,
            "name": self.name(),
            "hosts": Vec::from_iter(hosts.map(|host| &host.label)),
            "outdated": self.stale,
            "facts": Map::from_iter(rows),
            "metrics": Map::from_iter(metrics),
        })
    }
}

impl Row {
    fn text(&self) -> String {
        if self.data_type == "duration" { format!("{} s", self.value) } else { self.value.clone() }
    }
}

impl Metric {
    fn text(&self) -> String {
        match self.format.as_str() {
            "percent" => format!("{:.1} %", self.value),
            "filesize" => size(self.value),
            "rate" => format!("{}/s", size(self.value)),
            "latency" => latency((self.value * 1e6) as u64),
            _ => self.value.to_string(),
        }
    }
}

impl Connection {
    fn describe(&self) -> Value {
        let value = |id: &str| self.metadata.iter().find(|cell| cell.id == id).map(|cell| &cell.value);
        let typed = |text: &String| text.parse().map_or_else(|_| json!(text), Value::Number);
        let mut described = Value::from_iter(CONNECTION_CELLS.map(|(id, name)| (name, value(id).map(typed))));
        described["with"] = json!(self.label);
        described["requests"] = json!(self.requests.as_ref().map(describe_requests));
        described
    }
}

fn describe_requests(requests: &RequestMetrics) -> Value {
    let rounded = |value: f64| (value * 10.0).round() / 10.0;
    json!({
        "protocol": requests.protocol,
        "perSecond": requests.rate.map(rounded),
        "errorPercent": requests.error_percent.map(rounded),
        "errorCode": requests.error_code,
        "p95": requests.p95_micros.map(latency),
        "unansweredFor": requests.waited_micros.map(latency),
    })
}
