//! Chooses the one peer that does some work for all: sending notifications to a target, or watching a cluster. A working holder keeps
//! its duty. Otherwise rendezvous hashing decides among the live peers that offer it.
//!
//! There is no consensus: each side of a partition has a holder.

use topology::HostId;

/// The role of a peer for a duty. The first one has the best claim to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Holder,
    Standby,
    Starting,
}

/// The peer with the lowest rank has the duty with this name. If all peers fail, the last holder keeps it.
pub(crate) fn rank<'a>(duty: &str, peer: &'a HostId, role: Role, is_failing: bool) -> impl Ord + use<'a> {
    (is_failing, role, short_hash(&format!("{duty} {peer}")), peer)
}

/// The beginning of a SHA-256. All versions must compute the same value, because they run together during an upgrade.
pub(crate) fn short_hash(text: &str) -> u32 {
    use sha2::{Digest as _, Sha256};
    let hash = Sha256::digest(text);
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}
