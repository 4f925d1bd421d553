use super::DetectorEvent::{Changed, Lost, RollCallNeeded};
use super::PeerLiveness::{Gone, Live, Suspect};
use super::*;
use crate::wire::signing::HeartbeatChain;
use crate::{Epoch, PeerId};

const A: PeerIndex = PeerIndex(1);
const B: PeerIndex = PeerIndex(2);
const DEAD: PeerIndex = PeerIndex(3);
const ORIGIN: OriginId = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) };

fn ms(ms: u64) -> Time {
    Time::from_millis(ms)
}

fn chain() -> HeartbeatChain {
    HeartbeatChain::new(&[5; 32], ORIGIN, 0)
}

fn beat(count: u32) -> Heartbeat {
    chain().beat(count).unwrap()
}

/// A detector that has last seen `peers` at time 0. All of them use the same chain.
fn detector(peers: &[PeerIndex]) -> FailureDetector {
    let record =
        PeerRecord { agent: String::new(), addresses: Vec::new(), chain: 0, anchor: chain().anchor(), beat_ms: 45_000 };
    let mut detector = FailureDetector::new(Duration::from_secs(600));
    for &ix in peers {
        detector.assign(ix, Time::ZERO);
        detector.on_peer_record(ix, ORIGIN, &record);
        detector.track(Time::ZERO, ix);
        assert_eq!(detector.poll_event(), Some(Changed(ix, Live)));
    }
    detector
}

/// Runs the checks that the detector asks for up to a time, and one at this time. Returns all events.
fn events_until(detector: &mut FailureDetector, until_ms: u64) -> Vec<DetectorEvent> {
    while detector.next_check() < ms(until_ms) {
        detector.check(detector.next_check());
    }
    detector.check(ms(until_ms));
    std::iter::from_fn(|| detector.poll_event()).collect()
}

#[test]
fn a_peer_whose_link_failed_causes_a_roll_call_and_becomes_suspect_and_gone() {
    let mut detector = detector(&[A]);
    detector.on_link_failed(ms(1000), A);
    assert_eq!(events_until(&mut detector, 1400), [Lost(A)]);
    assert_eq!(events_until(&mut detector, 1900), [RollCallNeeded]);
    assert_eq!(events_until(&mut detector, 2100), [Changed(A, Suspect)]);
    assert_eq!(events_until(&mut detector, 31_000), [Changed(A, Gone)]);
}

#[test]
fn after_a_late_timer_a_lost_peer_is_suspect_later_but_gone_at_the_same_time() {
    // Columns, in milliseconds: when the timer runs; its delay; when the peer that is lost at 15 s is suspect.
    let cases = [
        (15_500, 19, 16_000), // a normal delay
        (15_500, 30, 19_000),
        (20_000, 9_000, 26_000), // the upper limit
        (5_000, 30, 16_000),     // the delay is forgotten
    ];
    for (timer_ms, delay_ms, suspect_ms) in cases {
        let mut detector = detector(&[A]);
        detector.on_trusted_report(ms(15_000), A);
        detector.health.on_timer(ms(timer_ms), ms(timer_ms - delay_ms));
        assert_eq!(events_until(&mut detector, suspect_ms - 1), [Lost(A)]);
        assert_eq!(events_until(&mut detector, suspect_ms), [Changed(A, Suspect)]);
        assert_eq!(events_until(&mut detector, 45_000), [Changed(A, Gone)]);
    }
}

#[test]
fn a_late_timer_delays_the_roll_call() {
    let mut detector = detector(&[A]);
    detector.on_link_failed(ms(1000), A);
    detector.health.on_timer(ms(1030), ms(1000));
    assert_eq!(events_until(&mut detector, 4400), [Lost(A)]);
    assert_eq!(events_until(&mut detector, 4600), [RollCallNeeded]);
}

#[test]
fn a_late_timer_does_not_revive_a_suspect_peer() {
    let mut detector = detector(&[A]);
    detector.on_trusted_report(ms(1000), A);
    assert_eq!(events_until(&mut detector, 2000), [Lost(A), Changed(A, Suspect)]);
    detector.health.on_timer(ms(3000), ms(2000));
    assert_eq!(events_until(&mut detector, 3000), []);
}

