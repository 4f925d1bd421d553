//! Sends and receives heartbeats, reports, roll calls and keep-alives.

use std::time::Duration;

use rand::RngExt as _;

use super::Liveness;
use super::failure_detector::{HeartbeatOutcome, ReportOutcome};
use crate::mesh::roles::Counterpart;
use crate::mesh::state::context::Context;
use crate::mesh::state::neighbour_link::{FAULTS_STEP, USELESS_STEP};
use crate::mesh::state::peer_index::{LOCAL_PEER, PeerIndex};
use crate::mesh::state::timers::Timer;
use crate::mesh::{ProtocolViolation, Time};
use crate::wire::message::{Message, OriginHandle};
use crate::wire::signing::Heartbeat;
use crate::{Epoch, OriginId};

/// Each hop delays a report, or a heartbeat that peers wait for, by up to this time. So several can be sent together.
const URGENT_DELAY: Duration = Duration::from_millis(10);

/// A neighbour is disconnected if it sends forged heartbeats for more than this number of origins. A few are tolerated,
/// because the heartbeats also look forged if two machines use the same key by mistake.
const FORGED_MAX: usize = 3;

/// The conclusion about a peer from a heartbeat or from a report of a neighbour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::mesh) enum Evidence {
    /// Nothing that other parts need to know.
    Nothing,
    /// The peer is alive. The caller must call [`Liveness::forward_heartbeat`]. An overdue heartbeat did not arrive in time
    /// on its usual path, so the neighbour is a better parent.
    Alive { is_overdue: bool },
    /// A forgotten peer was alive after its last known heartbeat.
    Returned,
    /// The heartbeat is not from the peer, so the neighbour is a bad parent.
    Forged,
}

impl Liveness {
    pub(in crate::mesh) fn on_heartbeat(
        &mut self,
        cx: &mut Context,
        via: PeerIndex,
        ix: PeerIndex,
        epoch: Epoch,
        beat: Heartbeat,
    ) -> Result<Evidence, ProtocolViolation> {
        let peer = &cx.peers[ix];
        match self.detector.on_heartbeat(cx.now, ix, OriginId { peer: peer.id, epoch }, beat) {
            Err(_) => on_forged_heartbeat(cx, via, ix),
            Ok(HeartbeatOutcome::Useless) => {
                cx.link(via).useless += 1;
                Ok(Evidence::Nothing)
            }
            Ok(_) if peer.forgotten_version.is_some() => Ok(Evidence::Returned),
            Ok(outcome) => Ok(Evidence::Alive { is_overdue: outcome == HeartbeatOutcome::Overdue }),
        }
    }

    /// Forwards the new heartbeat that the neighbour `via` has sent.
    pub(in crate::mesh) fn forward_heartbeat(&self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        cx.link(via).origin_state_mut(ix).awaits_heartbeat = false;
        self.spread_heartbeat(cx, ix);
    }

    /// Handles a neighbour's report that a peer is lost. The neighbour gets a later heartbeat as soon as there is one.
    /// Each host has a budget for reports that this peer must pass on.
    pub(in crate::mesh) fn on_lost(
        &mut self,
        cx: &mut Context,
        via: PeerIndex,
        ix: PeerIndex,
        epoch: Epoch,
        beat: Heartbeat,
    ) -> Result<Evidence, ProtocolViolation> {
        if ix == LOCAL_PEER {
            self.on_heartbeat_request(cx, via, ix, (beat.chain, beat.count));
            return Ok(Evidence::Nothing);
        }
        if self.detector.is_report_new(ix, beat) && !cx.budgets.take_report(cx.now, cx.machine_of(&cx.links[&via])) {
            cx.link(via).useless += 1;
            cx.link(via).origin_state_mut(ix).awaits_heartbeat = true;
            return Ok(Evidence::Nothing);
        }
        match self.detector.on_report(cx.now, ix, OriginId { peer: cx.peers[ix].id, epoch }, beat) {
            Err(_) => return on_forged_heartbeat(cx, via, ix),
            Ok(ReportOutcome::Outdated) => queue_heartbeat(cx, via, ix, cx.now),
            Ok(ReportOutcome::Current) => cx.link(via).origin_state_mut(ix).awaits_heartbeat = true,
        }
        Ok(Evidence::Nothing)
    }

    /// A neighbour asks for a heartbeat after `theirs` (chain and count).
    pub(in crate::mesh) fn on_heartbeat_request(
        &mut self,
        cx: &mut Context,
        via: PeerIndex,
        ix: PeerIndex,
        theirs: (u32, u32),
    ) {
        // Send `Message::Name` again before the heartbeat, because it contains the time since the last sign of life.
        cx.link(via).origin_state_mut(ix).named_epoch = None;
        if self.last_heartbeat(ix).is_some_and(|beat| (beat.chain, beat.count) > theirs) {
            return queue_heartbeat(cx, via, ix, cx.now);
        }
        cx.link(via).origin_state_mut(ix).awaits_heartbeat = true;
        if ix == LOCAL_PEER {
            self.own.request();
        }
    }

