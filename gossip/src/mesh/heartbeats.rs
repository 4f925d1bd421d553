//! Sends and receives the messages of [`liveness`](super::liveness), and handles the events of the failure detector.

use std::time::Duration;

use rand::RngExt as _;

use super::liveness::{HeartbeatOutcome, LivenessEvent, OwnHeartbeats, PeerLiveness, ReportOutcome};
use super::neighbour_link::NeighbourLink;
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::{FAULTS_STEP, Mesh, Output, ProtocolViolation, Time, Timer, USELESS_STEP};
use crate::message::Message;
use crate::peer_record::{PEER_RECORD_KEY, PeerRecord};
use crate::signing::Heartbeat;
use crate::{Epoch, Interval, OriginId};

/// Each hop delays a report, or a heartbeat that peers wait for, by up to this time. So several can be sent together.
const URGENT_DELAY: Duration = Duration::from_millis(10);

/// A neighbour is disconnected if it sends forged heartbeats for more than this number of origins. A few are tolerated,
/// because the heartbeats also look forged if two machines use the same key by mistake.
const FORGED_MAX: usize = 3;

impl Mesh {
    /// The next time at which [`Mesh::run_liveness`] has work.
    pub(super) fn liveness_timeout(&self) -> Time {
        let keep_alives = self.links.values().filter_map(|link| link.keep_alive.deadline());
        keep_alives.fold(self.detector.next_check().min(self.heartbeats.due_at()), Time::min)
    }

    /// Applies the time limits that have passed, and handles the events of the failure detector.
    pub(super) fn run_liveness(&mut self, now: Time) {
        for (&ix, link) in &mut self.links {
            if link.keep_alive.take_late(now) {
                self.detector.on_link_failed(now, ix);
            }
        }
        if self.detector.next_check() <= now {
            self.detector.check(now);
        }
        self.handle_liveness_events(now);
        if self.heartbeats.due_at() <= now {
            match self.heartbeats.advance(now) {
                Some(_) => self.spread_heartbeat(now, LOCAL_PEER),
                None => self.new_chain(now),
            }
        }
    }

    pub(super) fn handle_liveness_events(&mut self, now: Time) {
        while let Some(event) = self.detector.poll_event() {
            match event {
                LivenessEvent::Changed(ix, life) => self.on_liveness_changed(now, ix, life),
                LivenessEvent::Lost(ix) => {
                    for to in self.neighbours() {
                        self.queue_heartbeat(to, ix, now + URGENT_DELAY);
                    }
                }
                LivenessEvent::RollCallNeeded => {
                    let id = self.rng.random();
                    self.on_roll_call(now, id);
                }
                LivenessEvent::Expired(ix) if !self.links.contains_key(&ix) => self.forget(now, ix),
                LivenessEvent::Expired(_) => {}
            }
        }
    }

    fn on_liveness_changed(&mut self, now: Time, ix: PeerIndex, life: PeerLiveness) {
        let peer = &self.peers[ix];
        self.outputs.push_back(Output::Life { peer: peer.id, life });
        let differs = match life {
            PeerLiveness::Live => self.rings.insert(peer.id, &peer.places, ix),
            PeerLiveness::Suspect | PeerLiveness::Gone => self.rings.remove(peer.id, &peer.places),
        };
        if differs {
            self.neighbours_changed(now);
        }
    }

    /// Asks the next peer on the first ring to watch this peer. While there is no link to it, all neighbours watch.
    pub(super) fn choose_watchers(&mut self) {
        let next = self.rings.successor(self.origin.peer, &self.peers[LOCAL_PEER].places);
        let next = next.filter(|next| self.links.contains_key(next));
        for (&ix, link) in &mut self.links {
            let watch = next.is_none_or(|next| next == ix);
            if std::mem::replace(&mut link.keep_alive.is_watcher, watch) != watch {
                link.control.push(Message::KeepAlive { watch });
                self.ready.insert(ix);
            }
        }
    }

