use std::os::unix::fs::symlink;

use topology::model::fact::Protocol;

use super::*;
use crate::netns::{EPHEMERAL_DEFAULT, SocketDifference, SocketSource};
use crate::sock_diag::SocketState;

/// A fake `/proc` with processes that hold sockets.
struct Proc(tempfile::TempDir);

impl Proc {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Adds a process, or replaces the one with the same pid.
    fn run(&self, pid: u32, start: u64, inodes: &[u64]) -> ProcessId {
        let dir = self.0.path().join(pid.to_string());
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir_all(dir.join("fd")).unwrap();
        std::fs::write(dir.join("stat"), format!("{pid} (web server) S{} {start} 0", " 0".repeat(18))).unwrap();
        symlink("/dev/null", dir.join("fd/0")).unwrap();
        for (fd, inode) in inodes.iter().enumerate() {
            symlink(format!("socket:[{inode}]"), dir.join(format!("fd/{}", fd + 1))).unwrap();
        }
        ProcessId { pid, start }
    }

    fn owners(&self) -> SocketOwners {
        SocketOwners::new(self.0.path())
    }
}

const NETNS: Netns = Netns(1);

fn namespaces(processes: &[ProcessId]) -> NetnsProcesses {
    NetnsProcesses::from([(NETNS, processes.to_vec())])
}

/// A scan of a namespace whose listeners and connections have these inodes.
fn scan(listeners: &[u64], connections: &[u64]) -> NetnsScan {
    let nowhere = "127.0.0.1:1".parse().unwrap();
    let socket = |state| {
        move |inode: &u64| InetSocket {
            local: nowhere,
            remote: nowhere,
            protocol: Protocol::Tcp,
            state,
            inode: *inode,
            cookie: None,
            counters: None,
            direction: None,
        }
    };
    NetnsScan {
        netns: NETNS,
        listeners: listeners.iter().map(socket(SocketState::Listen { v6_only: false })).collect(),
        connections: connections.iter().map(socket(SocketState::Established)).collect(),
        connecting: Arc::default(),
        datagrams: Arc::default(),
        unix: Arc::default(),
        freshness: SocketDifference::Sockets,
        networks: Arc::default(),
        ephemeral: EPHEMERAL_DEFAULT,
        is_truncated: false,
        source: SocketSource::SockDiag,
        looked_at: None,
        read_at: None,
    }
}

#[test]
fn no_descriptors_are_read_if_the_kernel_lists_the_holders() {
    let [master, worker] = [1, 2].map(|pid| ProcessId { pid, start: pid.into() });
    let mut owners = SocketOwners::new(Path::new("/nowhere"));
    let both = namespaces(&[master, worker]);
    owners.take_processes(&both);
    let mut asked = 0;
    let mut update = |listeners: &[u64], connections: &[u64], listed: Option<Vec<(u64, ProcessId)>>| {
        owners.update_with(&[scan(listeners, connections)], &both, || {
            asked += 1;
            listed
        })
    };
    let all = vec![(1, worker), (1, master), (2, worker), (2, worker), (9, master)];
    let walked = update(&[1], &[2, 3], Some(all));
    assert!(walked.is_from_kernel && walked.processes == 0, "{walked:?}");
    update(&[1], &[2], Some(Vec::new())); // nothing is new, so there is no query
    assert_eq!(asked, 1);
    assert_eq!((owners.of(1), owners.of(2), owners.of(9)), (&[master, worker][..], &[worker][..], &[][..]));
}

#[test]
fn holders_are_queried_soon_after_a_new_process_and_otherwise_rarely() {
    let [master, worker] = [1, 2].map(|pid| ProcessId { pid, start: pid.into() });
    let mut owners = SocketOwners::new(Path::new("/nowhere"));
    let mut asked_in = |processes: &[ProcessId], scans: u64| -> Vec<u64> {
        let processes = namespaces(processes);
        owners.take_processes(&processes);
        let mut is_asked = |_: &u64| {
            let mut asked = false;
            owners.update_with(&[scan(&[1], &[])], &processes, || {
                asked = true;
                Some(vec![(1, master)])
            });
            asked
        };
        (1..=scans).filter(&mut is_asked).collect()
    };
    assert_eq!(asked_in(&[master], 20), [1, 6], "at first all processes are new");
    assert_eq!(asked_in(&[master], 9), [0; 0], "no process is new");
    assert_eq!(asked_in(&[master, worker], 20), [1, 6], "for the new process, and for sockets it gets later");
    assert_eq!(asked_in(&[master], 9), [0; 0], "a process ended");
    assert_eq!(asked_in(&[master, worker], 38), [1, 6, 36], "also every 30 scans");
    let young = ProcessId { pid: 3, start: 3 };
    assert_eq!(asked_in(&[master, worker, young], 9), [3, 8], "not at once: the last query was just before");
}

