//! Tests of the mark `remote_has_left`, which a flow gets when its remote endpoint has ended or lost its address.

use super::*;
use crate::tracker::flow_table::MARK_KEPT;

/// The mark of the only published flow, and the second in which the flow was first seen.
fn mark(world: &mut World) -> Option<(bool, u64)> {
    world.tracker.facts_if_changed(Some(HOST))?.into_values().find_map(|fact| match fact {
        Fact::Flow(flow) => Some((flow.remote_has_left, flow.first_seen.0 / 1000 - 1000)),
        _ => None,
    })
}

fn set_mark(world: &mut World, is_marked: bool) {
    let marks = world.tracker.flows.flows().map(|flow| (flow.serial, is_marked)).collect();
    world.tracker.mark_remote_left(&marks, world.now());
}

/// A world with these sockets, whose flows get the mark at second 1.
fn marked(end_source: EndSource, sockets: &str) -> World {
    let mut world = World::new(end_source);
    world.round(0.0, &[(WEB, sockets)], Vec::new());
    world.round(1.0, &[], Vec::new());
    set_mark(&mut world, true);
    world
}

const NEW: &str = "7 172.17.0.2:4001 > 10.9.9.9:80";

#[test]
fn a_new_connection_removes_the_mark_of_a_flow_but_an_old_one_does_not() {
    let short = |pid| vec![ended(WEB, &[pid], "172.17.0.2:0 > 10.9.9.9:80", 1)];
    let second = format!("{OPEN}\n{NEW}");
    // The new connection is open, is short, or belongs to a child that ends.
    for (sockets, reports) in [(&*second, Vec::new()), (OPEN, short(7)), (OPEN, short(8))] {
        let mut world = World::new(EndSource::Ebpf);
        world.round(0.0, &[(WEB, OPEN)], short(7));
        assert_eq!(mark(&mut world), Some((false, 0)));
        for is_marked in [true, false, true] {
            set_mark(&mut world, is_marked);
            assert_eq!(mark(&mut world), Some((is_marked, 0)));
        }
        world.round(20.0, &[(WEB, OPEN)], Vec::new());
        assert_eq!(mark(&mut world), None, "the old connection is still open");
        world.round(30.0, &[(WEB, sockets)], reports);
        world.end(8);
        world.round(31.0, &[], Vec::new());
        assert_eq!(mark(&mut world), Some((false, 30)));
        assert!(world.flows().contains(if sockets == OPEN { " 0/2" } else { " 1/2" }), "{}", world.flows());
    }
}

#[test]
fn old_connections_do_not_count_for_the_next_owner_even_when_they_end() {
    for end_source in [EndSource::Ebpf, EndSource::ScansOnly] {
        let mut world = marked(end_source, OPEN);
        for second in [10.0, 11.0, 100.0] {
            world.round(second, &[(WEB, &format!("{OPEN}\n{NEW}"))], Vec::new());
            world.expect("7.70/to/10.9.9.9/80 1/1");
        }
        world.round(101.0, &[(WEB, &format!("{REMAINS}\n{NEW}"))], Vec::new());
        let reports = (end_source == EndSource::Ebpf).then(|| ended(WEB, &[7], ENDED, 1));
        world.round(102.0, &[], reports.into_iter().collect());
        world.round(200.0, &[(WEB, NEW)], Vec::new());
        world.expect("7.70/to/10.9.9.9/80 1/1");
        assert!(!world.tracker.namespaces[&WEB].knows(&snapshot(WEB, OPEN, &world.table).sockets[0].key()));
    }
}

#[test]
fn old_connections_of_a_server_do_not_count_for_the_next_client_with_their_address() {
    let old = "7 172.17.0.2:80 < 10.9.9.9:4000\n7 172.17.0.2:80 < 10.9.9.9:4001";
    let mut world = marked(EndSource::Ebpf, old);
    world.round(10.0, &[(WEB, &format!("{old}\n7 172.17.0.2:80 < 10.9.9.9:5000"))], Vec::new());
    world.expect("7.70/from/10.9.9.9/80 1/1");
}

#[test]
fn a_connection_soon_after_the_mark_removes_it_only_if_it_stays_open() {
    let both = format!("{OPEN}\n{NEW}");
    let end = 1.0 + MARK_KEPT.as_secs_f64();
    for (later, want) in [(&*both, Some((false, 6))), (OPEN, None)] {
        let mut world = marked(EndSource::Ebpf, OPEN);
        world.round(2.0, &[(WEB, &both)], Vec::new());
        world.expect("7.70/to/10.9.9.9/80 1/1");
        assert_eq!(mark(&mut world), Some((true, 0)), "this can be a connection with the endpoint that has left");
        world.round(end, &[(WEB, later)], Vec::new());
        assert_eq!(mark(&mut world), want);
    }
}

#[test]
fn an_old_connection_counts_again_if_it_carries_data_or_its_endpoint_returns() {
    let sockets = |received: u32| format!("7 172.17.0.2:4000 > 10.9.9.9:80 0 {received}\n{NEW}");
    for has_returned in [false, true] {
        let mut world = marked(EndSource::Ebpf, "7 172.17.0.2:4000 > 10.9.9.9:80");
        // The first bytes can be older than the mark. The next byte is a FIN.
        world.round(10.0, &[(WEB, &sockets(500))], Vec::new());
        world.round(11.0, &[(WEB, &sockets(501))], Vec::new());
        assert!(world.flows().contains(" 1/1"), "{}", world.flows());
        if has_returned {
            set_mark(&mut world, false);
        } else {
            world.round(12.0, &[(WEB, &sockets(600))], Vec::new());
        }
        world.round(13.0, &[], Vec::new());
        assert!(world.flows().contains(" 2/2"), "{}", world.flows());
    }
}

#[test]
fn old_connections_that_another_process_takes_over_keep_their_mark() {
    let sockets = |pid: u32| format!("{pid} 172.17.0.2:80 < 10.9.9.9:4000\n{pid} 172.17.0.2:80 < 10.9.9.9:4001");
    let mut world = marked(EndSource::Ebpf, &sockets(7));
    world.round(10.0, &[(WEB, &sockets(8))], Vec::new());
    world.expect("8.80/from/10.9.9.9/80 2/2");
    assert_eq!(mark(&mut world), Some((true, 10)));
    world.round(11.0, &[(WEB, &format!("{}\n8 172.17.0.2:80 < 10.9.9.9:5000", sockets(8)))], Vec::new());
    world.expect("8.80/from/10.9.9.9/80 1/1");
    assert_eq!(mark(&mut world), Some((false, 11)));
}

#[test]
fn a_mark_that_was_passed_on_ends_when_the_endpoint_returns() {
    let mut world = marked(EndSource::Ebpf, "7 172.17.0.2:80 < 10.9.9.9:4000");
    let returned = world.tracker.flows.flows().map(|flow| (flow.serial, false)).collect();
    world.round(10.0, &[(WEB, "8 172.17.0.2:80 < 10.9.9.9:4000")], Vec::new());
    world.tracker.mark_remote_left(&returned, world.now());
    assert_eq!(mark(&mut world), Some((false, 10)));
}