    pub(super) fn send_keep_alives(&mut self, now: Time) {
        for (&ix, link) in &mut self.links {
            if link.keep_alive.is_due(now) && link.control.is_empty() {
                link.control.push(Message::KeepAlive { watch: link.keep_alive.is_watcher });
                self.ready.insert(ix);
            }
        }
    }

    pub(super) fn on_roll_call(&mut self, now: Time, id: u64) {
        if self.detector.on_roll_call(now, id) {
            for to in self.neighbours() {
                self.queue_message(to, Message::RollCall { id });
            }
            self.heartbeats.request();
        }
    }

    /// Starts a new heartbeat chain. This publishes a new version.
    pub(super) fn new_chain(&mut self, now: Time) {
        let (number, every) = (self.heartbeats.chain().number() + 1, self.heartbeats.every());
        self.heartbeats = OwnHeartbeats::new(now, &mut self.rng, self.origin, number, every);
        self.publish_peer_record(now);
    }

    pub(super) fn on_heartbeat(
        &mut self,
        now: Time,
        via: PeerIndex,
        ix: PeerIndex,
        epoch: Epoch,
        beat: Heartbeat,
    ) -> Result<(), ProtocolViolation> {
        let peer = &self.peers[ix];
        match self.detector.on_heartbeat(now, ix, OriginId { peer: peer.id, epoch }, beat) {
            Err(_) => return self.on_forged_heartbeat(now, via, ix),
            Ok(HeartbeatOutcome::Useless) => self.link(via).useless += 1,
            Ok(_) if peer.forgotten_version.is_some() => {
                // The heartbeat may be old, so use the time that the neighbours have reported.
                self.mark_proven(now, ix, peer.last_heard_by_neighbours);
                self.graft(now, via, ix);
            }
            Ok(outcome) => {
                if outcome == HeartbeatOutcome::Overdue && peer.tree.parent() != Some(via) {
                    self.graft(now, via, ix);
                }
                self.link(via).origin_state_mut(ix).awaits_heartbeat = false;
                self.spread_heartbeat(now, ix);
            }
        }
        Ok(())
    }

    /// Handles a neighbour's report that a peer is lost. The neighbour gets a later heartbeat as soon as there is one.
    pub(super) fn on_lost(
        &mut self,
        now: Time,
        via: PeerIndex,
        ix: PeerIndex,
        epoch: Epoch,
        beat: Heartbeat,
    ) -> Result<(), ProtocolViolation> {
        if ix == LOCAL_PEER {
            self.on_heartbeat_request(now, via, ix, (beat.chain, beat.count));
            return Ok(());
        }
        match self.detector.on_report(now, ix, OriginId { peer: self.peers[ix].id, epoch }, beat) {
            Err(_) => return self.on_forged_heartbeat(now, via, ix),
            Ok(ReportOutcome::Outdated) => self.queue_heartbeat(via, ix, now),
            Ok(ReportOutcome::Current) => self.link(via).origin_state_mut(ix).awaits_heartbeat = true,
        }
        Ok(())
    }

    /// A neighbour asks for a heartbeat after `theirs` (chain and count).
    pub(super) fn on_heartbeat_request(&mut self, now: Time, via: PeerIndex, ix: PeerIndex, theirs: (u32, u32)) {
        // Send `Message::Name` again before the heartbeat, because it contains the time since the last sign of life.
        self.link(via).origin_state_mut(ix).named_epoch = None;
        if self.last_heartbeat(ix).is_some_and(|beat| (beat.chain, beat.count) > theirs) {
            return self.queue_heartbeat(via, ix, now);
        }
        self.link(via).origin_state_mut(ix).awaits_heartbeat = true;
        if ix == LOCAL_PEER {
            self.heartbeats.request();
        }
    }

    pub(super) fn request_heartbeat(&mut self, now: Time, to: PeerIndex, ix: PeerIndex) {
        let (chain, count) = self.last_heartbeat(ix).map_or((0, 0), |beat| (beat.chain, beat.count));
        self.queue_origin_message(now, to, ix, |handle| Message::AskBeat { handle, chain, count });
    }

