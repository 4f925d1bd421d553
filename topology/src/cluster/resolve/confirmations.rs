//! Decides whether a server's report confirms a flow with the mark `remote_has_left`. It does only if no newer flow explains the report.
//!
//! A server sees all processes of a host or a container at one address. If one of them connects to the next owner of a port, the
//! server's report says nothing about the old connections of the others.

use std::net::IpAddr;

use foldhash::HashSet;

use super::{Edge, EdgeMap, FlowResolver};
use crate::model::fact::{Direction, Flow, Protocol};
use crate::model::id::{HostId, Netns};

/// The host, namespace, port and protocol at which connections end.
type ServerSocket = (Option<HostId>, (Option<Netns>, u16), Protocol);

fn server_socket(edge: &Edge) -> ServerSocket {
    (edge.server.peer().cloned(), edge.server_socket, edge.flow.protocol)
}

/// The reports of servers that flows without a mark explain.
pub(super) struct ExplainedReports(HashSet<(ServerSocket, IpAddr)>);

impl ExplainedReports {
    /// Whether the server of an edge reports its client only at explained `addresses`.
    pub(super) fn contain(&self, edge: &Edge, addresses: &[IpAddr]) -> bool {
        addresses.iter().all(|at| self.0.contains(&(server_socket(edge), *at)))
    }
}

impl FlowResolver<'_> {
    /// The explained reports of the servers of the `marked` edges. `edges` must be up to date for all flows without a mark.
    pub(super) fn explained_reports<'e>(
        &mut self,
        marked: impl Iterator<Item = &'e Edge>,
        edges: &EdgeMap,
    ) -> ExplainedReports {
        let sockets = HashSet::from_iter(marked.map(server_socket));
        let mut explained = HashSet::default();
        let outgoing = edges.values().filter(|edge| edge.flow.direction == Direction::Outgoing);
        for edge in outgoing.filter(|edge| sockets.contains(&server_socket(edge))) {
            if let Some(flow) = self.own.graph.flows.get(&edge.flow).filter(|flow| !flow.remote_has_left) {
                explained.extend(self.reported_at(flow, edge).into_iter().map(|at| (server_socket(edge), at)));
            }
        }
        ExplainedReports(explained)
    }

    /// The addresses at which the server of an outgoing flow reports its client. Empty if a marked flow needs no confirmation,
    /// or if a flow without a mark may be older than its server.
    pub(super) fn reported_at(&mut self, flow: &Flow, edge: &Edge) -> Vec<IpAddr> {
        self.lists_reports = true;
        let found = self.server(flow, &edge.client);
        self.lists_reports = false;
        found.map_or_default(|found| found.reported_at)
    }
}
