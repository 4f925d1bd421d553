//! A pool of replays, which rebuild the cluster of a past moment. A request gets the replay that needs the least work to reach its moment,
//! and has exclusive use of it until it is served.

use std::cmp::Reverse;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use history::recording::{Moment, Recording, Replay};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use topology::{Cluster, Timestamp};

use super::PastError;
use super::map::MapStreams;
use crate::http::client::Client;
use crate::http::fair_queue::QueuePermit;
use crate::server::metrics::HttpMetrics;
use crate::views::cache::ViewCache;
use crate::views::live::StatePosition;

/// Maximum number of replays. Each needs about as much memory as the live cluster, plus the facts in which the moments of its
/// streams differ.
const REPLAYS_MAX: usize = 4;

/// A client gets no further replay if it was the last user of this many. A page that compares two moments needs two.
const REPLAYS_PER_CLIENT_MAX: usize = 2;

/// Maximum number of cached views of one replay: each topology once, and two with other options.
const VIEWS_MAX: usize = 8;

/// A replay that is at most this far from the wanted moment is used, even if there is room for a new one.
const NEAR_MS: u64 = 10_000;

/// Time after which an unused replay is dropped. People look at one moment for some time before they go to the next one.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// All replays for requests.
pub(super) struct Replays {
    recording: Arc<Recording>,
    metrics: Arc<HttpMetrics>,
    pool: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    /// The replays that no request has at the moment, the least recently used first.
    idle: Vec<IdleReplay>,
    /// Number of replays that requests have.
    leased: usize,
    /// Number of replays that were created.
    created: u64,
}

struct IdleReplay {
    replay: ViewedReplay,
    /// Its last user.
    client: Client,
    since: Instant,
}

/// A replay, and the views of its cluster. A view can follow the clusters of only one replay.
pub(crate) struct ViewedReplay {
    /// Distinguishes the replays of this peer.
    pub(crate) number: u64,
    pub(crate) views: ViewCache,
    pub(super) streams: MapStreams,
    /// The mutex only makes the type `Sync`.
    replay: Mutex<Replay>,
    at: Timestamp,
    cluster: watch::Sender<Cluster>,
}

/// The use of a replay by one request. Dropping it gives the replay back, and ends the turn of the client.
pub(crate) struct ReplayLease {
    /// `None` after a failure, which can leave a replay between two moments.
    replay: Option<ViewedReplay>,
    replays: Arc<Replays>,
    permit: QueuePermit,
}

impl Replays {
    pub(super) fn new(recording: Arc<Recording>, metrics: Arc<HttpMetrics>) -> Arc<Self> {
        Arc::new(Self { recording, metrics, pool: Mutex::default() })
    }

    /// The best replay for going to `at`. It has not moved yet. `since` is the state of a map that the client has.
    pub(super) fn lease(
        self: &Arc<Self>,
        permit: QueuePermit,
        at: Timestamp,
        since: Option<StatePosition>,
    ) -> ReplayLease {
        let mut pool = self.pool.lock();
        let continued = since.and_then(|since| pool.idle.iter().position(|idle| idle.replay.streams.contains(since)));
        let idle: Vec<_> = pool.idle.iter().map(|idle| (idle.client, idle.replay.at)).collect();
        let has_room = idle.len() + pool.leased < REPLAYS_MAX;
        let replay = if let Some(index) = continued.or_else(|| choose(&idle, has_room, permit.client, at)) {
            pool.idle.remove(index).replay
        } else {
            pool.created += 1;
            self.create(pool.created)
        };
        pool.leased += 1;
        ReplayLease { replay: Some(replay), replays: self.clone(), permit }
    }

    /// Drops the replays and views that nobody has used for some time.
    pub(super) fn sweep(&self) {
        let mut pool = self.pool.lock();
        let unused: Vec<_> = pool.idle.extract_if(.., |idle| idle.since.elapsed() >= IDLE_MAX).collect();
        pool.idle.iter().for_each(|idle| idle.replay.views.sweep());
        if !unused.is_empty() {
            // Freeing a large cluster takes milliseconds.
            spawn_blocking(move || drop(unused));
        }
    }

    fn create(&self, number: u64) -> ViewedReplay {
        let (cluster, reader) = watch::channel(Cluster::default());
        ViewedReplay {
            number,
            views: ViewCache::new(reader, self.metrics.clone(), VIEWS_MAX),
            streams: MapStreams::default(),
            replay: Mutex::new(Replay::new(self.recording.clone())),
            at: Timestamp::default(),
            cluster,
        }
    }
}

