//! Chooses the peers to forget, to make room for new peers and their facts, if a limit is reached. Each host has a share
//! of the table and of the memory, and each peer counts for the share of one host. If there was a link to the peer, this
//! is the peer's own host. Otherwise, it is the host of the neighbour that announced the peer. Peers that are gone are
//! forgotten first, and then peers of the host with the largest share. So a host that invents peers can only replace
//! peers that it invented itself. A host can fill only a part of the memory, see [`host_bytes_max`].

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Role;
use super::liveness::{Liveness, PeerLiveness};
use super::replication::Replication;
use super::state::context::Context;
use super::state::peer_index::PeerIndex;
use super::state::reached_limits::ReachedLimit;
use crate::ReplicaLimits;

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
///
/// A star reserves no share for other addresses. It has no untrusted addresses, and all its publishers may have one address.
pub(super) fn host_bytes_max(role: Role, bytes_max: usize) -> usize {
    if role == Role::Member { bytes_max / 4 * 3 } else { bytes_max }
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
    pub(super) fn origin(self) -> PeerIndex {
        match self {
            Droppable::Peer(ix) | Droppable::Parts(ix) => ix,
        }
    }
}

/// Whether new data fits into the memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Enough,
    /// Drop this, and ask again.
    Drop(Droppable),
    /// The host already uses too much.
    Lacking,
}

/// Chooses what to drop, and records the limits that were reached. The caller drops it.
pub(super) struct Eviction<'a> {
    pub(super) cx: &'a mut Context,
    pub(super) limits: ReplicaLimits,
    pub(super) replication: &'a Replication,
    pub(super) liveness: &'a Liveness,
}

impl Eviction<'_> {
    /// The peer to forget, so that a new one fits into the full table. `None` if the new peer must wait.
    pub(super) fn for_peer(&mut self, source: PeerSource) -> Option<Droppable> {
        let mut shares = Shares::default();
        for (ix, peer) in self.cx.peers.named().filter(|(_, peer)| peer.forgotten_version.is_none()) {
            shares.add(Droppable::Peer(ix), peer.learned_from, 1);
        }
        if let Some(host) = shares.largest() {
            let peers_max = self.limits.origins_max;
            self.cx.reached_limits.record(self.cx.now, ReachedLimit::Peers { host, peers_max });
        }
        let used = match source {
            PeerSource::Connected(_) => 0,
            PeerSource::Announced(host) => shares.of(host),
        };
        self.least_entitled(&shares, used + 1, None)
    }

    /// Whether there is room for `bytes` more bytes from `host`. Never chooses `needed`.
    pub(super) fn for_memory(&mut self, host: IpAddr, bytes: usize, needed: Droppable) -> Room {
        let now = self.cx.now;
        let bytes_max = self.limits.bytes_max;
        let host_bytes_max = host_bytes_max(self.cx.role, bytes_max);
        let total = self.replication.total_bytes() + bytes;
        if total <= host_bytes_max {
            return Room::Enough;
        }
        let shares = self.memory_shares();
        let used = shares.of(host) + bytes;
        let dropped = if used > host_bytes_max {
            self.cx.reached_limits.record(now, ReachedLimit::HostMemory { host, bytes_max: host_bytes_max });
            self.largest_gone_peer(&shares, host, needed)
        } else if total > bytes_max {
            if let Some(host) = shares.largest() {
                self.cx.reached_limits.record(now, ReachedLimit::Memory { host, bytes_max });
            }
            self.least_entitled(&shares, used, Some(needed))
        } else {
            return Room::Enough;
        };
        dropped.map_or(Room::Lacking, Room::Drop)
    }

    /// The facts of a peer count for the host that the peer was learned from. Collected parts are not verified yet, so they
    /// count for the hosts that sent them.
    fn memory_shares(&self) -> Shares {
        let mut shares = Shares::default();
        for (ix, peer) in self.cx.peers.named() {
            shares.add(Droppable::Peer(ix), peer.learned_from, self.replication.held_bytes(peer.id));
            for (host, bytes) in self.replication.collected_bytes(ix) {
                shares.add(Droppable::Parts(ix), host, bytes);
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
            let peer = &self.cx.peers[what.origin()];
            let share = shares.of(host);
            let is_gone = self.liveness.life(what.origin()) == PeerLiveness::Gone;
            let is_free = Some(what) != needed && self.may_drop(what);
            (is_free && (is_gone || share - size >= used)).then_some((is_gone, share, peer.known_since, what))
        });
        candidates.max().map(|(.., what)| what)
    }

    /// Of all peers that were learned from `host` and are gone, the one that takes the most memory.
    fn largest_gone_peer(&self, shares: &Shares, host: IpAddr, needed: Droppable) -> Option<Droppable> {
        let gone = shares.items.iter().filter(|item| {
            let is_gone = self.liveness.life(item.what.origin()) == PeerLiveness::Gone;
            item.host == host && is_gone && item.what != needed && self.may_drop(item.what)
        });
        gone.max_by_key(|item| item.size).map(|item| item.what)
    }

    fn may_drop(&self, what: Droppable) -> bool {
        match what {
            Droppable::Peer(ix) => !self.cx.links.contains_key(&ix),
            Droppable::Parts(_) => true,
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
