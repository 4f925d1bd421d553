//! The CPU cost of this probe, and how the probe stays within its budget. The probe's thread runs nothing else, so the
//! thread's CPU time is the cost.

use std::time::{Duration, Instant};

use probe_base::schedule::{ProbeSchedule, RoundScheduler, Watchdog, share, thread_cpu_time};
use probe_base::{ProbeUpdate, SourceId, UpdateSender};
use tokio::time::{MissedTickBehavior, interval};

/// Interval of cost reports. Each report wakes two threads, which costs too little to measure at this rate.
const REPORT_EVERY: Duration = Duration::from_secs(5);

/// Long-term budget, as a share of one CPU.
const BUDGET: f64 = 0.02;

/// The schedule of the probe of one daemon. The probe does not work in rounds, so the interval is zero.
pub(super) fn schedule(daemon: SourceId) -> ProbeSchedule {
    ProbeSchedule { name: daemon, other_sources: &[], base: Duration::ZERO, budget: BUDGET }
}

/// Longest pause after the probe has used up its budget. If containers change all the time, the map shows the changes with
/// at most this delay.
const REST_MAX: Duration = Duration::from_secs(5);

/// Reports the CPU cost of the calling thread until the receiver is gone. The thread must run nothing but this probe.
/// Each report counts as a round, because it shows that the thread works, and all requests to the daemon have a timeout.
pub(super) async fn report(daemon: SourceId, updates: UpdateSender, watchdog: &Watchdog) {
    let mut ticker = interval(REPORT_EVERY);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticker.tick().await;
    let mut before = (Instant::now(), thread_cpu_time());
    loop {
        ticker.tick().await;
        let now = (Instant::now(), thread_cpu_time());
        let share = share(now.1.saturating_sub(before.1), now.0 - before.0);
        before = now;
        watchdog.finish_round(REPORT_EVERY);
        if updates.send(ProbeUpdate::Cost(daemon, share)).await.is_err() {
            return;
        }
    }
}

/// Keeps the probe within [`BUDGET`]. CPU time that the probe is allowed but does not use is saved for later. When the
/// saved CPU time is used up, the probe pauses.
#[derive(Debug)]
pub(super) struct DockerCpuBudget {
    pace: RoundScheduler,
    spent: Duration,
}

impl DockerCpuBudget {
    /// `spent` is the CPU time that the thread has used until `now`.
    pub(super) fn new(now: Instant, spent: Duration) -> Self {
        Self { pace: RoundScheduler::new(schedule(SourceId::Docker), now), spent }
    }

    /// Returns how long the probe must pause. `spent` is the CPU time that the thread has used until `now`.
    pub(super) fn rest(&mut self, now: Instant, spent: Duration) -> Duration {
        let before = std::mem::replace(&mut self.spent, spent);
        self.pace.record(now, spent.saturating_sub(before));
        self.pace.owed(now).min(REST_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_probe_rests_only_when_its_savings_are_spent_and_never_for_long() {
        let start = Instant::now();
        let ms = Duration::from_millis;
        let mut budget = DockerCpuBudget::new(start, ms(70));
        let steps = [
            // columns, in ms: time, CPU time of the thread, expected rest
            (0, 70, 0),
            (0, 470, 0),     // 2 % of 20 s were saved
            (0, 490, 1_000), // 20 ms are owed, and 2 % of 1 s are 20 ms
            (1_000, 490, 0),
            (2_000, 530, 1_000),   // 40 ms were used, but only 20 ms were added
            (2_000, 9_000, 5_000), // the longest rest
            (60_000, 9_000, 0),
        ];
        for (at, spent, want) in steps {
            let rest = budget.rest(start + ms(at), ms(spent));
            assert!(rest.abs_diff(ms(want)) < ms(1), "{spent} ms used after {at} ms: {rest:?}");
        }
    }
}
