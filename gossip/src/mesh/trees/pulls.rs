//! Requests for missing changes: which neighbour gets them, how many may be open, and when they time out.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Request, TreeEvent, Trees};
use crate::mesh::Time;
use crate::mesh::roles::Counterpart;
use crate::mesh::state::context::Context;
use crate::mesh::state::neighbour_link::{FAULTS_STEP, NeighbourLink};
use crate::mesh::state::peer_index::{LOCAL_PEER, PeerIndex};

/// The time limit for the response to a request is this time plus [`PULL_RTTS`] round trip times. On a slow connection, the
/// limit is longer, because the measured round trip time includes the wait behind other data.
pub(super) const PULL_TIMEOUT: Duration = Duration::from_secs(4);
const PULL_RTTS: u32 = 4;

/// A late version is requested from another neighbour if the asked one does not respond within this time plus
/// [`PULL_RTTS`] round trip times. Its link may have fallen silent, or it may not have the version.
pub(super) const MOVE_AFTER: Duration = Duration::from_millis(250);

/// Maximum number of moves of a request. If the links are only slow, each move causes a needless copy.
const MOVES_MAX: u8 = 2;

/// Maximum number of open requests to one neighbour. Further requests wait or go to another neighbour.
pub(super) const PULLS_MAX: usize = 64;

/// A neighbour is disconnected if requests to it time out for this long, and it sends no new changes in that time.
const MUTE_AFTER: Duration = Duration::from_secs(30);

/// An open request for changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingPull {
    pub(super) via: PeerIndex,
    pub(super) asked: Time,
    pub(super) until: Time,
    /// Value of `NeighbourLink::useful` when the request was sent, or when its time limit was last extended.
    pub(super) useful: u64,
    /// From this time on, the request may move to another neighbour, see [`MOVE_AFTER`].
    movable_from: Option<Time>,
    /// Number of moves so far.
    moves: u8,
}

impl PendingPull {
    /// When the request may move. After that time, when it times out.
    pub(super) fn next_deadline(self, now: Time) -> Time {
        self.movable_from.filter(|from| *from > now).unwrap_or(self.until)
    }
}

impl Trees {
    /// The neighbour that has the open request for an origin.
    pub(in crate::mesh) fn asked(&self, ix: PeerIndex) -> Option<PeerIndex> {
        self.origins[ix].pull.map(|pull| pull.via)
    }

    pub(in crate::mesh) fn is_asked(&self, via: PeerIndex, ix: PeerIndex) -> bool {
        self.asked(ix) == Some(via)
    }

    /// Whether changes of an origin were requested from a neighbour: it is the parent, or it has the open request.
    pub(in crate::mesh) fn is_source(&self, via: PeerIndex, ix: PeerIndex) -> bool {
        self.origins[ix].position.parent() == Some(via) || self.is_asked(via, ix)
    }

    /// Whether changes of an origin may be requested from a neighbour now. No request is sent without this check.
    pub(in crate::mesh) fn may_request(&self, cx: &Context, via: PeerIndex, ix: PeerIndex) -> bool {
        self.origins[ix].refused_until.is_none_or(|until| until <= cx.now)
            && cx
                .links
                .get(&via)
                .is_some_and(|link| link.counterpart != Counterpart::Viewer && !link.is_paused(cx.now, ix))
    }

    /// Requests changes of an origin if a neighbour holds a newer version.
    pub(super) fn catch_up(&mut self, cx: &mut Context, ix: PeerIndex) {
        if ix != LOCAL_PEER
            && self.origins[ix].pull.is_none()
            && let Some(via) = self.best_source(cx, ix, None)
        {
            self.request(cx, via, ix);
        }
    }

    /// A neighbour that holds a newer version. Prefers neighbours with few faults, then those with few open requests.
    fn best_source(&self, cx: &Context, ix: PeerIndex, except: Option<PeerIndex>) -> Option<PeerIndex> {
        let peer = &cx.peers[ix];
        let at = peer.forgotten_version.unwrap_or(peer.held_version);
        let has_more = cx
            .links
            .carrying(ix)
            .filter(|(via, _)| Some(**via) != except)
            .filter(|(via, link)| link.origin_state(ix).held_version > at && self.may_request(cx, **via, ix));
        let best = has_more.min_by_key(|(via, link)| (link.faults / FAULTS_STEP, link.pulls, **via));
        best.map(|(via, _)| *via)
    }

    /// Requests the changes that a neighbour holds. It becomes the parent if there is no other.
    fn request(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        match self.origins[ix].position.parent() {
            Some(parent) if parent != via && cx.links.contains_key(&parent) => self.want(cx, via, ix),
            _ => self.graft(cx, via, ix),
        }
    }

    /// Requests the changes that a neighbour already holds, without making it the parent. Does nothing if
    /// [`Trees::may_request`] does not allow it.
    pub(super) fn want(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        if !self.may_request(cx, via, ix) {
            return;
        }
        if ix != LOCAL_PEER {
            if cx.links.get(&via).is_none_or(|link| link.pulls >= PULLS_MAX) {
                self.backlog.insert(ix);
                return;
            }
            self.start_pull(cx, via, ix);
        }
        self.send(via, ix, Request::Want);
    }

