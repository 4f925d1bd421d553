//! Resolves the outdated flows of one host. The cluster is only read, so several threads can resolve different hosts.

use std::sync::Arc;

use super::dependencies::{Input, InputLog, Inputs};
use super::{AddressIndex, ClusterLookup, Edge, EdgeMap, FlowResolver};
use crate::cluster::claims::HostLookup;
use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::{Direction, Flow, FlowKey};

/// The next edges of a host. A map without a changed edge is shared with the previous one.
pub(crate) struct HostResolution {
    pub(crate) edges: EdgeMap,
    /// See [`HostEntry::confirming_edges`].
    pub(crate) confirming_edges: EdgeMap,
    /// The inputs of the flows that were outdated.
    pub(crate) inputs: Vec<(FlowKey, Inputs)>,
}

impl HostResolution {
    /// Reads no edges of other hosts, so the hosts can be resolved in any order.
    pub(crate) fn of(entry: &HostEntry, outdated: &[FlowKey], cluster: &Cluster, index: &AddressIndex) -> Self {
        let log = &InputLog::default();
        let mut resolver =
            FlowResolver::new(HostLookup::new(entry, Some(log)), ClusterLookup::new(cluster, index, log));
        let mut next = Self {
            edges: entry.edges.clone(),
            confirming_edges: entry.confirming_edges.clone(),
            inputs: Vec::with_capacity(outdated.len()),
        };
        let mut marked = Vec::new();
        for key in outdated {
            let Some(flow) = entry.graph.flows.get(key) else {
                next.store(*key, None, Inputs::new());
                continue;
            };
            match resolver.edge_of(flow) {
                Some((false, edge)) if flow.remote_has_left && flow.key.direction == Direction::Outgoing => {
                    marked.push((flow, edge, log.take()));
                }
                edge => next.store(flow.key, edge, log.take()),
            }
        }
        next.store_marked(marked, &mut resolver, log);
        next
    }

    /// Stores the edges that are doubtful if other flows explain their confirmation, see [`confirmations`](super::confirmations).
    fn store_marked(&mut self, marked: Vec<(&Flow, Edge, Inputs)>, resolver: &mut FlowResolver<'_>, log: &InputLog) {
        let mut confirmed = Vec::new();
        for (flow, edge, inputs) in marked {
            inputs.iter().for_each(|input| log.add(*input));
            match resolver.reported_at(flow, &edge) {
                addresses if addresses.is_empty() => self.store(flow.key, Some((false, edge)), log.take()),
                addresses => confirmed.push((edge, addresses, log.take())),
            }
        }
        if confirmed.is_empty() {
            return;
        }
        // Only the first flow gets the inputs of this call. That is enough, because all these flows are resolved together.
        let explained = resolver.explained_reports(confirmed.iter().map(|(edge, ..)| edge), &self.edges);
        for (edge, addresses, inputs) in confirmed {
            inputs.iter().for_each(|input| log.add(*input));
            log.add(Input::AnyFlow.of(resolver.own.peer));
            self.store(edge.flow, Some((explained.contain(&edge, &addresses), edge)), log.take());
        }
    }

    /// `edge` is a result of [`FlowResolver::edge_of`].
    fn store(&mut self, key: FlowKey, mut edge: Option<(bool, Edge)>, inputs: Inputs) {
        for (edges, for_doubtful) in [(&mut self.edges, false), (&mut self.confirming_edges, true)] {
            match edge.take_if(|(is_doubtful, _)| *is_doubtful == for_doubtful) {
                Some((_, edge)) => _ = edges.put(Arc::new(edge)),
                None => _ = edges.remove(&key),
            }
        }
        self.inputs.push((key, inputs));
    }
}
