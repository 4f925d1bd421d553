//! The number of a flow's connections that ended in the last [`RECENT`].
//!
//! A flow does not store when each connection ended. Whenever the rates are computed, it stores a *sample*: its total number of ended
//! connections. The total at the beginning of the period is estimated from the samples before and after that time.

use std::time::{Duration, Instant};

use super::{FlowEntry, RATE_INTERVAL, clamped};

/// The period in which Weave Scope counts connections.
const RECENT: Duration = Duration::from_secs(15);

/// Number of samples. They are at least [`RATE_INTERVAL`] apart, so they cover [`RECENT`].
const SAMPLES: usize = 4;

/// The samples of one flow, newest first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EndedSamples([u64; SAMPLES]);

/// The times of the samples of all flows, newest first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SampleTimes([Option<Instant>; SAMPLES]);

/// The beginning of the period: this many thousandths of the way from sample number `newer` to the sample before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecentPeriod {
    newer: usize,
    thousandths: u64,
}

impl EndedSamples {
    pub(super) fn push(&mut self, ended: u64) {
        self.0.rotate_right(1);
        self.0[0] = ended;
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self(std::array::from_fn(|sample| self.0[sample].saturating_add(other.0[sample])))
    }

    pub(super) fn minus(self, other: Self) -> Self {
        Self(std::array::from_fn(|sample| self.0[sample].saturating_sub(other.0[sample])))
    }

    fn at_start_of(self, period: RecentPeriod) -> u64 {
        let [newer, older] = [0, 1].map(|step| self.0.get(period.newer + step).copied().unwrap_or_default());
        newer - newer.saturating_sub(older).saturating_mul(period.thousandths) / 1000
    }
}

impl SampleTimes {
    pub(super) fn push(&mut self, now: Instant) {
        self.0.rotate_right(1);
        self.0[0] = Some(now);
    }

    /// The period that ends at `now`.
    pub(super) fn period(&self, now: Instant) -> RecentPeriod {
        let ages = self.0.map(|at| Some(now.saturating_duration_since(at?)));
        match ages.iter().enumerate().find_map(|(sample, age)| Some((sample, age.filter(|age| *age >= RECENT)?))) {
            None => RecentPeriod { newer: SAMPLES, thousandths: 0 },
            Some((0, _)) => RecentPeriod { newer: 0, thousandths: 0 },
            Some((older, age)) => {
                let newer_age = ages[older - 1].unwrap_or_default();
                // After a long pause between two samples, the connections have ended shortly before the second one.
                let gap = age.saturating_sub(newer_age).min(2 * RATE_INTERVAL);
                let thousandths = RECENT.saturating_sub(newer_age).as_micros() / gap.as_millis().max(1);
                RecentPeriod { newer: older - 1, thousandths: u64::try_from(thousandths).unwrap_or(1000).min(1000) }
            }
        }
    }
}

impl FlowEntry {
    /// Number of connections that ended in the period.
    pub(super) fn recently_ended(&self, period: RecentPeriod, now: Instant) -> u32 {
        if self.open.count == 0 && self.idle(now) >= RECENT {
            return 0;
        }
        // The time of the last connection is known exactly.
        let at_least = u64::from(self.open.count == 0).min(self.ended.count);
        clamped(self.ended.count.saturating_sub(self.samples.at_start_of(period)).max(at_least))
    }
}

#[cfg(test)]
mod tests {
    use topology::model::fact::{Direction, Evidence, FlowKey, FlowOwner, Protocol};
    use topology::{Netns, Timestamp};

    use super::super::FlowTable;
    use super::*;
    use crate::translation::RemoteEnd;
    use crate::{ClockReading, TrafficTotals};

    /// The published number at each second, if `ends` returns the number of connections that end in that second.
    #[expect(clippy::disallowed_methods, reason = "only the clock can create an `Instant`")]
    fn recently_ended(ends: impl Fn(u64) -> u64) -> Vec<u32> {
        let start = Instant::now();
        let mut table = FlowTable::default();
        let remote = [10, 0, 0, 2].into();
        let owner = FlowOwner::Netns(Netns(1));
        let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port: 80 };
        let end = RemoteEnd { remote, port: 80, via: None, masquerade: None };
        let round = |second: u64| {
            let now = ClockReading { clock: start + Duration::from_secs(second), at: Timestamp(1000 * second) };
            if ends(second) > 0 {
                table.observe(key, Netns(1), &end, Evidence::EBPF, now);
                let totals = TrafficTotals { count: ends(second), ..TrafficTotals::default() };
                table.add_ended(&key, totals, TrafficTotals::default(), 0, now.clock);
            }
            table.finish_round(now.clock, RATE_INTERVAL);
            table.metrics_if_changed(now);
            table.published().and_then(|metrics| metrics.ended.first().copied()).unwrap_or_default()
        };
        (0..40).map(round).collect()
    }

    #[test]
    fn short_connections_count_for_fifteen_seconds() {
        let steady = recently_ended(|_| 5);
        assert_eq!((steady[3], &steady[15..]), (20, &[75; 25][..]));
        let single = recently_ended(|second| u64::from(second == 7));
        assert_eq!((&single[7..22], &single[22..]), (&[1; 15][..], &[0; 18][..]));
        let burst = recently_ended(|second| if second == 7 { 100 } else { 0 });
        assert_eq!((&burst[7..20], burst[22]), (&[100; 13][..], 0));
    }
}
