//! A server's report confirms a marked flow only if no newer flow explains the report.
//!
//! A server sees all processes of a host or a container at one address. If one of them connects to the next owner of a port, the
//! server's report says nothing about the old connections of the others.

use std::net::IpAddr;

use foldhash::HashSet;

use super::{Edge, FlowResolver, NextEdge};
use crate::model::fact::{Direction, Flow, Protocol};
use crate::model::id::{HostId, Netns};

/// The host, namespace, port and protocol at which connections end.
type ServerSocket<'a> = (Option<&'a HostId>, (Option<Netns>, u16), Protocol);

fn server_socket(edge: &Edge) -> ServerSocket<'_> {
    (edge.server.peer(), edge.server_socket, edge.protocol)
}

/// A flow with its edge, and whether the edge is doubtful.
pub(super) type ResolvedFlow<'a> = (&'a Flow, bool, NextEdge<'a>);

impl FlowResolver<'_> {
    /// Makes the edge of each marked flow doubtful, if flows without a mark explain all reports that confirm it.
    pub(super) fn doubt_explained(&mut self, resolved: &mut [ResolvedFlow<'_>]) {
        let outgoing = || {
            let all = resolved.iter().enumerate();
            all.filter(|(_, (flow, is_doubtful, _))| !is_doubtful && flow.key.direction == Direction::Outgoing)
        };
        let marked = || outgoing().filter(|(_, (flow, ..))| flow.remote_has_left);
        let sockets: HashSet<ServerSocket<'_>> = marked().map(|(_, (.., edge))| server_socket(edge)).collect();
        if sockets.is_empty() {
            return;
        }
        let mut explained = HashSet::default();
        for (_, (flow, _, edge)) in outgoing() {
            if !flow.remote_has_left && sockets.contains(&server_socket(edge)) {
                explained.extend(self.reported_at(flow, edge).into_iter().map(|at| (server_socket(edge), at)));
            }
        }
        let mut doubtful = Vec::new();
        for (index, (flow, _, edge)) in marked() {
            let addresses = self.reported_at(flow, edge);
            if !addresses.is_empty() && addresses.iter().all(|at| explained.contains(&(server_socket(edge), *at))) {
                doubtful.push(index);
            }
        }
        for index in doubtful {
            resolved[index].1 = true;
        }
    }

    /// The addresses at which the server of an outgoing flow reports its client. Empty if a marked flow needs no confirmation,
    /// or if a flow without a mark may be older than its server.
    fn reported_at(&mut self, flow: &Flow, edge: &Edge) -> Vec<IpAddr> {
        self.lists_reports = true;
        self.server(flow, &edge.client).map(|found| found.reported_at).unwrap_or_default()
    }
}
