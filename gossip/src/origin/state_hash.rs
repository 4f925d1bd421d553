//! A hash of one origin's state. Two peers compare it to check that they hold the same state.

use std::fmt;

use tracing::trace_span;

use crate::{EntryChange, OriginId, Version};

/// Domain separators: they are hashed first, so that other kinds of data with the same bytes get another hash. Any change of these
/// hashes needs a new version of the protocol in `gossip-net`. Otherwise older peers would take honest peers for forgers.
const STATE_DOMAIN: &[u8] = b"scope origin state 2\0";
const ENTRY_DOMAIN: &[u8] = b"scope entry 2\0";

/// Length of an [`EntryHash`] in bytes. An `Option<EntryHash>` needs one more byte, so it fills exactly three words of 8
/// bytes. To find two entries with the same hash, an origin needs about 2⁹² attempts. To find a second entry with the same
/// hash as a given entry, an attacker needs about 2¹⁸⁴ attempts.
const ENTRY_HASH_BYTES: usize = 23;

/// BLAKE3 of an origin's id, its version, and the hashes of its live entries in the order of their versions.
///
/// Tombstones are not hashed, because peers with the same state drop their tombstones at different times. The hash alone
/// does not prove that the origin had this state. Therefore the origin signs the hash, see
/// [`SignedStateHash`](crate::wire::signing::SignedStateHash).
///
/// Each entry is stored with its hash, and each new state hash is computed from the hashes of all entries. It would be
/// faster to store the sum of these hashes and to update it with each change. But an attacker who can choose the
/// entries could find other entries with the same sum. LtHash is a sum without this weakness. But it needs 2 KiB of
/// hash output for each changed entry, and the method used here hashes only 23 bytes for each stored entry.
///
/// BLAKE3 hashes a long input in parallel with vector instructions. It is several times as fast as SHA-256 on processors without
/// SHA instructions. This works only for large pieces of input, so the input is collected first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateHash([u8; 32]);

/// The first bytes of the BLAKE3 hash of a live entry's version, key and value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EntryHash([u8; ENTRY_HASH_BYTES]);

impl EntryHash {
    /// For each change, the hash of the entry that it writes, and `None` for a removal.
    pub(crate) fn of_each(changes: &[EntryChange]) -> Vec<Option<EntryHash>> {
        let _stage = trace_span!("hash").entered();
        let longest = changes.iter().map(EntryChange::bytes).max().unwrap_or(0);
        let mut input = Vec::with_capacity(ENTRY_DOMAIN.len() + 2 * size_of::<u64>() + longest);
        changes.iter().map(|change| EntryHash::of(change, &mut input)).collect()
    }

    /// `input` is a buffer for reuse.
    fn of(change: &EntryChange, input: &mut Vec<u8>) -> Option<EntryHash> {
        let EntryChange { version, key, value } = change;
        let key = key.as_bytes();
        let value = value.as_ref()?;
        input.clear();
        input.extend_from_slice(ENTRY_DOMAIN);
        input.extend_from_slice(&version.0.to_le_bytes());
        // The length shows where the key ends. Without it, the key `ab` with the value `c` would have the same hash as
        // `a` with `bc`.
        input.extend_from_slice(&(key.len() as u64).to_le_bytes());
        input.extend_from_slice(key);
        input.extend_from_slice(value);
        blake3::hash(input).as_bytes().first_chunk().copied().map(EntryHash)
    }
}

impl StateHash {
    /// The hash of a state. `entries` are the hashes of its live entries, oldest write first.
    pub(crate) fn of(origin: OriginId, version: Version, entries: impl Iterator<Item = EntryHash>) -> StateHash {
        let _stage = trace_span!("hash").entered();
        let [epoch, version] = [origin.epoch.0, version.0].map(u64::to_le_bytes);
        let mut input = [STATE_DOMAIN, origin.peer.as_bytes(), &epoch, &version].concat();
        input.reserve(entries.size_hint().1.unwrap_or(0) * ENTRY_HASH_BYTES);
        entries.for_each(|EntryHash(entry)| input.extend_from_slice(&entry));
        StateHash(blake3::hash(&input).into())
    }

    /// Creates a hash from bytes that another peer computed.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> StateHash {
        StateHash(bytes)
    }

    /// The 32 bytes of the hash.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for StateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for StateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StateHash({self})")
    }
}
