//! Builds the frames for a neighbour. Changes are read from the replica only when a frame is built, so a frame contains
//! the newest versions.

use super::neighbour_link::NeighbourLink;
use super::peer_index::PeerIndex;
use super::peer_table::OriginVersion;
use super::replication::EncodedInterval;
use super::{HAVE_DELAY, INTERVAL_BYTES, Mesh, Output, Time, Timer, Urgency};
use crate::message::{Message, OriginHandle, ResumePosition};
use crate::{OriginId, ReplicaAnswer, Version, VersionRange, wire};
use bytes::Bytes;

/// No more messages are added to a frame that has reached this length.
const FRAME_BYTES: usize = 64 * 1024;

/// Maximum length of a received payload that is forwarded unchanged. The changes of a longer payload are encoded again for
/// each neighbour.
pub(super) const FORWARD_BYTES_MAX: usize = FRAME_BYTES;

/// Maximum number of encoded intervals that are kept per origin.
const MADE_MAX: usize = 4;

impl Mesh {
    /// Queues the held version of an origin for all neighbours that lack it. Children get the changes. Other neighbours
    /// get a *have*.
    pub(super) fn announce_version(&mut self, now: Time, ix: PeerIndex, urgency: Urgency) {
        let at = self.peers[ix].held_version;
        for (&to, link) in &mut self.links {
            let of = link.origin_state(ix);
            if of.held_version >= at {
                continue;
            }
            let lazy_due = link.lazy_due(now);
            let (queue, due) = match (of.is_child && !of.is_cut, urgency) {
                (true, Urgency::Urgent) => {
                    self.ready.insert(to);
                    (&mut link.pushes, None)
                }
                (true, Urgency::Lazy) => (&mut link.lazy_pushes, Some(lazy_due)),
                (false, Urgency::Urgent) => (&mut link.haves, Some(now + HAVE_DELAY)),
                (false, Urgency::Lazy) => (&mut link.lazy_haves, None),
            };
            queue.push(ix);
            if let Some(due) = due.filter(|due| link.send_by(*due)) {
                self.timers.push(std::cmp::Reverse((due, Timer::Link(to))));
            }
        }
    }

    /// Sends everything that is due, until the send windows are full.
    pub(super) fn flush(&mut self, now: Time) {
        while let Some(ix) = self.ready.pop_first() {
            while let Some(frame) = self.next_frame(now, ix) {
                let to = self.peers[ix].id;
                let link = self.links.get_mut(&ix).expect("the link has just produced a frame");
                link.hand_over(now, frame.len());
                self.counters.frames_sent += 1;
                self.outputs.push_back(Output::Send { to, frame: frame.into() });
            }
        }
    }

    fn next_frame(&mut self, now: Time, ix: PeerIndex) -> Option<Vec<u8>> {
        let mut link = self.links.remove(&ix)?;
        let has_credit = link.has_credit();
        let frame = (has_credit && link.is_urgent(now)).then(|| self.fill(now, &mut link));
        self.links.insert(ix, link);
        frame.filter(|frame| !frame.is_empty())
    }

    fn fill(&mut self, now: Time, link: &mut NeighbourLink) -> Vec<u8> {
        let mut frame = Vec::new();
        let control = std::mem::take(&mut link.control);
        let mut rest = control.into_iter();
        for message in rest.by_ref() {
            self.put(&message, &mut frame);
            if frame.len() >= FRAME_BYTES {
                break;
            }
        }
        link.control = rest.collect();
        while frame.len() < FRAME_BYTES
            && let Some(ix) = link.haves.pop()
        {
            self.announce(now, link, ix, &mut frame);
        }
        while frame.len() < FRAME_BYTES
            && let Some(ix) = link.beats.pop()
        {
            self.put_heartbeat(now, link, ix, &mut frame);
        }
        while frame.len() < FRAME_BYTES
            && let Some(ix) = link.pushes.pop()
        {
            self.push(now, link, ix, &mut frame);
        }
        self.fill_lazily(now, link, &mut frame);
        if link.haves.is_empty() && link.beats.is_empty() && link.lazy_pushes.is_empty() {
            link.due = None;
        }
        frame
    }

    /// Adds the lazy changes and their announcements to the end of a frame.
    fn fill_lazily(&mut self, now: Time, link: &mut NeighbourLink, frame: &mut Vec<u8>) {
        let mut lazy = Vec::new();
        while frame.len() + lazy.len() < FRAME_BYTES
            && let Some(ix) = link.lazy_haves.pop()
        {
            self.announce(now, link, ix, &mut lazy);
        }
        while frame.len() + lazy.len() < FRAME_BYTES
            && let Some(ix) = link.lazy_pushes.pop()
        {
            self.push(now, link, ix, &mut lazy);
        }
        if !lazy.is_empty() {
            self.put(&Message::Lazy, frame);
            frame.append(&mut lazy);
        }
    }

    pub(super) fn put(&mut self, message: &Message, frame: &mut Vec<u8>) {
        wire::encode(message, frame);
        self.counters.sent += wire::MessageByteCounts::of(message);
    }

