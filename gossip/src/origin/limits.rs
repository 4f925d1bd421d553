//! Limits for the data in a replica. A change that would exceed a limit is refused, and the held state stays the same.

use crate::{EntryChange, PeerId};

/// Estimated memory of an entry besides its key and value: its slots in the log and the index, and the spare room of the
/// buffers. Without this overhead, the estimate for many tiny entries would be far too low. All peers must use the same number,
/// because a peer refuses an origin that exceeds the limits.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 200;

/// Limits of a [`Replica`](crate::Replica).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaLimits {
    /// Number of origins, including the local one.
    pub origins_max: usize,
    /// Live entries of one origin.
    pub entries_per_origin_max: usize,
    /// Tombstones of one origin. Above this limit, the oldest tombstones are dropped. A peer that still needs a dropped
    /// tombstone gets a snapshot.
    pub tombstones_per_origin_max: usize,
    /// Estimated memory of one origin's live entries.
    pub bytes_per_origin_max: usize,
    /// Estimated memory of all live entries.
    pub bytes_max: usize,
}

/// The largest benchmark has 1,000 hosts with about 500 facts each. The defaults allow four times as many hosts, and a
/// hundred times as many facts on one host.
impl Default for ReplicaLimits {
    fn default() -> ReplicaLimits {
        ReplicaLimits {
            origins_max: 4096,
            entries_per_origin_max: 64 * 1024,
            tombstones_per_origin_max: 16 * 1024,
            bytes_per_origin_max: 32 * 1024 * 1024,
            bytes_max: 1024 * 1024 * 1024,
        }
    }
}

/// The limit that a change would exceed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// The replica holds the maximum number of origins.
    #[error("no room for {peer}: the maximum of {max} origins is reached")]
    Origins {
        /// Peer whose origin was refused.
        peer: PeerId,
        /// The limit.
        max: usize,
    },
    /// The origin would have too many live entries.
    #[error("{peer} would have {entries} entries, at most {max} are allowed")]
    Entries {
        /// Peer of the origin.
        peer: PeerId,
        /// Number of entries that the origin would have.
        entries: usize,
        /// The limit.
        max: usize,
    },
    /// The origin would be too large.
    #[error("{peer} would take {bytes} bytes, at most {max} are allowed")]
    OriginBytes {
        /// Peer of the origin.
        peer: PeerId,
        /// Size that the origin would have.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// All origins together would be too large.
    #[error("with {peer} the replica would take {bytes} bytes, at most {max} are allowed")]
    ReplicaBytes {
        /// Peer whose change was refused.
        peer: PeerId,
        /// Size that the replica would have.
        bytes: usize,
        /// The limit.
        max: usize,
    },
}

/// Number and size of live entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Number of entries.
    pub entries: usize,
    /// Estimated memory.
    pub bytes: usize,
}

impl Footprint {
    /// The footprint of one entry.
    pub(crate) fn of(key_bytes: usize, value_bytes: usize) -> Footprint {
        Footprint { entries: 1, bytes: key_bytes + value_bytes + ENTRY_OVERHEAD_BYTES }
    }

    /// The footprint that a change adds if its key is new. Zero for a removal.
    pub(crate) fn of_change(change: &EntryChange) -> Footprint {
        match &change.value {
            Some(value) => Footprint::of(change.key.as_bytes().len(), value.len()),
            None => Footprint::default(),
        }
    }

    pub(crate) fn add(&mut self, other: Footprint) {
        self.entries += other.entries;
        self.bytes += other.bytes;
    }

    pub(crate) fn remove(&mut self, other: Footprint) {
        self.entries -= other.entries;
        self.bytes -= other.bytes;
    }
}

impl std::iter::Sum for Footprint {
    fn sum<I: Iterator<Item = Footprint>>(footprints: I) -> Footprint {
        let mut sum = Footprint::default();
        footprints.for_each(|footprint| sum.add(footprint));
        sum
    }
}

/// Estimated memory of a received change. A removal counts too, because its key is stored.
pub(crate) fn change_bytes(change: &EntryChange) -> usize {
    change.bytes() + ENTRY_OVERHEAD_BYTES
}

impl ReplicaLimits {
    /// Checks whether the origin of `peer` can have this footprint. `elsewhere_bytes` is the size of all other origins.
    pub(crate) fn check(&self, peer: PeerId, origin: Footprint, elsewhere_bytes: usize) -> Result<(), LimitError> {
        let Footprint { entries, bytes } = origin;
        let total_bytes = elsewhere_bytes.saturating_add(bytes);
        if entries > self.entries_per_origin_max {
            Err(LimitError::Entries { peer, entries, max: self.entries_per_origin_max })
        } else if bytes > self.bytes_per_origin_max {
            Err(LimitError::OriginBytes { peer, bytes, max: self.bytes_per_origin_max })
        } else if total_bytes > self.bytes_max {
            Err(LimitError::ReplicaBytes { peer, bytes: total_bytes, max: self.bytes_max })
        } else {
            Ok(())
        }
    }
}
