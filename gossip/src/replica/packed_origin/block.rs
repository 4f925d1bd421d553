//! A block of a packed origin: compressed writes, and an index of those that still count.

use std::hash::{BuildHasher as _, RandomState};

use crate::origin::limits::{ENTRY_OVERHEAD_BYTES, Footprint};
use crate::origin::state_hash::EntryHash;
use crate::{EntryChange, Version, wire};

/// Maximum weight of a block. It limits the time to read one key. A typical host fits into one block, which compresses best.
/// The heaviest write fits, and a block stays far below the limits of a payload.
const WEIGHT_MAX: usize = 512 * 1024;

/// Weight of a tombstone. A live entry weighs the bytes of its [`Footprint`].
const TOMBSTONE_WEIGHT: usize = ENTRY_OVERHEAD_BYTES;

/// Stands for a key in the index: its SipHash, with a secret key. So an origin cannot choose keys with equal fingerprints.
///
/// By chance, one of 2⁵⁵ new keys has the fingerprint of one of 512 held keys. The state then differs from the signed one, so the
/// replica refuses the interval. The mesh requests a snapshot, and the snapshot gets a new secret key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint([u8; 8]);

impl Fingerprint {
    pub(super) fn of(hasher: &RandomState, key: &[u8]) -> Fingerprint {
        Fingerprint(hasher.hash_one(key).to_le_bytes())
    }
}

/// A change on its way into a block.
pub(super) struct Write<'a> {
    pub(super) change: &'a EntryChange,
    pub(super) key: Fingerprint,
    /// `None` for a removal.
    pub(super) hash: Option<EntryHash>,
}

impl Write<'_> {
    fn weight(&self) -> usize {
        Footprint::of_change(self.change).bytes.max(TOMBSTONE_WEIGHT)
    }
}

/// A live entry in the index. It takes 36 bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct IndexEntry {
    pub(super) key: Fingerprint,
    pub(super) hash: EntryHash,
    footprint_bytes: u32,
}

impl IndexEntry {
    /// `None` for a removal.
    fn of(write: &Write<'_>) -> Option<IndexEntry> {
        let footprint_bytes = u32::try_from(write.weight()).expect("keys and values have a maximum length");
        Some(IndexEntry { key: write.key, hash: write.hash?, footprint_bytes })
    }

    pub(super) fn footprint(&self) -> Footprint {
        Footprint { entries: 1, bytes: self.footprint_bytes as usize }
    }
}

#[derive(Debug, Clone, Copy)]
struct Tombstone {
    key: Fingerprint,
    version: Version,
}

/// Writes of different keys, in the order of their versions. A write is stale if the index no longer contains it.
#[derive(Debug, Clone)]
pub(super) struct Block {
    /// The writes, encoded like the payload of a push.
    payload: Box<[u8]>,
    /// Weight of all writes in the payload, including the stale ones.
    payload_weight: usize,
    /// Version of the last write in the payload.
    until: Version,
    entries: Vec<IndexEntry>,
    /// The sum over `entries`.
    footprint: Footprint,
    tombstones: Vec<Tombstone>,
}

