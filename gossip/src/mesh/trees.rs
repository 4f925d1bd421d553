//! Decides from which neighbour the changes of each origin come, and which neighbours get them. This part knows versions, but
//! not the changes themselves. [`replication`](super::replication) verifies and stores these.

mod children;
mod deliveries;
mod position;
mod pulls;

use std::collections::{BTreeSet, VecDeque};

use super::Time;
use super::state::context::Context;
use super::state::neighbour_link::{FAULTS_STEP, NeighbourLink};
use super::state::peer_index::{LOCAL_PEER, PeerIndex, Rows};
use super::state::peer_table::OriginVersion;
use super::state::timers::Timer;
use crate::Version;

pub(super) use children::{announce_version, on_prune, on_want};
pub(super) use deliveries::Delivery;

use position::{AnnouncementOutcome, TreePosition};
use pulls::{PULL_TIMEOUT, PULLS_MAX, PendingPull};

/// Something that the rest of the mesh must do at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TreeEvent {
    /// Send a request about an origin to a neighbour.
    Send { to: PeerIndex, origin: PeerIndex, request: Request },
    /// This neighbour announces versions but does not deliver them.
    Mute(PeerIndex),
}

/// The kind of a [`Message`](crate::wire::message::Message). Other parts know its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Graft,
    Want,
    Prune,
    AskBeat,
}

/// The place of the local peer in the trees of all origins, and its open requests.
#[derive(Debug, Default)]
pub(super) struct Trees {
    origins: Rows<OriginTree>,
    /// Origins whose next request must wait, because the neighbour to ask already has [`PULLS_MAX`] open requests.
    backlog: BTreeSet<PeerIndex>,
    events: VecDeque<TreeEvent>,
}

#[derive(Debug, Default)]
struct OriginTree {
    position: TreePosition,
    pull: Option<PendingPull>,
    /// Until this time, the origin is not requested from any neighbour, because its changes exceeded a limit.
    refused_until: Option<Time>,
    /// Time of the earliest scheduled timer.
    armed: Option<Time>,
}

impl Trees {
    pub(super) fn poll_event(&mut self) -> Option<TreeEvent> {
        self.events.pop_front()
    }

    /// Gives a row to a new peer.
    pub(super) fn assign(&mut self, ix: PeerIndex) {
        self.origins.assign(ix);
    }

    /// Removes all references to a row, because another peer will use it.
    pub(super) fn release(&mut self, cx: &mut Context, ix: PeerIndex) {
        self.drop_pull(cx, ix);
        self.backlog.remove(&ix);
        for origin in self.origins.values_mut() {
            origin.position.drop_announcement(ix);
        }
    }

    /// Leaves the tree of a forgotten peer, without a message.
    pub(super) fn forget(&mut self, cx: &mut Context, ix: PeerIndex) {
        self.drop_pull(cx, ix);
        self.origins[ix].position.take_parent();
    }

    /// A forgotten peer is known again.
    pub(super) fn on_returned(&mut self, ix: PeerIndex) {
        self.origins[ix].position.waits_until = None;
    }

    /// Ends the pause between two requests for another run of the local peer.
    pub(super) fn allow_own_request(&mut self) {
        self.origins[LOCAL_PEER].position.waits_until = None;
    }

    /// Tells the parent for an origin to send no more changes.
    pub(super) fn prune_parent(&mut self, ix: PeerIndex) {
        if let Some(parent) = self.origins[ix].position.take_parent() {
            self.send(parent, ix, Request::Prune);
        }
    }

    /// Makes a neighbour the parent, unless it already is.
    pub(super) fn prefer_parent(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        if self.origins[ix].position.parent() != Some(via) {
            self.graft(cx, via, ix);
        }
    }

    /// Chooses another parent, if this neighbour is the parent.
    pub(super) fn avoid_parent(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        if self.origins[ix].position.leave(via) {
            self.send(via, ix, Request::Prune);
            self.find_parent(cx, ix);
        }
    }

    /// Whether no request waits, and each origin has a parent.
    pub(super) fn is_at_rest(&self, cx: &Context) -> bool {
        self.backlog.is_empty() && cx.peers.others().all(|(ix, _)| self.origins[ix].position.parent().is_some())
    }

