//! Resolves the flows of one host without a change of the writer. So several threads can resolve different hosts.

use std::sync::Arc;

use super::{Cluster, HostEntry};
use crate::cluster::resolve::{
    self, AddressIndex, ClusterLookup, OutdatedEdges, Resolution, ResolvedFacts, ReusableEdges,
};
use crate::model::graph::HostGraph;
use crate::model::id::HostId;

/// The resolution of one host, before the writer stores it.
pub(super) struct HostResolution {
    pub(super) graph: Arc<HostGraph>,
    pub(super) resolution: Resolution,
    /// Whether all flows were resolved, because no edge could be reused.
    pub(super) is_complete: bool,
    /// Whether the edges differ from those in the host's entry.
    pub(super) differs: bool,
}

impl HostResolution {
    /// Reads only the claims of other hosts, so the hosts can be resolved in any order.
    pub(super) fn of(
        entry: &HostEntry,
        old_facts: Option<&ResolvedFacts>,
        outdated: &OutdatedEdges,
        cluster: &Cluster,
        index: &AddressIndex,
    ) -> Self {
        let now = (&*entry.graph, &*entry.claims);
        let reusable = old_facts.and_then(|old| ReusableEdges::new((old, &entry.edges), now, outdated));
        let is_complete = reusable.is_none();
        let claims_of = &|peer: &HostId| cluster.hosts.get(peer).map(|entry| &*entry.claims);
        let around = ClusterLookup { index, services: &cluster.internet.services, claims_of };
        let resolution = resolve::resolve(now, &around, &entry.edges, reusable);
        let differs = *entry.edges != resolution.edges || *entry.confirming_edges != resolution.confirming_edges;
        Self { graph: entry.graph.clone(), resolution, is_complete, differs }
    }
}
