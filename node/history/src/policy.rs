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

use crate::relations::SeenRelation;

pub use compose::compose;
pub use nftables::nftables;

/// The beginning of each line that says why a policy may forbid connections that are needed.
pub const WARNING: &str = "# WARNING: ";

/// The input of a policy.
#[derive(Clone, Debug)]
pub struct Evidence {
    /// The relations of the period, in any order.
    pub relations: Vec<SeenRelation>,
    /// The beginning of the period. It ends now.
    pub since: Timestamp,
    /// Why relations may be missing, as text for people.
    pub warnings: Vec<String>,
}

impl Evidence {
    /// The relations with an end on this host, ordered by their ends. Those over loopback are left out, because no rule affects them.
    fn of_host(&self, host: &str) -> Vec<&SeenRelation> {
        let is_here = |seen: &&SeenRelation| seen.key.client.host == host || seen.key.server.host == host;
        let is_loopback = |seen: &SeenRelation| {
            !seen.addresses.is_empty() && seen.addresses.iter().all(|address| address.to_canonical().is_loopback())
        };
        let mut relations: Vec<_> = self.relations.iter().filter(is_here).filter(|seen| !is_loopback(seen)).collect();
        relations.sort_by_key(|seen| &seen.key);
        relations
    }
}
