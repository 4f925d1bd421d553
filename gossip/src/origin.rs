//! The state of one origin: its entries, and the order in which they were written.

pub(crate) mod digest;
pub(crate) mod interval;
pub(crate) mod key;
pub(crate) mod limits;
pub(crate) mod local;
pub(crate) mod peer_id;
pub(crate) mod state_hash;
pub(crate) mod version;
mod write_log;

use bytes::BytesMut;
use crdts::{CvRDT, LWWReg};
use foldhash::HashMap;

use crate::origin::limits::{Footprint, ReplicaLimits};
use crate::origin::state_hash::EntryHash;
use crate::{EntryChange, EntryKey, Interval, OriginId, StateHash, Version, VersionRange};

use write_log::{CurrentWrite, WriteLog};

/// Estimated bytes that a change takes in a message besides its key and value: version and lengths.
const CHANGE_OVERHEAD_BYTES: usize = 16;

/// An interval copies its keys and values into buffers of this size, so that it needs few allocations.
const BUFFER_BYTES: usize = 4096;

/// The entries of one run of one peer. Each key has a last-writer-wins register, ordered by version. The value `None`
/// is a tombstone.
///
/// Invariant: the live entries are exactly those that the origin had at `version`. So the same version means the same
/// live entries on every peer.
#[derive(Debug, Clone)]
pub struct OriginState {
    id: OriginId,
    log: WriteLog,
    version: Version,
    gc_version: Version,
}

/// Changes with the hashes of their entries, so that each hash is computed only once.
pub(crate) struct HashedChanges<'a> {
    changes: &'a [EntryChange],
    hashes: Vec<Option<EntryHash>>,
}

impl<'a> HashedChanges<'a> {
    pub(crate) fn new(changes: &'a [EntryChange]) -> HashedChanges<'a> {
        HashedChanges { changes, hashes: EntryHash::of_each(changes) }
    }

    pub(crate) fn changes(&self) -> &'a [EntryChange] {
        self.changes
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'a EntryChange, Option<EntryHash>)> {
        self.changes.iter().zip(self.hashes.iter().copied())
    }
}

impl OriginState {
    fn empty(id: OriginId) -> OriginState {
        OriginState { id, log: WriteLog::default(), version: Version::ZERO, gc_version: Version::ZERO }
    }

    /// Creates the state that a complete snapshot describes.
    pub(crate) fn from_snapshot(snapshot: &Interval) -> OriginState {
        let mut origin = OriginState::empty(snapshot.origin());
        origin.write(&HashedChanges::new(snapshot.changes()), snapshot.span().until);
        origin.forget_removals();
        origin
    }

    /// Creates the state at `version` from its live entries and tombstones, oldest first.
    pub(crate) fn from_writes(
        id: OriginId,
        writes: &[EntryChange],
        version: Version,
        gc_version: Version,
    ) -> OriginState {
        let mut origin = OriginState { gc_version, ..OriginState::empty(id) };
        origin.write(&HashedChanges::new(writes), version);
        origin
    }

    /// The peer and run that wrote these entries.
    #[must_use]
    pub fn id(&self) -> OriginId {
        self.id
    }

    /// The version of the state.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// The version up to which tombstones may be missing. A peer that holds this version or a later one can get an
    /// interval of changes. A peer that holds an older version needs a snapshot.
    #[must_use]
    pub fn gc_version(&self) -> Version {
        self.gc_version
    }

    /// Number and estimated memory of the live entries.
    #[must_use]
    pub fn footprint(&self) -> Footprint {
        self.log.footprint()
    }

    /// Number of tombstones.
    #[must_use]
    pub fn tombstones(&self) -> usize {
        self.log.tombstones()
    }

