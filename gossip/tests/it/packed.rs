//! A packed replica behaves exactly like a plain one, also for intervals that no honest origin sends.

use bytes::Bytes;
use gossip::{
    EntryChange, EntryKey, Epoch, Interval, OriginId, OriginPosition, OriginState, PeerId, Replica, ReplicaLimits,
    StateHash, VALUE_BYTES_MAX, Version, VersionRange, wire,
};
use proptest::prelude::*;

const READER: PeerId = PeerId::from_bytes([0; 32]);
const WRITER: PeerId = PeerId::from_bytes([1; 32]);
const KEYS: u32 = 24;

/// The number of a key, and its value.
type Write = (u32, Option<Bytes>);

#[derive(Debug, Clone)]
enum Step {
    /// An interval arrives. It may contain a key twice.
    Receive { start: Start, writes: Vec<Write>, is_signed_correctly: bool },
    /// The tombstones are collected, except those of this number of newest versions.
    Collect(u64),
}

#[derive(Debug, Clone, Copy)]
enum Start {
    /// The writes follow the held version.
    Next,
    /// The interval repeats this number of held versions before the writes.
    Repeating(u64),
    /// The writes start this number of versions too early. So they can contradict the held ones.
    Overlapping(u64),
    /// The interval is a snapshot of the next run.
    Restart,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    // The long values fill several blocks.
    let length = prop_oneof![40 => 0..3usize, 8 => 0..2000usize, 1 => Just(VALUE_BYTES_MAX)];
    let value = prop::option::weighted(0.7, length.prop_map(|length| Bytes::from(vec![b'v'; length])));
    let start = prop_oneof![
        20 => Just(Start::Next),
        3 => (1..40u64).prop_map(Start::Repeating),
        5 => (1..8u64).prop_map(Start::Overlapping),
        1 => Just(Start::Restart),
    ];
    let receive = (start, prop::collection::vec((0..KEYS, value), 0..12), prop::bool::weighted(0.9))
        .prop_map(|(start, writes, is_signed_correctly)| Step::Receive { start, writes, is_signed_correctly });
    prop::collection::vec(prop_oneof![6 => receive, 1 => (0..20u64).prop_map(Step::Collect)], 1..40)
}

fn limits() -> impl Strategy<Value = ReplicaLimits> {
    (10..30usize, 0..12usize, prop_oneof![Just(8_000), Just(2_000_000)]).prop_map(|(entries, tombstones, bytes)| {
        ReplicaLimits {
            entries_per_origin_max: entries,
            tombstones_per_origin_max: tombstones,
            bytes_per_origin_max: bytes,
            ..ReplicaLimits::default()
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_packed_and_a_plain_replica_give_the_same_results(steps in steps(), limits in limits()) {
        let mut plain = Replica::new(READER, limits);
        let mut packed = Replica::packed(READER, limits);
        // This replica computes the hashes that the writer signs.
        let mut unlimited = Replica::new(READER, ReplicaLimits::default());
        for step in steps {
            match step {
                Step::Receive { start, writes, is_signed_correctly } => {
                    let interval = interval(&plain, start, writes);
                    let mut signer = unlimited.clone();
                    let is_valid = signer.try_apply(&interval).is_ok() && is_signed_correctly;
                    let state = signer.origin(WRITER).filter(|_| is_valid);
                    let signed = state.map_or(StateHash::from_bytes([0; 32]), OriginState::state_hash);

                    prop_assert_eq!(packed.differences(&interval), plain.differences(&interval));
                    let want = plain.apply_signed(&interval, &signed);
                    prop_assert_eq!(&packed.apply_signed(&interval, &signed), &want);
                    if want.is_ok() {
                        unlimited = signer;
                    }
                }
                Step::Collect(kept) => {
                    let up_to = Version(plain.position(WRITER).version.0.saturating_sub(kept));
                    plain.collect(WRITER, up_to);
                    packed.collect(WRITER, up_to);
                }
            }
            assert_same(&packed, &plain);
        }
    }
}

#[test]
fn a_packed_origin_can_be_larger_than_a_payload() {
    let limits = ReplicaLimits::default();
    let mut plain = Replica::new(READER, limits);
    let mut packed = Replica::packed(READER, limits);
    let value = Bytes::from(vec![b'v'; wire::PAYLOAD_BYTES_MAX / 100]);
    // One large interval, then many that are each small enough for a merge.
    for keys in std::iter::once(0..150).chain((15..40).map(|step| step * 10..step * 10 + 10)) {
        let interval = interval(&plain, Start::Next, keys.map(|key| (key, Some(value.clone()))).collect());
        assert_eq!(packed.try_apply(&interval), plain.try_apply(&interval));
    }
    assert_eq!(packed.footprint(WRITER).entries, 400);
    assert_same(&packed, &plain);
}

fn key(number: u32) -> EntryKey {
    EntryKey::try_from(format!("key {number}").as_str()).unwrap()
}

/// The interval that brings `writes` to the replica. It ends with one version that has no change.
fn interval(replica: &Replica, start: Start, writes: Vec<Write>) -> Interval {
    let OriginPosition { origin, version: Version(held), .. } = replica.position(WRITER);
    let epoch = origin.epoch.0.max(1);
    let (epoch, since, writes_after) = match start {
        Start::Next => (epoch, held, held),
        Start::Repeating(versions) => (epoch, held.saturating_sub(versions), held),
        Start::Overlapping(versions) => (epoch, held.saturating_sub(versions), held.saturating_sub(versions)),
        Start::Restart => (epoch + 1, 0, 0),
    };
    let span = VersionRange::whole(Version(since), Version(writes_after + writes.len() as u64 + 1));
    let mut changes = replica.entries(WRITER);
    changes.retain(|change| since < change.version.0 && change.version.0 <= writes_after);
    for ((number, value), version) in writes.into_iter().zip(writes_after + 1..) {
        changes.push(EntryChange { version: Version(version), key: key(number), value });
    }
    Interval::new(OriginId { peer: WRITER, epoch: Epoch(epoch) }, span, changes).unwrap()
}

/// Compares everything that a caller can read.
fn assert_same(packed: &Replica, plain: &Replica) {
    let sizes = |replica: &Replica| (replica.digest(), replica.bytes(), replica.footprint(WRITER));
    assert_eq!(sizes(packed), sizes(plain));
    assert_eq!(packed.entries(WRITER), plain.entries(WRITER));
    for key in (0..KEYS).map(key) {
        assert_eq!(packed.entry(WRITER, key.as_bytes()), plain.entry(WRITER, key.as_bytes()), "{key}");
    }
    let OriginPosition { origin, version, .. } = plain.position(WRITER);
    for behind in [0, 1, 2, 5, 13, 34, u64::MAX] {
        let position = OriginPosition::at(origin, Version(version.0.saturating_sub(behind)));
        for budget_bytes in [100, usize::MAX] {
            assert_eq!(packed.respond(&position, budget_bytes), plain.respond(&position, budget_bytes), "{position:?}");
        }
    }
    let state = |state: &OriginState| (state.state_hash(), state.gc_version(), state.tombstones(), state.footprint());
    assert_eq!(packed.origin(WRITER).map(state), plain.origin(WRITER).map(state));
}
