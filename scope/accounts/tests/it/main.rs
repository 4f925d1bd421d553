//! Tests with real databases. The tests in `suite` run once with SQLite and once with PostgreSQL.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod outages;
mod sqlite;
mod suite;

use std::time::Duration;

use accounts::{Accounts, Database, Directory};
use jiff::{SignedDuration, Timestamp};
use sqlx::{AnyConnection, AssertSqlSafe, Connection, Executor};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

async fn open(database: &Database) -> Accounts {
    Accounts::open(database).await.unwrap()
}

/// A directory with its own connections, as in another process.
async fn follow(database: &Database) -> Directory {
    Directory::follow(open(database).await, CancellationToken::new()).await.unwrap()
}

/// Runs statements as an administrator would do it by hand.
async fn by_hand(database: &Database, statements: &str) -> AnyConnection {
    let url = match database {
        Database::Sqlite(path) => format!("sqlite:{}", path.display()),
        Database::Postgres(url) => url.clone(),
    };
    let mut connection = AnyConnection::connect(&url).await.unwrap();
    connection.execute(AssertSqlSafe(statements)).await.unwrap();
    connection
}

fn in_hours(hours: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_hours(hours)
}

/// The time limit is shorter than the interval of the directory's full loads, which would hide a missed change.
async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let wait = async {
        while !condition() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(30), wait).await.unwrap_or_else(|_| panic!("waited in vain until {what}"));
}
