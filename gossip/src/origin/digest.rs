//! A digest lists which version a peer holds of each origin. Two peers compare their digests to find missing changes.

use std::collections::BTreeSet;

use crdts::{CmRDT, Dot, VClock};
use sha2::{Digest as _, Sha256};

use crate::{Epoch, OriginId, PeerId, Version};

/// Domain separator: it is hashed first, so that other kinds of data with the same bytes get another hash.
const DOMAIN: &[u8] = b"scope digest 1\0";

/// The version that a peer holds of each origin: a vector clock whose actors are the origins. It contains only the
/// newest known run of each peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Digest {
    clock: VClock<OriginId>,
}

/// The version up to which a peer already has the changes of an origin. A request contains this position, and the
/// response continues from it.
///
/// Usually, the peer holds the origin's state at `version`. If it has received only some parts of an interval, it has
/// the changes up to `version`, but not yet a complete state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OriginPosition {
    /// The peer whose changes are requested, and the newest run of this peer that the requester knows. Epoch 0 if the
    /// requester knows no run.
    pub origin: OriginId,
    /// The requester already has the changes up to this version.
    pub version: Version,
    /// The requester needs only the removals after this version. Usually, this field is equal to `version`. While the
    /// requester collects the parts of a snapshot, this field is the version of the state from which the parts were taken.
    /// The parts do not contain keys that were removed before this version. If the parts were taken from several states,
    /// this field is the version of the oldest state.
    pub removals_after: Version,
}

/// The result of comparing two digests.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DigestDifference {
    /// The local positions of all origins that are newer in the other digest. The local peer requests changes from these
    /// positions.
    pub behind: Vec<OriginPosition>,
    /// The other peer's positions of all origins that are newer in the local digest. The other peer requests changes from
    /// these positions.
    pub ahead: Vec<OriginPosition>,
}

/// Why a received digest is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DigestError {
    /// The digest contains a peer more than once, for example with two runs.
    #[error("{0} is in the digest twice")]
    Twice(PeerId),
    /// The digest has more origins than allowed.
    #[error("digest has more than {max} origins")]
    TooMany {
        /// The limit.
        max: usize,
    },
}

impl OriginPosition {
    /// The position of a peer that holds the state at `version`.
    #[must_use]
    pub fn at(origin: OriginId, version: Version) -> OriginPosition {
        OriginPosition { origin, version, removals_after: version }
    }

    /// The position of a requester that has no changes of `peer`.
    #[must_use]
    pub fn nothing(peer: PeerId) -> OriginPosition {
        OriginPosition::at(OriginId { peer, epoch: Epoch(0) }, Version::ZERO)
    }
}

impl Digest {
    /// Creates a digest from received versions. An origin with version 0 is omitted, because nothing of it is held.
    ///
    /// # Errors
    /// [`DigestError`] if a peer occurs twice, or if `held` has more than `origins_max` items. The items after the error are
    /// not read.
    pub fn new(held: impl IntoIterator<Item = (OriginId, Version)>, origins_max: usize) -> Result<Digest, DigestError> {
        let mut digest = Digest::default();
        let mut peers = BTreeSet::new();
        for (origin, version) in held {
            if peers.len() == origins_max {
                return Err(DigestError::TooMany { max: origins_max });
            }
            if !peers.insert(origin.peer) {
                return Err(DigestError::Twice(origin.peer));
            }
            digest.clock.apply(Dot::new(origin, version.0));
        }
        Ok(digest)
    }

    /// Creates the digest of a replica. `held` must contain each peer only once.
    pub(crate) fn of(held: impl Iterator<Item = (OriginId, Version)>) -> Digest {
        let dots = held.map(|(origin, version)| (origin, version.0)).collect();
        Digest { clock: VClock { dots } }
    }

    /// The origins and their versions, in the order of the peer ids.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (OriginId, Version)> {
        self.clock.dots.iter().map(|(&origin, &version)| (origin, Version(version)))
    }

    /// A 16-byte hash to compare digests: the start of the SHA-256 of all peer ids, epochs and versions, in the order
    /// of the peer ids.
    #[must_use]
    pub fn hash(&self) -> [u8; 16] {
        let mut hash = Sha256::new();
        hash.update(DOMAIN);
        for (OriginId { peer, epoch }, version) in self.iter() {
            hash.update(peer.as_bytes());
            hash.update(epoch.0.to_le_bytes());
            hash.update(version.0.to_le_bytes());
        }
        let hash: [u8; 32] = hash.finalize().into();
        std::array::from_fn(|byte| hash[byte])
    }

    /// The position from which to request changes of `peer`.
    #[must_use]
    pub fn position(&self, peer: PeerId) -> OriginPosition {
        let runs = OriginId { peer, epoch: Epoch(0) }..=OriginId { peer, epoch: Epoch(u64::MAX) };
        match self.clock.dots.range(runs).next_back() {
            Some((&origin, &version)) => OriginPosition::at(origin, Version(version)),
            None => OriginPosition::nothing(peer),
        }
    }

    /// Compares two digests and returns what each side lacks. Every version of a newer run is newer than all versions
    /// of an older run.
    #[must_use]
    pub fn difference(&self, theirs: &Digest) -> DigestDifference {
        DigestDifference { behind: lacks(self, theirs), ahead: lacks(theirs, self) }
    }
}