    /// Either another machine uses the same key as the origin, or a relay has forged the heartbeat.
    fn on_forged_heartbeat(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) -> Result<(), ProtocolViolation> {
        self.counters.forged_beats += 1;
        let link = self.link(via);
        link.useless += USELESS_STEP;
        link.faults += FAULTS_STEP;
        link.forged.insert(ix);
        if link.forged.len() > FORGED_MAX {
            return Err(ProtocolViolation::Forged);
        }
        if self.peers[ix].tree.leave(via) {
            self.queue_origin_message(now, via, ix, |handle| Message::Prune { handle });
            self.find_parent(now, ix);
        }
        Ok(())
    }

    /// Sends a new heartbeat to the children, and to all neighbours that wait for it.
    fn spread_heartbeat(&mut self, now: Time, ix: PeerIndex) {
        let is_roll_call = self.detector.is_roll_call_open();
        for to in self.neighbours() {
            let of = self.link(to).origin_state_mut(ix);
            if std::mem::take(&mut of.awaits_heartbeat) || (of.is_child && is_roll_call) {
                self.queue_heartbeat(to, ix, now + URGENT_DELAY);
            } else if of.is_child {
                let due = self.link(to).lazy_due(now);
                self.queue_heartbeat(to, ix, due);
            }
        }
    }

    fn queue_heartbeat(&mut self, to: PeerIndex, ix: PeerIndex, due: Time) {
        let link = self.link(to);
        link.beats.push(ix);
        if link.send_by(due) {
            self.schedule_timer(due, Timer::Link(to));
        }
    }

    /// Adds the last heartbeat of a peer to a frame. If the peer is lost, the heartbeat is part of a report, so that the
    /// neighbour does not take it as a sign of life.
    pub(super) fn put_heartbeat(&mut self, now: Time, link: &mut NeighbourLink, ix: PeerIndex, frame: &mut Vec<u8>) {
        let is_lost = self.detector.is_lost(ix);
        if let Some(beat) = self.last_heartbeat(ix).filter(|beat| is_lost || beat.count > 0) {
            let handle = self.handle_of(now, link, ix, frame);
            self.put(&if is_lost { Message::Lost { handle, beat } } else { Message::Beat { handle, beat } }, frame);
        }
    }

    fn last_heartbeat(&self, ix: PeerIndex) -> Option<Heartbeat> {
        if ix == LOCAL_PEER { Some(self.heartbeats.last()) } else { self.detector.last_heartbeat(ix) }
    }

    /// Time since the last sign of life of a peer. Zero for the local peer.
    pub(super) fn silence_of(&self, now: Time, ix: PeerIndex) -> Duration {
        if ix == LOCAL_PEER { Duration::ZERO } else { now.saturating_sub(self.detector.heard_at(ix)) }
    }

    /// [`Mesh::silence_of`] for a [`Message::Name`].
    pub(super) fn silent_ms(&self, now: Time, ix: PeerIndex) -> u32 {
        u32::try_from(self.silence_of(now, ix).as_millis()).unwrap_or(u32::MAX)
    }

    /// Reads the peer record, if the interval contains it.
    pub(super) fn take_roster(&mut self, now: Time, ix: PeerIndex, interval: &Interval) {
        let said = interval.changes().iter().rev().find(|change| change.key.as_bytes() == PEER_RECORD_KEY);
        let Some(value) = said.and_then(|change| change.value.as_ref()) else { return };
        match PeerRecord::decode(value) {
            Ok(roster) => {
                self.detector.on_peer_record(ix, interval.origin(), &roster);
                self.peers[ix].roster = Some(Box::new(roster));
                self.neighbours_changed(now);
            }
            Err(error) => tracing::debug!(peer = %self.peers[ix].id, %error, "unreadable peer record"),
        }
    }
}
