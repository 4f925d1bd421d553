//! When to repeat a lookup. Pure functions: the caller provides the random numbers and does the waiting.

use std::time::Duration;

use limits::backoff;

/// Limits for the TTL of an answer. weaveDNS sends a TTL of 1 s, which would cause a query every second from each peer.
/// A TTL of a day would hide new peers for a day.
const TTL_MIN: Duration = Duration::from_secs(5);
const TTL_MAX: Duration = Duration::from_secs(5 * 60);

/// Limits for the wait after a failure. The wait doubles with each failure in a row.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(5 * 60);

/// Like [`BACKOFF_MAX`], but for a name that this peer needs to join.
const URGENT_BACKOFF_MAX: Duration = Duration::from_secs(30);

/// A wait after a failure is shortened at random, by at most this fraction. So peers that fail at the same time retry
/// at different times.
const JITTER: f64 = 0.25;

/// Time until the next lookup after an answer with this TTL.
pub(super) fn after_answer(ttl: Duration) -> Duration {
    ttl.clamp(TTL_MIN, TTL_MAX)
}

/// Time until the next lookup after this number of failures in a row. `dice` is a random number in `[0, 1)`.
pub(super) fn after_failure(failures: u32, dice: f64) -> Duration {
    backoff_up_to(BACKOFF_MAX, failures, dice)
}

/// Like [`after_failure`], but for a name that this peer needs to join.
pub(super) fn after_urgent_failure(failures: u32, dice: f64) -> Duration {
    backoff_up_to(URGENT_BACKOFF_MAX, failures, dice)
}

fn backoff_up_to(max: Duration, failures: u32, dice: f64) -> Duration {
    let longest = backoff::delay(failures, BACKOFF_MIN, max);
    longest.mul_f64(1.0 - JITTER * dice).max(BACKOFF_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ttl_of_an_answer_is_used_within_limits() {
        let cases = [(0, 5), (1, 5), (5, 5), (30, 30), (300, 300), (86_400, 300)];
        for (ttl, want) in cases {
            assert_eq!(after_answer(Duration::from_secs(ttl)), Duration::from_secs(want), "TTL {ttl} s");
        }
    }

    #[test]
    fn each_failure_doubles_the_wait_up_to_a_limit() {
        let cases = [
            // columns: failures, dice, wait in ms
            (0, 0.0, 1_000),
            (1, 0.0, 1_000),
            (1, 0.9, 1_000), // never below a second
            (2, 0.0, 2_000),
            (2, 0.5, 1_750),
            (3, 0.0, 4_000),
            (9, 0.0, 256_000),
            (10, 0.0, 300_000),
            (10, 0.5, 262_500),
            (u32::MAX, 0.0, 300_000),
        ];
        for (failures, dice, want) in cases {
            let got = after_failure(failures, dice);
            assert_eq!(got, Duration::from_millis(want), "failure {failures}, dice {dice}");
        }
    }
}
