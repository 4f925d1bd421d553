//! The versions of a file, and the migrations between them.
//!
//! `PRAGMA user_version` is the number of migrations that a file has had. All missing migrations run in one transaction. So after a
//! crash, the file has either its old version and content, or the new ones.

use rusqlite::{Connection, Transaction};

use super::Cause;

/// Changes a file from one version to the next. It runs inside a transaction, so it cannot use `VACUUM`.
///
/// A failed migration runs again at the next access to the file. So the first one that rewrites a large table needs a backoff.
pub(crate) type Migration = fn(&Connection) -> rusqlite::Result<()>;

/// The tables of a file.
#[derive(Debug)]
pub(crate) struct Schema {
    /// Identifies the kind of file, see <https://sqlite.org/pragma.html#pragma_application_id>.
    pub(crate) application_id: i32,
    /// A file with a lower version is set aside instead of migrated.
    pub(crate) oldest_version: usize,
    /// The first migration creates the tables. Never edit a released one, not even a comment in its SQL: append another one.
    ///
    /// A new encoding or enum variant in a blob also needs a migration, which may be empty. Without it, an older peer would take the
    /// blob for damage.
    pub(crate) migrations: &'static [Migration],
    /// Deletes a small part of the rows, the oldest ones. Returns `false` if nothing more can be deleted.
    pub(crate) delete_oldest: fn(&Transaction<'_>) -> rusqlite::Result<bool>,
}

impl Schema {
    /// The version that this program writes.
    pub(super) fn version(&self) -> usize {
        self.migrations.len()
    }

    /// The version of a file, 0 if it is empty. Reads only the header, because a newer file can have SQL that this SQLite rejects.
    ///
    /// # Errors
    /// [`Cause::Newer`], [`Cause::TooOld`], or [`Cause::Damaged`] for another kind of file.
    pub(super) fn version_of(&self, file: &Connection) -> Result<usize, Cause> {
        let pragma = |name| file.pragma_query_value(None, name, |row| row.get::<_, i32>(0));
        let known = self.version();
        match (pragma("application_id")?, usize::try_from(pragma("user_version")?)) {
            (0, Ok(0)) if pragma("schema_version")? == 0 => Ok(0),
            (id, Ok(found)) if id == self.application_id && found > known => Err(Cause::Newer { found, known }),
            (id, Ok(found @ 1..)) if id == self.application_id && found < self.oldest_version => Err(Cause::TooOld),
            (id, Ok(found @ 1..)) if id == self.application_id => Ok(found),
            _ => Err(Cause::Damaged),
        }
    }

    /// Runs the migrations that a file lacks. After an error, the file has its old content.
    pub(super) fn migrate(&self, file: &mut Connection) -> Result<(), Cause> {
        let transaction = file.transaction()?;
        let missing = &self.migrations[self.version_of(&transaction)?..];
        if missing.is_empty() {
            return Ok(());
        }
        missing.iter().try_for_each(|migration| migration(&transaction))?;
        let id = self.application_id;
        let version = self.version();
        transaction.execute_batch(&format!("PRAGMA application_id = {id}; PRAGMA user_version = {version};"))?;
        Ok(transaction.commit()?)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::os::unix::process::ExitStatusExt as _;
    use std::path::{Path, PathBuf};
    use std::process::Command;
    use std::{env, fs};

    use rusqlite::config::DbConfig;
    use rustix::process::{Signal, getpid, kill_process};
    use tempfile::TempDir;

    use super::*;
    use crate::database::tests::{CREATE, SCHEMA, add};
    use crate::database::{BYTES_MIN, Database, count, file_bytes, with_suffix};

    /// The rows exceed the cache of SQLite. So a migration writes to the disk before its commit.
    const ROWS: u64 = 10;
    const ROW_BYTES: u32 = 200_000;

    const DOUBLE: Migration = |file| file.execute_batch("UPDATE rows SET bytes = randomblob(2 * length(bytes))");
    const RENAME: Migration = |file| file.execute_batch("ALTER TABLE rows RENAME bytes TO doubled");
    static NEWER: Schema = Schema { migrations: &[CREATE, DOUBLE, RENAME], ..SCHEMA };

    fn open(path: &Path, schema: &'static Schema) -> Database {
        Database::new(path.to_owned(), 64 * BYTES_MIN, schema)
    }

    fn old_file() -> (TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let mut database = open(&path, &SCHEMA);
        (0..ROWS).for_each(|_| add(&mut database, ROW_BYTES));
        (directory, path)
    }

    fn rows_with(database: &mut Database, column: &str, bytes: u32) -> u64 {
        let sql = format!("SELECT count(*) FROM rows WHERE length({column}) = {bytes}");
        database.read(|file| count(file, &sql)).unwrap()
    }

    fn files(directory: &TempDir) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
    }