#[test]
fn a_holder_missing_in_the_process_list_is_reported_once() {
    let [old, young] = [1, 2].map(|pid| ProcessId { pid, start: pid.into() });
    let of_old = namespaces(&[old]);
    let listed = || Some(vec![(1, old), (2, young)]);
    let mut owners = SocketOwners::new(Path::new("/nowhere"));
    let mut meets =
        |connections: &[u64], processes: &NetnsProcesses, holders: &dyn Fn() -> Option<Vec<(u64, ProcessId)>>| {
            owners.take_processes(processes);
            owners.update_with(&[scan(&[], connections)], processes, holders);
            owners.found_unlisted_process()
        };
    assert!(!meets(&[1], &of_old, &listed), "the holder is in the list");
    assert!(meets(&[1, 2], &of_old, &listed));
    assert!(!meets(&[1, 2], &of_old, &listed), "it was reported: the list may never contain it");
    assert!(!meets(&[1, 2], &namespaces(&[old, young]), &listed));
    // Without the kernel's list only processes in the process list are searched, so the second holder is not found.
    let proc = Proc::new();
    let old = proc.run(10, 1, &[1]);
    let young = proc.run(11, 2, &[2]);
    let mut owners = proc.owners();
    let mut meets = |processes: &[ProcessId]| {
        owners.update(&[scan(&[], &[1, 2])], &namespaces(processes));
        owners.found_unlisted_process()
    };
    assert_eq!([meets(&[old]), meets(&[old]), meets(&[old, young])], [true, false, false]);
}

#[test]
fn our_own_sockets_cause_no_query() {
    let proc = Proc::new();
    let us = proc.run(10, 1, &[2, 3]);
    let other = ProcessId { pid: 11, start: 2 };
    symlink("10", proc.0.path().join("self")).unwrap();
    let both = namespaces(&[us, other]);
    let mut owners = proc.owners();
    owners.take_processes(&both);
    let mut is_asked = |connections: &[u64]| {
        let mut asked = false;
        owners.update_with(&[scan(&[1], connections)], &both, || {
            asked = true;
            Some(vec![(1, other), (4, other)])
        });
        (asked, connections.iter().map(|inode| owners.of(*inode).to_vec()).collect::<Vec<_>>())
    };
    assert_eq!(is_asked(&[]), (true, vec![]), "for the listener");
    assert_eq!(is_asked(&[2]), (false, vec![vec![us]]));
    assert_eq!(is_asked(&[2, 3, 4]), (true, vec![vec![us], vec![us], vec![other]]));
}

#[test]
fn a_listener_belongs_to_all_holders_and_a_connection_to_the_youngest() {
    let proc = Proc::new();
    let master = proc.run(10, 100, &[1, 2, 3]);
    let worker = proc.run(12, 300, &[1, 2, 2]); // holds socket 2 through two descriptors
    let other = proc.run(11, 300, &[1]);
    let mut owners = proc.owners();
    let walked = owners.update(&[scan(&[1], &[2, 3, 0, 99])], &namespaces(&[master, worker, other]));
    assert_eq!(walked, FdWalkSummary { processes: 3, fds: 10, denied: 0, is_from_kernel: false, exhausted: false });
    let cases = [
        (1, vec![master, other, worker]),
        (2, vec![worker]),
        (3, vec![master]),
        (0, vec![]),  // no inode, no owner
        (99, vec![]), // no process holds it
        (4, vec![]),  // not in the scan
    ];
    for (inode, want) in cases {
        assert_eq!(owners.of(inode), want, "inode {inode}");
    }
}

