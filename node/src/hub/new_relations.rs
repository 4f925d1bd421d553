//! Decides which new flows of young processes are urgent. The first flows of a relation are a new edge on the map. Later
//! flows usually come from a program that is started again and again.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use gossip::mesh::Time;
use topology::Netns;
use topology::model::fact::{Direction, Flow, Protocol};

/// Number of flows of a relation that count as new within [`PERIOD`]. A new process needs two, because its first flow belongs to
/// its network namespace. The third is for a second process.
const FLOWS_PER_PERIOD: u8 = 3;

const PERIOD: Duration = Duration::from_secs(60);

/// Maximum number of relations in one period. Flows of further relations do not count as new.
const RELATIONS_MAX: usize = 256;

/// A flow without its process.
type Relation = (Netns, Direction, Protocol, IpAddr, u16);

/// Counts the new flows of each relation.
#[derive(Debug, Default)]
pub(super) struct NewRelations {
    flows: BTreeMap<Relation, u8>,
    /// End of the current period. `None` before the first flow.
    until: Option<Time>,
}

impl NewRelations {
    /// Counts a new flow. Returns whether it is among the first of its relation.
    pub(super) fn admit(&mut self, now: Time, flow: &Flow) -> bool {
        if self.until.is_none_or(|until| until <= now) {
            *self = Self { flows: BTreeMap::new(), until: Some(now + PERIOD) };
        }
        let relation = (flow.netns, flow.key.direction, flow.key.protocol, flow.key.remote, flow.key.port);
        if self.flows.len() >= RELATIONS_MAX && !self.flows.contains_key(&relation) {
            return false;
        }
        let flows = self.flows.entry(relation).or_default();
        *flows = flows.saturating_add(1);
        *flows <= FLOWS_PER_PERIOD
    }
}

#[cfg(test)]
mod tests {
    use topology::Timestamp;
    use topology::model::fact::{FlowKey, FlowOwner};

    use super::*;

    #[test]
    fn only_the_first_flows_of_a_limited_number_of_relations_are_new() {
        let mut relations = NewRelations::default();
        let mut admit = |second, port| {
            let owner = FlowOwner::Netns(Netns(1));
            let remote = [10, 0, 0, 1].into();
            let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port };
            relations.admit(Time::from_secs(second), &Flow::new(key, 0, Netns(1), Timestamp(0)))
        };
        assert_eq!([0, 1, 2, 3, 59, 60].map(|second| admit(second, 0)), [true, true, true, false, false, true]);
        assert_eq!((1..1000).filter(|port| admit(61, *port)).count(), RELATIONS_MAX - 1);
    }
}
