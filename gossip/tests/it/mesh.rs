//! Tests of a few peers, without a network between them: each frame arrives immediately. The simulator tests many peers on a
//! simulated network.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{Config, DisconnectReason, Input, LAZY_TICK, Mesh, Output, PeerLiveness, ProtocolViolation, Time};
use gossip::wire::message::{Message, OriginHandle};
use gossip::wire::signing::{ClusterId, Ed25519};
use gossip::{EntryKey, Epoch, OriginId, PeerId, ReplicaLimits, Version, wire};
use libp2p_identity::Keypair;

const FORGET_AFTER: Duration = Duration::from_secs(600);

pub(crate) struct Peer {
    pub(crate) key: Keypair,
    pub(crate) mesh: Mesh,
}

pub(crate) fn peer_of(key: &Keypair) -> PeerId {
    PeerId::try_from(key.public()).unwrap()
}

pub(crate) fn address(number: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(number).unwrap()], 4030))
}

fn start(key: Keypair, number: usize, epoch: u64, now: Time) -> Peer {
    start_with(ReplicaLimits::default(), key, number, epoch, now)
}

fn start_with(limits: ReplicaLimits, key: Keypair, number: usize, epoch: u64, now: Time) -> Peer {
    let config = Config {
        role: gossip::mesh::Role::Member,
        cluster: ClusterId::OPEN,
        agent: "scope/test".to_owned(),
        addresses: vec![address(number)],
        limits,
        forget_after: FORGET_AFTER,
    };
    let origin = OriginId { peer: peer_of(&key), epoch: Epoch(epoch) };
    let signatures = Arc::new(Ed25519::try_from(&key).unwrap());
    let mesh = Mesh::new(config, origin, signatures, [u8::try_from(number).unwrap(); 32], now);
    Peer { key, mesh }
}

/// Peers that are all connected to each other. `wanted` contains all outputs of each peer except its frames, which are
/// delivered. `lost` contains the frames to peers outside this world.
pub(crate) struct World {
    pub(crate) now: Time,
    pub(crate) peers: Vec<Peer>,
    limits: ReplicaLimits,
    wanted: BTreeMap<usize, Vec<Output>>,
    pub(crate) lost: Vec<Bytes>,
}

impl World {
    fn new(count: usize) -> World {
        World::with_limits(count, ReplicaLimits::default())
    }

    pub(crate) fn with_limits(count: usize, limits: ReplicaLimits) -> World {
        let wanted = BTreeMap::new();
        let lost = Vec::new();
        let mut world = World { now: Time::ZERO, peers: Vec::new(), limits, wanted, lost };
        for _ in 0..count {
            world.add_peer();
        }
        for (a, b) in (0..count).flat_map(|b| (0..b).map(move |a| (a, b))) {
            world.connect(a, b);
        }
        world.deliver();
        world
    }

    /// Starts another peer, which has no connections yet. Returns its number.
    pub(crate) fn add_peer(&mut self) -> usize {
        let number = self.peers.len();
        self.peers.push(start_with(self.limits, Keypair::generate_ed25519(), number, 1, self.now));
        number
    }

    pub(crate) fn id(&self, number: usize) -> PeerId {
        peer_of(&self.peers[number].key)
    }

    pub(crate) fn connect(&mut self, a: usize, b: usize) {
        let id_a = self.id(a);
        let id_b = self.id(b);
        let now = self.now;
        self.peers[a].mesh.handle(now, Input::Up { peer: id_b, address: address(b), dialed: true });
        self.peers[b].mesh.handle(now, Input::Up { peer: id_a, address: address(a), dialed: false });
    }

    pub(crate) fn disconnect(&mut self, a: usize, b: usize) {
        let id_a = self.id(a);
        let id_b = self.id(b);
        let now = self.now;
        self.peers[a].mesh.handle(now, Input::Down { peer: id_b });
        self.peers[b].mesh.handle(now, Input::Down { peer: id_a });
    }

