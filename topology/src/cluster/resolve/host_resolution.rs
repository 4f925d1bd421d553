//! Resolves the outdated flows of one host. The cluster is only read, so several threads can resolve different hosts.

use std::sync::Arc;

use super::{AddressIndex, Edge, EdgeMap, FlowResolver};
use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::{Direction, Flow, FlowKey};

/// The next edges of a host. A map without a changed edge is shared with the previous one.
pub(crate) struct HostResolution {
    pub(crate) edges: EdgeMap,
    /// See [`HostEntry::confirming_edges`].
    pub(crate) confirming_edges: EdgeMap,
    /// The flows whose edges depend on other flows of the host. They are outdated whenever another flow is.
    pub(crate) dependent_flows: Vec<FlowKey>,
}

impl HostResolution {
    /// Reads no edges of other hosts, so the hosts can be resolved in any order.
    pub(crate) fn of(entry: &HostEntry, mut outdated: Vec<FlowKey>, cluster: &Cluster, index: &AddressIndex) -> Self {
        outdated.sort();
        outdated.dedup();
        let mut resolver = FlowResolver::new(entry, cluster, index);
        let mut next = Self {
            edges: entry.edges.clone(),
            confirming_edges: entry.confirming_edges.clone(),
            dependent_flows: Vec::new(),
        };
        let mut confirmed = Vec::new();
        for key in outdated {
            let flow = entry.graph.flows.get(&key);
            let edge = flow.and_then(|flow| resolver.edge_of(flow));
            let is_marked = |flow: &&Flow| flow.remote_has_left && key.direction == Direction::Outgoing;
            if let (Some(flow), Some((false, edge))) = (flow.filter(is_marked), &edge) {
                let addresses = resolver.reported_at(flow, edge);
                if !addresses.is_empty() {
                    confirmed.push((edge.clone(), addresses));
                    continue;
                }
            }
            next.store(key, edge);
        }
        // These edges are doubtful if other flows explain their confirmation, see `confirmations`.
        if !confirmed.is_empty() {
            let explained = resolver.explained_reports(confirmed.iter().map(|(edge, _)| edge), &next.edges);
            for (edge, addresses) in confirmed {
                resolver.dependent_flows.push(edge.flow);
                next.store(edge.flow, Some((explained.contain(&edge, &addresses), edge)));
            }
        }
        Self { dependent_flows: resolver.dependent_flows, ..next }
    }

    /// `edge` is a result of [`FlowResolver::edge_of`].
    fn store(&mut self, key: FlowKey, mut edge: Option<(bool, Edge)>) {
        for (edges, for_doubtful) in [(&mut self.edges, false), (&mut self.confirming_edges, true)] {
            match edge.take_if(|(is_doubtful, _)| *is_doubtful == for_doubtful) {
                Some((_, edge)) => _ = edges.put(Arc::new(edge)),
                None => _ = edges.remove(&key),
            }
        }
    }
}
