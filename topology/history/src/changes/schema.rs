//! The tables of the file, and the encoding of their values.

use rusqlite::{Connection, Row, Transaction, ffi};
use serde::Serialize;
use serde::de::DeserializeOwned;
use topology::Timestamp;

use crate::database::Schema;

pub(super) static SCHEMA: Schema = Schema {
    oldest_version: 1,
    application_id: i32::from_be_bytes(*b"ScCh"),
    migrations: &[|file| file.execute_batch(VERSION_1)],
    delete_oldest,
};

/// Times are milliseconds since 1970, and blobs are CBOR.
const VERSION_1: &str = "
        -- See change_log.rs.
        CREATE TABLE changes (
            id INTEGER PRIMARY KEY, at INTEGER NOT NULL, is_new_destination INTEGER NOT NULL, change BLOB NOT NULL
        ) STRICT;
        CREATE INDEX changes_by_time ON changes (at, is_new_destination);

        -- See stored_map.rs.
        CREATE TABLE maps (name TEXT, key BLOB, value BLOB NOT NULL, PRIMARY KEY (name, key)) STRICT, WITHOUT ROWID;

        -- One row: changes before this time may have been deleted.
        CREATE TABLE deleted (until INTEGER NOT NULL) STRICT;
        INSERT INTO deleted VALUES (0);";

/// Maximum number of rows that one call of [`delete_oldest`] deletes.
const DELETED_ROWS_MAX: u32 = 32;

fn delete_oldest(transaction: &Transaction<'_>) -> rusqlite::Result<bool> {
    let sql = "DELETE FROM changes WHERE id IN (SELECT id FROM changes ORDER BY at LIMIT ?) RETURNING at";
    let mut delete = transaction.prepare_cached(sql)?;
    let times: Vec<i64> = delete.query_map([DELETED_ROWS_MAX], |row| row.get(0))?.collect::<Result<_, _>>()?;
    let Some(newest) = times.into_iter().max() else { return Ok(false) };
    transaction.prepare_cached("UPDATE deleted SET until = max(until, ?)")?.execute([newest.saturating_add(1)])?;
    Ok(true)
}

/// Changes before this time may have been deleted.
pub(super) fn deleted_until(connection: &Connection) -> rusqlite::Result<Timestamp> {
    let until: i64 = connection.prepare_cached("SELECT until FROM deleted")?.query_row([], |row| row.get(0))?;
    Ok(Timestamp(until.max(0).cast_unsigned()))
}

/// A time as SQLite stores it.
pub(super) fn sql_time(time: Timestamp) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

/// The ID for the next change.
pub(super) fn next_change_id(connection: &Connection) -> rusqlite::Result<i64> {
    let last: i64 = connection.query_row("SELECT coalesce(max(id), 0) FROM changes", [], |row| row.get(0))?;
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
fn damaged() -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), None)
}
