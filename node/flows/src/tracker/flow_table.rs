//! The flows of this host with their totals and rates. A flow keeps its serial number for as long as it is in the table.
//! After its last connection, it stays in the table for a while, so that its edge on the map fades before it disappears.

mod aggregates;
mod intervals;
mod recent;
mod remote_left;
mod review;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use topology::Netns;
use topology::Timing;
use topology::cluster::aggregates::is_aggregate;
use topology::model::fact::{Direction, Evidence, Flow, FlowKey, FlowOwner, Protocol};
use topology::model::metrics::FlowMetrics;

use crate::translation::RemoteEnd;
use crate::{ClockReading, ProcessTable, TcpInfo, TrafficTotals, free_spare_room};
pub use aggregates::InternetTest;
use intervals::Intervals;
#[cfg(test)]
pub(super) use intervals::PAUSE_MAX;
use recent::{EndedSamples, SampleTimes};
#[cfg(test)]
pub(super) use remote_left::MARK_KEPT;
#[cfg(test)]
pub(super) use review::{AGGREGATED_KEPT, NAMED_MAX, REGULAR_AFTER};
use review::{AGGREGATED_MAX, PortAddresses, ServicePort};

/// Maximum number of flows of a host. Further flows are left out, and the status of the source reports this.
pub const FLOWS_MAX: usize = 20_000;

/// Number of flows above which no flow stays longer than [`Timing::flow_removed_after`]. So idle flows leave room for new ones.
const CROWDED: usize = FLOWS_MAX / 4;

/// Interval at which rates are computed.
const RATE_INTERVAL: Duration = Duration::from_secs(5);

/// Everything that identifies a flow except its owner: namespace, direction, protocol, remote address and port.
pub(super) type OwnerlessFlowKey = (Netns, Direction, Protocol, IpAddr, u16);

pub(super) fn ownerless_key(netns: Netns, key: &FlowKey) -> OwnerlessFlowKey {
    (netns, key.direction, key.protocol, key.remote, key.port)
}

/// Whether the traffic that a connection has had so far counts for the rates of its flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TrafficSoFar {
    /// It counts.
    New,
    /// It is older than the last computation of the rates, or it was counted in another flow before.
    Old,
}

/// A connection as its flow counts it.
#[derive(Clone, Copy, Debug)]
pub(super) struct CountedConnection {
    pub(super) flow: FlowKey,
    /// The last known byte counts.
    pub(super) info: TcpInfo,
    /// Whether the flow counts the connection as open. If not, it counts the connection as ended.
    pub(super) is_open: bool,
}

impl CountedConnection {
    fn totals(&self) -> TrafficTotals {
        TrafficTotals::of_one(self.info)
    }
}

/// A flow, its totals and its rates.
#[derive(Clone, Debug)]
struct FlowEntry {
    flow: Flow,
    /// Whether the remote address belongs to the Internet. False for an aggregate.
    is_internet: bool,
    /// When the flow began.
    since: Instant,
    /// When the flow got the mark [`Flow::remote_has_left`], if it has the mark.
    marked_at: Instant,
    open: TrafficTotals,
    ended: TrafficTotals,
    samples: EndedSamples,
    rtt_micros: u32,
    /// When the flow last had an open connection, or when its last connection ended.
    active_at: Instant,
    /// When it last became active after a pause, and whether that was one [interval of checks](Timing::check_interval) after the time before.
    resumed_at: Instant,
    is_periodic: bool,
    /// Whether it has had a connection in the last seconds.
    is_active: bool,
    /// Time from `active_at` until the flow is removed, if it is published.
    ttl: Duration,
    /// When byte counts were last read.
    read_at: Instant,
    /// The totals at the last computation of the rates. Their byte counts were read at `rated_at`.
    rated: TrafficTotals,
    rated_at: Instant,
    sent_rate: u64,
    received_rate: u64,
}

