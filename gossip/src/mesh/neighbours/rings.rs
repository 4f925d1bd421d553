//! Chooses the neighbours of the local peer: the peers next to it on a few rings.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};

use crate::PeerId;
use crate::mesh::state::peer_index::{LOCAL_PEER, PeerIndex};

/// In a mesh with at most this number of living peers, all peers are neighbours.
pub(super) const FULL_MESH_MAX: usize = 6;

/// Maximum number of rings. A peer has at most two neighbours on each ring, so at most 8 in total. This is enough to
/// connect a thousand peers by paths of at most 6 hops.
const RINGS_MAX: usize = 4;

/// Position of a peer on each ring.
pub(super) type RingPositions = [u64; RINGS_MAX];

/// Domain separator: it is hashed first, so that other kinds of data with the same bytes get another hash.
const DOMAIN: &[u8] = b"scope rings 1\0";

/// The living peers, in a different order on each ring.
#[derive(Debug)]
pub(super) struct NeighbourRings {
    rings: [BTreeMap<(u64, PeerId), PeerIndex>; RINGS_MAX],
}

/// Computes the positions of a peer: the SHA-256 of its id, cut into four numbers.
pub(super) fn ring_positions(peer: PeerId) -> RingPositions {
    let hash = Sha256::new().chain_update(DOMAIN).chain_update(peer.as_bytes()).finalize();
    let mut places = RingPositions::default();
    for (place, bytes) in places.iter_mut().zip(hash.as_chunks().0) {
        *place = u64::from_be_bytes(*bytes);
    }
    places
}

impl NeighbourRings {
    /// Creates rings that contain only the local peer.
    pub(super) fn new(local: PeerId) -> NeighbourRings {
        let mut rings = NeighbourRings { rings: Default::default() };
        rings.insert(local, &ring_positions(local), LOCAL_PEER);
        rings
    }

    /// Adds a peer. Returns whether it is new.
    pub(super) fn insert(&mut self, peer: PeerId, places: &RingPositions, ix: PeerIndex) -> bool {
        let mut is_new = false;
        for (ring, place) in self.rings.iter_mut().zip(places) {
            is_new |= ring.insert((*place, peer), ix).is_none();
        }
        is_new
    }

    /// Removes a peer. Returns whether it was there.
    pub(super) fn remove(&mut self, peer: PeerId, places: &RingPositions) -> bool {
        let mut was_there = false;
        for (ring, place) in self.rings.iter_mut().zip(places) {
            was_there |= ring.remove(&(*place, peer)).is_some();
        }
        was_there
    }

    /// Number of peers, including the local one.
    pub(super) fn len(&self) -> usize {
        self.rings[0].len()
    }

    /// The peer after the local one on the first ring. `None` if the local peer is alone.
    pub(super) fn successor(&self, local: PeerId, places: &RingPositions) -> Option<PeerIndex> {
        let ring = &self.rings[0];
        ring.range((places[0], local)..).chain(ring).map(|(_, ix)| *ix).find(|ix| *ix != LOCAL_PEER)
    }

    /// The neighbours that the local peer should have.
    pub(super) fn neighbours(&self, local: PeerId, places: &RingPositions) -> BTreeSet<PeerIndex> {
        let mut wanted = BTreeSet::new();
        match self.len() {
            ..=FULL_MESH_MAX => wanted.extend(self.rings[0].values()),
            peers => {
                for (ring, place) in self.rings.iter().zip(places).take(rings_for(peers)) {
                    let here = (*place, local);
                    let before = ring.range(..here).next_back().or_else(|| ring.iter().next_back());
                    let after = ring.range(here..).find(|(at, _)| **at != here).or_else(|| ring.iter().next());
                    wanted.extend(before.into_iter().chain(after).map(|(_, ix)| *ix));
                }
            }
        }
        wanted.remove(&LOCAL_PEER);
        wanted
    }
}

/// Number of rings for a mesh of this size. More peers need more rings, so that the paths between them stay short.
fn rings_for(peers: usize) -> usize {
    match peers {
        0..=24 => 2,
        25..=200 => 3,
        _ => RINGS_MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u16) -> PeerId {
        let mut bytes = [0; 32];
        bytes[..2].copy_from_slice(&number.to_le_bytes());
        PeerId::from_bytes(bytes)
    }

    /// The neighbours that each peer chooses.
    fn graph(peers: u16) -> Vec<BTreeSet<u16>> {
        let own = |local: u16| {
            let mut rings = NeighbourRings::new(peer(local));
            for other in (0..peers).filter(|other| *other != local) {
                rings.insert(peer(other), &ring_positions(peer(other)), PeerIndex(u32::from(other) + 1));
            }
            let ixs = rings.neighbours(peer(local), &ring_positions(peer(local)));
            ixs.into_iter().map(|ix| u16::try_from(ix.0 - 1).unwrap()).collect()
        };
        (0..peers).map(own).collect()
    }

    /// Number of hops from the first peer to the farthest one.
    fn eccentricity(graph: &[BTreeSet<u16>]) -> Option<usize> {
        let mut seen = BTreeSet::from([0u16]);
        let mut front = seen.clone();
        for hops in 0..graph.len() {
            if seen.len() == graph.len() {
                return Some(hops);
            }
            front =
                front.iter().flat_map(|at| &graph[usize::from(*at)]).copied().filter(|at| !seen.contains(at)).collect();
            seen.extend(&front);
        }
        None
    }

    #[test]
    fn neighbours_are_mutual_and_connect_all_peers_within_a_few_hops() {
        // Columns: number of peers; maximum number of neighbours; maximum number of hops.
        let cases = [(1, 0, 0), (2, 1, 1), (6, 5, 1), (7, 4, 3), (24, 4, 6), (100, 6, 6), (1000, 8, 6)];
        for (peers, degree_max, hops_max) in cases {
            let graph = graph(peers);
            for (local, neighbours) in graph.iter().enumerate() {
                let local = u16::try_from(local).unwrap();
                assert!(neighbours.len() <= degree_max, "{peers} peers: {} neighbours", neighbours.len());
                assert!(neighbours.iter().all(|other| graph[usize::from(*other)].contains(&local)), "{peers} peers");
            }
            let hops = eccentricity(&graph).expect("all peers are connected");
            assert!(hops <= hops_max, "{peers} peers: {hops} hops");
        }
    }
}