impl Block {
    /// Compresses writes of different keys into as few blocks as possible.
    pub(super) fn pack(mut writes: &[Write<'_>]) -> impl Iterator<Item = Block> {
        std::iter::from_fn(move || {
            let mut weight = 0;
            let fitting = writes.iter().take_while(|write| {
                weight += write.weight();
                weight <= WEIGHT_MAX
            });
            let next = writes.split_off(..fitting.count().max(1))?;
            let changes: Vec<_> = next.iter().map(|write| write.change.clone()).collect();
            let removals = next.iter().filter(|write| write.hash.is_none());
            let tombstones = removals.map(|write| Tombstone { key: write.key, version: write.change.version });
            Some(Block::new(&changes, next.iter().filter_map(IndexEntry::of).collect(), tombstones.collect()))
        })
    }

    /// Joins adjacent blocks, without their stale writes.
    pub(super) fn merge(blocks: &[Block], hasher: &RandomState) -> Block {
        let changes: Vec<_> = blocks.iter().flat_map(|block| block.unpack(hasher)).collect();
        let entries = blocks.iter().flat_map(|block| &block.entries).copied().collect();
        let tombstones = blocks.iter().flat_map(|block| &block.tombstones).copied().collect();
        Block::new(&changes, entries, tombstones)
    }

    fn new(changes: &[EntryChange], mut entries: Vec<IndexEntry>, mut tombstones: Vec<Tombstone>) -> Block {
        entries.shrink_to_fit();
        tombstones.shrink_to_fit();
        let payload = wire::encode_payload(changes).as_ref().into();
        let until = changes.last().map_or(Version::ZERO, |change| change.version);
        let footprint = entries.iter().map(IndexEntry::footprint).sum();
        let block = Block { payload, payload_weight: 0, until, entries, footprint, tombstones };
        Block { payload_weight: block.weight(), ..block }
    }

    /// The writes that are not stale, oldest first.
    pub(super) fn unpack(&self, hasher: &RandomState) -> Vec<EntryChange> {
        let mut changes = wire::decode_payload(&self.payload).expect("a block is within the limits of a payload");
        let mut entries = self.entries.iter().peekable();
        let mut tombstones = self.tombstones().peekable();
        changes.retain(|change| match change.value {
            Some(_) => entries.next_if(|entry| entry.key == Fingerprint::of(hasher, change.key.as_bytes())).is_some(),
            None => tombstones.next_if_eq(&change.version).is_some(),
        });
        changes
    }

    /// No write of the block has a higher version.
    pub(super) fn until(&self) -> Version {
        self.until
    }

    /// The live entries, oldest write first.
    pub(super) fn entries(&self) -> &[IndexEntry] {
        &self.entries
    }

    /// The versions of the tombstones, in ascending order.
    pub(super) fn tombstones(&self) -> impl DoubleEndedIterator<Item = Version> {
        self.tombstones.iter().map(|tombstone| tombstone.version)
    }

    /// The keys of the live entries and of the tombstones.
    pub(super) fn keys(&self) -> impl Iterator<Item = Fingerprint> {
        self.entries.iter().map(|entry| entry.key).chain(self.tombstones.iter().map(|tombstone| tombstone.key))
    }

    pub(super) fn footprint(&self) -> Footprint {
        self.footprint
    }

    /// Makes the writes of some keys stale.
    pub(super) fn drop_keys(&mut self, is_dropped: impl Fn(Fingerprint) -> bool) {
        self.entries.retain(|entry| !is_dropped(entry.key));
        self.footprint = self.entries.iter().map(IndexEntry::footprint).sum();
        self.tombstones.retain(|tombstone| !is_dropped(tombstone.key));
    }

    /// Makes the tombstones up to and including `up_to` stale.
    pub(super) fn drop_tombstones(&mut self, up_to: Version) {
        self.tombstones.retain(|tombstone| tombstone.version > up_to);
    }

    /// Estimated memory of the writes that are not stale, when they are unpacked.
    pub(super) fn weight(&self) -> usize {
        self.footprint.bytes + self.tombstones.len() * TOMBSTONE_WEIGHT
    }

    /// Whether all writes are stale.
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.tombstones.is_empty()
    }

    /// Whether more than a quarter of the payload is stale.
    pub(super) fn is_wasteful(&self) -> bool {
        4 * self.weight() < 3 * self.payload_weight
    }

    /// Whether to merge this block with the newer writes that follow it. They must have at least half of its weight. So the
    /// cost of a merge is in proportion to the new writes.
    pub(super) fn should_merge_with(&self, newer_weight: usize) -> bool {
        let weight = self.weight();
        weight <= 2 * newer_weight && weight + newer_weight <= WEIGHT_MAX
    }
}