    pub(super) fn start_roll_call(&mut self, cx: &mut Context) {
        let id = cx.rng.random();
        self.join_roll_call(cx, id);
    }

    /// Takes part in the roll call of a neighbour. Each host has a small budget for roll calls that no loss explains.
    pub(in crate::mesh) fn on_roll_call(&mut self, cx: &mut Context, via: PeerIndex, id: u64) {
        let host = cx.machine_of(&cx.links[&via]);
        if self.detector.is_roll_call_needless(cx.now, id) && !cx.budgets.take_roll_call(cx.now, host) {
            cx.link(via).useless += USELESS_STEP;
        } else {
            self.join_roll_call(cx, id);
        }
    }

    fn join_roll_call(&mut self, cx: &mut Context, id: u64) {
        if self.detector.on_roll_call(cx.now, id) {
            for to in cx.neighbours() {
                cx.queue_message(to, Message::RollCall { id });
            }
            self.own.request();
        }
    }

    /// Sends a new heartbeat to the children, and to all neighbours that wait for it.
    pub(super) fn spread_heartbeat(&self, cx: &mut Context, ix: PeerIndex) {
        let now = cx.now;
        let is_roll_call = self.detector.is_roll_call_open();
        for to in cx.neighbours_for(ix) {
            let of = cx.link(to).origin_state_mut(ix);
            if std::mem::take(&mut of.awaits_heartbeat) || (of.is_child && is_roll_call) {
                queue_heartbeat(cx, to, ix, now + URGENT_DELAY);
            } else if of.is_child {
                let due = cx.link(to).lazy_due(now);
                queue_heartbeat(cx, to, ix, due);
            }
        }
    }

    /// The message with the last heartbeat of a peer. If the peer is lost, the heartbeat is part of a report, so that the
    /// neighbour does not take it as a sign of life.
    pub(in crate::mesh) fn heartbeat_message(&self, ix: PeerIndex) -> Option<Message> {
        let handle = OriginHandle(ix.0);
        let is_lost = self.is_lost(ix);
        let beat = self.last_heartbeat(ix).filter(|beat| is_lost || beat.count > 0)?;
        Some(if is_lost { Message::Lost { handle, beat } } else { Message::Beat { handle, beat } })
    }

    /// The message that asks for a newer heartbeat of a peer.
    pub(in crate::mesh) fn heartbeat_request(&self, ix: PeerIndex) -> Message {
        let (chain, count) = self.last_heartbeat(ix).map_or((0, 0), |beat| (beat.chain, beat.count));
        Message::AskBeat { handle: OriginHandle(ix.0), chain, count }
    }
}

/// Asks `next`, the next peer on the first ring, to watch this peer. While there is no link to it, all neighbours watch.
pub(in crate::mesh) fn choose_monitors(cx: &mut Context, next: Option<PeerIndex>) {
    let next = next.filter(|next| cx.links.contains_key(next));
    for (&ix, link) in cx.links.iter_mut() {
        let watch = next.is_none_or(|next| next == ix);
        if std::mem::replace(&mut link.keep_alive.is_monitor, watch) != watch {
            link.control.push(Message::KeepAlive { watch });
            cx.ready.insert(ix);
        }
    }
}

pub(in crate::mesh) fn send_keep_alives(cx: &mut Context) {
    for (&ix, link) in cx.links.iter_mut() {
        if link.keep_alive.is_due(cx.now) && link.control.is_empty() {
            link.control.push(Message::KeepAlive { watch: link.keep_alive.is_monitor });
            cx.ready.insert(ix);
        }
    }
}

/// Reports a peer as lost to all neighbours. A service sends its verdict to all viewers.
pub(super) fn report(cx: &mut Context, ix: PeerIndex) {
    for to in cx.neighbours_for(ix) {
        if matches!(cx.link(to).counterpart, Counterpart::Member | Counterpart::Viewer) {
            queue_heartbeat(cx, to, ix, cx.now + URGENT_DELAY);
        }
    }
}

/// Either another machine uses the same key as the origin, or a relay has forged the heartbeat.
fn on_forged_heartbeat(cx: &mut Context, via: PeerIndex, ix: PeerIndex) -> Result<Evidence, ProtocolViolation> {
    cx.counters.forged_beats += 1;
    let link = cx.link(via);
    link.useless += USELESS_STEP;
    link.faults += FAULTS_STEP;
    link.forged.insert(ix);
    if link.forged.len() > FORGED_MAX {
        return Err(ProtocolViolation::Forged);
    }
    Ok(Evidence::Forged)
}

pub(super) fn queue_heartbeat(cx: &mut Context, to: PeerIndex, ix: PeerIndex, due: Time) {
    let link = cx.link(to);
    link.beats.push(ix);
    if link.send_by(due) {
        cx.timers.schedule(due, Timer::Link(to));
    }
}
