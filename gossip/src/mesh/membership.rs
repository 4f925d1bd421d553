//! Tells all parts when a link opens or closes, and when a peer gets or loses its row in the peer table.

use std::net::{IpAddr, SocketAddr};

use limits::network;

use super::eviction::{Droppable, Eviction, PeerSource, Room};
use super::roles::Counterpart;
use super::state::neighbour_link::{AnnouncedPeer, HandleTarget, LinkInitiator, NeighbourLink};
use super::state::peer_index::{LOCAL_PEER, PeerIndex};
use super::state::peer_table::PeerEntry;
use super::trees::Delivery;
use super::{DisconnectReason, Mesh, Output, ProtocolViolation, ReachedLimit, Role, Time};
use crate::wire::message::{Message, OriginHandle};
use crate::{OriginId, PeerId};

/// Announced peers must wait if there is no room for them. Each second, at most this number of them is added for each
/// neighbour.
const WAITING_ADDED_MAX: usize = 64;

impl Mesh {
    pub(super) fn on_link_up(
        &mut self,
        peer: PeerId,
        counterpart: Counterpart,
        address: SocketAddr,
        initiator: LinkInitiator,
    ) {
        let source = PeerSource::Connected(network(address.ip()));
        let Some(ix) = self.row(peer, self.cx.now, source) else {
            self.cx.outputs.push_back(Output::Disconnect { peer, why: DisconnectReason::Unwanted });
            return;
        };
        if ix == LOCAL_PEER || self.neighbours.is_banned(self.cx.now, ix) {
            let why = if ix == LOCAL_PEER {
                DisconnectReason::Unwanted
            } else {
                DisconnectReason::Misbehaved(ProtocolViolation::OutOfTurn)
            };
            self.cx.outputs.push_back(Output::Disconnect { peer, why });
            return;
        }
        self.cx.peers[ix].learned_from = source.host();
        self.neighbours.on_link_up(&mut self.cx, ix, address, initiator);
        self.on_link_down(ix);
        self.trees.allow_own_request();
        if counterpart == Counterpart::Viewer {
            self.dismiss(ix); // the service stores nothing about a viewer but its link
        }
        if self.cx.links.is_empty() && self.cx.role.publishes() {
            // Other peers may have forgotten this peer. They accept it again only with a proof that it is alive, and a new
            // version is such a proof. Publish a new version even if the time without links seems short, because the clock
            // of a sleeping machine may stand still.
            self.new_chain();
        }
        let mut link = NeighbourLink::new(ix, counterpart, address, initiator, self.cx.now);
        link.control.push(Message::Hello { origin: self.origin(), keep: true });
        // Announce the versions of all held origins. Together, these announcements are the digest of this peer.
        for ix in self.cx.peers.all() {
            if link.carries(ix) && self.cx.role != Role::Viewer {
                link.haves.push(ix);
            }
        }
        self.cx.links.insert(ix, link);
        self.cx.ready.insert(ix);
    }

    pub(super) fn on_hello(&mut self, via: PeerIndex, origin: OriginId, keep: bool) -> Result<(), ProtocolViolation> {
        if origin.peer != self.cx.peers[via].id {
            return Err(ProtocolViolation::OutOfTurn);
        }
        self.cx.link(via).greeted = Some(origin.epoch);
        if self.cx.link(via).counterpart != Counterpart::Viewer {
            self.mark_proven(via, self.cx.now);
            self.liveness.on_connected(&mut self.cx, via);
        }
        self.neighbours.on_hello(&mut self.cx, via, keep);
        Ok(())
    }

    /// Removes a link, and finds other neighbours for the origins whose changes came over it.
    pub(super) fn on_link_down(&mut self, gone: PeerIndex) {
        let Some(link) = self.cx.links.remove(&gone) else { return };
        self.cx.ready.remove(&gone);
        self.with_trees(|trees, cx| trees.on_link_down(cx, gone));
        self.liveness.on_link_down(&mut self.cx, gone, &link);
        if link.counterpart.is_service() {
            self.dismiss(gone); // the next service may have another key
        }
        self.neighbours.choose_again(&mut self.cx);
    }

