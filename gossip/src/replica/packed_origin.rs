//! The state of one origin in compressed form, for a peer that holds many origins and seldom reads them.
//!
//! A [`PackedOrigin`] behaves like an [`OriginState`], and its methods have the same names. It stores the writes in compressed
//! [`Block`]s. Each block has a small index, which is enough to check and to apply new changes. So only readers decompress.
//!
//! ```text
//!  oldest writes                                      newest writes
//!  [ snapshot ................. ] [ merged ... ] [ .. ] [ interval ]
//! ```
//!
//! Each interval becomes a new block, and the keys that it writes leave the indexes of the older blocks. As in a log-structured
//! merge tree, adjacent blocks of similar size are merged. So an origin has few blocks, and a large block is seldom compressed
//! again.

mod block;

use std::hash::RandomState;

use bytes::Bytes;
use foldhash::HashMap;

use crate::origin::limits::{Footprint, ReplicaLimits};
use crate::origin::{HashedChanges, interval_of};
use crate::{EntryChange, EntryKey, Interval, OriginId, OriginState, StateHash, Version};

use block::{Block, Fingerprint, IndexEntry, Write};

/// The compressed entries and tombstones of one run of one peer.
#[derive(Debug, Clone)]
pub(crate) struct PackedOrigin {
    id: OriginId,
    /// In the order of their versions. A key is in the index of at most one block.
    blocks: Vec<Block>,
    /// The secret key of the [`Fingerprint`]s.
    hasher: RandomState,
    version: Version,
    gc_version: Version,
}

impl PackedOrigin {
    /// Creates the state that a complete snapshot describes.
    pub(crate) fn from_snapshot(snapshot: &Interval) -> PackedOrigin {
        let id = snapshot.origin();
        let until = snapshot.span().until;
        let mut origin =
            PackedOrigin { id, blocks: Vec::new(), hasher: RandomState::new(), version: until, gc_version: until };
        let changes = HashedChanges::new(snapshot.changes());
        let mut writes = origin.newest_writes(&changes);
        writes.retain(|write| write.change.value.is_some());
        origin.blocks.extend(Block::pack(&writes));
        origin
    }

    /// The same state without compression.
    pub(crate) fn unpack(&self) -> OriginState {
        let writes: Vec<_> = self.since(Version::ZERO).collect();
        OriginState::from_writes(self.id, &writes, self.version, self.gc_version)
    }

    pub(crate) fn id(&self) -> OriginId {
        self.id
    }

    pub(crate) fn version(&self) -> Version {
        self.version
    }

    pub(crate) fn gc_version(&self) -> Version {
        self.gc_version
    }

    /// The footprint that the entries have when they are unpacked. So the limits are the same on all peers.
    pub(crate) fn footprint(&self) -> Footprint {
        self.blocks.iter().map(Block::footprint).sum()
    }

