//! Exported files. An exported file is written once, and has no write-ahead log. It can come from a stranger, so it is not trusted.
//!
//! See <https://sqlite.org/security.html> for the precautions.

use std::fs::{self, File, OpenOptions};
use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rusqlite::backup::{Backup, StepResult};
use rusqlite::config::DbConfig;
use rusqlite::types::Value;
use rusqlite::{Connection, OpenFlags};

use super::{CACHE_KIB, Cause, Database, DatabaseError, Schema, configure};

impl Database {
    /// A file that [`Self::create_portable`] has written. It is never changed or renamed.
    pub(crate) fn portable(path: PathBuf, schema: &'static Schema) -> Self {
        Self { is_portable: true, ..Self::new(path, 0, schema) }
    }

    /// Creates a file with the tables of `schema`. It has no size limit. The caller must remove it after an error of a later write.
    ///
    /// # Errors
    /// Also if the file exists.
    pub(crate) fn create_portable(path: &Path, schema: &'static Schema) -> Result<PortableFile, DatabaseError> {
        let error = |cause| DatabaseError { path: path.into(), cause };
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(|cause| error(cause.into()))?;
        let connection = create_tables(path, schema).inspect_err(|_| _ = fs::remove_file(path)).map_err(error)?;
        Ok(PortableFile { path: path.into(), connection })
    }

    pub(super) fn open_portable(&self) -> Result<Connection, Cause> {
        if !has_portable_header(&self.path, self.schema)? {
            return Err(Cause::NotPortable);
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(&self.path, flags)?;
        let version = self.schema.version_of(&connection)?;
        distrust(&connection)?;
        // A view in the place of a table could run forever. So could a query of a tree that has the same page many times.
        if definitions(&connection)? != definitions(&self.schema.empty_tables(version)?)?
            || connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get::<_, String>(0))? != "ok"
        {
            return Err(Cause::Damaged);
        }
        if version == self.schema.version() { Ok(connection) } else { migrated_copy(&connection, self.schema) }
    }
}

fn distrust(connection: &Connection) -> rusqlite::Result<()> {
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    connection.execute_batch("PRAGMA cell_size_check = ON; PRAGMA mmap_size = 0;")?;
    configure(connection)
}

/// Copies an older file into a temporary one, and migrates the copy.
fn migrated_copy(older: &Connection, schema: &Schema) -> Result<Connection, Cause> {
    // For an empty name, SQLite creates a private file that disappears with the connection.
    let mut copy = Connection::open("")?;
    // -1 means all pages.
    if Backup::new(older, &mut copy)?.step(-1)? != StepResult::Done {
        return Err(Cause::Locked);
    }
    distrust(&copy)?;
    schema.migrate(&mut copy)?;
    Ok(copy)
}

/// Whether a connection reads a portable file. Only these connections use the defensive mode of SQLite.
pub(crate) fn is_portable(connection: &Connection) -> rusqlite::Result<bool> {
    connection.db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE)
}

/// A portable file that is being written.
#[derive(Debug)]
pub(crate) struct PortableFile {
    path: PathBuf,
    connection: Connection,
}

impl PortableFile {
    /// Runs `change` in a transaction.
    pub(crate) fn write(
        &mut self,
        change: impl FnOnce(&Connection) -> rusqlite::Result<()>,
    ) -> Result<(), DatabaseError> {
        let written = self
            .connection
            .transaction()
            .and_then(|transaction| change(&transaction).and_then(|()| transaction.commit()));
        written.map_err(|error| DatabaseError { path: self.path.clone(), cause: error.into() })
    }
}

fn create_tables(path: &Path, schema: &Schema) -> Result<Connection, Cause> {
    let mut connection =
        Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    connection.execute_batch(&format!(
        "PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; PRAGMA cache_size = -{CACHE_KIB};"
    ))?;
    schema.migrate(&mut connection)?;
    Ok(connection)
}

/// Whether this is a regular file of the expected kind that uses no log. For a log, SQLite would create further files.
/// See <https://sqlite.org/fileformat.html#the_database_header>.
fn has_portable_header(path: &Path, schema: &Schema) -> std::io::Result<bool> {
    let file = fs::metadata(path)?;
    let mut header = [0; 72];
    if !file.is_file() || file.len() < header.len() as u64 {
        return Ok(false);
    }
    File::open(path)?.read_exact(&mut header)?;
    Ok(header.starts_with(b"SQLite format 3\0")
        && header[18..20] == [1, 1]
        && header[68..] == schema.application_id.to_be_bytes())
}

/// The definitions of the tables, indexes, views and triggers.
fn definitions(connection: &Connection) -> rusqlite::Result<Vec<(Value, Value)>> {
    let mut statement = connection.prepare("SELECT name, sql FROM sqlite_schema ORDER BY name LIMIT 100")?;
    statement.query_map([], |row| row.try_into())?.collect()
}