    /// Delivers frames until no peer has one to send.
    pub(crate) fn deliver(&mut self) {
        let mut due: VecDeque<usize> = (0..self.peers.len()).collect();
        while let Some(number) = due.pop_front() {
            while let Some(output) = self.peers[number].mesh.poll_output() {
                let from = self.id(number);
                if let Output::Disconnect { peer, .. } = output
                    && let Some(other) = (0..self.peers.len()).find(|other| self.id(*other) == peer)
                {
                    self.peers[other].mesh.handle(self.now, Input::Down { peer: from });
                    due.push_back(other);
                }
                let Output::Send { to, frame } = output else {
                    self.wanted.entry(number).or_default().push(output);
                    continue;
                };
                let bytes = frame.len();
                self.peers[number].mesh.handle(self.now, Input::Sent { to, bytes });
                let Some(receiver) = (0..self.peers.len()).find(|other| self.id(*other) == to) else {
                    self.lost.push(frame);
                    continue;
                };
                self.peers[receiver].mesh.handle(self.now, Input::Received { from, frame });
                due.extend([number, receiver]);
            }
        }
    }

    /// Lets time pass, in steps of 10 ms.
    pub(crate) fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        while self.now < until {
            self.now += Duration::from_millis(10);
            for peer in &mut self.peers {
                peer.mesh.handle(self.now, Input::Tick);
            }
            self.deliver();
        }
    }

    pub(crate) fn publish(&mut self, number: usize, key: &str, value: &[u8]) {
        let change = (EntryKey::try_from(key).unwrap(), Some(Bytes::copy_from_slice(value)));
        self.peers[number].mesh.publish(self.now, [change]).unwrap();
        self.deliver();
    }

    /// The value of a key in the origin of peer `of`, as peer `at` holds it.
    pub(crate) fn held(&self, at: usize, of: usize, key: &str) -> Option<Vec<u8>> {
        let origin = self.peers[at].mesh.replica().origin(self.id(of))?;
        origin.get(key.as_bytes()).map(<[u8]>::to_vec)
    }

    fn life(&self, at: usize, of: usize) -> PeerLiveness {
        self.peers[at].mesh.life(self.id(of))
    }
}

#[test]
fn all_peers_hold_what_one_peer_has_published() {
    let mut world = World::new(4);
    world.publish(0, "a", b"1");
    world.publish(0, "b", b"2");
    world.pass(Duration::from_secs(1));
    world.publish(0, "a", b"3");
    world.pass(Duration::from_secs(1));
    for at in 0..4 {
        assert_eq!(world.held(at, 0, "a").as_deref(), Some(&b"3"[..]), "at {at}");
        assert_eq!(world.held(at, 0, "b").as_deref(), Some(&b"2"[..]), "at {at}");
    }
}

/// Three peers in a row: the middle one relays.
fn chain_of_three() -> World {
    let mut world = World::new(2);
    world.add_peer();
    world.connect(1, 2);
    world.pass(Duration::from_secs(3));
    world
}

#[test]
fn lazy_changes_cause_at_most_one_frame_per_link_and_tick() {
    let mut world = chain_of_three();
    let frames = |world: &World| world.peers[0].mesh.counters().frames_sent;
    let before = frames(&world);
    for value in 0..20 {
        let change = (EntryKey::try_from("a").unwrap(), Some(Bytes::from(vec![value])));
        world.peers[0].mesh.publish_lazily(world.now, [change]).unwrap();
        world.pass(Duration::from_millis(10));
        assert_eq!(world.held(2, 0, "a"), Some(vec![0]), "only the first change goes at once");
    }
    world.pass(2 * LAZY_TICK);
    assert_eq!(world.held(2, 0, "a"), Some(vec![19]));
    assert_eq!(frames(&world) - before, 2);
}

#[test]
fn a_relay_keeps_lazy_changes_lazy() {
    let mut world = chain_of_three();
    world.publish(1, "b", b"1"); // now the link from the relay to peer 2 is busy
    let change = (EntryKey::try_from("a").unwrap(), Some(Bytes::from_static(b"1")));
    world.peers[0].mesh.publish_lazily(world.now, [change]).unwrap();
    world.deliver();
    assert_eq!([1, 2].map(|at| world.held(at, 0, "a").is_some()), [true, false]);
    world.pass(LAZY_TICK);
    assert!(world.held(2, 0, "a").is_some());
}

