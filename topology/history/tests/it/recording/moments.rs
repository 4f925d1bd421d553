//! The map of past moments: hosts that come and go, restarts, and steps of the clock.

use std::time::Duration;

use super::*;

#[test]
fn a_moment_shows_each_host_as_it_was() {
    let mut peer = Peer::with_hosts(&["a", "b"], 64 * MIB);
    let mut want = Vec::new();
    let mut step = |change: &dyn Fn(&mut Peer), map: &'static str| {
        change(&mut peer);
        want.extend([(peer.now, map), (Timestamp(peer.run_for(7 * MINUTE).0 - 1), map)]);
    };
    step(&|peer| peer.put("b", [container("web")]), "host-a() host-b(web) host-c unknown()");
    step(&|peer| peer.add_host("c"), "host-a() host-b(web) host-c()");
    let gone = HostLiveness::Gone { since: START };
    step(&|peer| peer.change(|writer| writer.set_life(&id("b"), gone)), "host-a() host-b gone(web) host-c()");
    step(&|peer| peer.change(|writer| writer.forget(&id("b"))), "host-a() host-c()");
    step(&|peer| peer.add_host("b"), "host-a() host-b() host-c()");

    let mut replay = Replay::new(peer.recording.clone());
    for (at, map) in want.iter().chain(want.iter().rev()) {
        assert_eq!(describe(&replay.go_to(*at).unwrap()), *map, "at {at}");
    }
}

#[test]
fn an_unknown_host_is_a_stale_node_without_a_last_contact() {
    let peer = Peer::with_hosts(&["a"], MIB);
    let moment = peer.moment(Timestamp(START.0 - 1));
    let kind = topology::ViewKind::Hosts;
    let view = topology::View::of(&moment.cluster, kind, topology::ViewOptions::defaults(kind));
    let summary = topology::describe::summary::Summary::of(view.nodes().next().unwrap(), &moment.cluster, moment.at);
    let json = serde_json::to_value(summary).unwrap();
    assert_eq!((&json["label"], &json["stale"]), (&"host-a".into(), &serde_json::json!({ "state": "unknown" })));
}

#[test]
fn hosts_are_unknown_in_a_gap_and_until_they_return_after_a_restart() {
    let mut peer = Peer::with_hosts(&["a", "b", "c", "d"], MIB);
    peer.change(|writer| writer.forget(&id("d")));
    peer.commit();
    let stopped = peer.now;
    peer.restart_after(30 * MINUTE);
    let started = peer.now;
    peer.add_host("a");
    peer.wait(3 * SECOND);
    peer.add_host("b");
    peer.run_for(20 * MINUTE);

    let cases = [
        // time, whether it is recorded, map
        (START.0 - 1, false, "host-a unknown() host-b unknown() host-c unknown() host-d unknown()"),
        (stopped.0, true, "host-a() host-b() host-c()"),
        (stopped.0 + 1, false, "host-a unknown() host-b unknown() host-c unknown()"),
        (started.0, true, "host-a() host-b unknown() host-c unknown()"),
        (started.0 + MINUTE, true, "host-a() host-b() host-c unknown()"),
        (peer.now.0 + SECOND, true, "host-a() host-b()"),
        (u64::MAX, false, "host-a unknown() host-b unknown()"),
    ];
    for (at, is_recorded, map) in cases {
        let moment = peer.moment(Timestamp(at));
        assert_eq!((moment.is_recorded, describe(&moment).as_str()), (is_recorded, map), "at {at}");
    }
    let activity = peer.recording.activity(stopped, peer.now, Duration::ZERO).unwrap();
    assert_eq!(activity.gaps, [(stopped, started)]);
    assert_eq!(activity.changes.iter().sum::<u32>(), 1, "only the removal of d is a change");
}

#[test]
fn queries_see_changes_before_their_commit() {
    let mut peer = Peer::with_file("map.db", MIB);
    assert_eq!((peer.recording.status().from, peer.map(START).as_str()), (None, ""));
    peer.add_host("a");
    assert_eq!(peer.recording.status().from, Some(START));
    peer.wait(SECOND);
    peer.put("a", [container("web")]);
    assert_eq!((peer.recording.status().to, peer.map(peer.now).as_str()), (Some(peer.now), "host-a(web)"));
}

#[test]
fn the_history_survives_steps_of_the_clock_by_years() {
    let mut peer = Peer::with_hosts(&["a"], MIB);
    let times = [("future", START.0 + 40 * YEAR), ("past", 0), ("right", START.0 + 10 * MINUTE)];
    for (name, time) in times {
        peer.now = Timestamp(time);
        peer.run_for(MINUTE);
        peer.put("a", [container(name)]);
        peer.run_for(MINUTE);
    }
    let maps = times.map(|(_, time)| peer.map(Timestamp(time + 90 * SECOND)));
    assert_eq!(maps, ["host-a(future)", "host-a(future past)", "host-a(future past right)"]);
    assert_eq!(peer.map(START), "host-a()");
    assert!(!peer.moment(Timestamp(START.0 + YEAR)).is_recorded);

    let activity = peer.recording.activity(Timestamp(0), Timestamp(u64::MAX), Duration::ZERO).unwrap();
    assert_eq!((activity.changes.len(), activity.changes.iter().sum::<u32>(), activity.gaps.len()), (2000, 3, 5));
    assert_eq!(peer.recording.status().to, Some(peer.now));

    peer.now = Timestamp(u64::MAX);
    peer.put("a", [container("absurd")]);
    peer.commit();
    assert_eq!(peer.map(START), "host-a()");
}

#[test]
fn a_time_that_happened_twice_shows_the_later_recording() {
    let mut peer = Peer::with_hosts(&["a"], MIB);
    peer.run_for(9 * MINUTE);
    peer.now = Timestamp(START.0 + 4 * MINUTE);
    peer.put("a", [container("web")]);
    peer.run_for(MINUTE);
    let maps = [3, 4, 5, 6].map(|minutes| peer.map(Timestamp(START.0 + minutes * MINUTE)));
    assert_eq!(maps, ["host-a()", "host-a(web)", "host-a(web)", "host-a()"]);
    assert_eq!(peer.recording.activity(START, Timestamp(START.0 + 10 * MINUTE), Duration::ZERO).unwrap().gaps, []);
}
