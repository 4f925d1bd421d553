//! The replica is a CRDT: its merge obeys the laws of a join, and gives the same entries as a map of plain registers.

use std::collections::BTreeMap;

use bytes::Bytes;
use crdts::{CmRDT, CvRDT, LWWReg};
use gossip::{
    ApplyError, EntryChange, EntryKey, Epoch, Interval, OriginId, PeerId, Replica, ReplicaLimits, Version, VersionRange,
};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::replica_cluster::{ReplicaCluster, peer_id, state, steps};

const WRITERS: usize = 3;

/// A peer that receives some of the sent intervals.
#[derive(Debug, Clone)]
struct Listener {
    /// For each writer, the number of its intervals that arrive in order.
    in_order: [Index; WRITERS],
    /// The intervals that arrive afterwards. Some are known, and some would leave a gap.
    others: Vec<Index>,
    /// In the end, the peer drops the tombstones in this percentage of the versions.
    collected_percent: u64,
    is_packed: bool,
    /// The peer can be one of the writers.
    local: usize,
}

fn listeners() -> impl Strategy<Value = [Listener; 3]> {
    let others = prop::collection::vec(any::<Index>(), 0..8);
    prop::array::uniform3((any::<[Index; WRITERS]>(), others, 0..=100u64, any::<bool>(), 0..=WRITERS).prop_map(
        |(in_order, others, collected_percent, is_packed, local)| Listener {
            in_order,
            others,
            collected_percent,
            is_packed,
            local,
        },
    ))
}

impl Listener {
    /// The replica of this peer, and a model with the same writes.
    fn receive(&self, sent: &[Interval]) -> (Replica, Model) {
        let create = if self.is_packed { Replica::packed } else { Replica::new };
        // The traits must ignore these limits.
        let limits = ReplicaLimits { origins_max: 1, entries_per_origin_max: 1, ..ReplicaLimits::default() };
        let mut replica = create(peer_id(self.local), limits);
        let mut model = Model::default();
        for (writer, count) in self.in_order.iter().enumerate() {
            let own: Vec<_> = sent.iter().filter(|interval| interval.origin().peer == peer_id(writer)).collect();
            for interval in &own[..count.index(own.len() + 1)] {
                assert_eq!(replica.validate_op(interval), Ok(()));
                replica.apply((*interval).clone());
                model.write(interval);
            }
        }
        for interval in self.others.iter().filter(|_| !sent.is_empty()).map(|other| other.get(sent)) {
            let before = state(&replica);
            let validation = replica.validate_op(interval);
            replica.apply(interval.clone());
            if model.has_gap_before(interval) {
                assert!(matches!(validation, Err(ApplyError::Gap { .. })), "{validation:?}");
                assert_eq!(state(&replica), before);
            } else {
                assert_eq!(validation, Ok(()));
                // A snapshot has no tombstones, so the model gets the writes from which it was made.
                let origin = interval.origin();
                let until = interval.span().until;
                sent.iter()
                    .filter(|interval| interval.origin() == origin && interval.span().until <= until)
                    .for_each(|interval| model.write(interval));
            }
        }
        for peer in (0..WRITERS).map(peer_id) {
            replica.collect(peer, Version(replica.position(peer).version.0 * self.collected_percent / 100));
        }
        (replica, model)
    }
}

/// One last-writer-wins register for each key of each peer. The model has no snapshots, and keeps all tombstones.
#[derive(Debug, Default)]
struct Model(BTreeMap<(PeerId, EntryKey), Register>);

/// `None` is a tombstone.
type Register = LWWReg<Option<Bytes>, (Epoch, Version)>;

/// The live entries of all peers.
type Entries = BTreeMap<(PeerId, EntryKey), Bytes>;

impl Model {
    fn write(&mut self, interval: &Interval) {
        let OriginId { peer, epoch } = interval.origin();
        for EntryChange { version, key, value } in interval.changes().iter().cloned() {
            self.0.entry((peer, key)).or_default().apply(LWWReg { val: value, marker: (epoch, version) });
        }
    }

    fn merge(&mut self, other: Model) {
        other.0.into_iter().for_each(|(key, register)| self.0.entry(key).or_default().merge(register));
    }

    fn newest_write(&self, peer: PeerId) -> (Epoch, Version) {
        self.0.iter().filter(|((of, _), _)| *of == peer).map(|(_, register)| register.marker).max().unwrap_or_default()
    }

    fn has_gap_before(&self, interval: &Interval) -> bool {
        let OriginId { peer, epoch } = interval.origin();
        !interval.is_snapshot() && self.newest_write(peer) < (epoch, interval.span().since)
    }

    /// Only the newest run of a peer has live entries.
    fn entries(&self) -> Entries {
        let current = self.0.iter().filter(|((peer, _), register)| register.marker.0 == self.newest_write(*peer).0);
        current.filter_map(|(key, register)| Some((key.clone(), register.val.clone()?))).collect()
    }
}

fn entries(replica: &Replica) -> Entries {
    let of_peer = |peer| replica.entries(peer).into_iter().map(move |entry| ((peer, entry.key), entry.value.unwrap()));
    (0..WRITERS).map(peer_id).flat_map(of_peer).collect()
}

fn join(left: &Replica, right: &Replica) -> Replica {
    assert_eq!(left.validate_merge(right), Ok(()));
    let mut joined = left.clone();
    joined.merge(right.clone());
    joined
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn joins_in_any_order_and_number_give_the_same_state(steps in steps(WRITERS, 60), listeners in listeners()) {
        let world = ReplicaCluster::run(&steps, WRITERS);
        let [a, b, c] = &listeners.map(|listener| listener.receive(&world.sent).0);

        prop_assert_eq!(state(&join(a, b)), state(&join(b, a)), "commutative");
        prop_assert_eq!(state(&join(&join(a, b), c)), state(&join(a, &join(b, c))), "associative");
        prop_assert_eq!(state(&join(a, a)), state(a), "idempotent");
        let all = join(&join(a, b), c);
        prop_assert_eq!(state(&join(&all, b)), state(&all), "contains what it was joined with");
    }

    #[test]
    fn the_join_has_the_entries_of_a_map_of_registers(steps in steps(WRITERS, 60), listeners in listeners()) {
        let world = ReplicaCluster::run(&steps, WRITERS);
        let [(mut replica, mut model), others @ ..] = listeners.map(|listener| listener.receive(&world.sent));
        prop_assert_eq!(entries(&replica), model.entries());
        for (other_replica, other_model) in others {
            replica.merge(other_replica);
            model.merge(other_model);
            prop_assert_eq!(entries(&replica), model.entries());
        }
    }
}

#[test]
fn two_different_writes_with_one_version_fail_the_validation_of_a_merge() {
    let origin = OriginId { peer: peer_id(0), epoch: Epoch(1) };
    let version = Version(1);
    let key = |key| EntryKey::try_from(key).unwrap();
    let replica_with = |key, value: &'static str| {
        let mut replica = Replica::new(peer_id(1), ReplicaLimits::default());
        let changes = vec![EntryChange { version, key, value: Some(value.into()) }];
        replica.apply(Interval::new(origin, VersionRange::whole(Version::ZERO, version), changes).unwrap());
        replica
    };
    let ours = replica_with(key("a"), "1");
    let other_value = ours.validate_merge(&replica_with(key("a"), "2"));
    assert_eq!(other_value, Err(ApplyError::Equivocation { origin, version, key: key("a") }));
    assert_eq!(ours.validate_merge(&replica_with(key("b"), "1")), Err(ApplyError::StateHash { origin, version }));
}
