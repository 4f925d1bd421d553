//! The wall clock, and the clocks of views.

use std::time::Duration;

pub(crate) use rpc::clocks::now;
use tokio::time::Instant;
use topology::Timestamp;

/// By how much the clock of a machine that signs tokens may be ahead. This covers a wrong time zone.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_secs(14 * 3600);

/// The time from which a view computes ages and uptimes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ViewClock {
    /// The current time.
    Wall,
    /// A past time. It was `from` at `started`, and stops at `until`.
    Past { from: Timestamp, started: Instant, until: Timestamp },
}

impl ViewClock {
    /// A clock that always shows `at`.
    pub(crate) fn stopped(at: Timestamp) -> Self {
        Self::Past { from: at, started: Instant::now(), until: at }
    }

    /// A clock that shows `from` now, and stops where this one stops.
    pub(crate) fn playing_from(self, from: Timestamp) -> Self {
        let until = match self {
            Self::Wall => Timestamp(u64::MAX),
            Self::Past { until, .. } => until,
        };
        Self::Past { from, started: Instant::now(), until }
    }

    pub(crate) fn now(self) -> Timestamp {
        match self {
            Self::Wall => now(),
            Self::Past { from, started, until } => {
                let played_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
                Timestamp(from.0.saturating_add(played_ms)).min(until)
            }
        }
    }
}

/// The current time in the type that tokens use.
pub(crate) fn token_time() -> jiff::Timestamp {
    let ms = i64::try_from(now().0).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(ms).unwrap_or(jiff::Timestamp::MAX)
}