    #[test]
    fn an_older_file_is_migrated_once() {
        let (_directory, path) = old_file();
        for _ in 0..2 {
            assert_eq!(rows_with(&mut open(&path, &NEWER), "doubled", 2 * ROW_BYTES), ROWS);
        }
    }

    #[test]
    fn a_file_that_is_too_old_is_set_aside_and_replaces_no_other() {
        static STRICT: Schema = Schema { oldest_version: 2, migrations: &[CREATE, RENAME], ..SCHEMA };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        // After a crash, only the log has the row.
        for (bytes, has_crashed) in [(1, false), (2, true)] {
            let mut old = open(&path, &SCHEMA);
            add(&mut old, bytes);
            old.read(|file| file.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, has_crashed)).unwrap();
            drop(old);
            assert_eq!(rows_with(&mut open(&path, &STRICT), "doubled", bytes), 0);
            fs::remove_file(&path).unwrap();
        }
        for (bytes, suffix) in [(1, ".old-1"), (2, ".old-2")] {
            assert_eq!(rows_with(&mut open(&with_suffix(&path, suffix), &SCHEMA), "bytes", bytes), 1);
        }
    }

    #[test]
    fn a_failed_migration_keeps_the_old_file() {
        static FAILING: Schema = Schema { migrations: &[CREATE, DOUBLE, RENAME, RENAME], ..SCHEMA };
        let (_directory, path) = old_file();
        assert!(open(&path, &FAILING).write(|_| Ok(())).is_err());
        assert_eq!(rows_with(&mut open(&path, &SCHEMA), "bytes", ROW_BYTES), ROWS);
    }

    #[test]
    fn a_kill_during_a_migration_loses_nothing() {
        const FILE_OF_CHILD: &str = "SCOPE_TEST_MIGRATED_FILE";
        const KILL: Migration = |_| panic!("still alive: {:?}", kill_process(getpid(), Signal::KILL));
        static FATAL: Schema = Schema { migrations: &[CREATE, DOUBLE, RENAME, KILL], ..SCHEMA };
        if let Some(path) = env::var_os(FILE_OF_CHILD) {
            return open(path.as_ref(), &FATAL).read(|_| Ok(())).unwrap();
        }
        // Either version can start next.
        for (next, column, bytes) in [(&SCHEMA, "bytes", ROW_BYTES), (&NEWER, "doubled", 2 * ROW_BYTES)] {
            let (_directory, path) = old_file();
            let mut child = Command::new(env::current_exe().unwrap());
            let ended = child.arg("a_kill_during_a_migration").env(FILE_OF_CHILD, &path).output().unwrap();
            assert_eq!(ended.status.signal(), Some(Signal::KILL.as_raw()), "{ended:?}");
            assert!(file_bytes(&with_suffix(&path, "-wal")) > BYTES_MIN, "the migration has reached the disk");
            assert_eq!(rows_with(&mut open(&path, next), column, bytes), ROWS);
        }
    }

    #[test]
    fn a_newer_file_keeps_its_bytes() {
        static RENAMED: Schema = Schema { migrations: &[CREATE, RENAME], ..SCHEMA };
        // After a crash, only the log has the new version.
        for has_crashed in [false, true] {
            let (directory, path) = old_file();
            let keep_log =
                |file: &Connection| file.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, has_crashed);
            open(&path, &RENAMED).read(keep_log).unwrap();
            let before = files(&directory);
            assert_eq!(before.len(), 1 + usize::from(has_crashed));

            let mut older = open(&path, &SCHEMA);
            assert!(older.read(|_| Ok(())).unwrap_err().is_newer());
            assert!(older.write(|_| Ok(())).unwrap_err().is_newer());
            drop(older);
            assert!(files(&directory) == before, "crashed: {has_crashed}");
            assert_eq!(rows_with(&mut open(&path, &RENAMED), "doubled", ROW_BYTES), ROWS);
        }
    }
}
