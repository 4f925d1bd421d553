//! Decides which new flows of young processes are urgent. The first flows between two ends are a new edge on the map. Later
//! flows usually come from a program that is started again and again.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use gossip::mesh::Time;
use topology::Netns;
use topology::model::fact::{Direction, Flow, Protocol};

/// Number of flows of an edge that count as new within [`PERIOD`]. A new process needs two, because its first flow belongs to
/// its network namespace. The third is for a second process.
const FLOWS_PER_PERIOD: u8 = 3;

const PERIOD: Duration = Duration::from_secs(60);

/// Maximum number of edges in one period. Flows of further edges do not count as new.
const EDGES_MAX: usize = 256;

/// A flow without its process.
type EdgeKey = (Netns, Direction, Protocol, IpAddr, u16);

/// Counts the new flows of each edge.
#[derive(Debug, Default)]
pub(super) struct NewEdges {
    flows: BTreeMap<EdgeKey, u8>,
    /// End of the current period. `None` before the first flow.
    until: Option<Time>,
}

impl NewEdges {
    /// Counts a new flow. Returns whether it is among the first of its edge.
    pub(super) fn admit(&mut self, now: Time, flow: &Flow) -> bool {
        if self.until.is_none_or(|until| until <= now) {
            *self = Self { flows: BTreeMap::new(), until: Some(now + PERIOD) };
        }
        let edge = (flow.netns, flow.key.direction, flow.key.protocol, flow.key.remote, flow.key.port);
        if self.flows.len() >= EDGES_MAX && !self.flows.contains_key(&edge) {
            return false;
        }
        let flows = self.flows.entry(edge).or_default();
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
    fn only_the_first_flows_of_a_limited_number_of_edges_are_new() {
        let mut edges = NewEdges::default();
        let mut admit = |second, port| {
            let owner = FlowOwner::Netns(Netns(1));
            let remote = [10, 0, 0, 1].into();
            let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port };
            edges.admit(Time::from_secs(second), &Flow::new(key, 0, Netns(1), Timestamp(0)))
        };
        assert_eq!([0, 1, 2, 3, 59, 60].map(|second| admit(second, 0)), [true, true, true, false, false, true]);
        assert_eq!((1..1000).filter(|port| admit(61, *port)).count(), EDGES_MAX - 1);
    }
}
