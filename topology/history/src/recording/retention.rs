//! Retention: deletes the oldest part of the recording, but keeps the rows that later moments need.

use rusqlite::{Connection, OptionalExtension as _, Transaction};

use super::activity::MINUTE_MS;
use super::samples;
use super::schema::{self, DeltaPosition, Position, RUN_SPACING};

/// One deletion takes the length of the oldest run divided by this number, but at least [`STEP_MIN_MS`].
const STEPS: i64 = 128;

const STEP_MIN_MS: i64 = 20_000;

/// The earliest rows that a moment needs.
struct FirstRows {
    /// Each session that includes the moment, with its newest snapshot.
    snapshots: Vec<(i64, DeltaPosition)>,
    log: Position,
    samples: Position,
    minutes: Position,
}

impl FirstRows {
    /// The rows for the position `at` of the run that begins at `start`.
    fn of(connection: &Connection, start: Position, at: Position) -> rusqlite::Result<Self> {
        let mut statement = connection.prepare_cached(
            "SELECT id FROM sessions WHERE id BETWEEN ?1 AND ?2 AND since <= ?3 AND (until IS NULL OR until > ?3)",
        )?;
        let mut snapshots = Vec::new();
        for session in statement.query_map([start, start.saturating_add(RUN_SPACING - 1), at], |row| row.get(0))? {
            let session = session?;
            snapshots.extend(schema::snapshot_at(connection, session, at)?.map(|snapshot| (session, snapshot)));
        }
        Ok(Self {
            log: snapshots.iter().map(|(_, snapshot)| snapshot.position).fold(at, i64::min),
            samples: samples::recent(connection, start, at)?.iter().map(|sample| sample.base).fold(at, i64::min),
            minutes: at.saturating_sub(MINUTE_MS),
            snapshots,
        })
    }
}

/// Deletes the beginning of the oldest run, or the run itself if only one moment is left of it.
pub(super) fn delete_oldest(transaction: &Transaction<'_>) -> rusqlite::Result<bool> {
    let sql = "SELECT start, first, last FROM runs ORDER BY start LIMIT 1";
    let oldest = transaction.query_row(sql, [], |row| <(Position, Position, Position)>::try_from(row)).optional()?;
    let Some((start, first, last)) = oldest else { return Ok(false) };
    if first < last {
        let step = (last.saturating_sub(first) / STEPS).max(STEP_MIN_MS);
        delete_before(transaction, start, first.saturating_add(step).min(last))?;
    } else {
        delete_run(transaction, start)?;
    }
    Ok(true)
}

fn delete_before(connection: &Connection, start: Position, first: Position) -> rusqlite::Result<()> {
    let needed = FirstRows::of(connection, start, first)?;
    let mut delete =
        connection.prepare("DELETE FROM snapshots WHERE session = ? AND position < ? AND position != ?")?;
    for (session, snapshot) in needed.snapshots {
        delete.execute([session, snapshot.position, snapshot.base])?;
    }
    let ended = "SELECT id FROM sessions WHERE id < ?1 AND until <= ?2";
    let values = [start.saturating_add(RUN_SPACING), first];
    connection.execute(&format!("DELETE FROM snapshots WHERE session IN ({ended})"), values)?;
    connection.execute(&format!("DELETE FROM sessions WHERE id IN ({ended})"), values)?;
    connection.execute("DELETE FROM log WHERE position < ?", [needed.log])?;
    connection.execute("DELETE FROM samples WHERE position < ?", [needed.samples])?;
    connection.execute("DELETE FROM minutes WHERE position < ?", [needed.minutes])?;
    connection.execute("UPDATE runs SET first = ? WHERE start = ?", [first, start]).map(drop)
}

fn delete_run(connection: &Connection, start: Position) -> rusqlite::Result<()> {
    let keys = [
        ("runs", "start"),
        ("sessions", "id"),
        ("snapshots", "session"),
        ("log", "position"),
        ("samples", "position"),
        ("minutes", "position"),
    ];
    for (table, key) in keys {
        connection
            .execute(&format!("DELETE FROM {table} WHERE {key} <= ?"), [start.saturating_add(RUN_SPACING - 1)])?;
    }
    Ok(())
}