    /// The value of a key. `None` if the key does not exist or was removed.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.log.get(key)?.value
    }

    /// The key, version and value of each live entry, oldest write first.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Version, &[u8])> {
        self.log.since(Version::ZERO).filter_map(|write| Some((write.key, write.version, write.value?)))
    }

    /// The hash of this state.
    #[must_use]
    pub fn state_hash(&self) -> StateHash {
        StateHash::of(self.id, self.version, self.log.hashes().map(|(_, hash)| *hash))
    }

    /// The hash that the state would have after a call of [`OriginState::write`] with the same arguments.
    pub(crate) fn state_hash_after(&self, writes: &HashedChanges<'_>, until: Version) -> StateHash {
        let mut is_overwritten = vec![false; self.log.positions()];
        for held in writes.changes.iter().filter_map(|change| self.log.get(change.key.as_bytes())) {
            is_overwritten[held.position] = true;
        }
        let kept = self.log.hashes().filter(|(position, _)| !is_overwritten[*position]).map(|(_, hash)| *hash);

        let newest: HashMap<&EntryKey, Version> =
            writes.changes.iter().map(|change| (&change.key, change.version)).collect();
        let written = writes.iter().filter(|(change, _)| newest[&change.key] == change.version);

        StateHash::of(self.id, until, kept.chain(written.filter_map(|(_, hash)| hash)))
    }

    /// The differences between the live entries and a snapshot of the same peer, as changes: new values, and removals
    /// of the keys that the snapshot lacks. With them, readers of the values need not process the unchanged entries
    /// again.
    #[must_use]
    pub fn differences(&self, snapshot: &Interval) -> Vec<EntryChange> {
        // The last change of each key. Those of the held keys are listed by their position in the log.
        let mut of_held = vec![None; self.log.positions()];
        let mut of_new = HashMap::default();
        for (change, held) in self.log.get_each(snapshot.changes()) {
            match held {
                Some(held) => of_held[held.position] = Some(change),
                None => drop(of_new.insert(&change.key, change)),
            }
        }
        let mut changes: Vec<_> = of_new.into_values().filter(|change| change.value.is_some()).cloned().collect();
        let mut removals = Vec::new();
        for held in self.log.since(Version::ZERO) {
            match of_held[held.position] {
                Some(change) if change.value.as_deref() != held.value => changes.push(change.clone()),
                None if held.value.is_some() => removals.push(removal(held.key, snapshot.span().until)),
                _ => {}
            }
        }
        changes.sort_unstable_by_key(|change| change.version);
        changes.append(&mut removals);
        changes
    }

    /// The writes that lead from this state to a newer snapshot of the same run. The first ones remove the entries that the
    /// snapshot lacks, and have the version of this state. `None` if this state lacks one of the snapshot's older entries.
    pub(crate) fn writes_towards(&self, snapshot: &Interval) -> Option<Vec<EntryChange>> {
        let mut old_changes = snapshot.changes_until(self.version).iter().peekable();
        let mut writes = Vec::new();
        for (key, version, value) in self.iter() {
            match old_changes.next_if(|change| change.version <= version) {
                Some(change)
                    if (change.version, change.key.as_bytes(), change.value.as_deref())
                        == (version, key, Some(value)) => {}
                Some(_) => return None,
                None => writes.push(removal(key, self.version)),
            }
        }
        writes.extend_from_slice(snapshot.changes_after(self.version));
        old_changes.peek().is_none().then_some(writes)
    }

    /// The changes after `since`, oldest first: as many as fit in `budget_bytes`, but at least one. An interval from
    /// version 0 is a snapshot and has no tombstones.
    ///
    /// The caller must check that `since` is below the version of this state, and that no tombstone that the receiver needs
    /// was dropped.
    pub(crate) fn interval(&self, since: Version, budget_bytes: usize) -> Interval {
        let mut buffer = BytesMut::new();
        let mut copy = |bytes: &[u8]| {
            if bytes.len() > buffer.capacity() {
                buffer = BytesMut::with_capacity(bytes.len().max(BUFFER_BYTES));
            }
            buffer.extend_from_slice(bytes);
            buffer.split().freeze()
        };
        let writes = self.log.since(since).map(|CurrentWrite { version, key, value, .. }| {
            let key = EntryKey::try_from(copy(key)).expect("a stored key is not too long");
            EntryChange { version, key, value: value.map(&mut copy) }
        });
        interval_of(self.id, since, self.version, writes, budget_bytes)
    }

    /// The first change that contradicts this state: for the same key and version, this state has another value.
    pub(crate) fn contradiction<'a>(&self, changes: &'a [EntryChange]) -> Option<&'a EntryChange> {
        self.log.get_each(changes).find_map(|(change, held)| {
            let held = held.map(|held| LWWReg { val: held.value, marker: held.version })?;
            let received = LWWReg { val: change.value.as_deref(), marker: change.version };
            held.validate_merge(&received).is_err().then_some(change)
        })
    }

    /// Applies writes that are not older than this state, in the order of their versions. `until` is the version of the new state.
    pub(crate) fn write(&mut self, writes: &HashedChanges<'_>, until: Version) {
        self.log.append(writes.changes, &writes.hashes);
        self.version = until;
    }

    /// Exact footprint after `changes`. Needs a look-up for each key.
    pub(crate) fn footprint_after(&self, changes: &[EntryChange]) -> Footprint {
        let mut after = self.footprint();
        let mut written = HashMap::default();
        for change in changes {
            let new = Footprint::of_change(change);
            let old = written.insert(&change.key, new).unwrap_or_else(|| self.footprint_of(&change.key));
            after.remove(old);
            after.add(new);
        }
        after
    }

    fn footprint_of(&self, key: &EntryKey) -> Footprint {
        self.get(key.as_bytes())
            .map_or_else(Footprint::default, |value| Footprint::of(key.as_bytes().len(), value.len()))
    }

    /// Drops the tombstones up to and including `up_to`, and frees unused memory.
    pub(crate) fn collect(&mut self, up_to: Version) {
        self.gc_version = self.log.drop_tombstones(usize::MAX, up_to).unwrap_or(self.gc_version);
        self.log.shrink();
    }

    /// Drops all tombstones after a snapshot. It does not contain the sender's tombstones, so any of them may be missing.
    pub(crate) fn forget_removals(&mut self) {
        self.collect(self.version);
        self.gc_version = self.version;
    }

    /// Drops the oldest tombstones if there are more than the limit allows.
    pub(crate) fn collect_beyond(&mut self, limits: &ReplicaLimits) {
        let excess = self.tombstones().saturating_sub(limits.tombstones_per_origin_max);
        self.gc_version = self.log.drop_tombstones(excess, self.version).unwrap_or(self.gc_version);
    }
}

