//! The changes of the map: their kinds, their moments and their number.

use std::time::Duration;

use history::recording::Direction::{Earlier, Later};
use topology::model::fact::{Direction, Flow, FlowKey, FlowOwner, Process, Protocol};
use topology::{Netns, ProcessId, ViewKind};

use super::*;

fn process(pid: u32, threads: u32) -> Fact {
    let container = ContainerId::new("web").ok();
    Fact::Process(Process { name: "curl".into(), container, threads, ..Process::new(ProcessId { pid, start: 1 }) })
}

/// A flow of a process to the Internet.
fn flow(pid: u32, port: u16) -> Fact {
    let owner = FlowOwner::Process(ProcessId { pid, start: 1 });
    let remote = [203, 0, 113, 1].into();
    let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port };
    Fact::Flow(Flow::new(key, pid * 1000 + u32::from(port), Netns(1), START))
}

#[test]
fn each_view_has_only_the_changes_that_it_shows() {
    let summary = Fact::Summary(MetricSummary { at: START, cpu: 1, memory_kib: 2, load1: 3 });
    let put = FactChange::put;
    let remove = |fact: Fact| FactChange::Remove(fact.key());
    let cases = [
        // what happens, its changes, the views that change: hosts, containers, processes
        ("a container starts", vec![put(container("web"))], "-c-"),
        ("processes start", vec![put(process(1, 1)), put(process(2, 1))], "--p"),
        ("a thread starts", vec![put(process(1, 2))], "---"),
        ("a summary arrives", vec![put(summary)], "---"),
        ("the first flow opens", vec![put(flow(1, 80))], "hcp"),
        ("the process opens another flow", vec![put(flow(1, 443))], "---"),
        ("another process opens a flow", vec![put(flow(2, 80))], "--p"),
        ("a flow replaces another one", vec![remove(flow(2, 80)), put(flow(2, 81))], "---"),
        ("the flows of one process end", vec![remove(flow(1, 80)), remove(flow(1, 443))], "--p"),
        ("the last flow ends", vec![remove(flow(2, 81))], "hcp"),
    ];
    let mut peer = Peer::with_hosts(&["a"], MIB);
    let views = [(ViewKind::Hosts, 'h'), (ViewKind::ContainersByImage, 'c'), (ViewKind::Processes, 'p')];
    for (what, changes, want) in cases {
        let before = peer.now;
        let at = peer.wait(20 * SECOND);
        peer.change(|writer| writer.apply(&id("a"), changes));
        for (from, direction) in [(before, Later), (Timestamp(at.0 + 1), Earlier)] {
            let is_found = |kind| peer.recording.nearest_change(from, direction, kind).unwrap() == Some(at);
            let found: String =
                views.iter().map(|(kind, letter)| if is_found(*kind) { *letter } else { '-' }).collect();
            assert_eq!(found, want, "{what}, {direction:?}");
        }
    }
}

#[test]
fn the_nearest_change_joins_a_second_and_the_first_facts_of_a_run() {
    let mut peer = Peer::with_hosts(&["a", "b"], MIB);
    peer.put("a", [container("web")]);
    peer.commit();
    let both = peer.wait(400);
    peer.put("b", [container("db")]);
    let silent = peer.run_for(10 * MINUTE);
    peer.change(|writer| writer.set_life(&id("b"), HostLiveness::Suspect { since: START }));
    peer.commit();
    peer.restart_after(MINUTE);
    peer.add_host("a");
    let filled = peer.wait(2 * SECOND);
    peer.put("a", [container("web")]);
    let removed = peer.wait(2 * SECOND);
    peer.remove("a", container_key("web"));

    let walk = |from, direction| {
        let next = |at: &Timestamp| peer.recording.nearest_change(*at, direction, ViewKind::Containers).unwrap();
        std::iter::successors(next(&from), next).take(9).collect::<Vec<_>>()
    };
    assert_eq!(walk(Timestamp(0), Later), [START, both, silent, filled, removed]);
    assert_eq!(walk(Timestamp(u64::MAX), Earlier), [removed, filled, silent, both, START]);
}

#[test]
fn the_activity_counts_the_changes_of_each_step() {
    let mut peer = Peer::with_hosts(&["a"], MIB);
    peer.put("a", [container("web"), container("db")]);
    peer.run_for(30 * SECOND);
    peer.remove("a", container_key("db"));
    peer.run_for(3 * MINUTE);
    peer.add_host("b");

    let activity =
        |seconds| peer.recording.activity(Timestamp(START.0 + 5), peer.now, Duration::from_secs(seconds)).unwrap();
    assert_eq!((activity(60).from, activity(60).changes, activity(60).gaps), (START, vec![0, 3, 0, 0, 1], vec![]));
    assert_eq!((activity(61).step.as_secs(), activity(61).changes), (120, vec![3, 0, 1]));
    assert_eq!(activity(u64::MAX).changes, [4]);
    assert_eq!(peer.recording.activity(peer.now, START, Duration::ZERO).unwrap().changes, [0_u32; 0]);
}

#[test]
fn a_step_to_a_stored_change_writes_nothing() {
    let mut peer = Peer::with_hosts(&["a"], MIB);
    let stored = peer.now;
    peer.put("a", [container("web")]);
    let pending = peer.run_for(MINUTE);
    peer.put("a", [container("db")]);
    let log = || std::fs::read(peer.directory.path().join("map.db-wal")).unwrap();
    let before = log();
    let next = |at| peer.recording.nearest_change(at, Later, ViewKind::Containers).unwrap();
    assert_eq!(next(START), Some(stored));
    assert!(log() == before);
    assert_eq!(next(stored), Some(pending));
}
