//! The processes of a service that runs on several machines.
//!
//! Each process has a row, whose heartbeat it changes once a second. The others count the rounds in which they read the same heartbeat.
//! So no clocks are compared, and time in which the database is away does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use sqlx::query;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::accounts::Accounts;
use crate::columns::random_number;
use crate::error::Result;

/// Pause between two rounds. A round writes the own heartbeat and reads all others.
const PAUSE: Duration = Duration::from_secs(1);

/// Rounds without a new heartbeat after which a row is deleted.
const SILENT_ROUNDS_MAX: u32 = 30;

/// Time for each of the two steps after `stop`: finishing the current round, and deleting the own row.
const LEAVE_STEP_TIME_MAX: Duration = Duration::from_millis(250);

/// Maximum number of rows that a round reads.
const PROCESSES_MAX: i64 = 1024;

/// The membership of this process in the list of all processes.
#[derive(Debug)]
pub struct ProcessList {
    /// The addresses of all processes, with the own one. A process that was killed remains for 30 seconds. The list does not change
    /// while the database is away.
    pub addresses: watch::Receiver<BTreeSet<SocketAddr>>,
    /// Ends at most half a second after `stop`.
    pub task: JoinHandle<()>,
}

struct Member {
    accounts: Accounts,
    own: SocketAddr,
    heartbeats: Heartbeats,
    addresses: watch::Sender<BTreeSet<SocketAddr>>,
}

/// The last heartbeat of each row, and the number of rounds since it has changed.
#[derive(Default)]
struct Heartbeats(BTreeMap<String, (i64, u32)>);

impl ProcessList {
    /// Adds this process to the list, and starts a task that keeps it there. After `stop`, the task deletes the row of this process.
    ///
    /// # Errors
    /// If the first round fails.
    pub async fn join(accounts: Accounts, own: SocketAddr, stop: CancellationToken) -> Result<Self> {
        let mut member =
            Member { accounts, own, heartbeats: Heartbeats::default(), addresses: watch::Sender::default() };
        member.round().await?;
        Ok(Self { addresses: member.addresses.subscribe(), task: tokio::spawn(member.run(stop)) })
    }
}

impl Member {
    async fn run(mut self, stop: CancellationToken) {
        let mut is_failing = false;
        while stop.run_until_cancelled(sleep(PAUSE)).await.is_some() {
            // The database could carry out a cancelled heartbeat after the deletion of the row. So the round gets time to finish.
            let stopped = async {
                stop.cancelled().await;
                sleep(LEAVE_STEP_TIME_MAX).await;
            };
            let round = tokio::select! {
                round = self.round() => round,
                () = stopped => break,
            };
            let was_failing = std::mem::replace(&mut is_failing, round.is_err());
            if let Err(error) = round {
                // The directory only reads, so it does not notice a database that is read-only.
                if !was_failing {
                    warn!(%error, "cannot write the heartbeat of this process; changes of accounts may have to wait");
                }
                // The other processes may have had the same problem.
                self.heartbeats = Heartbeats::default();
            }
        }
        if !matches!(timeout(LEAVE_STEP_TIME_MAX, self.leave()).await, Ok(Ok(()))) {
            info!("cannot remove this process from the database; the other processes will do it");
        }
    }

    async fn round(&mut self) -> Result<()> {
        let mut session = self.accounts.pool.session().await?;
        let beat = query(
            "INSERT INTO processes (address, heartbeat) VALUES ($1, $2) ON CONFLICT (address) DO UPDATE SET heartbeat = $2",
        );
        session.execute(beat.bind(self.own.to_string()).bind(random_number())).await?;
        let all = query("SELECT address, heartbeat FROM processes ORDER BY address LIMIT $1").bind(PROCESSES_MAX);
        for (address, heartbeat) in self.heartbeats.observe(session.rows(all).await?) {
            info!(%address, "removing a process that has no heartbeat");
            let delete = query("DELETE FROM processes WHERE address = $1 AND heartbeat = $2");
            session.execute(delete.bind(address).bind(heartbeat)).await?;
        }
        session.release();

        let addresses: BTreeSet<_> = self.heartbeats.addresses().chain([self.own]).collect();
        if *self.addresses.borrow() != addresses {
            self.addresses.send_replace(addresses);
        }
        Ok(())
    }

    async fn leave(&self) -> Result<()> {
        let mut session = self.accounts.pool.session().await?;
        session.execute(query("DELETE FROM processes WHERE address = $1").bind(self.own.to_string())).await?;
        session.release();
        Ok(())
    }
}

impl Heartbeats {
    /// Takes the rows of one round. Returns the rows that have been silent for too long, and forgets them.
    fn observe(&mut self, rows: Vec<(String, i64)>) -> Vec<(String, i64)> {
        let before = std::mem::take(&mut self.0);
        let mut silent = Vec::new();
        for (address, heartbeat) in rows {
            let rounds =
                before.get(&address).filter(|(last, _)| *last == heartbeat).map_or(0, |(_, rounds)| rounds + 1);
            if rounds < SILENT_ROUNDS_MAX {
                self.0.insert(address, (heartbeat, rounds));
            } else {
                silent.push((address, heartbeat));
            }
        }
        silent
    }

    fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.0.keys().filter_map(|address| address.parse().ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Database;

    #[tokio::test]
    async fn a_process_without_a_heartbeat_is_removed_after_thirty_rounds_and_can_return() {
        let dir = tempfile::tempdir().unwrap();
        let accounts = Accounts::open(&Database::Sqlite(dir.path().join("service.db"))).await.unwrap();
        let [mut first, mut slow, mut silent] = [1, 2, 3].map(|port| Member {
            accounts: accounts.clone(),
            own: SocketAddr::from(([127, 0, 0, 1], port)),
            heartbeats: Heartbeats::default(),
            addresses: watch::Sender::default(),
        });
        let ports = |member: &Member| member.addresses.borrow().iter().map(SocketAddr::port).collect::<Vec<_>>();
        silent.round().await.unwrap();
        slow.round().await.unwrap();
        for _ in 0..SILENT_ROUNDS_MAX {
            first.round().await.unwrap();
            assert_eq!(ports(&first), [1, 2, 3]);
        }
        slow.round().await.unwrap();
        first.round().await.unwrap();
        slow.round().await.unwrap();
        assert_eq!([ports(&first), ports(&slow)], [[1, 2], [1, 2]]);

        silent.round().await.unwrap();
        first.round().await.unwrap();
        assert_eq!(ports(&first), [1, 2, 3]);
    }
}
