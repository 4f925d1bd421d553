//! Opens and closes links, and assigns rows of the peer table.

use super::eviction::PeerSource;
use super::neighbour_link::NeighbourLink;
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::peer_table::PeerEntry;
use super::{DisconnectReason, Mesh, Output, ProtocolViolation, Time};
use crate::PeerId;
use crate::message::Message;
use crate::network::network;

impl Mesh {
    pub(super) fn on_link_up(&mut self, now: Time, peer: PeerId, address: std::net::SocketAddr, dialed: bool) {
        let source = PeerSource::Connected(network(address.ip()));
        let Some(ix) = self.row(now, peer, now, source) else {
            self.outputs.push_back(Output::Disconnect { peer, why: DisconnectReason::Unwanted });
            return;
        };
        if ix == LOCAL_PEER || self.dialler.is_banned(now, ix) {
            let why = if ix == LOCAL_PEER {
                DisconnectReason::Unwanted
            } else {
                DisconnectReason::Misbehaved(ProtocolViolation::OutOfTurn)
            };
            self.outputs.push_back(Output::Disconnect { peer, why });
            return;
        }
        self.peers[ix].learned_from = source.host();
        self.dialler.on_link_up(now, ix, address, dialed);
        self.on_link_down(now, ix);
        if self.links.is_empty() {
            // Other peers may have forgotten this peer. They accept it again only with a proof that it is alive, and a new
            // version is such a proof. Publish a new version even if the time without links seems short, because the clock
            // of a sleeping machine may stand still.
            self.new_chain(now);
        }
        let mut link = NeighbourLink::new(address, dialed, now);
        link.control.push(Message::Hello { origin: self.origin, keep: true });
        // Announce the versions of all held origins. Together, these announcements are the digest of this peer.
        for ix in self.peers.all() {
            link.haves.push(ix);
        }
        self.links.insert(ix, link);
        self.ready.insert(ix);
        self.neighbours_changed(now);
    }

    /// The row of a peer. Adds a row for a new peer. If the table is full, the new peer replaces another peer, or must wait
    /// (`None`). `heard` is the time of the peer's last sign of life.
    pub(super) fn row(&mut self, now: Time, peer: PeerId, heard: Time, source: PeerSource) -> Option<PeerIndex> {
        if let Some(ix) = self.peers.find(peer) {
            return Some(ix);
        }
        let entry = PeerEntry::new(peer, now, source.host());
        let ix = if self.peers.is_full() {
            let unused = self.peers.unused(|ix| self.links.contains_key(&ix), |ix| self.detector.heard_at(ix));
            let ix = unused.or_else(|| self.evict_for_peer(now, source))?;
            self.drop_pull(ix);
            self.forget_row(ix);
            self.peers.replace(ix, entry);
            ix
        } else {
            self.peers.add(entry)
        };
        self.detector.assign(ix, heard);
        self.dialler.reset(ix);
        Some(ix)
    }

    /// Drops the facts of a peer. Its row keeps the number of its last version.
    pub(super) fn forget(&mut self, now: Time, ix: PeerIndex) {
        self.drop_pull(ix);
        self.detector.forget(ix);
        let peer = &mut self.peers[ix];
        let id = peer.id;
        peer.forgotten_version = Some(std::mem::take(&mut peer.held_version));
        peer.replication.clear();
        peer.roster = None;
        peer.tree.take_parent();
        self.rings.remove(id, &peer.places);
        self.replica.forget(id);
        for link in self.links.values_mut() {
            // If the peer returns, send `Message::Name` again, because this message contains the time since the last sign of
            // life.
            link.origin_state_mut(ix).named_epoch = None;
        }
        self.neighbours_changed(now);
        self.outputs.push_back(Output::Forgotten { peer: id });
    }

    /// Removes all references to a row, because another peer uses it now.
    fn forget_row(&mut self, ix: PeerIndex) {
        self.backlog.remove(&ix);
        let (id, last_heard_at) = (self.peers[ix].id, self.detector.heard_at(ix));
        self.links.values_mut().for_each(|link| link.forget(ix, id, last_heard_at));
        for peer in self.peers.iter_mut() {
            peer.tree.drop_announcement(ix);
        }
    }

    /// Removes a link, and finds other neighbours for the origins whose changes came over it.
    pub(super) fn on_link_down(&mut self, now: Time, gone: PeerIndex) {
        let Some(link) = self.links.remove(&gone) else { return };
        self.ready.remove(&gone);
        for ix in self.peers.all() {
            let peer = &mut self.peers[ix];
            let had_announced = peer.tree.drop_announcement(gone);
            let was_asked = peer.replication.pull.take_if(|pull| pull.via == gone).is_some();
            if peer.tree.leave(gone) {
                self.find_parent(now, ix);
            } else if had_announced || was_asked {
                self.catch_up(now, ix);
            }
        }
        if link.greeted.is_some() && (link.keep_ours || link.keep_theirs) {
            self.detector.on_link_failed(now, gone);
        }
        self.neighbours_changed(now);
    }

    pub(super) fn sent(&mut self, now: Time, to: PeerId, bytes: usize) {
        if let Some((ix, link)) = self.peers.find(to).and_then(|ix| Some((ix, self.links.get_mut(&ix)?))) {
            link.on_bytes_written(now, bytes);
            self.ready.insert(ix);
        }
    }

    pub(super) fn link_due(&mut self, now: Time, at: Time, ix: PeerIndex) {
        if self.links.get(&ix).is_some_and(|link| link.due == Some(at) && at <= now) {
            self.ready.insert(ix);
        }
    }
}
