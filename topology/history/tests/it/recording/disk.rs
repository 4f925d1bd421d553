//! The size limit, and problems of the file.

use std::fs;

use super::*;

#[test]
fn the_file_keeps_its_size_limit_and_all_moments_after_its_beginning() {
    let mut peer = Peer::with_hosts(&["a", "quiet"], MIB);
    peer.put("quiet", [container("old"), large_container("older", 2000, 0)]);
    let mut moments = Vec::new();
    for step in 0..300 {
        peer.put("a", [large_container("noisy", 10_000, step)]);
        moments.push((peer.now, peer.writer.cluster()));
        peer.run_for(20 * SECOND);
        assert!(peer.recording.status().bytes <= MIB, "step {step}");
    }
    let status = peer.recording.status();
    let kept: Vec<_> = moments.iter().filter(|(at, _)| Some(*at) >= status.from).collect();
    assert!((40..100).contains(&kept.len()) && status.problem.is_none(), "{} moments, {status:?}", kept.len());
    let mut replay = Replay::new(peer.recording.clone());
    for (at, cluster) in kept {
        assert!(recorded_hosts(&replay.go_to(*at).unwrap().cluster) == recorded_hosts(cluster), "at {at}");
    }
    assert_eq!(peer.map(START), "host-a unknown() host-quiet unknown()");
}

#[test]
fn hosts_that_do_not_fit_are_unknown_and_reported() {
    let mut peer = Peer::with_file("map.db", MIB);
    for (seed, host) in (0..).zip(["0", "1", "2", "3", "a"]) {
        peer.writer.apply(&id(host), [FactChange::put(large_container("web", 80_000, seed))]);
    }
    peer.change(|_| {});
    peer.run_for(20 * MINUTE);
    assert_eq!(peer.map(peer.now), "0(web) 1 unknown() 2 unknown() 3 unknown() a(web)");
    let problem = peer.recording.status().problem.unwrap();
    assert!(problem.contains("no room for 3 of the hosts"), "{problem}");
}

#[test]
fn a_host_that_is_larger_than_the_limit_pauses_the_recording() {
    let mut peer = Peer::with_hosts(&["a"], MIB);
    peer.put("a", (0..9).map(|number| large_container(&format!("c{number}"), 120_000, number)));
    peer.run_for(SECOND);
    let status = peer.recording.status();
    assert!(status.from.is_none() && status.problem.unwrap().contains("no room for one moment"));

    peer.writer.forget(&id("a"));
    peer.run_for(MINUTE);
    peer.add_host("a");
    assert_eq!((peer.map(peer.now).as_str(), peer.recording.status().problem), ("host-a()", None));
}

#[test]
fn a_commit_without_changes_writes_nothing() {
    let mut peer = Peer::with_hosts(&["a"], MIB);
    let log = |peer: &Peer| fs::read(peer.directory.path().join("map.db-wal")).unwrap();
    let before = log(&peer);
    peer.add_host("a");
    peer.run_for(4 * SECOND);
    assert!(log(&peer) == before);
}

#[test]
fn a_quiet_host_gets_small_snapshots() {
    let mut peer = Peer::with_hosts(&["a"], 64 * MIB);
    peer.put("a", (0..20).map(|number| large_container(&format!("c{number}"), 2000, number)));
    for step in 0..100 {
        peer.put("a", [large_container("c0", 20, step)]);
        peer.run_for(2 * MINUTE);
    }
    peer.restart_after(0);
    let bytes = peer.recording.status().bytes;
    assert!(bytes < 200_000, "{bytes} bytes, and 40 full snapshots have 1,600,000");
}

#[test]
fn changes_wait_in_memory_while_commits_fail() {
    let mut peer = Peer::with_file("missing/map.db", MIB);
    peer.add_host("a");
    for name in ["db", "web"] {
        peer.wait(MINUTE);
        peer.put("a", [container(name)]);
        assert!(peer.recording.commit(peer.now).is_err());
    }
    assert!(peer.recording.status().problem.unwrap().contains("missing/map.db"));

    fs::create_dir(peer.path.parent().unwrap()).unwrap();
    peer.commit();
    assert_eq!(peer.recording.status().problem, None);
    peer.restart_after(0);
    let maps = [0, 1, 2].map(|minutes| peer.map(Timestamp(START.0 + minutes * MINUTE)));
    assert_eq!(maps, ["host-a()", "host-a(db)", "host-a(db web)"]);
}

#[test]
fn too_many_waiting_changes_are_dropped_and_leave_a_gap() {
    let mut peer = Peer::with_file("missing/map.db", 64 * MIB);
    for step in 0..20 {
        peer.put("a", [large_container("web", 150_000, step)]);
        let now = peer.wait(SECOND);
        let _ = peer.recording.commit(now);
    }
    fs::create_dir(peer.path.parent().unwrap()).unwrap();
    peer.run_for(MINUTE);
    peer.put("a", [container("db")]);
    assert_eq!((peer.recording.status().from, peer.map(peer.now).as_str()), (Some(peer.now), "a(db web)"));
}

#[test]
fn a_file_that_is_damaged_while_in_use_is_replaced_by_a_complete_one() {
    let mut peer = Peer::with_hosts(&["a", "b"], MIB);
    peer.put("a", [container("web")]);
    peer.commit();
    peer.restart_after(0);
    // The page of the last table is overwritten. The file still opens, and the first change of the map finds the damage.
    let mut bytes = fs::read(&peer.path).unwrap();
    let length = bytes.len();
    bytes[length - 4096..].fill(0xff);
    fs::write(&peer.path, bytes).unwrap();
    peer.change(|_| {});
    peer.run_for(MINUTE);
    peer.add_host("a");
    peer.put("a", [container("db")]);
    assert!(peer.recording.commit(peer.now).is_err());

    peer.commit();
    peer.restart_after(0);
    assert_eq!((peer.recording.status().from, peer.map(peer.now).as_str()), (Some(peer.now), "host-a(db)"));
}

#[test]
fn a_recording_with_large_snapshots_resumes_after_a_failure() {
    let mut peer = Peer::with_file("missing/map.db", 64 * MIB);
    peer.put("a", (0..16).map(|number| large_container(&format!("c{number}"), 150_000, number)));
    assert!(peer.recording.commit(peer.now).is_err());
    fs::create_dir(peer.path.parent().unwrap()).unwrap();
    peer.run_for(MINUTE);
    peer.change(|_| {});
    assert_eq!((peer.recording.status().from, peer.recording.status().problem), (Some(peer.now), None));
}

#[test]
fn a_host_that_grows_too_much_is_omitted_until_it_fits_again() {
    let mut peer = Peer::with_hosts(&["a", "b", "c"], MIB);
    let names: Vec<_> = (0..9).map(|number| format!("c{number}")).collect();
    peer.put("b", (0..).zip(&names).map(|(seed, name)| large_container(name, 120_000, seed)));
    let large = peer.run_for(6 * MINUTE);
    peer.change(|_| {});
    assert!(peer.recording.status().problem.unwrap().contains("no room for 1 of the hosts"));
    names.iter().for_each(|name| peer.remove("b", container_key(name)));
    peer.run_for(5 * MINUTE);
    peer.change(|_| {});
    let all = "host-a() host-b() host-c()";
    assert_eq!([START, large, peer.now].map(|at| peer.map(at)), [all, "host-a() host-b unknown() host-c()", all]);
    assert_eq!(peer.recording.status().problem, None);
}
