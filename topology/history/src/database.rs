//! One SQLite file with a size limit, which survives crashes and problems of the disk.
//!
//! - A transaction is on the disk when `Database::write` returns: the file uses a write-ahead log with `synchronous=FULL`.
//! - After an error, the connection is closed. The next call opens it again, and SQLite recovers from the log.
//! - A damaged file is renamed, and a new one is started. So no content of the file can prevent a start.
//! - A file of an older version is migrated, or renamed if it is too old. A file of a newer version is never changed.
//! - The file stops growing before the disk is full. It then reuses the space of its oldest rows.
//! - If the disk is full or read-only, queries still read the file and its log.

mod schema;
mod unwritable;

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, MAIN_DB, OpenFlags, Transaction};
use tracing::{info, warn};

pub(crate) use schema::Schema;

/// A smaller size limit counts as this one.
pub const BYTES_MIN: u64 = 1024 * 1024;

/// The file does not grow if its disk has less free space than this.
const FREE_BYTES_MIN: u64 = 64 * 1024 * 1024;

const PAGE_BYTES: u64 = 4096;

/// Memory for the pages of one file, in KiB. The kernel caches the file too, so a larger cache saves little.
const CACHE_KIB: u64 = 256;

/// The log is copied into the file when it has this size, or a sixteenth of the size limit.
const LOG_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// Maximum number of pages by which one transaction shrinks a file. So the log stays small, and readers do not wait long.
const SHRINK_PAGES_MAX: u64 = 1024;

/// Why a file cannot be used at the moment.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {}: {cause}", path.display())]
pub struct DatabaseError {
    path: PathBuf,
    cause: Cause,
}

impl DatabaseError {
    /// Whether a newer version has written the file. Unlike a problem of the disk, this does not end.
    pub(crate) fn is_newer(&self) -> bool {
        matches!(self.cause, Cause::Newer { .. })
    }
}

#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error("the disk is full")]
    Full,
    #[error("the disk is read-only")]
    ReadOnly,
    #[error("another program has locked it")]
    Locked,
    #[error("it is damaged")]
    Damaged,
    #[error(
        "a newer version of scope has written it (schema {found}, this version knows {known}); the file stays unchanged: upgrade \
         scope to use it"
    )]
    Newer { found: usize, known: usize },
    #[error("it is too old for this version of scope")]
    TooOld,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{0}")]
    Sqlite(rusqlite::Error),
}

impl From<rusqlite::Error> for Cause {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => Self::Full,
            Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => Self::Locked,
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Self::Damaged,
            _ => Self::Sqlite(error),
        }
    }
}

/// An SQLite file. It is opened on first use.
#[derive(Debug)]
pub(crate) struct Database {
    path: PathBuf,
    /// Size limit of the file and its log together.
    bytes_max: u64,
    schema: &'static Schema,
    connection: Option<Connection>,
    /// Why the last transaction has failed.
    failure: Option<String>,
    is_disk_nearly_full: bool,
    generation: u64,
}

impl Database {
    pub(crate) fn new(path: PathBuf, bytes_max: u64, schema: &'static Schema) -> Self {
        let bytes_max = bytes_max.max(BYTES_MIN);
        Self { path, bytes_max, schema, connection: None, failure: None, is_disk_nearly_full: false, generation: 0 }
    }

    /// Runs `change` in a transaction, and deletes the oldest rows that exceed the size limit.
    ///
    /// # Errors
    /// If the transaction has failed. In rare cases it is in the file nevertheless, for example if only its `fsync` has failed. So
    /// a caller that repeats it must not count anything twice.
    pub(crate) fn write<T>(
        &mut self,
        change: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<T>,
    ) -> Result<T, DatabaseError> {
        let result = self.try_write(change).map_err(|cause| self.fail(cause));
        let failure = result.as_ref().err().map(ToString::to_string);
        match (&self.failure, &failure) {
            (old, Some(error)) if *old != failure => warn!(error, "history is not stored"),
            (Some(_), None) => info!(file = %self.path.display(), "history is stored again"),
            _ => {}
        }
        self.failure = failure;
        result
    }

    /// Runs queries.
    pub(crate) fn read<T>(
        &mut self,
        query: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, DatabaseError> {
        let result = self.connection_for_queries().and_then(|connection| Ok(query(connection)?));
        result.map_err(|cause| self.fail(cause))
    }

    /// Why new history is not stored, or less of it than configured. A text for people.
    pub(crate) fn problem(&self) -> Option<String> {
        let nearly_full = || format!("the disk of {} is nearly full, so less history is kept", self.path.display());
        self.failure.clone().or_else(|| self.is_disk_nearly_full.then(nearly_full))
    }

    /// Grows when a damaged or deleted file is replaced by an empty one. What the caller remembers about the rows is wrong then.
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// Size of the file and its log, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        file_bytes(&self.path) + file_bytes(&with_suffix(&self.path, "-wal"))
    }

