//! Decides when the next round of a probe is due, so that the probe stays within its CPU budget, and runs the rounds.
//! [`RoundScheduler`] is pure: times and costs are arguments. [`spawn`] starts the thread of a probe, and a
//! [`Watchdog`] reports a source that hangs.

mod cpu;
mod thread;
mod watchdog;

use std::time::{Duration, Instant};

use topology::Timestamp;

use crate::SourceId;

pub use flows::ClockReading;

pub use cpu::{share, thread_cpu_time};
pub use thread::{EarlyRoundTrigger, RoundReport, restart_after_panic, spawn, supervise};
pub use watchdog::Watchdog;

/// The interval grows to at most this multiple of the base. With a longer interval, the map would be too old to be useful.
pub const STRETCH_MAX: u32 = 20;

/// Minimum time between the end of a round and an early round. Because of this gap, a single round finds all processes that
/// start together.
const EARLY_GAP: Duration = Duration::from_millis(50);

/// Interval of cost reports. The CPU time of a single round varies, so a report normally covers several rounds.
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Weight of the newest round in the smoothed cost. A single expensive round counts for only a quarter.
const NEWEST_WEIGHT: f64 = 0.25;

/// Unused CPU time is saved for early rounds. The maximum is the CPU budget for this number of seconds.
const SAVED_SECS_MAX: f64 = 20.0;

/// The interval and the CPU budget of a probe.
#[derive(Clone, Copy, Debug)]
pub struct ProbeSchedule {
    /// The source that the probe reads.
    pub name: SourceId,
    /// Further sources that the probe reports.
    pub other_sources: &'static [SourceId],
    /// Interval between the starts of two rounds, if the budget allows.
    pub base: Duration,
    /// CPU budget, as a share of one CPU: 0.005 is half a percent.
    pub budget: f64,
}

impl ProbeSchedule {
    /// All sources that the probe reports.
    fn sources(self) -> impl Iterator<Item = SourceId> {
        std::iter::once(self.name).chain(self.other_sources.iter().copied())
    }
}

/// Reads the monotonic clock and the wall clock.
#[must_use]
pub fn read_clocks() -> ClockReading {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    ClockReading { clock: Instant::now(), at: Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)) }
}

/// Calculates when the next round is due, from the CPU cost of the previous rounds.
///
/// The interval grows until the smoothed cost is within the budget, up to [`STRETCH_MAX`] times the base. Early rounds, for
/// example after a container started, use CPU time that was saved before. So even many early rounds stay within the budget.
#[derive(Debug)]
pub struct RoundScheduler {
    schedule: ProbeSchedule,
    /// Smoothed CPU time of a round, in seconds.
    cost: f64,
    /// Saved CPU time, in seconds; negative after rounds that used more than was saved.
    saved: f64,
    /// Time of the last [`Self::record`], when `saved` was last updated.
    settled_at: Instant,
    /// CPU time since the last report.
    unreported: Duration,
    reported_at: Instant,
}

impl RoundScheduler {
    /// A scheduler with the maximum of saved CPU time. Its first round is due at once.
    #[must_use]
    pub fn new(schedule: ProbeSchedule, now: Instant) -> Self {
        let saved = schedule.budget * SAVED_SECS_MAX;
        Self { schedule, cost: 0.0, saved, settled_at: now, unreported: Duration::ZERO, reported_at: now }
    }

    /// Records the CPU time of a round that ends at `now`.
    pub fn record(&mut self, now: Instant, cost: Duration) {
        let most = self.schedule.budget * SAVED_SECS_MAX;
        let earned = now.saturating_duration_since(self.settled_at).as_secs_f64() * self.schedule.budget;
        self.saved = (self.saved + earned - cost.as_secs_f64()).clamp(-most, most);
        self.settled_at = now;
        self.cost += (cost.as_secs_f64() - self.cost) * NEWEST_WEIGHT;
        self.unreported += cost;
    }

    /// Time from the start of the last round to the start of the next.
    #[must_use]
    pub fn interval(&self) -> Duration {
        let base = self.schedule.base;
        let within_budget = Duration::try_from_secs_f64(self.cost / self.schedule.budget).unwrap_or(Duration::MAX);
        within_budget.clamp(base, base.saturating_mul(STRETCH_MAX))
    }

    /// Time from `now` until the saved CPU time is no longer negative.
    #[must_use]
    pub fn owed(&self, now: Instant) -> Duration {
        self.time_to_earn(now, 0.0)
    }

    /// When an early round may begin. The last round must have been recorded with [`Self::record`].
    #[must_use]
    pub fn early(&self, now: Instant) -> Instant {
        let affordable = self.time_to_earn(now, self.cost).min(self.interval());
        (self.settled_at + EARLY_GAP).max(now + affordable)
    }

