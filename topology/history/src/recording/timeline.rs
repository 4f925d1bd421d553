//! The runs of a recording: periods without a restart or a step of the clock. They convert between times and positions in the recording.

use std::collections::BTreeMap;

use rusqlite::Connection;
use topology::{HostId, Timestamp};

use super::schema::{Position, RUN_SPACING};

/// Maximum number of runs that queries see. Older ones count as deleted.
const RUNS_MAX: u32 = 16_384;

/// The current run also covers so many milliseconds after its last call. It would have been called if the cluster had changed.
const OPEN_MS: u64 = 10_000;

/// A period of recording without a restart or a step of the clock.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) start: Position,
    pub(super) started_at: Timestamp,
    /// The peer that has recorded it.
    pub(super) own: HostId,
    /// All moments from `first` to `last` are complete.
    pub(super) first: Position,
    pub(super) last: Position,
    /// Whether it is still being recorded.
    pub(super) is_open: bool,
}

impl Run {
    /// `None` if the row is not plausible. So calculations with the positions of a run cannot overflow.
    fn new((start, started_at, own, first, last): (Position, i64, String, Position, Position)) -> Option<Self> {
        let is_ordered = [0, start, first, last, i64::MAX / 4 * 3].is_sorted() && last - start < RUN_SPACING;
        let started_at = Timestamp(started_at.try_into().ok()?);
        let own = HostId::new(&own).ok()?;
        is_ordered.then_some(Self { start, started_at, own, first, last, is_open: false })
    }

    /// The position or id before which all rows of the run are.
    pub(super) fn end(&self) -> Position {
        self.start + RUN_SPACING
    }

    pub(super) fn time(&self, position: Position) -> Timestamp {
        Timestamp(self.started_at.0.saturating_add_signed(position.saturating_sub(self.start)))
    }

    /// The complete position that is nearest to a time.
    pub(super) fn position(&self, at: Timestamp) -> Position {
        self.start.saturating_add_unsigned(at.0.saturating_sub(self.started_at.0)).clamp(self.first, self.last)
    }

    /// The part of the run from `from` to `to`. `None` if there is none.
    pub(super) fn within(&self, from: Timestamp, to: Timestamp) -> Option<Period<'_>> {
        let end = Timestamp(self.time(self.last).0 + if self.is_open { OPEN_MS } else { 0 });
        let from = from.max(self.time(self.first));
        let to = to.min(end);
        (from <= to).then_some(Period { run: self, from, to })
    }
}

/// A part of a run, including both ends.
#[derive(Clone, Copy)]
pub(super) struct Period<'a> {
    pub(super) run: &'a Run,
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
}

impl Period<'_> {
    /// The first and the last position. The first is greater if the period is after the last call of an open run.
    pub(super) fn positions(&self) -> [Position; 2] {
        let is_after = self.from > self.run.time(self.run.last);
        [self.run.position(self.from) + i64::from(is_after), self.run.position(self.to)]
    }
}

/// All runs, in the order in which they were recorded.
#[derive(Clone, Debug)]
pub(super) struct Timeline {
    pub(super) runs: Vec<Run>,
}

impl Timeline {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        let mut statement = connection.prepare_cached("SELECT * FROM runs ORDER BY start DESC LIMIT ?")?;
        let rows = statement.query_map([RUNS_MAX], |row| row.try_into().map(Run::new))?;
        let mut runs: Vec<Run> = rows.filter_map(Result::transpose).collect::<Result<_, _>>()?;
        runs.reverse();
        Ok(Self { runs })
    }

    /// The run that counts at a time.
    pub(super) fn run_at(&self, at: Timestamp) -> Option<&Run> {
        self.runs.iter().rev().find(|run| run.within(at, at).is_some())
    }

    /// The run that has ended last before a time, or else the earliest run.
    pub(super) fn run_near(&self, at: Timestamp) -> Option<&Run> {
        let before = self.runs.iter().filter(|run| run.time(run.last) <= at).max_by_key(|run| run.time(run.last));
        before.or_else(|| self.runs.iter().min_by_key(|run| run.time(run.first)))
    }

    /// The recorded periods from `from` to `to`, ordered by time. They do not overlap: a newer run hides an older one.
    pub(super) fn periods(&self, from: Timestamp, to: Timestamp) -> Vec<Period<'_>> {
        let mut by_end: BTreeMap<Timestamp, Period<'_>> = BTreeMap::new();
        for new in self.runs.iter().filter_map(|run| run.within(from, to)) {
            let overlapping = by_end.range(new.from..).map(|(_, old)| *old).take_while(|old| old.from <= new.to);
            for old in overlapping.collect::<Vec<_>>() {
                by_end.remove(&old.to);
                let before = (old.from < new.from).then(|| Period { to: Timestamp(new.from.0 - 1), ..old });
                let after = (old.to > new.to).then(|| Period { from: Timestamp(new.to.0 + 1), ..old });
                by_end.extend(before.into_iter().chain(after).map(|rest| (rest.to, rest)));
            }
            by_end.insert(new.to, new);
        }
        by_end.into_values().collect()
    }

    /// The periods from `from` to `to` that no run covers.
    pub(super) fn gaps(&self, from: Timestamp, to: Timestamp) -> Vec<(Timestamp, Timestamp)> {
        let periods = self.periods(from, to);
        let starts = std::iter::once(from).chain(periods.iter().map(|period| period.to));
        let ends = periods.iter().map(|period| period.from).chain([to]);
        starts.zip(ends).filter(|(start, end)| end.0.saturating_sub(start.0) > 1).collect()
    }
}
