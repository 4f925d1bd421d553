//! `scope edges`: lists connections between containers of all hosts. Those within a container, such as health checks, are listed only if
//! they fail.

use std::collections::BTreeMap;

use anyhow::Result;
use api::client::{LocalPeer, encoded};
use api::map::{Edges, NodeDetails, Problems};
use api::printable::fitted;
use diagnosis::ProblemEdge;
use serde::Serialize;
use topology::describe::detail::{ConnectionTable, EdgeMetrics};
use topology::model::fact::{Failure, SymptomEndpoint};
use topology::model::kind::Kind;
use topology::model::metrics::RequestMetrics;
use topology::model::units::{latency, size};

use crate::args::EdgesArgs;
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::client::nodes::{self, Node};
use crate::client::target::{self, NAME_COLUMNS_MAX};
use crate::output::json::print_list;
use crate::output::stdout::{print_line, print_notice};
use crate::output::table::aligned;

/// Connections from one node to another. Unknown numbers are `None`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct Edge {
    client: String,
    server: String,
    /// The port of the server. `None` if the edges of all containers are listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    protocol: Option<String>,
    /// The path of the server's Unix socket.
    #[serde(skip_serializing_if = "Option::is_none")]
    socket: Option<String>,
    /// The Kubernetes Service that the client has used.
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    /// Number of open connections.
    open: Option<u64>,
    /// Bytes per second from the client to the server.
    sent: Option<u64>,
    /// Bytes per second from the server to the client.
    received: Option<u64>,
    /// Absent if no host has seen a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    requests: Option<RequestMetrics>,
    /// Absent unless new connections fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    failing: Option<Failing>,
}

/// How the connections of an edge fail.
#[derive(Clone, Debug, PartialEq, Serialize)]
struct Failing {
    /// An address with its port, or a DNS name.
    destination: String,
    failure: Failure,
}

/// Prints the edges of one container or workload, or of all.
pub(crate) fn edges(args: &EdgesArgs) -> Result<()> {
    let peer = local_peer::find(&args.running)?;
    let edges = block_on(read(&peer, args.node.as_deref()))?;
    if args.json.is_set {
        return print_list("edges", edges);
    }
    if edges.is_empty() {
        print_notice("No connections now. `scope problems` lists the outages, and `scope changes` what has ended.");
    }
    lines(&edges).iter().try_for_each(print_line)
}

async fn read(peer: &LocalPeer, wanted: Option<&str>) -> Result<Vec<Edge>> {
    let nodes = nodes::read(peer, "containers").await?;
    let names = nodes.iter().map(|node| (node.0.id.to_string(), name(node))).collect();
    let Problems { problems, .. } = peer.get("/api/problems").await?;
    let mut failing = Vec::from_iter(problems.into_iter().flat_map(|problem| problem.edges));
    let mut edges = if let Some(wanted) = wanted {
        let containers = target::find(peer, wanted).await?.containers;
        let is_wanted = |end: &SymptomEndpoint| containers.iter().any(|container| container.subject == end.name);
        failing.retain(|edge| is_wanted(&edge.client) || is_wanted(&edge.server));
        let mut edges = Vec::new();
        for container in &containers {
            let id = format!("{};<container>", container.id);
            let details: NodeDetails = peer.get(&format!("/api/topology/containers/{}", encoded(&id))).await?;
            // The details of both replicas have the edges between them.
            let is_same = |a: &Edge, b: &Edge| (&a.client, &a.server, a.port) == (&b.client, &b.server, b.port);
            let mut own = of_container(&id, &details.node.connections, &names);
            own.retain(|edge| !edges.iter().any(|known| is_same(known, edge)));
            edges.extend(own);
        }
        edges
    } else {
        let view: Edges = peer.get("/api/topology/containers/edges").await?;
        of_view(&view, &names)
    };
    failing.into_iter().for_each(|edge| add_failing(&mut edges, edge, &names));
    edges.sort_by_cached_key(|edge| (edge.failing.is_none(), edge.client.clone(), edge.server.clone(), edge.port));
    Ok(edges)
}

