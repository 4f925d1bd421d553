use super::*;
use crate::Epoch;
use crate::mesh::ProtocolViolation;
use crate::wire::message::Message;
use crate::wire::signing::HeartbeatChain;

const A: PeerIndex = PeerIndex(1);
const B: PeerIndex = PeerIndex(2);
const FAR: PeerIndex = PeerIndex(3);
const EPOCH: Epoch = Epoch(1);

fn chain(cx: &Context, ix: PeerIndex) -> HeartbeatChain {
    HeartbeatChain::new(&[5; 32], OriginId { peer: cx.peers[ix].id, epoch: EPOCH }, 0)
}

/// A peer with the neighbours `A` and `B`. It knows four more peers.
fn peer() -> (Liveness, Context) {
    let mut cx = Context::for_test(6, 2);
    let origin = OriginId { peer: cx.peers[LOCAL_PEER].id, epoch: EPOCH };
    let mut liveness = Liveness::new(&mut cx, origin, Duration::from_secs(600));
    for ix in cx.peers.all().skip(1) {
        let anchor = chain(&cx, ix).anchor();
        let record = PeerRecord { agent: String::new(), addresses: Vec::new(), chain: 0, anchor, beat_ms: 45_000 };
        liveness.assign(ix, cx.now);
        liveness.on_peer_record(ix, OriginId { peer: cx.peers[ix].id, epoch: EPOCH }, &record);
        liveness.track(cx.now, ix);
        assert_eq!(liveness.poll_event(&mut cx), Some(LivenessEvent::Changed(ix, PeerLiveness::Live)));
    }
    (liveness, cx)
}

/// Removes the origins whose heartbeat or report waits for a neighbour.
fn queued(cx: &mut Context, to: PeerIndex) -> Vec<PeerIndex> {
    std::iter::from_fn(|| cx.link(to).beats.pop()).collect()
}

#[test]
fn a_report_goes_to_all_neighbours_and_the_response_to_the_reporter() {
    let (mut liveness, mut cx) = peer();
    let [first, second] = [1, 2].map(|count| chain(&cx, FAR).beat(count).unwrap());
    assert_eq!(liveness.on_lost(&mut cx, A, FAR, EPOCH, first), Ok(Evidence::Nothing));
    assert_eq!(liveness.poll_event(&mut cx), None);
    assert_eq!([A, B].map(|to| queued(&mut cx, to)), [[FAR], [FAR]]);
    assert!(matches!(liveness.heartbeat_message(FAR), Some(Message::Lost { beat, .. }) if beat == first));

    assert_eq!(liveness.on_heartbeat(&mut cx, B, FAR, EPOCH, second), Ok(Evidence::Alive { is_overdue: false }));
    liveness.forward_heartbeat(&mut cx, B, FAR);
    assert_eq!([A, B].map(|to| queued(&mut cx, to)), [vec![FAR], vec![]]);
    assert!(matches!(liveness.heartbeat_message(FAR), Some(Message::Beat { beat, .. }) if beat == second));
}

#[test]
fn a_neighbour_cannot_flood_the_mesh_with_false_reports() {
    let (mut liveness, mut cx) = peer();
    cx.link(B).host = [192, 0, 2, 2].into();
    let chain = chain(&cx, FAR);
    // The peer responds to each report. Returns whether the report was passed on.
    let mut report = |cx: &mut Context, via, count| {
        liveness.on_lost(cx, via, FAR, EPOCH, chain.beat(count).unwrap()).unwrap();
        assert_eq!(liveness.poll_event(cx), None);
        liveness.on_heartbeat(cx, B, FAR, EPOCH, chain.beat(count + 1).unwrap()).unwrap();
        queued(cx, B) == [FAR]
    };
    assert_eq!((1..=300).filter(|count| report(&mut cx, A, *count)).count(), 256);
    assert!(report(&mut cx, B, 301), "another neighbour has its own budget");
    cx.now += Duration::from_secs(5);
    assert_eq!([302, 303].map(|count| report(&mut cx, A, count)), [true, false]);
}

#[test]
fn a_roll_call_is_forwarded_once_and_responded() {
    let (mut liveness, mut cx) = peer();
    cx.link(B).origin_state_mut(LOCAL_PEER).is_child = true;
    liveness.on_roll_call(&mut cx, A, 7);
    liveness.on_roll_call(&mut cx, B, 7);
    liveness.send_due_heartbeat(&mut cx).unwrap();
    assert_eq!(cx.link(B).control, [Message::RollCall { id: 7 }]);
    assert_eq!(queued(&mut cx, B), [LOCAL_PEER]);
}

/// Whether the peer forwards a roll call that a neighbour sends at this second.
fn joins(liveness: &mut Liveness, cx: &mut Context, via: PeerIndex, second: u64) -> bool {
    cx.now = Time::from_secs(second);
    liveness.on_roll_call(cx, via, second);
    cx.link(B).control.pop().is_some()
}

#[test]
fn each_host_can_cause_three_needless_roll_calls_and_then_one_per_minute() {
    let (mut liveness, mut cx) = peer();
    let joined: Vec<u64> = (10..=150).step_by(2).filter(|second| joins(&mut liveness, &mut cx, A, *second)).collect();
    assert_eq!(joined, [10, 12, 14, 70, 130]);
    assert!(joins(&mut liveness, &mut cx, B, 150), "the same roll call counts if another host sends it");
}

#[test]
fn each_loss_allows_one_roll_call_without_a_budget() {
    let (mut liveness, mut cx) = peer();
    assert_eq!([2, 4, 6, 8].map(|second| joins(&mut liveness, &mut cx, A, second)), [true, true, true, false]);
    let last = chain(&cx, FAR).beat(1).unwrap();
    liveness.on_lost(&mut cx, A, FAR, EPOCH, last).unwrap();
    assert_eq!([8, 9, 11].map(|second| joins(&mut liveness, &mut cx, A, second)), [false, true, false]);
}

#[test]
fn forged_heartbeats_for_four_origins_are_a_violation() {
    let (mut liveness, mut cx) = peer();
    let forged = Heartbeat { chain: 0, count: 1, proof: [0; 8] };
    let outcomes = [3, 4, 5, 6].map(|ix| liveness.on_heartbeat(&mut cx, A, PeerIndex(ix), EPOCH, forged));
    assert_eq!(outcomes[..3], [Ok(Evidence::Forged); 3]);
    assert_eq!(outcomes[3], Err(ProtocolViolation::Forged));
}

#[test]
fn after_many_returns_a_lost_peer_has_more_time() {
    // returns, seconds until the next loss, seconds until the peer is suspect
    for (returns, pause, want) in [(8, 0, 1), (9, 0, 11), (9, 30, 1)] {
        let mut detector = FailureDetector::new(Duration::from_secs(600));
        let second = Time::from_secs(1);
        let peers = || (1..=returns).map(PeerIndex);
        for ix in peers() {
            detector.assign(ix, Time::ZERO);
            detector.track(Time::ZERO, ix);
            detector.on_trusted_report(Time::ZERO, ix);
        }
        detector.check(second);
        peers().for_each(|ix| detector.on_connected(second, ix));
        let lost = second * (1 + pause);
        detector.on_trusted_report(lost, A);
        let is_suspect = |after: &u32| {
            detector.check(lost + second * *after);
            detector.life(A) == PeerLiveness::Suspect
        };
        assert_eq!((0..20).find(is_suspect), Some(want), "{returns} returns, {pause} s ago");
    }
}
