//! How many bytes a host may publish, and how often. The bytes are a token bucket. Every peer knows the number of live peers, so
//! all compute their share without further messages.

use std::time::Duration;

use limits::{Rate, TokenBucket};

use super::Priority;
use crate::mesh::Time;

/// Bytes per second that all hosts together may publish. Each host receives about this much if all hosts are busy.
const MESH_BYTES_PER_SECOND: u64 = 160_000;

/// Maximum bytes per second of one host. In a mesh of more than 266 hosts, its share is smaller.
const HOST_BYTES_PER_SECOND: u64 = 600;

/// Size of the bucket. It is enough for the start of several dozen containers.
const BUCKET_BYTES: u64 = 64_000;

/// The budget for the objects of a Kubernetes cluster or a Swarm. Only one host of each cluster uses it. The burst is enough for the
/// 7,000 objects of a large cluster, so that a new watcher takes over at once.
const WATCHER_RATE: Rate = Rate { burst: 2_000_000, tokens: 4_000, per: Duration::from_secs(1) };

/// Lazy changes leave this many bytes in the bucket, so that a busy host can still publish new containers at once.
const RESERVE_BYTES: u64 = 32_000;

/// Changes wait until the bucket has this many bytes for them. Smaller publications would spend the budget on their overhead.
const BATCH_BYTES: u64 = 2_000;

/// Bytes that each receiver gets for a publication besides the payload: signature, state hash, announcements by other neighbours, and
/// the headers of Yamux, Noise, TCP and IP. The value is from the simulator.
const OVERHEAD_BYTES: u64 = 400;

/// Interval between two lazy publications of a busy host. Each publication wakes up all other peers.
const LAZY_INTERVAL: Duration = Duration::from_secs(2);

/// After a quiet time, this many lazy publications need no interval. A new process and its first connection are separate changes.
const LAZY_BURST: u32 = 4;

/// Publications are free for this time after the start. They are the first snapshot of the host, and its probes need some time for it.
const FREE_AFTER_START: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Budget {
    /// It is in debt after a large value.
    bytes: TokenBucket,
    /// `None` for the share of a host.
    fixed_rate: Option<Rate>,
    /// Time of the last refill.
    now: Time,
    live_peers: usize,
    free_until: Time,
    /// Earliest time of the next lazy publication.
    lazy_at: Time,
}

impl Budget {
    pub(super) fn new(now: Time) -> Budget {
        let bytes = TokenBucket::default();
        Budget { bytes, fixed_rate: None, now, live_peers: 1, free_until: now + FREE_AFTER_START, lazy_at: Time::ZERO }
    }

    /// A budget for the objects of a cluster.
    pub(super) fn for_cluster_objects(now: Time) -> Budget {
        Budget { fixed_rate: Some(WATCHER_RATE), ..Budget::new(now) }
    }

    /// A budget with an empty bucket.
    pub(super) fn used(now: Time) -> Budget {
        let mut budget = Budget { free_until: now, lazy_at: now, ..Budget::new(now) };
        budget.bytes.take(now, BUCKET_BYTES, budget.rate());
        budget
    }

    pub(super) fn refill(&mut self, now: Time, live_peers: usize) {
        self.live_peers = live_peers.max(1);
        // The rate may be another one at the next refill.
        self.bytes.take(now, 0, self.rate());
        self.now = now;
    }

    /// The time from which a publication can begin with a change of this priority.
    pub(super) fn due(&self, priority: Priority) -> Time {
        let holds_at = self.reserve(priority).map(|reserve| self.bytes.holds_at(reserve + BATCH_BYTES, self.rate()));
        // One more millisecond allows for a timer that rounds down.
        let filled = holds_at.filter(|at| *at > self.now).map_or(self.now, |at| at + Duration::from_millis(1));
        match priority {
            Priority::Periodic | Priority::Urgent(_) => filled,
            Priority::Correction | Priority::Lazy => filled.max(self.lazy_at),
        }
    }

    /// Whether a publication of `spent` bytes may get another change of this priority.
    pub(super) fn allows(&self, priority: Priority, spent: usize) -> bool {
        let bytes = self.bytes.tokens(self.now, self.rate());
        self.reserve(priority).is_none_or(|reserve| bytes > reserve && bytes - reserve >= spent as u64)
    }

