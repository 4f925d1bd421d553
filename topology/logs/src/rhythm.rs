//! Tracks how often and how regularly a log message occurs.

use jiff::{SignedDuration, Timestamp};

use crate::explanation::SILENCE_FACTOR;

/// Messages within this time can belong to one visit.
pub(crate) const BURST: SignedDuration = SignedDuration::from_secs(10);

/// A message is repeated if it has occurred in this many bursts.
pub(crate) const BURSTS_MIN: u32 = 3;

/// The times of the messages with one template, since their last long silence.
#[derive(Debug)]
pub(crate) struct Rhythm {
    pub(crate) first: Timestamp,
    pub(crate) last: Timestamp,
    /// The number of bursts, and the beginning of the last one.
    pub(crate) bursts: u32,
    burst_at: Timestamp,
    /// At least [`BURST`].
    pub(crate) longest_pause: SignedDuration,
}

impl Rhythm {
    pub(crate) fn new(time: Timestamp) -> Self {
        Self { first: time, last: time, bursts: 1, burst_at: time, longest_pause: BURST }
    }

    /// Adds a message that is later than the last one.
    pub(crate) fn note(&mut self, time: Timestamp) {
        let pause = time.duration_since(self.last);
        if self.is_long_silence(pause) {
            *self = Self { longest_pause: self.longest_pause, ..Self::new(time) };
            return;
        }
        self.longest_pause = self.longest_pause.max(pause);
        self.last = time;
        if time.duration_since(self.burst_at) >= BURST {
            self.burst_at = time;
            self.bursts = self.bursts.saturating_add(1);
        }
    }

    pub(crate) fn is_repeated(&self) -> bool {
        self.bursts >= BURSTS_MIN
    }

    /// Whether the message is new again after this time without it.
    pub(crate) fn is_long_silence(&self, silence: SignedDuration) -> bool {
        self.bursts > 1 && silence >= self.longest_pause.saturating_mul(SILENCE_FACTOR)
    }
}