/// Marks the row of a failing edge, or adds one. Its client is a whole workload, because a symptom names only one of the failing replicas.
fn add_failing(edges: &mut Vec<Edge>, edge: ProblemEdge, names: &BTreeMap<String, String>) {
    let client = edge.client.name;
    let replica = edge.server.container.and_then(|id| names.get(&format!("{id};<container>")).cloned());
    let server = replica.unwrap_or(edge.server.name);
    let failing = Some(Failing { destination: edge.destination.clone(), failure: edge.failure });
    let has_port = |port: u16| edge.destination.ends_with(&format!(":{port}"));
    let is_same = |row: &&mut Edge| (&row.client, &row.server) == (&client, &server) && row.port.is_none_or(has_port);
    match edges.iter_mut().filter(is_same).find(|row| row.failing.is_none() || row.failing == failing) {
        Some(row) => row.failing = failing,
        None => edges.push(Edge { client, server, failing, ..Edge::default() }),
    }
}

/// The name of a node. If the node is a container, other commands accept this name.
fn name(node: &Node) -> String {
    match (node.host_name(), node.0.label_minor.as_str()) {
        ("", minor) if !minor.is_empty() => format!("{} ({minor})", node.name()),
        _ => node.full_name(),
    }
}

fn of_view(view: &Edges, names: &BTreeMap<String, String>) -> Vec<Edge> {
    let name = |id: String| names.get(&id).cloned().unwrap_or(id);
    let edge = |edge: &EdgeMetrics| Edge {
        client: name(edge.source.to_string()),
        server: name(edge.target.to_string()),
        service: edge.service.clone(),
        open: edge.open.map(u64::from),
        sent: edge.sent,
        received: edge.received,
        requests: edge.requests.as_deref().cloned(),
        ..Edge::default()
    };
    view.edges.iter().filter(|edge| edge.source != edge.target).map(edge).collect()
}

/// The edges of the container `id`.
fn of_container(id: &str, tables: &[ConnectionTable], names: &BTreeMap<String, String>) -> Vec<Edge> {
    let own = names.get(id).cloned().unwrap_or_default();
    let rows = tables.iter().flat_map(|table| table.connections.iter().map(move |row| (table, row)));
    let with_others = rows.filter(|(_, row)| row.node_id.to_string() != id);
    with_others
        .map(|(table, row)| {
            let cell = |id: &str| row.metadata.iter().find(|cell| cell.id == id).map(|cell| cell.value.as_str());
            let number = |id: &str| cell(id).and_then(|value| value.parse().ok());
            // Rows for nodes outside the cluster have an address, and perhaps a DNS name.
            let other = match cell("name").or(cell("remote")) {
                Some(address) => format!("{} ({address})", row.label),
                None => names.get(&row.node_id.to_string()).unwrap_or(&row.label).clone(),
            };
            let edge = Edge {
                port: cell("port").and_then(|port| port.parse().ok()),
                protocol: Some(cell("protocol").unwrap_or("tcp").to_owned()),
                socket: cell("socket").map(str::to_owned),
                service: cell("service").map(str::to_owned),
                open: number("open"),
                requests: row.requests.clone(),
                ..Edge::default()
            };
            // `sent` means sent by this container, which is the server of incoming connections.
            let sent = number("sent");
            let received = number("received");
            if table.id == "incoming-connections" {
                Edge { client: other, server: own.clone(), sent: received, received: sent, ..edge }
            } else {
                Edge { client: own.clone(), server: other, sent, received, ..edge }
            }
        })
        .collect()
}

