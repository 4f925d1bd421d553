//! Tests of which intervals a replica accepts or refuses, and how it answers requests.

use bytes::Bytes;
use gossip::{
    ApplyError, ApplyOutcome, EntryChange, EntryKey, Epoch, Interval, LimitError, OriginId, OriginPosition, PeerId,
    Replica, ReplicaLimits, ReplicaResponse, Version, VersionRange,
};

const LOCAL: PeerId = PeerId::from_bytes([0; 32]);
const A: PeerId = PeerId::from_bytes([1; 32]);
const B: PeerId = PeerId::from_bytes([2; 32]);

#[test]
fn apply_accepts_only_intervals_without_a_gap() {
    // Columns: epoch and version that the replica holds; epoch, `since` and `until` of the interval; the result.
    let cases = [
        ((1, 4), (1, 4, 6), "changed 5 6"), // next in line
        ((1, 5), (1, 4, 6), "changed 6"),   // overlaps the held versions
        ((1, 6), (1, 4, 6), "known"),       // already known
        ((1, 9), (1, 4, 6), "known"),
        ((1, 3), (1, 4, 6), "gap at 1/3"), // version 4 is missing
        ((0, 0), (1, 4, 6), "gap at 0/0"), // the replica is empty
        ((0, 0), (1, 0, 6), "replaced"),
        ((1, 3), (1, 0, 6), "replaced"), // a snapshot of the same run
        ((1, 6), (1, 0, 6), "known"),
        ((1, 9), (2, 0, 1), "replaced"),   // a restart
        ((1, 4), (2, 4, 6), "gap at 1/4"), // versions of different runs cannot be compared
        ((2, 1), (1, 0, 9), "known"),      // an older run
        ((2, 1), (1, 1, 9), "known"),
    ];
    for ((epoch, version), (its_epoch, since, until), want) in cases {
        let mut replica = replica_at(epoch, version);
        let interval = interval(A, its_epoch, since, until);
        let got = match replica.try_apply(&interval) {
            Ok(ApplyOutcome::Known) => "known".to_owned(),
            Ok(ApplyOutcome::Replaced) => "replaced".to_owned(),
            Ok(ApplyOutcome::Changed(changes)) => {
                changes.iter().fold("changed".to_owned(), |text, change| format!("{text} {}", change.version))
            }
            Err(ApplyError::Gap { from, .. }) => {
                format!("gap at {}/{}", from.origin.epoch, from.version)
            }
            Err(error) => error.to_string(),
        };
        assert_eq!(got, want, "at {epoch}/{version}, interval {its_epoch} ({since}, {until}]");
    }
}

#[test]
fn a_response_begins_at_the_position_of_the_asking_peer() {
    // The replica holds A at epoch 2, version 9. Versions 3 and 6 are removals. Tombstones up to version 4 are dropped.
    let mut replica = Replica::new(LOCAL, ReplicaLimits::default());
    let first = interval(A, 2, 0, 2);
    let mut changes = interval(A, 2, 2, 9).into_changes();
    changes[0] = removal(3, "key 1");
    changes[3] = removal(6, "key 2");
    replica.try_apply(&first).unwrap();
    replica.try_apply(&Interval::new(first.origin(), whole(2, 9), changes).unwrap()).unwrap();
    replica.collect(A, Version(4));

    // Columns: epoch, version and `removals_after` of the asking peer; the budget in bytes; the response.
    let all = usize::MAX;
    let cases = [
        ((2, 9, 9), all, "up to date"),
        ((2, 10, 10), all, "behind"),
        ((3, 1, 1), all, "behind"),
        ((2, 7, 7), all, "(7, 9] of 9: 8 9"),
        ((2, 5, 5), all, "(5, 9] of 9: 6 7 8 9"),
        ((2, 3, 3), all, "(3, 9] of 9: 4 5 6 7 8 9"),
        ((2, 2, 2), all, "(0, 9] of 9: 4 5 7 8 9"), // a snapshot, because the tombstone of version 3 is dropped
        ((2, 2, 9), all, "(2, 9] of 9: 4 5 6 7 8 9"), // the asking peer has a part of a snapshot
        ((2, 2, 2), 1, "(0, 4] of 9: 4"),           // a response has at least one change
        ((2, 5, 5), 60, "(5, 7] of 9: 6 7"),
        ((1, 8, 8), all, "(0, 9] of 9: 4 5 7 8 9"), // an older run
        ((0, 0, 0), all, "(0, 9] of 9: 4 5 7 8 9"), // holds nothing
    ];
    for ((epoch, version, removals_after), budget_bytes, want) in cases {
        let mut position = OriginPosition::at(origin(A, epoch), Version(version));
        position.removals_after = Version(removals_after);
        assert_eq!(text(&replica.respond(&position, budget_bytes)), want, "{position:?}");
    }
    assert_eq!(text(&replica.respond(&OriginPosition::nothing(B), all)), "up to date");
    assert_eq!(text(&replica.respond(&OriginPosition::at(origin(B, 1), Version(1)), all)), "behind");
}