#[test]
fn an_urgent_change_arrives_at_once_and_takes_lazy_changes_with_it() {
    let mut world = chain_of_three();
    world.publish(0, "urgent", b"1"); // now the links are busy
    let change = (EntryKey::try_from("lazy").unwrap(), Some(Bytes::from_static(b"1")));
    world.peers[0].mesh.publish_lazily(world.now, [change]).unwrap();
    world.publish(0, "urgent", b"2");
    assert_eq!(["lazy", "urgent"].map(|key| world.held(2, 0, key)), [Some(b"1".to_vec()), Some(b"2".to_vec())]);
}

#[test]
fn a_peer_at_rest_sends_less_than_a_frame_per_second() {
    let mut world = World::new(4);
    world.pass(Duration::from_secs(3));
    let before = world.peers[0].mesh.counters().frames_sent;
    world.pass(Duration::from_secs(100));
    let frames = world.peers[0].mesh.counters().frames_sent - before;
    assert!(frames < 90, "{frames} frames");
    assert_eq!(world.peers[0].mesh.live_peers(), 4);
}

#[test]
fn peers_that_fall_silent_together_are_suspect_within_five_seconds() {
    let mut world = World::new(6);
    world.pass(Duration::from_millis(4010));
    // The links stay open. At least two of the silent peers have a monitor that is silent too.
    world.peers.truncate(2);
    world.pass(Duration::from_secs(5));
    assert_eq!([0, 1].map(|at| world.peers[at].mesh.live_peers()), [2, 2]);
}

#[test]
fn a_new_peer_learns_that_another_peer_is_suspect() {
    let mut world = World::new(3);
    world.pass(Duration::from_secs(3));
    let dead = peer_of(&world.peers.pop().unwrap().key);
    world.pass(Duration::from_secs(5));
    let new = world.add_peer();
    world.connect(0, new);
    world.pass(Duration::from_secs(2));
    assert_eq!(world.peers[new].mesh.life(dead), PeerLiveness::Suspect);
}

#[test]
fn a_large_state_arrives_in_parts() {
    let mut world = World::new(2);
    // Bytes that do not compress.
    let value = |at: u32| -> Vec<u8> {
        (0..16_384u32).map(|byte| (byte.wrapping_mul(2_654_435_761).wrapping_add(at * 97) >> 13) as u8).collect()
    };
    world.disconnect(0, 1);
    for at in 0..64 {
        world.publish(0, &format!("key/{at}"), &value(at));
    }
    world.connect(0, 1);
    world.deliver();
    world.pass(Duration::from_secs(1));
    for at in 0..64 {
        assert_eq!(world.held(1, 0, &format!("key/{at}")), Some(value(at)), "key {at}");
    }
}

#[test]
fn a_silent_peer_is_suspect_then_gone_then_forgotten() {
    let mut world = World::new(3);
    world.publish(2, "a", b"1");
    world.pass(Duration::from_secs(3));
    assert_eq!(world.life(0, 2), PeerLiveness::Live);
    world.disconnect(0, 2);
    world.disconnect(1, 2);
    let silent = world.peers.pop().unwrap();
    // Columns: seconds of silence; liveness of the silent peer; whether the other peers still hold its origin.
    for (seconds, life, is_held) in
        [(2, PeerLiveness::Suspect, true), (33, PeerLiveness::Gone, true), (603, PeerLiveness::Gone, false)]
    {
        let passed = world.now.as_secs();
        world.pass(Duration::from_secs((3 + seconds) - passed));
        let peer = peer_of(&silent.key);
        assert_eq!(world.peers[0].mesh.life(peer), life, "after {seconds} s");
        assert_eq!(world.peers[0].mesh.replica().origin(peer).is_some(), is_held, "after {seconds} s");
    }
    // The peer is back, and the other peers get its new state.
    world.peers.push(start(silent.key, 2, 2, world.now));
    world.connect(1, 2);
    world.publish(2, "a", b"2");
    world.pass(Duration::from_secs(2));
    assert_eq!(world.held(0, 2, "a").as_deref(), Some(&b"2"[..]));
    assert_eq!(world.life(0, 2), PeerLiveness::Live);
}