    /// Finds other neighbours for the origins whose changes came over a link that is closed.
    pub(super) fn on_link_down(&mut self, cx: &mut Context, gone: PeerIndex) {
        for ix in cx.peers.all() {
            let origin = &mut self.origins[ix];
            let had_announced = origin.position.drop_announcement(gone);
            let was_asked = origin.pull.take_if(|pull| pull.via == gone).is_some();
            if origin.position.leave(gone) {
                self.find_parent(cx, ix);
            } else if had_announced || was_asked {
                self.catch_up(cx, ix);
            }
        }
    }

    /// Maintenance: ends pauses, chooses parents for origins that have none, and sends requests that were waiting.
    pub(super) fn round(&mut self, cx: &mut Context) {
        self.end_pauses(cx);
        let held = cx.peers.others().filter(|(_, peer)| peer.held_version.version > Version::ZERO);
        let orphans: Vec<PeerIndex> =
            held.map(|(ix, _)| ix).filter(|ix| self.origins[*ix].position.parent().is_none()).collect();
        for ix in orphans {
            self.find_parent(cx, ix);
        }
        self.work_backlog(cx);
    }

    /// Handles the [`Timer::Tree`] that was scheduled for the time `at`.
    pub(super) fn on_timer(&mut self, cx: &mut Context, at: Time, ix: PeerIndex) {
        if self.origins[ix].armed.take_if(|armed| *armed == at).is_none() {
            return;
        }
        match self.origins[ix].pull {
            Some(pull) if pull.until <= cx.now => self.on_pull_timeout(cx, ix, pull),
            _ => self.move_late_request(cx, ix),
        }
        if self.origins[ix].position.waits_until.take_if(|until| *until <= cx.now).is_some() {
            self.on_late_parent(cx, ix);
        }
        let origin = &self.origins[ix];
        if let Some(next) =
            origin.pull.map(|pull| pull.next_deadline(cx.now)).into_iter().chain(origin.position.waits_until).min()
        {
            self.arm(cx, next, ix);
        }
    }

    /// A neighbour announces that it now holds this version of an origin.
    pub(super) fn on_have(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex, at: OriginVersion) {
        if at > cx.peers[ix].held_version {
            cx.peers[ix].last_seen_by_neighbours = cx.now;
        }
        self.on_neighbour_version(cx, via, ix, at);
    }

    /// Stores which version of an origin a neighbour holds. If this version is newer than the version held here, requests
    /// the missing changes.
    pub(super) fn on_neighbour_version(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex, at: OriginVersion) {
        let link = cx.link(via);
        let is_child = link.origin_state(ix).is_child;
        link.origin_state_mut(ix).urgency = link.incoming_urgency;
        link.holds(ix, at);
        let peer = &cx.peers[ix];
        if self.is_asked(via, ix) && at <= peer.held_version {
            // This is the response to our request: the neighbour has nothing newer.
            self.finish_pull(cx, ix);
        }
        let peer = &cx.peers[ix];
        if ix == LOCAL_PEER {
            if at > peer.held_version && self.origins[ix].position.waits_until.is_none_or(|until| until <= cx.now) {
                // This run did not write that version. Request it, because its signature shows whether another run uses the
                // private key of this peer.
                self.origins[ix].position.waits_until = Some(cx.now + PULL_TIMEOUT);
                self.want(cx, via, ix);
            }
            return;
        }
        // A forgotten peer is added again only with a proof that it is alive: a newer signed version or a heartbeat.
        if let Some(grave) = peer.forgotten_version
            && at <= grave
        {
            // The neighbour has no newer version. But the peer may be alive without having published changes, so
            // request a heartbeat.
            if at == grave && self.origins[ix].position.waits_until.is_none_or(|until| until <= cx.now) {
                self.origins[ix].position.waits_until = Some(cx.now + PULL_TIMEOUT);
                self.send(via, ix, Request::AskBeat);
            }
            return;
        }
        let peer = &cx.peers[ix];
        if at > peer.held_version {
            self.fetch_newer_version(cx, via, ix);
        } else if at == peer.held_version
            && at.version > Version::ZERO
            && (via == ix || (self.origins[ix].position.parent().is_none() && !is_child))
        {
            // Choose this neighbour as the parent if there is no parent yet, or if the neighbour is the origin itself. The
            // origin is the best parent, because it always has its newest version first.
            if self.origins[ix].position.parent() != Some(via) {
                self.try_parent(cx, via, ix);
            }
        } else {
            cx.link(via).useless += 1;
        }
    }