#[test]
fn another_value_under_a_known_version_is_reported_and_not_applied() {
    // The replica holds versions 1 to 6. Each interval `(since, until]` has another value at version 5.
    for (since, until) in [(4, 6), (4, 9), (0, 6), (0, 9)] {
        let mut replica = replica_at(1, 6);
        let mut changes = interval(A, 1, since, until).into_changes();
        let lie = changes.iter_mut().find(|change| change.version == Version(5)).unwrap();
        lie.value = Some("another".into());
        let key = lie.key.clone();
        let interval = Interval::new(origin(A, 1), whole(since, until), changes).unwrap();
        let want = ApplyError::Equivocation { origin: origin(A, 1), version: Version(5), key };
        assert_eq!(replica.try_apply(&interval), Err(want), "({since}, {until}]");
        assert_eq!(replica.position(A).version, Version(6));
        assert_eq!(replica.origin(A).unwrap().get(b"key 5").unwrap(), b"value");
    }
}

#[test]
fn a_newer_signed_snapshot_replaces_a_state_with_another_value() {
    let snapshot = |until| {
        let mut changes = interval(A, 1, 0, until).into_changes();
        changes[4].value = Some("another".into());
        Interval::new(origin(A, 1), whole(0, until), changes).unwrap()
    };
    let state = |snapshot: &Interval| {
        let mut other = Replica::new(LOCAL, ReplicaLimits::default());
        other.try_apply(snapshot).unwrap();
        other.origin(A).unwrap().state_hash()
    };
    let mut replica = replica_at(1, 6);
    let value = |replica: &Replica| replica.entry(A, b"key 5").unwrap();
    assert_eq!(replica.apply_signed(&snapshot(6), &state(&snapshot(6))), Ok(ApplyOutcome::Known));
    let newer = snapshot(9);
    let other_state = replica.apply_signed(&newer, &state(&snapshot(8)));
    assert!(matches!(other_state, Err(ApplyError::StateHash { .. })), "{other_state:?}");
    assert_eq!(value(&replica), "value");
    assert_eq!(replica.apply_signed(&newer, &state(&newer)), Ok(ApplyOutcome::Replaced));
    assert_eq!(value(&replica), "another");
}

#[test]
fn the_origin_of_the_local_peer_is_written_only_locally() {
    let mut replica = Replica::new(LOCAL, ReplicaLimits::default());
    let own = interval(LOCAL, 1, 0, 3);
    assert_eq!(replica.try_apply(&own), Err(ApplyError::LocalPeer(own.origin())));
    assert_eq!(replica.record(&own), Ok(ApplyOutcome::Replaced));

    let other = interval(A, 1, 0, 3);
    let want = ApplyError::WrongOrigin { got: other.origin(), want: LOCAL };
    assert_eq!(replica.record(&other), Err(want));

    let newer = interval(A, 1, 0, 5);
    replica.try_apply(&newer).unwrap();
    let mut theirs = replica.clone();
    theirs.forget(A);
    theirs.forget(LOCAL);
    let difference = theirs.difference(&replica.digest());
    assert_eq!(difference.behind, [OriginPosition::nothing(A)], "a replica never asks for its own origin");
}

#[test]
fn a_cut_interval_is_refused() {
    let mut replica = replica_at(1, 4);
    let span = VersionRange { since: Version(4), until: Version(6), complete_at: Version(9) };
    let cut = Interval::new(origin(A, 1), span, interval(A, 1, 4, 6).into_changes()).unwrap();
    let want = ApplyError::Incomplete { origin: origin(A, 1), until: Version(6), complete_at: Version(9) };
    assert_eq!(replica.try_apply(&cut), Err(want));
    assert_eq!(replica.position(A).version, Version(4));
}

#[test]
fn an_interval_that_exceeds_a_limit_is_refused_and_changes_nothing() {
    let one = replica_at(1, 1).bytes();
    let limits = ReplicaLimits {
        origins_max: 2,
        entries_per_origin_max: 4,
        tombstones_per_origin_max: 2,
        bytes_per_origin_max: 4 * one + 40,
        bytes_max: 6 * one,
    };
    let big = |bytes| changed(A, 4, "key 1", &"x".repeat(bytes));
    let entries = LimitError::Entries { peer: A, entries: 5, max: 4 };
    let origin_bytes = LimitError::OriginBytes { peer: A, bytes: 4 * one + 45, max: 4 * one + 40 };
    let replica_bytes = LimitError::ReplicaBytes { peer: B, bytes: 7 * one, max: 6 * one };
    let origins = LimitError::Origins { peer: PeerId::from_bytes([3; 32]), max: 2 };
    let cases = [
        (interval(A, 1, 4, 5), Err(entries)),
        (interval(A, 1, 0, 5), Err(entries)), // as a snapshot
        (interval(A, 2, 0, 5), Err(entries)), // after a restart
        (big(50), Err(origin_bytes)),
        (big(45), Ok(())), // replaces a value of 5 bytes
        (changed(A, 4, "key 4", "other"), Ok(())),
        (interval(B, 1, 0, 2), Ok(())),
        (interval(B, 1, 0, 3), Err(replica_bytes)),
        (interval(B, 1, 1, 3), Err(replica_bytes)),
        (interval(PeerId::from_bytes([3; 32]), 1, 0, 1), Err(origins)),
    ];
    for (interval, want) in cases {
        let mut replica = Replica::new(LOCAL, limits);
        replica.try_apply(&crate::replica::interval(A, 1, 0, 4)).unwrap();
        replica.try_apply(&crate::replica::interval(B, 1, 0, 1)).unwrap();
        let before = crate::replica_cluster::state(&replica);
        let got = replica.try_apply(&interval).map(|_| ());
        assert_eq!(got, want.map_err(ApplyError::Limit), "{:?}", interval.span());
        assert_eq!(crate::replica_cluster::state(&replica) == before, want.is_err(), "{:?}", interval.span());
    }
}