#[test]
fn a_peer_whose_later_run_is_known_restarts_with_a_higher_epoch() {
    let mut world = World::new(2);
    world.publish(1, "a", b"later run");
    world.pass(Duration::from_secs(1));
    world.disconnect(0, 1);
    // The state directory was restored from a copy, so this run has a lower epoch than the previous one.
    let key = world.peers.pop().unwrap().key;
    let mut copy = start(key, 1, 0, world.now);
    copy.mesh.publish(world.now, [(EntryKey::try_from("a").unwrap(), Some(Bytes::from_static(b"copy")))]).unwrap();
    world.peers.push(copy);
    world.connect(0, 1);
    world.deliver();
    let superseded = world.wanted.remove(&1).unwrap_or_default().into_iter().find_map(|output| match output {
        Output::Superseded { epoch, .. } => Some(epoch),
        _ => None,
    });
    assert_eq!(superseded, Some(Epoch(1)));
    assert_eq!(world.held(0, 1, "a").as_deref(), Some(&b"later run"[..]));
    world.peers[1].mesh.restart(world.now, Epoch(2));
    world.deliver();
    world.pass(Duration::from_secs(1));
    assert_eq!(world.held(0, 1, "a").as_deref(), Some(&b"copy"[..]));
}

#[test]
fn outputs_contain_all_differences_when_two_machines_use_the_same_key() {
    let mut world = World::new(2);
    world.publish(1, "a", b"1");
    world.publish(1, "b", b"2");
    // Another machine with the same key and the same epoch takes the place of peer 1. It has published more versions than
    // peer 1.
    world.disconnect(0, 1);
    world.peers[1] = start(world.peers[1].key.clone(), 1, 1, world.now);
    for (key, value) in [("c", b"3"), ("a", b"4"), ("d", b"5")] {
        world.publish(1, key, value);
    }
    world.connect(0, 1);
    world.pass(Duration::from_secs(10));
    // Collect the changes in the same way as the hub in the crate `node`.
    let mut values = BTreeMap::new();
    for output in &world.wanted[&0] {
        let Output::Changed { interval, held, differences } = output else { continue };
        for change in differences.as_deref().unwrap_or_else(|| interval.changes_after(*held)) {
            values.insert(change.key.clone(), change.value.clone());
        }
    }
    values.retain(|_, value| value.is_some());
    let held = world.peers[0].mesh.entries(world.id(1));
    let want: BTreeMap<_, _> = held.into_iter().map(|entry| (entry.key, entry.value)).collect();
    assert_eq!(want.len(), 4, "the three published keys and the peer record");
    assert_eq!(values, want);
}

#[test]
fn a_neighbour_that_violates_the_protocol_is_disconnected() {
    let origin = OriginId { peer: PeerId::from_bytes([9; 32]), epoch: Epoch(1) };
    let hello = |origin| Message::Hello { origin, keep: true };
    // Columns: the messages of a neighbour; how they violate the protocol.
    let cases: [(Vec<Message>, ProtocolViolation); 4] = [
        (vec![Message::Keep(true)], ProtocolViolation::OutOfTurn),
        (vec![hello(OriginId { peer: PeerId::from_bytes([8; 32]), ..origin })], ProtocolViolation::OutOfTurn),
        (vec![hello(origin), hello(origin)], ProtocolViolation::OutOfTurn),
        (vec![hello(origin), Message::Prune { handle: OriginHandle(77) }], ProtocolViolation::OutOfTurn),
    ];
    for (messages, want) in cases {
        let mut peer = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO);
        peer.mesh.handle(Time::ZERO, Input::Up { peer: origin.peer, address: address(9), dialed: false });
        let mut frame = Vec::new();
        messages.iter().for_each(|message| wire::encode(message, &mut frame));
        peer.mesh.handle(Time::ZERO, Input::Received { from: origin.peer, frame: frame.into() });
        assert_eq!(hung_up(&mut peer.mesh), Some(DisconnectReason::Misbehaved(want)), "{messages:?}");
        assert_eq!(peer.mesh.counters().offences.iter().sum::<u64>(), 1);
        // A new connection is not accepted for some time.
        peer.mesh.handle(Time::ZERO, Input::Up { peer: origin.peer, address: address(9), dialed: false });
        assert!(hung_up(&mut peer.mesh).is_some());
    }
}

