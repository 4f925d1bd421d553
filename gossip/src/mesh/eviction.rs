//! Forgets peers to make room for new peers and their facts, if a limit is reached. Each host has a share of the table
//! and of the memory, and each peer counts for the share of one host. If there was a link to the peer, this is the
//! peer's own host. Otherwise, it is the host of the neighbour that announced the peer. Peers that are gone are
//! forgotten first, and then peers of the host with the largest share. So a host that invents peers can only replace
//! peers that it invented itself. A host can fill only a part of the memory, see [`host_bytes_max`].

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::liveness::PeerLiveness;
use super::peer_index::PeerIndex;
use super::peer_table::PeerEntry;
use super::reached_limits::ReachedLimit;
use super::{Mesh, Time};
use crate::ReplicaLimits;
use crate::message::Message;

/// Where a new peer was learned from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerSource {
    /// There is a connection to the peer at this host, so the peer exists.
    Connected(IpAddr),
    /// A neighbour at this host has announced the peer.
    Announced(IpAddr),
}

impl PeerSource {
    pub(super) fn host(self) -> IpAddr {
        match self {
            PeerSource::Connected(host) | PeerSource::Announced(host) => host,
        }
    }
}

/// The part of the memory that the data from one host can fill. The rest is reserved for other hosts. The part must be large,
/// because a new peer may learn of the whole mesh from one neighbour, and all these facts then count for this neighbour.
/// 500 hosts with many containers take about 300 MB, and `scope` has 512 MiB for the facts of all hosts.
fn host_bytes_max(bytes_max: usize) -> usize {
    bytes_max / 4 * 3
}

/// Something that can be dropped to make room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Droppable {
    /// A peer and its facts.
    Peer(PeerIndex),
    /// The collected parts of an interval of this origin.
    Parts(PeerIndex),
}

impl Droppable {
    fn origin(self) -> PeerIndex {
        match self {
            Droppable::Peer(ix) | Droppable::Parts(ix) => ix,
        }
    }
}

impl Mesh {
    /// Forgets a peer to make room for a new one in the full table. Returns the row of the forgotten peer, or `None` if the
    /// new peer must wait.
    pub(super) fn evict_for_peer(&mut self, now: Time, source: PeerSource) -> Option<PeerIndex> {
        let mut shares = Shares::default();
        for (ix, peer) in self.peers.named().filter(|(_, peer)| peer.forgotten_version.is_none()) {
            shares.add(Droppable::Peer(ix), peer.learned_from, 1);
        }
        if let Some(host) = shares.largest() {
            let peers_max = self.config.limits.origins_max;
            self.reached_limits.record(now, ReachedLimit::Peers { host, peers_max });
        }
        let used = match source {
            PeerSource::Connected(_) => 0,
            PeerSource::Announced(host) => shares.of(host),
        };
        let dropped = self.least_entitled(&shares, used + 1, None)?;
        self.evict(now, dropped);
        Some(dropped.origin())
    }

    /// Frees memory until there is room for `bytes` more bytes from `host`. Never drops `needed`. Returns `false` if this is not
    /// possible, because the host already uses too much.
    pub(super) fn evict_for_memory(&mut self, now: Time, host: IpAddr, bytes: usize, needed: Droppable) -> bool {
        let bytes_max = self.config.limits.bytes_max;
        let host_bytes_max = host_bytes_max(bytes_max);
        loop {
            let total = self.replica.bytes() + self.collected_bytes() + bytes;
            if total <= host_bytes_max {
                return true;
            }
            let shares = self.memory_shares();
            let used = shares.of(host) + bytes;
            let dropped = if used > host_bytes_max {
                self.reached_limits.record(now, ReachedLimit::HostMemory { host, bytes_max: host_bytes_max });
                self.largest_gone_peer(&shares, host, needed)
            } else if total > bytes_max {
                if let Some(host) = shares.largest() {
                    self.reached_limits.record(now, ReachedLimit::Memory { host, bytes_max });
                }
                self.least_entitled(&shares, used, Some(needed))
            } else {
                return true;
            };
            let Some(dropped) = dropped else { return false };
            self.evict(now, dropped);
        }
    }