impl FlowEntry {
    fn new(flow: Flow, now: Instant, rated_at: Instant, ttl: Duration) -> Self {
        Self {
            flow,
            is_internet: false,
            since: now,
            marked_at: now,
            open: TrafficTotals::default(),
            ended: TrafficTotals::default(),
            samples: EndedSamples::default(),
            rtt_micros: 0,
            active_at: now,
            resumed_at: now,
            is_periodic: false,
            is_active: true,
            ttl,
            read_at: now,
            rated: TrafficTotals::default(),
            rated_at,
            sent_rate: 0,
            received_rate: 0,
        }
    }

    fn total(&self) -> TrafficTotals {
        self.open.plus(self.ended)
    }

    /// The totals that include `connection`: either `open` or `ended`.
    fn counting(&mut self, connection: &CountedConnection) -> &mut TrafficTotals {
        if connection.is_open { &mut self.open } else { &mut self.ended }
    }

    /// Notes what a source found out about the flow. Returns whether its fact changed.
    fn observe(&mut self, remote: &RemoteEnd, evidence: Evidence, now: Instant) -> bool {
        self.active_at = self.active_at.max(now);
        let flow = &mut self.flow;
        let before = (flow.via, flow.masquerade, flow.evidence);
        let described = (remote.via.or(flow.via), remote.masquerade.or(flow.masquerade), flow.evidence | evidence);
        (flow.via, flow.masquerade, flow.evidence) = described;
        described != before
    }

    fn idle(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.active_at)
    }

    /// Marks the flow as open or fading. Returns whether the mark changed.
    fn update_open(&mut self, now: Instant, timing: &Timing) -> bool {
        if self.open.count > 0 {
            self.active_at = now;
        }
        let is_active = self.idle(now) < timing.flow_fades_after;
        if !std::mem::replace(&mut self.is_active, is_active) && is_active {
            let period = now.saturating_duration_since(std::mem::replace(&mut self.resumed_at, now));
            self.is_periodic = period.abs_diff(timing.check_interval) <= timing.burst / 2;
        }
        // Otherwise each check of a quiet site would change the flows behind its proxy twice, on all hosts.
        let is_open = is_active || (self.is_periodic && self.idle(now) < timing.check_interval + timing.burst);
        std::mem::replace(&mut self.flow.open, is_open) != is_open
    }

    fn set_rtt(&mut self, micros: u32) {
        if micros > 0 {
            self.rtt_micros = micros;
        }
    }

    /// Computes rates from the traffic between the last two readings. The tracker gets no reading while the byte counts
    /// stay the same. So two intervals without a reading mean that the open connections had no traffic.
    fn compute_rates(&mut self, now: Instant, reading_interval: Duration) {
        let elapsed = self.read_at.saturating_duration_since(self.rated_at);
        let total = self.total();
        self.samples.push(self.ended.count);
        if !elapsed.is_zero() {
            self.sent_rate = per_second(total.sent.saturating_sub(self.rated.sent), elapsed);
            self.received_rate = per_second(total.received.saturating_sub(self.rated.received), elapsed);
            (self.rated, self.rated_at) = (total, self.read_at);
        } else if self.open.count == 0 || now.saturating_duration_since(self.read_at) >= 2 * reading_interval {
            // Short connections can have ended beside the idle ones. This is usual in an aggregate.
            let new = if self.open.count == 0 { TrafficTotals::default() } else { total.minus(self.rated) };
            let elapsed = now.saturating_duration_since(self.rated_at);
            (self.sent_rate, self.received_rate) = (per_second(new.sent, elapsed), per_second(new.received, elapsed));
            (self.rated, self.rated_at, self.read_at) = (total, now, now);
        }
    }

    /// Adds the connections of `other` to this flow, which is its aggregate or the flow of its successor.
    fn absorb(&mut self, other: &Self) {
        self.open = self.open.plus(other.open);
        self.ended = self.ended.plus(other.ended);
        self.samples = self.samples.plus(other.samples);
        self.rated = self.rated.plus(other.rated);
        self.active_at = self.active_at.max(other.active_at);
        self.ttl = self.ttl.max(other.ttl);
        self.read_at = self.read_at.max(other.read_at);
        // If only one flow is marked, the other one is about the endpoint that has the address now.
        let starts = [&self.flow, &other.flow].map(|flow| (flow.remote_has_left, flow.first_seen));
        (self.flow.remote_has_left, self.flow.first_seen) = starts[0].min(starts[1]);
        self.flow.evidence |= other.flow.evidence;
        self.flow.via = self.flow.via.or(other.flow.via);
        self.flow.masquerade = self.flow.masquerade.or(other.flow.masquerade);
    }
}