    /// Requests a newer version that a neighbour holds. If another neighbour is the parent, first gives the parent
    /// some time to deliver the version, unless `via` is the origin itself or the parent is untried.
    fn fetch_newer_version(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        if !self.may_request(cx, via, ix) {
            return;
        }
        if via == ix {
            // The origin itself is the best source. Cancel the request to another neighbour.
            self.drop_pull(cx, ix);
            return self.graft(cx, via, ix);
        }
        if self.origins[ix].pull.is_some() {
            return self.move_late_request(cx, ix);
        }
        let urgency = cx.link(via).origin_state(ix).urgency;
        match self.origins[ix].position.on_announcement(cx.now, via, urgency) {
            AnnouncementOutcome::Graft => {
                self.graft(cx, via, ix);
                // The first transfer of an origin can be large, so it gets the whole time limit.
                if cx.peers[ix].held_version.version > Version::ZERO {
                    self.make_movable(cx, ix, 0);
                }
            }
            AnnouncementOutcome::WaitUntil(until) => self.arm(cx, until, ix),
        }
    }

    /// Makes a neighbour the parent for an origin, and requests the changes that the neighbour already holds. Does nothing if
    /// [`Trees::may_request`] does not allow it.
    pub(super) fn graft(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        if !self.may_request(cx, via, ix) {
            return;
        }
        let at = cx.peers[ix].held_version;
        let Some(link) = cx.links.get_mut(&via) else { return };
        let has_more = link.origin_state(ix).held_version > at;
        if has_more && link.pulls >= PULLS_MAX {
            self.backlog.insert(ix);
            return;
        }
        link.origin_state_mut(ix).is_child = false;
        if let Some(old) = self.origins[ix].position.set_parent(via) {
            self.send(old, ix, Request::Prune);
        }
        if has_more {
            self.start_pull(cx, via, ix);
        }
        self.send(via, ix, Request::Graft);
    }

    /// Chooses a parent for an origin that has none, and sends a graft to this parent. The parent must hold the same version
    /// as this peer, or a newer one. The origin itself is preferred. Children are excluded unless they hold a newer version,
    /// because they get their changes from this peer.
    fn find_parent(&mut self, cx: &mut Context, ix: PeerIndex) {
        use rand::seq::IndexedRandom as _;
        let peer = &cx.peers[ix];
        if ix == LOCAL_PEER || self.origins[ix].position.parent().is_some() || peer.forgotten_version.is_some() {
            return;
        }
        let fits = |via: PeerIndex, link: &NeighbourLink| {
            let of = link.origin_state(ix);
            of.held_version >= peer.held_version
                && of.held_version.version > Version::ZERO
                && (!of.is_child || of.held_version > peer.held_version)
                && self.may_request(cx, via, ix)
        };
        let via = if cx.links.get(&ix).is_some_and(|link| fits(ix, link)) {
            Some(ix)
        } else {
            let fitting = cx.links.carrying(ix).filter(|(via, link)| fits(**via, link));
            let fewest = fitting.clone().map(|(_, link)| link.faults / FAULTS_STEP).min();
            let fitting = fitting.filter(|(_, link)| Some(link.faults / FAULTS_STEP) == fewest);
            let fitting: Vec<PeerIndex> = fitting.map(|(via, _)| *via).collect();
            fitting.choose(&mut cx.rng).copied()
        };
        if let Some(via) = via {
            self.try_parent(cx, via, ix);
        }
    }

    /// Makes a neighbour the parent, although it has not shown that it gets new versions before this peer.
    fn try_parent(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
        self.graft(cx, via, ix);
        if via != ix {
            self.origins[ix].position.mark_untried();
        }
    }

    fn arm(&mut self, cx: &mut Context, at: Time, ix: PeerIndex) {
        if self.origins[ix].armed.is_none_or(|armed| at < armed) {
            self.origins[ix].armed = Some(at);
            cx.timers.schedule(at, Timer::Tree(ix));
        }
    }

    fn send(&mut self, to: PeerIndex, origin: PeerIndex, request: Request) {
        self.events.push_back(TreeEvent::Send { to, origin, request });
    }
}

#[cfg(test)]
mod tests;