    /// Disconnects a neighbour that violated the protocol, and bans it unless an overload can explain the violation.
    pub(super) fn disconnect_violator(&mut self, ix: PeerIndex, offence: ProtocolViolation) {
        self.cx.counters.count(offence);
        // A slow neighbour looks mute, and frames that have queued up on either side look like a flood. A ban would not stop an
        // attacker, who can reset both limits with a new link.
        if matches!(offence, ProtocolViolation::Mute | ProtocolViolation::Flood) {
            tracing::warn!(peer = %self.cx.peers[ix].id, ?offence, "disconnected a neighbour; it or this host may be overloaded");
            return self.hang_up(ix, DisconnectReason::Unwanted);
        }
        tracing::warn!(peer = %self.cx.peers[ix].id, ?offence, "disconnected a neighbour that violated the protocol");
        self.neighbours.ban(self.cx.now, ix);
        self.hang_up(ix, DisconnectReason::Misbehaved(offence));
    }

    pub(super) fn hang_up(&mut self, ix: PeerIndex, why: DisconnectReason) {
        self.cx.outputs.push_back(Output::Disconnect { peer: self.cx.peers[ix].id, why });
        self.on_link_down(ix);
    }

    pub(super) fn on_name(
        &mut self,
        via: PeerIndex,
        handle: OriginHandle,
        peer: AnnouncedPeer,
    ) -> Result<(), ProtocolViolation> {
        if self.cx.role != Role::Member {
            self.on_name_in_star(via, handle, peer);
            return Ok(());
        }
        let handles_max = self.handles_max(via);
        if !self.cx.link(via).assign_handle(handle, HandleTarget::Refused, handles_max) {
            return Err(ProtocolViolation::OutOfTurn);
        }
        let is_new = self.cx.peers.find(peer.id).is_none();
        if is_new && !self.cx.link(via).waiting.is_empty() {
            let link = self.cx.link(via);
            link.useless += 1;
            link.waiting.insert(handle, peer); // peers that were announced earlier are still waiting
        } else {
            self.add_announced_peer(via, handle, peer);
        }
        Ok(())
    }

    /// Assigns a row to an announced peer and requests its facts. If a limit is reached, the peer must wait.
    pub(super) fn add_announced_peer(&mut self, via: PeerIndex, handle: OriginHandle, peer: AnnouncedPeer) {
        let AnnouncedPeer { id, version, last_seen } = peer;
        let is_new = self.cx.peers.find(id).is_none();
        if is_new && self.cx.now.saturating_sub(last_seen) >= self.config.forget_after {
            self.cx.link(via).waiting.remove(&handle);
            return;
        }
        let host = self.cx.link(via).host;
        // A viewer learns of all peers from one neighbour, so it has no budget.
        let row = if is_new && self.cx.role == Role::Member && !self.cx.budgets.take_peer(self.cx.now, host) {
            self.cx.reached_limits.record(self.cx.now, ReachedLimit::AnnouncedPeers { host });
            None
        } else {
            self.row(id, last_seen, PeerSource::Announced(host))
        };
        let Some(ix) = row else {
            self.cx.link(via).waiting.insert(handle, peer);
            return;
        };
        let handles_max = self.handles_max(via);
        self.cx.link(via).assign_handle(handle, HandleTarget::Row(ix, version.epoch), handles_max);
        self.cx.peers[ix].last_seen_by_neighbours = self.cx.peers[ix].last_seen_by_neighbours.max(last_seen);
        self.with_trees(|trees, cx| trees.on_neighbour_version(cx, via, ix, version));
    }

    /// Adds announced peers that had to wait, as far as there is room now. Neighbours with few waiting peers come first, and
    /// the peers of each neighbour in random order. So a neighbour that announces many peers cannot delay all others.
    pub(super) fn add_waiting_peers(&mut self) {
        use rand::seq::SliceRandom as _;
        let waiting = self.cx.links.iter().filter(|(_, link)| !link.waiting.is_empty());
        let mut waiting: Vec<(usize, PeerIndex)> = waiting.map(|(via, link)| (link.waiting.len(), *via)).collect();
        waiting.sort_unstable();
        for (_, via) in waiting {
            let peers = self.cx.links[&via].waiting.iter().map(|(handle, peer)| (*handle, *peer));
            let (known, mut new): (Vec<_>, Vec<_>) = peers.partition(|(_, peer)| self.cx.peers.find(peer.id).is_some());
            new.shuffle(&mut self.cx.rng);
            new.truncate(WAITING_ADDED_MAX);
            for (handle, peer) in known.into_iter().chain(new) {
                self.add_announced_peer(via, handle, peer);
            }
        }
    }

