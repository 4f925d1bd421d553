//! Decides which peers are alive. This part sends and receives keep-alives, heartbeats, reports and roll calls.
//!
//! A mesh without failures is almost silent. Each step below costs more than the previous one, and starts only if the
//! previous one has failed.
//!
//! 1. **Keep-alives.** Each peer sends a frame every two seconds to one neighbour, its **monitor**. The monitor is the next
//!    peer on the first ring. So each side of a partition contains a monitor that misses its keep-alives.
//! 2. **Reports.** If a keep-alive is late or a link breaks, the neighbour reports the peer as **lost** to all peers. A
//!    peer that is alive responds with a new [`Heartbeat`](crate::wire::signing::Heartbeat), which only this peer can create.
//!    Without a response, the peer is suspect after a second.
//! 3. **Roll call.** A peer that does not respond may not be the only one: its own monitor may have failed too, or the network
//!    may be split. So all peers send a heartbeat, and each peer reports those whose heartbeat it misses. It does so only if it
//!    knows of a new loss itself. So a late or false roll call causes no reports.
//!
//! ```text
//!  0 s          2.5 s        3 s          3.5 s       3.8 s             4.8 s
//!  last         monitor      roll call    peer is     further silent    these peers
//!  keep-alive   reports it                suspect     peers reported    are suspect
//! ```
//!
//! Two rules reduce the false alarms of an overloaded mesh. A peer that is slow itself waits up to ten seconds longer before it
//! starts a roll call or suspects another, see [`local_health`]. And after many peers have returned at once, a lost peer has
//! ten seconds more.
//!
//! In addition, a peer sends a heartbeat if it has published nothing for [`BEAT_EVERY`]. So a malicious monitor can delay the
//! detection, but not prevent it.
//!
//! This describes members. A star needs fewer steps, see [`verdicts`].

mod failure_detector;
mod local_health;
mod messages;
mod own_heartbeats;
mod roll_calls;
mod verdicts;

use std::time::Duration;

use super::state::context::Context;
use super::state::neighbour_link::NeighbourLink;
use super::state::peer_index::{LOCAL_PEER, PeerIndex};
use super::{Role, Time};
use crate::OriginId;
use crate::wire::peer_record::PeerRecord;
use crate::wire::signing::Heartbeat;

pub(super) use messages::{Evidence, choose_monitors, send_keep_alives};

use crate::mesh::state::keep_alive::{CONGESTED_FRAME_BYTES, Deadlines, KEEP_ALIVE_EVERY};
use failure_detector::{DetectorEvent, FailureDetector};
use own_heartbeats::OwnHeartbeats;

/// Longest time in which a peer sends neither a version nor a heartbeat. It is longer than the interval at which a host
/// publishes its summary, so a host at rest needs no heartbeats.
const BEAT_EVERY: Duration = Duration::from_secs(45);

/// Liveness of a peer, as the local peer sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerLiveness {
    /// The peer was not reported lost, or it has responded to the report.
    Live,
    /// The peer was reported lost and has not responded. It may be dead or disconnected.
    Suspect,
    /// The peer has been suspect for a long time.
    Gone,
}

/// Something that the rest of the mesh must handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LivenessEvent {
    /// The liveness of a peer has changed, or the peer is new.
    Changed(PeerIndex, PeerLiveness),
    /// The peer has been silent for so long that it must be forgotten.
    Expired(PeerIndex),
}

/// The heartbeat chain of the local peer is used up.
#[derive(Debug)]
pub(super) struct ChainUsedUp;

/// The liveness of all other peers, and the heartbeats of the local peer.
#[derive(Debug)]
pub(super) struct Liveness {
    detector: FailureDetector,
    deadlines: Deadlines,
    own: OwnHeartbeats,
    forget_after: Duration,
}

impl Liveness {
    pub(super) fn new(cx: &mut Context, origin: OriginId, forget_after: Duration) -> Liveness {
        let own = OwnHeartbeats::new(cx.now, &mut cx.rng, origin, 0, BEAT_EVERY.min(forget_after / 4));
        Liveness { detector: FailureDetector::new(forget_after), deadlines: Deadlines::default(), own, forget_after }
    }

