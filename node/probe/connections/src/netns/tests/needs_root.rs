//! Tests that create network namespaces.

use std::io::{Read, Write};
use std::net::{Shutdown, UdpSocket};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Resource, Rlimit, Signal, WaitOptions, kill_process, waitpid};
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use testnetns::{enter_new_netns, with_new_netns};
use testwait::WAIT_MAX;

use super::*;
use crate::netns::cache::{REDUMP_INTERVALS, UDP_REDUMP_INTERVALS};

/// Adds an interface with two addresses to the namespace this thread is in.
fn addresses_up() {
    for command in [
        "link add eth0 type veth peer name eth1",
        "address add 172.20.0.5/16 dev eth0",
        "address add fd00:20::5/64 dev eth0 nodad",
        "link set eth0 up",
    ] {
        assert!(Command::new("ip").args(command.split(' ')).status().unwrap().success(), "{command}");
    }
}

/// Moves this thread to an empty namespace, and creates a scanner. Many sockets in the machine's namespace would slow its schedule.
fn isolated_scanner() -> NetnsScanner {
    enter_new_netns();
    NetnsScanner::new(Path::new(PROC))
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn sockets_of_another_namespace_are_found_and_our_threads_stay_in_their_own() {
    let before = of(Path::new(PROC), std::process::id()).unwrap();
    with_new_netns(
        || {
            std::fs::write("/proc/sys/net/ipv4/ip_local_port_range", "20000 29999").unwrap();
            [trio(Ipv4Addr::LOCALHOST), trio(Ipv6Addr::LOCALHOST)]
        },
        |thread, trios| {
            let netns = of(Path::new(PROC), thread).unwrap();
            assert_ne!(netns, before);
            let mut namespaces = ourselves();
            namespaces.insert(netns, vec![process(thread)]);
            let mut scanner = NetnsScanner::new(Path::new(PROC));
            let mut owners = SocketOwners::new(Path::new(PROC));
            let scans = scanner.scan(&namespaces, Instant::now());
            assert_eq!(scans.problems, []);
            assert_eq!(scans.namespaces.iter().map(|scan| scan.netns).collect::<Vec<_>>(), [before, netns]);
            owners.update(&scans.namespaces, &namespaces);
            let scan = &scans.namespaces[1];
            assert_eq!(scan.ephemeral, 20000..=29999);
            assert_eq!((scan.listeners.len(), scan.connections.len()), (2, 4));
            for trio in &trios {
                let outgoing = find(scan, &trio.client).unwrap();
                let incoming = find(scan, &trio.server).unwrap();
                assert_eq!(
                    (outgoing.direction, incoming.direction),
                    (Some(Direction::Outgoing), Some(Direction::Incoming))
                );
                assert_eq!(owners.of(outgoing.inode), [process(thread)]);
                assert!(find(&scans.namespaces[0], &trio.client).is_none(), "not in our own namespace");
            }
        },
    );
    assert_eq!(of(Path::new(PROC), std::process::id()).unwrap(), before);
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn run_in_netns_runs_in_that_namespace_and_returns_its_cpu_time() {
    with_new_netns(
        || (),
        |thread, ()| {
            let here = || std::fs::metadata("/proc/thread-self/ns/net").map(|link| Netns(link.ino())).unwrap();
            let netns = of(Path::new(PROC), thread).unwrap();
            let (seen, cpu_time) = run_in_netns(Path::new(PROC), netns, thread, here).unwrap();
            assert_eq!(seen, netns);
            assert!(!cpu_time.is_zero());
            assert_ne!(here(), netns);
            let elsewhere = run_in_netns(Path::new(PROC), netns, std::process::id(), here);
            assert_eq!(elsewhere, Err(NetnsProblem::Enter(Errno::SRCH)), "our process is not in it");
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_quiet_namespace_is_not_dumped_again_and_a_change_is_found_at_once() {
    with_new_netns(
        || trio(Ipv4Addr::LOCALHOST),
        |thread, mut trio| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = isolated_scanner();
            let start = Instant::now();
            let mut connections = |interval: u64| {
                let intervals = u32::try_from(interval).expect("a small number");
                let scans = scanner.scan(&namespaces, start + intervals * TCP_INFO_INTERVAL);
                let scan = scans.namespaces.into_iter().find(|scan| scan.netns == netns).expect("scanned");
                (scan.connections, scanner.known[&netns].connections.dumped)
            };
            connections(0);
            let settled = connections(0).0; // after at most two dumps, the scanner trusts the counters
            assert_eq!(settled.len(), 2);
            let first = connections(0).1;
            for interval in 1..REDUMP_INTERVALS {
                assert_eq!(connections(interval), (Arc::clone(&settled), first), "nothing changed");
            }
            assert_eq!(
                connections(first + REDUMP_INTERVALS),
                (settled, first + REDUMP_INTERVALS),
                "the regular repair"
            );
            drop(trio.client);
            assert_eq!(trio.server.read(&mut [0]).unwrap(), 0, "the client's FIN has arrived");
            let changed = connections(first + REDUMP_INTERVALS).0;
            assert!(changed.iter().any(|socket| socket.state == SocketState::CloseWait), "{changed:?}");
        },
    );
}

/// A focus on `namespaces` and on our own namespace, so that every scan reads our own.
fn with_own(namespaces: &[Netns]) -> NetnsScanFocus {
    NetnsScanFocus::Only(namespaces.iter().copied().chain(own_netns()).collect())
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn an_idle_namespace_is_read_twice_a_minute_until_it_has_a_new_process() {
    with_new_netns(addresses_up, |thread, ()| {
        let netns = of(Path::new(PROC), thread).unwrap();
        let mut scanner = isolated_scanner();
        let start = Instant::now();
        scanner.set_focus(with_own(&[]));
        let mut visits = |seconds: std::ops::Range<u64>, processes: &[ProcessId]| -> usize {
            let namespaces = NetnsProcesses::from([(netns, processes.to_vec())]);
            seconds.map(|second| scanner.scan(&namespaces, start + Duration::from_secs(second)).visited - 1).sum()
        };
        let old = process(thread);
        let new = ProcessId { pid: u32::MAX, start: u64::MAX };
        assert_eq!(visits(0..11, &[old]), 3, "the namespace is new");
        visits(11..30, &[old]);
        assert_eq!(visits(30..90, &[old]), 2);
        assert!(visits(90..105, &[old, new]) >= 3);
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_sleeping_namespace_is_read_every_two_minutes_and_when_it_wakes_up() {
    let start_cat = || {
        addresses_up();
        Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
    };
    with_new_netns(start_cat, |thread, mut cat| {
        let netns = of(Path::new(PROC), thread).unwrap();
        let pid = Pid::from_child(&cat);
        let stop = || {
            kill_process(pid, Signal::STOP).unwrap();
            waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
            // The kernel responds only when the stopped process has left its CPU. Its CPU clock is final then.
            std::fs::read(format!("{PROC}/{}/syscall", pid.as_raw_nonzero())).unwrap();
        };
        stop();
        let namespaces = NetnsProcesses::from([(netns, vec![process(cat.id())])]);
        let mut scanner = isolated_scanner();
        let start = Instant::now();
        scanner.set_focus(with_own(&[]));
        let mut visits = |seconds: std::ops::Range<u64>| -> usize {
            seconds.map(|second| scanner.scan(&namespaces, start + Duration::from_secs(second)).visited - 1).sum()
        };
        visits(0..60);
        let asleep = visits(60..300);
        kill_process(pid, Signal::CONT).unwrap();
        cat.stdin.as_mut().unwrap().write_all(b"x").unwrap();
        cat.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        stop();
        let awake = visits(300..301);
        cat.kill().and_then(|()| cat.wait()).unwrap();
        assert_eq!((asleep, awake), (2, 1));
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_namespace_without_reported_connections_is_read_once_per_interval() {
    with_new_netns(
        || {
            addresses_up();
            trio(Ipv4Addr::LOCALHOST)
        },
        |thread, mut trio| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = isolated_scanner();
            let start = Instant::now();
            let mut scan = |second: u64, news: &[Netns]| {
                scanner.set_focus(with_own(news));
                let scans = scanner.scan(&namespaces, start + Duration::from_secs(second));
                let there = scans.namespaces.into_iter().find(|scan| scan.netns == netns).expect("scanned");
                (scans.visited - 1, there)
            };
            let (visited, first) = scan(0, &[]);
            assert_eq!(visited, 1, "not known yet");
            let visited: usize = (1..=10).map(|second| scan(second, &[]).0).sum();
            assert_eq!(visited, 2, "the interval is five seconds");
            let (visited, quiet) = scan(10, &[]);
            assert_eq!((visited, quiet.freshness), (0, SocketDifference::Unchanged));
            assert_eq!(first.listeners, quiet.listeners);
            drop(trio.client);
            assert_eq!(trio.server.read(&mut [0]).unwrap(), 0, "the client's FIN has arrived");
            let (visited, news) = scan(10, &[netns]);
            assert_eq!((visited, news.freshness), (1, SocketDifference::Sockets));
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn closed_connections_are_included_only_on_request() {
    with_new_netns(
        || trio(Ipv4Addr::LOCALHOST),
        |thread, mut trio| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = NetnsScanner::new(Path::new(PROC));
            let mut states = |includes_closed| {
                scanner.include_closed(includes_closed);
                let scans = scanner.scan(&namespaces, Instant::now());
                let scan = scans.namespaces.iter().find(|scan| scan.netns == netns).expect("scanned");
                let mut states: Vec<_> = scan.connections.iter().map(|socket| format!("{:?}", socket.state)).collect();
                // The other end may not have acknowledged the FIN yet.
                states.iter_mut().for_each(|state| *state = state.replace("FinWait1", "FinWait2"));
                states.sort();
                (states.join(" "), scans.dumped)
            };
            drop(trio.client);
            assert_eq!(trio.server.read(&mut [0]).unwrap(), 0, "the client's FIN has arrived");
            // While the kernel replaces the client's socket by a smaller one, a dump can miss both sockets.
            let deadline = Instant::now() + WAIT_MAX;
            while states(true).0 != "CloseWait FinWait2" {
                assert!(Instant::now() < deadline, "{}", states(true).0);
            }
            // Another test may start a process. Between fork and exec, that process has copies of our sockets, so a socket
            // that we closed stays open until the exec.
            let deadline = Instant::now() + WAIT_MAX;
            while states(false).0 != "CloseWait" {
                assert!(Instant::now() < deadline, "{}", states(false).0);
            }
            drop(trio.server);
            let deadline = Instant::now() + WAIT_MAX;
            let (mut left, mut dumped) = states(false);
            while !left.is_empty() {
                assert!(Instant::now() < deadline, "{left}");
                (left, dumped) = states(false);
            }
            assert!(dumped <= 1, "at most our own namespace: the counters show nothing open in the other");
            assert_eq!(states(true).0, "TimeWait");
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_half_closed_connection_is_open_while_a_process_holds_it() {
    with_new_netns(
        || trio(Ipv4Addr::LOCALHOST),
        |thread, trio| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = NetnsScanner::new(Path::new(PROC));
            scanner.include_closed(false);
            let mut open = || {
                let scans = scanner.scan(&namespaces, Instant::now());
                let scan = scans.namespaces.iter().find(|scan| scan.netns == netns).expect("scanned");
                scan.connections.iter().filter(|socket| socket.is_open()).count()
            };
            trio.client.shutdown(Shutdown::Write).unwrap();
            assert_eq!((&trio.server).read(&mut [0]).unwrap(), 0, "the client's FIN has arrived");
            assert_eq!(open(), 2, "the server may still send");
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_namespace_with_only_listeners_is_not_dumped() {
    with_new_netns(
        || TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).unwrap(),
        |thread, _listener| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let scans = NetnsScanner::new(Path::new(PROC))
                .scan(&NetnsProcesses::from([(netns, vec![process(thread)])]), Instant::now());
            let scan = scans.namespaces.iter().find(|scan| scan.netns == netns).expect("scanned");
            assert_eq!((scan.listeners.len(), scan.connections.len()), (1, 0));
            assert!(scans.dumped <= 1, "at most our own namespace");
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn without_privileges_sockets_are_read_from_proc() {
    with_new_netns(
        || trio(Ipv4Addr::LOCALHOST),
        |thread, trio| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = NetnsScanner::new(Path::new(PROC));
            let scan_without_privileges = || {
                set_capabilities(None, CapabilitySets { effective: none(), permitted: none(), inheritable: none() })
                    .unwrap();
                scanner.scan(&namespaces, Instant::now())
            };
            let scans = std::thread::scope(|scope| scope.spawn(scan_without_privileges).join().unwrap());
            assert_eq!(scans.problems, [(NetnsProblem::EnterDenied, 1)]);
            assert_eq!(
                scans.namespaces.iter().map(|scan| scan.source).collect::<Vec<_>>(),
                [SocketSource::SockDiag, SocketSource::ProcNet]
            );
            let scan = &scans.namespaces[1];
            assert_eq!((scan.netns, scan.listeners.len(), scan.connections.len()), (netns, 1, 2));
            assert_eq!(find(scan, &trio.client).unwrap().direction, Some(Direction::Outgoing));
        },
    );
}

fn none() -> CapabilitySet {
    CapabilitySet::empty()
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn counters_of_a_quiet_namespace_are_read_once_per_interval() {
    with_new_netns(
        || trio(Ipv4Addr::LOCALHOST),
        |thread, mut trio| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = isolated_scanner();
            let start = Instant::now();
            let mut scan = |second: u64| {
                let scans = scanner.scan(&namespaces, start + Duration::from_secs(second));
                scans.namespaces.into_iter().find(|scan| scan.netns == netns).expect("scanned")
            };
            assert_eq!(scan(0).freshness, SocketDifference::Sockets);
            scan(0); // from now on, the scanner trusts unchanged counters
            trio.server.write_all(&[0; 4000]).unwrap();
            trio.client.read_exact(&mut [0; 4000]).unwrap();
            let seen: Vec<_> = (1..=5).map(|second| (second, scan(second))).collect();
            let changed: Vec<_> =
                seen.iter().filter(|(_, scan)| scan.freshness != SocketDifference::Unchanged).collect();
            let [(_, changed)] = changed[..] else { panic!("{changed:?}") };
            assert_eq!(changed.freshness, SocketDifference::Counters);
            let client = find_socket(changed, &trio.client);
            assert_eq!(client.counters.map(|counters| counters.received), Some(4000));
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn without_viewers_the_counters_of_many_connections_are_read_once_a_minute() {
    with_new_netns(
        || {
            addresses_up();
            // Connections that wait for `accept` would be dumped in each scan.
            let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let pair = |_| (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0);
            let limit = rustix::process::getrlimit(Resource::Nofile);
            rustix::process::setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
            (0..501).map(pair).collect::<Vec<_>>()
        },
        |thread, _pairs| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = isolated_scanner();
            let start = Instant::now();
            scanner.set_focus(NetnsScanFocus::Only(HashSet::new()));
            let mut readings = |seconds: std::ops::Range<u64>, is_watched| {
                scanner.set_watched(is_watched);
                let scans = seconds.map(|second| scanner.scan(&namespaces, start + Duration::from_secs(second)));
                let there = scans.flat_map(|scans| scans.namespaces).filter(|scan| scan.netns == netns);
                there.map(|scan| scan.read_at).collect::<HashSet<_>>().len() - 1
            };
            readings(0..30, true);
            assert_eq!(readings(30..151, false), 2);
            assert_eq!(readings(151..212, true), 6);
        },
    );
}

fn find_socket(scan: &NetnsScan, stream: &TcpStream) -> InetSocket {
    let ends = (stream.local_addr().unwrap(), stream.peer_addr().unwrap());
    *scan.connections.iter().find(|socket| (socket.local, socket.remote) == ends).expect("a socket of the scan")
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn udp_sockets_are_read_again_although_their_number_is_the_same() {
    let pair = |address: &str| {
        let server = UdpSocket::bind(address).unwrap();
        let client = UdpSocket::bind(address).unwrap();
        client.connect(server.local_addr().unwrap()).unwrap();
        (server, client)
    };
    with_new_netns(
        || [pair("127.0.0.1:0"), pair("[::1]:0")],
        |thread, pairs| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = isolated_scanner();
            let start = Instant::now();
            let mut scan = |interval: u64| {
                let intervals = u32::try_from(interval).expect("a small number");
                let scans = scanner.scan(&namespaces, start + intervals * TCP_INFO_INTERVAL);
                scans.namespaces.into_iter().find(|scan| scan.netns == netns).expect("scanned")
            };
            let first = scan(0);
            assert_eq!((first.datagrams.len(), first.freshness), (4, SocketDifference::Sockets));
            for (server, client) in &pairs {
                let find = |socket: &UdpSocket| {
                    let local = socket.local_addr().unwrap();
                    *first.datagrams.iter().find(|known| known.local == local).expect("a socket of the scan")
                };
                assert_eq!(find(client).remote, server.local_addr().unwrap());
                assert_eq!(find(client).state, SocketState::Established);
                assert!(matches!(find(server).state, SocketState::Bound { .. }));
            }
            // The number of sockets stays the same, but one of them is connected to another address.
            let address = pairs[0].0.local_addr().unwrap();
            pairs[0].1.connect(pairs[0].1.local_addr().unwrap()).unwrap();
            let is_seen = |scan: &NetnsScan| scan.datagrams.iter().filter(|known| known.remote == address).count() == 0;
            assert!(!is_seen(&scan(UDP_REDUMP_INTERVALS - 1)));
            assert!(is_seen(&scan(UDP_REDUMP_INTERVALS)));
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn an_expected_udp_socket_is_read_at_once() {
    with_new_netns(addresses_up, |thread, ()| {
        let netns = of(Path::new(PROC), thread).unwrap();
        let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
        let mut scanner = isolated_scanner();
        let now = Instant::now();
        scanner.set_focus(with_own(&[]));
        let mut udp_sockets = |address: [u8; 4]| {
            scanner.expect_udp_sockets(&[address.into()].into());
            let scans = scanner.scan(&namespaces, now).namespaces;
            scans.iter().find(|scan| scan.netns == netns).expect("scanned").datagrams.len()
        };
        assert_eq!(udp_sockets([172, 20, 0, 5]), 0);
        let _socket = run_in_netns(Path::new(PROC), netns, thread, || UdpSocket::bind("0.0.0.0:53").unwrap()).unwrap();
        assert_eq!([[172, 20, 0, 6], [172, 20, 0, 5]].map(&mut udp_sockets), [0, 1]);
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_namespace_has_its_own_addresses() {
    with_new_netns(
        || (),
        |thread, ()| {
            let netns = of(Path::new(PROC), thread).unwrap();
            let namespaces = NetnsProcesses::from([(netns, vec![process(thread)])]);
            let mut scanner = isolated_scanner();
            let start = Instant::now();
            let mut networks = |second| {
                let scans = scanner.scan(&namespaces, start + Duration::from_secs(second));
                scans.namespaces.into_iter().find(|scan| scan.netns == netns).expect("scanned").networks
            };
            assert!(networks(0).is_empty(), "loopback is left out");
            run_in_netns(Path::new(PROC), netns, thread, || {
                addresses_up();
            })
            .unwrap();
            let known = networks(1);
            let line =
                |network: &InterfaceAddress| format!("{} {}/{}", network.interface, network.address, network.prefix);
            assert_eq!(known.iter().map(line).collect::<Vec<_>>(), ["eth0 172.20.0.5/16", "eth0 fd00:20::5/64"]);
            assert!(Arc::ptr_eq(&known, &networks(40)), "read again and unchanged");
        },
    );
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_mounted_namespace_without_sockets_is_scanned_until_its_file_is_removed() {
    with_new_netns(addresses_up, |thread, ()| {
        let netns = of(Path::new(PROC), thread).unwrap();
        let mounts = tempfile::tempdir().unwrap();
        let mut finder = NetnsWithoutProcess::new(Path::new(PROC), mounts.path().to_owned());
        let mut scanner = NetnsScanner::new(Path::new(PROC));
        let now = Instant::now();
        let mut is_scanned = |second: u64| {
            // The clock of the file system is too coarse for changes that follow each other at once.
            let changed_at = std::time::UNIX_EPOCH + Duration::from_secs(second);
            std::fs::File::open(mounts.path()).unwrap().set_modified(changed_at).unwrap();
            if let Some(found) = finder.update(&flows::ProcessTable::default(), &ourselves(), true, |_| false, now) {
                scanner.set_without_process(found);
            }
            scanner
                .scan(&ourselves(), now)
                .namespaces
                .iter()
                .any(|scan| scan.netns == netns && !scan.networks.is_empty())
        };
        assert!(!is_scanned(1));
        // A link works like a mount, and a failed test leaves nothing behind.
        std::os::unix::fs::symlink(format!("/proc/{thread}/ns/net"), mounts.path().join("blue")).unwrap();
        assert!(is_scanned(2));
        std::fs::remove_file(mounts.path().join("blue")).unwrap();
        assert!(!is_scanned(3));
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_server_that_closes_first_never_counts_as_a_client() {
    assert_no_scan_is_reversed(|clients, servers| drop((servers, clients)));
}

/// HAProxy ends its health checks in this way.
#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_client_that_resets_its_connection_never_counts_as_a_server() {
    assert_no_scan_is_reversed(|clients, _servers| {
        for client in clients {
            rustix::net::sockopt::set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
        }
    });
}

/// Scans while `close` ends many connections. It gets their clients and their servers.
fn assert_no_scan_is_reversed(close: fn(Vec<TcpStream>, Vec<TcpStream>)) {
    let mut scanner = isolated_scanner();
    scanner.include_closed(false);
    std::fs::write("/proc/sys/net/ipv4/tcp_max_tw_buckets", "0").unwrap();
    let listener = TcpListener::bind("127.0.0.1:80").unwrap();
    let connect_often = || {
        for _ in 0..1000 {
            let connect = |_| (TcpStream::connect("127.0.0.1:80").unwrap(), listener.accept().unwrap().0);
            let (clients, servers): (Vec<_>, Vec<_>) = (0..100).map(connect).unzip();
            close(clients, servers);
        }
    };
    let mut classifier = DirectionClassifier::default();
    let mut reversed = Vec::new();
    std::thread::scope(|scope| {
        let traffic = scope.spawn(connect_often);
        while !traffic.is_finished() {
            let scan = scanner.scan(&NetnsProcesses::new(), Instant::now()).namespaces.remove(0);
            let is_reversed = |connection: &DirectedConnection| {
                connection.direction
                    == Some(if connection.local.port() == 80 { Direction::Outgoing } else { Direction::Incoming })
            };
            let connections = classifier.classify(&scan.listeners, &scan.connections, &scan.ephemeral, |_| None);
            reversed.extend(connections.into_iter().filter(is_reversed));
        }
    });
    assert_eq!(reversed, []);
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_second_reading_confirms_only_a_real_client() {
    enter_new_netns();
    let trio = trio(Ipv4Addr::LOCALHOST);
    let mut sockets = Vec::new();
    sock_diag::dump(SocketQuery::Connections { counters: true, includes_closed: false }, 2, &mut sockets).unwrap();
    sockets.sort_by_key(|socket| socket.direction);
    let mut confirmed = || {
        sockets.iter_mut().for_each(|socket| socket.direction = Some(Direction::Outgoing));
        sock_diag::confirm_directions(&mut sockets, |_| true);
        sockets.iter().map(|socket| socket.direction).collect::<Vec<_>>()
    };
    assert_eq!(confirmed(), [None, Some(Direction::Outgoing)]);
    drop(trio.server);
    assert_eq!(confirmed()[0], None, "the server has closed since the first reading");
}