#[test]
fn tombstones_beyond_the_limit_are_collected_oldest_first() {
    let limits = ReplicaLimits { tombstones_per_origin_max: 2, ..ReplicaLimits::default() };
    let mut replica = Replica::new(LOCAL, limits);
    replica.try_apply(&interval(A, 1, 0, 5)).unwrap();
    let removals = (1..=4).map(|key| removal(5 + key, &format!("key {key}"))).collect();
    replica.try_apply(&Interval::new(origin(A, 1), whole(5, 9), removals).unwrap()).unwrap();

    let held = replica.origin(A).unwrap();
    assert_eq!((held.tombstones(), held.gc_version()), (2, Version(7)));
    assert_eq!(held.iter().count(), 1);
}

#[test]
fn a_snapshot_leaves_no_tombstones() {
    let mut changes = interval(A, 1, 0, 4).into_changes();
    changes.push(removal(5, "key 2")); // possible if the parts come from different senders
    let snapshot = Interval::new(origin(A, 1), whole(0, 5), changes).unwrap();
    let mut replica = replica_at(0, 0);
    assert_eq!(replica.try_apply(&snapshot), Ok(ApplyOutcome::Replaced));

    let held = replica.origin(A).unwrap();
    assert_eq!((held.tombstones(), held.gc_version()), (0, Version(5)));
    let keys: Vec<_> = held.iter().map(|(key, ..)| key.escape_ascii().to_string()).collect();
    assert_eq!(keys, ["key 1", "key 3", "key 4"]);
}

#[test]
fn nothing_is_held_of_a_forgotten_peer() {
    let mut replica = replica_at(1, 4);
    assert!(replica.forget(A));
    assert!(!replica.forget(A));
    assert_eq!((replica.bytes(), replica.origins().len()), (0, 0));
}

/// A replica with versions 1 to `version` of one run of A. With version 0 it is empty.
fn replica_at(epoch: u64, version: u64) -> Replica {
    let mut replica = Replica::new(LOCAL, ReplicaLimits::default());
    if version > 0 {
        replica.try_apply(&interval(A, epoch, 0, version)).unwrap();
    }
    replica
}

/// An interval in which each version writes the same value to a new key.
fn interval(peer: PeerId, epoch: u64, since: u64, until: u64) -> Interval {
    let changes = (since + 1..=until).map(|version| EntryChange {
        version: Version(version),
        key: key(&format!("key {version}")),
        value: Some("value".into()),
    });
    Interval::new(origin(peer, epoch), whole(since, until), changes.collect()).unwrap()
}

/// An interval with one write, at version `since + 1`.
fn changed(peer: PeerId, since: u64, key_text: &str, value: &str) -> Interval {
    let version = Version(since + 1);
    let value = Some(Bytes::from(value.to_owned()));
    let change = EntryChange { version, key: key(key_text), value };
    Interval::new(origin(peer, 1), whole(since, since + 1), vec![change]).unwrap()
}

fn removal(version: u64, key_text: &str) -> EntryChange {
    EntryChange { version: Version(version), key: key(key_text), value: None }
}

fn key(text: &str) -> EntryKey {
    EntryKey::try_from(text).unwrap()
}

fn origin(peer: PeerId, epoch: u64) -> OriginId {
    OriginId { peer, epoch: Epoch(epoch) }
}

fn whole(since: u64, until: u64) -> VersionRange {
    VersionRange::whole(Version(since), Version(until))
}

fn text(response: &ReplicaResponse) -> String {
    let interval = match response {
        ReplicaResponse::UpToDate => return "up to date".to_owned(),
        ReplicaResponse::Behind => return "behind".to_owned(),
        ReplicaResponse::Interval(interval) => interval,
    };
    let VersionRange { since, until, complete_at } = interval.span();
    let text = format!("({since}, {until}] of {complete_at}:");
    let changes = interval.changes().iter();
    changes.fold(text, |text, change| format!("{text} {}", change.version))
}
