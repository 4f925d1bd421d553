//! Checks a row: starts its hosts, containers and processes once. Then, for each mode, starts new peers and compares
//! their maps with the expected edges.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use testkit::hosts::lab::Lab;
use testkit::peers::api::{Api, View, label, parent};
use testkit::peers::peer::Peer;
use testkit::wait::{ensure, holds_for, wait_for};

use super::mode::{Mode, SWITCHES};
use super::row::{Edge, Expect, Row};
use super::world::World;

/// Process name of the peers.
const PEER: &str = "scope";

/// The view of all containers, with pseudo nodes for processes outside containers.
const CONTAINERS: &str = "containers?pseudo=show&system=all";
/// The view of processes that have connections.
const PROCESSES: &str = "processes?unconnected=hide";

/// Time for which the edges must stay correct. Sockets are read once per second, so this includes at least one more scan.
const SETTLED: Duration = Duration::from_millis(1500);

/// Edges as pairs of names, as in [`Edge`].
pub(super) type Edges = BTreeSet<(String, String)>;

/// The edges that the map must show for a row in one mode.
struct Wanted {
    containers: Edges,
    /// The required edges and the optional edges.
    processes: (Edges, Edges),
}

/// Checks a row in each of the modes.
#[track_caller]
pub(super) fn check(lab: &Lab, row: &Row, modes: &[Mode]) {
    let mut world = (row.world)(lab);
    for &mode in modes {
        let peers = world.launch(mode);
        let apis: Vec<Api> = peers.iter().map(Peer::api).collect();
        for api in &apis {
            check_sources(api, &world, mode);
        }
        (row.once_launched)(&mut world);
        let wanted = Wanted::of(row, mode);
        for api in &apis {
            let what = format!("{mode:?}: the edges at {}", api.address());
            wait_for(&what, || wanted.is_shown(api, &world));
        }
        check_ends(&apis[0], row, &world, mode);
        holds_for(&format!("{mode:?}: the edges"), SETTLED, || {
            apis.iter().try_for_each(|api| wanted.is_shown(api, &world))
        });
    }
}

impl Wanted {
    fn of(row: &Row, mode: Mode) -> Self {
        let owned = |edges: &mut dyn Iterator<Item = &Edge>| -> Edges {
            edges.map(|(from, to)| ((*from).to_owned(), (*to).to_owned())).collect()
        };
        let processes = row.cases.iter().map(|case| case.processes(mode));
        Self {
            containers: owned(
                &mut row.cases.iter().flat_map(|case| case.seen(mode)).filter(|(from, to)| !is_to_peer(from, to)),
            ),
            processes: (
                owned(&mut processes.clone().flat_map(|(must, _)| must)),
                owned(&mut processes.flat_map(|(_, may)| may)),
            ),
        }
    }

    fn is_shown(&self, api: &Api, world: &World) -> Result<(), String> {
        let shown = container_edges(&api.view(CONTAINERS)?, world);
        let wanted = &self.containers;
        ensure(shown == *wanted, || {
            let details = shown.difference(wanted).next().map(|(from, to)| edge_between(api, world, from, to));
            format!("containers: {shown:?} instead of {wanted:?}; details of a wrong edge: {details:?}")
        })?;
        let shown = process_edges(&api.view(PROCESSES)?, world);
        let (must, may) = &self.processes;
        let is_right = must.is_subset(&shown) && shown.difference(must).all(|edge| may.contains(edge));
        ensure(is_right, || format!("processes: {shown:?} instead of {must:?}, optionally {may:?}"))
    }
}

/// Waits until the state of each source in [`SWITCHES`] is correct on each host: `off` for a disabled source, with the flag
/// as reason, and `ok` for an enabled source.
#[track_caller]
fn check_sources(api: &Api, world: &World, mode: Mode) {
    for host in &world.hosts {
        let host = host.namespaces().name();
        for (source, flag) in SWITCHES {
            wait_for(&format!("{mode:?}: {source} of {host} at {}", api.address()), || {
                let status = api.source_of(host, source)?;
                let is_reported = if mode.flags().contains(&flag) {
                    let reason = status["reason"].as_str().unwrap_or_default();
                    status["state"] == "off" && status["mode"] == "disabled" && reason.contains(flag)
                } else {
                    status["state"] == "ok"
                };
                ensure(is_reported, || status.to_string())
            });
        }
    }
}

