//! Shows the past, from the [`Recording`] of this peer.
//!
//! ```text
//!                                  ┌─ views ──── timestamp= on the routes of the map (`shown`)
//!             ┌─ a few replays ────┤
//!             │                    └─ streams ── /api/history/map
//! Recording ──┼─ one replay for each playback ── timestamp= on a WebSocket
//!             └─ queries ─────────────────────── /api/history, …/metrics
//! ```
//!
//! A replay contains a whole cluster, and everybody who may see the map can ask for any moment. So there are only a few replays, and
//! unused ones are dropped (`replays`). Clients take turns at the work with the recording, which runs on threads for blocking work
//! (`turns`). The live views share no limit with this work.

mod error;
mod map;
mod marks;
mod overview;
mod playback;
mod replays;
pub(crate) mod routes;
mod stored_metrics;
pub(crate) mod stores;
pub(crate) mod time;
mod trends;

use std::collections::BTreeMap;
use std::sync::Arc;

use history::recording::Recording;
use rpc::Rpc;
use topology::{Cluster, Timestamp};

pub(crate) use error::PastError;
pub(crate) use playback::play;
pub(crate) use replays::ReplayLease;

use crate::History;
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::fair_limit::FairLimit;
use crate::http::fair_queue::FairQueue;
use crate::http::time_parameter::optional_time;
use crate::outages::ProblemLog;
use crate::server::Server;
use crate::server::metrics::HttpMetrics;
use replays::Replays;

/// Maximum number of requests that work with the recording at the same time. This is half of the requests that may render, so requests
/// for the present never wait for the past.
const WORKERS_MAX: usize = 2;

/// The state of the routes that show the past.
pub(crate) struct PastApi {
    server: Arc<Server>,
    rpc: Arc<Rpc>,
    history: History,
    problems: Arc<ProblemLog>,
    /// `None` if there is no recording.
    past: Option<Arc<Past>>,
    /// Reads the state of the store of changes if there is no recording.
    table_queue: FairQueue,
}

impl PastApi {
    pub(crate) fn new(server: &Arc<Server>, rpc: &Arc<Rpc>, history: History, problems: Arc<ProblemLog>) -> Self {
        let past = Past::new(&history, server.metrics.clone()).map(Arc::new);
        let table_queue = FairQueue::new(1);
        Self { server: server.clone(), rpc: rpc.clone(), history, problems, past, table_queue }
    }

    /// The recording, or the error for requests that need one.
    pub(crate) fn past(&self) -> Result<&Arc<Past>, PastError> {
        self.past.as_ref().ok_or(PastError::NotStored)
    }

    /// Frees the replays that nobody has used for some time.
    pub(crate) fn sweep(&self) {
        if let Some(past) = &self.past {
            past.replays.sweep();
        }
    }

    /// The present cluster.
    fn cluster(&self) -> Cluster {
        self.server.cluster.borrow().clone()
    }
}

/// The recording, and the limits on its use.
pub(crate) struct Past {
    recording: Arc<Recording>,
    queue: FairQueue,
    replays: Arc<Replays>,
    playbacks: FairLimit,
}

impl Past {
    /// `None` if there is no recording.
    fn new(history: &History, metrics: Arc<HttpMetrics>) -> Option<Self> {
        let recording = history.recording.clone()?;
        Some(Self {
            queue: FairQueue::new(WORKERS_MAX),
            replays: Replays::new(recording.clone(), metrics),
            playbacks: FairLimit::new(playback::PLAYBACKS_MAX),
            recording,
        })
    }

    /// Waits for the turn of the client, and moves a replay to `at`.
    pub(crate) async fn replay_at(&self, client: Client, at: Timestamp) -> Result<ReplayLease, PastError> {
        let lease = self.replays.lease(self.queue.wait(client).await, at, None);
        lease.run(move |replay| replay.go_to(at).map(drop)).await.map(|(lease, ())| lease)
    }

    /// Waits for the turn of the client, and runs a query.
    async fn query<R: Send + 'static>(
        &self,
        client: Client,
        query: impl FnOnce(&Recording) -> R + Send + 'static,
    ) -> Result<R, PastError> {
        let recording = self.recording.clone();
        Ok(self.queue.run(client, move || query(&recording)).await?)
    }
}

/// The parameters `from` and `to`.
#[derive(Clone, Copy, Debug)]
struct Period {
    /// `None` stands for the start of the recording.
    from: Option<Timestamp>,
    /// At most the current time.
    to: Timestamp,
}

impl Period {
    fn parse(query: &BTreeMap<String, String>, now: Timestamp) -> Result<Self, ApiError> {
        let from = optional_time(query, "from", now)?;
        let to = optional_time(query, "to", now)?;
        if from.zip(to).is_some_and(|(from, to)| from > to) {
            let value = query.get("from").map_or("", String::as_str);
            return Err(bad_parameter("from", value, "the period must not begin after its end"));
        }
        Ok(Self { from, to: to.map_or(now, |to| to.min(now)) })
    }

    /// The start, which is at most `to`. `oldest` is the start of the recording.
    fn start(self, oldest: Option<Timestamp>) -> Timestamp {
        self.from.or(oldest).map_or(self.to, |from| from.min(self.to))
    }
}
