//! Copies a period of the recording into a file of its own, and opens such a file.
//!
//! Whole rows are copied. So the file also has the snapshots and records before the period that its first moment needs, and
//! the rest of the batch at its end. A row is redacted before it is written, so the free pages of the file have no removed texts.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rusqlite::types::Value;
use rusqlite::{Connection, OptionalExtension as _, params_from_iter};
use topology::Timestamp;
use topology::model::redaction::Redaction;

use super::retention::FirstRows;
use super::schema::{self, Position};
use super::store::Store;
use super::timeline::{Run, Timeline};
use super::{Recording, SCHEMA, batch, entries};
use crate::bytes::{self, PLAIN_BYTES_MAX, Unpacker};
use crate::database::{Database, DatabaseError, PortableFile};

/// Number of rows that are copied at once. The recorder can take the lock between two such steps.
const ROWS_AT_ONCE: usize = 32;

/// Why a period was not exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The period is before the recording, after it, or in a gap.
    #[error("nothing is recorded from {from} to {to}")]
    Empty {
        /// The start of the period.
        from: Timestamp,
        /// Its end.
        to: Timestamp,
    },
    /// The recording cannot be read, or the new file cannot be written.
    #[error(transparent)]
    File(#[from] DatabaseError),
}

/// Why an exported file cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// It has no complete moment.
    #[error("{} contains no recording", .0.display())]
    Empty(PathBuf),
    /// It cannot be read, is damaged, or is another kind of file.
    #[error(transparent)]
    File(#[from] DatabaseError),
}

/// Some rows of a table. The key is the first column.
struct Rows {
    table: &'static str,
    key: &'static str,
    /// Includes both ends.
    range: [i64; 2],
    /// A further condition in SQL.
    condition: String,
}

impl Recording {
    /// Writes the moments from `from` to `to` into a new file that only its owner can read. Leaves out the texts of `redaction`.
    ///
    /// # Errors
    /// [`ExportError`], also if the file exists. No new file remains after an error.
    pub fn export(&self, from: Timestamp, to: Timestamp, redaction: Redaction, path: &Path) -> Result<(), ExportError> {
        let timeline = self.store().query(to, |_, timeline| Ok(timeline))?;
        let mut file = Database::create_portable(path, &SCHEMA)?;
        let mut periods = timeline.runs.iter().filter_map(|run| run.within(from, to));
        let copied = periods.try_fold(false, |has_moments, period| {
            let first = period.run.position(period.from);
            let last = period.run.position(period.to);
            Ok(self.copy_run(&Run { first, last, ..period.run.clone() }, redaction, &mut file)? || has_moments)
        });
        let result = copied.and_then(|has_moments| has_moments.then_some(()).ok_or(ExportError::Empty { from, to }));
        result.inspect_err(|_| _ = std::fs::remove_file(path))
    }

    /// Opens an exported file. The file is not trusted, and is never changed. This function reads all of it once to check it.
    ///
    /// # Errors
    /// [`ImportError`]
    pub fn open_export(path: &Path) -> Result<Self, ImportError> {
        let mut database = Database::portable(path.into(), &SCHEMA);
        let newest = database.read(Timeline::load)?.runs.pop().ok_or_else(|| ImportError::Empty(path.into()))?;
        Ok(Self { own: newest.own, store: Mutex::new(Store::new(database, None)) })
    }

    /// Returns `false` if the size limit has deleted all these moments in the meantime.
    fn copy_run(&self, run: &Run, redaction: Redaction, file: &mut PortableFile) -> Result<bool, DatabaseError> {
        let needed = self.store().database.read(|connection| needed_rows(connection, run))?;
        needed.into_iter().try_for_each(|rows| self.copy_rows(rows, redaction, file))?;
        // A deletion keeps the rows that later moments need. So the copy is complete from the current beginning of the run.
        let sql = "SELECT max(first, ?1) FROM runs WHERE start = ?2 AND first <= ?3";
        let find = |connection: &Connection| {
            connection.query_row(sql, [run.first, run.start, run.last], |row| row.get(0)).optional()
        };
        let Some::<Position>(first) = self.store().database.read(find)? else { return Ok(false) };
        let values = (run.start, run.started_at.0.cast_signed(), run.own.as_str(), first, run.last);
        file.write(|connection| connection.execute("INSERT INTO runs VALUES (?, ?, ?, ?, ?)", values).map(drop))?;
        Ok(true)
    }

