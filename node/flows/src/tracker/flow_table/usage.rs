//! Collects the [usage](topology::model::usage) of flows: their new connections and bytes.
//!
//! A new connection can still move to another flow, when its process or its address translation becomes known. So usage is
//! *held* for [`HELD`], and moves with its connection during this time. If a connection moves later, its reported part stays
//! where it is, and is not reported again.
//!
//! A crash would lose the held usage. So the history also gets a copy of it, which it uses only after a restart.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::Netns;
use topology::cluster::aggregates::is_aggregate;
use topology::model::fact::FlowKey;
use topology::model::usage::FlowUsage;

use super::{AGGREGATED_MAX, CountedConnection, FLOWS_MAX, FlowEntry, FlowTable, OwnerlessFlowKey, relation};
use crate::tracker::namespace::{END_REPORT_WAIT, TRANSLATION_WAIT};
use crate::{TrafficTotals, free_spare_room};

/// Minimum time until usage is reported.
const HELD: Duration = TRANSLATION_WAIT;

/// Minimum time between two reports of one flow.
const PERIOD: Duration = Duration::from_secs(1);

/// Number of flows in a period above which the names of short programs are left out. The flow table limits the rest.
const PROGRAMS_MAX: usize = 4096;

/// Maximum number of reports. A caller that takes them in each round never reaches it.
const REPORTS_MAX: usize = 4 * (FLOWS_MAX + AGGREGATED_MAX);

/// Maximum number of entries in a copy of the held usage, about 1 MB. A namespace can have as many as there are free places.
const COPIED_MAX: usize = 8192;

/// The usage of one period, by flow and short program.
type Period = HashMap<(FlowKey, Option<Arc<str>>), HeldUsage>;

/// See [`PendingUsage::counted_twice`].
type CountedTwice = HashMap<OwnerlessFlowKey, (TrafficTotals, Option<Instant>)>;

struct HeldUsage {
    netns: Netns,
    via: Option<SocketAddr>,
    totals: TrafficTotals,
    /// Whether the flow is reported even without connections and bytes.
    was_open: bool,
}

#[derive(Default)]
pub(super) struct PendingUsage {
    current: Period,
    /// Earlier periods with their ends, the oldest first.
    held: VecDeque<(Instant, Period)>,
    /// Reported usage of connections that were removed, because another source counts them too. It is subtracted from the
    /// next usage of their relation. The time is `None` until the end of the round.
    counted_twice: CountedTwice,
    /// At most [`REPORTS_MAX`] reports that nobody has taken yet.
    reports: Vec<FlowUsage>,
    /// Whether the held usage may differ from its last copy.
    has_changed: bool,
}

impl HeldUsage {
    /// The totals without the part that was counted twice. Subtracts this part from `counted_twice` too.
    fn totals_without(&self, counted_twice: &mut CountedTwice, flow: &FlowKey) -> TrafficTotals {
        let Some((twice, _)) = counted_twice.get_mut(&relation(self.netns, flow)) else { return self.totals };
        self.totals.minus(std::mem::replace(twice, twice.minus(self.totals)))
    }
}

impl CountedConnection {
    fn usage_key(&self) -> FlowKey {
        FlowKey { owner: self.user, ..self.flow }
    }
}

impl FlowTable {
    /// The reports since the last call. The flag says whether the flow is in an aggregate.
    pub(in crate::tracker) fn take_usage(&mut self) -> impl Iterator<Item = (bool, FlowUsage)> {
        let reports = std::mem::take(&mut self.usage.reports);
        reports.into_iter().map(|usage| (self.aggregated.contains_key(&usage.key), usage))
    }

    /// A copy of the held connections and bytes, if they may have changed since the last call. The flag is that of
    /// [`Self::take_usage`].
    pub(in crate::tracker) fn held_usage_if_changed(&mut self) -> Option<Vec<(bool, FlowUsage)>> {
        if !std::mem::take(&mut self.usage.has_changed) {
            return None;
        }
        let mut copy = Vec::new();
        let mut counted_twice = self.usage.counted_twice.clone();
        let mut per_namespace: BTreeMap<Netns, usize> = BTreeMap::new();
        let periods = self.usage.held.iter().map(|(_, period)| period).chain([&self.usage.current]);
        for (key, held) in periods.flatten().filter(|(_, held)| has_traffic(held.totals)) {
            let totals = held.totals_without(&mut counted_twice, &key.0);
            let count = per_namespace.entry(held.netns).or_default();
            if has_traffic(totals) && *count < COPIED_MAX - copy.len() {
                *count += 1;
                copy.push((self.aggregated.contains_key(&key.0), self.flow_usage(key.clone(), held, totals)));
            }
        }
        Some(copy)
    }

    /// Notes that a connection is open now, or was open until now.
    pub(in crate::tracker) fn note_open(&mut self, connection: &CountedConnection) {
        if let Some(usage) = self.current_usage(&connection.flow, (connection.usage_key(), None)) {
            usage.was_open = true;
        }
    }