fn per_second(bytes: u64, elapsed: Duration) -> u64 {
    let millis = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX).max(1);
    bytes.saturating_mul(1000) / millis
}

/// The flows of this host.
#[derive(Default)]
pub(super) struct FlowTable {
    pub(super) timing: Timing,
    /// The published flows, including aggregates.
    flows: HashMap<FlowKey, FlowEntry>,
    /// The flows that are published only as a part of their aggregate.
    aggregated: BTreeMap<FlowKey, Box<FlowEntry>>,
    ports: BTreeMap<ServicePort, PortAddresses>,
    intervals: Intervals,
    /// The marked flows that have got a new connection, see [`remote_left`].
    reconnected: BTreeSet<FlowKey>,
    /// Without a test, no flow is aggregated.
    internet_test: Option<InternetTest>,
    is_test_new: bool,
    /// Whether there was a review since the aggregated addresses were last listed.
    is_list_due: bool,
    last_serial: u32,
    rated_at: Option<Instant>,
    sample_times: SampleTimes,
    /// Whether a flow changed since the last [`FlowTable::take_changed`].
    has_changed: bool,
    /// Whether a connection was opened or closed since the last [`FlowTable::take_activity`].
    had_activity: bool,
    published: Option<FlowMetrics>,
}

impl FlowTable {
    /// Makes sure that a flow is in the table, and notes what a source found out about it. Returns false if the flow is new
    /// and the table is full.
    pub(super) fn observe(
        &mut self,
        key: FlowKey,
        netns: Netns,
        remote: &RemoteEnd,
        evidence: Evidence,
        now: ClockReading,
    ) -> bool {
        if is_aggregate(key.remote) {
            return true; // Only a forged packet has such an address. It is not counted.
        }
        if let Some(entry) = self.flows.get_mut(&key) {
            self.has_changed |= entry.observe(remote, evidence, now.clock);
            return true;
        }
        // A new translation can move an aggregated flow to another aggregate.
        if let Some(mut entry) = self.take_from_aggregate(&key) {
            entry.observe(remote, evidence, now.clock);
            self.add_to_aggregate(entry);
            return true;
        }
        // All traffic of a new flow is newer than the last computation of the rates.
        let rated_at = self.rated_at.unwrap_or(now.clock);
        let ttl =
            self.intervals.ttl_of_new_flow(&ownerless_key(netns, &key), now.clock).max(self.timing.flow_removed_after);
        let mut entry = FlowEntry::new(Flow::new(key, 0, netns, now.at), now.clock, rated_at, ttl);
        entry.observe(remote, evidence, now.clock);
        self.insert_new(entry, now.clock)
    }

    /// Publishes a new flow, or adds it to its aggregate. Returns false if there is no room.
    fn insert_new(&mut self, mut entry: FlowEntry, now: Instant) -> bool {
        if self.flows.len() >= FLOWS_MAX {
            return false;
        }
        let Flow { key, via, .. } = entry.flow;
        // An aggregate stores only one `via`, so redirected outgoing flows are never aggregated.
        let is_redirected = key.direction == Direction::Outgoing && via.is_some();
        entry.is_internet = !is_redirected && self.internet_test.as_ref().is_some_and(|test| test(&key, now));
        if !entry.is_internet || self.ports.entry(entry.port()).or_default().admit(key.remote) {
            self.publish(entry);
        } else if self.aggregated.len() < AGGREGATED_MAX {
            self.add_to_aggregate(Box::new(entry));
        } else {
            return false;
        }
        true
    }

