//! The token bucket (RFC 3290, appendix A).

use std::time::Duration;

/// A bucket counts billionths of tokens, so that frequent calls lose nothing by rounding.
const PARTS: u128 = 1_000_000_000;

/// The size of a [`TokenBucket`], and how fast it fills.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// The tokens of a full bucket.
    pub burst: u64,
    /// The bucket gets this many tokens in the time `per`. Zero counts as one.
    pub tokens: u64,
    /// Must not be zero.
    pub per: Duration,
}

impl Rate {
    /// A bucket of `burst` tokens that gets `tokens` each second.
    pub const fn per_second(tokens: u64, burst: u64) -> Self {
        Self { burst, tokens, per: Duration::from_secs(1) }
    }

    fn parts_per_period(self) -> u128 {
        parts(self.tokens.max(1))
    }
}

/// A token bucket. A new bucket is full.
///
/// Times count from any start, which must be the same in all calls. The [`Rate`] is an argument, so many buckets can share one, and it can
/// change: a call applies its rate to the time since the previous change of the bucket.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenBucket {
    /// The parts of tokens that were missing at `at`. If they exceed the burst, the bucket is in debt.
    missing: u128,
    at: Duration,
}

impl TokenBucket {
    /// The whole tokens in the bucket. Zero while it is in debt.
    pub fn tokens(self, now: Duration, rate: Rate) -> u64 {
        (parts(rate.burst).saturating_sub(self.missing_at(now, rate)) / PARTS) as u64
    }

    /// Takes the tokens only if the bucket has them. Returns whether it had.
    pub fn try_take(&mut self, now: Duration, tokens: u64, rate: Rate) -> bool {
        let has_them = self.tokens(now, rate) >= tokens;
        if has_them {
            self.take(now, tokens, rate);
        }
        has_them
    }

    /// Takes the tokens, even if the bucket goes into debt.
    pub fn take(&mut self, now: Duration, tokens: u64, rate: Rate) {
        *self = Self { missing: self.missing_at(now, rate).saturating_add(parts(tokens)), at: self.at.max(now) };
    }

    /// Takes the tokens, but cancels the debt beyond `debt_max` tokens. Returns the time until the debt is paid.
    pub fn borrow(&mut self, now: Duration, tokens: u64, debt_max: u64, rate: Rate) -> Duration {
        self.take(now, tokens, rate);
        self.missing = self.missing.min(parts(rate.burst) + parts(debt_max));
        self.holds_at(0, rate) - self.at
    }

    /// The time from which the bucket holds this many tokens. It is not earlier than the last change of the bucket.
    pub fn holds_at(self, tokens: u64, rate: Rate) -> Duration {
        let lacking = self.missing.saturating_sub(parts(rate.burst.saturating_sub(tokens)));
        let nanos = lacking.saturating_mul(rate.per.as_nanos()).div_ceil(rate.parts_per_period());
        self.at + Duration::from_nanos(nanos.try_into().unwrap_or(u64::MAX))
    }

    /// The time from which the bucket equals a new one.
    pub fn full_at(self, rate: Rate) -> Duration {
        self.holds_at(rate.burst, rate)
    }

    fn missing_at(self, now: Duration, rate: Rate) -> u128 {
        let elapsed = now.saturating_sub(self.at).as_nanos();
        self.missing.saturating_sub(elapsed.saturating_mul(rate.parts_per_period()).div_ceil(rate.per.as_nanos()))
    }
}

fn parts(tokens: u64) -> u128 {
    u128::from(tokens) * PARTS
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate::per_second(10, 30);

    #[test]
    fn a_burst_is_allowed_once_and_refused_attempts_cost_nothing() {
        let mut bucket = TokenBucket::default();
        // Columns: milliseconds since the start; attempts; allowed attempts.
        for (ms, attempts, want) in [(0, 100, 30), (50, 100, 0), (1000, 100, 10), (60_000, 5, 5), (60_000, 100, 25)] {
            let now = Duration::from_millis(ms);
            assert_eq!((0..attempts).filter(|_| bucket.try_take(now, 1, RATE)).count(), want, "after {ms} ms");
        }
    }

    #[test]
    fn a_debt_is_paid_at_the_rate_and_has_a_limit() {
        let mut bucket = TokenBucket::default();
        // Columns: milliseconds since the start; borrowed tokens; milliseconds until the debt is paid.
        for (ms, tokens, want) in [(0, 30, 0), (0, 5, 500), (200, 1, 400), (200, u64::MAX, 2000), (2200, 0, 0)] {
            let wait = bucket.borrow(Duration::from_millis(ms), tokens, 20, RATE);
            assert_eq!(wait, Duration::from_millis(want), "{tokens} tokens after {ms} ms");
        }
    }

    #[test]
    fn the_tokens_are_there_at_the_promised_time_and_not_earlier() {
        for rate in [RATE, Rate::per_second(7, 3), Rate { burst: 4, tokens: 1, per: Duration::from_secs(300) }] {
            let mut bucket = TokenBucket::default();
            bucket.take(Duration::from_secs(5), 40, rate);
            let at = bucket.holds_at(2, rate);
            assert_eq!([at - Duration::from_micros(1), at].map(|now| bucket.tokens(now, rate)), [1, 2], "{rate:?}");
        }
    }
}
