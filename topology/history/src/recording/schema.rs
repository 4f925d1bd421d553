//! The tables of a recording, and the queries that several modules need.

use rusqlite::{Connection, OptionalExtension as _};

/// The place of a row in the recording: the start of its run plus its [`Offset`].
pub(super) type Position = i64;

/// Milliseconds since the start of a run.
pub(super) type Offset = i64;

/// Distance between the starts of two runs. A run can last for 34 years.
pub(super) const RUN_SPACING: i64 = 1 << 40;

pub(super) const VERSION_2: &str = "
CREATE TABLE runs (
    start INTEGER PRIMARY KEY,
    started_at INTEGER NOT NULL, -- milliseconds since 1970
    own TEXT NOT NULL,           -- the peer that has recorded the run
    first INTEGER NOT NULL,      -- all moments from first to last are complete
    last INTEGER NOT NULL
) STRICT;
CREATE TABLE sessions (
    id INTEGER PRIMARY KEY,      -- the start of the run plus the number of the session
    peer TEXT NOT NULL,
    name TEXT NOT NULL,
    since INTEGER NOT NULL,
    until INTEGER                -- when the host was removed from the map
) STRICT;
CREATE TABLE snapshots (
    position INTEGER NOT NULL,
    session INTEGER NOT NULL,
    base INTEGER NOT NULL,       -- the position of the last full snapshot, which can be this one
    entries BLOB NOT NULL,
    UNIQUE (session, position)
) STRICT;
CREATE TABLE log (
    position INTEGER PRIMARY KEY, -- not before the last record
    first INTEGER NOT NULL,       -- the position of the first record
    records BLOB NOT NULL
) STRICT;
CREATE TABLE samples (
    position INTEGER PRIMARY KEY,
    base INTEGER NOT NULL,       -- the position of the last full sample, which can be this one
    metrics BLOB NOT NULL
) STRICT;
CREATE TABLE minutes (
    position INTEGER PRIMARY KEY, -- the first change of the map in this minute
    changes INTEGER NOT NULL,
    levels INTEGER NOT NULL,
    moments BLOB NOT NULL
) STRICT;";

/// The position of a snapshot or sample, and the position of the full one that it refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DeltaPosition {
    pub(super) position: Position,
    pub(super) base: Position,
}

impl DeltaPosition {
    pub(super) fn from_row(row: &rusqlite::Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self { position: row.get(0)?, base: row.get(1)? })
    }
}

/// The newest snapshot of a session that is not after `at`.
pub(super) fn snapshot_at(
    connection: &Connection,
    session: i64,
    at: Position,
) -> rusqlite::Result<Option<DeltaPosition>> {
    let sql = "SELECT position, base FROM snapshots WHERE session = ? AND position <= ? ORDER BY position DESC LIMIT 1";
    connection.prepare_cached(sql)?.query_row([session, at], DeltaPosition::from_row).optional()
}

/// For each batch that can have records from `from` to `to`: its position, and the position of its first record.
pub(super) fn batches(
    connection: &Connection,
    from: Position,
    to: Position,
) -> rusqlite::Result<Vec<(Position, Position)>> {
    let mut statement =
        connection.prepare_cached("SELECT position, first FROM log WHERE position >= ? ORDER BY position")?;
    let rows = statement.query_map([from], |row| <(Position, Position)>::try_from(row))?;
    rows.take_while(|row| !row.as_ref().is_ok_and(|(_, first)| *first > to)).collect()
}