#[test]
fn a_neighbour_whose_hello_is_late_is_disconnected_and_may_return_at_once() {
    let up = || Input::Up { peer: PeerId::from_bytes([9; 32]), address: address(9), dialed: false };
    let mut peer = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO);
    peer.mesh.handle(Time::ZERO, up());
    let mut seconds = (1..30).map(Time::from_secs);
    let closed_at = seconds.find(|now| {
        peer.mesh.handle(*now, Input::Tick);
        hung_up(&mut peer.mesh).is_some()
    });
    peer.mesh.handle(closed_at.expect("the link is closed"), up());
    assert_eq!(hung_up(&mut peer.mesh), None);
}

/// The neighbour of [`peer_with_slow_neighbour`]. Its own origin has the handle 0.
const SLOW: OriginId = OriginId { peer: PeerId::from_bytes([9; 32]), epoch: Epoch(1) };

fn peer_with_slow_neighbour() -> Mesh {
    let mut mesh = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO).mesh;
    mesh.handle(Time::ZERO, Input::Up { peer: SLOW.peer, address: address(9), dialed: false });
    receive(&mut mesh, Time::ZERO, &Message::Hello { origin: SLOW, keep: true });
    let name = Message::Name { handle: OriginHandle(0), origin: SLOW, version: Version(1), silent_ms: 0 };
    receive(&mut mesh, Time::ZERO, &name);
    mesh
}

fn receive(mesh: &mut Mesh, now: Time, message: &Message) {
    let mut frame = Vec::new();
    wire::encode(message, &mut frame);
    mesh.handle(now, Input::Received { from: SLOW.peer, frame: frame.into() });
}

#[test]
fn a_slow_neighbour_is_disconnected_and_may_return_at_once() {
    // Columns: the version that the neighbour announces again and again; milliseconds between its frames; the counted violation.
    let cases = [
        (1, 5000, ProtocolViolation::Mute), // its responses are late
        (1, 1, ProtocolViolation::Flood),   // it does not read, so the requests to it queue up
        (0, 0, ProtocolViolation::Flood),   // outdated announcements arrive in a burst
    ];
    for (version, pause_ms, violation) in cases {
        let mut mesh = peer_with_slow_neighbour();
        let have = Message::Have { handle: OriginHandle(0), version: Version(version) };
        let mut times = (1..100_000).map(|frame| Time::from_millis(frame * pause_ms));
        let closed = times.find_map(|now| {
            mesh.handle(now, Input::Tick);
            receive(&mut mesh, now, &have);
            Some((now, hung_up(&mut mesh)?))
        });
        let (now, why) = closed.expect("the link is closed");
        assert_eq!(mesh.counters().offences[violation as usize], 1, "pause of {pause_ms} ms");
        assert_eq!(why, DisconnectReason::Unwanted, "pause of {pause_ms} ms");
        mesh.handle(now, Input::Up { peer: SLOW.peer, address: address(9), dialed: false });
        assert_eq!(hung_up(&mut mesh), None, "pause of {pause_ms} ms");
    }
}

#[test]
fn a_neighbour_that_sends_malformed_frames_is_disconnected() {
    let stranger = PeerId::from_bytes([9; 32]);
    for frame in [&b"\xff\xff"[..], &[0x9f; 64], &[0; 3]] {
        let mut peer = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO);
        peer.mesh.handle(Time::ZERO, Input::Up { peer: stranger, address: address(9), dialed: false });
        peer.mesh.handle(Time::ZERO, Input::Received { from: stranger, frame: Bytes::copy_from_slice(frame) });
        assert_eq!(
            hung_up(&mut peer.mesh),
            Some(DisconnectReason::Misbehaved(ProtocolViolation::Malformed)),
            "{frame:?}"
        );
    }
}

