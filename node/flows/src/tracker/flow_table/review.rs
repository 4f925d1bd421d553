//! Decides which Internet addresses are *named*, which means that their flows are published. All others are aggregated.
//!
//! Each change of the named addresses is a message to all hosts. So these rules keep them stable, for each [`ServicePort`]:
//! - The first [`NAMED_MAX`] addresses are named at once. A port with few addresses never has an aggregate.
//! - While the port has an aggregate, each new address is aggregated. It can become named only after [`REGULAR_AFTER`].
//! - Each review names at most one address. If there is no free place, this address must be twice as important as the
//!   address that it replaces.
//! - The aggregates end when the port has only half of [`NAMED_MAX`] addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use topology::Netns;
use topology::cluster::aggregates::is_aggregate;
use topology::model::fact::{Direction, FlowKey, Protocol};

use super::{FLOWS_MAX, FlowEntry, FlowTable, InternetTest, RATE_INTERVAL};

/// Maximum number of named addresses of a port.
pub(in crate::tracker) const NAMED_MAX: usize = 32;

/// Time for which an aggregated address must have connections before it can become named. Most visitors leave earlier.
pub(in crate::tracker) const REGULAR_AFTER: Duration = Duration::from_secs(60);

/// Number of aggregated flows above which a review forgets the oldest idle ones. Their connections stay in their aggregates. This
/// number of flows needs about 3 MB.
pub(in crate::tracker) const AGGREGATED_KEPT: usize = 8192;

/// Maximum number of aggregated flows, including those with open connections. Further flows are left out.
pub(super) const AGGREGATED_MAX: usize = AGGREGATED_KEPT + FLOWS_MAX;

/// A port with at most this number of aggregated flows forgets none of them early. So a busy port cannot end the aggregates of another.
const SMALL_PORT_MAX: usize = 256;

/// For the importance of an address, one connection counts like this number of bytes.
const BYTES_PER_CONNECTION: u64 = 10_000;

/// The port of a server, as one namespace uses or offers it. The workers of a server share its named addresses.
pub(super) type ServicePort = (Netns, Direction, Protocol, u16);

/// The Internet addresses of a port at the last review, and those that came since.
#[derive(Default)]
pub(super) struct PortAddresses {
    /// The named addresses with their importance.
    named: BTreeMap<IpAddr, u64>,
    /// Number of aggregated flows.
    aggregated: usize,
    /// The importance and the address of the most important aggregated flow that can become named.
    candidate: Option<(u64, IpAddr)>,
}

impl PortAddresses {
    /// Takes the address of a new flow. Returns whether the address is named.
    pub(super) fn admit(&mut self, address: IpAddr) -> bool {
        if self.aggregated == 0 && self.named.len() < NAMED_MAX {
            self.named.entry(address).or_default();
        }
        let is_named = self.named.contains_key(&address);
        self.aggregated += usize::from(!is_named);
        is_named
    }

    /// Ends the aggregates, or names the candidate if it is important enough.
    fn choose(&mut self, direction: Direction) {
        if self.named.len() + self.aggregated <= NAMED_MAX / 2 {
            self.aggregated = 0;
        }
        let Some((importance, address)) = self.candidate else { return };
        // A named server is never replaced, because the result of its reverse lookup can make it a known service.
        if self.named.len() >= NAMED_MAX && direction == Direction::Incoming {
            let least = self.named.iter().map(|(address, importance)| (*importance, *address)).min();
            if let Some((_, replaced)) = least.filter(|(least, _)| importance / 2 > *least) {
                self.named.remove(&replaced);
            }
        }
        if self.named.len() < NAMED_MAX {
            self.named.insert(address, importance);
        }
    }

    fn is_named(&self, address: IpAddr) -> bool {
        self.aggregated == 0 || self.named.contains_key(&address)
    }
}

impl FlowEntry {
    pub(super) fn port(&self) -> ServicePort {
        let FlowKey { direction, protocol, port, .. } = self.flow.key;
        (self.flow.netns, direction, protocol, port)
    }

    /// Bytes and connections per minute, on average since the flow began. Open connections count twice.
    pub(super) fn importance(&self, now: Instant) -> u64 {
        let total = self.total();
        let connections = total.count.saturating_add(self.open.count).saturating_mul(BYTES_PER_CONNECTION);
        let all = connections.saturating_add(total.sent).saturating_add(total.received);
        all.saturating_mul(60) / now.saturating_duration_since(self.since).as_secs().max(60)
    }

    fn is_regular(&self) -> bool {
        self.flow.open && self.active_at.saturating_duration_since(self.since) >= REGULAR_AFTER
    }
}

