//! Counts the changes of the map, and finds their times. Each minute with changes has one row, which lists the moments of its changes.

use std::time::Duration;

use rusqlite::Connection;
use topology::{Timestamp, ViewKind};

use super::Recording;
use super::map_changes::{MapChange, level};
use super::pending::{PendingRun, Row};
use super::schema::{Offset, Position};
use super::timeline::{Period, Timeline};
use crate::bytes::{Reader, put_number, put_signed};
use crate::database::DatabaseError;

/// Maximum number of steps in an [`Activity`].
pub const STEPS_MAX: u64 = 2000;

pub(super) const MINUTE_MS: i64 = 60_000;

/// Changes within so many milliseconds after the first one belong to one moment.
const MOMENT_MS: i64 = 1000;

/// The number of changes of the map over time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activity {
    /// The start of the first step, a whole minute.
    pub from: Timestamp,
    /// The length of each step, in whole minutes.
    pub step: Duration,
    /// For each step, the number of hosts, containers, processes and edges that have changed.
    pub changes: Vec<u32>,
    /// The periods without a recording, in order.
    pub gaps: Vec<(Timestamp, Timestamp)>,
}

/// A direction in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Into the past.
    Earlier,
    /// Towards the present.
    Later,
}

impl Recording {
    /// The changes from `from` to `to`. The step is enlarged if there would be more than [`STEPS_MAX`] steps.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn activity(&self, from: Timestamp, to: Timestamp, step: Duration) -> Result<Activity, DatabaseError> {
        let minute = MINUTE_MS.unsigned_abs();
        let first = from.0 / minute;
        let minutes = (to.0 / minute + 1).saturating_sub(from.0 / minute);
        let step = step.as_secs().div_ceil(60).max(minutes.div_ceil(STEPS_MAX)).max(1);
        let start = Timestamp(first * minute);
        let mut changes = vec![0_u32; minutes.div_ceil(step) as usize];
        let gaps = self.store().query(to, |connection, timeline| {
            let mut statement =
                connection.prepare_cached("SELECT position, changes FROM minutes WHERE position BETWEEN ? AND ?")?;
            for period in timeline.periods(start, to) {
                for row in statement.query_map(period.positions(), |row| <(Position, u32)>::try_from(row))? {
                    let (position, count) = row?;
                    let index = (period.run.time(position).0 / minute).saturating_sub(first) / step;
                    if let Some(sum) = changes.get_mut(index as usize) {
                        *sum = sum.saturating_add(count);
                    }
                }
            }
            Ok(timeline.gaps(from, to))
        })?;
        Ok(Activity { from: start, step: Duration::from_secs(step.saturating_mul(60)), changes, gaps })
    }

    /// The nearest moment before or after `at` at which a view of this kind has changed. Changes within a second count as one, and
    /// the result is the time of the last of them. The moment at which a new run has got its first facts counts as a change.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn nearest_change(
        &self,
        at: Timestamp,
        direction: Direction,
        kind: ViewKind,
    ) -> Result<Option<Timestamp>, DatabaseError> {
        let range = match direction {
            Direction::Earlier => at.0.checked_sub(1).map(|to| (Timestamp(0), Timestamp(to))),
            Direction::Later => at.0.checked_add(1).map(|from| (Timestamp(from), Timestamp(u64::MAX))),
        };
        let Some((from, to)) = range else { return Ok(None) };
        let search = |connection: &Connection, timeline: Timeline| {
            let mut periods = timeline.periods(from, to);
            if direction == Direction::Earlier {
                periods.reverse();
            }
            periods
                .iter()
                .find_map(|period| first_change(connection, period, direction, level(kind)).transpose())
                .transpose()
        };
        // Pending changes must be written only if they can be the result, or a part of its moment.
        let mut store = self.store();
        let stored = if direction == Direction::Later { store.query(Timestamp(0), search)? } else { None };
        store.query(stored.map_or(to, |found| Timestamp(found.0.saturating_add_signed(MOMENT_MS))), search)
    }
}

/// The first change of a level that somebody meets who goes through a period in this direction.
fn first_change(
    connection: &Connection,
    period: &Period<'_>,
    direction: Direction,
    level: u8,
) -> rusqlite::Result<Option<Timestamp>> {
    let order = if direction == Direction::Earlier { "DESC" } else { "ASC" };
    let mut statement = connection.prepare_cached(&format!(
        "SELECT position, moments FROM minutes WHERE position BETWEEN ? AND ? AND levels & ? ORDER BY position {order}"
    ))?;
    let [from, to] = period.positions();
    for row in statement.query_map([from - MINUTE_MS, to, level.into()], |row| <(Position, Vec<u8>)>::try_from(row))? {
        let (position, moments) = row?;
        let mut reader = Reader(&moments);
        let moments = std::iter::from_fn(|| Some((position.checked_add(reader.signed()?)?, reader.number()?)));
        let moments = moments.filter(|(at, levels)| levels & u64::from(level) != 0 && (from..=to).contains(at));
        let positions = moments.map(|(at, _)| at);
        if let Some(found) = if direction == Direction::Earlier { positions.max() } else { positions.min() } {
            return Ok(Some(period.run.time(found)));
        }
    }
    Ok(None)
}

/// Collects the changes of the current minute.
#[derive(Default)]
pub(super) struct MinuteWriter {
    moments: Vec<ChangeMoment>,
    changes: u32,
    /// Whether the run has no row with the newest change yet.
    is_new: bool,
}

/// Changes that count as one.
struct ChangeMoment {
    first: Offset,
    last: Offset,
    levels: u8,
    /// Whether the changes fill the cluster of a new run. They count as one however long this takes.
    is_filling: bool,
}

impl MinuteWriter {
    /// Adds a change at the current time of the run. If it only fills the cluster, it is a moment, but no activity.
    pub(super) fn add(&mut self, run: &mut PendingRun, change: MapChange, is_filling: bool) {
        if change.count == 0 {
            return;
        }
        let now = run.last;
        let minute = |offset| run.time(offset).0 / MINUTE_MS.unsigned_abs();
        if self.moments.first().is_some_and(|moment| minute(moment.first) != minute(now)) {
            self.flush(run);
            *self = Self::default();
        }
        let continues = |moment: &&mut ChangeMoment| {
            moment.is_filling == is_filling && (is_filling || now - moment.first < MOMENT_MS)
        };
        match self.moments.last_mut().filter(continues) {
            Some(moment) => (moment.last, moment.levels) = (now, moment.levels | change.levels),
            None => self.moments.push(ChangeMoment { first: now, last: now, levels: change.levels, is_filling }),
        }
        let count = if is_filling { 0 } else { change.count };
        (self.changes, self.is_new) = (self.changes.saturating_add(count), true);
    }

    /// Passes the minute to the run as a row. It replaces the previous row of this minute.
    pub(super) fn flush(&mut self, run: &mut PendingRun) {
        if !std::mem::take(&mut self.is_new) {
            return;
        }
        let offset = self.moments[0].first;
        let mut levels = 0;
        let mut moments = Vec::new();
        for moment in &self.moments {
            put_signed(&mut moments, moment.last - offset);
            put_number(&mut moments, moment.levels.into());
            levels |= moment.levels;
        }
        run.push(Row::Minute { offset, changes: self.changes, levels, moments });
    }
}
