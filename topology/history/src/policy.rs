//! Turns the relations that were seen into advice: what a Compose project does not need, and rules for a firewall.
//!
//! A policy is text for people, who read it and then apply it. Its comments give the evidence, and say what scope
//! cannot know. The same input always gives the same text. Names come from other hosts, so they cannot end a line or a string.

mod compose;
mod nftables;
#[cfg(test)]
mod tests;
mod text;
mod workloads;

use topology::Timestamp;
use topology::model::fact::Protocol;
use topology::model::graph::HostGraph;

use crate::relations::SeenRelation;
use text::PolicyText;

pub use compose::compose;
pub use nftables::{Verdict, nftables};

/// The beginning of each line that says why a policy may forbid connections that are needed.
pub const WARNING: &str = "# WARNING: ";

/// The beginning of the second line. Version 0.1.0 has no such line.
pub const PERIOD: &str = "# scope has observed the connections ";

/// The period of a policy, and what is known to be missing from it.
#[derive(Clone, Debug)]
pub struct Evidence {
    /// The beginning of the period for which the hosts have a history.
    pub since: Timestamp,
    /// Its end, the present.
    pub until: Timestamp,
    /// Why relations may be missing, as text for people.
    pub warnings: Vec<String>,
}

impl Evidence {
    /// `from TIME to TIME`.
    fn period(&self) -> String {
        format!("from {} to {}", text::whole_seconds(self.since), text::whole_seconds(self.until))
    }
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
    /// The relations that use a network, ordered by their ends.
    fn ordered(&self) -> Vec<&SeenRelation> {
        let mut relations = Vec::from_iter(self.relations.iter().filter(|seen| seen.key.protocol != Protocol::Unix));
        relations.sort_by_key(|seen| &seen.key);
        relations
    }

    /// Warns if the host can have missed connections.
    fn write_warnings(&self, text: &mut PolicyText) {
        if !self.graph.status.counts_every_end() {
            let host = self.graph.name();
            text.warning(&format!("eBPF does not work fully on {host}, so short connections may be missing"));
        }
    }
}