    /// Sends the reports and roll calls that are needed, and returns the next event for other parts.
    pub(super) fn poll_event(&mut self, cx: &mut Context) -> Option<LivenessEvent> {
        loop {
            match self.detector.poll_event()? {
                DetectorEvent::Changed(ix, life) => return Some(LivenessEvent::Changed(ix, life)),
                DetectorEvent::Expired(ix) if cx.links.contains_key(&ix) => {}
                DetectorEvent::Expired(ix) => return Some(LivenessEvent::Expired(ix)),
                DetectorEvent::Lost(ix) => messages::report(cx, ix),
                DetectorEvent::RollCallNeeded if cx.role == Role::Member => self.start_roll_call(cx),
                DetectorEvent::RollCallNeeded => {}
            }
        }
    }

    // Queries for the other parts of the mesh.

    /// A peer that is forgotten, or has not proven that it exists, counts as gone.
    pub(super) fn life(&self, ix: PeerIndex) -> PeerLiveness {
        if ix == LOCAL_PEER { PeerLiveness::Live } else { self.detector.life(ix) }
    }

    /// Whether there is a report about the peer without a response.
    pub(super) fn is_lost(&self, ix: PeerIndex) -> bool {
        self.detector.is_lost(ix)
    }

    /// Time of the last sign of life of another peer.
    pub(super) fn last_seen(&self, ix: PeerIndex) -> Time {
        self.detector.last_seen(ix)
    }

    /// When a silent peer has probably stopped.
    pub(super) fn stopped_at(&self, ix: PeerIndex) -> Time {
        self.detector.stopped_at(ix)
    }

    /// Time since the last sign of life of a peer. Zero for the local peer.
    pub(super) fn silence(&self, now: Time, ix: PeerIndex) -> Duration {
        if ix == LOCAL_PEER { Duration::ZERO } else { now.saturating_sub(self.detector.last_seen(ix)) }
    }

    /// Whether half of the time has passed after which a silent peer is forgotten.
    pub(super) fn is_half_forgotten(&self, now: Time, ix: PeerIndex) -> bool {
        self.silence(now, ix) > self.forget_after / 2
    }

    fn last_heartbeat(&self, ix: PeerIndex) -> Option<Heartbeat> {
        if ix == LOCAL_PEER { Some(self.own.last()) } else { self.detector.last_heartbeat(ix) }
    }

    // Events from the other parts of the mesh.

    /// Gives a row to a new peer, whose last sign of life was at `last_seen`.
    pub(super) fn assign(&mut self, ix: PeerIndex, last_seen: Time) {
        self.detector.assign(ix, last_seen);
    }

    /// Starts to report the liveness of a peer.
    pub(super) fn track(&mut self, now: Time, ix: PeerIndex) {
        self.detector.track(now, ix);
    }

    pub(super) fn forget(&mut self, cx: &mut Context, ix: PeerIndex) {
        self.detector.forget(ix);
        if cx.role == Role::Service {
            verdicts::send_last_verdict(cx, ix);
        }
        for (_, link) in cx.links.carrying_mut(ix) {
            // If the peer returns, send `Message::Name` again, because this message contains the time since the last sign of
            // life.
            link.origin_state_mut(ix).named_epoch = None;
        }
    }

    pub(super) fn on_peer_record(&mut self, ix: PeerIndex, origin: OriginId, record: &PeerRecord) {
        self.detector.on_peer_record(ix, origin, record);
    }

    /// Records that a peer was alive at the time `at`.
    pub(super) fn on_sign_of_life(&mut self, now: Time, ix: PeerIndex, at: Time) {
        self.detector.on_sign_of_life(now, ix, at);
    }

    pub(super) fn on_connected(&mut self, cx: &mut Context, ix: PeerIndex) {
        match cx.role {
            Role::Member => self.detector.on_connected(cx.now, ix),
            _ => self.on_frame_in_star(cx, ix),
        }
    }