/// The positions in `mine` of all origins that are newer in `theirs`.
fn lacks(mine: &Digest, theirs: &Digest) -> Vec<OriginPosition> {
    let more = theirs.clock.clone_without(&mine.clock);
    more.dots
        .keys()
        .map(|origin| (origin.epoch, mine.position(origin.peer)))
        .filter(|(epoch, position)| position.origin.epoch <= *epoch)
        .map(|(_, position)| position)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: PeerId = PeerId::from_bytes([1; 32]);
    const B: PeerId = PeerId::from_bytes([2; 32]);

    #[test]
    fn a_difference_lists_the_missing_versions_of_both_sides() {
        let none: &[(PeerId, u64, u64)] = &[];
        // Columns: our digest; their digest; our positions where we are behind; their positions where they are behind.
        // All entries are (peer, epoch, version).
        let cases = [
            (none, none, none, none),
            (&[(A, 1, 5)], &[(A, 1, 5)], none, none),
            (&[(A, 1, 5)], &[(A, 1, 7)], &[(A, 1, 5)], none),
            (&[(A, 1, 7)], &[(A, 1, 5)], none, &[(A, 1, 5)]),
            (none, &[(A, 1, 5)], &[(A, 0, 0)], none),
            (&[(A, 1, 5)], none, none, &[(A, 0, 0)]),
            (&[(A, 1, 90)], &[(A, 2, 3)], &[(A, 1, 90)], none), // a restart
            (&[(A, 1, 5), (B, 3, 1)], &[(A, 1, 6), (B, 2, 8)], &[(A, 1, 5)], &[(B, 2, 8)]),
        ];
        for (ours, theirs, behind, ahead) in cases {
            let want = DigestDifference { behind: positions(behind), ahead: positions(ahead) };
            assert_eq!(digest(ours).difference(&digest(theirs)), want, "{ours:?} and {theirs:?}");
        }
    }

    #[test]
    fn a_received_digest_has_a_limit_and_contains_each_peer_once() {
        let cases: [(&[_], _); 5] = [
            (&[], Ok(0)),
            (&[held(A, 1, 5), held(B, 1, 0)], Ok(1)), // B has version 0, so it is omitted
            (&[held(A, 1, 5), held(B, 9, 9)], Ok(2)),
            (&[held(A, 1, 5), held(A, 2, 5)], Err(DigestError::Twice(A))),
            (&[held(A, 1, 5), held(B, 1, 5), held(A, 2, 5)], Err(DigestError::TooMany { max: 2 })),
        ];
        for (received, want) in cases {
            let got = Digest::new(received.iter().copied(), 2).map(|digest| digest.iter().len());
            assert_eq!(got, want, "{received:?}");
        }
    }

    #[test]
    fn only_equal_digests_have_the_same_hash() {
        let digests = [
            digest(&[]),
            digest(&[(A, 1, 5)]),
            digest(&[(B, 1, 5)]),
            digest(&[(A, 5, 1)]),
            digest(&[(A, 1, 5), (B, 1, 5)]),
            digest(&[(A, 1, 6), (B, 1, 5)]),
        ];
        for (i, one) in digests.iter().enumerate() {
            for (j, other) in digests.iter().enumerate() {
                assert_eq!(one.hash() == other.hash(), i == j, "{one:?} and {other:?}");
            }
        }
        let received = Digest::new([held(B, 1, 5), held(A, 1, 5)], 2).unwrap();
        assert_eq!(received.hash(), digests[4].hash(), "the order of the received versions does not matter");
    }

    fn held(peer: PeerId, epoch: u64, version: u64) -> (OriginId, Version) {
        (OriginId { peer, epoch: Epoch(epoch) }, Version(version))
    }

    fn digest(entries: &[(PeerId, u64, u64)]) -> Digest {
        Digest::of(entries.iter().map(|&(peer, epoch, version)| held(peer, epoch, version)))
    }

    fn positions(entries: &[(PeerId, u64, u64)]) -> Vec<OriginPosition> {
        let held = entries.iter().map(|&(peer, epoch, version)| held(peer, epoch, version));
        held.map(|(origin, version)| OriginPosition::at(origin, version)).collect()
    }
}
