//! Derives the uptime of this peer from readings of the wall clock, which can be set at any time.

use std::time::Duration;

use topology::{Moment, Timestamp};

/// A larger difference between two readings means that the clock was set, or that the peer did not run.
const STEP_MAX: Duration = Duration::from_mins(5);

/// A larger step forward adds only this to the uptime.
const UPTIME_OF_STEP: Duration = Duration::from_secs(10);

/// The moment of a new reading. `last` is that of the previous one.
pub(super) fn advance(last: Option<Moment>, now: Timestamp) -> Moment {
    let Some(last) = last else { return Moment { at: now, uptime: Duration::ZERO } };
    let passed = Duration::from_millis(now.0.saturating_sub(last.at.0));
    let counted = if passed > STEP_MAX { UPTIME_OF_STEP } else { passed };
    Moment { at: now, uptime: last.uptime + counted }
}