    /// Sets [`Flow::opened_by`], unless it is already set, so that later programs do not rewrite the fact.
    pub(super) fn note_opener(&mut self, key: &FlowKey, program: &str) {
        if let Some(entry) = self.flows.get_mut(key).filter(|entry| entry.flow.opened_by.is_none()) {
            entry.flow.opened_by = Some(program.into());
            self.has_changed = true;
        }
    }

    /// Gives a flow the next serial number, and stores it as published.
    fn publish(&mut self, mut entry: FlowEntry) {
        self.last_serial = self.last_serial.wrapping_add(1);
        entry.flow.serial = self.last_serial;
        self.has_changed = true;
        self.flows.insert(entry.flow.key, entry);
    }

    /// Counts a connection in its flow. `read_at` is when its byte counts were read, `None` if they are not new.
    pub(super) fn add(&mut self, connection: &CountedConnection, traffic: TrafficSoFar, read_at: Option<Instant>) {
        let totals = connection.totals();
        self.had_activity |= self.update(&connection.flow, |entry| {
            let counting = entry.counting(connection);
            *counting = counting.plus(totals);
            if traffic == TrafficSoFar::Old {
                entry.rated = entry.rated.plus(totals.without_count());
            }
            entry.set_rtt(connection.info.rtt_micros);
            entry.read_at = entry.read_at.max(read_at.unwrap_or(entry.read_at));
        });
    }

    /// Removes a connection from its flow. If the flow has no other connections, open or ended, the flow
    /// is removed too.
    pub(super) fn remove(&mut self, connection: &CountedConnection) {
        let key = &connection.flow;
        let totals = connection.totals();
        self.update(key, |entry| {
            let counting = entry.counting(connection);
            *counting = counting.minus(totals);
            entry.rated = entry.rated.minus(totals.without_count());
        });
        if self.flows.get(key).is_some_and(|entry| entry.total().count == 0) && !is_aggregate(key.remote) {
            self.flows.remove(key);
            self.has_changed = true;
        } else if self.aggregated.get(key).is_some_and(|entry| entry.total().count == 0) {
            self.aggregated.remove(key);
        }
    }

    /// Counts a connection as `after` instead of `before`: with new byte counts, closed, or in another flow. `read_at` is
    /// when the byte counts were read, `None` if they are not new.
    pub(super) fn replace(&mut self, before: &CountedConnection, after: &CountedConnection, read_at: Option<Instant>) {
        if before.flow != after.flow {
            self.pass_on_mark(&before.flow, &after.flow);
            self.remove(before);
            self.add(after, TrafficSoFar::Old, read_at);
            return;
        }
        let is_counted = self.update(&after.flow, |entry| {
            let counting = entry.counting(before);
            *counting = counting.minus(before.totals());
            let counting = entry.counting(after);
            *counting = counting.plus(after.totals());
            entry.set_rtt(after.info.rtt_micros);
            // A rate covers the time between two readings of the open connections. So the end of a connection counts as a
            // reading only if no other connection is open.
            if after.is_open || entry.open.count == 0 {
                entry.read_at = entry.read_at.max(read_at.unwrap_or(entry.read_at));
            }
        });
        self.had_activity |= is_counted && before.is_open != after.is_open;
    }

    /// Counts an open connection as ended.
    pub(super) fn close(&mut self, connection: &mut CountedConnection) {
        let closed = CountedConnection { is_open: false, ..*connection };
        self.replace(connection, &closed, None);
        *connection = closed;
    }

    /// Counts connections that ended. `rated` is the part of their traffic that is already in the rates of another flow.
    pub(super) fn add_ended(
        &mut self,
        key: &FlowKey,
        totals: TrafficTotals,
        rated: TrafficTotals,
        rtt_micros: u32,
        now: Instant,
    ) {
        self.had_activity |= self.update(key, |entry| {
            entry.ended = entry.ended.plus(totals);
            entry.rated = entry.rated.plus(rated.without_count());
            entry.set_rtt(rtt_micros);
            entry.active_at = entry.active_at.max(now);
            // As in `replace`: the end counts as a reading only if no other connection is open.
            if entry.open.count == 0 {
                entry.read_at = entry.read_at.max(now);
            }
        });
    }

