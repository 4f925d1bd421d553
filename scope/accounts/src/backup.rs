//! Backups of SQLite. Both directions work while the service runs. Copying the file would miss the changes in its write-ahead log.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use sqlx::query;

use crate::accounts::Accounts;
use crate::columns::random_number;
use crate::database::{Database, create_private};
use crate::error::{AccountsError, Result};
use crate::pool::Session;
use crate::schema;

/// Time limit for a statement that copies the whole database.
const COPY_TIME_MAX: Duration = Duration::from_secs(300);

/// Replaces all tenants by those of the backup. The URL, the secret and the problems of a running service stay as they are. With
/// the problems of the backup, the targets would get old messages.
const COPY_FROM_BACKUP: &str = "\
    CREATE TEMP TABLE kept AS SELECT * FROM main.problems; \
    DELETE FROM main.tenants; \
    INSERT INTO main.tenants SELECT * FROM backup.tenants; \
    INSERT INTO main.tokens SELECT * FROM backup.tokens; \
    INSERT INTO main.invitations SELECT * FROM backup.invitations; \
    INSERT INTO main.members SELECT * FROM backup.members; \
    INSERT INTO main.notify_targets SELECT * FROM backup.notify_targets; \
    INSERT INTO main.problems SELECT * FROM kept WHERE tenant IN (SELECT id FROM main.tenants); \
    UPDATE main.service SET url = COALESCE(url, (SELECT url FROM backup.service))";

impl Accounts {
    /// Writes a copy of the database to a new file of mode 0600. The copy contains all secrets.
    ///
    /// # Errors
    /// Also [`AccountsError::OnlySqlite`], and [`AccountsError::File`] if the file exists.
    pub async fn back_up(&self, path: &Path) -> Result<()> {
        let mut session = self.session_for_copy().await?;
        let name = file_name(path)?;
        let file = create_private(path).map_err(AccountsError::file("create", path))?;
        let copied = session.execute(query("VACUUM INTO $1").bind(name)).await.map_err(|error| match error {
            // The message of SQLite would blame the database.
            AccountsError::Refused { cause, .. } if cause.contains("disk is full") => {
                AccountsError::file("write", path)(std::io::ErrorKind::StorageFull.into())
            }
            error => error,
        });
        let written = copied.and_then(|_| file.sync_all().map_err(AccountsError::file("write", path)));
        if written.is_err() {
            // An incomplete file must not be taken for a backup. The caller gets the first error.
            let _ = fs::remove_file(path);
        }
        written
    }

    /// Replaces all tenants, tokens and invitations by those in a file from [`Accounts::back_up`], in one transaction.
    ///
    /// # Errors
    /// Also [`AccountsError::OnlySqlite`], [`AccountsError::File`] and [`AccountsError::InvalidBackup`].
    pub async fn restore(&self, path: &Path) -> Result<()> {
        let mut session = self.session_for_copy().await?;
        let file = fs::metadata(path).map_err(AccountsError::file("read", path))?;
        if self.pool.database.file_id() == Some((file.dev(), file.ino())) {
            return Err(AccountsError::InvalidBackup { path: path.to_owned(), reason: "it is the database itself" });
        }
        attach_backup(&mut session, path).await?;
        session.script(self.pool.database.dialect().begin_write).await?;
        session.script(COPY_FROM_BACKUP).await?;
        session.execute(query("UPDATE main.service SET revision = $1").bind(random_number())).await?;
        // The connection does not return to the pool, because the backup is attached to it.
        session.script("COMMIT").await
    }

    async fn session_for_copy(&self) -> Result<Session<'_>> {
        let Database::Sqlite(_) = self.pool.database else { return Err(AccountsError::OnlySqlite) };
        let mut session = self.pool.session().await?;
        session.time_max = COPY_TIME_MAX;
        Ok(session)
    }
}

/// Makes the tables of the file available as `backup.*`, and checks their version.
async fn attach_backup(session: &mut Session<'_>, path: &Path) -> Result<()> {
    let attach = query("ATTACH DATABASE $1 AS backup").bind(file_name(path)?);
    let version = async {
        session.execute(attach).await?;
        session.value::<i64>(query("SELECT MAX(version) FROM backup.migrations")).await
    };
    let reason = match version.await {
        Ok(schema::VERSION) => return Ok(()),
        Ok(_) => {
            "another version of scope has written it; stop the service, and copy the file to an empty state directory"
        }
        Err(error) if error.is_temporary() => return Err(error),
        Err(_) => "it cannot be read, it is damaged, or `scope tenant backup` has not written it",
    };
    Err(AccountsError::InvalidBackup { path: path.to_owned(), reason })
}

/// The absolute path, because SQLite gives a meaning to some relative ones, such as `:memory:`.
fn file_name(path: &Path) -> Result<String> {
    let absolute = std::path::absolute(path).map_err(AccountsError::file("find", path))?;
    let not_text = |_| AccountsError::file("use", path)(std::io::Error::other("the path is not UTF-8"));
    absolute.into_os_string().into_string().map_err(not_text)
}
