//! Tests what a malicious peer can do in an open mesh. It has valid keys, and signs everything that it sends.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{Input, ReachedLimit};
use gossip::wire::message::{Message, OriginHandle};
use gossip::wire::signing::{ClusterId, Ed25519, SignedStateHash};
use gossip::{
    EntryChange, EntryKey, Epoch, Interval, LocalOrigin, OriginId, PeerId, Replica, ReplicaLimits, Version,
    VersionRange, wire,
};
use libp2p_identity::Keypair;

use crate::mesh::{World, peer_of};

const SECOND: Duration = Duration::from_secs(1);

/// Whether a message completes its version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    Whole,
    Part,
}

/// A malicious peer. It is the neighbour of one real peer.
struct Stranger {
    id: PeerId,
    host: u8,
    neighbour: usize,
    announced: u32,
}

impl Stranger {
    /// Connects to a peer from the host 192.0.2.`host`.
    fn connect(world: &mut World, neighbour: usize, host: u8) -> Stranger {
        let id = peer_of(&Keypair::generate_ed25519());
        let address = SocketAddr::from(([192, 0, 2, host], 4030));
        let now = world.now;
        world.peers[neighbour].mesh.handle(now, Input::Up { peer: id, address, dialed: false });
        let mut stranger = Stranger { id, host, neighbour, announced: 0 };
        stranger.send(world, &[Message::Hello { origin: OriginId { peer: id, epoch: Epoch(1) }, keep: true }]);
        stranger
    }

    fn send(&mut self, world: &mut World, messages: &[Message]) {
        let mut frame = Vec::new();
        messages.iter().for_each(|message| wire::encode(message, &mut frame));
        let now = world.now;
        world.peers[self.neighbour].mesh.handle(now, Input::Received { from: self.id, frame: frame.into() });
        world.deliver();
    }

    /// Announces a version of an origin. Returns the handle of the origin.
    fn announce(&mut self, world: &mut World, origin: OriginId, version: Version) -> OriginHandle {
        self.announced += 1;
        let handle = OriginHandle(self.announced);
        self.send(world, &[Message::Name { handle, origin, version, silent_ms: 0 }]);
        handle
    }

    /// Sends changes after the version `since`. Returns their encoded and compressed length.
    fn push(
        &mut self,
        world: &mut World,
        (handle, head): (OriginHandle, SignedStateHash),
        since: Version,
        changes: &[EntryChange],
        extent: Extent,
    ) -> usize {
        let until = if extent == Extent::Whole { head.version } else { changes.last().unwrap().version };
        let span = VersionRange { since, until, complete_at: head.version };
        let payload = wire::encode_payload(changes);
        let bytes = payload.len();
        self.send(world, &[Message::Push { handle, head, span, payload }]);
        bytes
    }

    /// Announces an invented peer and sends its facts. With [`Extent::Part`], the last fact is missing. Returns the length
    /// of the encoded and compressed facts.
    fn invent(&mut self, world: &mut World, values: Vec<Vec<u8>>, extent: Extent) -> usize {
        let mut origin = InventedOrigin::new();
        let (head, interval) = origin.publish(values);
        let handle = self.announce(world, interval.origin(), head.version);
        let sent =
            if extent == Extent::Whole { interval.changes() } else { interval.changes().split_last().unwrap().1 };
        self.push(world, (handle, head), Version::ZERO, sent, extent)
    }

    /// Sends data that takes much memory until the limit is reached.
    fn use_up_memory_budget(&mut self, world: &mut World) {
        let limit = ReachedLimit::LargeData { host: [192, 0, 2, self.host].into() };
        while !reached(world, self.neighbour).contains(&limit) {
            self.invent(world, expanding(), Extent::Whole);
        }
    }
}

/// An origin whose key a stranger has created, so that the stranger can sign its facts.
struct InventedOrigin {
    key: Keypair,
    local: LocalOrigin,
    replica: Replica,
}

impl InventedOrigin {
    fn new() -> InventedOrigin {
        let key = Keypair::generate_ed25519();
        let origin = OriginId { peer: peer_of(&key), epoch: Epoch(1) };
        let limits = ReplicaLimits::default();
        InventedOrigin { key, local: LocalOrigin::new(origin, limits), replica: Replica::new(origin.peer, limits) }
    }

    /// Publishes values under new keys. Returns the changes, and the signature of the new state.
    fn publish(&mut self, values: Vec<Vec<u8>>) -> (SignedStateHash, Interval) {
        let entry =
            |(number, value): (u64, Vec<u8>)| (EntryKey::new(&number.to_be_bytes()).unwrap(), Some(Bytes::from(value)));
        let interval = self.local.publish((self.local.version().0..).zip(values).map(entry)).unwrap().unwrap();
        self.replica.record(&interval).unwrap();
        (sign(&self.key, &self.replica), interval)
    }
}