    fn copy_rows(&self, mut rows: Rows, redaction: Redaction, file: &mut PortableFile) -> Result<(), DatabaseError> {
        loop {
            let mut values = self.store().database.read(|connection| rows.read_first(connection))?;
            if redaction != Redaction::default() {
                values.iter_mut().for_each(|row| rows.redact(row, redaction));
            }
            file.write(|connection| values.iter().try_for_each(|row| rows.insert(connection, row)))?;
            match values.get(ROWS_AT_ONCE - 1).and_then(|row| row.first()) {
                Some(Value::Integer(key)) if *key < rows.range[1] => rows.range[0] = key + 1,
                _ => return Ok(()),
            }
        }
    }
}

/// The rows that the moments of a run need.
fn needed_rows(connection: &Connection, run: &Run) -> rusqlite::Result<Vec<Rows>> {
    let first = FirstRows::of(connection, run.start, run.first)?;
    let last_batch =
        schema::batches(connection, run.last, run.last)?.last().map_or(run.last, |(position, _)| *position);
    let in_period = format!("since <= {} AND (until IS NULL OR until > {})", run.last, run.first);
    let by_position = |table, range| Rows { table, key: "position", range, condition: "TRUE".into() };
    let snapshots = |stay: i64, range| Rows { condition: format!("stay = {stay}"), ..by_position("snapshots", range) };
    let stays = [run.start, run.end() - 1];
    let mut rows = vec![
        by_position("log", [first.log, last_batch]),
        by_position("samples", [first.samples, run.last]),
        by_position("minutes", [first.minutes, run.last]),
    ];
    for (stay, snapshot) in first.snapshots {
        rows.extend([snapshot.base, snapshot.position].map(|position| snapshots(stay, [position, position])));
    }
    let mut statement =
        connection.prepare(&format!("SELECT id FROM stays WHERE id BETWEEN ? AND ? AND {in_period}"))?;
    for stay in statement.query_map(stays, |row| row.get(0))? {
        rows.push(snapshots(stay?, [run.first + 1, run.last]));
    }
    rows.push(Rows { table: "stays", key: "id", range: stays, condition: in_period });
    Ok(rows)
}

impl Rows {
    fn read_first(&self, connection: &Connection) -> rusqlite::Result<Vec<Vec<Value>>> {
        let Self { table, key, range, condition } = self;
        let mut statement = connection.prepare(&format!(
            "SELECT * FROM {table} WHERE {key} BETWEEN ? AND ? AND {condition} ORDER BY {key} LIMIT {ROWS_AT_ONCE}"
        ))?;
        let columns = statement.column_count();
        statement.query_map(*range, |row| (0..columns).map(|column| row.get(column)).collect())?.collect()
    }

    fn redact(&self, row: &mut [Value], redaction: Redaction) {
        let redacted = match self.table {
            "snapshots" => entries::redacted,
            "log" => batch::redacted,
            // The other tables have only numbers, IDs and the names of hosts.
            _ => return,
        };
        for value in row {
            let Value::Blob(packed) = value else { continue };
            // A damaged blob becomes an empty one, which readers also treat as damaged.
            let plain = Unpacker::new(PLAIN_BYTES_MAX).unpack(packed);
            *packed = plain.map(|plain| bytes::pack(&redacted(&plain, redaction))).unwrap_or_default();
        }
    }

    fn insert(&self, connection: &Connection, values: &[Value]) -> rusqlite::Result<()> {
        let sql = format!("REPLACE INTO {} VALUES ({})", self.table, vec!["?"; values.len()].join(", "));
        connection.prepare_cached(&sql)?.execute(params_from_iter(values)).map(drop)
    }
}