    /// Pays for a publication. `payload_bytes` is called only if the publication is not free.
    pub(super) fn pay(&mut self, payload_bytes: impl FnOnce() -> usize, is_urgent: bool) {
        if !self.is_free() {
            self.bytes.take(self.now, payload_bytes() as u64 + OVERHEAD_BYTES, self.rate());
        }
        if !is_urgent {
            self.lazy_at = self.lazy_at.max(self.now.saturating_sub(LAZY_INTERVAL * (LAZY_BURST - 1))) + LAZY_INTERVAL;
        }
    }

    /// The bytes that a change of this priority must leave in the bucket. `None` if the bucket does not limit it.
    fn reserve(&self, priority: Priority) -> Option<u64> {
        match priority {
            _ if self.is_free() => None,
            Priority::Periodic => None,
            Priority::Urgent(_) | Priority::Correction => Some(0),
            Priority::Lazy => Some(RESERVE_BYTES),
        }
    }

    /// A peer that is alone sends nothing. Later peers get a snapshot, which does not count.
    fn is_free(&self) -> bool {
        self.live_peers == 1 || self.now < self.free_until
    }

    fn rate(&self) -> Rate {
        let peers = self.live_peers as u64;
        let tokens = MESH_BYTES_PER_SECOND.min(HOST_BYTES_PER_SECOND * peers);
        self.fixed_rate.unwrap_or(Rate { burst: BUCKET_BYTES, tokens, per: Duration::from_secs(peers) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Time = Duration::from_secs(3600);

    /// Publishes payloads of 1,000 bytes as early as possible for `length`. Returns the times of the publications.
    fn publications(budget: &mut Budget, peers: usize, priority: Priority, length: Duration) -> Vec<Time> {
        let mut times = Vec::new();
        let end = budget.now + length;
        budget.refill(budget.now, peers);
        while budget.due(priority) < end {
            budget.refill(budget.due(priority), peers);
            assert_eq!(budget.due(priority), budget.now, "the budget keeps its promise");
            budget.pay(|| 1000, matches!(priority, Priority::Urgent(_)));
            times.push(budget.now);
        }
        times
    }

    #[test]
    fn a_busy_host_gets_its_share_of_the_mesh() {
        // Columns: live peers; bytes per second.
        for (peers, want) in [(2, 600), (266, 600), (400, 400), (1000, 160)] {
            let mut budget = Budget::used(START);
            publications(&mut budget, peers, Priority::Urgent(0), Duration::from_secs(60));
            let count = publications(&mut budget, peers, Priority::Urgent(0), Duration::from_secs(5000)).len();
            assert!((count * 1400 / 5000).abs_diff(want) <= 1, "{peers} peers: {count} publications");
        }
    }

    #[test]
    fn lazy_changes_leave_a_reserve_for_urgent_ones() {
        let mut budget = Budget::new(START);
        publications(&mut budget, 10, Priority::Lazy, Duration::from_secs(5000));
        let at_once = publications(&mut budget, 10, Priority::Urgent(0), Duration::from_millis(1));
        assert!(at_once.len() >= 22, "{}", at_once.len());
    }

    #[test]
    fn only_lazy_changes_wait_until_an_empty_bucket_has_its_reserve_again() {
        let mut budget = Budget::used(START);
        budget.refill(START, 10);
        let priorities = [Priority::Periodic, Priority::Urgent(0), Priority::Correction, Priority::Lazy];
        assert_eq!(priorities.map(|priority| (budget.due(priority) - START).as_secs()), [0, 3, 3, 56]);
    }

    #[test]
    fn the_first_lazy_changes_go_at_once_and_later_ones_wait() {
        let times = publications(&mut Budget::new(START), 10, Priority::Lazy, Duration::from_secs(5));
        assert_eq!(times.iter().map(|at| (*at - START).as_secs()).collect::<Vec<_>>(), [0, 0, 0, 0, 2, 4]);
    }

    #[test]
    fn the_first_snapshot_and_the_changes_of_a_lone_peer_are_free() {
        // Columns: seconds since the start; live peers; whether a megabyte is free.
        for (seconds, peers, is_free) in [(29, 2, true), (30, 2, false), (30, 1, true)] {
            let mut budget = Budget::new(START);
            let now = START + Duration::from_secs(seconds);
            budget.refill(now, peers);
            budget.pay(|| 1_000_000, true);
            budget.refill(now + Duration::from_secs(1), 2);
            assert_eq!(budget.allows(Priority::Lazy, 0), is_free, "{seconds} s, {peers} peers");
        }
    }
}