    fn try_write<T>(&mut self, change: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<T>) -> Result<T, Cause> {
        // If somebody has deleted the file, its space is free only after it is closed.
        if self.connection.take_if(|_| self.path.try_exists().is_ok_and(|exists| !exists)).is_some() {
            self.generation += 1;
            return Err(io::Error::from(io::ErrorKind::NotFound).into());
        }
        // A query may have opened the file only for reading. The disk can have been repaired since then.
        self.connection.take_if(|connection| connection.is_readonly(MAIN_DB).unwrap_or(true));
        let pages_max = self.pages_max();
        let delete_oldest = self.schema.delete_oldest;
        let file_pages_max = (self.bytes_max - 2 * self.log_bytes()) / PAGE_BYTES;
        let transaction = self.connection()?.transaction()?;
        let goal = pages_max.max(used_pages(&transaction)?.saturating_sub(SHRINK_PAGES_MAX));
        let result = change(&transaction)?;
        while used_pages(&transaction)? > goal && delete_oldest(&transaction)? {}
        let has_shrunk = shrink(&transaction, file_pages_max)?;
        transaction.commit()?;
        if has_shrunk {
            // The file gets its new size when the log is copied. If this fails, a later checkpoint does it.
            let _ = self.connection()?.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)");
        }
        Ok(result)
    }

    /// Number of pages that the rows may use. The rest of the limit is for the log and for the rows of the next transaction.
    fn pages_max(&mut self) -> u64 {
        let configured = self.bytes_max - 3 * self.log_bytes();
        let disk = self.path.parent().and_then(|directory| rustix::fs::statvfs(directory).ok());
        // Some file systems report no size at all.
        let free =
            disk.filter(|disk| disk.f_blocks > 0).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        // Without this margin, each transaction would add pages before it frees others.
        let present = file_bytes(&self.path) / 8 * 7;
        self.is_disk_nearly_full = free < FREE_BYTES_MIN && present < configured;
        (if self.is_disk_nearly_full { present.max(BYTES_MIN / 2) } else { configured }) / PAGE_BYTES
    }

    fn log_bytes(&self) -> u64 {
        LOG_BYTES_MAX.min(self.bytes_max / 16)
    }

    fn connection(&mut self) -> Result<&mut Connection, Cause> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => match self.open() {
                Err(Cause::Damaged) => self.set_aside_damaged().map_err(Cause::Io).and_then(|()| self.open())?,
                Err(Cause::TooOld) => self.set_aside_old().map_err(Cause::Io).and_then(|()| self.open())?,
                opened => opened?,
            },
        };
        Ok(self.connection.insert(connection))
    }

    fn open(&self) -> Result<Connection, Cause> {
        // SQLite would create a file that all users can read. Its log gets the mode of this file.
        match OpenOptions::new().append(true).create(true).mode(0o600).open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => return Err(Cause::ReadOnly),
            opened => drop(opened?),
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut connection = Connection::open_with_flags(&self.path, flags)?;
        connection.busy_timeout(std::time::Duration::ZERO)?;
        // Otherwise SQLite compiles some statements again for each new value of a parameter.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        // With an exclusive lock, the log needs no shared memory. Access to mapped memory can end the process if the disk is full.
        connection.execute_batch("PRAGMA locking_mode = EXCLUSIVE")?;
        let version = self.read_version(&connection)?;
        let log_bytes = self.log_bytes();
        let log_pages = self.log_bytes() / PAGE_BYTES;
        connection.execute_batch(&format!(
            "PRAGMA page_size = {PAGE_BYTES}; PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL;
             PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = {log_pages}; PRAGMA journal_size_limit = {};",
            log_bytes + log_bytes / 8,
        ))?;
        configure(&connection)?;
        self.schema.migrate(&mut connection)?;
        if (1..self.schema.version()).contains(&version) {
            info!(file = %self.path.display(), from = version, to = self.schema.version(), "history migrated");
        }
        Ok(connection)
    }

    /// Reads the version of the file. After an error, closing the connection changes neither the file nor its log.
    fn read_version(&self, connection: &Connection) -> Result<usize, Cause> {
        // By default, closing copies the log into the file and deletes it. That is right only for the empty log that this read creates.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, self.has_log())?;
        let version = self.schema.version_of(connection)?;
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false)?;
        Ok(version)
    }

    fn has_log(&self) -> bool {
        file_bytes(&with_suffix(&self.path, "-wal")) > 0
    }

    fn fail(&mut self, cause: Cause) -> DatabaseError {
        self.connection = None;
        if matches!(cause, Cause::Damaged) {
            // If this fails too, the next transaction finds the damage again.
            let _ = self.set_aside_damaged();
        }
        DatabaseError { path: self.path.clone(), cause }
    }

    /// Renames the file, so that somebody can rescue its rows. This replaces an earlier damaged file.
    fn set_aside_damaged(&mut self) -> io::Result<()> {
        let kept = with_suffix(&self.path, ".damaged");
        self.move_to(&kept)?;
        warn!(kept = %kept.display(), "a history file is damaged; a new one is started");
        Ok(())
    }

    /// Gives the file a name that is still free, so that the version that wrote it can read it later.
    fn set_aside_old(&mut self) -> io::Result<()> {
        let mut names = (1..=u16::MAX).map(|number| with_suffix(&self.path, &format!(".old-{number}")));
        let kept = names.find(|name| !name.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
        self.move_to(&kept)?;
        warn!(kept = %kept.display(), "a history file is too old for this version of scope; a new one is started");
        Ok(())
    }

    fn move_to(&mut self, kept: &Path) -> io::Result<()> {
        // The log goes first, because it must not be applied to a new file.
        let _ = fs::rename(with_suffix(&self.path, "-wal"), with_suffix(kept, "-wal"));
        fs::rename(&self.path, kept)?;
        self.generation += 1;
        Ok(())
    }
}

