//! Where the database is, and what differs between SQLite and PostgreSQL.

use std::fmt;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use sqlx::ConnectOptions;
use sqlx::any::AnyConnectOptions;

use crate::error::{AccountsError, Result};

/// Permission bits of files that contain secrets. SQLite gives its further files the mode of the database.
const PRIVATE: u32 = 0o600;

/// The place of the database. `Debug` and `Display` do not show the password.
#[derive(Clone, PartialEq, Eq)]
pub enum Database {
    /// A file, for a service on one machine.
    Sqlite(PathBuf),
    /// A URL that begins with `postgres://`.
    Postgres(String),
}

/// The statements that differ between the databases.
pub(crate) struct Dialect {
    /// Runs on each new connection.
    pub(crate) set_up: Option<&'static str>,
    /// Begins a transaction whose queries all see the same state.
    pub(crate) begin_read: &'static str,
    /// Begins a transaction that writes.
    pub(crate) begin_write: &'static str,
    /// Runs after `begin_write`. Waits until no other process migrates.
    pub(crate) lock_schema: Option<&'static str>,
}

const SQLITE: Dialect = Dialect {
    // With a write-ahead log, readers and the writer do not wait for each other.
    set_up: Some("PRAGMA busy_timeout = 4000; PRAGMA journal_mode = WAL; PRAGMA secure_delete = ON"),
    begin_read: "BEGIN",
    begin_write: "BEGIN IMMEDIATE",
    lock_schema: None,
};

const POSTGRES: Dialect = Dialect {
    set_up: None,
    begin_read: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = '10s'",
    // The server ends the transaction of a client that has vanished. Otherwise its lock would stop all changes.
    begin_write: "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '10s'; \
                  SET LOCAL lock_timeout = '4s'; SET LOCAL client_min_messages = warning",
    // The number is "scope" in ASCII.
    lock_schema: Some("SELECT pg_advisory_xact_lock(495572447333)"),
};

impl Database {
    pub(crate) fn dialect(&self) -> &'static Dialect {
        match self {
            Self::Sqlite(_) => &SQLITE,
            Self::Postgres(_) => &POSTGRES,
        }
    }

    pub(crate) fn connect_options(&self) -> Result<AnyConnectOptions> {
        let url = match self {
            Self::Sqlite(path) => {
                let path = std::path::absolute(path).map_err(AccountsError::file("find", path))?;
                let encoded: String = path.as_os_str().as_bytes().iter().map(|byte| format!("%{byte:02x}")).collect();
                format!("sqlite:{encoded}")
            }
            Self::Postgres(url) if url.starts_with("postgres://") || url.starts_with("postgresql://") => url.clone(),
            Self::Postgres(_) => return Err(AccountsError::InvalidUrl),
        };
        let options: AnyConnectOptions = url.parse().map_err(|_| AccountsError::InvalidUrl)?;
        Ok(options.disable_statement_logging())
    }

    /// Creates the file of SQLite if it is missing, and makes sure that only its owner can read it.
    pub(crate) fn prepare_file(&self) -> Result<()> {
        let Self::Sqlite(path) = self else { return Ok(()) };
        // An existing file is not opened, because closing it would release the locks of SQLite in this process (fcntl(2)).
        match create_private(path) {
            Ok(_) => Ok(()),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                fs::set_permissions(path, Permissions::from_mode(PRIVATE)).map_err(AccountsError::file("protect", path))
            }
            Err(error) => Err(AccountsError::file("create", path)(error)),
        }
    }

    /// The device and the inode of the file of SQLite. They change if somebody replaces the file.
    pub(crate) fn file_id(&self) -> Option<(u64, u64)> {
        let Self::Sqlite(path) = self else { return None };
        fs::metadata(path).ok().map(|metadata| (metadata.dev(), metadata.ino()))
    }

    /// Converts an error of the driver, and decides whether waiting can help.
    pub(crate) fn explain(&self, error: &sqlx::Error) -> AccountsError {
        let (cause, is_temporary) = match error {
            // An invalid certificate is `InvalidData`.
            sqlx::Error::Io(error) => {
                (error.to_string(), !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::PermissionDenied))
            }
            // A proxy without a server closes the connection in the middle of the handshake.
            sqlx::Error::Protocol(cause) => (cause.clone(), true),
            sqlx::Error::Database(error) if is_from_pooler(&**error) => {
                (format!("{}; {POOLER_ADVICE}", error.message()), false)
            }
            sqlx::Error::Database(error) => {
                (error.message().to_owned(), error.code().is_some_and(|code| self.is_temporary(&code)))
            }
            other => (other.to_string(), false),
        };
        let database = self.to_string();
        if is_temporary { AccountsError::Away { database, cause } } else { AccountsError::Refused { database, cause } }
    }

    fn is_temporary(&self, code: &str) -> bool {
        match self {
            // SQLITE_BUSY and SQLITE_LOCKED, with their extended codes (<https://sqlite.org/rescode.html>).
            Self::Sqlite(_) => code.parse::<u32>().is_ok_and(|code| matches!(code & 0xff, 5 | 6)),
            // In this order: connection lost, conflict, server starts or stops, standby during a failover, transaction idle for too
            // long, too many connections, lock not available (<https://www.postgresql.org/docs/current/errcodes-appendix.html>).
            Self::Postgres(_) => {
                ["08", "40", "57", "25006", "25P03", "53300", "55P03"].iter().any(|prefix| code.starts_with(prefix))
            }
        }
    }
}

const POOLER_ADVICE: &str = "connect to PostgreSQL directly, or give PgBouncer `pool_mode = session` and `ignore_startup_parameters = extra_float_digits`";

/// Whether the error is typical of PgBouncer: a prepared statement exists twice or is missing, or a parameter of sqlx is refused.
fn is_from_pooler(error: &dyn sqlx::error::DatabaseError) -> bool {
    matches!(error.code().as_deref(), Some("42P05" | "26000"))
        || error.message().contains("unsupported startup parameter")
}

/// Creates a file that only its owner can read. Fails if it exists.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(PRIVATE).open(path)
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite(path) => write!(f, "the database {}", path.display()),
            Self::Postgres(url) => match server_and_name(url) {
                Some(place) => write!(f, "the PostgreSQL database {place}"),
                None => f.write_str("the PostgreSQL database"),
            },
        }
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The part of a URL between the user and the parameters. Both can contain a password. `None` if it is unclear where they are.
fn server_and_name(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://")?;
    let (rest, parameters) = rest.split_once('?').unwrap_or((rest, ""));
    rest.rsplit('@').next().filter(|_| !parameters.contains('@'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_description_of_a_database_never_contains_the_password() {
        let cases = [
            ("postgres://scope:hunter2@db:5433/scope", " db:5433/scope"),
            ("postgres://scope:hun/t@er#2@db/scope", " db/scope"),
            ("postgres://db/scope?password=hunter2", " db/scope"),
            ("postgres://db/scope?password=hun@ter2", ""),
            ("postgres://scope:hun?ter2@db/scope", ""),
            ("host=db password=hunter2", ""),
        ];
        for (url, want) in cases {
            let database = Database::Postgres(url.to_owned());
            assert_eq!(format!("{database:?}"), format!("the PostgreSQL database{want}"));
        }
    }
}
