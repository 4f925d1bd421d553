//! The state of one origin: its entries, and the order in which they were written.

use std::collections::BTreeSet;
use std::collections::hash_map::Entry;

use bytes::Bytes;
use crdts::{CvRDT, LWWReg};
use foldhash::{HashMap, HashMapExt};

use crate::limits::{Footprint, ReplicaLimits};
use crate::state_hash::EntryHash;
use crate::{EntryChange, EntryKey, Interval, OriginId, StateHash, Version, VersionRange};

/// Estimated bytes that a change takes in a message besides its key and value: version and lengths.
const CHANGE_OVERHEAD_BYTES: usize = 16;

/// A write in the log is stale if it is no longer needed. The log may contain as many stale writes as the origin has
/// entries, plus this number. Without this addition, the log of a small origin would be trimmed at almost every write.
const LOG_SLACK: usize = 64;

/// The entries of one run of one peer. Each key has a last-writer-wins register, ordered by version. The value `None`
/// is a tombstone.
///
/// Invariant: the live entries are exactly those that the origin had at `version`. So the same version means the same
/// live entries on every peer.
#[derive(Debug, Clone)]
pub struct OriginState {
    id: OriginId,
    /// This map is never iterated, so its random order has no effect. The hash function is foldhash. With SipHash, the hash
    /// function of the standard library, a write would take 1.5 times as long. SipHash protects better against an attacker
    /// who chooses many keys with the same hash. But only the origin itself chooses its keys, and the number of its keys is
    /// limited.
    entries: HashMap<EntryKey, LWWReg<Option<Bytes>, Version>>,
    /// Writes in ascending order of versions. A write is stale if its key was written again or its tombstone was
    /// dropped. Stale writes are skipped. Their number is at most the number of entries plus [`LOG_SLACK`].
    log: Vec<WriteLogEntry>,
    tombstones: BTreeSet<Version>,
    footprint: Footprint,
    version: Version,
    gc_version: Version,
}

/// One write in the log.
#[derive(Debug, Clone)]
struct WriteLogEntry {
    version: Version,
    key: EntryKey,
    /// Hash of the entry. `None` for a removal, or if the key was written again.
    hash: Option<EntryHash>,
}

/// Changes with the hashes of their entries, so that each hash is computed only once.
pub(crate) struct HashedChanges<'a> {
    changes: &'a [EntryChange],
    hashes: Vec<Option<EntryHash>>,
}