/// The index of the idle replay that `client` gets for going to `at`, or `None` for a new one. `idle` has the last user and the moment of
/// each replay, the least recently used first.
fn choose(idle: &[(Client, Timestamp)], has_room: bool, client: Client, at: Timestamp) -> Option<usize> {
    let distance = |index: &usize| idle[*index].1.0.abs_diff(at.0);
    let of = |client: Client| (0..idle.len()).filter(move |index| idle[*index].0 == client);
    if let Some(near) = (0..idle.len()).min_by_key(distance).filter(|nearest| distance(nearest) <= NEAR_MS) {
        return Some(near);
    }
    let own = of(client).count();
    if has_room && own < REPLAYS_PER_CLIENT_MAX {
        return None;
    }
    // As in `FairLimit`, the client with the most replays loses one, but only to a client that then has no more than it.
    let of_greediest = (0..idle.len()).min_by_key(|index| Reverse(of(idle[*index].0).count()));
    let taken = of_greediest.filter(|index| own == 0 || of(idle[*index].0).count() >= own + 2);
    taken.or_else(|| of(client).min_by_key(distance))
}

impl ViewedReplay {
    /// The moment that the replay shows.
    pub(crate) fn at(&self) -> Timestamp {
        self.at
    }

    /// Moves the replay and its views. This blocks.
    pub(super) fn go_to(&mut self, at: Timestamp) -> Result<Moment, PastError> {
        let moment = self.replay.lock().go_to(at)?;
        self.show(&moment);
        Ok(moment)
    }

    /// Moves only the views, to a moment that this replay has returned.
    pub(super) fn show(&mut self, moment: &Moment) {
        self.cluster.send_replace(moment.cluster.clone());
        if std::mem::replace(&mut self.at, moment.at) != moment.at {
            self.views.forget_texts();
        }
    }
}

impl ReplayLease {
    /// Runs `work` on the threads of the replay. If it fails, the replay is dropped.
    pub(super) async fn run<R: Send + 'static>(
        mut self,
        work: impl FnOnce(&mut ViewedReplay) -> Result<R, PastError> + Send + 'static,
    ) -> Result<(Self, R), PastError> {
        let result = spawn_blocking(move || {
            let mut replay = self.replay.take().expect("a lease ends with its first failure");
            let threads = replay.replay.lock().threads().clone();
            let result = threads.run(|| work(&mut replay))?;
            self.replay = Some(replay);
            Ok((self, result))
        });
        result.await?
    }
}

impl Deref for ReplayLease {
    type Target = ViewedReplay;

    fn deref(&self) -> &ViewedReplay {
        self.replay.as_ref().expect("a lease ends with its first failure")
    }
}

impl Drop for ReplayLease {
    fn drop(&mut self) {
        let mut pool = self.replays.pool.lock();
        pool.leased -= 1;
        let client = self.permit.client;
        let since = Instant::now();
        pool.idle.extend(self.replay.take().map(|replay| IdleReplay { replay, client, since }));
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;
    use topology::HostId;

    use super::*;
    use crate::PeerAbout;
    use crate::http::fair_queue::FairQueue;

    fn client(name: char) -> Client {
        Client::at([10, 0, 0, name as u8].into())
    }

    fn minute(number: u64) -> Timestamp {
        Timestamp(number * 60_000)
    }

    #[test]
    fn clients_share_the_replays_fairly() {
        // The idle replays are at the minutes 0, 10, 20 and 30. Client `a` asks.
        let cases = [
            ("", 5, None, "the first one"),
            ("bb", 10, Some(1), "a replay at the same moment"),
            ("ab", 5, None, "a second one"),
            ("aa", 8, Some(1), "the nearest of its two"),
            ("cbbd", 29, Some(1), "the older one of the client with the most"),
            ("bcde", 29, Some(0), "the oldest one"),
            ("bbac", 5, Some(2), "its own, because b would have fewer"),
            ("bbba", 25, Some(0), "a second one from b"),
        ];
        for (users, at, want, what) in cases {
            let idle: Vec<_> = users.chars().zip(0..).map(|(name, index)| (client(name), minute(index * 10))).collect();
            assert_eq!(choose(&idle, idle.len() < REPLAYS_MAX, client('a'), minute(at)), want, "{what}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_replays_is_limited_and_unused_ones_are_dropped() {
        let directory = tempfile::tempdir().expect("a directory");
        let own = HostId::new("peer-a").expect("an id");
        let recording = Arc::new(Recording::new(directory.path().join("recording"), 1 << 24, own));
        let about = PeerAbout { id: "peer-a".into(), hostname: "a".into(), version: "1" };
        let replays = Replays::new(recording, Arc::new(HttpMetrics::new(Registry::default(), &about)));
        let queue = FairQueue::new(1);
        for (name, at) in ('a'..='j').zip((1..).map(minute)) {
            let lease = replays.lease(queue.wait(client(name)).await, at, None);
            lease.run(move |replay| replay.go_to(at)).await.expect("an empty moment");
        }
        replays.sweep();
        assert_eq!(replays.pool.lock().idle.len(), REPLAYS_MAX);
        tokio::time::advance(IDLE_MAX).await;
        replays.sweep();
        assert_eq!(replays.pool.lock().idle.len(), 0);
    }
}