    /// The handle of an origin in the messages that this side sends. If the neighbour does not know the handle, adds a
    /// [`Message::Name`] to the frame.
    pub(super) fn handle_of(
        &mut self,
        now: Time,
        link: &mut NeighbourLink,
        ix: PeerIndex,
        frame: &mut Vec<u8>,
    ) -> OriginHandle {
        let handle = OriginHandle(ix.0);
        let peer = &self.peers[ix];
        if link.origin_state(ix).named_epoch != Some(peer.held_version.epoch) {
            let origin = OriginId { peer: peer.id, epoch: peer.held_version.epoch };
            let silent_ms = self.silent_ms(now, ix);
            link.origin_state_mut(ix).named_epoch = Some(peer.held_version.epoch);
            let version = peer.held_version.version;
            self.put(&Message::Name { handle, origin, version, silent_ms }, frame);
        }
        handle
    }

    fn announce(&mut self, now: Time, link: &mut NeighbourLink, ix: PeerIndex, frame: &mut Vec<u8>) {
        let of = link.origin_state_mut(ix);
        let must_tell = std::mem::take(&mut of.must_tell);
        let (of, peer) = (*of, &self.peers[ix]);
        let version = peer.held_version.version;
        let is_news = (of.held_version < peer.held_version || must_tell)
            && version > Version::ZERO
            && peer.forgotten_version.is_none();
        // If a peer were announced until it is forgotten, neighbours that have already forgotten it could add it again.
        if !is_news || self.silence_of(now, ix) > self.config.forget_after / 2 {
            return;
        }
        let is_told = of.named_epoch == Some(peer.held_version.epoch);
        let handle = self.handle_of(now, link, ix, frame);
        if is_told {
            self.put(&Message::Have { handle, version }, frame);
        }
        if self.detector.is_lost(ix) {
            self.put_heartbeat(now, link, ix, frame);
        }
    }

    /// Sends the changes of an origin that a neighbour lacks, if the neighbour is a child or requested them.
    fn push(&mut self, now: Time, link: &mut NeighbourLink, ix: PeerIndex, frame: &mut Vec<u8>) {
        let of = link.origin_state_mut(ix);
        let wants = of.wants.take();
        let of = *of;
        if wants.is_none() && (!of.is_child || of.is_cut || of.held_version >= self.peers[ix].held_version) {
            return;
        }
        let from = wants.unwrap_or(ResumePosition {
            epoch: of.held_version.epoch,
            version: of.held_version.version,
            removals_after: of.held_version.version,
        });
        match self.interval_since(now, ix, from) {
            Some((span, payload)) => {
                let handle = self.handle_of(now, link, ix, frame);
                let peer = &self.peers[ix];
                let head = peer.replication.head.expect("every held state is signed");
                let of = link.origin_state_mut(ix);
                of.is_cut = !span.is_whole();
                if span.is_whole() {
                    of.held_version = peer.held_version;
                }
                self.put(&Message::Push { handle, head, span, payload }, frame);
                // The neighbour can verify heartbeats and reports only after it has the peer record.
                if span.is_whole() && (span.since == Version::ZERO || self.detector.is_lost(ix)) {
                    self.put_heartbeat(now, link, ix, frame);
                }
            }
            None if wants.is_some() => {
                let handle = self.handle_of(now, link, ix, frame);
                let version = self.peers[ix].held_version.version;
                self.put(&Message::Have { handle, version }, frame);
            }
            None => {}
        }
    }

    /// The encoded changes after a position, or the first part of them.
    fn interval_since(&mut self, now: Time, ix: PeerIndex, from: ResumePosition) -> Option<(VersionRange, Bytes)> {
        let peer = &self.peers[ix];
        peer.replication.head?;
        if let Some(made) = peer.replication.encoded_intervals.iter().find(|made| made.answers(from, peer.held_version))
        {
            return Some((made.span, made.payload.clone()));
        }
        let ReplicaAnswer::Interval(interval) = self.replica.answer(&from.position(peer.id), INTERVAL_BYTES) else {
            return None;
        };
        let (span, payload) = (interval.span(), wire::encode_payload(interval.changes()));
        if span.is_whole() && payload.len() <= FORWARD_BYTES_MAX {
            let made = &mut self.peers[ix].replication.encoded_intervals;
            made.truncate(MADE_MAX - 1);
            made.push(EncodedInterval { span, payload: payload.clone(), at: now });
        }
        Some((span, payload))
    }

    /// Sends a hash of all held versions to a random neighbour.
    pub(super) fn send_digest(&mut self) {
        use rand::seq::IteratorRandom as _;
        if let Some(to) = self.links.keys().copied().choose(&mut self.rng) {
            let digest = self.replica.digest().hash();
            self.queue_message(to, Message::Digest(digest));
        }
    }
}

impl EncodedInterval {
    /// Whether this interval contains exactly the changes after a position, up to the held version.
    fn answers(&self, from: ResumePosition, held: OriginVersion) -> bool {
        let goes_on = from.epoch == held.epoch && from.version == self.span.since;
        let begins = self.span.since == Version::ZERO && (from.version == Version::ZERO || from.epoch < held.epoch);
        self.span.until == held.version && (goes_on || begins)
    }
}