/// The signature of the state that a peer holds of itself.
fn sign(key: &Keypair, replica: &Replica) -> SignedStateHash {
    let state = replica.origin(replica.local()).unwrap();
    let signatures = Ed25519::try_from(key).unwrap();
    SignedStateHash::sign(&signatures, ClusterId::OPEN, state.id(), state.version(), state.state_hash())
}

/// Values that take a thousand times as much memory as their compressed form.
fn expanding() -> Vec<Vec<u8>> {
    vec![vec![0; 250_000]; 5]
}

fn limits(peers: usize) -> ReplicaLimits {
    ReplicaLimits { origins_max: peers, ..ReplicaLimits::default() }
}

/// Number of peers that a peer knows, except itself.
fn known(world: &World, at: usize) -> usize {
    world.peers[at].mesh.peers(world.now).len() - 1
}

fn reached(world: &World, at: usize) -> Vec<ReachedLimit> {
    world.peers[at].mesh.reached_limits().collect()
}

/// Bytes that do not compress.
fn noise(bytes: usize, seed: u64) -> Vec<u8> {
    let mut state = 0x9e37_79b9_7f4a_7c15 ^ (seed + 1);
    let mut byte = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()[3]
    };
    (0..bytes).map(|_| byte()).collect()
}

#[test]
fn invented_peers_do_not_hide_new_hosts() {
    let mut world = World::with_limits(3, limits(80));
    let mut stranger = Stranger::connect(&mut world, 0, 1);
    for _ in 0..100 {
        stranger.invent(&mut world, vec![vec![1]], Extent::Whole);
    }
    assert_eq!(known(&world, 0), 2 + 1 + 80 / 4, "two hosts, the stranger, and a fourth of the table");
    assert_eq!(reached(&world, 0), [ReachedLimit::AnnouncedPeers { host: [192, 0, 2, 1].into() }]);

    let new = world.add_peer();
    world.connect(new, 0);
    world.publish(new, "a", b"1");
    world.pass(20 * SECOND);
    for at in 0..3 {
        assert_eq!(world.held(at, new, "a").as_deref(), Some(&b"1"[..]), "at {at}");
    }
}

#[test]
fn a_full_table_still_has_room_for_hosts_that_connect() {
    let mut world = World::with_limits(2, limits(40));
    for host in 1..=6 {
        let mut stranger = Stranger::connect(&mut world, 0, host);
        for _ in 0..12 {
            stranger.invent(&mut world, vec![vec![1]], Extent::Whole);
        }
    }
    assert_eq!(known(&world, 0), 39);
    assert!(matches!(reached(&world, 0)[..], [ReachedLimit::Peers { peers_max: 40, .. }, ..]));
    for _ in 0..3 {
        let new = world.add_peer();
        world.connect(new, 0);
        world.publish(new, "a", b"1");
        assert_eq!(world.held(0, new, "a").as_deref(), Some(&b"1"[..]), "peer {new}");
    }
    assert_eq!(known(&world, 0), 39);
}

/// In a mesh with many peers, each peer has only a few neighbours. Here, the real peers choose invented peers as neighbours,
/// but cannot reach them.
#[test]
fn invented_peers_do_not_separate_the_real_ones() {
    let mut world = World::with_limits(5, limits(800));
    let mut stranger = Stranger::connect(&mut world, 0, 1);
    for _ in 0..200 {
        stranger.invent(&mut world, vec![vec![1]], Extent::Whole);
    }
    world.pass(4 * SECOND);
    for from in 0..5 {
        world.publish(from, "a", b"1");
    }
    world.pass(SECOND);
    for (at, from) in (0..5).flat_map(|at| (0..5).map(move |from| (at, from))) {
        assert_eq!(world.held(at, from, "a").as_deref(), Some(&b"1"[..]), "facts of {from} at {at}");
    }
}

/// The stranger connects with many keys. As a result, the real peers choose many neighbours that belong to the
/// stranger.
#[test]
fn a_host_with_many_keys_does_not_separate_the_real_peers() {
    let mut world = World::with_limits(5, limits(800));
    for _ in 0..100 {
        let mut stranger = Stranger::connect(&mut world, 0, 1);
        stranger.invent(&mut world, vec![vec![1]], Extent::Whole);
        stranger.invent(&mut world, vec![vec![1]], Extent::Whole);
    }
    world.pass(4 * SECOND);
    for other in 1..5 {
        world.publish(0, "a", &[other]);
        world.publish(usize::from(other), "a", b"1");
        world.pass(SECOND);
        assert_eq!(world.held(usize::from(other), 0, "a").as_deref(), Some(&[other][..]), "facts of 0 at {other}");
        assert_eq!(world.held(0, usize::from(other), "a").as_deref(), Some(&b"1"[..]), "facts of {other} at 0");
    }
}

