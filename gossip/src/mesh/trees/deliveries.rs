//! Updates the tree and the open request after a neighbour has sent changes.

use super::{Request, Trees, announce_version};
use crate::mesh::Time;
use crate::mesh::state::context::Context;
use crate::mesh::state::neighbour_link::{FAULTS_STEP, NeighbourLink, USELESS_STEP};
use crate::mesh::state::peer_index::PeerIndex;

/// Pause before an origin that exceeded a limit is requested again.
const REFUSED_FOR: Time = Time::from_secs(10);

/// Pause before an origin is requested again from a neighbour whose data took too much memory.
const PAUSED_FOR: Time = Time::from_secs(10);

/// The result of changes that a neighbour sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::mesh) enum Delivery {
    /// The replica holds a new version.
    Applied,
    /// The version was held before the changes were decoded.
    Duplicate,
    /// The replica found that it holds the changes.
    Known,
    /// The changes are those of the local peer.
    Own,
    /// The changes were dropped, because [`Trees::may_request`] does not allow them now.
    Unwanted,
    /// A part of an interval was stored, or did not fit to the earlier parts. Further parts are needed.
    Incomplete,
    /// A part of an interval was dropped, because it was not requested.
    UnrequestedPart,
    /// A part of an interval was dropped, because it responds to an earlier request. The last request is still open.
    RepeatedPart,
    /// Earlier changes are missing.
    Gap,
    /// The changes did not lead to the signed state.
    Mismatch,
    /// The payload takes too much memory when it is decoded.
    PayloadTooLarge,
    /// The collected parts take too much memory.
    PartsTooLarge,
    /// The origin has signed the changes, but they exceed a limit.
    AboveLimit,
}

impl Trees {
    pub(in crate::mesh) fn on_delivery(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex, delivery: Delivery) {
        match delivery {
            Delivery::Applied => self.on_new_version(cx, via, ix),
            Delivery::Duplicate if self.is_asked(via, ix) => self.finish_pull(cx, ix),
            Delivery::Duplicate if self.is_source(via, ix) => {}
            Delivery::Duplicate | Delivery::Unwanted => self.send(via, ix, Request::Prune),
            Delivery::Known => self.finish_pull(cx, ix),
            Delivery::Own | Delivery::RepeatedPart => {}
            Delivery::Incomplete => self.want(cx, via, ix),
            Delivery::UnrequestedPart => self.catch_up(cx, ix),
            Delivery::Gap => {
                cx.link(via).useless += USELESS_STEP;
                if self.asked(ix).is_none_or(|asked| asked == via) {
                    self.want(cx, via, ix);
                }
            }
            Delivery::Mismatch => self.restart_transfer(cx, via, ix),
            Delivery::PayloadTooLarge => {
                self.send(via, ix, Request::Prune);
                self.pause_requests(cx, via, ix);
            }
            Delivery::PartsTooLarge => self.pause_requests(cx, via, ix),
            Delivery::AboveLimit => self.refuse(cx, ix),
        }
    }

    /// A new version was applied. Checks whether the parent is still the best one, and announces the version.
    fn on_new_version(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        let is_response = self.is_asked(via, ix);
        self.finish_pull(cx, ix);
        let outcome = self.origins[ix].position.on_delivery(via, is_response);
        if let Some(link) = outcome.late_parent.and_then(|parent| cx.links.get_mut(&parent)) {
            link.faults += FAULTS_STEP;
        }
        if let Some(better) = outcome.graft {
            self.graft(cx, better, ix);
        }
        let urgency = cx.link(via).incoming_urgency;
        announce_version(cx, ix, urgency);
        self.catch_up_later(cx, ix);
    }

    /// After a version was applied, checks whether a neighbour holds a newer one, and requests it.
    fn catch_up_later(&mut self, cx: &mut Context, ix: PeerIndex) {
        let at = cx.peers[ix].held_version;
        let is_ahead = |(via, link): &(&PeerIndex, &NeighbourLink)| {
            link.origin_state(ix).held_version > at && self.may_request(cx, **via, ix)
        };
        let ahead = cx.links.carrying(ix).find(is_ahead).map(|(via, _)| *via);
        if let Some(via) = ahead {
            self.fetch_newer_version(cx, via, ix);
        }
    }

    /// Requests the changes again, preferably from another neighbour.
    fn restart_transfer(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        let link = cx.link(via);
        link.faults += FAULTS_STEP;
        link.useless += USELESS_STEP;
        self.leave_source(cx, via, ix);
        self.send(via, ix, Request::Prune);
        self.catch_up(cx, ix);
    }

    /// Handles changes that exceed a limit, although their origin has signed them. For [`REFUSED_FOR`], this peer requests no
    /// changes of their origin from any neighbour.
    fn refuse(&mut self, cx: &mut Context, ix: PeerIndex) {
        cx.counters.refused += 1;
        self.origins[ix].refused_until = Some(cx.now + REFUSED_FOR);
        self.prune_parent(ix);
        self.finish_pull(cx, ix);
    }

    /// Requests an origin only from other neighbours for [`PAUSED_FOR`], because the data from this neighbour took too
    /// much memory. The data could not be verified, so the neighbour may have invented it. If such data stopped the
    /// requests to all neighbours, any neighbour could hide any origin.
    fn pause_requests(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        cx.counters.refused += 1;
        let now = cx.now;
        let link = cx.link(via);
        link.faults += FAULTS_STEP;
        link.pause(ix, now + PAUSED_FOR);
        self.leave_source(cx, via, ix);
        self.catch_up(cx, ix);
    }

    /// Ends the open request for an origin, if it was sent to this neighbour. The neighbour is also no longer the parent.
    fn leave_source(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        self.origins[ix].position.leave(via);
        if self.is_asked(via, ix) {
            self.finish_pull(cx, ix);
        }
    }
}
