//! The storage of an origin: its writes in the order of their versions, and an index by key.
//!
//! ```text
//!  index    key ──────────────┐ the position of the key's current write
//!                             ▼
//!  writes   [ 1 live ][ 2 stale ][ 3 tombstone ][ 4 live ]
//!              │         │          │              │
//!  bytes    [ key value  key value  key            key value ]
//! ```
//!
//! An origin has three allocations, however many entries it has. A write is appended, and the previous write of its key becomes
//! stale. When a buffer is full, the stale writes are removed. Keys that change often gather at the end, so few bytes move then.

use std::hash::BuildHasher as _;
use std::ops::Range;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use crate::origin::limits::Footprint;
use crate::origin::state_hash::EntryHash;
use crate::{EntryChange, Version};

/// When a buffer is resized, it gets one spare element for this many used ones. The spare room takes new writes, so that the stale
/// writes seldom have to be removed. A buffer grows only if their removal leaves less than half of this room.
const USED_PER_SPARE: usize = 8;

/// The writes of one origin. Each key has one current write: a live entry or a tombstone.
#[derive(Debug, Clone, Default)]
pub(super) struct WriteLog {
    writes: Vec<Write>,
    bytes: Vec<u8>,
    /// The position of each key's current write. The random order of this table has no effect on any result.
    index: HashTable<usize>,
    /// SipHash would protect better against an attacker who chooses many keys with the same hash, but it is slower. Only the
    /// origin itself chooses its keys, and their number is limited.
    hasher: foldhash::fast::RandomState,
    footprint: Footprint,
    stale_bytes: usize,
}

#[derive(Debug, Clone, Copy)]
struct Write {
    version: Version,
    /// Position of the key in [`WriteLog::bytes`]. The value follows the key.
    start: usize,
    key_bytes: u16,
    value_bytes: u32,
    state: WriteState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WriteState {
    Live(EntryHash),
    Tombstone,
    /// The key was written again, or the tombstone was dropped.
    Stale,
}

/// The current write of a key.
#[derive(Debug, Clone, Copy)]
pub(super) struct CurrentWrite<'a> {
    /// Position in the log. It is valid until the log changes.
    pub(super) position: usize,
    pub(super) version: Version,
    pub(super) key: &'a [u8],
    /// `None` for a tombstone.
    pub(super) value: Option<&'a [u8]>,
}

impl WriteLog {
    /// Number and estimated memory of the live entries.
    pub(super) fn footprint(&self) -> Footprint {
        self.footprint
    }

    pub(super) fn tombstones(&self) -> usize {
        self.index.len() - self.footprint.entries
    }

    /// All positions are below this number.
    pub(super) fn positions(&self) -> usize {
        self.writes.len()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<CurrentWrite<'_>> {
        let has_key = |position: &usize| self.bytes[self.writes[*position].key()] == *key;
        self.at(*self.index.find(self.hasher.hash_one(key), has_key)?)
    }