    /// The row of a peer. Adds a row for a new peer. If the table is full, the new peer replaces another peer, or must wait
    /// (`None`). `last_seen` is the time of the peer's last sign of life.
    fn row(&mut self, peer: PeerId, last_seen: Time, source: PeerSource) -> Option<PeerIndex> {
        if let Some(ix) = self.cx.peers.find(peer) {
            return Some(ix);
        }
        let entry = PeerEntry::new(peer, self.cx.now, source.host());
        let is_linked = |ix| self.cx.links.contains_key(&ix);
        let vacant = if self.cx.role == Role::Member { None } else { self.cx.peers.vacant(is_linked) };
        let ix = if vacant.is_some() || self.cx.peers.is_full() {
            let unused = vacant.or_else(|| self.cx.peers.unused(is_linked, |ix| self.liveness.last_seen(ix)));
            let ix = unused.or_else(|| self.evict_for_peer(source))?;
            self.trees.release(&mut self.cx, ix);
            self.clear_row_on_links(ix);
            self.cx.peers.replace(ix, entry);
            ix
        } else {
            self.cx.peers.add(entry)
        };
        self.liveness.assign(ix, last_seen);
        self.trees.assign(ix);
        self.replication.assign(ix);
        self.neighbours.assign(ix, peer);
        Some(ix)
    }

    /// Resets the state of a row on all links, so that another peer can use the row.
    pub(super) fn clear_row_on_links(&mut self, ix: PeerIndex) {
        let previous = self.cx.peers[ix].id;
        let last_seen = self.liveness.last_seen(ix);
        self.cx.links.carrying_mut(ix).for_each(|(_, link)| link.forget(ix, previous, last_seen));
    }

    /// Records that a peer has proven its existence. If the peer was forgotten, it is known again from now on. `alive`
    /// is the time of its last sign of life.
    pub(super) fn mark_proven(&mut self, ix: PeerIndex, alive: Time) {
        let peer = &mut self.cx.peers[ix];
        let was_forgotten = peer.forgotten_version.take().is_some();
        let was_proven = std::mem::replace(&mut peer.is_proven, true);
        if was_forgotten {
            self.trees.on_returned(ix);
            self.liveness.on_sign_of_life(self.cx.now, ix, alive);
        }
        if was_forgotten || !was_proven {
            self.liveness.track(self.cx.now, ix);
            self.handle_liveness_events();
        }
    }

    /// Drops the facts of a peer. Its row keeps the number of its last version.
    pub(super) fn forget(&mut self, ix: PeerIndex) {
        let cx = &mut self.cx;
        self.trees.forget(cx, ix);
        self.liveness.forget(cx, ix);
        self.replication.forget(cx, ix);
        self.neighbours.forget(cx, ix);
        cx.outputs.push_back(Output::Forgotten { peer: cx.peers[ix].id });
        if cx.role == Role::Service {
            self.free_publisher_row(ix);
        }
    }

    /// Forgets a peer to make room for a new one, and returns its row.
    fn evict_for_peer(&mut self, source: PeerSource) -> Option<PeerIndex> {
        let dropped = self.eviction().for_peer(source)?;
        self.evict(dropped);
        Some(dropped.origin())
    }

    /// Frees memory until there is room for `bytes` more bytes from `host`. Never drops `needed`. Returns `false` if this is not
    /// possible, because the host already uses too much.
    pub(super) fn evict_for_memory(&mut self, host: IpAddr, bytes: usize, needed: Droppable) -> bool {
        loop {
            match self.eviction().for_memory(host, bytes, needed) {
                Room::Enough => return true,
                Room::Drop(dropped) => self.evict(dropped),
                Room::Lacking => return false,
            }
        }
    }

    fn eviction(&mut self) -> Eviction<'_> {
        Eviction {
            cx: &mut self.cx,
            limits: self.config.limits,
            replication: &self.replication,
            liveness: &self.liveness,
        }
    }

    fn evict(&mut self, what: Droppable) {
        match what {
            Droppable::Peer(ix) => {
                self.with_trees(|trees, _| trees.prune_parent(ix));
                self.forget(ix);
            }
            Droppable::Parts(ix) => {
                self.replication.drop_parts(ix);
                if let Some(via) = self.trees.asked(ix) {
                    self.with_trees(|trees, cx| trees.on_delivery(cx, via, ix, Delivery::PartsTooLarge));
                }
            }
        }
    }
}