    /// Whether the table has no room for another published or aggregated flow.
    pub(super) fn is_full(&self) -> bool {
        self.flows.len() >= FLOWS_MAX || self.aggregated.len() >= AGGREGATED_MAX
    }

    pub(super) fn len(&self) -> usize {
        self.flows.len()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &FlowKey> {
        self.flows.keys()
    }

    pub(super) fn flows(&self) -> impl Iterator<Item = &Flow> {
        self.flows.values().map(|entry| &entry.flow)
    }

    /// The flows that belong to running processes, by their ownerless key. If several flows have the same key, the flow with
    /// the lowest key is taken.
    pub(super) fn by_ownerless_key(&self, processes: &ProcessTable) -> HashMap<OwnerlessFlowKey, FlowKey> {
        let mut flows = HashMap::new();
        // The process of an incoming connection is known from its listener.
        let aggregated = self.aggregated.iter().filter(|(key, _)| key.direction == Direction::Outgoing);
        let all = self.flows.iter().chain(aggregated.map(|(key, entry)| (key, &**entry)));
        for (key, entry) in all.filter(|(key, _)| matches!(key.owner, FlowOwner::Process(id) if processes.contains(id)))
        {
            let lowest = flows.entry(ownerless_key(entry.flow.netns, key)).or_insert(*key);
            *lowest = (*lowest).min(*key);
        }
        flows
    }

    /// Removes the flows of the namespaces in `gone`. `elsewhere` has the flows that still have an open connection,
    /// each with the namespace of that connection. These flows ttl, and now belong to that namespace.
    pub(super) fn leave(&mut self, gone: &BTreeSet<Netns>, elsewhere: &HashMap<FlowKey, Netns>) {
        let stays = |entry: &mut FlowEntry| {
            !gone.contains(&entry.flow.netns)
                || elsewhere.get(&entry.flow.key).inspect(|netns| entry.flow.netns = **netns).is_some()
        };
        let is_affected = |entry: &FlowEntry| gone.contains(&entry.flow.netns);
        let aggregated = self
            .aggregated
            .values()
            .filter(|entry| is_affected(entry) || self.flows.get(&entry.aggregate_key()).is_some_and(is_affected));
        let aggregated: Vec<FlowKey> = aggregated.map(|entry| entry.flow.key).collect();
        let aggregated: Vec<_> = aggregated.iter().filter_map(|key| self.take_from_aggregate(key)).collect();
        self.has_changed |= self.flows.values().any(is_affected);
        self.flows.retain(|_, entry| stays(entry));
        for mut entry in aggregated {
            if stays(&mut entry) {
                self.add_to_aggregate(entry);
            }
        }
    }

    /// Gives each flow the owner that `owner` returns. An aggregated flow gets the owner of its aggregate. Returns the old and the new
    /// key of each flow that changed.
    pub(super) fn reassign(&mut self, owner: impl Fn(&Flow) -> FlowOwner) -> BTreeMap<FlowKey, FlowKey> {
        let mut moved: BTreeMap<FlowKey, FlowKey> = self
            .flows
            .iter()
            .map(|(key, entry)| (*key, FlowKey { owner: owner(&entry.flow), ..*key }))
            .filter(|(old, new)| old != new)
            .collect();
        let members = moved
            .iter()
            .flat_map(|(old, new)| self.members(*old).map(|key| (key, FlowKey { owner: new.owner, ..key })));
        let members: Vec<(FlowKey, FlowKey)> = members.collect();
        let aggregated: Vec<_> =
            members.iter().filter_map(|(old, new)| Some((self.take_from_aggregate(old)?, *new))).collect();
        for (old, new) in &moved {
            let Some(mut entry) = self.flows.remove(old) else { continue };
            self.has_changed = true;
            self.rename(&mut entry, *new);
            self.flows.entry(*new).and_modify(|successor| successor.absorb(&entry)).or_insert(entry);
        }
        for (mut entry, new) in aggregated {
            self.rename(&mut entry, new);
            match self.flows.get_mut(&new) {
                Some(successor) => successor.absorb(&entry),
                None => self.add_to_aggregate(entry),
            }
        }
        moved.extend(members);
        moved
    }

    /// Gives a flow a new key. If an aggregated flow has this key, the two flows become one.
    fn rename(&mut self, entry: &mut FlowEntry, key: FlowKey) {
        entry.flow.key = key;
        if let Some(aggregated) = self.take_from_aggregate(&key) {
            entry.absorb(&aggregated);
            entry.since = entry.since.min(aggregated.since);
        }
    }

    /// Ends a round: marks flows as open or fading, and removes old ones. Once per [`RATE_INTERVAL`], it also computes the
    /// rates and reviews the aggregated flows.
    pub(super) fn finish_round(&mut self, now: Instant, reading_interval: Duration) {
        for entry in self.flows.values_mut() {
            self.has_changed |= entry.update_open(now, &self.timing);
        }
        self.remove_idle(now);
        let is_due = self.rated_at.is_none_or(|at| now.saturating_duration_since(at) >= RATE_INTERVAL);
        if is_due {
            self.flows.values_mut().for_each(|entry| entry.compute_rates(now, reading_interval));
            self.aggregated.values_mut().for_each(|entry| entry.compute_rates(now, reading_interval));
            self.rated_at = Some(now);
            self.sample_times.push(now);
            self.intervals.forget_old(now);
        }
        if is_due || self.is_test_new {
            self.review(now);
        }
    }

    /// Removes the published flows whose TTL has expired. The review removes an aggregate together with its last flow.
    fn remove_idle(&mut self, now: Instant) {
        let is_crowded = self.flows.len() > CROWDED;
        let shortest = self.timing.flow_removed_after;
        let is_over = |entry: &FlowEntry| entry.idle(now) >= if is_crowded { shortest } else { entry.ttl };
        for (key, entry) in self.flows.extract_if(|key, entry| is_over(entry) && !is_aggregate(key.remote)) {
            self.intervals.remember(ownerless_key(entry.flow.netns, &key), entry.active_at);
            self.has_changed = true;
        }
        free_spare_room(&mut self.flows);
    }

    /// Whether a flow was added, removed or changed since the last call. Changes of totals and rates do not count.
    pub(super) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// Whether a connection was opened or closed since the last call.
    pub(super) fn take_activity(&mut self) -> bool {
        std::mem::take(&mut self.had_activity)
    }

    /// Totals and rates of all flows, if they differ from the last returned ones.
    pub(super) fn metrics_if_changed(&mut self, now: ClockReading) -> Option<FlowMetrics> {
        let mut entries: Vec<&FlowEntry> = self.flows.values().collect();
        entries.sort_unstable_by_key(|entry| entry.flow.serial);
        let mut metrics = FlowMetrics::default();
        let period = self.sample_times.period(now.clock);
        for entry in entries {
            metrics.serials.push(entry.flow.serial);
            metrics.open.push(clamped(entry.open.count));
            metrics.ended.push(entry.recently_ended(period, now.clock));
            metrics.opened.push(clamped(entry.total().count));
            metrics.sent.push(two_digits(entry.sent_rate));
            metrics.received.push(two_digits(entry.received_rate));
            metrics.rtt.push(clamped(two_digits(entry.rtt_micros.into())));
            metrics.counters_mut().zip(entry.total().counters, |column, count| column.push(clamped(count)));
            metrics.idle.push(clamped(now.clock.saturating_duration_since(entry.active_at).as_secs()));
        }
        (self.published.as_ref() != Some(&metrics)).then(|| {
            self.published = Some(metrics.clone());
            FlowMetrics { at: now.at, ..metrics }
        })
    }

    #[cfg(test)]
    pub(super) fn published(&self) -> Option<FlowMetrics> {
        self.published.clone()
    }
}

fn clamped(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Rounds down to two significant digits. Smaller changes are not worth a message to the other hosts.
fn two_digits(number: u64) -> u64 {
    let mut unit = 1;
    while number / unit >= 100 {
        unit *= 10;
    }
    number / unit * unit
}
