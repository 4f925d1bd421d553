//! Dispatches each received message to the part of the mesh that handles it, and the events of each part to the other parts.

use bytes::Bytes;

use super::eviction::Droppable;
use super::liveness::{Evidence, Liveness, LivenessEvent};
use super::replication::{Attempt, CompleteInterval, Push, Reception};
use super::roles::Counterpart;
use super::state::context::Context;
use super::state::neighbour_link::{AnnouncedPeer, HandleTarget, NeighbourLink};
use super::state::peer_index::PeerIndex;
use super::state::peer_table::OriginVersion;
use super::trees::{self, Delivery, Request, TreeEvent, Trees};
use super::{Mesh, Output, ProtocolViolation, Role, Time, Urgency, frames};
use crate::wire::message::Message;
use crate::wire::peer_record::{PEER_RECORD_KEY, PeerRecord};
use crate::{Epoch, Interval, wire};

impl Mesh {
    pub(super) fn on_frame(&mut self, via: PeerIndex, frame: Bytes) {
        let link = self.cx.link(via);
        link.bytes_in += frame.len() as u64;
        link.incoming_urgency = Urgency::Urgent;
        self.liveness.on_frame(&mut self.cx, via, frame.len());
        self.cx.counters.frames_received += 1;
        for message in wire::decode(frame) {
            self.handle_liveness_events();
            let message = message.map_err(|error| {
                tracing::debug!(peer = %self.cx.peers[via].id, %error, "unreadable frame");
                ProtocolViolation::Malformed
            });
            if let Err(offence) = message.and_then(|message| self.on_message(via, message)) {
                return self.disconnect_violator(via, offence);
            }
            // A large frame can hold many expensive messages, so a flood ends it early.
            if self.cx.links.get(&via).is_none_or(NeighbourLink::is_flooded) {
                break;
            }
        }
        if self.cx.links.get(&via).is_some_and(NeighbourLink::is_flooded) {
            self.disconnect_violator(via, ProtocolViolation::Flood);
        }
        self.liveness.after_frame(&mut self.cx, via);
    }

    fn on_message(&mut self, via: PeerIndex, message: Message) -> Result<(), ProtocolViolation> {
        let now = self.cx.now;
        let link = self.cx.link(via);
        if link.greeted.is_some() == matches!(message, Message::Hello { .. }) {
            return Err(ProtocolViolation::OutOfTurn);
        }
        let counterpart = link.counterpart;
        if !counterpart.may_send(&message) {
            link.useless += 1;
            return Ok(());
        }
        match message {
            Message::Hello { origin, keep } => self.on_hello(via, origin, keep)?,
            Message::Name { handle, origin, version, silent_ms } => {
                let last_seen = now.saturating_sub(Time::from_millis(silent_ms.into()));
                let version = OriginVersion { epoch: origin.epoch, version };
                self.on_name(via, handle, AnnouncedPeer { id: origin.peer, version, last_seen })?;
            }
            Message::Keep(keep) => link.keep_theirs = keep,
            Message::KeepAlive { watch } if counterpart == Counterpart::Member => link.keep_alive.is_watched = watch,
            Message::KeepAlive { .. } => {} // in a star, the roles decide who watches
            Message::Lazy => link.incoming_urgency = Urgency::Lazy,
            Message::RollCall { .. } if counterpart == Counterpart::Viewer => {
                Liveness::on_roll_call_of_viewer(&mut self.cx, via);
            }
            Message::RollCall { id } => self.liveness.on_roll_call(&mut self.cx, via, id),
            Message::Digest(theirs) => self.replication.on_digest(&mut self.cx, via, theirs),
            Message::Have { handle, .. }
            | Message::Want { handle, .. }
            | Message::Graft { handle, .. }
            | Message::Prune { handle }
            | Message::Push { handle, .. }
            | Message::Beat { handle, .. }
            | Message::AskBeat { handle, .. }
            | Message::Lost { handle, .. } => match link.resolve_handle(handle) {
                None if counterpart == Counterpart::Member => return Err(ProtocolViolation::OutOfTurn),
                None => link.useless += 1,
                Some(HandleTarget::Row(ix, epoch)) => self.on_origin_message(via, ix, epoch, message)?,
                Some(HandleTarget::Refused) => {
                    if let (Message::Have { .. }, Some(waiting)) = (message, link.waiting.get_mut(&handle)) {
                        waiting.last_seen = now;
                    }
                }
            },
        }
        Ok(())
    }