#[test]
fn a_flood_of_roll_calls_is_not_read_to_the_end_of_its_frame() {
    let stranger = peer_of(&Keypair::generate_ed25519());
    let mut frame = Vec::new();
    wire::encode(&Message::Hello { origin: OriginId { peer: stranger, epoch: Epoch(1) }, keep: true }, &mut frame);
    let mut peer = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO);
    peer.mesh.handle(Time::ZERO, Input::Up { peer: stranger, address: address(9), dialed: false });
    // The first three roll calls use up the budget.
    for id in 0..3 {
        wire::encode(&Message::RollCall { id }, &mut frame);
        let frame = std::mem::take(&mut frame).into();
        peer.mesh.handle(Time::from_secs(id), Input::Received { from: stranger, frame });
    }
    (3..1000).for_each(|id| wire::encode(&Message::RollCall { id }, &mut frame));
    frame.push(0xff); // unreadable
    peer.mesh.handle(Time::from_secs(3), Input::Received { from: stranger, frame: frame.into() });
    assert_eq!(hung_up(&mut peer.mesh), Some(DisconnectReason::Unwanted));
}

#[test]
fn only_some_of_many_found_addresses_are_dialled_at_once() {
    let mut peer = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO);
    let found: Vec<SocketAddr> = (1..200).map(|port| SocketAddr::from(([192, 0, 2, 1], port))).collect();
    peer.mesh.handle(Time::ZERO, Input::Found(found));
    let mut dialled = Vec::new();
    while let Some(output) = peer.mesh.poll_output() {
        if let Output::Dial { addresses, .. } = output {
            dialled.extend(addresses);
        }
    }
    assert_eq!(dialled.len(), 16);
}

#[test]
fn an_address_that_leads_to_the_peer_itself_is_dialled_again_with_a_backoff() {
    let mut peer = start(Keypair::generate_ed25519(), 0, 1, Time::ZERO);
    peer.mesh.handle(Time::ZERO, Input::Found(vec![address(9)]));
    let seconds = fail_all_dials(&mut peer.mesh, 200, true);
    assert!(seconds.len() > 1 && seconds[1] == 0, "{seconds:?}");
    assert!((3..=7).contains(&seconds.iter().filter(|second| **second >= 100).count()), "{seconds:?}");
}

#[test]
fn failed_dials_of_a_dead_peer_do_not_delay_the_dials_of_its_address() {
    let mut world = World::new(2);
    world.peers[1].mesh.handle(Time::ZERO, Input::Found(vec![address(0)]));
    world.disconnect(0, 1);
    let seconds = fail_all_dials(&mut world.peers[1].mesh, 200, false);
    assert!(seconds[0] < 15, "the first dial follows soon after the loss: {seconds:?}");
    assert!(seconds.last() >= Some(&165), "the dials continue: {seconds:?}");
}

/// Lets each dial fail for `seconds`. Returns the seconds in which an address was dialled without a peer id.
fn fail_all_dials(mesh: &mut Mesh, seconds: u64, itself: bool) -> Vec<u64> {
    let mut dialled = Vec::new();
    for now in (0..seconds * 10).map(|step| Time::from_millis(step * 100)) {
        mesh.handle(now, Input::Tick);
        while let Some(output) = mesh.poll_output() {
            if let Output::Dial { peer, addresses } = output {
                dialled.extend(peer.is_none().then_some(now.as_secs()));
                mesh.handle(now, Input::DialFailed { peer, addresses, itself });
            }
        }
    }
    dialled
}

fn hung_up(mesh: &mut Mesh) -> Option<DisconnectReason> {
    let mut hung_up = None;
    while let Some(output) = mesh.poll_output() {
        if let Output::Disconnect { why, .. } = output {
            hung_up = Some(why);
        }
    }
    hung_up
}
