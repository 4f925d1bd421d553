//! Decides when to dump the conntrack table again. Pure: times and costs are arguments.

use std::time::{Duration, Instant};

/// Interval of the dumps that repair the table. If an entry was created before the listener was opened, the kernel may send
/// no event when the entry ends. The next dump then shows that the entry is gone.
pub(super) const REPAIR_EVERY: Duration = Duration::from_secs(60);
/// Interval of the dumps if the kernel sends no events. Conntrack keeps a UDP flow without a response for 30 s, so each UDP
/// flow is in at least one dump.
pub(super) const POLL_EVERY: Duration = Duration::from_secs(10);
/// The pause after a dump is at least this number times the CPU time of the dump. So dumps take at most 1/200 of a CPU,
/// which is 0.5 %.
const COST_PART: u32 = 200;
/// Replaces [`COST_PART`] after a loss of events. Dumps may then take 1/20 of a CPU, which is 5 %, because the table can be
/// wrong until the next dump.
const COST_PART_AFTER_LOSS: u32 = 20;

/// Decides when the next dump is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct ConntrackDumpSchedule {
    interval: Duration,
    dumped_at: Instant,
    cost: Duration,
    due: Instant,
}

impl ConntrackDumpSchedule {
    /// The first dump is due at once.
    pub(super) fn new(interval: Duration, now: Instant) -> Self {
        Self { interval, dumped_at: now, cost: Duration::ZERO, due: now }
    }

    /// Notes that a dump has just been made, and its CPU time.
    pub(super) fn dumped(&mut self, now: Instant, cost: Duration) {
        *self = Self { dumped_at: now, cost, due: now + self.interval.max(cost * COST_PART), ..*self };
    }

    /// Notes that events were lost, which makes the next dump due earlier.
    pub(super) fn lost(&mut self) {
        self.due = self.due.min(self.dumped_at + self.cost * COST_PART_AFTER_LOSS);
    }

    /// Time until the next dump is due.
    pub(super) fn wait(&self, now: Instant) -> Duration {
        self.due.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_dump_is_due_after_its_interval_or_when_its_cost_allows() {
        let start = Instant::now();
        let cases = [
            // columns: cost of the last dump, whether events were lost since then, expected time until the next dump
            (MS, false, REPAIR_EVERY),
            (500 * MS, false, 200 * 500 * MS),
            (MS, true, 20 * MS),
            (500 * MS, true, 20 * 500 * MS),
        ];
        for (cost, is_lost, want) in cases {
            let mut repair = ConntrackDumpSchedule::new(REPAIR_EVERY, start);
            assert_eq!(repair.wait(start), Duration::ZERO, "the first dump");
            repair.dumped(start, cost);
            if is_lost {
                repair.lost();
            }
            assert_eq!(repair.wait(start), want, "{cost:?} {is_lost}");
        }
    }
}