    /// Calls [`WriteLog::get`] for the key of each change. The changes must be in the order of their versions. A change that
    /// the log already contains is found by its version, which is faster. Most changes of a snapshot are of this kind.
    pub(super) fn get_each<'a>(
        &self,
        changes: &'a [EntryChange],
    ) -> impl Iterator<Item = (&'a EntryChange, Option<CurrentWrite<'_>>)> {
        let mut position =
            changes.first().map_or(0, |first| self.writes.partition_point(|write| write.version < first.version));
        changes.iter().map(move |change| {
            while self.writes.get(position).is_some_and(|write| write.version < change.version) {
                position += 1;
            }
            let key = change.key.as_bytes();
            match self.at(position) {
                Some(write) if write.key == key => (change, Some(write)),
                _ => (change, self.get(key)),
            }
        })
    }

    /// The current writes after a version, oldest first.
    pub(super) fn since(&self, version: Version) -> impl Iterator<Item = CurrentWrite<'_>> {
        let first = self.writes.partition_point(|write| write.version <= version);
        (first..self.writes.len()).filter_map(|position| self.at(position))
    }

    /// The positions and hashes of the live entries, oldest first.
    pub(super) fn hashes(&self) -> impl Iterator<Item = (usize, &EntryHash)> {
        self.writes.iter().enumerate().filter_map(|(position, write)| match &write.state {
            WriteState::Live(hash) => Some((position, hash)),
            WriteState::Tombstone | WriteState::Stale => None,
        })
    }

    /// `None` if the write is stale or does not exist.
    #[inline]
    fn at(&self, position: usize) -> Option<CurrentWrite<'_>> {
        let write = self.writes.get(position).filter(|write| !matches!(write.state, WriteState::Stale))?;
        let (key, value) = self.bytes[write.key_and_value()].split_at(write.key_bytes.into());
        let value = matches!(write.state, WriteState::Live(_)).then_some(value);
        Some(CurrentWrite { position, version: write.version, key, value })
    }

    /// Appends changes that are not older than any write. `hashes` has the hash of each change, and `None` for a removal.
    pub(super) fn append(&mut self, changes: &[EntryChange], hashes: &[Option<EntryHash>]) {
        let bytes = changes.iter().map(EntryChange::bytes).sum();
        if changes.len() > self.writes.capacity() - self.writes.len()
            || bytes > self.bytes.capacity() - self.bytes.len()
        {
            self.make_room(changes.len(), bytes);
        }
        if self.index.is_empty() {
            self.index = HashTable::with_capacity(changes.len());
        }
        changes.iter().zip(hashes).for_each(|(change, hash)| self.push(change, *hash));
        self.shrink();
    }

    fn push(&mut self, change: &EntryChange, hash: Option<EntryHash>) {
        let WriteLog { writes, bytes, index, hasher, .. } = self;
        let key = change.key.as_bytes();
        let value = change.value.as_deref().unwrap_or_default();
        let key_at = |position: &usize| &bytes[writes[*position].key()];
        let previous = match index.entry(
            hasher.hash_one(key),
            |stored| key_at(stored) == key,
            |stored| hasher.hash_one(key_at(stored)),
        ) {
            Entry::Occupied(mut entry) => Some(std::mem::replace(entry.get_mut(), writes.len())),
            Entry::Vacant(entry) => {
                entry.insert(writes.len());
                None
            }
        };
        writes.push(Write {
            version: change.version,
            start: bytes.len(),
            key_bytes: key.len().try_into().expect("a key has at most KEY_BYTES_MAX bytes"),
            value_bytes: value.len().try_into().expect("a value has at most VALUE_BYTES_MAX bytes"),
            state: hash.map_or(WriteState::Tombstone, WriteState::Live),
        });
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value);
        self.footprint.add(Footprint::of_change(change));
        if let Some(position) = previous {
            self.mark_stale(position);
        }
    }

    fn mark_stale(&mut self, position: usize) {
        let write = &mut self.writes[position];
        if let WriteState::Live(_) = std::mem::replace(&mut write.state, WriteState::Stale) {
            self.footprint.remove(Footprint::of(write.key_bytes.into(), write.value_bytes as usize));
        }
        self.stale_bytes += write.key_and_value().len();
    }

    /// Drops the oldest tombstones: at most `count`, and none after the version `up_to`. Returns the version of the last one.
    pub(super) fn drop_tombstones(&mut self, count: usize, up_to: Version) -> Option<Version> {
        let mut left = count.min(self.tombstones());
        let mut last = None;
        let mut position = 0;
        while left > 0 && self.writes[position].version <= up_to {
            let write = self.writes[position];
            if write.state == WriteState::Tombstone {
                let entry =
                    self.index.find_entry(self.hasher.hash_one(&self.bytes[write.key()]), |stored| *stored == position);
                entry.expect("each current write is in the index").remove();
                self.mark_stale(position);
                (left, last) = (left - 1, Some(write.version));
            }
            position += 1;
        }
        last
    }

    /// Frees memory if less than half of it is used. The limits of a replica count only the live entries.
    pub(super) fn shrink(&mut self) {
        let used_bytes = self.bytes.len() - self.stale_bytes;
        if self.index.len() < self.writes.capacity() / 2 || used_bytes < self.bytes.capacity() / 2 {
            self.make_room(0, 0);
            let WriteLog { writes, bytes, index, hasher, .. } = self;
            index.shrink_to_fit(|position| hasher.hash_one(&bytes[writes[*position].key()]));
        }
    }

    /// Removes the stale writes, and gives both buffers the size for the current writes and for new ones.
    fn make_room(&mut self, writes: usize, bytes: usize) {
        if self.index.len() < self.writes.len() {
            self.remove_stale();
        }
        fit(&mut self.writes, writes);
        fit(&mut self.bytes, bytes);
    }

    fn remove_stale(&mut self) {
        let mut new_positions = Vec::with_capacity(self.writes.len());
        let mut kept = 0;
        let mut end = 0;
        self.writes.retain_mut(|write| {
            new_positions.push(kept);
            if write.state == WriteState::Stale {
                return false;
            }
            let old = write.key_and_value();
            if old.start > end {
                self.bytes.copy_within(old.clone(), end);
            }
            (write.start, kept, end) = (end, kept + 1, end + old.len());
            true
        });
        self.bytes.truncate(end);
        self.stale_bytes = 0;
        self.index.iter_mut().for_each(|position| *position = new_positions[*position]);
    }
}

