//! Tests of the publish queue, in a mesh of two peers.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{Input, Mesh, Time};
use gossip::{Backlog, EntryKey, Priority, PublishQueue, ReplicaLimits};
use proptest::prelude::{ProptestConfig, any, prop, prop_assert_eq, proptest};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt as _, SeedableRng as _};

use crate::mesh::World;

const URGENT: Priority = Priority::Urgent(0);
const LAZY: Priority = Priority::Lazy;

/// A host whose free time after the start is over.
struct Host {
    world: World,
    queue: PublishQueue,
    rng: ChaCha8Rng,
}

impl Host {
    fn new(limits: ReplicaLimits) -> Host {
        let world = World::with_limits(2, limits);
        let queue = PublishQueue::new(limits, Time::ZERO);
        let mut host = Host { world, queue, rng: ChaCha8Rng::seed_from_u64(1) };
        host.wait(Duration::from_secs(60));
        host
    }

    fn mesh(&self) -> &Mesh {
        &self.world.peers[0].mesh
    }

    fn backlog(&self) -> Backlog {
        self.queue.backlog(self.world.now)
    }

    /// A host that has used up its whole budget.
    fn exhausted() -> Host {
        let mut host = Host::new(ReplicaLimits::default());
        host.put("large", Some(64_000), URGENT);
        host.wait(Duration::ZERO);
        host
    }

    /// Adds a value of random bytes, or a removal.
    fn put(&mut self, key: &str, bytes: Option<usize>, priority: Priority) -> Option<Bytes> {
        let value = bytes.map(|bytes| (0..bytes).map(|_| self.rng.random::<u8>()).collect());
        let change = (EntryKey::try_from(key).unwrap(), value.clone());
        self.queue.put(self.world.now, &self.world.peers[0].mesh, change, priority).unwrap();
        value
    }

    /// Lets time pass, and publishes everything that becomes due.
    fn wait(&mut self, duration: Duration) {
        let end = self.world.now + duration;
        loop {
            let now = self.world.now;
            self.world.peers.iter_mut().for_each(|peer| peer.mesh.handle(now, Input::Tick));
            self.queue.publish(now, &mut self.world.peers[0].mesh);
            self.world.deliver();
            assert_eq!(self.mesh().live_peers(), 2, "a peer that is alone has no budget");
            let due = self.queue.poll_timeout().unwrap_or(Time::MAX);
            assert!(due > now, "changes are due, but were not published");
            if now == end {
                return;
            }
            self.world.now = due.min(end).min(now + Duration::from_millis(500));
        }
    }

    /// The published entries without the peer record, the oldest first.
    fn published(&self) -> Vec<(String, Bytes)> {
        let origin = self.mesh().replica().origin(self.mesh().origin().peer).unwrap();
        let mut entries: Vec<_> =
            origin.iter().filter(|(key, ..)| *key != gossip::wire::peer_record::PEER_RECORD_KEY).collect();
        entries.sort_by_key(|(_, version, _)| *version);
        entries
            .into_iter()
            .map(|(key, _, value)| (key.escape_ascii().to_string(), Bytes::copy_from_slice(value)))
            .collect()
    }

    fn keys(&self) -> Vec<String> {
        self.published().into_iter().map(|(key, _)| key).collect()
    }
}

#[test]
fn important_changes_go_first_and_equal_ones_keep_their_order() {
    let mut host = Host::exhausted();
    for (key, priority) in [("z", URGENT), ("y", LAZY), ("x", Priority::Urgent(1)), ("w", URGENT), ("v", LAZY)] {
        host.put(key, Some(3000), priority);
    }
    host.queue.raise(&EntryKey::try_from("y").unwrap(), URGENT);
    host.wait(Duration::from_secs(600));
    assert_eq!(host.keys(), ["large", "z", "y", "w", "x", "v"]);
}

#[test]
fn a_value_that_is_removed_while_it_waits_is_never_published() {
    let mut host = Host::exhausted();
    let version = host.mesh().replica().position(host.mesh().origin().peer).version;
    host.put("short", Some(100), LAZY);
    host.wait(Duration::from_secs(5));
    assert_eq!((host.backlog().delayed, host.backlog().delay.as_secs()), (1, 5));
    host.put("short", None, LAZY);
    host.wait(Duration::from_secs(600));
    assert_eq!(host.mesh().replica().position(host.mesh().origin().peer).version, version);
}

#[test]
fn a_host_with_too_many_lazy_changes_publishes_urgent_ones_at_once() {
    let mut host = Host::new(ReplicaLimits::default());
    for process in 0..1000 {
        host.put(&format!("process {process}"), Some(300), LAZY);
    }
    host.wait(Duration::from_secs(60));
    host.put("container", Some(3000), URGENT);
    host.wait(Duration::ZERO);
    assert!(host.keys().contains(&"container".to_owned()));
    assert!(host.backlog().delayed > 500);
}

#[test]
fn a_lazy_change_is_published_although_urgent_ones_never_end() {
    let mut host = Host::exhausted();
    host.put("lazy", Some(300), LAZY);
    for second in 0..20 {
        host.put(&format!("urgent {second}"), Some(1000), URGENT);
        host.wait(Duration::from_secs(1));
    }
    assert!(host.keys().contains(&"lazy".to_owned()));
    assert!(host.backlog().delayed > 0);
}

#[test]
fn room_that_becomes_free_goes_to_the_most_important_change() {
    // The peer record takes one entry.
    let mut host = Host::new(ReplicaLimits { entries_per_origin_max: 2, ..ReplicaLimits::default() });
    for (key, priority) in [("first", URGENT), ("lazy", LAZY), ("urgent", URGENT)] {
        host.put(key, Some(10), priority);
        host.wait(Duration::from_secs(10));
    }
    assert_eq!((host.keys(), host.backlog().without_room), (vec!["first".to_owned()], 2));
    host.put("first", None, LAZY);
    host.put("newest", Some(10), LAZY);
    host.wait(Duration::from_secs(10));
    assert_eq!(host.keys(), ["urgent"]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn the_newest_value_of_each_key_is_published_in_the_end(
        changes in prop::collection::vec((0..12u8, prop::option::of(0..9000usize), any::<bool>(), 0..3000u64), 0..80),
    ) {
        let mut host = Host::new(ReplicaLimits::default());
        let mut want = BTreeMap::new();
        for (key, bytes, is_urgent, pause_ms) in changes {
            let key = key.to_string();
            match host.put(&key, bytes, if is_urgent { URGENT } else { LAZY }) {
                Some(value) => want.insert(key, value),
                None => want.remove(&key),
            };
            host.wait(Duration::from_millis(pause_ms));
        }
        host.wait(Duration::from_secs(600));
        prop_assert_eq!(host.published().into_iter().collect::<BTreeMap<_, _>>(), want);
    }
}
