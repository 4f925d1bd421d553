//! Notices that the local peer is slow, and then gives lost peers more time to respond.
//!
//! This is the local health awareness of Lifeguard (Dadgar, Phillips and Currey, 2018, <https://arxiv.org/abs/1707.00788>). Lifeguard
//! counts missing responses, but a neighbour can withhold these. So the signal here is the delay of the peer's own timers.

use std::time::Duration;

use crate::mesh::Time;

/// Shorter delays of a timer are normal on a healthy host.
const DELAY_MIN: Duration = Duration::from_millis(20);

/// The extra time is this multiple of the delay. A timer waits for the CPU only once. A report and its response wait for it
/// several times on each hop, and also behind other frames.
const DELAY_FACTOR: u32 = 100;

/// With this limit, a member that keeps this peer busy cannot hide a death for long.
const EXTRA_TIME_MAX: Duration = Duration::from_secs(10);

/// Time for which a delay counts.
const REMEMBERED_FOR: Duration = Duration::from_secs(10);

/// The longest recent delay of a timer.
#[derive(Debug, Default)]
pub(super) struct LocalHealth {
    delay: Duration,
    until: Time,
}

impl LocalHealth {
    /// A timer that was `due` has run `now`.
    pub(super) fn on_timer(&mut self, now: Time, due: Time) {
        let delay = now.saturating_sub(due);
        if delay >= DELAY_MIN && (delay >= self.delay || self.until <= now) {
            self.delay = delay;
            self.until = now + REMEMBERED_FOR;
        }
    }

    /// The extra time that a lost peer has to respond. Zero on a healthy host.
    pub(super) fn extra_time(&self, now: Time) -> Duration {
        if now < self.until { (self.delay * DELAY_FACTOR).min(EXTRA_TIME_MAX) } else { Duration::ZERO }
    }
}
