//! Creates the tables, and migrates those of older versions.
//!
//! The migrator of sqlx takes no lock in SQLite, so two processes that start at the same time could both run a migration.

use std::time::Duration;

use sqlx::query;
use tokio::time::{Instant, sleep};

use crate::database::Database;
use crate::error::{AccountsError, Result};
use crate::pool::Pool;

/// All migrations, the oldest first. A released migration never changes. Older processes still run during an upgrade, so their queries
/// must work after a migration.
const MIGRATIONS: [&str; 2] = [include_str!("../migrations/1_accounts.sql"), include_str!("../migrations/2_teams.sql")];

/// The version of the tables after all migrations.
pub(crate) const VERSION: i64 = MIGRATIONS.len() as i64;

/// Time for which [`migrate`] tries again if a file of SQLite is locked, and the pause between its attempts.
const LOCKED_TIME_MAX: Duration = Duration::from_secs(4);
const LOCKED_PAUSE: Duration = Duration::from_millis(20);

/// Runs the missing migrations.
pub(crate) async fn migrate(pool: &Pool) -> Result<()> {
    // If two processes switch a new file to the write-ahead log at the same time, SQLite refuses one of them without waiting.
    let is_sqlite = matches!(pool.database, Database::Sqlite(_));
    let deadline = Instant::now() + LOCKED_TIME_MAX;
    loop {
        match migrate_once(pool).await {
            Err(error) if error.is_temporary() && is_sqlite && Instant::now() < deadline => sleep(LOCKED_PAUSE).await,
            // Migrating again does no harm.
            Err(AccountsError::Unconfirmed(database)) => {
                return Err(AccountsError::Away { database, cause: "the connection was lost".to_owned() });
            }
            result => return result,
        }
    }
}

async fn migrate_once(pool: &Pool) -> Result<()> {
    let mut session = pool.write().await?;
    if let Some(lock) = pool.database.dialect().lock_schema {
        session.script(lock).await?;
    }
    session.script("CREATE TABLE IF NOT EXISTS migrations (version BIGINT PRIMARY KEY)").await?;
    let found: i64 = session.value(query("SELECT COALESCE(MAX(version), 0) FROM migrations")).await?;
    if found > VERSION {
        return Err(AccountsError::NewerSchema { found, known: VERSION });
    }
    for (version, migration) in (1..=VERSION).zip(MIGRATIONS).filter(|(version, _)| *version > found) {
        session.script(migration).await?;
        session.execute(query("INSERT INTO migrations (version) VALUES ($1)").bind(version)).await?;
    }
    session.commit().await
}