/// The notes after the metrics of an edge: its failing connections, and the trouble of its requests.
fn notes(edge: &Edge) -> String {
    let failing = edge.failing.iter().map(|Failing { destination, failure }| match failure {
        Failure::Refused => format!("FAILING: {destination} refuses connections"),
        Failure::TimedOut => format!("FAILING: {destination} does not respond"),
        Failure::Unreachable => format!("FAILING: {destination} is unreachable"),
        Failure::NoSuchName => format!("FAILING: the name {destination} does not exist"),
        Failure::LookupError | Failure::LookupTimedOut => format!("FAILING: cannot look up {destination}"),
    });
    let notes = Vec::from_iter(failing.chain(edge.requests.iter().flat_map(notes_of_requests)));
    fitted(&notes.join("; "), 2 * NAME_COLUMNS_MAX)
}

fn notes_of_requests(requests: &RequestMetrics) -> impl Iterator<Item = String> {
    let error = requests.error_class.zip(requests.error_code.as_ref()).map(|(class, code)| match class {
        Kind::Expected | Kind::Other => code.clone(),
        class => format!("{class}: {code}"),
    });
    let waiting =
        requests.waited_micros.map(|micros| format!("{} waiting for up to {}", requests.waiting, latency(micros)));
    let incomplete = requests.incomplete.then(|| "some requests are not counted".to_owned());
    let sampled = requests.sampled.then(|| "requests are sampled".to_owned());
    [error, waiting, incomplete, sampled].into_iter().flatten()
}

/// The table with its header.
fn lines(edges: &[Edge]) -> Vec<String> {
    let has_ports = edges.iter().any(|edge| edge.port.is_some());
    let has_requests = edges.iter().any(|edge| edge.requests.is_some());
    let [requests, errors, p95] = ["REQUESTS/S", "ERRORS", "P95"].map(|title| if has_requests { title } else { "" });
    let header = [
        "CLIENT",
        "SERVER",
        if has_ports { "PORT" } else { "" },
        "OPEN",
        "SENT/S",
        "RECEIVED/S",
        requests,
        errors,
        p95,
        if edges.iter().any(|edge| !notes(edge).is_empty()) { "NOTES" } else { "" },
    ];
    let row = |edge: &Edge| {
        let port = edge.port.map(|port| format!("{port}/{}", edge.protocol.as_deref().unwrap_or_default()));
        [
            fitted(&edge.client, NAME_COLUMNS_MAX),
            fitted(
                &edge
                    .service
                    .as_ref()
                    .map_or_else(|| edge.server.clone(), |service| format!("{} via {service}", edge.server)),
                NAME_COLUMNS_MAX,
            ),
            fitted(&edge.socket.clone().or(port).unwrap_or_default(), NAME_COLUMNS_MAX),
            edge.open.map_or_default(|open| open.to_string()),
            rate(edge.sent),
            rate(edge.received),
            edge.requests.as_ref().map_or_else(String::new, |requests| {
                requests.rate.map_or_else(|| "not countable".to_owned(), |rate| format!("{rate:.1}"))
            }),
            edge.requests.as_ref().filter(|requests| requests.rate > Some(0.0)).map_or_else(String::new, |requests| {
                requests.error_percent.map_or_else(|| "unknown".to_owned(), |percent| format!("{percent:.1} %"))
            }),
            edge.requests.as_ref().and_then(|requests| requests.p95_micros).map_or_default(latency),
            notes(edge),
        ]
    };
    let rows: Vec<[String; 10]> = [header.map(str::to_owned)].into_iter().chain(edges.iter().map(row)).collect();
    aligned(&rows)
}

