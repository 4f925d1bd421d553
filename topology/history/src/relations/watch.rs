//! The uptime of this peer, and the hours in which it has watched its host.
//!
//! Each hour of the clock in which the peer watches gets the next *serial*. An [`HourSet`] contains serials. So neither downtime nor
//! a wrong clock pushes the real hours out of a set.

use std::ops::Range;
use std::time::Duration;

use rusqlite::Connection;
use serde::{Deserialize, Serialize};
use topology::{Moment, Timestamp};

use super::stored_map::StoredMap;

const MINUTE_MS: u64 = 60_000;
pub(super) const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Number of hours that are remembered: 30 days, and the current hour.
const HOURS_MAX: u32 = 30 * 24 + 1;

/// A larger difference between two readings of the clock means that it was set, or that the peer did not run.
const STEP_MAX_MS: u64 = 5 * MINUTE_MS;

/// A larger step forward adds only this to [`Moment::uptime`].
const UPTIME_OF_STEP: Duration = Duration::from_secs(10);

/// Number of the hour since 1970.
pub(super) fn hour_of(time: Timestamp) -> u32 {
    u32::try_from(time.0 / HOUR_MS).unwrap_or(u32::MAX)
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WatchedHour {
    serial: u32,
}

/// The watched times of all runs.
#[derive(Debug)]
pub(super) struct Watch {
    /// By [`hour_of`].
    pub(super) hours: StoredMap<u32, WatchedHour>,
    time: Option<Moment>,
}

impl Watch {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        Ok(Self { hours: StoredMap::load(connection, "hours")?, time: None })
    }

    /// Takes a reading of the clock. `is_watching` says whether the probe sees connections.
    pub(super) fn advance(&mut self, now: Timestamp, is_watching: bool) -> Moment {
        let last = self.time.unwrap_or(Moment { at: now, uptime: Duration::ZERO });
        let is_step = last.at.0.abs_diff(now.0) > STEP_MAX_MS;
        let passed = Duration::from_millis(now.0.saturating_sub(last.at.0));
        let time = Moment { at: now, uptime: last.uptime + if is_step { passed.min(UPTIME_OF_STEP) } else { passed } };
        self.time = Some(time);
        if is_watching {
            self.add_hour(hour_of(now));
        }
        time
    }

    /// The last reading. `None` before the first one.
    pub(super) fn time(&self) -> Option<Moment> {
        self.time
    }

    /// The serial of the hour of `time`. `None` if the peer has not watched in this hour.
    pub(super) fn serial(&self, time: Timestamp) -> Option<u32> {
        self.hours.get(&hour_of(time)).map(|hour| hour.serial)
    }

    /// The serials of those hours in a range of [`hour_of`] in which the peer has watched.
    pub(super) fn serials(&self, hours: Range<u32>) -> Vec<u32> {
        self.hours.range(hours.start..hours.end.max(hours.start)).map(|(_, hour)| hour.serial).collect()
    }

    fn add_hour(&mut self, hour: u32) {
        if self.hours.contains_key(&hour) {
            return;
        }
        let serial = self.hours.values().map(|hour| hour.serial.saturating_add(1)).max().unwrap_or(0);
        let oldest = self.hours.iter().find(|(_, hour)| serial - hour.serial >= HOURS_MAX);
        if let Some(oldest) = oldest.map(|(hour, _)| *hour) {
            self.hours.remove(&oldest);
        }
        self.hours.insert(hour, WatchedHour { serial });
    }
}

/// A set of serials of hours. It forgets those that are 30 days of watching older than its newest one.
///
/// The fields are the number of the first word, and the words of a bitmap. So a set with one hour has one word.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HourSet(u32, Vec<u64>);

impl HourSet {
    const WORDS_MAX: u32 = HOURS_MAX.div_ceil(64) + 1;

    pub(super) fn of(serial: Option<u32>) -> Self {
        serial.map_or_else(Self::default, |serial| Self(serial / 64, vec![1 << (serial % 64)]))
    }

    pub(super) fn contains(&self, serial: u32) -> bool {
        self.word(serial / 64) >> (serial % 64) & 1 == 1
    }

    /// Number of `serials` that are in the set.
    pub(super) fn count_of(&self, serials: &[u32]) -> u32 {
        serials.iter().map(|serial| u32::from(self.contains(*serial))).sum()
    }

    pub(super) fn len(&self) -> u32 {
        self.1.iter().map(|word| word.count_ones()).sum()
    }

    /// Adds the hours of `other`. Returns whether one of them was missing.
    pub(super) fn add(&mut self, other: &Self) -> bool {
        if other.words().all(|index| other.word(index) & !self.word(index) == 0) {
            return false;
        }
        let end = self.words().end.max(other.words().end);
        let first = if self.1.is_empty() { other.0 } else { self.0.min(other.0) };
        let first = first.max(end.saturating_sub(Self::WORDS_MAX));
        *self = Self(first, (first..end).map(|index| self.word(index) | other.word(index)).collect());
        true
    }

    fn words(&self) -> Range<u32> {
        self.0..self.0.saturating_add(self.1.len() as u32)
    }

    fn word(&self, index: u32) -> u64 {
        index.checked_sub(self.0).and_then(|index| self.1.get(index as usize)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_set_has_exactly_the_added_hours_of_the_last_30_days(serials in prop::collection::vec(0..2000_u32, 1..40)) {
            let mut set = HourSet::default();
            for serial in &serials {
                set.add(&HourSet::of(Some(*serial)));
            }
            let newest = serials.iter().copied().max().unwrap();
            for serial in newest.saturating_sub(HOURS_MAX)..newest + 100 {
                prop_assert_eq!(set.contains(serial), serials.contains(&serial));
            }
            prop_assert!(set.1.len() <= 13);
        }
    }
}
