//! Connections to the database, with a time limit for each step.
//!
//! The pool of sqlx tests each returned connection without a time limit. If the network drops packets, these tests occupy all its
//! places until TCP gives up. This pool takes a connection back only after its work has succeeded, and closes it otherwise.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use sqlx::any::{AnyArguments, AnyConnectOptions, AnyRow};
use sqlx::{Any, AnyConnection, ConnectOptions, Executor, FromRow};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::database::Database;
use crate::error::{AccountsError, Result};

/// Maximum number of connections. A process of the service needs two: for its directory, and for its heartbeat.
const CONNECTIONS_MAX: usize = 4;

/// Time limit for getting a connection, and for each statement. It is longer than the time for which a statement waits for a lock.
const STEP_TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) type Query<'q> = sqlx::query::Query<'q, Any, AnyArguments>;

/// The connections of one process.
pub(crate) struct Pool {
    pub(crate) database: Database,
    options: AnyConnectOptions,
    places: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

struct Connection {
    driver: AnyConnection,
    /// The file of SQLite that the connection has opened.
    file_id: Option<(u64, u64)>,
}

/// A connection in use. Dropping it closes the connection, and the database then undoes an open transaction.
pub(crate) struct Session<'a> {
    pool: &'a Pool,
    connection: Connection,
    /// Time limit for each statement.
    pub(crate) time_max: Duration,
    _place: SemaphorePermit<'a>,
}

impl Pool {
    pub(crate) fn new(database: &Database) -> Result<Self> {
        sqlx::any::install_default_drivers();
        Ok(Self {
            database: database.clone(),
            options: database.connect_options()?,
            places: Semaphore::new(CONNECTIONS_MAX),
            idle: Mutex::default(),
        })
    }

    /// A session without a transaction. It ends with [`Session::release`].
    pub(crate) async fn session(&self) -> Result<Session<'_>> {
        let session = async {
            let place = self.places.acquire().await.expect("the semaphore is never closed");
            let file_id = self.database.file_id();
            let idle = self.idle().pop().filter(|idle| idle.file_id == file_id);
            let connection = match idle {
                Some(connection) => connection,
                None => Connection { driver: self.connect().await?, file_id },
            };
            Ok(Session { pool: self, connection, time_max: STEP_TIME_MAX, _place: place })
        };
        self.step(STEP_TIME_MAX, session).await
    }

    /// A transaction whose queries all see the same state. It ends with [`Session::end_read`].
    pub(crate) async fn read(&self) -> Result<Session<'_>> {
        let mut session = self.session().await?;
        session.script(self.database.dialect().begin_read).await?;
        Ok(session)
    }

    /// A transaction that writes. It ends with [`Session::commit`].
    pub(crate) async fn write(&self) -> Result<Session<'_>> {
        let mut session = self.session().await?;
        session.script(self.database.dialect().begin_write).await?;
        Ok(session)
    }

    async fn connect(&self) -> sqlx::Result<AnyConnection> {
        let mut driver = self.options.connect().await?;
        if let Some(set_up) = self.database.dialect().set_up {
            driver.execute(set_up).await?;
        }
        Ok(driver)
    }

    async fn step<T>(&self, time_max: Duration, work: impl Future<Output = sqlx::Result<T>>) -> Result<T> {
        let error = match timeout(time_max, work).await {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(error)) => self.database.explain(&error),
            Err(_) => AccountsError::Away {
                database: self.database.to_string(),
                cause: format!("no response within {} s", time_max.as_secs()),
            },
        };
        // The other connections probably have the same fault.
        self.idle().clear();
        Err(error)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock()
    }
}

impl Session<'_> {
    /// Runs one or more statements without parameters.
    pub(crate) async fn script(&mut self, statements: &'static str) -> Result<()> {
        self.pool.step(self.time_max, self.connection.driver.execute(statements)).await.map(drop)
    }

    /// Runs a statement. Returns the number of rows that it has changed.
    pub(crate) async fn execute(&mut self, query: Query<'_>) -> Result<u64> {
        let done = self.pool.step(self.time_max, self.connection.driver.execute(query)).await?;
        Ok(done.rows_affected())
    }

    /// All rows of a query, as tuples.
    pub(crate) async fn rows<T: for<'r> FromRow<'r, AnyRow>>(&mut self, query: Query<'_>) -> Result<Vec<T>> {
        let rows = self.pool.step(self.time_max, self.connection.driver.fetch_all(query)).await?;
        rows.iter().map(|row| T::from_row(row).map_err(|error| self.pool.database.explain(&error))).collect()
    }

    /// The value of a query that has one row and one column.
    pub(crate) async fn value<T>(&mut self, query: Query<'_>) -> Result<T>
    where
        (T,): for<'r> FromRow<'r, AnyRow>,
    {
        let row = self.rows::<(T,)>(query).await?.pop();
        row.map(|(value,)| value).ok_or(AccountsError::InvalidValue("table, in which a row is missing"))
    }

    pub(crate) async fn commit(mut self) -> Result<()> {
        match self.script("COMMIT").await {
            Err(AccountsError::Away { database, .. }) => Err(AccountsError::Unconfirmed(database)),
            committed => committed.map(|()| self.release()),
        }
    }

    pub(crate) async fn end_read(mut self) -> Result<()> {
        self.script("ROLLBACK").await.map(|()| self.release())
    }

    /// Returns the connection to the pool. No transaction may be open.
    pub(crate) fn release(self) {
        self.pool.idle().push(self.connection);
    }
}