impl FlowTable {
    /// Replaces the test for Internet addresses. The next round applies it to all flows.
    pub(in crate::tracker) fn set_internet_test(&mut self, test: InternetTest) {
        self.internet_test = Some(test);
        self.is_test_new = true;
    }

    /// Forgets old aggregated flows, chooses the named addresses, and moves flows between the two tables.
    pub(super) fn review(&mut self, now: Instant) {
        self.aggregated.retain(|_, entry| {
            entry.update_open(now, &self.timing);
            entry.idle(now) < self.timing.flow_removed_after
        });
        self.test_again(now);
        self.count_addresses(now);
        self.forget_oldest(now);
        self.ports.iter_mut().for_each(|((_, direction, ..), port)| port.choose(*direction));
        self.move_flows();
        let used: BTreeSet<FlowKey> = self.aggregated.values().fold(BTreeSet::new(), |mut used, entry| {
            used.insert(entry.aggregate_key());
            used
        });
        let before = self.flows.len();
        self.flows.retain(|key, _| !is_aggregate(key.remote) || used.contains(key));
        self.has_changed |= before != self.flows.len();
        self.is_list_due = true;
    }

    /// Finds the flows that no longer belong to the Internet. The result for a server can change without a new test,
    /// because its DNS name can arrive after its first connection.
    fn test_again(&mut self, now: Instant) {
        let Some(test) = &self.internet_test else { return };
        let is_test_new = std::mem::take(&mut self.is_test_new);
        let entries = self.flows.values_mut().chain(self.aggregated.values_mut().map(AsMut::as_mut));
        for entry in entries.filter(|entry| entry.is_internet) {
            if is_test_new || (entry.flow.key.direction == Direction::Outgoing && entry.flow.open) {
                entry.is_internet = test(&entry.flow.key, now);
            }
        }
    }

    fn count_addresses(&mut self, now: Instant) {
        self.ports.clear();
        for entry in self.flows.values().filter(|entry| entry.is_internet) {
            let importance =
                self.ports.entry(entry.port()).or_default().named.entry(entry.flow.key.remote).or_default();
            *importance = importance.saturating_add(entry.importance(now));
        }
        for entry in self.aggregated.values().filter(|entry| entry.is_internet) {
            let port = self.ports.entry(entry.port()).or_default();
            let address = entry.flow.key.remote;
            port.aggregated += 1;
            if entry.is_regular() && !port.named.contains_key(&address) {
                port.candidate = port.candidate.max(Some((entry.importance(now), address)));
            }
        }
    }

    /// Keeps about [`AGGREGATED_KEPT`] aggregated flows. A flow that was active since the last review always stays, because the
    /// tracker may still move one of its connections to another flow.
    fn forget_oldest(&mut self, now: Instant) {
        let too_many = self.aggregated.len().saturating_sub(AGGREGATED_KEPT);
        if too_many == 0 {
            return;
        }
        let ports = &self.ports;
        let can_go = |entry: &FlowEntry| {
            let is_of_large_port = ports.get(&entry.port()).is_some_and(|port| port.aggregated > SMALL_PORT_MAX);
            entry.is_internet && entry.idle(now) >= RATE_INTERVAL && is_of_large_port
        };
        let mut times: Vec<Instant> =
            self.aggregated.values().filter(|entry| can_go(entry)).map(|entry| entry.active_at).collect();
        let Some(last) = too_many.min(times.len()).checked_sub(1) else { return };
        let until = *times.select_nth_unstable(last).1;
        self.aggregated.retain(|_, entry| entry.active_at > until || !can_go(entry));
    }

    /// Publishes the aggregated flows that are named or left the Internet. Aggregates the published flows that lost their place.
    fn move_flows(&mut self) {
        let ports = &self.ports;
        let is_published = |entry: &FlowEntry| {
            !entry.is_internet || ports.get(&entry.port()).is_none_or(|port| port.is_named(entry.flow.key.remote))
        };
        let replaced: Vec<FlowEntry> =
            self.flows.extract_if(|_, entry| !is_published(entry)).map(|(_, entry)| entry).collect();
        let room = FLOWS_MAX.saturating_sub(self.flows.len());
        let named = self.aggregated.values().filter(|entry| is_published(entry)).map(|entry| entry.flow.key);
        for key in named.take(room).collect::<Vec<_>>() {
            let Some(entry) = self.take_from_aggregate(&key) else { continue };
            if entry.is_internet {
                self.ports.entry(entry.port()).or_default().named.entry(key.remote).or_default();
            }
            self.publish(*entry);
        }
        for entry in replaced {
            self.has_changed = true;
            self.add_to_aggregate(Box::new(entry));
        }
    }
}
