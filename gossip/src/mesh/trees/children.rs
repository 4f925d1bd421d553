//! The neighbours that get changes from this peer. Their links store who is a child, and what each neighbour lacks.

use std::time::Duration;

use super::Trees;
use crate::mesh::Urgency;
use crate::mesh::state::context::Context;
use crate::mesh::state::peer_index::PeerIndex;
use crate::mesh::state::peer_table::OriginVersion;
use crate::mesh::state::timers::Timer;
use crate::wire::message::ResumePosition;

/// The *have* of an urgent change is delayed by up to this time, so that several can be sent together.
const HAVE_DELAY: Duration = Duration::from_millis(20);

/// Queues the held version of an origin for all neighbours that lack it. Children get the changes. Other neighbours
/// get a *have*.
pub(in crate::mesh) fn announce_version(cx: &mut Context, ix: PeerIndex, urgency: Urgency) {
    let at = cx.peers[ix].held_version;
    for (&to, link) in cx.links.carrying_mut(ix) {
        let of = link.origin_state(ix);
        if of.held_version >= at {
            continue;
        }
        let lazy_due = link.lazy_due(cx.now);
        let (queue, due) = match (of.is_child && !of.is_cut, urgency) {
            (true, Urgency::Urgent) => {
                cx.ready.insert(to);
                (&mut link.pushes, None)
            }
            (true, Urgency::Lazy) => (&mut link.lazy_pushes, Some(lazy_due)),
            (false, Urgency::Urgent) => (&mut link.haves, Some(cx.now + HAVE_DELAY)),
            (false, Urgency::Lazy) => (&mut link.lazy_haves, None),
        };
        queue.push(ix);
        if let Some(due) = due.filter(|due| link.send_by(*due)) {
            cx.timers.schedule(due, Timer::Link(to));
        }
    }
}

/// Queues the changes that a neighbour requested: those after the position `from`.
pub(in crate::mesh) fn on_want(cx: &mut Context, via: PeerIndex, ix: PeerIndex, from: ResumePosition) {
    cx.link(via).origin_state_mut(ix).wants = Some(from);
    queue_push(cx, via, ix);
}

pub(in crate::mesh) fn on_prune(cx: &mut Context, via: PeerIndex, ix: PeerIndex) {
    cx.link(via).origin_state_mut(ix).is_child = false;
}

impl Trees {
    /// Makes a neighbour a child, and queues the changes that it lacks.
    pub(in crate::mesh) fn on_graft(&mut self, cx: &mut Context, via: PeerIndex, ix: PeerIndex, from: ResumePosition) {
        let theirs = OriginVersion { epoch: from.epoch, version: from.version };
        let mine = cx.peers[ix].held_version;
        let of = cx.link(via).origin_state_mut(ix);
        // The recorded version of a child includes changes that are still on their way to the child. These changes need not
        // be sent again.
        let is_on_its_way = of.is_child && !of.is_cut && of.held_version >= theirs;
        if theirs < mine && !is_on_its_way {
            (of.wants, of.held_version) = (Some(from), theirs);
        } else {
            of.held_version = of.held_version.max(theirs);
        }
        of.is_child = true;
        queue_push(cx, via, ix);
        // If two peers were each other's parent, each would wait for changes from the other.
        if self.origins[ix].position.leave(via) {
            self.find_parent(cx, ix);
        }
    }
}

fn queue_push(cx: &mut Context, to: PeerIndex, ix: PeerIndex) {
    let link = cx.link(to);
    link.origin_state_mut(ix).is_cut = false;
    link.pushes.push(ix);
    cx.ready.insert(to);
}