impl<'a> HashedChanges<'a> {
    pub(crate) fn new(changes: &'a [EntryChange]) -> HashedChanges<'a> {
        let _stage = tracing::trace_span!("hash").entered();
        HashedChanges { changes, hashes: changes.iter().map(EntryHash::of).collect() }
    }

    /// Reuses the hashes of entries that `before` already contains. `before` is an older state of the same run.
    fn after(before: Option<&OriginState>, changes: &'a [EntryChange]) -> HashedChanges<'a> {
        let Some(before) = before else { return HashedChanges::new(changes) };
        let _stage = tracing::trace_span!("hash").entered();
        let hash = |change| before.entry_hash(change).or_else(|| EntryHash::of(change));
        HashedChanges { changes, hashes: changes.iter().map(hash).collect() }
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
        OriginState {
            id,
            entries: HashMap::default(),
            log: Vec::new(),
            tombstones: BTreeSet::new(),
            footprint: Footprint::default(),
            version: Version::ZERO,
            gc_version: Version::ZERO,
        }
    }

    /// Creates the state that a complete snapshot describes. `before` is an older state of the same run that does not
    /// contradict the snapshot.
    pub(crate) fn from_snapshot(snapshot: &Interval, before: Option<&OriginState>) -> OriginState {
        let mut origin = OriginState::empty(snapshot.origin());
        let until = snapshot.span().until;
        origin.entries.reserve(snapshot.changes().len());
        origin.log.reserve(snapshot.changes().len());
        origin.write(&HashedChanges::after(before, snapshot.changes()), until);
        origin.collect(until);
        origin.gc_version = until; // a snapshot does not contain the sender's tombstones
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
        self.footprint
    }

    /// Number of tombstones.
    #[must_use]
    pub fn tombstones(&self) -> usize {
        self.tombstones.len()
    }

    /// The value of a key. `None` if the key does not exist or was removed.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.entries.get(key)?.val.as_ref()
    }

    /// The live entries, oldest write first.
    pub fn iter(&self) -> impl Iterator<Item = (&EntryKey, Version, &Bytes)> {
        self.since(Version::ZERO).filter_map(|(version, key, value)| Some((key, version, value.as_ref()?)))
    }

    /// The hash of this state.
    #[must_use]
    pub fn state_hash(&self) -> StateHash {
        StateHash::of(self.id, self.version, self.log.iter().filter_map(|logged| logged.hash))
    }

    /// The hash that the state would have after a call of [`OriginState::write`] with the same arguments.
    pub(crate) fn state_hash_after(&self, writes: &HashedChanges<'_>, until: Version) -> StateHash {
        let keys = writes.changes.iter().map(|change| &change.key);
        let mut overwritten: Vec<Version> = keys.filter_map(|key| Some(self.entries.get(key)?.marker)).collect();
        overwritten.sort_unstable();
        overwritten.dedup();
        let mut overwritten = overwritten.into_iter().peekable();
        let kept = self.log.iter().filter(|logged| overwritten.next_if_eq(&logged.version).is_none());

        let newest: HashMap<&EntryKey, Version> =
            writes.changes.iter().map(|change| (&change.key, change.version)).collect();
        let written = writes.iter().filter(|(change, _)| newest[&change.key] == change.version);

        let hashes = kept.filter_map(|logged| logged.hash).chain(written.filter_map(|(_, hash)| hash));
        StateHash::of(self.id, until, hashes)
    }

    /// The hash of the entry that `change` wrote, if that entry is still live.
    fn entry_hash(&self, change: &EntryChange) -> Option<EntryHash> {
        let held = self.entries.get(&change.key).filter(|held| held.marker == change.version && held.val.is_some())?;
        let index = log_position(&self.log, held.marker).checked_sub(1)?;
        self.log[index].hash
    }

    /// The differences between the live entries and a snapshot of the same peer, as changes: new values, and removals
    /// of the keys that the snapshot lacks. With them, readers of the values need not process the unchanged entries
    /// again.
    #[must_use]
    pub fn differences(&self, snapshot: &Interval) -> Vec<EntryChange> {
        let mut newest = HashMap::with_capacity(snapshot.changes().len());
        newest.extend(snapshot.changes().iter().map(|change| (&change.key, change.version)));
        let mut kept = 0;
        let mut changes = Vec::new();
        for change in snapshot.changes().iter().filter(|change| newest[&change.key] == change.version) {
            let held = self.get(change.key.as_bytes());
            kept += usize::from(held.is_some());
            if held != change.value.as_ref() {
                changes.push(change.clone());
            }
        }
        if kept < self.footprint.entries {
            let version = snapshot.span().until;
            let gone = self.iter().filter(|(key, ..)| !newest.contains_key(key));
            changes.extend(gone.map(|(key, ..)| EntryChange { version, key: key.clone(), value: None }));
        }
        changes
    }

    /// The writes after `since`, including tombstones, oldest first.
    fn since(&self, since: Version) -> impl Iterator<Item = (Version, &EntryKey, &Option<Bytes>)> {
        self.log[log_position(&self.log, since)..].iter().filter_map(|WriteLogEntry { version, key, .. }| {
            let register = self.entries.get(key)?;
            (register.marker == *version).then_some((*version, key, &register.val))
        })
    }

    /// The changes after `since`, oldest first: as many as fit in `budget_bytes`, but at least one. An interval from
    /// version 0 is a snapshot and has no tombstones.
    ///
    /// The caller must check that `since` is below the version of this state, and that no tombstone that the receiver needs
    /// was dropped.
    pub(crate) fn interval(&self, since: Version, budget_bytes: usize) -> Interval {
        let writes = self.since(since);
        let writes =
            writes.map(|(version, key, value)| EntryChange { version, key: key.clone(), value: value.clone() });
        interval_of(self.id, since, self.version, writes, budget_bytes)
    }

    /// The first change that contradicts this state: for the same key and version, this state has another value.
    pub(crate) fn contradiction<'a>(&self, changes: &'a [EntryChange]) -> Option<&'a EntryChange> {
        changes.iter().find(|change| {
            self.entries.get(&change.key).is_some_and(|held| {
                let said = LWWReg { val: change.value.clone(), marker: change.version };
                held.validate_merge(&said).is_err()
            })
        })
    }

    /// Applies writes that are all newer than this state. `until` is the version of the new state.
    pub(crate) fn write(&mut self, writes: &HashedChanges<'_>, until: Version) {
        for (change, hash) in writes.iter() {
            self.write_one(change, hash);
        }
        self.version = until;
        self.trim_log();
    }

    fn write_one(&mut self, change: &EntryChange, hash: Option<EntryHash>) {
        let EntryChange { version, key, value } = change;
        // Clone the key of the entry, not of the message, so that the log and the entry share one allocation.
        let key = match self.entries.entry(key.clone()) {
            Entry::Occupied(mut entry) => {
                let held = entry.get_mut();
                match &held.val {
                    Some(old) => {
                        let old = Footprint::of(key.as_bytes().len(), old.len());
                        self.footprint.remove(old);
                        let index = log_position(&self.log, held.marker) - 1;
                        self.log[index].hash = None;
                    }
                    None => {
                        self.tombstones.remove(&held.marker);
                    }
                }
                held.update(value.clone(), *version);
                entry.key().clone()
            }
            Entry::Vacant(entry) => {
                let key = entry.key().clone();
                entry.insert(LWWReg { val: value.clone(), marker: *version });
                key
            }
        };
        self.log.push(WriteLogEntry { version: *version, key, hash });
        match value {
            Some(_) => self.footprint.add(Footprint::of_change(change)),
            None => {
                self.tombstones.insert(*version);
            }
        }
    }

    /// Drops the stale writes if there are more of them than entries plus [`LOG_SLACK`]. Because this is rare, trimming
    /// takes constant time per write on average.
    fn trim_log(&mut self) {
        if self.log.len() > 2 * self.entries.len() + LOG_SLACK {
            let entries = &self.entries;
            self.log.retain(|logged| {
                logged.hash.is_some() || entries.get(&logged.key).is_some_and(|held| held.marker == logged.version)
            });
        }
    }

    /// Exact footprint after `changes`. Needs a look-up for each key.
    pub(crate) fn footprint_after(&self, changes: &[EntryChange]) -> Footprint {
        let mut after = self.footprint;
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

    /// Drops the tombstones up to and including `up_to`.
    pub(crate) fn collect(&mut self, up_to: Version) {
        while let Some(version) = self.tombstones.first().copied().filter(|&first| first <= up_to) {
            self.tombstones.remove(&version);
            let index = log_position(&self.log, version) - 1;
            self.entries.remove(&self.log[index].key);
            self.gc_version = version;
        }
        self.trim_log();
        // After a spike of processes, the map and the log would keep their largest size.
        if self.entries.len() < self.entries.capacity() / 8 {
            self.entries.shrink_to(2 * self.entries.len());
            self.log.shrink_to(2 * self.log.len());
        }
    }

    /// Drops the oldest tombstones if there are more than the limit allows.
    pub(crate) fn collect_beyond(&mut self, limits: &ReplicaLimits) {
        let excess = self.tombstones.len().saturating_sub(limits.tombstones_per_origin_max);
        if let Some(&up_to) = excess.checked_sub(1).and_then(|last| self.tombstones.iter().nth(last)) {
            self.collect(up_to);
        }
    }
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
        let value_bytes = write.value.as_ref().map_or(0, Bytes::len);
        bytes = bytes.saturating_add(write.key.as_bytes().len() + value_bytes + CHANGE_OVERHEAD_BYTES);
        if let Some(last) = changes.last().filter(|_| bytes > budget_bytes) {
            span.until = last.version;
            break;
        }
        changes.push(write);
    }
    Interval::new_unchecked(origin, span, changes)
}

