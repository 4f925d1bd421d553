//! Reuses the edges of a host's previous resolution. A change usually concerns a few flows, so only these are resolved again.
//!
//! A flow keeps its edge if none of these has changed:
//! - the flow itself, its owner, and the DNS names of its remote address
//! - the endpoints behind its remote address and port, on its own host or on another one
//! - the addresses, networks and resolvers of its own host, and the addresses that this host has looked up on others. After such a change,
//!   all flows of the host are resolved again.
//!
//! A flow that had no edge or a doubtful one, that is forwarded, or that uses a Unix socket, is always resolved again.
//! A property test checks that the result equals a resolution
//! from scratch (`tests/it/reuse.rs`).

use std::iter::Peekable;
use std::sync::Arc;
use std::vec::IntoIter;

use foldhash::HashSet;

use super::{EdgeList, FlowTarget, NextEdge, target};
use crate::cluster::claims::{AddressClaims, ClaimDifferences};
use crate::model::fact::{Direction, Flow, FlowOwner, Protocol};
use crate::model::graph::{FactMap, HostGraph};
use crate::model::id::ProcessId;

/// The changes of claims since the previous resolution of a host.
#[derive(Debug, Default)]
pub(crate) struct OutdatedEdges {
    /// Whether all flows must be resolved again.
    pub(crate) all: bool,
    /// The changes of the host's own claims.
    pub(crate) own: ClaimDifferences,
    /// Addresses and ports of other hosts that can lead to another server now.
    pub(super) targets: HashSet<FlowTarget>,
}

impl OutdatedEdges {
    /// Adds the result of [`outdated_at`](super::ResolutionDependencies::outdated_at).
    pub(crate) fn add(&mut self, other: Self) {
        self.all |= other.all;
        self.targets.extend(other.targets);
    }
}

/// The facts from which the edges of a host were resolved.
#[derive(Debug)]
pub(crate) struct ResolvedFacts {
    pub(crate) graph: Arc<HostGraph>,
    /// See [`Resolution::has_edge`](super::Resolution::has_edge).
    pub(crate) has_edge: Vec<bool>,
}

/// Reads the previous flows and edges of a host alongside its current flows.
pub(crate) struct ReusableEdges<'a> {
    old_graph: &'a HostGraph,
    graph: &'a HostGraph,
    claims: &'a AddressClaims,
    outdated: &'a OutdatedEdges,
    /// The previous flows that had an edge.
    old_flows: Peekable<IntoIter<(&'a Flow, NextEdge<'a>)>>,
    /// Processes that have started, ended or changed, or whose container has. Docker-proxies are always listed, because their
    /// edges have the container behind them in place of the owner.
    changed_processes: HashSet<ProcessId>,
}

impl<'a> ReusableEdges<'a> {
    /// `None` if no edge can be reused.
    pub(crate) fn new(
        (ResolvedFacts { graph: old_graph, has_edge }, old_edges): (&'a ResolvedFacts, &'a EdgeList),
        (graph, claims): (&'a HostGraph, &'a AddressClaims),
        outdated: &'a OutdatedEdges,
    ) -> Option<Self> {
        let has_same_layout = !outdated.own.layout
            && Arc::ptr_eq(&old_graph.namespaces, &graph.namespaces)
            && old_graph.host.resolvers == graph.host.resolvers;
        (has_same_layout && !outdated.all).then(|| Self {
            old_graph,
            graph,
            claims,
            outdated,
            old_flows: flows_with_edges(old_graph, has_edge, old_edges).into_iter().peekable(),
            changed_processes: changed_processes(old_graph, graph, claims),
        })
    }

    /// The previous edge of a flow, if it is still right. The calls must be in the order of the flows.
    pub(super) fn edge_of(&mut self, flow: &Flow) -> Option<NextEdge<'a>> {
        let edge = self.old_edge_of(flow).filter(|_| !self.has_new_remote(flow))?;
        let has_same_owner = match flow.key.owner {
            FlowOwner::Process(id) => !self.changed_processes.contains(&id),
            FlowOwner::Netns(_) => self.claims.owner(self.graph, flow).as_ref() == Some(edge.local_endpoint()),
            FlowOwner::Forwarded(_) => false,
        };
        has_same_owner.then_some(edge)
    }

    /// `None` if the flow is new, has changed, or had no edge.
    fn old_edge_of(&mut self, flow: &Flow) -> Option<NextEdge<'a>> {
        loop {
            let is_same = self.old_flows.peek().is_some_and(|(old, _)| std::ptr::eq(*old, flow) || *old == flow);
            let (_, edge) = self.old_flows.next_if(|(old, _)| is_same || old.key <= flow.key)?;
            if is_same {
                return Some(edge);
            }
        }
    }

    /// Whether the remote address of a flow can lead to another endpoint now.
    fn has_new_remote(&self, flow: &Flow) -> bool {
        let (OutdatedEdges { own, targets, .. }, (protocol, remote, port)) = (self.outdated, target(flow));
        let has_new_names = || {
            let (old, new) = (&self.old_graph.names, &self.graph.names);
            !Arc::ptr_eq(old, new) && old.get(&remote) != new.get(&remote)
        };
        // Connections to a loopback address end in the namespace of the flow.
        let has_new_local_server = || {
            own.has_socket(self.claims, remote, protocol, port)
                || own.doors.contains(&(flow.netns, protocol, port))
                || (remote.is_loopback() && own.published.contains(&(protocol, port)))
        };
        let has_new_server = || {
            (own.ports.contains(&port) && has_new_local_server())
                || targets.contains(&(protocol, remote, port))
                || has_new_names()
        };
        protocol == Protocol::Unix
            || own.addresses.contains(&remote)
            || (flow.key.direction == Direction::Outgoing && has_new_server())
    }
}

/// See [`ReusableEdges::changed_processes`].
fn changed_processes(old: &HostGraph, new: &HostGraph, claims: &AddressClaims) -> HashSet<ProcessId> {
    let mut changed = claims.proxies.clone();
    changed.extend(changed_keys(&old.processes, &new.processes));
    let containers: HashSet<_> = changed_keys(&old.containers, &new.containers).into_iter().collect();
    if !containers.is_empty() {
        let inside =
            new.processes.iter().filter(|(_, it)| it.container.as_ref().is_some_and(|id| containers.contains(id)));
        changed.extend(inside.map(|(id, _)| id));
    }
    changed
}

/// The keys of the facts that only one map has, or that were replaced.
fn changed_keys<'a, K: Ord, V>(old: &'a FactMap<K, V>, new: &'a FactMap<K, V>) -> Vec<&'a K> {
    let mut changed = Vec::new();
    if Arc::ptr_eq(old, new) {
        return changed;
    }
    let mut old = old.iter().peekable();
    for (key, fact) in new.iter() {
        changed.extend(std::iter::from_fn(|| old.next_if(|(other, _)| *other < key)).map(|(other, _)| other));
        if !old.next_if(|(other, _)| *other == key).is_some_and(|(_, old)| Arc::ptr_eq(old, fact)) {
            changed.push(key);
        }
    }
    changed.extend(old.map(|(key, _)| key));
    changed
}

fn flows_with_edges<'a>(graph: &'a HostGraph, has_edge: &[bool], edges: &'a EdgeList) -> Vec<(&'a Flow, NextEdge<'a>)> {
    let flows = graph.flows.values().zip(has_edge).filter_map(|(flow, has_edge)| has_edge.then_some(flow));
    let mut pairs = Vec::with_capacity(has_edge.len());
    pairs.extend(flows.zip(edges.share()));
    pairs
}