impl Write {
    fn key(&self) -> Range<usize> {
        self.start..self.start + usize::from(self.key_bytes)
    }

    fn key_and_value(&self) -> Range<usize> {
        self.start..self.key().end + self.value_bytes as usize
    }
}

/// Gives a buffer room for `additional` elements, see [`USED_PER_SPARE`].
fn fit<T>(buffer: &mut Vec<T>, additional: usize) {
    let used = buffer.len() + additional;
    let spare = used / USED_PER_SPARE;
    if buffer.capacity() < used + spare / 2 {
        buffer.reserve_exact(additional + spare);
    } else if buffer.capacity() > 2 * used {
        buffer.shrink_to(used + spare);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::EntryKey;

    /// A key and the length of its value.
    type Written = (u16, Option<usize>);

    /// Appends changes with the versions after `version`.
    fn append(
        log: &mut WriteLog,
        version: &mut Version,
        writes: impl IntoIterator<Item = Written>,
    ) -> Vec<EntryChange> {
        let change = |(key, value): Written| {
            *version = version.next();
            let value = value.map(|length| Bytes::from(vec![version.0 as u8; length]));
            EntryChange { version: *version, key: EntryKey::new(key.to_string().as_bytes()).unwrap(), value }
        };
        let changes: Vec<_> = writes.into_iter().map(change).collect();
        log.append(&changes, &EntryHash::of_each(&changes));
        changes
    }

    proptest! {
        #[test]
        fn a_log_has_the_same_content_as_a_map(steps in prop::collection::vec(
            (prop::collection::vec((0..40_u16, prop::option::of(0..50_usize)), 0..30), 0..4_usize), 1..40,
        )) {
            let mut log = WriteLog::default();
            let mut version = Version::ZERO;
            let mut map = BTreeMap::new();
            for (writes, dropped) in steps {
                let changes = append(&mut log, &mut version, writes);
                map.extend(changes.iter().map(|change| (change.key.clone(), change.clone())));
                let last_dropped = log.drop_tombstones(dropped, version);
                map.retain(|_, change| change.value.is_some() || Some(change.version) > last_dropped);
                log.shrink();

                let mut want: Vec<_> =
                    map.values().map(|change| (change.version, change.key.as_bytes(), change.value.as_deref())).collect();
                want.sort();
                let content = |write: CurrentWrite<'_>| (write.version, write.key.to_vec(), write.value.map(<[u8]>::to_vec));
                let got: Vec<_> =
                    log.since(Version::ZERO).map(|entry| (entry.version, entry.key, entry.value)).collect();
                prop_assert_eq!(got, want);
                for (change, found) in log.get_each(&changes) {
                    prop_assert_eq!(found.map(|entry| entry.version), map.get(&change.key).map(|want| want.version));
                    prop_assert_eq!(found.map(content), log.get(change.key.as_bytes()).map(content));
                }
                prop_assert_eq!(log.footprint(), map.values().map(Footprint::of_change).sum());
                prop_assert_eq!(log.tombstones(), map.values().filter(|change| change.value.is_none()).count());
            }
        }
    }

    #[test]
    fn the_number_of_entries_limits_the_size_of_the_log() {
        let mut log = WriteLog::default();
        let mut version = Version::ZERO;
        for number in 0..10_000 {
            append(&mut log, &mut version, [(number % 100, (number % 3 > 0).then_some(50))]);
            assert!(log.writes.capacity() <= 120 && log.bytes.capacity() <= 6000, "at {version}");
        }
    }

    #[test]
    fn the_memory_of_overwritten_values_is_freed_at_once() {
        let mut log = WriteLog::default();
        let mut version = Version::ZERO;
        append(&mut log, &mut version, (0..100).map(|key| (key, Some(1))).chain([(0, Some(100_000)); 20]));
        assert!(log.bytes.capacity() < 200_000);
        append(&mut log, &mut version, [(0, None)]);
        assert!(log.bytes.capacity() < 1000);
    }

    #[test]
    fn the_memory_of_dropped_tombstones_is_freed() {
        let mut log = WriteLog::default();
        let mut version = Version::ZERO;
        append(&mut log, &mut version, (0..5000).map(|key| (key, Some(50))));
        append(&mut log, &mut version, (100..5000).map(|key| (key, None)));
        assert_eq!(log.drop_tombstones(usize::MAX, version), Some(version));
        log.shrink();
        assert_eq!(log.footprint().entries, 100);
        assert!(log.index.capacity() < 200 && log.writes.capacity() < 200 && log.bytes.capacity() < 10_000);
    }
}
