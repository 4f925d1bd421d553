//! Turns the relations that were seen into rules that allow these and no others.
//!
//! A policy is text for people, who read it and then apply it. Its comments say how often each relation was seen, and what the format
//! cannot express. The same input always gives the same text. Names come from other hosts, so they cannot end a line or a string.

mod compose;
mod graph;
mod nftables;
#[cfg(test)]
mod tests;
mod text;
mod workloads;

use topology::Timestamp;
use topology::model::graph::HostGraph;

use crate::relations::SeenRelation;

pub use compose::compose;
pub use nftables::nftables;

/// The beginning of each line that says why a policy may forbid connections that are needed.
pub const WARNING: &str = "# WARNING: ";

/// The period of a policy, and what is known to be missing from it.
#[derive(Clone, Debug)]
pub struct Evidence {
    /// The beginning of the period. It ends now.
    pub since: Timestamp,
    /// Why relations may be missing, as text for people.
    pub warnings: Vec<String>,
}

/// A host, and the relations that it has reported itself. Reports of other hosts do not count, so that they cannot widen its rules.
#[derive(Clone, Debug)]
pub struct HostRelations<'a> {
    /// The current facts of the host.
    pub graph: &'a HostGraph,
    /// The relations of the period, in any order.
    pub relations: Vec<SeenRelation>,
}

impl HostRelations<'_> {
    /// The relations, ordered by their ends. Those over loopback are left out, because no rule affects them.
    fn ordered(&self) -> Vec<&SeenRelation> {
        let is_loopback = |seen: &SeenRelation| {
            !seen.addresses.is_empty() && seen.addresses.iter().all(|address| address.to_canonical().is_loopback())
        };
        let mut relations: Vec<_> = self.relations.iter().filter(|seen| !is_loopback(seen)).collect();
        relations.sort_by_key(|seen| &seen.key);
        relations
    }
}
