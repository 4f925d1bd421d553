//! Clients that connect regularly but rarely.

use super::*;
use crate::tracker::flow_table::PAUSE_MAX;

const REQUEST: &str = "172.17.0.2:0 > 10.9.9.9:80";

/// Runs a round each second for `length` seconds, and calls `ask` before the second's round at each of the `times`.
/// Returns the seconds in which the flow appears or disappears.
fn changes(times: &[u32], length: u32, ask: impl Fn(&mut World, u32)) -> Vec<u32> {
    let mut world = World::new(EndSource::Ebpf);
    let mut had_flow = false;
    let is_change = |second: &u32| {
        if times.contains(second) {
            ask(&mut world, *second);
        }
        world.round(f64::from(*second), &[], Vec::new());
        let has_flow = !world.tracker.is_empty();
        std::mem::replace(&mut had_flow, has_flow) != has_flow
    };
    (0..length).filter(is_change).collect()
}

#[test]
fn the_flow_of_a_regular_client_stays_after_its_first_return() {
    let too_late = u32::try_from(PAUSE_MAX.as_secs()).expect("fits") + 1;
    let cases: [(&[u32], &[u32]); 5] = [
        // seconds with a connection, seconds in which the flow appears or disappears
        (&[0], &[0, 45]),
        (&[0, 60, 120, 180], &[0, 45, 60, 330]),
        (&[0, 60, 180, 240], &[0, 45, 60, 390]), // the client leaves out one connection
        (&[0, 300, 600], &[0, 45, 300, 1350]),
        (&[0, too_late], &[0, 45, too_late, too_late + 45]),
    ];
    for (times, want) in cases {
        let ask = |world: &mut World, second: u32| world.round(second.into(), &[], vec![ended(WEB, &[7], REQUEST, 1)]);
        assert_eq!(changes(times, 1400, ask), want, "{times:?}");
    }
}

#[test]
fn a_regular_job_with_a_new_process_each_time_keeps_its_flow() {
    let ask = |world: &mut World, second: u32| {
        let pid = 100 + second;
        world.start(pid, 7, WEB);
        world.round(second.into(), &[], vec![ended(WEB, &[pid, 7], REQUEST, 1)]);
        world.end(pid);
    };
    let times: Vec<u32> = (0..=600).step_by(60).collect();
    assert_eq!(changes(&times, 900, ask), [0, 45, 60, 750]);
}

#[test]
fn no_flow_stays_longer_in_a_crowded_table() {
    let mut world = World::new(EndSource::Ebpf);
    let request = || ended(WEB, &[7], REQUEST, 1);
    world.round(0.0, &[], vec![request()]);
    world.round(50.0, &[], Vec::new());
    world.round(60.0, &[], vec![request()]);
    let scan = (1000..).take(FLOWS_MAX / 2).map(|port| EndedConnections { port, ..request() });
    world.round(110.0, &[], scan.collect());
    assert_eq!(world.tracker.len(), FLOWS_MAX / 2);
}