#[expect(clippy::cast_precision_loss, reason = "people see two digits")]
fn rate(bytes: Option<u64>) -> String {
    bytes.map_or_default(|bytes| size(bytes as f64))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::nodes::tests::{node, parsed};

    fn names() -> BTreeMap<String, String> {
        [
            ("a;<container>", "db1/web"),
            ("b;<container>", "db2/db"),
            ("out-theinternet", "The Internet (Outbound connections)"),
        ]
        .map(|(id, name)| (id.to_owned(), name.to_owned()))
        .into()
    }

    #[test]
    fn nodes_are_named_as_other_commands_accept_them() {
        assert_eq!(name(&node("web", "db1", "db1", &[])), "db1/web");
        assert_eq!(name(&node("Unknown hosts", "10.0.0.0/8", "", &[])), "Unknown hosts (10.0.0.0/8)");
        assert_eq!(name(&node("S3", "", "", &[])), "S3");
    }

    #[test]
    fn the_edges_of_a_view_have_names_and_rates() {
        let response = json!({"edges": [
            {"source": "a;<container>", "target": "b;<container>", "open": 3, "sent": 1200, "received": 53000,
             "ports": [], "confirmed": true, "fading": false},
            {"source": "b;<container>", "target": "new\u{1b}", "ports": [], "confirmed": false, "fading": false},
        ]});
        let edges = of_view(&parsed(&response), &names());
        let want = [
            "CLIENT   SERVER     OPEN  SENT/S  RECEIVED/S",
            "db1/web  db2/db     3     1.2 KB  52 KB",
            r"db2/db   new\u001b",
        ];
        assert_eq!(lines(&edges), want);
    }

    #[test]
    fn only_the_edge_of_a_container_to_itself_is_left_out_if_two_have_one_name() {
        let edge = |target| json!({"source": "a;<container>", "target": target, "ports": [], "confirmed": true, "fading": false});
        let response = json!({"edges": [edge("a;<container>"), edge("b;<container>")]});
        let names = names().into_keys().map(|id| (id, "db1/web".to_owned())).collect();
        assert_eq!(of_view(&parsed(&response), &names).len(), 1);
    }

    #[test]
    fn estimated_numbers_of_requests_are_marked() {
        let requests = json!({"protocol": "http", "sampled": true});
        let edge = Edge { requests: Some(parsed(&requests)), ..Edge::default() };
        assert_eq!(notes(&edge), "requests are sampled");
    }

    #[test]
    fn the_failing_replicas_of_a_client_share_one_row() {
        let mut edges = Vec::new();
        for replica in ["a", "c"] {
            let edge = json!({
                "client": {"name": "shop/web", "container": replica},
                "server": {"name": "shop/db", "container": "b"},
                "destination": "db",
                "failure": Failure::NoSuchName,
            });
            add_failing(&mut edges, parsed(&edge), &names());
        }
        let ends = Vec::from_iter(edges.iter().map(|edge| [&edge.client, &edge.server]));
        assert_eq!(ends, [["shop/web", "db2/db"]]);
    }

    #[test]
    fn the_edges_of_a_container_have_ports_and_count_bytes_from_the_client() {
        let cell = |id: &str, value: &str| json!({"id": id, "value": value});
        let response = json!([
            {"id": "incoming-connections", "topologyId": "", "label": "", "columns": [], "connections": [
                {"id": "", "labelMinor": "", "nodeId": "b;<container>", "label": "db",
                 "metadata": [cell("port", "80"), cell("count", "9"), cell("open", "2"), cell("sent", "10"), cell("received", "20")]},
            ]},
            {"id": "outgoing-connections", "topologyId": "", "label": "", "columns": [], "connections": [
                {"id": "", "labelMinor": "", "nodeId": "out-theinternet", "label": "The Internet",
                 "metadata": [cell("port", "53"), cell("protocol", "udp"), cell("remote", "192.0.2.1"), cell("sent", "10")]},
                {"id": "", "labelMinor": "", "nodeId": "a;<container>", "label": "web", "metadata": [cell("port", "80")]},
                {"id": "", "labelMinor": "", "nodeId": "b;<container>", "label": "db",
                 "metadata": [cell("port", "0"), cell("protocol", "unix"), cell("socket", "/run/s")]},
            ]},
        ]);
        let edges = of_container("a;<container>", &parsed::<Vec<_>>(&response), &names());
        let want = [
            "CLIENT   SERVER                    PORT    OPEN  SENT/S  RECEIVED/S",
            "db2/db   db1/web                   80/tcp  2     20 B    10 B",
            "db1/web  The Internet (192.0.2.1)  53/udp        10 B",
            "db1/web  db2/db                    /run/s",
        ];
        assert_eq!(lines(&edges), want);
    }
}
