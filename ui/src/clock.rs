//! The wall clock.

pub(crate) mod round_trips;

use std::time::{SystemTime, UNIX_EPOCH};

use topology::Timestamp;

/// The current time. In this crate, only this function reads the wall clock. `topology` gets the time as an argument.
pub(crate) fn now() -> Timestamp {
    // A clock before 1970 counts as 1970.
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// The current time in the type that logins use.
pub(crate) fn login_time() -> jiff::Timestamp {
    let ms = i64::try_from(now().0).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(ms).unwrap_or(jiff::Timestamp::MAX)
}