#[test]
fn a_peer_has_stopped_shortly_before_its_report_or_else_at_its_last_sign_of_life() {
    let mut detector = detector(&[A, B]);
    detector.on_report(ms(30_000), A, ORIGIN, beat(1)).unwrap();
    events_until(&mut detector, 90_000);
    assert_eq!([A, B].map(|ix| detector.stopped_at(ix)), [ms(28_000), ms(0)]);
}

#[test]
fn only_a_heartbeat_after_the_reported_one_responds_to_a_report() {
    for (response, want) in [(2, Suspect), (3, Suspect), (4, Live)] {
        let mut detector = detector(&[A]);
        assert_eq!(detector.on_report(ms(1000), A, ORIGIN, beat(3)), Ok(ReportOutcome::Current));
        detector.on_sign_of_life(ms(1100), A, ms(1100)); // a version that was on its way
        detector.on_heartbeat(ms(1200), A, ORIGIN, beat(response)).unwrap();
        assert!(!events_until(&mut detector, 3000).contains(&RollCallNeeded), "only a neighbour starts a roll call");
        assert_eq!(detector.life(A), want, "response {response}");
    }
}

#[test]
fn outdated_and_forged_reports_have_no_effect() {
    let mut detector = detector(&[A]);
    detector.on_heartbeat(ms(500), A, ORIGIN, beat(3)).unwrap();
    assert_eq!(detector.on_report(ms(1000), A, ORIGIN, beat(2)), Ok(ReportOutcome::Outdated));
    assert!(detector.on_report(ms(1000), A, ORIGIN, Heartbeat { count: 4000, ..beat(3) }).is_err());
    detector.on_report(ms(1000), A, ORIGIN, Heartbeat { chain: u32::MAX, ..beat(3) }).unwrap();
    assert_eq!(events_until(&mut detector, 5000), []);
}

#[test]
fn a_relay_that_passes_on_each_response_as_a_report_cannot_make_a_peer_suspect() {
    let mut detector = detector(&[A]);
    for count in 1..20 {
        let now_ms = 200 * u64::from(count);
        events_until(&mut detector, now_ms);
        detector.on_report(ms(now_ms), A, ORIGIN, beat(count)).unwrap();
        assert_eq!(detector.life(A), Live, "after {now_ms} ms");
    }
}

#[test]
fn a_peer_that_misses_a_roll_call_is_reported() {
    let mut detector = detector(&[A, B, DEAD]);
    detector.on_report(ms(500), DEAD, ORIGIN, beat(1)).unwrap();
    assert!(detector.on_roll_call(ms(1000), 7));
    assert_eq!(detector.on_heartbeat(ms(1100), A, ORIGIN, beat(1)), Ok(HeartbeatOutcome::New));
    assert_eq!(events_until(&mut detector, 2000), [Lost(DEAD), Changed(DEAD, Suspect), Lost(B)]);
    assert_eq!(detector.on_heartbeat(ms(2000), B, ORIGIN, beat(1)), Ok(HeartbeatOutcome::Overdue));
    assert_eq!(events_until(&mut detector, 5000), []);
}

#[test]
fn a_late_roll_call_causes_no_reports() {
    let mut detector = detector(&[A, DEAD]);
    detector.on_report(ms(500), DEAD, ORIGIN, beat(1)).unwrap();
    detector.on_roll_call(ms(1000), 7);
    detector.on_heartbeat(ms(1100), A, ORIGIN, beat(1)).unwrap();
    events_until(&mut detector, 2000);
    assert!(detector.on_roll_call(ms(2010), 8), "a second neighbour of the dead peer has called over a slow link");
    assert_eq!(events_until(&mut detector, 5000), []);
}

#[test]
fn a_peer_is_reported_again_if_only_its_last_heartbeat_responded() {
    let mut detector = detector(&[A]);
    detector.on_link_failed(ms(1000), A);
    detector.on_heartbeat(ms(1010), A, ORIGIN, beat(1)).unwrap();
    assert_eq!(events_until(&mut detector, 3200), [Lost(A), Lost(A), RollCallNeeded, Changed(A, Suspect)]);
}

#[test]
fn a_silent_peer_is_noticed_without_any_report() {
    let mut detector = detector(&[A]);
    assert_eq!(events_until(&mut detector, 49_000), []);
    assert!(detector.next_check() < ms(50_100), "the report must leave the peer time to respond");
    assert_eq!(events_until(&mut detector, 50_000), [Lost(A)]);
    assert_eq!(events_until(&mut detector, 51_000), [Changed(A, Suspect)]);
}
