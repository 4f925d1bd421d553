//! Limits how often roll calls happen, and ensures that each one ends.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::mesh::Time;

/// Time that all peers have to respond to a roll call.
const RESPONSE_WITHIN: Duration = Duration::from_millis(800);

/// A roll call that arrives within this time after another one counts as the same. Often several peers call at once.
const MERGE_WITHIN: Duration = Duration::from_secs(1);

/// Minimum time from one roll call until this peer starts another one. It is longer than [`MERGE_WITHIN`], so that other
/// peers do not ignore the new one.
const PAUSE: Duration = Duration::from_secs(3);

/// Number of ids that are remembered. Without them, a slow link could bring the same roll call back again and again.
const IDS_MAX: usize = 64;

/// The recent roll calls.
#[derive(Debug, Default)]
pub(super) struct RollCalls {
    started_at: Option<Time>,
    /// Start of the roll call before the last one.
    previous_at: Time,
    /// Whether the responses to the last roll call are not evaluated yet.
    is_open: bool,
    ids: VecDeque<u64>,
}

impl RollCalls {
    /// Takes part in a roll call. Returns `false` if it is not new.
    pub(super) fn join(&mut self, now: Time, id: u64) -> bool {
        let is_new = self.is_new(now, id);
        if !self.ids.contains(&id) {
            self.ids.truncate(IDS_MAX - 1);
            self.ids.push_front(id);
        }
        if is_new {
            self.previous_at = self.started_at.replace(now).unwrap_or_default();
            self.is_open = true;
        }
        is_new
    }

    pub(super) fn is_new(&self, now: Time, id: u64) -> bool {
        !self.ids.contains(&id) && self.started_at.is_none_or(|at| at + MERGE_WITHIN <= now)
    }

    /// Start of the last roll call. Zero if there was none.
    pub(super) fn last_at(&self) -> Time {
        self.started_at.unwrap_or_default()
    }

    pub(super) fn has_started_since(&self, since: Time) -> bool {
        self.started_at.is_some_and(|at| at >= since)
    }

    /// Earliest time at which this peer may start a roll call.
    pub(super) fn allowed_at(&self) -> Time {
        self.started_at.map_or(Time::ZERO, |at| at + PAUSE)
    }

    /// End of the open roll call.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.started_at.filter(|_| self.is_open).map(|at| at + RESPONSE_WITHIN)
    }

    /// Closes the open roll call if its time is over. Returns the range from the start of the previous roll call to the start
    /// of this one.
    pub(super) fn close(&mut self, now: Time) -> Option<RangeInclusive<Time>> {
        self.deadline().filter(|deadline| *deadline <= now)?;
        self.is_open = false;
        Some(self.previous_at..=self.last_at())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_simultaneous_roll_calls_are_ignored() {
        let mut calls = RollCalls::default();
        // Columns: time in milliseconds; id; whether the roll call is new.
        for (ms, id, want) in [(0, 1, true), (10, 2, false), (5000, 1, false), (5000, 2, false), (5000, 3, true)] {
            assert_eq!(calls.join(Time::from_millis(ms), id), want, "{id} at {ms} ms");
        }
    }
}
