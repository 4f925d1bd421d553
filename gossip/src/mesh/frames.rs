//! Builds the frames for a neighbour. Changes are read from the replica only when a frame is built, so a frame contains
//! the newest versions.

use super::liveness::Liveness;
use super::replication::Replication;
use super::roles::Counterpart;
use super::state::context::Context;
use super::state::neighbour_link::NeighbourLink;
use super::state::peer_index::PeerIndex;
use super::state::peer_table::PeerTable;
use super::{MeshCounters, Output, Time};
use crate::wire::message::{Message, OriginHandle, ResumePosition};
use crate::{OriginId, Version, wire};

/// No more messages are added to a frame that has reached this length.
const FRAME_BYTES: usize = 64 * 1024;

/// Sends everything that is due, until the send windows are full.
pub(super) fn flush(cx: &mut Context, replication: &mut Replication, liveness: &Liveness) {
    let Context { now, ref peers, ref mut counters, .. } = *cx;
    while let Some(ix) = cx.ready.pop_first() {
        let Some(link) = cx.links.get_mut(&ix) else { continue };
        while link.has_credit() && link.is_urgent(now) {
            let frame = FrameWriter { now, link, peers, counters, replication, liveness }.fill();
            if frame.is_empty() {
                break;
            }
            link.hand_over(now, frame.len());
            counters.frames_sent += 1;
            cx.outputs.push_back(Output::Send { to: peers[ix].id, frame: frame.into() });
        }
    }
}

/// Queues a message about an origin. If the neighbour does not know the handle of the origin, queues a [`Message::Name`]
/// first.
pub(super) fn queue_origin_message(
    cx: &mut Context,
    liveness: &Liveness,
    to: PeerIndex,
    ix: PeerIndex,
    message: Message,
) {
    let Some(link) = cx.links.get_mut(&to) else { return };
    let name = missing_name(cx.now, link, &cx.peers, liveness, ix);
    link.control.extend(name);
    cx.queue_message(to, message);
}

/// The [`Message::Name`] for an origin, if the neighbour does not know its handle. The caller must send it.
fn missing_name(
    now: Time,
    link: &mut NeighbourLink,
    peers: &PeerTable,
    liveness: &Liveness,
    ix: PeerIndex,
) -> Option<Message> {
    let held = peers[ix].held_version;
    let named = link.origin_state_mut(ix).named_epoch.replace(held.epoch);
    (named != Some(held.epoch)).then(|| Message::Name {
        handle: link.handle(ix),
        origin: OriginId { peer: peers[ix].id, epoch: held.epoch },
        version: held.version,
        silent_ms: u32::try_from(liveness.silence(now, ix).as_millis()).unwrap_or(u32::MAX),
    })
}

/// Turns the queues of one link into a frame.
struct FrameWriter<'a> {
    now: Time,
    link: &'a mut NeighbourLink,
    peers: &'a PeerTable,
    counters: &'a mut MeshCounters,
    replication: &'a mut Replication,
    liveness: &'a Liveness,
}

