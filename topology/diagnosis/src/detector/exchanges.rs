//! Finds the client and the server workload of the requests that the probe has counted.

use std::collections::HashMap;

use topology::cluster::resolve::Edge;
use topology::model::fact::{Direction, FlowOwner, Process, SymptomEndpoint};
use topology::model::metrics::{RequestCounts, RequestProtocol};
use topology::model::signal::Signal;

use super::round::Round;
use crate::endpoint;

/// The requests of one round between a workload of this host and one other end.
#[derive(Debug)]
pub(super) struct Exchange<'a> {
    pub(super) own: SymptomEndpoint,
    /// Outgoing if `own` is the client.
    pub(super) direction: Direction,
    /// `None` for clients outside the cluster.
    pub(super) other: Option<SymptomEndpoint>,
    /// The port of the server, as `own` sees it.
    pub(super) port: u16,
    /// The port on which the server listens.
    pub(super) server_port: u16,
    pub(super) protocol: RequestProtocol,
    pub(super) counts: &'a RequestCounts,
}

impl Exchange<'_> {
    /// Whether a workload calls itself, as its health check does.
    pub(super) fn is_internal(&self) -> bool {
        self.other.as_ref().is_some_and(|other| other.name == self.own.name)
    }
}

/// Leaves out the requests of monitors and of the infrastructure.
pub(super) fn of_round<'a>(round: Round<'_>, signals: &'a [Signal]) -> Vec<Exchange<'a>> {
    if signals.is_empty() {
        return Vec::new();
    }
    let edges: HashMap<u32, &Edge> = round.host.edges.values().map(|edge| (edge.serial, edge)).collect();
    signals.iter().filter_map(|signal| exchange(round, &edges, signal)).collect()
}

fn exchange<'a>(round: Round<'_>, edges: &HashMap<u32, &Edge>, signal: &'a Signal) -> Option<Exchange<'a>> {
    let &Signal::Requests { owner, netns, direction, port, protocol, flow, ref counts } = signal else { return None };
    let graph = &round.host.graph;
    let edge = flow.and_then(|serial| edges.get(&serial));
    // The server behind a port forwarder has the same requests.
    let is_forwarder = |id| graph.processes.get(&id).is_some_and(|process| Process::is_forwarder(&process.name));
    if matches!(owner, FlowOwner::Process(id) if is_forwarder(id)) || edge.is_some_and(|edge| !endpoint::is_use(edge)) {
        return None;
    }
    let own = endpoint::of_owner(graph, owner, netns)?;
    let (other, server_port) = match direction {
        Direction::Incoming => (edge.and_then(|edge| endpoint::of_end(round.cluster, &edge.client)), port),
        Direction::Outgoing => (Some(endpoint::of_server(round.cluster, graph, edge?, netns)), edge?.server_socket.1),
    };
    Some(Exchange { own, direction, other, port, server_port, protocol, counts })
}
