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
    /// A past time that runs on. It was `from` at `started`.
    Past { from: Timestamp, started: Instant },
}

impl ViewClock {
    /// A clock that shows `from` now.
    pub(crate) fn playing_from(from: Timestamp) -> Self {
        Self::Past { from, started: Instant::now() }
    }

    pub(crate) fn now(self) -> Timestamp {
        match self {
            Self::Wall => now(),
            Self::Past { from, started } => {
                let played_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
                Timestamp(from.0.saturating_add(played_ms))
            }
        }
    }
}

/// The current time in the type that tokens use.
pub(crate) fn token_time() -> jiff::Timestamp {
    let ms = i64::try_from(now().0).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(ms).unwrap_or(jiff::Timestamp::MAX)
}