/// Index of the first write after `version`.
fn log_position(log: &[WriteLogEntry], version: Version) -> usize {
    log.partition_point(|logged| logged.version <= version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Epoch, PeerId};

    #[test]
    fn the_memory_of_dropped_tombstones_is_freed() {
        let mut state = OriginState::empty(OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) });
        let change = |version: u64| EntryChange {
            version: Version(version),
            key: EntryKey::try_from((version % 5000).to_string().as_str()).unwrap(),
            value: (version <= 5000).then(|| Bytes::from("process")),
        };
        let changes: Vec<_> = (1..=9900).map(change).collect();
        state.write(&HashedChanges::new(&changes), Version(9900));
        state.collect(Version(9900));
        assert_eq!(state.entries.len(), 100);
        assert!(state.entries.capacity() < 500 && state.log.capacity() < 500);
    }

    #[test]
    fn the_state_hash_of_a_snapshot_does_not_depend_on_the_previous_state() {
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
        let snapshots = [
            vec![change(1, "a", Some("1")), change(3, "c", Some("3"))],
            vec![change(3, "c", Some("3")), change(7, "b", Some("2"))],
            vec![change(1, "a", Some("1")), change(8, "c", Some("3")), change(9, "a", Some("1"))],
        ];
        for changes in snapshots {
            let snapshot = Interval::new(id, VersionRange::whole(Version::ZERO, Version(9)), changes).unwrap();
            let hashes = [Some(&held), None].map(|before| OriginState::from_snapshot(&snapshot, before).state_hash());
            assert_eq!(hashes[0], hashes[1], "{snapshot:?}");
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
        let held = OriginState::from_snapshot(&snapshot(&[(1, "a", Some("1")), (2, "b", Some("2"))]), None);
        for (writes, want) in cases {
            assert_eq!(held.differences(&snapshot(writes)), changes(want), "{writes:?}");
        }
    }

    #[test]
    fn the_number_of_entries_limits_the_length_of_the_log() {
        let peer = PeerId::from_bytes([1; 32]);
        let mut origin = OriginState::empty(OriginId { peer, epoch: Epoch(1) });
        for version in (1..=10_000).map(Version) {
            let key = EntryKey::new(&[u8::try_from(version.0 % 10).unwrap()]).unwrap();
            let value = (version.0 % 3 > 0).then(|| Bytes::from("value"));
            let change = EntryChange { version, key, value };
            origin.write(&HashedChanges::new(&[change]), version);
            assert!(origin.log.len() <= 20 + LOG_SLACK, "at {version}");
            assert!(origin.tombstones() <= 10, "at {version}");
        }
        let held: Vec<_> = origin.since(Version(9_000)).map(|(version, ..)| version.0).collect();
        assert_eq!(held, (9_991..=10_000).collect::<Vec<_>>());
    }
}
