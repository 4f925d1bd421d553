//! How the peers of a star assign and free the rows of their peer table. [`roles`](super::roles) says which messages they
//! accept, and `liveness/verdicts.rs` how they decide who is alive.

use super::Mesh;
use super::roles::Counterpart;
use super::state::neighbour_link::{AnnouncedPeer, HandleTarget};
use super::state::peer_index::PeerIndex;
use super::state::peer_table::OriginVersion;
use crate::Version;
use crate::wire::message::OriginHandle;

/// Between a service and a viewer, handles below this number are always accepted. The tables of the two sides can differ in
/// size, so the size of the local table is no limit for the handles of the other side.
const HANDLES_MIN: usize = 16 * 1024;

impl Mesh {
    /// Limit for the handles that a neighbour assigns.
    pub(super) fn handles_max(&self, via: PeerIndex) -> usize {
        let origins_max = self.config.limits.origins_max;
        match self.cx.links[&via].counterpart {
            Counterpart::Member => origins_max,
            Counterpart::Publisher | Counterpart::ServiceOfPublisher => 1,
            Counterpart::Viewer | Counterpart::ServiceOfViewer => origins_max.max(HANDLES_MIN),
        }
    }

    /// Handles a name from a neighbour in a star. Only the service can introduce a peer, and only to a viewer.
    pub(super) fn on_name_in_star(&mut self, via: PeerIndex, handle: OriginHandle, peer: AnnouncedPeer) {
        let handles_max = self.handles_max(via);
        let row = self.cx.peers.find(peer.id);
        let link = self.cx.link(via);
        if !link.assign_handle(handle, HandleTarget::Refused, handles_max) || row.is_some_and(|ix| !link.carries(ix)) {
            link.useless += 1;
            return;
        }
        match (link.counterpart, row) {
            (Counterpart::ServiceOfViewer, None) => self.add_announced_peer(via, handle, peer),
            (Counterpart::ServiceOfViewer, Some(ix)) => {
                self.follow_service(via, ix, peer.version);
                self.add_announced_peer(via, handle, peer);
            }
            (_, None) => link.useless += 1,
            // A viewer needs the handle for its requests. Its version and its time say nothing about the publisher.
            (Counterpart::Viewer, Some(ix)) => {
                link.assign_handle(handle, HandleTarget::Row(ix, peer.version.epoch), handles_max);
            }
            (_, Some(_)) => self.add_announced_peer(via, handle, peer),
        }
    }

    /// Prepares a viewer for the version of a known peer that the service holds. It can be older than the version held here:
    /// a new service cannot tell that a publisher runs from a restored state directory. The viewer then starts again.
    fn follow_service(&mut self, via: PeerIndex, ix: PeerIndex, at: OriginVersion) {
        let of = self.cx.link(via).origin_state_mut(ix);
        // The service drops the handles of a peer that it forgets, so the next request needs a new name.
        (of.named_epoch, of.held_version) = (None, at);
        if at.version == Version::ZERO {
            return;
        }
        if at < self.cx.peers[ix].held_version {
            self.forget(ix);
        }
        let peer = &mut self.cx.peers[ix];
        if peer.forgotten_version.take().is_some() {
            peer.is_proven = false;
        }
    }

    /// Forgets a peer, if it is known, and lets the next new peer take its row as soon as there is no link to it.
    pub(super) fn dismiss(&mut self, ix: PeerIndex) {
        if self.cx.peers[ix].is_known() {
            self.forget(ix);
        }
        self.cx.peers[ix].vacate();
    }

    /// Frees the row of a publisher that the service has forgotten. The service needs no last version, because only the
    /// publisher itself can announce its origin.
    pub(super) fn free_publisher_row(&mut self, ix: PeerIndex) {
        self.cx.peers[ix].vacate();
        self.clear_row_on_links(ix);
    }
}
