//! Dials former neighbours that the mesh has forgotten, so that a partition heals however long it has lasted.
//!
//! The mesh dials a silent peer only for some minutes. After that, two halves could meet only through a PEER or DNS, which may be gone. A
//! partition always cuts some link, so it is enough that each peer remembers its own neighbours.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use gossip::PeerId;
use gossip::mesh::{PeerLiveness, PeerStatus};

use super::former_neighbours::{Neighbour, neighbour};

/// Maximum number of remembered peers. The oldest gives way.
const PEERS_MAX: usize = 64;

/// Time between two dials, whatever the number of lost peers.
const DIAL_INTERVAL: Duration = Duration::from_secs(20);

/// A peer that is still live this long after the end of its link is not lost.
const FAREWELL: Duration = Duration::from_mins(2);

#[derive(Debug, Default)]
pub(super) struct LostNeighbours {
    /// The next one to dial is first.
    peers: VecDeque<FormerLink>,
    next_dial: Option<Instant>,
}

#[derive(Debug)]
struct FormerLink {
    peer: PeerId,
    addresses: Vec<SocketAddr>,
    linked_at: Instant,
}

impl LostNeighbours {
    /// Takes all peers that the mesh knows. Returns the one to dial now.
    pub(super) fn update(
        &mut self,
        now: Instant,
        known: &[PeerStatus],
        has_left: impl Fn(PeerId) -> bool,
    ) -> Option<Neighbour> {
        let life_of = |peer| known.iter().find(|status| status.origin.peer == peer).map(|status| status.life);
        self.follow(now, known.iter().filter_map(neighbour), life_of, has_left)
    }

    fn follow(
        &mut self,
        now: Instant,
        linked: impl Iterator<Item = Neighbour>,
        life_of: impl Fn(PeerId) -> Option<PeerLiveness>,
        has_left: impl Fn(PeerId) -> bool,
    ) -> Option<Neighbour> {
        for (peer, addresses) in linked {
            self.peers.retain(|former| former.peer != peer);
            self.peers.push_back(FormerLink { peer, addresses, linked_at: now });
        }
        self.peers.retain(|former| {
            let is_well = now > former.linked_at + FAREWELL && life_of(former.peer) == Some(PeerLiveness::Live);
            !is_well && !has_left(former.peer)
        });
        self.peers.drain(..self.peers.len().saturating_sub(PEERS_MAX));
        if self.next_dial.is_some_and(|next| now < next) {
            return None;
        }
        self.next_dial = Some(now + DIAL_INTERVAL);
        let position = self.peers.iter().position(|former| life_of(former.peer).is_none())?;
        self.peers.rotate_left(position + 1);
        self.peers.back().map(|former| (former.peer, former.addresses.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgotten_neighbours_are_dialled_in_turn_unless_they_have_left() {
        let id = |number| PeerId::from_bytes([number; 32]);
        let peer = |number| (id(number), vec![SocketAddr::from(([192, 0, 2, number], 4030))]);
        let start = Instant::now();
        let mut lost = LostNeighbours::default();
        assert_eq!(lost.follow(start, (1..=4).map(peer), |_| Some(PeerLiveness::Live), |_| false), None);
        // 3 has left, and 4 is live without a link.
        let life = |peer| Some(if peer == id(4) { PeerLiveness::Live } else { PeerLiveness::Gone });
        assert_eq!(lost.follow(start + 2 * FAREWELL, [].into_iter(), life, |peer| peer == id(3)), None);

        let a_week_later = start + Duration::from_hours(7 * 24);
        let dial =
            |step: u32| lost.follow(a_week_later + DIAL_INTERVAL / 2 * step, [].into_iter(), |_| None, |_| false);
        assert_eq!((0..6).filter_map(dial).collect::<Vec<_>>(), [1, 2, 1].map(peer));
    }
}