    /// Any frame proves that its sender is alive.
    pub(super) fn on_frame(&mut self, cx: &mut Context, via: PeerIndex, frame_bytes: usize) {
        let now = cx.now;
        cx.link(via).keep_alive.on_frame_received(now);
        if cx.link(via).greeted.is_some() {
            match cx.role {
                Role::Member => self.detector.on_frame(now, via),
                _ => self.on_frame_in_star(cx, via),
            }
        }
        if frame_bytes >= CONGESTED_FRAME_BYTES {
            for (&ix, link) in cx.links.iter_mut() {
                link.keep_alive.on_traffic(now, frame_bytes);
                self.deadlines.update(ix, &mut link.keep_alive);
            }
        }
    }

    /// All messages of a frame are handled. They may have changed whether this peer watches their sender.
    pub(super) fn after_frame(&mut self, cx: &mut Context, via: PeerIndex) {
        if let Some(link) = cx.links.get_mut(&via) {
            self.deadlines.update(via, &mut link.keep_alive);
        }
    }

    /// A link was closed. This is a failure, unless both sides have agreed to close it.
    pub(super) fn on_link_down(&mut self, cx: &mut Context, ix: PeerIndex, link: &NeighbourLink) {
        self.deadlines.remove(ix, &link.keep_alive);
        if link.greeted.is_some() && (link.keep_ours || link.keep_theirs) {
            self.on_link_failed(cx, ix);
        }
        if cx.role == Role::Viewer {
            verdicts::ask_for_verdicts(cx); // the link to the next service may be open already
        }
    }

    fn on_link_failed(&mut self, cx: &Context, ix: PeerIndex) {
        self.detector.on_link_failed(cx.now, ix);
        if cx.role == Role::Viewer {
            self.on_service_lost(cx);
        }
    }

    // Time.

    /// The next time at which [`Liveness::check_deadlines`] or [`Liveness::send_due_heartbeat`] has work.
    pub(super) fn timeout(&self) -> Time {
        self.deadlines.next().min(self.detector.next_check()).min(self.own.due_at())
    }

    /// A timer that was `due` has run `now`.
    pub(super) fn on_timer(&mut self, now: Time, due: Time) {
        self.detector.health.on_timer(now, due);
    }

    /// Applies the time limits of keep-alives, reports and roll calls.
    pub(super) fn check_deadlines(&mut self, cx: &mut Context) {
        let now = cx.now;
        for ix in self.deadlines.due(now) {
            if cx.link(ix).keep_alive.take_late(now) {
                self.on_link_failed(cx, ix);
            }
            self.deadlines.update(ix, &mut cx.link(ix).keep_alive);
        }
        if self.detector.next_check() <= cx.now {
            self.detector.check(cx.now);
        }
    }

    /// Maintenance: applies the longer time limits.
    pub(super) fn round(&mut self, now: Time) {
        self.detector.check(now);
    }

    // The local peer.

    pub(super) fn send_due_heartbeat(&mut self, cx: &mut Context) -> Result<(), ChainUsedUp> {
        if self.own.due_at() <= cx.now {
            self.own.advance(cx.now).ok_or(ChainUsedUp)?;
            self.spread_heartbeat(cx, LOCAL_PEER);
        }
        Ok(())
    }

    pub(super) fn on_version_published(&mut self, now: Time) {
        self.own.on_version_published(now);
    }

    /// Starts the next heartbeat chain of a run. The caller must publish the peer record.
    pub(super) fn next_chain(&mut self, cx: &mut Context, origin: OriginId) {
        self.own = OwnHeartbeats::new(cx.now, &mut cx.rng, origin, self.own.chain().number() + 1, self.own.every());
    }

    /// Starts the first heartbeat chain of a new run. The caller must publish the peer record.
    pub(super) fn restart(&mut self, cx: &mut Context, origin: OriginId) {
        self.own = OwnHeartbeats::new(cx.now, &mut cx.rng, origin, 0, self.own.every());
    }

    /// The record of the local peer, with the anchor of its chain.
    pub(super) fn peer_record(&self, config: &super::Config) -> PeerRecord {
        PeerRecord {
            agent: config.agent.clone(),
            addresses: config.addresses.clone(),
            chain: self.own.chain().number(),
            anchor: self.own.chain().anchor(),
            beat_ms: self.own.every().as_millis().try_into().unwrap_or(u32::MAX),
        }
    }
}

#[cfg(test)]
mod tests;
