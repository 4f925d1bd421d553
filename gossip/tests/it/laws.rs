//! The join of replicas is associative, commutative and idempotent.

use gossip::{Replica, ReplicaLimits, ReplicaResponse, Version};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::replica_cluster::{ReplicaCluster, peer_id, state, steps};

const WRITERS: usize = 3;

/// The intervals that a peer receives: first all sent intervals up to the first index, in order, and then the intervals at
/// the other indexes. Afterwards, the peer drops the tombstones of its oldest versions. The last field is the percentage
/// of versions that count as oldest.
type DeliveryOrder = (Index, Vec<Index>, u64);

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn joins_in_any_order_and_number_give_the_same_state(
        steps in steps(WRITERS, 60),
        heard in prop::array::uniform3((
            any::<Index>(),
            prop::collection::vec(any::<Index>(), 0..8),
            0..=100u64,
        )),
    ) {
        let world = ReplicaCluster::run(&steps, WRITERS);
        let [a, b, c] = &heard.map(|heard| listener(&world, &heard));

        prop_assert_eq!(state(&join(a, b)), state(&join(b, a)), "commutative");
        prop_assert_eq!(state(&join(&join(a, b), c)), state(&join(a, &join(b, c))), "associative");
        prop_assert_eq!(state(&join(a, a)), state(a), "idempotent");
        let all = join(&join(a, b), c);
        prop_assert_eq!(state(&join(&all, b)), state(&all), "contains what it was joined with");
    }
}

/// The join of two replicas: `left` after it has received everything that `right` can send.
fn join(left: &Replica, right: &Replica) -> Replica {
    let mut joined = left.clone();
    for origin in right.origins() {
        let position = joined.position(origin.id().peer);
        if let ReplicaResponse::Interval(interval) = right.respond(&position, usize::MAX) {
            joined.apply(&interval).unwrap();
        }
    }
    joined
}

/// The replica of a peer that has received these intervals. The peer is not one of the writers, because a peer does not
/// accept its own origin from others.
fn listener(world: &ReplicaCluster, (first, others, percent): &DeliveryOrder) -> Replica {
    let mut replica = Replica::new(peer_id(WRITERS), ReplicaLimits::default());
    if world.sent.is_empty() {
        return replica;
    }
    let in_order = &world.sent[..=first.index(world.sent.len())];
    for interval in in_order.iter().chain(others.iter().map(|other| other.get(&world.sent))) {
        let _gap_or_not = replica.apply(interval);
    }
    for peer in (0..WRITERS).map(peer_id) {
        let version = replica.position(peer).version;
        replica.collect(peer, Version(version.0 * percent / 100));
    }
    replica
}
