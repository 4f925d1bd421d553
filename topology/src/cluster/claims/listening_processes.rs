//! Tells the connections of the server that listens on a port from those of an earlier server. When a server ends, its flows
//! pass to an ancestor and stay for a while. They say nothing about the clients of the next server.

use foldhash::HashSet;

use super::{Endpoint, NamespacePort};
use crate::model::graph::HostGraph;
use crate::model::id::ProcessId;

/// Maximum number of generations from a listening process to its workers. The limit also ends a cycle of parents.
const GENERATIONS_MAX: usize = 8;

/// How the endpoint that has accepted connections is related to the listeners of their port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// A listening process, or a descendant of one.
    Server,
    /// Another endpoint.
    Other,
    /// No known process listens on the port.
    Unknown,
}

/// The running processes that listen on each port of a host.
#[derive(Default)]
pub(super) struct ListeningProcesses {
    ports: HashSet<NamespacePort>,
    processes: HashSet<(NamespacePort, ProcessId)>,
}

impl ListeningProcesses {
    pub(super) fn of(graph: &HostGraph) -> Self {
        let mut listening = Self::default();
        listening.ports.reserve(graph.listeners.len());
        listening.processes.reserve(graph.listeners.len());
        for listener in graph.listeners.values() {
            let port = (listener.key.netns, listener.key.protocol, listener.key.port);
            for id in listener.owners.iter().filter(|id| graph.processes.contains_key(id)) {
                listening.ports.insert(port);
                listening.processes.insert((port, *id));
            }
        }
        listening
    }

    pub(super) fn holder(&self, graph: &HostGraph, port: NamespacePort, endpoint: &Endpoint) -> Holder {
        if !self.ports.contains(&port) {
            return Holder::Unknown;
        }
        let Endpoint::Process { process, .. } = endpoint else { return Holder::Other };
        let mut lineage = std::iter::successors(Some(process), |it| graph.process(it.parent)).take(GENERATIONS_MAX);
        if lineage.any(|it| self.processes.contains(&(port, it.id))) { Holder::Server } else { Holder::Other }
    }
}