    /// Handles a message about the run `epoch` of the peer `ix`.
    fn on_origin_message(
        &mut self,
        via: PeerIndex,
        ix: PeerIndex,
        epoch: Epoch,
        message: Message,
    ) -> Result<(), ProtocolViolation> {
        let cx = &mut self.cx;
        match message {
            Message::Have { version, .. } => {
                self.with_trees(|trees, cx| trees.on_have(cx, via, ix, OriginVersion { epoch, version }));
            }
            Message::Want { from, .. } => trees::on_want(cx, via, ix, from),
            Message::Graft { from, .. } => self.with_trees(|trees, cx| trees.on_graft(cx, via, ix, from)),
            Message::Prune { .. } => trees::on_prune(cx, via, ix),
            Message::Push { head, span, payload, .. } => {
                let is_allowed = self.trees.may_request(cx, via, ix);
                let is_response = self.trees.is_asked(via, ix);
                let delivery = self.on_push(&Push { via, ix, epoch, head, span, payload, is_allowed, is_response })?;
                self.with_trees(|trees, cx| trees.on_delivery(cx, via, ix, delivery));
            }
            Message::Beat { .. } | Message::Lost { .. } if cx.role == Role::Viewer => {
                self.liveness.on_verdict(cx, ix, matches!(message, Message::Lost { .. }));
            }
            Message::Beat { beat, .. } => {
                let evidence = self.liveness.on_heartbeat(cx, via, ix, epoch, beat)?;
                self.on_evidence(via, ix, evidence);
            }
            Message::Lost { beat, .. } => {
                let evidence = self.liveness.on_lost(cx, via, ix, epoch, beat)?;
                self.on_evidence(via, ix, evidence);
            }
            Message::AskBeat { chain, count, .. } => self.liveness.on_heartbeat_request(cx, via, ix, (chain, count)),
            Message::Hello { .. }
            | Message::Name { .. }
            | Message::Keep(_)
            | Message::KeepAlive { .. }
            | Message::Lazy
            | Message::RollCall { .. }
            | Message::Digest(_) => {} // not about an origin
        }
        Ok(())
    }

    // Results of the replication.

    fn on_push(&mut self, push: &Push) -> Result<Delivery, ProtocolViolation> {
        let host = self.cx.link(push.via).host;
        match self.replication.receive(&mut self.cx, push)? {
            Reception::Complete(whole) => self.apply(push.via, push.ix, whole),
            Reception::Part if self.evict_for_memory(host, 0, Droppable::Parts(push.ix)) => Ok(Delivery::Incomplete),
            Reception::Part => {
                self.replication.drop_parts(push.ix);
                Ok(Delivery::PartsTooLarge)
            }
            Reception::Dropped(delivery) => Ok(delivery),
        }
    }

    /// Applies an interval. If the memory is full, makes room and tries once more.
    fn apply(
        &mut self,
        via: PeerIndex,
        ix: PeerIndex,
        mut whole: CompleteInterval,
    ) -> Result<Delivery, ProtocolViolation> {
        let held = self.cx.peers[ix].held_version.version;
        let differences = self.replica().differences(&whole.interval);
        let mut attempt = self.replication.apply(&mut self.cx, &mut whole, self.trees.is_source(via, ix))?;
        if let Attempt::NoRoom(bytes) = attempt
            && self.evict_for_memory(self.cx.peers[ix].learned_from, bytes, Droppable::Peer(ix))
        {
            attempt = self.replication.apply(&mut self.cx, &mut whole, self.trees.is_source(via, ix))?;
        }
        match attempt {
            Attempt::Applied => {}
            Attempt::NoRoom(_) => return Ok(Delivery::AboveLimit),
            Attempt::Dropped(delivery) => return Ok(delivery),
        }
        self.take_peer_record(ix, &whole.interval);
        let reported = self.cx.peers[ix].last_seen_by_neighbours;
        self.mark_proven(ix, reported);
        // A requested version may be old, so it does not prove that the peer is alive now.
        let alive = if self.trees.is_asked(via, ix) { reported } else { self.cx.now };
        self.liveness.on_sign_of_life(self.cx.now, ix, alive);
        self.cx.outputs.push_back(Output::Changed { interval: whole.interval, held, differences });
        Ok(Delivery::Applied)
    }

