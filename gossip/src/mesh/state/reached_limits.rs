//! Remembers which limits were reached, so that a person learns why peers or facts are missing.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::PeerId;
use crate::mesh::Time;

/// Time for which a limit is reported after it was last reached.
const REPORTED_FOR: Duration = Duration::from_secs(300);

/// Maximum number of reported limits. If more limits are reached, the last limit in the order of [`ReachedLimit`] is
/// dropped. So a malicious host cannot hide an important limit by reaching many less important limits.
const REPORTED_MAX: usize = 16;

/// A limit that was reached. The most important limits are first. A field `host` contains the IPv4 address of the host, or
/// the first address of its IPv6 network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum ReachedLimit {
    /// The table of peers is full.
    #[error(
        "the table of {peers_max} peers is full, so hosts may be missing: the largest number of peers came from {host}"
    )]
    Peers {
        /// The host that announced the largest number of peers.
        host: IpAddr,
        /// The limit.
        peers_max: usize,
    },
    /// The facts of all peers take the maximum amount of memory.
    #[error(
        "the facts of all hosts take the maximum of {} MiB, so facts may be missing: the largest part came from {host}",
        bytes_max >> 20
    )]
    Memory {
        /// The host with the largest share of the memory. The facts of all peers that were learned from a host count for
        /// this host.
        host: IpAddr,
        /// The limit.
        bytes_max: usize,
    },
    /// The data from one host takes the maximum amount of memory for one host.
    #[error("the facts that {host} sent take the maximum of {} MiB for one host, so facts may be missing", bytes_max >> 20)]
    HostMemory {
        /// The host.
        host: IpAddr,
        /// The limit.
        bytes_max: usize,
    },
    /// A neighbour announced too many new peers at once. The peers above the limit are added later, about one per second.
    #[error("{host} announces too many new peers, so hosts may appear late")]
    AnnouncedPeers {
        /// The neighbour.
        host: IpAddr,
    },
    /// A neighbour sent too much data at once, or data that takes far more memory than ordinary facts of this length. The data
    /// is requested again later.
    #[error("{host} sends data that takes unusually much memory, so facts may appear late")]
    LargeData {
        /// The neighbour.
        host: IpAddr,
    },
    /// The facts of one peer exceed a limit.
    #[error("the facts of peer {peer} exceed the limit for one host, so its newest facts are missing")]
    Origin {
        /// The peer.
        peer: PeerId,
    },
}

/// The limits that were reached, with the time of the last occurrence.
#[derive(Debug, Default)]
pub(in crate::mesh) struct ReachedLimits(BTreeMap<ReachedLimit, Time>);

impl ReachedLimits {
    /// Records a limit that was reached now. Logs the limit only if it is not reported yet.
    pub(in crate::mesh) fn record(&mut self, now: Time, limit: ReachedLimit) {
        if let Some(at) = self.0.get_mut(&limit) {
            *at = now;
            return;
        }
        if self.0.len() >= REPORTED_MAX && self.0.last_key_value().is_some_and(|(last, _)| *last < limit) {
            return;
        }
        tracing::warn!(%limit, "reached a limit of the mesh");
        self.0.insert(limit, now);
        if self.0.len() > REPORTED_MAX {
            self.0.pop_last();
        }
    }

    pub(in crate::mesh) fn drop_old(&mut self, now: Time) {
        self.0.retain(|_, at| *at + REPORTED_FOR > now);
    }

    pub(in crate::mesh) fn iter(&self) -> impl Iterator<Item = ReachedLimit> {
        self.0.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_important_limits_are_reported_until_they_are_old() {
        let mut limits = ReachedLimits::default();
        for host in 0..100_u32 {
            limits.record(Time::ZERO, ReachedLimit::LargeData { host: IpAddr::from(host.to_be_bytes()) });
        }
        let full = ReachedLimit::Peers { host: IpAddr::from([10, 0, 0, 1]), peers_max: 4096 };
        limits.record(Time::from_secs(10), full);
        assert_eq!((limits.0.len(), limits.0.first_key_value()), (REPORTED_MAX, Some((&full, &Time::from_secs(10)))));
        // Columns: time in seconds; number of limits that are still reported.
        for (seconds, want) in [(299, REPORTED_MAX), (300, 1), (309, 1), (310, 0)] {
            limits.drop_old(Time::from_secs(seconds));
            assert_eq!(limits.0.len(), want, "after {seconds} s");
        }
    }
}