#[test]
fn a_few_bytes_do_not_take_much_memory() {
    let mut world = World::with_limits(2, ReplicaLimits::default());
    let mut stranger = Stranger::connect(&mut world, 0, 1);
    let mut sent = 0;
    for _ in 0..40 {
        sent += stranger.invent(&mut world, vec![vec![0; 250_000]; 8], Extent::Whole);
    }
    assert!(sent < 100_000, "{sent} bytes take 80 MB after decompression");
    world.pass(SECOND);
    assert_eq!(reached(&world, 0), [ReachedLimit::LargeData { host: [192, 0, 2, 1].into() }]);
    for (at, peer) in world.peers.iter().enumerate().take(2) {
        let bytes = peer.mesh.replica().bytes();
        assert!((1_000_000..20_000_000).contains(&bytes), "{bytes} bytes at {at}");
    }
}

#[test]
fn expanding_data_of_a_real_host_arrives_late_but_completely() {
    let mut world = World::with_limits(2, ReplicaLimits::default());
    for number in 0..80 {
        world.publish(1, &format!("key/{number}"), &vec![0; 250_000]);
    }
    let held = |world: &World| world.held(0, 1, "key/79").is_some();
    assert!(!held(&world), "20 MB are more than a host can send at once in a few bytes");
    world.pass(60 * SECOND);
    assert!(held(&world));
}

/// A host that joins gets the facts of all other hosts from one neighbour, without a delay.
#[test]
fn ordinary_facts_of_any_size_arrive_at_once() {
    let mut world = World::with_limits(2, ReplicaLimits::default());
    let fact = |number: usize| {
        let id: String = noise(16, number as u64).iter().map(|byte| format!("{byte:02x}")).collect();
        let fact = format!("{{\"id\":\"{id}\",\"image\":\"registry.example/shop:{number}\",\"state\":\"running\"}}");
        fact.repeat(2).into_bytes()
    };
    // Each host publishes all its facts at once.
    for of in 0..2 {
        let entry = |number| (EntryKey::new(format!("{number}").as_bytes()).unwrap(), Some(fact(number).into()));
        let now = world.now;
        world.peers[of].mesh.publish(now, (0..40_000).map(entry)).unwrap();
    }
    world.deliver();
    let new = world.add_peer();
    world.connect(new, 0);
    world.deliver();
    for of in 0..2 {
        assert_eq!(world.held(new, of, "39999"), Some(fact(39_999)), "facts of {of}");
    }
    assert!(world.peers[new].mesh.replica().bytes() > 25_000_000);
    assert_eq!(reached(&world, new), []);
}

#[test]
fn strangers_cannot_use_up_the_memory_for_the_facts_of_others() {
    const MB: usize = 1_000_000;
    let host = |host| [192, 0, 2, host].into();
    let one_is_full = |number| ReachedLimit::HostMemory { host: host(number), bytes_max: 3 * MB };
    let all_is_full = |number| ReachedLimit::Memory { host: host(number), bytes_max: 4 * MB };
    // Columns: number of hosts from which strangers connect; the limits that they reach.
    for (hosts, want) in [(1, vec![one_is_full(1)]), (2, vec![all_is_full(1), one_is_full(1)])] {
        for extent in [Extent::Whole, Extent::Part] {
            let mut world = World::with_limits(2, ReplicaLimits { bytes_max: 4 * MB, ..ReplicaLimits::default() });
            for host in 1..=hosts {
                let mut stranger = Stranger::connect(&mut world, 0, host);
                for seed in 0..20 {
                    stranger.invent(&mut world, vec![noise(200_000, seed), noise(200_000, seed + 100)], extent);
                }
            }
            // If two strangers have equal shares, either of them may be reported as the largest.
            let mut reached = reached(&world, 0);
            reached.retain(|limit| *limit != all_is_full(2));
            assert_eq!(reached, want, "{hosts} hosts, {extent:?}");

            for number in 0..9 {
                world.publish(1, &format!("key/{number}"), &noise(100_000, number));
            }
            world.pass(SECOND);
            assert!(world.held(0, 1, "key/8").is_some(), "{hosts} hosts, {extent:?}");
        }
    }
}

