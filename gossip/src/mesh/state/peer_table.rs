//! The table of all known peers, including forgotten ones.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::{Index, IndexMut};

use super::peer_index::{LOCAL_PEER, PeerIndex};
use crate::mesh::Time;
use crate::wire::peer_record::PeerRecord;
use crate::{Epoch, PeerId, Version};

/// A version, together with the run that wrote it. Every version of a newer run is newer than all versions of an older run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mesh) struct OriginVersion {
    pub(in crate::mesh) epoch: Epoch,
    pub(in crate::mesh) version: Version,
}

/// One row of the table. Each part of the mesh has its own rows with the same [`PeerIndex`].
#[derive(Debug)]
pub(in crate::mesh) struct PeerEntry {
    pub(in crate::mesh) id: PeerId,
    pub(in crate::mesh) held_version: OriginVersion,

    /// The host that the peer was learned from, see [`PeerSource`](crate::mesh::eviction::PeerSource).
    pub(in crate::mesh) learned_from: IpAddr,
    pub(in crate::mesh) known_since: Time,
    /// Whether the peer itself has proven that it exists, by a signed state or a link.
    pub(in crate::mesh) is_proven: bool,
    /// The latest time at which a neighbour got a sign of life from the peer, according to the messages of the neighbours.
    /// These reports are not verified.
    pub(in crate::mesh) last_seen_by_neighbours: Time,
    pub(in crate::mesh) roster: Option<Box<PeerRecord>>,
    /// The version held when the peer was forgotten. `None` if the peer is not forgotten.
    pub(in crate::mesh) forgotten_version: Option<OriginVersion>,
}

impl PeerEntry {
    pub(in crate::mesh) fn new(id: PeerId, now: Time, learned_from: IpAddr) -> PeerEntry {
        PeerEntry {
            id,
            held_version: OriginVersion::default(),
            learned_from,
            known_since: now,
            is_proven: false,
            last_seen_by_neighbours: Time::ZERO,
            roster: None,
            forgotten_version: None,
        }
    }

    /// Whether the peer has proven that it exists, and is not forgotten.
    pub(in crate::mesh) fn is_known(&self) -> bool {
        self.forgotten_version.is_none() && self.is_proven
    }

    /// Marks the peer as forgotten without a last version. Its row then stores nothing of value, see [`PeerTable::vacant`].
    pub(in crate::mesh) fn vacate(&mut self) {
        self.forgotten_version = Some(OriginVersion::default());
    }
}

#[derive(Debug)]
pub(in crate::mesh) struct PeerTable {
    rows: Vec<PeerEntry>,
    /// Never iterated, so its random order has no effect.
    index: HashMap<PeerId, PeerIndex>,
    rows_max: usize,
}

impl PeerTable {
    /// Creates a table that contains only the local peer, in row [`LOCAL_PEER`].
    pub(in crate::mesh) fn new(local: PeerId, rows_max: usize, now: Time) -> PeerTable {
        let me = PeerEntry::new(local, now, Ipv4Addr::LOCALHOST.into());
        PeerTable { rows: vec![me], index: HashMap::from([(local, LOCAL_PEER)]), rows_max }
    }

    pub(in crate::mesh) fn find(&self, id: PeerId) -> Option<PeerIndex> {
        self.index.get(&id).copied()
    }

    pub(in crate::mesh) fn is_full(&self) -> bool {
        self.rows.len() >= self.rows_max
    }

    /// Adds a row for a new peer. The table must not be full.
    pub(in crate::mesh) fn add(&mut self, peer: PeerEntry) -> PeerIndex {
        let ix = PeerIndex(u32::try_from(self.rows.len()).expect("the table has fewer than 2^32 rows"));
        self.index.insert(peer.id, ix);
        self.rows.push(peer);
        ix
    }

    /// A row that a new peer can use: there is no link to the peer in this row, and the peer was forgotten or has not
    /// proven its existence.
    pub(in crate::mesh) fn unused(
        &self,
        is_linked: impl Fn(PeerIndex) -> bool,
        last_seen: impl Fn(PeerIndex) -> Time,
    ) -> Option<PeerIndex> {
        let is_unused = |(ix, peer): &(PeerIndex, &PeerEntry)| {
            (peer.forgotten_version.is_some() || !peer.is_proven) && !is_linked(*ix)
        };
        let unused = self.named().filter(is_unused);
        unused.min_by_key(|(ix, peer)| (peer.is_proven, last_seen(*ix))).map(|(ix, _)| ix)
    }

    /// The first row without a link whose peer is forgotten and has left no version.
    pub(in crate::mesh) fn vacant(&self, is_linked: impl Fn(PeerIndex) -> bool) -> Option<PeerIndex> {
        let empty = self.named().filter(|(_, peer)| peer.forgotten_version == Some(OriginVersion::default()));
        empty.map(|(ix, _)| ix).find(|ix| !is_linked(*ix))
    }

    /// Gives a row to another peer.
    pub(in crate::mesh) fn replace(&mut self, ix: PeerIndex, peer: PeerEntry) {
        self.index.insert(peer.id, ix);
        let previous = std::mem::replace(&mut self[ix], peer);
        self.index.remove(&previous.id);
    }

    /// All rows.
    pub(in crate::mesh) fn all(&self) -> impl Iterator<Item = PeerIndex> + use<> {
        (0..u32::try_from(self.rows.len()).unwrap_or(u32::MAX)).map(PeerIndex)
    }

    /// All rows except those of the local peer, of forgotten peers, and of peers that have not proven their existence.
    pub(in crate::mesh) fn others(&self) -> impl Iterator<Item = (PeerIndex, &PeerEntry)> {
        self.all().zip(&self.rows).skip(1).filter(|(_, peer)| peer.is_known())
    }

    /// All rows except that of the local peer.
    pub(in crate::mesh) fn named(&self) -> impl Iterator<Item = (PeerIndex, &PeerEntry)> {
        self.all().zip(&self.rows).skip(1)
    }
}

impl Index<PeerIndex> for PeerTable {
    type Output = PeerEntry;

    fn index(&self, ix: PeerIndex) -> &PeerEntry {
        &self.rows[ix.0 as usize]
    }
}

impl IndexMut<PeerIndex> for PeerTable {
    fn index_mut(&mut self, ix: PeerIndex) -> &mut PeerEntry {
        &mut self.rows[ix.0 as usize]
    }
}