impl FrameWriter<'_> {
    fn fill(&mut self) -> Vec<u8> {
        let mut frame = Vec::new();
        let control = std::mem::take(&mut self.link.control);
        let mut rest = control.into_iter();
        for message in rest.by_ref() {
            self.put(&message, &mut frame);
            if frame.len() >= FRAME_BYTES {
                break;
            }
        }
        self.link.control = rest.collect();
        while frame.len() < FRAME_BYTES
            && let Some(ix) = self.link.haves.pop()
        {
            self.announce(ix, &mut frame);
        }
        while frame.len() < FRAME_BYTES
            && let Some(ix) = self.link.beats.pop()
        {
            self.put_heartbeat(ix, &mut frame);
        }
        while frame.len() < FRAME_BYTES
            && let Some(ix) = self.link.pushes.pop()
        {
            self.push(ix, &mut frame);
        }
        self.fill_lazily(&mut frame);
        if self.link.haves.is_empty() && self.link.beats.is_empty() && self.link.lazy_pushes.is_empty() {
            self.link.due = None;
        }
        frame
    }

    /// Adds the lazy changes and their announcements to the end of a frame.
    fn fill_lazily(&mut self, frame: &mut Vec<u8>) {
        let mut lazy = Vec::new();
        while frame.len() + lazy.len() < FRAME_BYTES
            && let Some(ix) = self.link.lazy_haves.pop()
        {
            self.announce(ix, &mut lazy);
        }
        while frame.len() + lazy.len() < FRAME_BYTES
            && let Some(ix) = self.link.lazy_pushes.pop()
        {
            self.push(ix, &mut lazy);
        }
        if !lazy.is_empty() {
            self.put(&Message::Lazy, frame);
            frame.append(&mut lazy);
        }
    }

    fn put(&mut self, message: &Message, frame: &mut Vec<u8>) {
        wire::encode(message, frame);
        self.counters.sent += wire::MessageByteCounts::of(message);
    }

    /// The handle of an origin in the messages that this side sends. If the neighbour does not know the handle, adds a
    /// [`Message::Name`] to the frame.
    fn handle_of(&mut self, ix: PeerIndex, frame: &mut Vec<u8>) -> OriginHandle {
        if let Some(name) = missing_name(self.now, self.link, self.peers, self.liveness, ix) {
            self.put(&name, frame);
        }
        self.link.handle(ix)
    }

    fn put_heartbeat(&mut self, ix: PeerIndex, frame: &mut Vec<u8>) {
        let message = match self.link.counterpart {
            Counterpart::Member | Counterpart::ServiceOfPublisher => self.liveness.heartbeat_message(ix),
            Counterpart::Viewer if self.peers[ix].held_version.version > Version::ZERO => {
                Some(self.liveness.verdict(ix))
            }
            Counterpart::Viewer | Counterpart::Publisher | Counterpart::ServiceOfViewer => None,
        };
        if let Some(message) = message {
            self.handle_of(ix, frame);
            self.put(&message, frame);
        }
    }

    fn announce(&mut self, ix: PeerIndex, frame: &mut Vec<u8>) {
        let of = self.link.origin_state_mut(ix);
        let must_announce = std::mem::take(&mut of.must_announce);
        let of = *of;
        let peer = &self.peers[ix];
        let version = peer.held_version.version;
        let is_news = (of.held_version < peer.held_version || must_announce)
            && version > Version::ZERO
            && peer.forgotten_version.is_none();
        // If a peer were announced until it is forgotten, neighbours that have already forgotten it could add it again.
        // But a publisher that returns must learn which of its runs the service holds.
        let counterpart = self.link.counterpart;
        if !is_news || (counterpart != Counterpart::Publisher && self.liveness.is_half_forgotten(self.now, ix)) {
            return;
        }
        let is_named = of.named_epoch == Some(peer.held_version.epoch);
        let handle = self.handle_of(ix, frame);
        if is_named {
            self.put(&Message::Have { handle, version }, frame);
        }
        if self.liveness.is_lost(ix) || (counterpart == Counterpart::Viewer && !is_named) {
            self.put_heartbeat(ix, frame);
        }
    }

    /// Sends the changes of an origin that a neighbour lacks, if the neighbour is a child or requested them.
    fn push(&mut self, ix: PeerIndex, frame: &mut Vec<u8>) {
        let of = self.link.origin_state_mut(ix);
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
        match self.replication.interval_since(self.now, self.peers, ix, from) {
            Some((head, span, payload)) => {
                let handle = self.handle_of(ix, frame);
                let peer = &self.peers[ix];
                let of = self.link.origin_state_mut(ix);
                of.is_cut = !span.is_whole();
                if span.is_whole() {
                    of.held_version = peer.held_version;
                }
                self.put(&Message::Push { handle, head, span, payload }, frame);
                // The neighbour can verify heartbeats and reports only after it has the peer record.
                if span.is_whole() && (span.since == Version::ZERO || self.liveness.is_lost(ix)) {
                    self.put_heartbeat(ix, frame);
                }
            }
            None if wants.is_some() => {
                let handle = self.handle_of(ix, frame);
                let version = self.peers[ix].held_version.version;
                self.put(&Message::Have { handle, version }, frame);
            }
            None => {}
        }
    }
}
