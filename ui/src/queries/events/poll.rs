//! Asks each host again and again for its new changes, and writes them into the log.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use history::changes::RecentChanges;
use rpc::queries::{AskedHost, BATCH_CHANGES_MAX, NoResponse, TableRoute, adopt_change};
use tokio::sync::{Semaphore, watch};
use tokio::time::{MissedTickBehavior, interval, sleep};
use topology::{HostId, Timestamp};

use super::log::EventLog;
use crate::queries::QueryApi;
use crate::server::clock::now;

/// Maximum number of hosts that are polled at the same time.
const TURNS_MAX: usize = 8;

/// Minimum pause between two polls of a host. New hosts are noticed at the same interval.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The pause for each host of the cluster. So at most 33 hosts are polled in a second.
const PAUSE_PER_HOST: Duration = Duration::from_millis(30);

/// The pause after a failure is this many times as long. Otherwise hosts that do not respond would take most of the turns.
const PAUSES_AFTER_FAILURE: u32 = 5;

/// Polls all hosts, also those that join later, for their changes after `since`. Runs until it is dropped.
pub(super) async fn poll_hosts(api: &QueryApi, log: &watch::Sender<EventLog>, since: Timestamp) {
    let queue = Semaphore::new(TURNS_MAX);
    let mut polled = BTreeSet::new();
    let mut polls = FuturesUnordered::new();
    let mut beat = interval(PAUSE_MIN);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // A host that returns to the map must not repeat its changes. So it begins at the time at which the last host has left.
    let mut since = since;
    loop {
        tokio::select! {
            Some(left) = polls.next() => {
                polled.remove(&left);
                since = now();
            }
            _ = beat.tick() => {
                let cluster = api.server.cluster.borrow();
                let new = cluster.hosts().map(|(id, _)| id).filter(|id| polled.insert((*id).clone()));
                polls.extend(new.map(|id| HostPoll { api, log, queue: &queue, since, position: None }.run(id.clone())));
            }
        }
    }
}

struct HostPoll<'a> {
    api: &'a QueryApi,
    log: &'a watch::Sender<EventLog>,
    queue: &'a Semaphore,
    /// The first poll asks for the changes after this time.
    since: Timestamp,
    /// The position in the last response of the host.
    position: Option<u64>,
}

impl HostPoll<'_> {
    /// Polls the host until it is no longer on the map. Returns its id.
    async fn run(mut self, id: HostId) -> HostId {
        while let Some((host, hosts)) = self.look_up(&id) {
            let result = self.poll(&host).await;
            let pauses = if matches!(result, Ok(()) | Err(NoResponse::Lost)) { 1 } else { PAUSES_AFTER_FAILURE };
            self.write(|log| log.set_silence(&host, result.err().map(|reason| reason.to_string()).as_deref()));
            sleep(PAUSE_MIN.max(PAUSE_PER_HOST * hosts) * pauses).await;
        }
        self.write(|log| log.forget(&id));
        id
    }

    /// The host, and the number of all hosts.
    fn look_up(&self, id: &HostId) -> Option<(AskedHost, u32)> {
        let cluster = self.api.server.cluster.borrow();
        Some((AskedHost::new(id, cluster.host(id)?), u32::try_from(cluster.hosts().len()).unwrap_or(u32::MAX)))
    }

    async fn poll(&mut self, host: &AskedHost) -> Result<(), NoResponse> {
        let query = match self.position {
            Some(after) => format!("after={after}"),
            None => format!("since={}", host.clock.theirs(self.since).0),
        };
        let permit = async { Ok(self.queue.acquire().await.expect("the semaphore is never closed")) };
        let asked = host.ask(&self.api.tables, permit, (TableRoute::Events, &query), BATCH_CHANGES_MAX);
        let RecentChanges { position, mut changes, missed } = asked.await?;
        let sent = changes.len();
        changes.truncate(BATCH_CHANGES_MAX);
        changes.iter_mut().for_each(|change| adopt_change(change, host));
        let missed = missed.saturating_add((sent - changes.len()) as u64);
        self.position = Some(position);
        self.write(|log| {
            log.set_silence(host, None);
            log.add_changes(host, &changes, missed);
        });
        Ok(())
    }

    /// Changes the log. Wakes the clients only if it has new events.
    fn write(&self, change: impl FnOnce(&mut EventLog)) {
        self.log.send_if_modified(|log| {
            let end = log.end();
            change(log);
            log.end() > end
        });
    }
}
