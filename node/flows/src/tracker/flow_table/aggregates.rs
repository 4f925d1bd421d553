//! Aggregates of flows with Internet addresses, see [`topology::cluster::aggregates`].
//!
//! A flow is either *published* or *aggregated*. An aggregated flow is in a table of its own, and each of its connections is also
//! counted in its aggregate. The aggregate is a published flow. So the published flows count each connection exactly once, and a flow
//! can move between the two tables at any time. No round reads all aggregated flows, except the [review](super::review).
//!
//! Invariant: the sum of each aggregated flow is in the table of published flows.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Instant;

use topology::Timestamp;
use topology::cluster::aggregates::{
    AggregateContent, AggregatedAddresses, AggregatedTraffic, LISTED_MAX, LISTED_PER_AGGREGATE_MAX, aggregate_address,
    is_aggregate,
};
use topology::model::fact::{Flow, FlowKey};

use super::recent::RecentPeriod;
use super::{FlowEntry, FlowTable, clamped, two_digits};
use crate::ClockReading;

/// Decides at a time whether the remote end of a flow belongs to the Internet. Only such flows are aggregated.
pub type InternetTest = Box<dyn Fn(&FlowKey, Instant) -> bool + Send>;

impl FlowEntry {
    /// The key of the aggregate that this flow belongs to while it is aggregated.
    pub(super) fn aggregate_key(&self) -> FlowKey {
        FlowKey { remote: aggregate_address(self.flow.via.map(|via| via.port())), ..self.flow.key }
    }

    /// Removes the connections and the rates of `other` from this aggregate.
    fn subtract(&mut self, other: &Self) {
        self.open = self.open.minus(other.open);
        self.ended = self.ended.minus(other.ended);
        self.samples = self.samples.minus(other.samples);
        self.rated = self.rated.minus(other.rated);
        self.sent_rate = self.sent_rate.saturating_sub(other.sent_rate);
        self.received_rate = self.received_rate.saturating_sub(other.received_rate);
    }

    fn traffic(&self, period: RecentPeriod, now: ClockReading) -> AggregatedTraffic {
        let idle = now.clock.saturating_duration_since(self.active_at);
        AggregatedTraffic {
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
    /// Applies `change` to a flow, and to its aggregate if the flow is aggregated. Returns false if there is no such flow.
    pub(super) fn update(&mut self, key: &FlowKey, change: impl Fn(&mut FlowEntry)) -> bool {
        if let Some(entry) = self.aggregated.get_mut(key) {
            change(entry);
            self.flows.entry(entry.aggregate_key()).and_modify(change);
            return true;
        }
        self.flows.get_mut(key).filter(|_| !is_aggregate(key.remote)).map(change).is_some()
    }

    /// Stores a flow as aggregated, and adds its connections to its aggregate.
    pub(super) fn add_to_aggregate(&mut self, entry: Box<FlowEntry>) {
        let key = entry.aggregate_key();
        if !self.flows.contains_key(&key) {
            let flow = Flow { key, opened_by: None, ..entry.flow.clone() };
            self.publish(FlowEntry::new(flow, entry.active_at, entry.rated_at, self.timing.flow_removed_after));
        }
        let Some(aggregate) = self.flows.get_mut(&key) else { return };
        let before = aggregate.flow.clone();
        let read_at = aggregate.read_at;
        aggregate.absorb(&entry);
        // A new flow is no new reading of the open connections in the aggregate.
        aggregate.read_at = read_at;
        aggregate.sent_rate = aggregate.sent_rate.saturating_add(entry.sent_rate);
        aggregate.received_rate = aggregate.received_rate.saturating_add(entry.received_rate);
        self.has_changed |= aggregate.flow != before;
        self.aggregated.insert(entry.flow.key, entry);
    }

    /// Removes an aggregated flow, and subtracts its connections from its aggregate. An empty aggregate stays until the next review.
    pub(super) fn take_from_aggregate(&mut self, key: &FlowKey) -> Option<Box<FlowEntry>> {
        let entry = self.aggregated.remove(key)?;
        self.flows.entry(entry.aggregate_key()).and_modify(|aggregate| aggregate.subtract(&entry));
        Some(entry)
    }

    /// The keys of the flows in an aggregate. Empty if `aggregate` is another flow.
    pub(super) fn members(&self, aggregate: FlowKey) -> impl Iterator<Item = FlowKey> {
        let first = FlowKey { remote: Ipv4Addr::UNSPECIFIED.into(), port: 0, ..aggregate };
        let of_owner = self
            .aggregated
            .range(first..)
            .take_while(move |(key, _)| is_aggregate(aggregate.remote) && key.owner == aggregate.owner);
        of_owner.filter(move |(_, entry)| entry.aggregate_key() == aggregate).map(|(key, _)| *key)
    }

    /// The most important addresses of each aggregate, once after each review.
    pub(in crate::tracker) fn aggregated_addresses_if_due(&mut self, now: ClockReading) -> Option<AggregatedAddresses> {
        if !std::mem::take(&mut self.is_list_due) {
            return None;
        }
        let mut by_aggregate: BTreeMap<FlowKey, Vec<(u64, &FlowEntry)>> = BTreeMap::new();
        for entry in self.aggregated.values() {
            by_aggregate.entry(entry.aggregate_key()).or_default().push((entry.importance(now.clock), entry));
        }
        let per_aggregate = (LISTED_MAX / by_aggregate.len().max(1)).clamp(1, LISTED_PER_AGGREGATE_MAX);
        let period = self.sample_times.period(now.clock);
        let list = |(key, members)| Some(content(self.flows.get(&key)?, members, per_aggregate, period, now));
        Some(AggregatedAddresses { aggregates: by_aggregate.into_iter().take(LISTED_MAX).filter_map(list).collect() })
    }
}

/// Lists the `count` most important flows of an aggregate. Each of `members` is a flow with its importance.
fn content(
    aggregate: &FlowEntry,
    mut members: Vec<(u64, &FlowEntry)>,
    count: usize,
    period: RecentPeriod,
    now: ClockReading,
) -> AggregateContent {
    let order = |(importance, entry): &(u64, &FlowEntry)| (std::cmp::Reverse(*importance), entry.flow.key.remote);
    let more = members.len().saturating_sub(count);
    if more > 0 {
        members.select_nth_unstable_by_key(count, order);
        members.truncate(count);
    }
    members.sort_unstable_by_key(order);
    let mut rest = aggregate.clone();
    members.iter().for_each(|(_, entry)| rest.subtract(entry));
    AggregateContent {
        flow: aggregate.flow.key,
        addresses: members.iter().map(|(_, entry)| (entry.flow.key.remote, entry.traffic(period, now))).collect(),
        more: clamped(more as u64),
        rest: rest.traffic(period, now),
    }
}