/// Applies the settings of every connection that runs queries.
fn configure(connection: &Connection) -> rusqlite::Result<()> {
    let sql = format!("PRAGMA trusted_schema = OFF; PRAGMA cache_size = -{CACHE_KIB}; PRAGMA temp_store = MEMORY;");
    connection.execute_batch(&sql)
}

/// Returns free pages to the disk if the file has more than `pages_max`, for example after its limit was lowered. Returns whether it
/// has.
fn shrink(connection: &Connection, pages_max: u64) -> rusqlite::Result<bool> {
    let excess = count(connection, "PRAGMA page_count")?.saturating_sub(pages_max).min(SHRINK_PAGES_MAX);
    if excess > 0 {
        // Each row of the result frees one page.
        connection.pragma(None, "incremental_vacuum", excess.cast_signed(), |_| Ok(()))?;
    }
    Ok(excess > 0)
}

fn used_pages(connection: &Connection) -> rusqlite::Result<u64> {
    Ok(count(connection, "PRAGMA page_count")?.saturating_sub(count(connection, "PRAGMA freelist_count")?))
}

fn count(connection: &Connection, sql: &str) -> rusqlite::Result<u64> {
    connection.prepare_cached(sql)?.query_row([], |row| row.get::<_, u32>(0)).map(u64::from)
}

/// Zero if the file does not exist.
fn file_bytes(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |file| file.len())
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) const CREATE: schema::Migration =
        |file| file.execute_batch("CREATE TABLE rows (id INTEGER PRIMARY KEY, bytes BLOB)");

    pub(super) static SCHEMA: Schema = Schema {
        application_id: 1,
        oldest_version: 1,
        migrations: &[CREATE],
        delete_oldest: |file| Ok(file.execute("DELETE FROM rows WHERE id = (SELECT min(id) FROM rows)", [])? > 0),
    };

    pub(super) fn add(database: &mut Database, bytes: u32) {
        database.write(|file| file.execute("INSERT INTO rows (bytes) VALUES (zeroblob(?))", [bytes])).unwrap();
    }

    #[test]
    fn a_file_shrinks_to_a_lower_limit_and_keeps_its_newest_rows() {
        let directory = tempfile::tempdir().unwrap();
        let open = |bytes_max| Database::new(directory.path().join("file"), bytes_max, &SCHEMA);
        let mut database = open(64 * BYTES_MIN);
        (0..50).for_each(|_| add(&mut database, 200_000));
        assert!(database.bytes() > 9 * BYTES_MIN);
        database = open(BYTES_MIN);
        (0..4).for_each(|_| add(&mut database, 1));
        assert!(database.bytes() <= BYTES_MIN, "{} bytes", database.bytes());
        let oldest = database.read(|file| count(file, "SELECT min(id) FROM rows")).unwrap();
        assert!((45..50).contains(&oldest), "{oldest}");
    }

    #[test]
    fn a_deleted_file_is_created_again() {
        let directory = tempfile::tempdir().unwrap();
        let mut database = Database::new(directory.path().join("file"), BYTES_MIN, &SCHEMA);
        add(&mut database, 1);
        fs::remove_file(&database.path).unwrap();
        assert!(database.write(|_| Ok(())).is_err());
        add(&mut database, 1);
        assert_eq!((database.generation(), database.path.exists(), database.problem()), (1, true, None));
    }

    #[test]
    fn a_large_transaction_does_not_leave_a_large_file() {
        let directory = tempfile::tempdir().unwrap();
        let mut database = Database::new(directory.path().join("file"), BYTES_MIN, &SCHEMA);
        add(&mut database, 3_000_000);
        assert!(database.bytes() <= BYTES_MIN, "{} bytes", database.bytes());
    }
}
