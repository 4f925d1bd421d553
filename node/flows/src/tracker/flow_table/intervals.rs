//! Learns the intervals of clients that connect regularly but rarely, such as a monitor that asks once a minute.
//!
//! If a flow returns after it was removed, the new flow stays long enough for such a pause. A longer TTL for all
//! flows would avoid this first gap. But most flows never return, and every host would have to keep them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::OwnerlessFlowKey;

/// Longest pause that is learned. It covers a job that runs every five minutes.
pub(in crate::tracker) const PAUSE_MAX: Duration = Duration::from_secs(6 * 60);

/// Maximum number of remembered keys, about 250 KB. Further ones are not remembered until older ones expire.
const KEYS_MAX: usize = 2048;

/// The pause of a removed flow.
struct Pause {
    /// Time of the last connection.
    since: Instant,
    /// `None` until the flow returns.
    length: Option<Duration>,
}

/// The pauses of removed flows. The key has no process, because a regular job
/// has a new process each time.
#[derive(Default)]
pub(super) struct Intervals {
    pauses: BTreeMap<OwnerlessFlowKey, Pause>,
}

impl Intervals {
    /// Remembers the last connection of a removed flow.
    pub(super) fn remember(&mut self, key: OwnerlessFlowKey, active_at: Instant) {
        if self.pauses.len() < KEYS_MAX || self.pauses.contains_key(&key) {
            self.pauses.insert(key, Pause { since: active_at, length: None });
        }
    }

    /// Returns the time for which a flow that returns must stay after its last connection. It is 2.5 times the pause, so the flow stays even if
    /// the client skips one connection. The pause stays stored, because another flow often replaces this one when its process
    /// becomes known. Zero for other flows.
    pub(super) fn ttl_of_new_flow(&mut self, key: &OwnerlessFlowKey, now: Instant) -> Duration {
        let pause = self.pauses.get_mut(key);
        let pause = pause.map(|pause| *pause.length.get_or_insert(now.saturating_duration_since(pause.since)));
        pause.filter(|pause| *pause <= PAUSE_MAX).map_or(Duration::ZERO, |pause| pause * 5 / 2)
    }

    /// Forgets the pauses that began too long ago.
    pub(super) fn forget_old(&mut self, now: Instant) {
        self.pauses.retain(|_, pause| now.saturating_duration_since(pause.since) <= PAUSE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use topology::Netns;
    use topology::model::fact::{Direction, Protocol};

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an `Instant` cannot be made in another way; any will do")]
    fn the_number_and_the_age_of_remembered_keys_are_limited() {
        let mut intervals = Intervals::default();
        let start = Instant::now();
        for port in 0..5000 {
            intervals.remember((Netns(1), Direction::Outgoing, Protocol::Tcp, [10, 0, 0, 1].into(), port), start);
        }
        assert_eq!(intervals.pauses.len(), KEYS_MAX);
        intervals.forget_old(start + 2 * PAUSE_MAX);
        assert!(intervals.pauses.is_empty());
    }
}
