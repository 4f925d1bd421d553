//! Exponential backoff: when to try again after a failure.

use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBuilder};

/// Number of failures after which the delay always has its maximum length.
const GROWING_DELAYS: usize = 16;

/// The delay after this number of failures in a row. It starts at `min` and doubles with each failure, up to `max`. This is for callers
/// that count the failures themselves, or add jitter.
pub fn delay(failures: u32, min: Duration, max: Duration) -> Duration {
    let delays = ExponentialBuilder::new().with_min_delay(min).with_max_delay(max).with_max_times(GROWING_DELAYS);
    delays.build().nth(failures.saturating_sub(1) as usize).unwrap_or(max)
}

/// The backoff of one task. Each failure doubles the next delay, up to a maximum.
#[derive(Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    failures: u32,
    /// After the task has worked for this time, the next delay is the shortest one again.
    reset_after: Duration,
    works_since: Option<Instant>,
    due: Option<Instant>,
}

impl Default for Backoff {
    /// Delays from one second to five minutes, for a task that runs until it fails. After the task has worked for a minute,
    /// the next delay is one second again.
    fn default() -> Self {
        Self::new(Duration::from_secs(1), Duration::from_secs(300)).reset_after(Duration::from_secs(60))
    }
}

impl Backoff {
    /// Delays from `min` to `max`. After any success, the next delay is `min` again.
    pub fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, failures: 0, reset_after: Duration::ZERO, works_since: None, due: None }
    }

    /// Sets how long the task must work before the next delay is the shortest one again.
    #[must_use]
    pub fn reset_after(self, reset_after: Duration) -> Self {
        Self { reset_after, ..self }
    }

    /// Whether the next attempt is due.
    pub fn is_due(&self, now: Instant) -> bool {
        self.due.is_none_or(|due| due <= now)
    }

    /// Notes that an attempt succeeded: the task works from `now` on.
    pub fn succeeded(&mut self, now: Instant) {
        self.works_since = Some(now);
    }

    /// Notes that an attempt failed, or that the task stopped working. Returns the delay before the next attempt.
    pub fn failed(&mut self, now: Instant) -> Duration {
        if self.works_since.take().is_some_and(|since| now.saturating_duration_since(since) >= self.reset_after) {
            self.failures = 0;
        }
        self.failures = self.failures.saturating_add(1);
        let delay = delay(self.failures, self.min, self.max);
        self.due = Some(now + delay);
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_until_the_task_has_worked_for_long_enough() {
        let secs = Duration::from_secs;
        type Failures<'a> = &'a [(Option<u64>, u64)];
        let cases: [(Backoff, Failures<'_>); 3] = [
            // columns: backoff, list of failures. Each failure is a pair: the number of seconds that the task worked before
            // the failure (`None` if the task did not start), and the expected delay after the failure in seconds.
            (Backoff::default(), &[1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300].map(|delay| (None, delay))),
            (Backoff::default(), &[(None, 1), (None, 2), (Some(59), 4), (Some(60), 1), (Some(10), 2)]),
            (Backoff::new(secs(5), secs(30)), &[(None, 5), (None, 10), (None, 20), (None, 30), (Some(0), 5)]),
        ];
        for (mut backoff, failures) in cases {
            let mut now = Instant::now();
            assert!(backoff.is_due(now), "the first attempt");
            for &(worked, want) in failures {
                if let Some(worked) = worked {
                    backoff.succeeded(now);
                    now += secs(worked);
                }
                assert_eq!(backoff.failed(now), secs(want), "{failures:?}");
                now += secs(want);
                assert!(!backoff.is_due(now - Duration::from_millis(1)) && backoff.is_due(now), "{failures:?}");
            }
        }
    }
}
