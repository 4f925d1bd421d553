//! The mark of a flow whose remote party has left.

use super::*;
use crate::tracker::flow_table::MARK_KEPT;

/// The mark of the only published flow, and the second in which the flow was first seen.
fn mark(world: &mut World) -> Option<(bool, u64)> {
    world.tracker.facts_if_changed(Some(HOST))?.into_values().find_map(|fact| match fact {
        Fact::Flow(flow) => Some((flow.remote_has_left, flow.first_seen.0 / 1000 - 1000)),
        _ => None,
    })
}

#[test]
fn a_new_connection_removes_the_mark_of_a_flow_but_an_old_one_does_not() {
    let short = |pid| vec![ended(WEB, &[pid], "172.17.0.2:0 > 10.9.9.9:80", 1)];
    let second = format!("{OPEN}\n7 172.17.0.2:4001 > 10.9.9.9:80");
    // The new connection is open, is short, or belongs to a child that ends.
    for (sockets, reports) in [(&*second, Vec::new()), (OPEN, short(7)), (OPEN, short(8))] {
        let mut world = World::new(EndSource::Ebpf);
        world.round(0.0, &[(WEB, OPEN)], short(7));
        assert_eq!(mark(&mut world), Some((false, 0)));
        for is_marked in [true, false, true] {
            let marks = world.tracker.flows.flows().map(|flow| (flow.serial, is_marked)).collect();
            world.tracker.mark_remote_left(&marks, world.now());
            assert_eq!(mark(&mut world), Some((is_marked, 0)));
        }
        world.round(MARK_KEPT.as_secs_f64() - 1.0, &[], short(7));
        assert_eq!(mark(&mut world), None, "a late report of a connection with the party that has left");
        world.round(20.0, &[(WEB, OPEN)], Vec::new());
        assert_eq!(mark(&mut world), None, "the old connection is still open");
        world.round(30.0, &[(WEB, sockets)], reports);
        world.end(8);
        world.round(31.0, &[], Vec::new());
        assert_eq!(mark(&mut world), Some((false, 30)));
    }
}
