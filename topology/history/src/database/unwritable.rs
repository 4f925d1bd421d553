//! Reads a file that cannot be opened for writing, because its disk is read-only or full. People need the past most in such an incident.

use std::os::unix::ffi::OsStrExt as _;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};

use super::{Cause, Database, configure};

impl Database {
    /// The current connection, or a new one. If the file cannot be opened for writing, the connection can only read.
    pub(super) fn connection_for_queries(&mut self) -> Result<&mut Connection, Cause> {
        match self.connection().map(drop) {
            Ok(()) => {}
            Err(cause) if matches!(cause, Cause::Locked | Cause::Damaged | Cause::Newer { .. }) => {
                return Err(cause);
            }
            Err(cause) => self.connection = Some(self.open_unwritable().map_err(|_| cause)?),
        }
        self.connection()
    }

    /// Opens a connection that only reads, and takes no locks. SQLite would need a write lock to read the log.
    ///
    /// This is safe, because no other peer can use the state directory, and this peer closes the connection before it writes.
    fn open_unwritable(&self) -> Result<Connection, Cause> {
        // Without `immutable`, SQLite would create a missing log. With it, SQLite would ignore an existing one. See
        // <https://sqlite.org/uri.html>.
        let option = if self.has_log() { "vfs=unix-none" } else { "immutable=1" };
        // A path can contain characters that have a meaning in a URI, so all bytes are escaped.
        let path: Vec<_> = self.path.as_os_str().as_bytes().iter().map(|byte| format!("%{byte:02X}")).collect();
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut connection = Connection::open_with_flags(format!("file:{}?{option}", path.concat()), flags)?;
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
        connection.execute_batch("PRAGMA locking_mode = EXCLUSIVE")?;
        configure(&connection)?;
        // This fails unless the file has the current version.
        self.schema.migrate(&mut connection)?;
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use crate::database::tests::{SCHEMA, add};
    use crate::database::{BYTES_MIN, count, with_suffix};

    use super::*;

    #[test]
    fn all_rows_are_read_with_and_without_a_log_and_no_file_changes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("odd ?#%41 name");
        let files = || [path.clone(), with_suffix(&path, "-wal")].map(|file| std::fs::read(file).ok());
        for (rows, keeps_log) in [(1, false), (2, true)] {
            let mut database = Database::new(path.clone(), BYTES_MIN, &SCHEMA);
            add(&mut database, 1);
            let writer = database.connection.take().unwrap();
            writer.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keeps_log).unwrap();
            drop(writer);
            let before = files();
            assert_eq!(before[1].is_some(), keeps_log);

            database.connection = Some(database.open_unwritable().unwrap());
            assert_eq!(database.read(|file| count(file, "SELECT count(*) FROM rows")).unwrap(), rows);
            database.connection = None;
            assert!(files() == before, "log: {keeps_log}");
        }
    }

    #[test]
    fn a_write_replaces_a_connection_that_can_only_read() {
        let directory = tempfile::tempdir().unwrap();
        let mut database = Database::new(directory.path().join("file"), BYTES_MIN, &SCHEMA);
        add(&mut database, 1);
        database.connection = None;
        database.connection = Some(database.open_unwritable().unwrap());
        add(&mut database, 1);
        assert_eq!(database.read(|file| count(file, "SELECT count(*) FROM rows")).unwrap(), 2);
    }
}