    /// Adds usage of a connection.
    pub(super) fn add_usage(&mut self, connection: &CountedConnection, totals: TrafficTotals) {
        if totals != TrafficTotals::default()
            && let Some(usage) = self.current_usage(&connection.flow, (connection.usage_key(), None))
        {
            usage.totals = usage.totals.plus(totals);
        }
    }

    /// Adds connections that no scan has listed. `program` is the name of their process, if it does not own the flow.
    pub(in crate::tracker) fn add_ended_usage(&mut self, key: &FlowKey, program: Option<&str>, totals: TrafficTotals) {
        let program = program.filter(|name| !name.is_empty() && self.usage.current.len() < PROGRAMS_MAX);
        if let Some(usage) = self.current_usage(key, (*key, program.map(Arc::from))) {
            usage.totals = usage.totals.plus(totals);
        }
    }

    /// Takes back the held usage of a connection. Returns the part that is already reported.
    pub(super) fn withdraw_usage(&mut self, connection: &CountedConnection) -> TrafficTotals {
        let key = (connection.usage_key(), None);
        let mut reported = connection.totals();
        self.usage.has_changed = true;
        let held = self.usage.held.iter_mut().rev().map(|(_, period)| period);
        for usage in std::iter::once(&mut self.usage.current).chain(held).filter_map(|period| period.get_mut(&key)) {
            (usage.totals, reported) = (usage.totals.minus(reported), reported.minus(usage.totals));
            usage.was_open = false;
        }
        reported
    }

    /// Takes back all usage of a connection, because another source counts this connection too.
    pub(super) fn cancel_usage(&mut self, connection: &CountedConnection) {
        let reported = self.withdraw_usage(connection);
        if let Some(entry) = self.entry(&connection.flow).filter(|_| reported != TrafficTotals::default()) {
            let twice = self.usage.counted_twice.entry(relation(entry.flow.netns, &connection.flow)).or_default();
            *twice = (twice.0.plus(reported), None);
        }
    }

    /// Reports the usage that was held long enough.
    pub(super) fn report_usage(&mut self, now: Instant) {
        let pending = &mut self.usage;
        let age = |(end, _): &(Instant, Period)| now.saturating_duration_since(*end);
        if !pending.current.is_empty() && pending.held.back().is_none_or(|last| age(last) >= PERIOD) {
            pending.held.push_back((now, std::mem::take(&mut pending.current)));
        }
        while let Some((_, period)) = self.usage.held.pop_front_if(|period| age(period) >= HELD) {
            period.into_iter().for_each(|(key, usage)| self.report(key, &usage));
        }
        let is_recent = |at: Instant| now.saturating_duration_since(at) < END_REPORT_WAIT;
        self.usage.counted_twice.retain(|_, (_, at)| is_recent(*at.get_or_insert(now)));
        free_spare_room(&mut self.usage.counted_twice);
    }

    /// Reports the usage of namespaces that have ended, without holding it. The next namespace can get the same number.
    pub(super) fn report_usage_of(&mut self, is_gone: impl Fn(Netns) -> bool) {
        let held = self.usage.held.iter_mut().map(|(_, period)| period).chain([&mut self.usage.current]);
        let gone: Vec<_> = held.flat_map(|period| period.extract_if(|_, usage| is_gone(usage.netns))).collect();
        for (key, usage) in gone {
            self.report(key, &usage);
        }
    }

    fn report(&mut self, key: (FlowKey, Option<Arc<str>>), held: &HeldUsage) {
        self.usage.has_changed = true;
        let totals = held.totals_without(&mut self.usage.counted_twice, &key.0);
        if (held.was_open || has_traffic(totals)) && self.usage.reports.len() < REPORTS_MAX {
            self.usage.reports.push(self.flow_usage(key, held, totals));
        }
    }

    fn flow_usage(
        &self,
        (key, program): (FlowKey, Option<Arc<str>>),
        held: &HeldUsage,
        totals: TrafficTotals,
    ) -> FlowUsage {
        let TrafficTotals { count: connections, sent, received, .. } = totals;
        let is_open = self.entry(&key).is_some_and(|entry| entry.open.count > 0);
        FlowUsage { key, netns: held.netns, via: held.via, is_open, connections, sent, received, program, name: None }
    }

    /// The usage under `key` in the current period. `None` if `flow` is not in the table.
    fn current_usage(&mut self, flow: &FlowKey, key: (FlowKey, Option<Arc<str>>)) -> Option<&mut HeldUsage> {
        let (netns, via) = self.entry(flow).map(|entry| (entry.flow.netns, entry.flow.via))?;
        let new = HeldUsage { netns, via, totals: TrafficTotals::default(), was_open: false };
        self.usage.has_changed = true;
        Some(self.usage.current.entry(key).or_insert(new))
    }

    /// A published or aggregated flow.
    fn entry(&self, key: &FlowKey) -> Option<&FlowEntry> {
        self.flows
            .get(key)
            .filter(|_| !is_aggregate(key.remote))
            .or_else(|| self.aggregated.get(key).map(AsRef::as_ref))
    }
}

fn has_traffic(totals: TrafficTotals) -> bool {
    (totals.count, totals.sent, totals.received) != (0, 0, 0)
}
