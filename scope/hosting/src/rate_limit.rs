//! A token bucket for the requests of one tenant.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Allows a number of events per second, and a burst after a quiet time.
#[derive(Debug)]
pub(crate) struct RateLimit {
    /// Time in which the bucket gets one token.
    interval: Duration,
    /// Time in which an empty bucket gets full.
    capacity: Duration,
    full_at: Mutex<Instant>,
}

impl RateLimit {
    /// A full bucket with `burst` tokens.
    pub(crate) fn new(now: Instant, per_second: u32, burst: u32) -> Self {
        let interval = Duration::from_secs(1) / per_second.max(1);
        Self { interval, capacity: interval * burst.max(1), full_at: Mutex::new(now) }
    }

    /// Takes a token. Returns `false` if there is none.
    pub(crate) fn take(&self, now: Instant) -> bool {
        let mut full_at = self.full_at.lock();
        let later = now.max(*full_at) + self.interval;
        let has_token = later - now <= self.capacity;
        if has_token {
            *full_at = later;
        }
        has_token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_allowed_once_and_refused_attempts_cost_nothing() {
        let start = Instant::now();
        let limit = RateLimit::new(start, 10, 30);
        // Columns: milliseconds since the start; attempts; allowed attempts.
        for (ms, attempts, want) in [(0, 100, 30), (50, 100, 0), (1000, 100, 10), (60_000, 5, 5), (60_000, 100, 25)] {
            let now = start + Duration::from_millis(ms);
            assert_eq!((0..attempts).filter(|_| limit.take(now)).count(), want, "after {ms} ms");
        }
    }
}