    /// Maximum size of the replica after a change of the peer in row `ix`. It ensures that the facts from the host of this
    /// peer stay within their share.
    pub(super) fn replica_bytes_max(&self, ix: PeerIndex) -> usize {
        let ReplicaLimits { bytes_max, bytes_per_origin_max, .. } = self.config.limits;
        let host_bytes_max = host_bytes_max(bytes_max);
        if self.replica.bytes() + bytes_per_origin_max <= host_bytes_max {
            return bytes_max; // No host can exceed its share yet, so the exact share is not needed.
        }
        let host = self.peers[ix].learned_from;
        let from_host = self.peers.named().filter(|(_, peer)| peer.learned_from == host);
        let from_host: usize = from_host.map(|(_, peer)| self.held_bytes(peer)).sum();
        bytes_max.min(host_bytes_max + self.replica.bytes() - from_host)
    }

    /// Memory of all collected parts of intervals.
    fn collected_bytes(&self) -> usize {
        self.peers
            .named()
            .filter_map(|(_, peer)| peer.replication.parts.as_ref())
            .map(|collected| collected.parts.bytes())
            .sum()
    }

    fn held_bytes(&self, peer: &PeerEntry) -> usize {
        self.replica.origin(peer.id).map_or(0, |origin| origin.footprint().bytes)
    }

    /// The facts of a peer count for the host that the peer was learned from. Collected parts are not verified yet, so they
    /// count for the hosts that sent them.
    fn memory_shares(&self) -> Shares {
        let mut shares = Shares::default();
        for (ix, peer) in self.peers.named() {
            shares.add(Droppable::Peer(ix), peer.learned_from, self.held_bytes(peer));
            for (host, bytes) in peer.replication.parts.iter().flat_map(|collected| &collected.bytes_from) {
                shares.add(Droppable::Parts(ix), *host, *bytes);
            }
        }
        shares
    }

    /// Chooses what to drop when a host needs room. `used` is the share of this host, including the new data.
    /// Neighbours are never forgotten. Peers that are gone come first, then the newest peer of the host with the
    /// largest share. A peer that is not gone is dropped only if the remaining share of its host is at least `used`.
    /// Otherwise, two hosts could replace each other's peers for ever.
    fn least_entitled(&self, shares: &Shares, used: usize, needed: Option<Droppable>) -> Option<Droppable> {
        let candidates = shares.items.iter().filter_map(|&SharedItem { what, host, size }| {
            let peer = &self.peers[what.origin()];
            let (share, is_gone) = (shares.of(host), self.detector.life(what.origin()) == PeerLiveness::Gone);
            let is_free = Some(what) != needed && self.may_drop(what);
            (is_free && (is_gone || share - size >= used)).then_some((is_gone, share, peer.known_since, what))
        });
        candidates.max().map(|(.., what)| what)
    }

    /// Of all peers that were learned from `host` and are gone, the one that takes the most memory.
    fn largest_gone_peer(&self, shares: &Shares, host: IpAddr, needed: Droppable) -> Option<Droppable> {
        let gone = shares.items.iter().filter(|item| {
            let is_gone = self.detector.life(item.what.origin()) == PeerLiveness::Gone;
            item.host == host && is_gone && item.what != needed && self.may_drop(item.what)
        });
        gone.max_by_key(|item| item.size).map(|item| item.what)
    }

    fn may_drop(&self, what: Droppable) -> bool {
        match what {
            Droppable::Peer(ix) => !self.links.contains_key(&ix),
            Droppable::Parts(_) => true,
        }
    }

    fn evict(&mut self, now: Time, what: Droppable) {
        match what {
            Droppable::Peer(ix) => {
                if let Some(parent) = self.peers[ix].tree.parent() {
                    self.queue_origin_message(now, parent, ix, |handle| Message::Prune { handle });
                }
                self.forget(now, ix);
            }
            Droppable::Parts(ix) => {
                self.peers[ix].replication.parts = None;
                if let Some(pull) = self.peers[ix].replication.pull {
                    self.pause_requests(now, pull.via, ix);
                }
            }
        }
    }
}

/// The share of each host in a limited resource.
#[derive(Default)]
struct Shares {
    items: Vec<SharedItem>,
    /// For each host, the sum of its items.
    hosts: BTreeMap<IpAddr, usize>,
}

/// An item that counts for the share of `host`. `size` is above 0.
struct SharedItem {
    what: Droppable,
    host: IpAddr,
    size: usize,
}

impl Shares {
    fn add(&mut self, what: Droppable, host: IpAddr, size: usize) {
        if size > 0 {
            self.items.push(SharedItem { what, host, size });
            *self.hosts.entry(host).or_default() += size;
        }
    }

    fn of(&self, host: IpAddr) -> usize {
        self.hosts.get(&host).copied().unwrap_or_default()
    }

    fn largest(&self) -> Option<IpAddr> {
        self.hosts.iter().max_by_key(|(_, size)| **size).map(|(host, _)| *host)
    }
}
