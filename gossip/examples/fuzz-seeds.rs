//! Writes sample inputs of all fuzz targets to a directory. The fuzzer starts from them.

use std::path::PathBuf;
use std::{env, fs, io};

use bytes::Bytes;
use gossip::wire::message::{Message, OriginHandle, ResumePosition};
use gossip::wire::peer_record::{PEER_RECORD_KEY, PeerRecord};
use gossip::wire::signing::{Heartbeat, HeartbeatChain, SIGNATURE_BYTES, SignedStateHash};
use gossip::wire::{encode, encode_payload};
use gossip::{
    EntryChange, EntryKey, Epoch, Interval, OriginId, PeerId, Replica, ReplicaLimits, StateHash, Version, VersionRange,
};

fn main() -> io::Result<()> {
    let corpus = env::args_os().nth(1).map(PathBuf::from).ok_or(io::Error::other("usage: fuzz-seeds DIRECTORY"))?;
    for (target, seeds) in [
        ("frame", frames()),
        ("payload", payloads()),
        ("roster", rosters()),
        ("interval", intervals()),
        ("mesh", meshes()),
        ("fact", facts()),
    ] {
        let dir = corpus.join(target);
        fs::create_dir_all(&dir)?;
        for (number, seed) in seeds.iter().enumerate() {
            fs::write(dir.join(format!("seed-{number}")), seed)?;
        }
    }
    Ok(())
}

/// For each kind of message, a frame that contains only this message. Then a frame with all these messages, and a frame with
/// a message of an unknown kind.
fn frames() -> Vec<Vec<u8>> {
    let origin = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(2) };
    let handle = OriginHandle(5);
    let version = Version(300);
    let from = ResumePosition { epoch: Epoch(2), version, removals_after: Version(301) };
    let span = VersionRange { since: Version(298), until: version, complete_at: Version(301) };
    let head = SignedStateHash { version: span.complete_at, state: StateHash::from_bytes([3; 32]), signature: [4; 64] };
    let payload = encode_payload(&changes(2, 10));
    let messages = [
        Message::Hello { origin, keep: true },
        Message::Keep(false),
        Message::Name { handle, origin, version, silent_ms: 3000 },
        Message::Have { handle, version },
        Message::Want { handle, from },
        Message::Graft { handle, from },
        Message::Prune { handle },
        Message::Push { handle, head, span, payload },
        Message::Beat { handle, beat: Heartbeat { chain: 1, count: 300, proof: [5; 8] } },
        Message::AskBeat { handle, chain: 1, count: 300 },
        Message::Lost { handle, beat: Heartbeat { chain: 1, count: 300, proof: [5; 8] } },
        Message::RollCall { id: 7 },
        Message::KeepAlive { watch: true },
        Message::Lazy,
        Message::Digest([6; 16]),
    ];
    let mut frames: Vec<_> = messages.iter().map(|message| frame(std::slice::from_ref(message))).collect();
    frames.push(frame(&messages));
    frames.push(vec![0x83, 0x18, 99, 0xa1, 1, 0x80, 0xc1, 0xf9, 0, 0]); // a message that only a later version knows
    frames
}

fn frame(messages: &[Message]) -> Vec<u8> {
    let mut frame = Vec::new();
    messages.iter().for_each(|message| encode(message, &mut frame));
    frame
}

/// Payloads with and without compression.
fn payloads() -> Vec<Vec<u8>> {
    [changes(0, 0), changes(1, 0), changes(3, 20), changes(20, 30), changes(2, 3000)]
        .iter()
        .map(|changes| encode_payload(changes).to_vec())
        .collect()
}

fn rosters() -> Vec<Vec<u8>> {
    let addresses = ["192.0.2.1:4030", "[2001:db8::1]:4030"].map(|address| address.parse().expect("an address"));
    let long = PeerRecord {
        agent: "scope/0.1.0".to_owned(),
        addresses: addresses.to_vec(),
        chain: 1,
        anchor: [7; 8],
        beat_ms: 3000,
    };
    let short = PeerRecord { agent: String::new(), addresses: Vec::new(), ..long.clone() };
    [long, short].iter().map(|roster| roster.encode().to_vec()).collect()
}

/// Inputs of the target `interval`: only a snapshot; a snapshot and the next interval; a snapshot, the next interval and a
/// restart.
fn intervals() -> Vec<Vec<u8>> {
    let step = |epoch, since, until, collect, changes: &[EntryChange]| {
        let payload = &encode_payload(changes)[1..];
        let len = u8::try_from(payload.len()).expect("a short payload");
        [&[epoch, since, until - since, 0, collect, len], payload].concat()
    };
    let all = changes(6, 4);
    let (first, second) = all.split_at(3);
    let snapshot = step(1, 0, 3, 0, first);
    let next = step(1, 3, 6, 5, second);
    let restart = step(2, 0, 3, 0, first);
    vec![snapshot.clone(), [snapshot.clone(), next.clone()].concat(), [snapshot, next, restart].concat()]
}

