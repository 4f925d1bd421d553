//! The open ports of a node: the ports on which its processes accept connections.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::model::fact::{Container, ListenerKey, Protocol};
use crate::model::graph::HostGraph;
use crate::view::node::NodeId;
use crate::view::{ViewKind, part};

/// Maximum number of ports. If there are more, those with the lowest numbers are kept.
const PORTS_MAX: usize = 1000;

/// An open port, with all sockets that listen on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
}

/// The open ports of a node, by number. For a host, these are the ports in its own network namespace, and the published
/// ports of its containers. Also returns the number of ports that did not fit.
pub(super) fn of(cluster: &Cluster, kind: ViewKind, id: &NodeId) -> (Vec<OpenPort>, usize) {
    let is_host = matches!(id, NodeId::Host(_));
    let mut ports = BTreeMap::new();
    for (peer, entry) in cluster.hosts() {
        let graph = &entry.graph;
        for (key, process, container) in graph.listening_processes() {
            let published = published(container, key);
            let is_shown = !is_host || !published.is_empty() || is_own_port(graph, key);
            if !is_shown || !part::is_process_of(kind, peer, process, container, id) {
                continue;
            }
            let port = ports.entry((key.port, key.protocol)).or_insert_with(|| OpenPort {
                port: key.port,
                protocol: key.protocol,
                addresses: BTreeSet::new(),
                published: BTreeSet::new(),
                programs: BTreeSet::new(),
            });
            port.addresses.insert(key.address.to_string());
            port.published.extend(published);
            port.programs.insert(process.name.clone());
        }
    }
    let omitted = ports.len().saturating_sub(PORTS_MAX);
    (ports.into_values().take(PORTS_MAX).collect(), omitted)
}

/// Where the host publishes a port of the container.
fn published(container: Option<&Container>, key: &ListenerKey) -> Vec<String> {
    let ports = container.into_iter().flat_map(|container| &container.ports);
    let ports = ports.filter(|port| (port.container_port, port.protocol) == (key.port, key.protocol));
    ports.filter_map(|port| port.published).map(|address| address.to_string()).collect()
}

/// Whether a socket listens in the host's own network namespace, for the host itself. Docker's proxy also listens there, on
/// the published ports of containers.
fn is_own_port(graph: &HostGraph, key: &ListenerKey) -> bool {
    let mut published = graph.containers.values().flat_map(|container| &container.ports);
    graph.host.netns.is_none_or(|netns| netns == key.netns)
        && !published
            .any(|port| port.protocol == key.protocol && port.published.is_some_and(|at| at.port() == key.port))
}
