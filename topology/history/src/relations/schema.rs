//! The tables of the file, and the order in which a full file loses its rows.

use rusqlite::{Connection, Row, Transaction, ffi, params};
use serde::Serialize;
use serde::de::DeserializeOwned;
use topology::Timestamp;

use super::row::Class;
use super::watch::HOUR_MS;
use crate::database::Schema;

pub(super) static SCHEMA: Schema = Schema {
    oldest_version: 2,
    application_id: i32::from_be_bytes(*b"ScRl"),
    // Version 2 has more kinds of changes.
    migrations: &[|file| file.execute_batch(VERSION_1), |_| Ok(()), |file| file.execute_batch(VERSION_3)],
    delete_oldest,
};

/// Times are milliseconds since 1970, and blobs are CBOR.
const VERSION_1: &str = "
        -- See row.rs. The indexes have the hour of last_seen, because this column is always up to date.
        CREATE TABLE relations (
            id INTEGER PRIMARY KEY,
            local BLOB NOT NULL, is_incoming INTEGER NOT NULL, protocol TEXT NOT NULL, port INTEGER NOT NULL,
            remote BLOB NOT NULL,
            class INTEGER NOT NULL, is_new_outside INTEGER NOT NULL,
            first_seen INTEGER NOT NULL, last_hour INTEGER NOT NULL,
            usage BLOB NOT NULL,
            UNIQUE (local, is_incoming, protocol, port, remote)
        ) STRICT;
        CREATE INDEX relations_by_age ON relations (class, last_hour);
        CREATE INDEX users_of_ports ON relations (local, protocol, port, class, last_hour) WHERE is_incoming;
        CREATE INDEX new_destinations ON relations (class, first_seen) WHERE is_new_outside;

        -- See cache.rs.
        CREATE TABLE journal (id INTEGER PRIMARY KEY, counters BLOB NOT NULL) STRICT;

        -- See change_log.rs.
        CREATE TABLE changes (id INTEGER PRIMARY KEY, at INTEGER NOT NULL, change BLOB NOT NULL) STRICT;
        CREATE INDEX changes_by_time ON changes (at);

        -- See stored_map.rs.
        CREATE TABLE maps (name TEXT, key BLOB, value BLOB NOT NULL, PRIMARY KEY (name, key)) STRICT, WITHOUT ROWID;

        -- Rows until this time may have been deleted.
        CREATE TABLE deleted (is_minor INTEGER PRIMARY KEY, until INTEGER NOT NULL) STRICT;";

/// Removes two maps that nothing reads any more. New blobs also lack the pauses of relations and the watched minutes of hours.
const VERSION_3: &str = "DELETE FROM maps WHERE name IN ('last uses', 'last loss')";

/// Maximum number of rows that one call of [`delete_oldest`] deletes.
const DELETED_ROWS_MAX: u32 = 128;

/// Deletes rows of one class and one hour: those with the earliest end of their [`Class::lifetime_hours`]. Changes count as
/// [`Class::Rare`].
fn delete_oldest(transaction: &Transaction<'_>) -> rusqlite::Result<bool> {
    let mut oldest = Vec::new();
    for class in Class::ALL {
        let mut query = transaction.prepare_cached("SELECT min(last_hour) FROM relations WHERE class = ?")?;
        let hour: Option<i64> = query.query_row([class as u8], |row| row.get(0))?;
        oldest.extend(hour.map(|hour| (hour, Some(class))));
    }
    let change: Option<i64> =
        transaction.prepare_cached("SELECT min(at) FROM changes")?.query_row([], |row| row.get(0))?;
    oldest.extend(change.map(|at| (at / HOUR_MS.cast_signed(), None)));

    let end_of_life =
        |(hour, class): &(i64, Option<Class>)| hour.saturating_add(class.unwrap_or(Class::Rare).lifetime_hours());
    let Some((hour, class)) = oldest.into_iter().min_by_key(end_of_life) else { return Ok(false) };
    let end_of_hour = hour.saturating_add(1).saturating_mul(HOUR_MS.cast_signed());
    let deleted = match class {
        Some(class) => transaction
            .prepare_cached(
                "DELETE FROM relations WHERE id IN (SELECT id FROM relations WHERE class = ? AND last_hour = ? LIMIT ?)",
            )?
            .execute(params![class as u8, hour, DELETED_ROWS_MAX])?,
        None => transaction
            .prepare_cached("DELETE FROM changes WHERE id IN (SELECT id FROM changes WHERE at <= ? ORDER BY at LIMIT ?)")?
            .execute(params![end_of_hour, DELETED_ROWS_MAX])?,
    };
    transaction
        .prepare_cached("INSERT INTO deleted VALUES (?1, ?2) ON CONFLICT DO UPDATE SET until = max(until, ?2)")?
        .execute(params![class.is_some_and(Class::is_minor), end_of_hour])?;
    Ok(deleted > 0)
}

/// Whether rows of a minor [`Class`] count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MinorRows {
    Included,
    Excluded,
}

/// The time until which rows may have been deleted.
pub(super) fn deleted_until(connection: &Connection, minor: MinorRows) -> rusqlite::Result<Timestamp> {
    let mut query = connection.prepare_cached("SELECT coalesce(max(until), 0) FROM deleted WHERE is_minor <= ?")?;
    query.query_row([minor == MinorRows::Included], |row| Ok(Timestamp(row.get::<_, i64>(0)?.max(0).cast_unsigned())))
}

/// A time as SQLite stores it.
pub(super) fn sql_time(time: Timestamp) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

/// The id for the next row of a table.
pub(super) fn next_id(connection: &Connection, table: &str) -> rusqlite::Result<i64> {
    let last: i64 = connection.query_row(&format!("SELECT coalesce(max(id), 0) FROM {table}"), [], |row| row.get(0))?;
    // This program never counts so far.
    if last > i64::MAX / 2 { Err(damaged()) } else { Ok(last + 1) }
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).expect("a vector takes all bytes, and CBOR has all types");
    bytes
}

/// Decodes a column. An invalid value counts as damage of the file, so that a new file is started.
pub(super) fn decode<T: DeserializeOwned>(row: &Row<'_>, column: usize) -> rusqlite::Result<T> {
    let bytes = row.get_ref(column)?.as_blob().map_err(|_| damaged())?;
    ciborium::from_reader(bytes).map_err(|_| damaged())
}

/// The error for a value that this program cannot have written.
pub(super) fn damaged() -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), None)
}