#[test]
fn only_the_oldest_owners_of_a_listener_are_kept() {
    let proc = Proc::new();
    let workers: Vec<_> = (0..40).map(|at| proc.run(100 - at, u64::from(at), &[1])).collect();
    let mut owners = proc.owners();
    owners.update(&[scan(&[1], &[])], &namespaces(&workers));
    let mut oldest = workers[..OWNERS_KEPT].to_vec();
    oldest.sort_unstable();
    assert_eq!(owners.of(1), oldest);
}

#[test]
fn processes_are_read_only_for_sockets_without_a_known_owner() {
    let proc = Proc::new();
    let a = proc.run(10, 1, &[1]);
    let b = proc.run(11, 2, &[2]);
    let both = namespaces(&[a, b]);
    let mut owners = proc.owners();
    // columns: scan, processes, expected number of processes that are read
    let steps = [
        (scan(&[1], &[2]), &both, 2),
        (scan(&[1], &[2]), &both, 0),
        (scan(&[1], &[]), &both, 0),                 // one socket closed
        (scan(&[1], &[2]), &both, 2),                // the socket is back, but its owner was forgotten
        (scan(&[1], &[2]), &namespaces(&[a]), 1),    // the owner of socket 2 ended
        (scan(&[1], &[2, 0]), &namespaces(&[a]), 1), // a second search, because the first found no holder
        (scan(&[1], &[2, 0]), &namespaces(&[a]), 0),
    ];
    for (at, (scan, namespaces, want)) in steps.into_iter().enumerate() {
        assert_eq!(owners.update(&[scan], namespaces).processes, want, "step {at}");
    }
}

#[test]
fn a_process_with_a_reused_pid_is_not_taken_for_the_old_process() {
    let proc = Proc::new();
    let old = proc.run(10, 1, &[1]);
    let mut owners = proc.owners();
    let new = proc.run(10, 2, &[1]);
    owners.update(&[scan(&[], &[1])], &namespaces(&[old])); // the process list is older than the new process
    assert_eq!(owners.of(1), []);
    owners.update(&[scan(&[], &[1])], &namespaces(&[new]));
    assert_eq!(owners.of(1), [new]);
}

#[test]
fn searches_for_a_missing_holder_become_less_frequent() {
    let proc = Proc::new();
    let processes = namespaces(&[proc.run(10, 1, &[])]);
    let mut owners = proc.owners();
    let walks = (0..300).filter(|_| owners.update(&[scan(&[], &[7])], &processes).processes > 0);
    assert_eq!(walks.collect::<Vec<_>>(), [0, 1, 3, 7, 15, 31, 63, 127, 191, 255]);
    assert_eq!(owners.entries.len(), 1);
    owners.update(&[scan(&[], &[])], &processes);
    assert_eq!(owners.entries.len(), 0);
}

#[test]
fn a_socket_passed_to_another_namespace_is_found_there() {
    let proc = Proc::new();
    let inside = proc.run(10, 1, &[1]);
    let outside = proc.run(20, 2, &[2]);
    let namespaces = NetnsProcesses::from([(NETNS, vec![inside]), (Netns(2), vec![outside])]);
    let mut owners = proc.owners();
    let mut walked = || owners.update(&[scan(&[1], &[2])], &namespaces).processes;
    // The first two searches are in the socket's own namespace, the third one is in all namespaces.
    assert_eq!([walked(), walked(), walked(), walked(), walked()], [1, 1, 0, 2, 0]);
    assert_eq!(owners.of(2), [outside]);
}

#[test]
fn an_owner_in_another_namespace_is_kept() {
    let proc = Proc::new();
    let inside = proc.run(10, 1, &[]);
    let outside = proc.run(20, 2, &[1]);
    let mut owners = proc.owners();
    let both = NetnsProcesses::from([(NETNS, vec![inside]), (Netns(2), vec![outside])]);
    for _ in 0..4 {
        owners.update(&[scan(&[1], &[])], &both);
    }
    assert_eq!(owners.of(1), [outside]);
    owners.update(&[scan(&[1], &[7])], &both); // a search for another socket does not remove this owner
    assert_eq!(owners.of(1), [outside]);
}

