//! Applies any intervals to a replica, with right and wrong state hashes. The replica must accept only intervals that lead
//! to the signed state. It must also count its own entries and bytes correctly.
//!
//! An input is a list of steps. Each step has six bytes and a payload. The payload is not compressed, and lacks the
//! first byte, which states the compression. The six bytes are:
//!
//! - the epoch
//! - `since`
//! - the number of versions from `since` to `until`
//! - the number of versions from `until` to `complete_at`
//! - the version up to which tombstones are dropped after this step
//! - the length of the payload
#![no_main]

use gossip::wire::decode_payload;
use gossip::{
    ApplyError, ApplyOutcome, Epoch, Interval, OriginId, OriginPosition, OriginState, PeerId, Replica, ReplicaLimits,
    ReplicaResponse, StateHash, Version, VersionRange,
};
use libfuzzer_sys::fuzz_target;

const LOCAL: PeerId = PeerId::from_bytes([0; 32]);
const PEER: PeerId = PeerId::from_bytes([1; 32]);
const STEP_BYTES: usize = 6;

/// Small limits, so that the fuzzer reaches them.
const LIMITS: ReplicaLimits = ReplicaLimits {
    origins_max: 1,
    entries_per_origin_max: 8,
    tombstones_per_origin_max: 4,
    bytes_per_origin_max: 4096,
    bytes_max: 4096,
};

fuzz_target!(|input: &[u8]| {
    let mut replica = Replica::new(LOCAL, LIMITS);
    let mut rest = input;
    while let Some((&[epoch, since, changes, left_out, besides, len], more)) = rest.split_first_chunk::<STEP_BYTES>() {
        let (payload, more) = more.split_at(more.len().min(len.into()));
        rest = more;
        let span = span(since, changes, left_out);
        let origin = OriginId { peer: PEER, epoch: Epoch(epoch.into()) };
        let payload = [&[0], payload].concat();
        let Ok(interval) = decode_payload(&payload)
            .map_err(drop)
            .and_then(|changes| Interval::new(origin, span, changes).map_err(drop))
        else {
            continue;
        };
        check_forged(&mut replica, &interval);
        check_signed(&mut replica, &interval);
        replica.collect(PEER, Version(besides.into()));
        check_sums(&replica);
        check_response(&replica);
    }
});

fn span(since: u8, changes: u8, left_out: u8) -> VersionRange {
    let since = Version(since.into());
    let until = Version(since.0 + u64::from(changes));
    VersionRange { since, until, complete_at: Version(until.0 + u64::from(left_out)) }
}

/// A wrong state hash must change nothing.
fn check_forged(replica: &mut Replica, interval: &Interval) {
    let before = state(replica);
    let got = replica.apply_signed(interval, &StateHash::from_bytes([0; 32]));
    assert!(matches!(got, Ok(ApplyOutcome::Known) | Err(_)));
    assert_eq!(state(replica), before);
}

/// With the right state hash, `apply_signed` must do the same as `apply`.
fn check_signed(replica: &mut Replica, interval: &Interval) {
    let before = state(replica);
    let mut trusting = replica.clone();
    let want = trusting.try_apply(interval);
    let signed = trusting.origin(PEER).map_or(StateHash::from_bytes([0; 32]), OriginState::state_hash);
    match (&want, replica.apply_signed(interval, &signed)) {
        // A signed snapshot is checked only by its hash, so it may contradict the held state.
        (Err(ApplyError::Equivocation { .. }), Ok(ApplyOutcome::Known)) => assert!(interval.is_snapshot()),
        // If `apply` refuses an interval, the right state hash is unknown. So `apply_signed` may fail with another
        // error.
        (Err(want), Err(got)) => {
            let is_similar = matches!(got, ApplyError::StateHash { .. } | ApplyError::Limit(_));
            assert!(is_similar || got == *want, "{got:?} instead of {want:?}");
        }
        (want, got) => assert_eq!(got, *want),
    }
    assert_eq!(state(replica), state(&trusting));
    match want {
        Ok(ApplyOutcome::Changed(_) | ApplyOutcome::Replaced) => {
            let want = (interval.origin(), interval.span().until, signed);
            assert_eq!(state(replica), Some(want));
        }
        Ok(ApplyOutcome::Known) | Err(_) => assert_eq!(state(replica), before),
    }
    assert!(!matches!(
        want,
        Err(ApplyError::StateHash { .. } | ApplyError::LocalPeer(_) | ApplyError::WrongOrigin { .. })
    ));
}

fn check_sums(replica: &Replica) {
    let Some(origin) = replica.origin(PEER) else {
        return assert_eq!(replica.bytes(), 0);
    };
    assert_eq!(replica.bytes(), origin.footprint().bytes);
    assert_eq!(origin.footprint().entries, origin.iter().count());
    assert!(origin.footprint().entries <= LIMITS.entries_per_origin_max);
    assert!(origin.tombstones() <= LIMITS.tombstones_per_origin_max);
    assert!(origin.gc_version() <= origin.version());
    assert!(replica.bytes() <= LIMITS.bytes_max);
}

/// An empty replica that asks for everything must get the same state.
fn check_response(replica: &Replica) {
    let mut other = Replica::new(LOCAL, LIMITS);
    if let ReplicaResponse::Interval(interval) = replica.respond(&OriginPosition::nothing(PEER), usize::MAX) {
        let signed = replica.origin(PEER).map(OriginState::state_hash).expect("only known peers have an interval");
        assert_eq!(other.apply_signed(&interval, &signed), Ok(ApplyOutcome::Replaced));
    }
    assert_eq!(state(&other), state(replica));
}

fn state(replica: &Replica) -> Option<(OriginId, Version, StateHash)> {
    replica.origin(PEER).map(|origin| (origin.id(), origin.version(), origin.state_hash()))
}