fn removal(stored_key: &[u8], version: Version) -> EntryChange {
    EntryChange { version, key: EntryKey::new(stored_key).expect("a stored key is not too long"), value: None }
}

/// The interval of [`OriginState::interval`]. `writes` are the writes after `since` of the state at `complete_at`.
pub(crate) fn interval_of(
    origin: OriginId,
    since: Version,
    complete_at: Version,
    writes: impl Iterator<Item = EntryChange>,
    budget_bytes: usize,
) -> Interval {
    let mut span = VersionRange::whole(since, complete_at);
    let mut changes: Vec<EntryChange> = Vec::new();
    let mut bytes = 0usize;
    for write in writes.filter(|write| since > Version::ZERO || write.value.is_some()) {
        bytes = bytes.saturating_add(write.bytes() + CHANGE_OVERHEAD_BYTES);
        if let Some(last) = changes.last().filter(|_| bytes > budget_bytes) {
            span.until = last.version;
            break;
        }
        changes.push(write);
    }
    Interval::new_unchecked(origin, span, changes)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::{Epoch, PeerId};

    #[test]
    fn the_writes_towards_a_snapshot_lead_to_its_state() {
        let id = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) };
        let change = |version, key: &str, value: Option<&'static str>| EntryChange {
            version: Version(version),
            key: EntryKey::try_from(key).unwrap(),
            value: value.map(Bytes::from),
        };
        let mut held = OriginState::empty(id);
        let writes = [change(1, "a", Some("1")), change(2, "b", Some("2")), change(3, "c", Some("3"))];
        held.write(&HashedChanges::new(&writes), Version(3));
        held.write(&HashedChanges::new(&[change(4, "b", None)]), Version(4));
        let a = change(1, "a", Some("1"));
        let c = change(3, "c", Some("3"));
        let cases = [
            // the changes of the snapshot, whether the held state can be reused
            (vec![], true),
            (vec![a.clone(), c.clone()], true),
            (vec![c.clone(), change(7, "b", Some("2"))], true),
            (vec![a.clone(), change(8, "c", Some("3")), change(9, "a", None)], true),
            (vec![a.clone(), change(2, "b", Some("2")), c.clone()], false),
            (vec![a.clone(), change(3, "c", Some("other"))], false),
            (vec![a.clone(), change(3, "d", Some("3"))], false),
            (vec![a, c, change(4, "b", None)], false),
        ];
        for (changes, is_reused) in cases {
            let snapshot = Interval::new(id, VersionRange::whole(Version::ZERO, Version(9)), changes).unwrap();
            let writes = held.writes_towards(&snapshot);
            assert_eq!(writes.is_some(), is_reused, "{snapshot:?}");
            let Some(writes) = writes.as_deref().map(HashedChanges::new) else { continue };
            let mut reused = held.clone();
            let fresh = OriginState::from_snapshot(&snapshot);
            assert_eq!(reused.state_hash_after(&writes, Version(9)), fresh.state_hash(), "{snapshot:?}");
            reused.write(&writes, Version(9));
            assert!(reused.iter().eq(fresh.iter()), "{snapshot:?}");
        }
    }

    #[test]
    fn differences_are_changed_values_and_keys_missing_in_the_snapshot() {
        type Write = (u64, &'static str, Option<&'static str>);
        // The state before each case is a=1, b=2. Columns: the writes in the snapshot; the differences.
        let cases: [(&[Write], &[Write]); 6] = [
            (&[(1, "a", Some("1")), (2, "b", Some("2"))], &[]),
            (&[(2, "b", Some("2")), (7, "a", Some("1"))], &[]), // written again, same value
            (
                &[(2, "b", Some("2")), (3, "a", Some("9")), (9, "c", Some("3"))],
                &[(3, "a", Some("9")), (9, "c", Some("3"))],
            ),
            (&[(2, "b", Some("2"))], &[(9, "a", None)]),
            (&[(1, "a", Some("1")), (2, "b", Some("2")), (3, "a", None)], &[(3, "a", None)]),
            (&[(2, "b", Some("2")), (3, "a", Some("9")), (4, "a", Some("1"))], &[]), // the later write counts
        ];
        let id = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) };
        let changes = |writes: &[Write]| -> Vec<EntryChange> {
            let change = |&(version, key, value): &Write| EntryChange {
                version: Version(version),
                key: EntryKey::try_from(key).unwrap(),
                value: value.map(Bytes::from),
            };
            writes.iter().map(change).collect()
        };
        let snapshot = |writes: &[Write]| {
            Interval::new(id, VersionRange::whole(Version::ZERO, Version(9)), changes(writes)).unwrap()
        };
        let held = OriginState::from_snapshot(&snapshot(&[(1, "a", Some("1")), (2, "b", Some("2"))]));
        for (writes, want) in cases {
            assert_eq!(held.differences(&snapshot(writes)), changes(want), "{writes:?}");
        }
    }
}