/// Waits until the field `confirmed` of each edge has the expected value. The field is true if both ends report the edge.
#[track_caller]
fn check_ends(api: &Api, row: &Row, world: &World, mode: Mode) {
    for case in row.cases {
        let confirmed = match case.expect(mode) {
            Expect::Confirmed => true,
            Expect::OneSided { .. } => false,
            Expect::Unseen { .. } => continue,
        };
        for (from, to) in case.edges {
            wait_for(&format!("{mode:?}: {from} → {to}, confirmed: {confirmed}"), || {
                let edge = edge_between(api, world, from, to)?;
                ensure(edge["confirmed"] == confirmed, || edge.to_string())
            });
        }
    }
}

/// Reads `/api/edge` for an edge between two nodes of the containers view.
pub(super) fn edge_between(api: &Api, world: &World, from: &str, to: &str) -> Result<Value, String> {
    let view = api.view(CONTAINERS)?;
    // Several nodes can have one name, for example all host workloads of a host. So the search begins with the edges.
    let is_named =
        |id: &str, name: &str| view.nodes.get(id).is_some_and(|node| container_name(id, node, world) == name);
    let (source, target) = edges(&view, str::to_owned)
        .into_iter()
        .find(|(source, target)| is_named(source, from) && is_named(target, to))
        .ok_or_else(|| format!("no edge from {from} to {to}"))?;
    api.edge("containers", &source, &target)
}

/// The pseudo node for machines without a peer in the hosts' network. The test itself is one of these machines.
const UNKNOWN: &str = "Unknown hosts";

/// The edges of the containers view, without those that can come from connections to a peer (see [`is_to_peer`]).
pub(super) fn container_edges(view: &View, world: &World) -> Edges {
    let name = |id: &str| view.nodes.get(id).map_or_else(|| id.to_owned(), |node| container_name(id, node, world));
    let mut edges = edges(view, name);
    edges.retain(|(from, to)| !is_to_peer(from, to));
    edges
}

/// The edges of the processes view, without those between a peer and another program. An edge between two peers stays and
/// fails the test, because the mesh's own connections must not be on the map.
fn process_edges(view: &View, world: &World) -> Edges {
    let name = |id: &str| match view.nodes.get(id) {
        None => id.to_owned(),
        Some(node) if node["pseudo"] == true => label(node).to_owned(),
        Some(node) => {
            let mut parents = node["parents"].as_array().into_iter().flatten();
            let is_on_host = parents.any(|parent| parent["id"].as_str().is_some_and(is_host_workload));
            let container = parent(node, "containers").filter(|_| !is_on_host).map(|container| alias(container, world));
            let place = container.or(parent(node, "hosts")).unwrap_or_default();
            format!("{place}/{}", label(node))
        }
    };
    let is_peer = |end: &str| end.rsplit_once('/').is_some_and(|(_, name)| name == PEER);
    let mut edges = edges(view, name);
    edges.retain(|(from, to)| is_peer(from) == is_peer(to));
    edges
}

fn edges(view: &View, name: impl Fn(&str) -> String) -> Edges {
    let of_node = |(id, node): (&String, &Value)| {
        let from = name(id);
        let targets = node["adjacency"].as_array().into_iter().flatten().filter_map(Value::as_str);
        targets.map(|to| (from.clone(), name(to))).collect::<Vec<_>>()
    };
    view.nodes.iter().flat_map(of_node).collect()
}

fn container_name(id: &str, node: &Value, world: &World) -> String {
    if id.starts_with("pseudo:uncontained:") || is_host_workload(id) {
        format!("{}/uncontained", node["labelMinor"].as_str().unwrap_or_default())
    } else {
        alias(label(node), world).to_owned()
    }
}

/// A client becomes a host workload only after some seconds, so the rows do not tell it from other processes of its host.
fn is_host_workload(id: &str) -> bool {
    id.starts_with("unit-")
}

fn alias<'n>(label: &'n str, world: &'n World) -> &'n str {
    world.names.get(label).copied().unwrap_or(label)
}

/// Whether an edge can come from connections to a peer. Peers run outside containers. Other peers and the test connect to
/// them. In the containers view, such connections share an edge with all other connections between processes outside
/// containers. So these edges are checked only in the processes view, where each peer has its own node.
fn is_to_peer(from: &str, to: &str) -> bool {
    let uncontained = |end: &str| end.ends_with("/uncontained");
    from != to && uncontained(to) && (uncontained(from) || from == UNKNOWN)
}