#[test]
fn a_worker_forked_later_becomes_an_owner_of_its_masters_listener() {
    let proc = Proc::new();
    let master = proc.run(10, 1, &[1]);
    let mut owners = proc.owners();
    owners.update(&[scan(&[1], &[])], &namespaces(&[master]));
    let worker = proc.run(11, 2, &[1]);
    let updates = (0..REWALK_SCANS).take_while(|_| {
        owners.update(&[scan(&[1], &[])], &namespaces(&[master, worker]));
        owners.of(1) != [master, worker]
    });
    assert_eq!(updates.count() as u64, REWALK_SCANS - 1);
}

#[test]
fn a_walk_that_reached_its_limit_continues_where_it_stopped() {
    let proc = Proc::new();
    let processes: Vec<_> = (1..=3).map(|pid| proc.run(pid, 1, &[u64::from(pid)])).collect();
    let find = |start_at| {
        let mut walk = FdWalk::new(proc.0.path().into(), start_at, 3); // each process has two descriptors
        let mut found = Vec::new();
        walk.find(&processes, |_| true, |inode, _| found.push(inode));
        (found, walk.stopped_at(), walk.walked().exhausted)
    };
    assert_eq!(find(None), (vec![1, 2], Some(processes[2]), true));
    assert_eq!(find(Some(processes[2])), (vec![3, 1], Some(processes[1]), true));
    assert_eq!(find(Some(ProcessId { pid: 9, start: 9 })).0, [1, 2]); // not in the list, so the walk starts with the first
}

#[test]
fn a_missing_process_is_no_error() {
    let mut owners = Proc::new().owners(); // the temporary directory is already deleted
    let walked = owners.update(&[scan(&[1], &[2])], &namespaces(&[ProcessId { pid: 1, start: 1 }]));
    assert_eq!((walked.denied, walked.fds), (0, 0));
    assert_eq!(owners.of(1), []);
}

#[test]
fn a_listener_with_too_many_owners_keeps_the_oldest_and_is_reported() {
    // The workers share one socket, or each has its own on the same port. Older workers have higher pids.
    for (count, is_shared) in [(16, true), (17, true), (16, false), (40, false)] {
        let proc = Proc::new();
        let inode = |at: u32| if is_shared { 1 } else { u64::from(at) + 1 };
        let workers: Vec<_> = (0..count).map(|at| proc.run(100 - at, u64::from(at), &[inode(at)])).collect();
        let mut scan = scan(&(1..=inode(count - 1)).collect::<Vec<_>>(), &[]);
        let local = ([0, 0, 0, 0], 80).into();
        let state = SocketState::Listen { v6_only: false };
        scan.listeners = scan.listeners.iter().map(|socket| InetSocket { local, state, ..*socket }).collect();
        let mut owners = proc.owners();
        owners.update(std::slice::from_ref(&scan), &namespaces(&workers));
        let mut classifiers = crate::sockets::snapshot::NetnsClassifiers::default();
        let snapshot = classifiers.snapshot(&scan, &owners, 1, |_| None);
        let oldest: Vec<_> = workers[..OWNERS_MAX].iter().rev().copied().collect();
        assert_eq!(snapshot.listeners[0].owners, oldest, "{count}, {is_shared}");
        assert_eq!(classifiers.omitted_owners().is_some(), count > 16, "{count}, {is_shared}");
    }
}

#[test]
fn a_search_that_confirms_all_owners_is_no_change() {
    let proc = Proc::new();
    let server = proc.run(1, 1, &[10, 11]);
    let mut owners = proc.owners();
    let mut changes_during_searches = |processes: &[ProcessId]| {
        let has_changed = |_: &u64| {
            owners.update(&[scan(&[10], &[11, 12])], &namespaces(processes));
            owners.have_changed()
        };
        (0..3 * REWALK_SCANS).filter(has_changed).count()
    };
    assert_eq!(changes_during_searches(&[server]), 1, "the first search");
    assert_eq!(changes_during_searches(&[server, proc.run(2, 2, &[10])]), 1, "a new worker");
    assert_eq!(changes_during_searches(&[]), 1, "the owners have ended");
}