/// Inputs of the target `mesh`, for each of its five pairs of roles.
fn meshes() -> Vec<Vec<u8>> {
    let with_roles = |roles: u8| {
        // With the second pair, the neighbour is a publisher, and can send only its own origin.
        let steps = if roles == 1 { mesh_steps(1, OriginHandle(0)) } else { mesh_steps(2, OriginHandle(1)) };
        steps.into_iter().map(move |steps| [vec![roles], steps].concat())
    };
    (0..5).flat_map(with_roles).collect()
}

/// Steps of the target `mesh`: an origin's state, heartbeats, requests and other messages. The first input has all messages
/// in one frame. The second has one frame for each message. The third is the second with a long silence at the end.
fn mesh_steps(peer: u8, handle: OriginHandle) -> Vec<Vec<u8>> {
    let origin = OriginId { peer: PeerId::from_bytes([peer; 32]), epoch: Epoch(1) };
    let version = Version(3);
    let chain = HeartbeatChain::new(&[7; 32], origin, 1);
    let roster = PeerRecord {
        agent: String::new(),
        addresses: vec!["192.0.2.1:4030".parse().expect("an address")],
        chain: chain.number(),
        anchor: chain.anchor(),
        beat_ms: 3000,
    };
    let mut changes = changes(3, 4);
    changes[0].key = EntryKey::new(PEER_RECORD_KEY).expect("a short key");
    changes[0].value = Some(roster.encode());
    let span = VersionRange { since: Version::ZERO, until: version, complete_at: version };
    let mine = Message::Graft { handle: OriginHandle(0), from: nothing() };
    let messages = [
        push(handle, origin, span, &changes),
        Message::Beat { handle, beat: chain.beat(1).expect("the chain has this heartbeat") },
        Message::AskBeat { handle, chain: 1, count: 1 },
        Message::Lost { handle, beat: chain.beat(1).expect("the chain has this heartbeat") },
        Message::Beat { handle, beat: chain.beat(9).expect("the chain has this heartbeat") },
        Message::Graft { handle, from: nothing() },
        Message::Want {
            handle,
            from: ResumePosition { epoch: Epoch(1), version: Version(1), removals_after: Version(2) },
        },
        Message::Prune { handle },
        Message::Name { handle, origin: OriginId { epoch: Epoch(2), ..origin }, version, silent_ms: 100 },
        Message::Have { handle, version: Version(9) },
        Message::Name { handle: OriginHandle(2), origin: OriginId { peer: ME, ..origin }, version, silent_ms: 0 },
        Message::Keep(false),
        Message::RollCall { id: 7 },
        Message::Digest([6; 16]),
        mine,
    ];
    let step = |halves: u8, frame: &[u8]| {
        let len = u16::try_from(frame.len()).expect("a short frame");
        [&[halves], &len.to_le_bytes()[..], frame].concat()
    };
    let frames: Vec<_> = messages.iter().map(|message| frame(std::slice::from_ref(message))).collect();
    let slow: Vec<u8> = frames.iter().flat_map(|frame| step(1, frame)).collect();
    let silence: Vec<u8> = [4, 20, 60, 200].iter().flat_map(|halves| step(*halves, &[])).collect();
    vec![step(0, &frames.concat()), slow.clone(), [slow, silence].concat()]
}

/// The local peer in the target `mesh`.
const ME: PeerId = PeerId::from_bytes([0; 32]);

fn nothing() -> ResumePosition {
    ResumePosition { epoch: Epoch(0), version: Version::ZERO, removals_after: Version::ZERO }
}

/// A push with the hash of the state that the changes lead to, and with the signature that the target accepts.
fn push(handle: OriginHandle, origin: OriginId, span: VersionRange, changes: &[EntryChange]) -> Message {
    let mut replica = Replica::new(ME, ReplicaLimits::default());
    let interval = Interval::new(origin, span, changes.to_vec()).expect("the changes are in order");
    replica.try_apply(&interval).expect("a snapshot leaves no gap");
    let state = replica.origin(origin.peer).expect("the origin was just applied").state_hash();
    let head = SignedStateHash { version: span.complete_at, state, signature: [0; SIGNATURE_BYTES] };
    Message::Push { handle, head, span, payload: encode_payload(changes) }
}

/// Inputs of the target `fact`: a key with a value, and edits of the sample facts that the target has. Some of these edits are
/// empty.
fn facts() -> Vec<Vec<u8>> {
    let host = b"host\n\xa1\x64host\xa1\x64name\x61a".to_vec();
    let own = (0..10).map(|number| vec![0, number]);
    own.chain([host, vec![0, 1, 5, 0, b'x']]).collect()
}

/// Changes of up to four keys. Every third change is a removal.
fn changes(count: u8, value_bytes: usize) -> Vec<EntryChange> {
    let change = |number: u8| EntryChange {
        version: Version(u64::from(number) + 1),
        key: EntryKey::new(&[b'k', number % 4]).expect("a short key"),
        value: (number % 3 < 2).then(|| Bytes::from(vec![b'v'; value_bytes])),
    };
    (0..count).map(change).collect()
}