    /// The value of a key. Decompresses one block, and only if the key exists.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let wanted = Fingerprint::of(&self.hasher, key);
        let block = self.blocks.iter().find(|block| block.entries().iter().any(|entry| entry.key == wanted))?;
        block.unpack(&self.hasher).into_iter().find(|write| write.key.as_bytes() == key)?.value
    }

    /// The writes after `since`, including tombstones, oldest first. Decompresses each block when it is reached.
    pub(crate) fn since(&self, since: Version) -> impl Iterator<Item = EntryChange> {
        let blocks = self.blocks.iter().filter(move |block| block.until() > since);
        blocks.flat_map(|block| block.unpack(&self.hasher)).filter(move |write| write.version > since)
    }

    pub(crate) fn interval(&self, since: Version, budget_bytes: usize) -> Interval {
        interval_of(self.id, since, self.version, self.since(since), budget_bytes)
    }

    /// Decompresses the blocks that contain a key of the changes. Usually `changes` is empty.
    pub(crate) fn contradiction<'a>(&self, changes: &'a [EntryChange]) -> Option<&'a EntryChange> {
        if changes.is_empty() {
            return None;
        }
        let written = self.newest_versions(changes);
        let blocks = self.blocks.iter().filter(|block| block.keys().any(|key| written.contains_key(&key)));
        blocks.flat_map(|block| block.unpack(&self.hasher)).find_map(|held| {
            let change = &changes[changes.binary_search_by_key(&held.version, |change| change.version).ok()?];
            (change.key == held.key && change.value != held.value).then_some(change)
        })
    }

    pub(crate) fn state_hash(&self) -> StateHash {
        StateHash::of(self.id, self.version, self.blocks.iter().flat_map(Block::entries).map(|entry| entry.hash))
    }

    pub(crate) fn state_hash_after(&self, changes: &HashedChanges<'_>, until: Version) -> StateHash {
        let written = self.newest_versions(changes.changes());
        let kept = self.blocks.iter().flat_map(Block::entries).filter(|entry| !written.contains_key(&entry.key));
        let new = self.newest_writes(changes).into_iter().filter_map(|write| write.hash);
        StateHash::of(self.id, until, kept.map(|entry| entry.hash).chain(new))
    }

    pub(crate) fn footprint_after(&self, changes: &[EntryChange]) -> Footprint {
        let written = self.newest_versions(changes);
        let kept = self.blocks.iter().flat_map(Block::entries).filter(|entry| !written.contains_key(&entry.key));
        let new = changes.iter().filter(|change| written[&self.fingerprint(&change.key)] == change.version);
        kept.map(IndexEntry::footprint).chain(new.map(Footprint::of_change)).sum()
    }

    pub(crate) fn write(&mut self, changes: &HashedChanges<'_>, until: Version) {
        let written = self.newest_versions(changes.changes());
        for block in &mut self.blocks {
            block.drop_keys(|key| written.contains_key(&key));
        }
        // The new block is not merged yet, because the next interval often writes the same keys again.
        self.compact();
        let writes = self.newest_writes(changes);
        self.blocks.extend(Block::pack(&writes));
        self.version = until;
    }

    pub(crate) fn collect(&mut self, up_to: Version) {
        let Some(newest) = self.tombstones().take_while(|&version| version <= up_to).last() else { return };
        for block in &mut self.blocks {
            block.drop_tombstones(newest);
        }
        self.gc_version = newest;
        self.compact();
    }

    pub(crate) fn collect_beyond(&mut self, limits: &ReplicaLimits) {
        let newest_excess = self.tombstones().rev().nth(limits.tombstones_per_origin_max);
        if let Some(up_to) = newest_excess {
            self.collect(up_to);
        }
    }

    /// The versions of the tombstones, in ascending order.
    fn tombstones(&self) -> impl DoubleEndedIterator<Item = Version> {
        self.blocks.iter().flat_map(Block::tombstones)
    }

    /// Drops empty blocks, merges blocks of similar size, and removes stale writes from blocks that have many.
    fn compact(&mut self) {
        let mut compacted: Vec<Block> = Vec::with_capacity(self.blocks.len());
        for block in std::mem::take(&mut self.blocks).into_iter().filter(|block| !block.is_empty()) {
            let mut weight = block.weight();
            let mut run = vec![block];
            while let Some(previous) = compacted.pop_if(|previous| previous.should_merge_with(weight)) {
                weight += previous.weight();
                run.insert(0, previous);
            }
            match run.as_slice() {
                [block] if !block.is_wasteful() => compacted.extend(run),
                _ => compacted.push(Block::merge(&run, &self.hasher)),
            }
        }
        self.blocks = compacted;
    }

    /// For each key of the changes, the version of its last write.
    fn newest_versions(&self, changes: &[EntryChange]) -> HashMap<Fingerprint, Version> {
        changes.iter().map(|change| (self.fingerprint(&change.key), change.version)).collect()
    }

    /// The last write of each key, oldest first.
    fn newest_writes<'a>(&self, changes: &HashedChanges<'a>) -> Vec<Write<'a>> {
        let newest = self.newest_versions(changes.changes());
        let writes = changes.iter().map(|(change, hash)| Write { change, hash, key: self.fingerprint(&change.key) });
        writes.filter(|write| newest[&write.key] == write.change.version).collect()
    }

    fn fingerprint(&self, key: &EntryKey) -> Fingerprint {
        Fingerprint::of(&self.hasher, key.as_bytes())
    }
}
