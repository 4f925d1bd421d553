//! Sums of flows with Internet addresses, see [`topology::cluster::sums`].
//!
//! A flow is either *published* or *summed*. A summed flow is in a table of its own, and each of its connections is also
//! counted in its sum. The sum is a published flow. So the published flows count each connection exactly once, and a flow
//! can move between the two tables at any time. No round reads all summed flows, except the [review](super::review).
//!
//! Invariant: the sum of each summed flow is in the table of published flows.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Instant;

use topology::Timestamp;
use topology::cluster::sums::{
    LISTED_MAX, LISTED_PER_SUM_MAX, SumContent, SummedAddresses, SummedTraffic, is_sum, sum_address,
};
use topology::model::fact::{Flow, FlowKey};

use super::recent::RecentPeriod;
use super::{FlowEntry, FlowTable, clamped, two_digits};
use crate::ClockReading;

/// Decides at a time whether the remote end of a flow belongs to the Internet. Only such flows are summed.
pub type InternetTest = Box<dyn Fn(&FlowKey, Instant) -> bool + Send>;

impl FlowEntry {
    /// The key of the sum that this flow belongs to while it is summed.
    pub(super) fn sum_key(&self) -> FlowKey {
        FlowKey { remote: sum_address(self.flow.via.map(|via| via.port())), ..self.flow.key }
    }

    /// Removes the connections and the rates of `other` from this sum.
    fn subtract(&mut self, other: &Self) {
        self.open = self.open.minus(other.open);
        self.ended = self.ended.minus(other.ended);
        self.samples = self.samples.minus(other.samples);
        self.rated = self.rated.minus(other.rated);
        self.sent_rate = self.sent_rate.saturating_sub(other.sent_rate);
        self.received_rate = self.received_rate.saturating_sub(other.received_rate);
    }

    fn traffic(&self, period: RecentPeriod, now: ClockReading) -> SummedTraffic {
        let idle = now.clock.saturating_duration_since(self.active_at);
        SummedTraffic {
            open: clamped(self.open.count),
            ended: self.recently_ended(period, now.clock),
            opened: clamped(self.total().count),
            sent: two_digits(self.sent_rate),
            received: two_digits(self.received_rate),
            rtt_micros: clamped(two_digits(self.rtt_micros.into())),
            counters: self.total().counters.map(clamped),
            fading: !self.flow.open,
            first_seen: self.flow.first_seen,
            last_seen: Timestamp(now.at.0.saturating_sub(idle.as_secs().saturating_mul(1000))),
        }
    }
}

impl FlowTable {
    /// Applies `change` to a flow, and to its sum if the flow is summed. Returns false if there is no such flow.
    pub(super) fn update(&mut self, key: &FlowKey, change: impl Fn(&mut FlowEntry)) -> bool {
        if let Some(entry) = self.summed.get_mut(key) {
            change(entry);
            self.flows.entry(entry.sum_key()).and_modify(change);
            return true;
        }
        self.flows.get_mut(key).filter(|_| !is_sum(key.remote)).map(change).is_some()
    }

    /// Stores a flow as summed, and adds its connections to its sum.
    pub(super) fn add_to_sum(&mut self, entry: Box<FlowEntry>) {
        let key = entry.sum_key();
        if !self.flows.contains_key(&key) {
            let flow = Flow { key, ..entry.flow.clone() };
            self.publish(FlowEntry::new(flow, entry.active_at, entry.rated_at));
        }
        let Some(sum) = self.flows.get_mut(&key) else { return };
        let (before, read_at) = (sum.flow.clone(), sum.read_at);
        sum.absorb(&entry);
        // A new flow is no new reading of the open connections in the sum.
        sum.read_at = read_at;
        sum.sent_rate = sum.sent_rate.saturating_add(entry.sent_rate);
        sum.received_rate = sum.received_rate.saturating_add(entry.received_rate);
        self.has_changed |= sum.flow != before;
        self.summed.insert(entry.flow.key, entry);
    }

    /// Removes a summed flow, and subtracts its connections from its sum. An empty sum stays until the next review.
    pub(super) fn take_from_sum(&mut self, key: &FlowKey) -> Option<Box<FlowEntry>> {
        let entry = self.summed.remove(key)?;
        self.flows.entry(entry.sum_key()).and_modify(|sum| sum.subtract(&entry));
        Some(entry)
    }

    /// The keys of the flows in a sum. Empty if `sum` is another flow.
    pub(super) fn members(&self, sum: FlowKey) -> impl Iterator<Item = FlowKey> {
        let first = FlowKey { remote: Ipv4Addr::UNSPECIFIED.into(), port: 0, ..sum };
        let of_owner =
            self.summed.range(first..).take_while(move |(key, _)| is_sum(sum.remote) && key.owner == sum.owner);
        of_owner.filter(move |(_, entry)| entry.sum_key() == sum).map(|(key, _)| *key)
    }

    /// The most important addresses of each sum, once after each review.
    pub(in crate::tracker) fn summed_addresses_if_due(&mut self, now: ClockReading) -> Option<SummedAddresses> {
        if !std::mem::take(&mut self.is_list_due) {
            return None;
        }
        let mut by_sum: BTreeMap<FlowKey, Vec<(u64, &FlowEntry)>> = BTreeMap::new();
        for entry in self.summed.values() {
            by_sum.entry(entry.sum_key()).or_default().push((entry.importance(now.clock), entry));
        }
        let per_sum = (LISTED_MAX / by_sum.len().max(1)).clamp(1, LISTED_PER_SUM_MAX);
        let period = self.sample_times.period(now.clock);
        let list = |(key, members)| Some(content(self.flows.get(&key)?, members, per_sum, period, now));
        Some(SummedAddresses { sums: by_sum.into_iter().take(LISTED_MAX).filter_map(list).collect() })
    }
}

/// Lists the `count` most important flows of a sum. Each of `members` is a flow with its importance.
fn content(
    sum: &FlowEntry,
    mut members: Vec<(u64, &FlowEntry)>,
    count: usize,
    period: RecentPeriod,
    now: ClockReading,
) -> SumContent {
    let order = |(importance, entry): &(u64, &FlowEntry)| (std::cmp::Reverse(*importance), entry.flow.key.remote);
    let more = members.len().saturating_sub(count);
    if more > 0 {
        members.select_nth_unstable_by_key(count, order);
        members.truncate(count);
    }
    members.sort_unstable_by_key(order);
    let mut rest = sum.clone();
    members.iter().for_each(|(_, entry)| rest.subtract(entry));
    SumContent {
        flow: sum.flow.key,
        addresses: members.iter().map(|(_, entry)| (entry.flow.key.remote, entry.traffic(period, now))).collect(),
        more: clamped(more as u64),
        rest: rest.traffic(period, now),
    }
}
