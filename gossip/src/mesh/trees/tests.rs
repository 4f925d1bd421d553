use super::Request::{Graft, Prune, Want};
use super::*;
use crate::Epoch;
use crate::mesh::PARENT_DELAY_MAX;
use crate::wire::message::ResumePosition;

const A: PeerIndex = PeerIndex(1);
const B: PeerIndex = PeerIndex(2);
const C: PeerIndex = PeerIndex(3);
const ORIGIN: PeerIndex = PeerIndex(4);

fn version(number: u64) -> OriginVersion {
    OriginVersion { epoch: Epoch(1), version: Version(number) }
}

/// A peer with the neighbours `A`, `B` and `C`.
struct Peer {
    trees: Trees,
    cx: Context,
}

impl Peer {
    /// The peer has requested version 1 from `A`, and got it.
    fn joined() -> Peer {
        let mut peer = Peer { trees: Trees::default(), cx: Context::for_test(4, 3) };
        peer.cx.peers.all().for_each(|ix| peer.trees.assign(ix));
        assert_eq!(peer.have(A, 1), [(A, Graft)]);
        assert_eq!(peer.deliver(A, 1), []);
        peer
    }

    /// The parent `A` has also pushed version 2.
    fn settled() -> Peer {
        let mut peer = Peer::joined();
        assert_eq!(peer.deliver(A, 2), []);
        peer
    }

    fn have(&mut self, via: PeerIndex, number: u64) -> Vec<(PeerIndex, Request)> {
        self.trees.on_have(&mut self.cx, via, ORIGIN, version(number));
        self.requests()
    }

    fn deliver(&mut self, via: PeerIndex, number: u64) -> Vec<(PeerIndex, Request)> {
        self.cx.peers[ORIGIN].held_version = version(number);
        self.cx.link(via).holds(ORIGIN, version(number));
        self.trees.on_delivery(&mut self.cx, via, ORIGIN, Delivery::Applied);
        self.requests()
    }

    fn wait(&mut self, time: Time) -> Vec<(PeerIndex, Request)> {
        self.cx.now += time;
        while let Some((at, timer)) = self.cx.timers.pop_due(self.cx.now) {
            if let Timer::Tree(ix) = timer {
                self.trees.on_timer(&mut self.cx, at, ix);
            }
        }
        self.requests()
    }

    fn requests(&mut self) -> Vec<(PeerIndex, Request)> {
        let request = |event| match event {
            TreeEvent::Send { to, origin: ORIGIN, request } => (to, request),
            other => panic!("unexpected {other:?}"),
        };
        std::iter::from_fn(|| self.trees.poll_event()).map(request).collect()
    }
}

#[test]
fn a_late_version_is_requested_and_the_second_one_replaces_the_parent() {
    let mut peer = Peer::settled();
    for (number, want) in [(3, vec![]), (4, vec![(A, Prune), (B, Graft)])] {
        assert_eq!(peer.have(B, number), []);
        assert_eq!(peer.wait(PARENT_DELAY_MAX), [(B, Want)]);
        assert_eq!(peer.deliver(B, number), want);
    }
}

#[test]
fn the_first_urgent_version_does_not_wait_for_the_parent() {
    let mut peer = Peer::joined();
    peer.have(B, 2);
    assert_eq!(peer.wait(Time::ZERO), [(B, Want)], "the parent stays, because the neighbour may not deliver");
}

#[test]
fn a_late_version_is_soon_requested_from_another_neighbour_unless_large_frames_delay_the_response() {
    for (frame_bytes, want) in [(100, vec![(C, Want)]), (64_000, vec![])] {
        let mut peer = Peer::settled();
        peer.have(B, 3);
        peer.have(C, 3);
        assert_eq!(peer.wait(PARENT_DELAY_MAX), [(B, Want)]);
        peer.cx.link(B).keep_alive.on_traffic(PARENT_DELAY_MAX + Time::from_millis(1), frame_bytes);
        assert_eq!(peer.wait(pulls::MOVE_AFTER), want);
    }
}

#[test]
fn an_unanswered_request_moves_when_another_neighbour_has_the_version_but_only_twice() {
    let mut peer = Peer::settled();
    peer.have(B, 3);
    assert_eq!(peer.wait(PARENT_DELAY_MAX), [(B, Want)]);
    assert_eq!(peer.wait(pulls::MOVE_AFTER), []);
    assert_eq!(peer.have(C, 3), [(C, Want)]);
    assert_eq!([(); 3].map(|()| peer.wait(pulls::MOVE_AFTER)), [vec![(B, Want)], vec![], vec![]]);
}

#[test]
fn a_neighbour_that_cannot_take_a_request_causes_no_faults_for_the_asked_one() {
    let mut peer = Peer::settled();
    peer.have(B, 3);
    assert_eq!(peer.wait(PARENT_DELAY_MAX), [(B, Want)]);
    assert_eq!(peer.wait(pulls::MOVE_AFTER), []);
    peer.cx.link(C).pulls = PULLS_MAX;
    assert_eq!(peer.have(C, 3), []);
    assert_eq!(peer.cx.link(B).faults, 0);
}

#[test]
fn a_request_without_a_response_goes_to_another_neighbour() {
    let mut peer = Peer::settled();
    assert_eq!(peer.have(A, 3), [(A, Graft)]);
    assert_eq!(peer.have(B, 3), []);
    peer.cx.link(A).keep_alive.on_traffic(Time::from_millis(1), 64_000);
    assert_eq!(peer.wait(PULL_TIMEOUT / 2), []);
    assert_eq!(peer.wait(PULL_TIMEOUT / 2), [(B, Graft)]);
}

#[test]
fn a_child_does_not_replace_a_lost_parent() {
    let mut peer = Peer::settled();
    peer.trees.on_graft(
        &mut peer.cx,
        B,
        ORIGIN,
        ResumePosition { epoch: Epoch(1), version: Version(2), removals_after: Version(2) },
    );
    peer.have(C, 2);
    peer.cx.links.remove(&A);
    peer.trees.on_link_down(&mut peer.cx, A);
    assert_eq!(peer.requests(), [(C, Graft)]);
}

#[test]
fn too_much_data_pauses_one_neighbour_but_a_signed_excess_pauses_all() {
    for (delivery, want) in [(Delivery::PartsTooLarge, vec![(B, Graft)]), (Delivery::AboveLimit, vec![])] {
        let mut peer = Peer::settled();
        peer.trees.on_delivery(&mut peer.cx, A, ORIGIN, delivery);
        peer.requests();
        assert_eq!(peer.have(A, 3), [], "{delivery:?}");
        assert_eq!(peer.have(B, 3), want, "{delivery:?}");
    }
}