    /// Reads the peer record, if the interval contains it.
    fn take_peer_record(&mut self, ix: PeerIndex, interval: &Interval) {
        let said = interval.changes().iter().rev().find(|change| change.key.as_bytes() == PEER_RECORD_KEY);
        let Some(value) = said.and_then(|change| change.value.as_ref()) else { return };
        match PeerRecord::decode(value) {
            Ok(roster) => {
                self.liveness.on_peer_record(ix, interval.origin(), &roster);
                self.cx.peers[ix].roster = Some(Box::new(roster));
                self.neighbours.choose_again(&mut self.cx);
            }
            Err(error) => tracing::debug!(peer = %self.cx.peers[ix].id, %error, "unreadable peer record"),
        }
    }

    // Events of the trees.

    /// Calls a method of the trees, and handles their events.
    pub(super) fn with_trees(&mut self, act: impl FnOnce(&mut Trees, &mut Context)) {
        act(&mut self.trees, &mut self.cx);
        while let Some(event) = self.trees.poll_event() {
            match event {
                TreeEvent::Send { to, origin, request } => self.send_request(to, origin, request),
                TreeEvent::Mute(via) => self.disconnect_violator(via, ProtocolViolation::Mute),
            }
        }
    }

    fn send_request(&mut self, to: PeerIndex, ix: PeerIndex, request: Request) {
        let Some(handle) = self.cx.links.get(&to).map(|link| link.handle(ix)) else { return };
        let message = match request {
            Request::Graft => Message::Graft { handle, from: self.replication.position(&self.cx.peers, ix) },
            Request::Want => Message::Want { handle, from: self.replication.position(&self.cx.peers, ix) },
            Request::Prune => Message::Prune { handle },
            Request::AskBeat => self.liveness.heartbeat_request(ix),
        };
        frames::queue_origin_message(&mut self.cx, &self.liveness, to, ix, message);
    }

    // Events of the liveness.

    pub(super) fn handle_liveness_events(&mut self) {
        while let Some(event) = self.liveness.poll_event(&mut self.cx) {
            match event {
                LivenessEvent::Changed(ix, life) => {
                    self.cx.outputs.push_back(Output::Life { peer: self.cx.peers[ix].id, life });
                    if self.cx.role == Role::Member {
                        self.neighbours.on_liveness_changed(&mut self.cx, ix, life);
                    }
                }
                LivenessEvent::Expired(ix) => self.forget(ix),
            }
        }
    }

    fn on_evidence(&mut self, via: PeerIndex, ix: PeerIndex, evidence: Evidence) {
        match evidence {
            Evidence::Nothing => {}
            Evidence::Alive { is_overdue } => {
                if is_overdue {
                    self.with_trees(|trees, cx| trees.prefer_parent(cx, via, ix));
                }
                self.liveness.forward_heartbeat(&mut self.cx, via, ix);
            }
            Evidence::Returned => {
                // The heartbeat may be old, so use the time that the neighbours have reported.
                self.mark_proven(ix, self.cx.peers[ix].last_seen_by_neighbours);
                self.with_trees(|trees, cx| trees.graft(cx, via, ix));
            }
            Evidence::Forged => self.with_trees(|trees, cx| trees.avoid_parent(cx, via, ix)),
        }
    }
}
