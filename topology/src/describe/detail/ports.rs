//! The open ports of a node: the ports on which its processes accept connections.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::describe::ports::{HostPort, Reachable};
use crate::model::fact::{Process, Protocol};
use crate::model::graph::HostGraph;
use crate::view::node::NodeId;
use crate::view::{Projection, ViewKind};

/// Maximum number of ports. If there are more, those with the lowest numbers are kept.
const PORTS_MAX: usize = 1000;

/// An open port, with all sockets that listen on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = ListeningPort)]
pub struct OpenPort {
    /// Its number.
    pub port: u16,
    /// Its protocol.
    pub protocol: Protocol,
    /// The addresses on which it is open, for example `127.0.0.1`.
    pub addresses: BTreeSet<String>,
    /// The addresses and ports of the host that lead to this port of a container, for example `0.0.0.0:8080`.
    pub published: BTreeSet<String>,
    /// Names of the programs that listen.
    pub programs: BTreeSet<String>,
    /// From where connections can come, if no firewall blocks them.
    pub reachable: Reachable,
    /// Why the port can have clients that scope does not see, as text for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blind_spot: Option<String>,
}

/// The open ports of a node, by number. For a host, these are the ports in its own network namespace, and the published
/// ports of its containers. Also returns the number of ports that did not fit.
pub(super) fn of(cluster: &Cluster, kind: ViewKind, id: &NodeId) -> (Vec<OpenPort>, usize) {
    let mut ports = BTreeMap::new();
    let ids = Projection::new(kind, cluster);
    for graph in cluster.hosts().map(|(_, entry)| &*entry.graph).filter(|graph| may_have(graph, ids, id)) {
        for found in HostPort::all(graph) {
            let Some(processes) = holders(graph, &found, ids, id) else { continue };
            let port = ports.entry((found.port, found.protocol)).or_insert_with(|| OpenPort {
                port: found.port,
                protocol: found.protocol,
                addresses: BTreeSet::new(),
                published: BTreeSet::new(),
                programs: BTreeSet::new(),
                reachable: found.reachable,
                blind_spot: found.blind_spot().map(str::to_owned),
            });
            port.addresses.extend(found.listener.map(|listener| listener.key.address.to_string()));
            port.published.extend(found.published.iter().map(ToString::to_string));
            port.programs.extend(processes.iter().map(|process| process.name.clone()));
            port.reachable = port.reachable.max(found.reachable);
        }
    }
    let omitted = ports.len().saturating_sub(PORTS_MAX);
    (ports.into_values().take(PORTS_MAX).collect(), omitted)
}

/// Whether a node can have ports on this host. Most nodes are on one host, so this saves most of the work.
fn may_have(graph: &HostGraph, ids: Projection<'_>, id: &NodeId) -> bool {
    let peer = &graph.peer;
    matches!(id, NodeId::Host(host) if host == peer)
        || graph.containers.values().any(|container| ids.has_container(id, peer, container))
        || graph.listening_processes().any(|(_, process, container)| ids.has_process(id, peer, process, container))
}

/// The processes of a node that hold a port. `None` if the port does not belong to the node.
fn holders<'a>(
    graph: &'a HostGraph,
    port: &HostPort<'a>,
    ids: Projection<'_>,
    id: &NodeId,
) -> Option<Vec<&'a Process>> {
    let mut processes: Vec<&Process> = port.processes(graph).collect();
    let belongs = match id {
        NodeId::Host(_) => (port.is_in_host_network && !port.is_forwarder) || !port.published.is_empty(),
        _ if processes.is_empty() => {
            port.container.is_some_and(|container| ids.has_container(id, &graph.peer, container))
        }
        _ => {
            let container = |process| graph.container_of(process).map(AsRef::as_ref);
            processes.retain(|process| ids.has_process(id, &graph.peer, process, container(process)));
            !processes.is_empty()
        }
    };
    belongs.then_some(processes)
}