    pub(super) fn start_pull(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        self.drop_pull(cx, ix);
        if let Some(link) = cx.links.get_mut(&via) {
            link.pulls += 1;
        }
        let (useful, rtt) = cx.links.get(&via).map_or((0, None), |link| (link.useful, link.rtt));
        let until = cx.now + PULL_TIMEOUT + PULL_RTTS * rtt.unwrap_or_default();
        self.origins[ix].position.waits_until = None;
        self.origins[ix].pull = Some(PendingPull { via, asked: cx.now, until, useful, movable_from: None, moves: 0 });
        self.backlog.remove(&ix);
        self.arm(cx, until, ix);
    }

    pub(super) fn drop_pull(&mut self, cx: &mut Context, ix: PeerIndex) -> Option<PendingPull> {
        let pull = self.origins[ix].pull.take()?;
        if let Some(link) = cx.links.get_mut(&pull.via) {
            link.pulls = link.pulls.saturating_sub(1);
        }
        Some(pull)
    }

    /// Marks the request for an origin as complete, and sends requests that were waiting.
    pub(super) fn finish_pull(&mut self, cx: &mut Context, ix: PeerIndex) {
        if let Some(pull) = self.drop_pull(cx, ix) {
            if let Some(link) = cx.links.get_mut(&pull.via) {
                link.responded = link.responded.max(pull.asked);
            }
            self.work_backlog(cx);
        }
    }

    pub(super) fn work_backlog(&mut self, cx: &mut Context) {
        let waiting: Vec<PeerIndex> = self.backlog.iter().copied().take(2 * PULLS_MAX).collect();
        for ix in waiting {
            if cx.links.values().all(|link| link.pulls >= PULLS_MAX) {
                return;
            }
            self.backlog.remove(&ix);
            self.catch_up(cx, ix);
        }
    }

    /// Requests the changes of origins whose pause has ended.
    pub(super) fn end_pauses(&mut self, cx: &mut Context) {
        let now = cx.now;
        let mut ended: BTreeSet<PeerIndex> = cx.links.values_mut().flat_map(|link| link.end_pauses(now)).collect();
        for ix in cx.peers.all() {
            if self.origins[ix].refused_until.take_if(|until| *until <= now).is_some() {
                ended.insert(ix);
            }
        }
        for ix in ended {
            self.catch_up(cx, ix);
        }
    }

    /// Requests a version that the parent did not deliver in time.
    pub(super) fn on_late_parent(&mut self, cx: &mut Context, ix: PeerIndex) {
        self.catch_up(cx, ix);
        self.make_movable(cx, ix, 0);
    }

    /// Moves the open request to another neighbour, if the response is late and no large frames explain this.
    pub(super) fn move_late_request(&mut self, cx: &mut Context, ix: PeerIndex) {
        if let Some(pull) = self.origins[ix].pull
            && pull.movable_from.is_some_and(|from| from <= cx.now)
            && cx.links.get(&pull.via).is_some_and(|link| !link.keep_alive.is_congested_since(pull.asked))
            && let Some(other) = self.best_source(cx, ix, Some(pull.via))
            && cx.links[&other].pulls < PULLS_MAX
        {
            cx.link(pull.via).faults += FAULTS_STEP;
            self.request(cx, other, ix);
            self.make_movable(cx, ix, pull.moves + 1);
        }
    }

    /// Allows the request that was just sent to move, unless it has moved too often.
    pub(super) fn make_movable(&mut self, cx: &mut Context, ix: PeerIndex, moves: u8) {
        if let Some(pull) = self.origins[ix].pull.as_mut().filter(|pull| pull.asked == cx.now && moves < MOVES_MAX) {
            let from = pull.until - PULL_TIMEOUT + MOVE_AFTER;
            (pull.movable_from, pull.moves) = (Some(from), moves);
            self.arm(cx, from, ix);
        }
    }

    pub(super) fn on_pull_timeout(&mut self, cx: &mut Context, ix: PeerIndex, pull: PendingPull) {
        let is_slow = |link: &NeighbourLink| {
            link.useful > pull.useful && link.responded <= pull.asked && cx.now < pull.asked + MUTE_AFTER
        };
        if cx.links.get(&pull.via).is_some_and(is_slow) {
            // The neighbour still delivers changes, and has not responded to a later request before this one. So only its
            // connection is slow. A request to another neighbour would transfer the same changes twice.
            let asked = pull.asked;
            self.start_pull(cx, pull.via, ix);
            if let Some(pull) = &mut self.origins[ix].pull {
                pull.asked = asked;
            }
            return;
        }
        self.drop_pull(cx, ix);
        let peer = &cx.peers[ix];
        self.origins[ix].position.leave(pull.via);
        let at = peer.held_version;
        if let Some(link) = cx.links.get_mut(&pull.via) {
            // The neighbour announced the version but did not send it. Request it from another neighbour.
            link.origin_state_mut(ix).held_version = link.origin_state(ix).held_version.min(at);
            link.faults += 1;
            if *link.mute_since.get_or_insert(cx.now) + MUTE_AFTER <= cx.now {
                self.events.push_back(TreeEvent::Mute(pull.via));
            }
        }
        self.catch_up(cx, ix);
        self.work_backlog(cx);
    }
}