    /// Time from `now` until `wanted` seconds of CPU time are saved.
    fn time_to_earn(&self, now: Instant, wanted: f64) -> Duration {
        let earned = now.saturating_duration_since(self.settled_at).as_secs_f64() * self.schedule.budget;
        let missing = (wanted - self.saved - earned).max(0.0) / self.schedule.budget;
        Duration::try_from_secs_f64(missing).unwrap_or(Duration::MAX)
    }

    /// Cost since the last report, in hundredths of a percent of one CPU; `None` if the last report is too recent.
    pub fn report(&mut self, now: Instant) -> Option<u32> {
        let elapsed = now.saturating_duration_since(self.reported_at);
        if elapsed < REPORT_EVERY {
            return None;
        }
        self.reported_at = now;
        Some(share(std::mem::take(&mut self.unreported), elapsed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: Duration = Duration::from_secs(2);

    fn pace(now: Instant) -> RoundScheduler {
        RoundScheduler::new(
            ProbeSchedule { name: SourceId::Process, other_sources: &[], base: BASE, budget: 0.005 },
            now,
        )
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn the_interval_follows_the_cost_within_its_limits() {
        let cases = [
            // columns: cost of each round, expected interval after many rounds
            (ms(0), BASE),
            (ms(2), BASE),      // 0.1 % of 2 s
            (ms(10), BASE),     // exactly 0.5 %
            (ms(20), BASE * 2), // 0.5 % of 4 s
            (ms(5000), BASE * STRETCH_MAX),
        ];
        for (cost, want) in cases {
            let mut now = Instant::now();
            let mut pace = pace(now);
            for _ in 0..100 {
                now += pace.interval();
                pace.record(now, cost);
            }
            let off = pace.interval().abs_diff(want);
            assert!(off < ms(1), "{cost:?} gives {:?}, not {want:?}", pace.interval());
        }
    }

    #[test]
    fn one_expensive_round_among_cheap_ones_is_forgotten() {
        let mut now = Instant::now();
        let mut pace = pace(now);
        pace.record(now, ms(40));
        assert_eq!(pace.interval(), BASE, "the first round reads everything");
        pace.record(now, ms(400));
        assert!(pace.interval() > BASE * 5);
        for _ in 0..20 {
            now += pace.interval();
            pace.record(now, ms(2));
        }
        assert_eq!(pace.interval(), BASE);
    }

    #[test]
    fn early_rounds_are_prompt_until_the_savings_are_spent() {
        let start = Instant::now();
        let mut now = start;
        let mut pace = pace(now);
        let mut rounds = 0;
        while now < start + Duration::from_secs(60) {
            now = pace.early(now) + ms(1);
            pace.record(now, ms(5));
            rounds += 1;
            if rounds == 10 {
                assert!(now < start + Duration::from_secs(1), "ten early rounds took {:?}", now - start);
            }
        }
        // The budget for 60 s is 0.5 %, or 300 ms. At the start, 100 ms were already saved.
        assert!((75..=85).contains(&rounds), "{rounds} rounds of 5 ms");
    }

    #[test]
    fn an_early_round_after_a_long_silence_begins_at_once() {
        let start = Instant::now();
        let mut pace = pace(start);
        pace.record(start, ms(2));
        assert_eq!(pace.early(start), start + EARLY_GAP);
        assert_eq!(pace.early(start + BASE), start + BASE);
    }

    #[test]
    fn only_cpu_time_beyond_the_savings_is_owed() {
        let start = Instant::now();
        let cases = [
            // columns: CPU time spent, seconds since then, expected seconds until the savings are no longer negative
            (ms(0), 0, 0),
            (ms(100), 0, 0), // 0.5 % of 20 s were saved
            (ms(110), 0, 2), // 10 ms are owed, and 0.5 % of 2 s are 10 ms
            (ms(110), 1, 1),
            (ms(110), 60, 0),
            (ms(9000), 0, 20), // the debt has the same limit as the savings
        ];
        for (spent, seconds, want) in cases {
            let mut pace = pace(start);
            pace.record(start, spent);
            let owed = pace.owed(start + Duration::from_secs(seconds));
            assert!(owed.abs_diff(Duration::from_secs(want)) < ms(1), "{spent:?} {seconds} s later: {owed:?}");
        }
    }

    #[test]
    fn the_cost_is_reported_as_a_share_of_the_time_since_the_last_report() {
        let start = Instant::now();
        let mut pace = pace(start);
        for second in 1..=9 {
            pace.record(start + Duration::from_secs(second), ms(5));
            assert_eq!(pace.report(start + Duration::from_secs(second)), None, "after {second} s");
        }
        pace.record(start + Duration::from_secs(10), ms(5));
        assert_eq!(pace.report(start + Duration::from_secs(10)), Some(50), "5 ms a second are 0.50 %");
        assert_eq!(pace.report(start + Duration::from_secs(30)), Some(0));
    }
}
