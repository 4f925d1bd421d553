//! The rows of a run that wait for the next transaction. Writing a row twice does no harm, so a failed transaction can be repeated.

use rusqlite::{Connection, params};
use topology::{HostId, Timestamp};

use super::schema::{Offset, Position, RUN_SPACING};

/// If nothing changes, the end of the run is stored at this interval, in milliseconds.
const HEARTBEAT_MS: i64 = 30_000;

/// Memory that a row uses besides its blob.
const ROW_BYTES: usize = 128;

/// A row of one of the tables. Its positions and ids are relative to the start of its run.
pub(super) enum Row {
    HostSession { number: i64, peer: HostId, name: String, since: Offset, until: Option<Offset> },
    Snapshot { offset: Offset, session: i64, base: Offset, entries: Vec<u8> },
    Batch { offset: Offset, first: Offset, records: Vec<u8> },
    Sample { offset: Offset, base: Offset, metrics: Vec<u8> },
    Minute { offset: Offset, changes: u32, levels: u8, moments: Vec<u8> },
}

/// A run, and its rows that are not in the file yet.
pub(super) struct PendingRun {
    pub(super) started_at: Timestamp,
    pub(super) own: HostId,
    /// The time up to which the run is recorded.
    pub(super) last: Offset,
    /// The first transaction chooses it.
    pub(super) start: Option<Position>,
    /// The value of `last` in the file. `None` until a transaction has succeeded.
    pub(super) stored_last: Option<Offset>,
    rows: Vec<Row>,
    bytes: usize,
}

impl PendingRun {
    pub(super) fn new(started_at: Timestamp, own: HostId) -> Self {
        Self { started_at, own, last: 0, start: None, stored_last: None, rows: Vec::new(), bytes: 0 }
    }

    /// The time of an offset.
    pub(super) fn time(&self, offset: Offset) -> Timestamp {
        Timestamp(self.started_at.0.saturating_add_signed(offset))
    }

    pub(super) fn push(&mut self, row: Row) {
        self.bytes += ROW_BYTES
            + match &row {
                Row::HostSession { name, .. } => name.len(),
                Row::Snapshot { entries: blob, .. }
                | Row::Batch { records: blob, .. }
                | Row::Sample { metrics: blob, .. }
                | Row::Minute { moments: blob, .. } => blob.len(),
            };
        self.rows.push(row);
    }

    /// Memory that the rows use.
    pub(super) fn bytes(&self) -> usize {
        ROW_BYTES + self.bytes
    }

    /// Whether a transaction has something to write.
    pub(super) fn is_due(&self) -> bool {
        !self.rows.is_empty() || self.stored_last.is_none_or(|stored| self.last - stored >= HEARTBEAT_MS)
    }

    /// Writes the run and its rows. Returns `false` and writes nothing if the file has lost the earlier rows of the run.
    /// `newest_start` is the start of the last run of this process. No start is used twice, even if the file has lost its runs.
    pub(super) fn write(&mut self, connection: &Connection, newest_start: &mut Position) -> rusqlite::Result<bool> {
        let start = match self.start {
            Some(start) => start,
            None => {
                let stored: Option<Position> =
                    connection.query_row("SELECT max(start) FROM runs", [], |row| row.get(0))?;
                // Only a damaged file has a start near the end of the range.
                *newest_start = stored.unwrap_or(0).min(i64::MAX / 2).max(*newest_start) + RUN_SPACING;
                *self.start.insert(*newest_start)
            }
        };
        let last = start + self.last;
        if connection.prepare_cached("UPDATE runs SET last = ? WHERE start = ?")?.execute([last, start])? == 0 {
            if self.stored_last.is_some() {
                return Ok(false);
            }
            let values = params![start, self.started_at.0.cast_signed(), self.own.as_str(), start, last];
            connection.execute("INSERT INTO runs VALUES (?, ?, ?, ?, ?)", values)?;
        }
        self.rows.iter().try_for_each(|row| row.write(connection, start))?;
        Ok(true)
    }

    /// Forgets the rows, because their transaction has succeeded.
    pub(super) fn mark_stored(&mut self) {
        (self.rows, self.bytes, self.stored_last) = (Vec::new(), 0, Some(self.last));
    }
}

impl Row {
    fn write(&self, connection: &Connection, start: Position) -> rusqlite::Result<()> {
        let insert = |sql, values: &[&dyn rusqlite::ToSql]| connection.prepare_cached(sql)?.execute(values).map(drop);
        match self {
            Self::HostSession { number, peer, name, since, until } => insert(
                "REPLACE INTO sessions VALUES (?, ?, ?, ?, ?)",
                params![start + number, peer.as_str(), name, start + since, until.map(|until| start + until)],
            ),
            Self::Snapshot { offset, session, base, entries } => insert(
                "REPLACE INTO snapshots VALUES (?, ?, ?, ?)",
                params![start + offset, start + session, start + base, entries],
            ),
            Self::Batch { offset, first, records } => {
                insert("REPLACE INTO log VALUES (?, ?, ?)", params![start + offset, start + first, records])
            }
            Self::Sample { offset, base, metrics } => {
                insert("REPLACE INTO samples VALUES (?, ?, ?)", params![start + offset, start + base, metrics])
            }
            Self::Minute { offset, changes, levels, moments } => {
                insert("REPLACE INTO minutes VALUES (?, ?, ?, ?)", params![start + offset, changes, levels, moments])
            }
        }
    }
}
