//! Leader election: chooses the one peer that does some work for all: sending notifications to a target, or watching a cluster. A working leader
//! keeps its role. Otherwise rendezvous hashing decides among the live peers that offer it.
//!
//! There is no consensus: each side of a partition has a leader.

use topology::HostId;

/// The role of a peer in an election. The first one has the best rank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Leader,
    Standby,
    Starting,
}

/// The peer with the lowest rank leads the election with this name. If all peers fail, the last leader stays.
pub(crate) fn rank<'a>(election: &str, peer: &'a HostId, role: Role, is_failing: bool) -> impl Ord + use<'a> {
    (is_failing, role, short_hash(&format!("{election} {peer}")), peer)
}

/// The beginning of a SHA-256. All versions must compute the same value, because they run together during an upgrade.
pub(crate) fn short_hash(text: &str) -> u32 {
    use sha2::{Digest as _, Sha256};
    let hash = Sha256::digest(text);
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}
