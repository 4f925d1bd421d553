//! Versions and epochs, which order the writes of a peer, and the id of an origin.

use std::fmt;

use crate::PeerId;

/// Number of a run of a peer. The number is stored on disk and grows with each restart, so that the state of the new run
/// replaces the state of the previous run. The first run has the number 1. 0 means that no run is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch(pub u64);

/// Number of writes that an origin has made in its epoch. Each write changes one key, so a large interval can be cut
/// off after any change. 0 is the state before the first write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

impl Version {
    /// The version of the empty state, before the first write.
    pub const ZERO: Version = Version(0);

    /// The version of the next write.
    #[must_use]
    pub fn next(self) -> Version {
        Version(self.0 + 1)
    }
}

/// An origin: one run of one peer. Only this run writes the entries of the origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OriginId {
    /// The peer that writes.
    pub peer: PeerId,
    /// The run of the peer.
    pub epoch: Epoch,
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for OriginId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.peer, self.epoch)
    }
}