/// A stranger sends data with the real signature of a real host. The data exceeds a limit, but the stranger has
/// invented it.
#[test]
fn a_stranger_cannot_hide_the_facts_of_a_real_host() {
    let limits =
        ReplicaLimits { entries_per_origin_max: 6, bytes_per_origin_max: 1_500_000, ..ReplicaLimits::default() };
    let change = |(version, value): (u64, Vec<u8>)| EntryChange {
        version: Version(version),
        key: EntryKey::new(&version.to_be_bytes()).unwrap(),
        value: Some(value.into()),
    };
    let changes = |values: Vec<Vec<u8>>| -> Vec<EntryChange> { (1..).zip(values).map(change).collect() };
    // Columns: what is wrong with the data; the data; whether it is sent in parts.
    let cases = [
        ("too much memory", changes(expanding()), false),
        ("too many entries", changes(vec![vec![1]; 10]), false),
        ("too many bytes", changes((0..10).map(|seed| noise(200_000, seed)).collect()), true),
    ];
    for (case, changes, in_parts) in cases {
        let mut world = World::with_limits(3, limits);
        world.disconnect(0, 1);
        world.disconnect(0, 2);
        for value in 0..20 {
            world.publish(2, "a", &[value]);
        }
        let mut stranger = Stranger::connect(&mut world, 0, 1);
        stranger.use_up_memory_budget(&mut world);
        let head = sign(&world.peers[2].key, world.peers[2].mesh.replica());
        let origin = world.peers[2].mesh.origin();
        let handle = stranger.announce(&mut world, origin, head.version);
        let mut since = Version::ZERO;
        for part in changes.chunks(if in_parts { 4 } else { changes.len() }) {
            stranger.push(&mut world, (handle, head), since, part, if in_parts { Extent::Part } else { Extent::Whole });
            since = part.last().unwrap().version;
        }
        assert_eq!(world.held(0, 2, "a"), None, "{case}");
        world.connect(0, 1);
        world.deliver();
        assert_eq!(world.held(0, 2, "a").as_deref(), Some(&[19][..]), "{case}");
        let is_blamed = reached(&world, 0).contains(&ReachedLimit::Origin { peer: origin.peer });
        assert!(!is_blamed, "{case}: the real host has not exceeded a limit");
    }
}

#[test]
fn an_origin_that_exceeds_a_limit_is_not_requested_again_for_ten_seconds() {
    let limits = ReplicaLimits { entries_per_origin_max: 6, ..ReplicaLimits::default() };
    // Columns: what is wrong with the newest facts; the newest facts.
    let cases = [("too many entries", vec![vec![1]; 10]), ("too much memory", expanding())];
    for (case, newest) in cases {
        let mut world = World::with_limits(1, limits);
        let mut stranger = Stranger::connect(&mut world, 0, 1);
        stranger.use_up_memory_budget(&mut world);
        let mut origin = InventedOrigin::new();
        let (head, interval) = origin.publish(vec![vec![1]]);
        let handle = stranger.announce(&mut world, interval.origin(), head.version);
        stranger.push(&mut world, (handle, head), Version::ZERO, interval.changes(), Extent::Whole);
        assert!(world.peers[0].mesh.replica().origin(interval.origin().peer).is_some(), "{case}");

        let mut requests = Vec::new();
        for values in [newest, vec![vec![2]], vec![vec![3]]] {
            let since = origin.local.version();
            let (head, interval) = origin.publish(values);
            stranger.push(&mut world, (handle, head), since, interval.changes(), Extent::Whole);
            stranger.send(&mut world, &[Message::Have { handle, version: head.version }]);
            requests.push(count_requests(&world, interval.origin()));
            world.pass(4 * SECOND);
        }
        requests.push(count_requests(&world, interval.origin()));
        let first = requests[0];
        assert_eq!(requests, [first, first, first, first + 1], "{case}: after 0, 4, 8 and 12 seconds");
    }
}

/// Number of requests for changes of an origin that strangers have received.
fn count_requests(world: &World, of: OriginId) -> usize {
    let mut name = None;
    let is_request = |message: Message| match message {
        Message::Name { handle, origin, .. } if origin.peer == of.peer => {
            name = Some(handle);
            false
        }
        Message::Want { handle, .. } | Message::Graft { handle, .. } => name == Some(handle),
        _ => false,
    };
    world
        .lost
        .iter()
        .cloned()
        .flat_map(wire::decode)
        .map(Result::unwrap)
        .map(is_request)
        .filter(|is_request| *is_request)
        .count()
}
