//! Tracks how often and how regularly a log message occurs.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// Messages within this time can belong to one visit, so together they are one *burst*.
pub(crate) const BURST: SignedDuration = SignedDuration::from_secs(10);

/// A longer pause ends a rhythm.
const PAUSE_MAX: SignedDuration = SignedDuration::from_mins(2);

/// A message has ceased after this many of its longest pauses. If it occurs at random times, one pause in 210 is that long after seven
/// bursts, and one in 8,855 after twenty.
const CEASED_AFTER_PAUSES: i32 = 4;

/// The times of similar messages without a long pause between them.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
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

    pub(crate) fn note(&mut self, time: Timestamp) {
        self.longest_pause = self.longest_pause.max(time.duration_since(self.last));
        self.last = self.last.max(time);
        if time.duration_since(self.burst_at) >= BURST {
            self.burst_at = time;
            self.bursts = self.bursts.saturating_add(1);
        }
    }

    /// Whether a message at this time begins a new rhythm.
    pub(crate) fn is_over(&self, time: Timestamp) -> bool {
        time.duration_since(self.last) > PAUSE_MAX
    }

    /// Whether a silence is too long to be one of its pauses.
    pub(crate) fn has_ceased_after(&self, silence: SignedDuration) -> bool {
        silence >= self.longest_pause.saturating_mul(CEASED_AFTER_PAUSES)
    }

    pub(crate) fn length(&self) -> SignedDuration {
        self.last.duration_since(self.first)
    }
}
