//! Liveness in a star. The service watches each publisher on its link, so it needs no reports and no roll calls. It sends
//! its **verdicts** to the viewers: [`Message::Lost`] if a link breaks or a keep-alive is late, and [`Message::Beat`] if the
//! publisher is alive.
//!
//! A viewer accepts a verdict without proof. A proof would be a new heartbeat, so each viewer that connects would cause
//! traffic at all publishers. A viewer without its service counts all publishers as lost.

use super::Liveness;
use super::messages::{queue_heartbeat, report};
use crate::mesh::Role;
use crate::mesh::state::context::Context;
use crate::mesh::state::neighbour_link::USELESS_STEP;
use crate::mesh::state::peer_index::PeerIndex;
use crate::wire::message::{Message, OriginHandle};
use crate::wire::signing::Heartbeat;

/// Stands in a verdict if the service knows no heartbeat.
const NO_HEARTBEAT: Heartbeat = Heartbeat { chain: 0, count: 0, proof: [0; 8] };

impl Liveness {
    /// The verdict of the service about a publisher.
    pub(in crate::mesh) fn verdict(&self, ix: PeerIndex) -> Message {
        let handle = OriginHandle(ix.0);
        let beat = self.last_heartbeat(ix).unwrap_or(NO_HEARTBEAT);
        if self.is_lost(ix) { Message::Lost { handle, beat } } else { Message::Beat { handle, beat } }
    }

    /// Handles a verdict that the service has sent to this viewer.
    pub(in crate::mesh) fn on_verdict(&mut self, cx: &Context, ix: PeerIndex, is_lost: bool) {
        if is_lost {
            self.detector.on_trusted_report(cx.now, ix);
        } else {
            self.detector.on_connected(cx.now, ix);
        }
    }

    /// Responds to the roll call of a viewer with the verdicts about all publishers.
    pub(in crate::mesh) fn on_roll_call_of_viewer(cx: &mut Context, via: PeerIndex) {
        cx.link(via).useless += USELESS_STEP;
        for ix in cx.peers.all().skip(1) {
            queue_heartbeat(cx, via, ix, cx.now);
        }
    }

    /// A neighbour in a star has sent a frame. This ends its loss, because no other peer knows more about it.
    pub(super) fn on_frame_in_star(&mut self, cx: &mut Context, via: PeerIndex) {
        let was_lost = self.is_lost(via);
        self.detector.on_connected(cx.now, via);
        match cx.role {
            Role::Service if was_lost => report(cx, via),
            Role::Viewer if was_lost => ask_for_verdicts(cx),
            _ => {}
        }
    }

    /// The link from this viewer to the service broke, or its keep-alive is late.
    pub(super) fn on_service_lost(&mut self, cx: &Context) {
        for (ix, _) in cx.peers.others() {
            self.detector.on_trusted_report(cx.now, ix);
        }
    }
}

/// Tells the viewers that a forgotten publisher is lost. Its usual verdict may still be queued, and its row will soon stand for
/// another peer.
pub(super) fn send_last_verdict(cx: &mut Context, ix: PeerIndex) {
    for to in cx.neighbours_for(ix) {
        if cx.link(to).origin_state(ix).named_epoch.is_some() {
            cx.queue_message(to, Message::Lost { handle: OriginHandle(ix.0), beat: NO_HEARTBEAT });
        }
    }
}

/// Asks the service to repeat its verdicts. A new link needs no request, because each name comes with a verdict.
pub(super) fn ask_for_verdicts(cx: &mut Context) {
    for to in cx.neighbours() {
        cx.queue_message(to, Message::RollCall { id: 0 });
    }
}
