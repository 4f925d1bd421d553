mod needs_root;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};

use topology::model::fact::Direction;

use super::cache::is_settled;
use super::*;
use crate::sock_diag;
use crate::sockets::direction::{DirectedConnection, DirectionClassifier};
use crate::sockets::socket_owners::SocketOwners;
use counters::NetnsTcpCounters;

const PROC: &str = "/proc";

/// Id of a running process.
pub(crate) fn process(pid: u32) -> ProcessId {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let (_, fields) = stat.rsplit_once(')').unwrap();
    ProcessId { pid, start: fields.split_whitespace().nth(19).unwrap().parse().unwrap() }
}

pub(crate) fn ourselves() -> NetnsProcesses {
    let id = process(std::process::id());
    BTreeMap::from([(of(Path::new(PROC), id.pid).unwrap(), vec![id])])
}

/// A listener and both ends of a connection to it.
struct Trio {
    listener: TcpListener,
    client: TcpStream,
    server: TcpStream,
}

fn trio(address: impl Into<std::net::IpAddr>) -> Trio {
    let listener = TcpListener::bind((address.into(), 0)).unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let server = listener.accept().unwrap().0;
    Trio { listener, client, server }
}

fn find(scan: &NetnsScan, stream: &TcpStream) -> Option<DirectedConnection> {
    let connections =
        DirectionClassifier::default().classify(&scan.listeners, &scan.connections, &scan.ephemeral, |_| None);
    let ends = (stream.local_addr().unwrap(), stream.peer_addr().unwrap());
    connections.into_iter().find(|connection| (connection.local, connection.remote) == ends)
}

fn inode_of(scan: &NetnsScan, local: SocketAddr) -> u64 {
    scan.listeners.iter().find(|socket| socket.local == local).expect("our listener").inode
}

#[test]
fn our_own_sockets_are_found_with_direction_and_owner() {
    let trios = [trio(Ipv4Addr::LOCALHOST), trio(Ipv6Addr::LOCALHOST)];
    let mut scanner = NetnsScanner::new(Path::new(PROC));
    let mut owners = SocketOwners::new(Path::new(PROC));
    let namespaces = ourselves();
    let scans = scanner.scan(&namespaces, Instant::now());
    assert_eq!(scans.problems, []);
    let walked = owners.update(&scans.namespaces, &namespaces);
    assert_eq!((walked.processes, walked.denied), (1, 0));
    let scan = &scans.namespaces[0];
    assert_eq!((Some(&scan.netns), scan.source), (namespaces.keys().next(), SocketSource::SockDiag));
    let us = process(std::process::id());
    for trio in &trios {
        let outgoing = find(scan, &trio.client).unwrap();
        let incoming = find(scan, &trio.server).unwrap();
        assert_eq!((outgoing.direction, incoming.direction), (Some(Direction::Outgoing), Some(Direction::Incoming)));
        let listening = inode_of(scan, trio.listener.local_addr().unwrap());
        for inode in [outgoing.inode, incoming.inode, listening] {
            assert_eq!(owners.of(inode), [us], "{:?}", trio.listener);
        }
    }
}

#[test]
fn a_client_that_connects_from_its_listening_port_is_outgoing() {
    use rustix::net::{AddressFamily, SocketType, bind, connect, listen, socket, sockopt};
    let bound = |port| {
        let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        sockopt::set_socket_reuseport(&socket, true).unwrap();
        bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, port))).unwrap();
        socket
    };
    let listeners = [bound(0), bound(0)].map(TcpListener::from);
    for listener in &listeners {
        listen(listener, 1).unwrap();
    }
    for (from, to) in [(0, 1), (1, 0)] {
        let client = TcpStream::from(bound(listeners[from].local_addr().unwrap().port()));
        connect(&client, &listeners[to].local_addr().unwrap()).unwrap();
        let server = listeners[to].accept().unwrap().0;
        let scans = NetnsScanner::new(Path::new(PROC)).scan(&ourselves(), Instant::now());
        let directions = [&client, &server].map(|end| find(&scans.namespaces[0], end).unwrap().direction);
        assert_eq!(directions, [Some(Direction::Outgoing), Some(Direction::Incoming)]);
        // A reset frees the addresses for the second connection.
        sockopt::set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
        drop(client);
        assert!(std::io::Read::read(&mut &server, &mut [0]).is_err());
    }
}

#[test]
fn a_scan_needs_a_thread_only_for_other_namespaces() {
    let cpu_time = |namespaces| NetnsScanner::new(Path::new(PROC)).scan(&namespaces, Instant::now()).cpu_time;
    assert!(cpu_time(ourselves()).is_zero());
    assert!(!cpu_time(NetnsProcesses::from([(Netns(1), Vec::new())])).is_zero());
}

#[test]
fn a_process_that_ended_or_is_in_another_namespace_is_no_problem() {
    let own = of(Path::new(PROC), std::process::id()).unwrap();
    let us = process(std::process::id());
    let gone = ProcessId { pid: u32::MAX, start: 1 };
    let cases = [vec![], vec![gone], vec![us], vec![gone, us]]; // our process is not in `Netns(1)`
    for processes in cases {
        let scans = NetnsScanner::new(Path::new(PROC))
            .scan(&NetnsProcesses::from([(Netns(1), processes.clone())]), Instant::now());
        assert_eq!(scans.problems, [], "{processes:?}");
        assert_eq!(scans.namespaces.iter().map(|scan| scan.netns).collect::<Vec<_>>(), [own], "{processes:?}");
    }
}

#[test]
fn proc_and_sock_diag_return_the_same_sockets() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/sock_diag");
    let proc = tempfile::tempdir().unwrap();
    let net = proc.path().join("7/net");
    std::fs::create_dir_all(&net).unwrap();
    for name in ["tcp", "tcp6", "udp"] {
        std::fs::copy(fixtures.join(format!("{name}.txt")), net.join(name)).unwrap();
    }
    let mut from_netlink = Vec::new();
    for name in ["listeners.bin", "connections.bin"] {
        sock_diag::parse(&std::fs::read(fixtures.join(name)).unwrap(), Protocol::Tcp, &mut from_netlink).unwrap();
    }
    let datagrams = std::fs::read(fixtures.join("datagrams.bin")).unwrap();
    sock_diag::parse(&datagrams, Protocol::Udp, &mut from_netlink).unwrap();
    for socket in &mut from_netlink {
        // /proc does not show these values.
        socket.cookie = None;
        if let SocketState::Listen { v6_only } = &mut socket.state {
            *v6_only = false;
        }
    }
    let mut scans = NetnsScans::default();
    NetnsScanner::new(proc.path()).scan_by_proc(Netns(1), Some(7), EPHEMERAL_DEFAULT, &mut scans);
    let scan = &scans.namespaces[0];
    let mut from_proc = [&scan.listeners[..], &scan.connections, &scan.datagrams].concat();
    for sockets in [&mut from_netlink, &mut from_proc] {
        sockets.sort_by_key(|socket| (socket.local, socket.remote));
    }
    assert_eq!(from_proc, from_netlink);
    assert_eq!((scan.listeners.len(), scan.source), (5, SocketSource::ProcNet));
    assert_eq!(
        proc_net::read(&net, Protocol::Tcp, 3).map(|(extent, sockets)| (extent, sockets.len())),
        Ok((DumpExtent::Truncated, 3))
    );
    std::fs::remove_file(net.join("tcp6")).unwrap(); // a kernel without IPv6
    assert_eq!(
        proc_net::read(&net, Protocol::Tcp, 100).map(|(extent, sockets)| (extent, sockets.len())),
        Ok((DumpExtent::Whole, 14))
    );
    assert_eq!(proc_net::read(&proc.path().join("8/net"), Protocol::Tcp, 100), Err(Errno::NOENT));
}

#[test]
fn a_port_range_is_two_ports_in_order() {
    let cases = [
        ("32768\t60999\n", Some(32768..=60999)),
        ("1024 1024", Some(1024..=1024)),
        ("60999 32768", None),
        ("0 65536", None),
        ("32768", None),
        ("", None),
    ];
    for (text, want) in cases {
        assert_eq!(port_range(text), want, "{text:?}");
    }
}

#[test]
fn connections_are_settled_if_the_counters_agree_or_did_not_change() {
    let scan = |connections: &str| {
        let nowhere = "127.0.0.1:1".parse().unwrap();
        let socket = |inode, state| InetSocket {
            local: nowhere,
            remote: nowhere,
            protocol: Protocol::Tcp,
            state,
            inode,
            cookie: None,
            counters: None,
            direction: None,
        };
        let connections = connections.chars().map(|letter| match letter {
            'E' => socket(1, SocketState::Established),
            'C' => socket(1, SocketState::CloseWait),
            'a' => socket(0, SocketState::Established), // not accepted yet
            'T' => socket(0, SocketState::TimeWait),
            _ => socket(0, SocketState::FinWait2), // orphaned
        });
        (vec![socket(1, SocketState::Listen { v6_only: false })], connections.collect::<Vec<_>>())
    };
    // columns: connections (see above), counters (established, in use, in TIME_WAIT), whether the last dump had the same
    // counters, expected result
    let cases = [
        ("", (0, 1, 0), false, true),
        ("EECT", (3, 4, 1), false, true),
        ("EF", (1, 2, 1), false, true),
        ("EE", (3, 4, 0), false, false), // a connection is counted but not in the table yet
        ("EE", (3, 4, 0), true, true),
        ("E", (1, 3, 0), false, false), // another socket is in use, perhaps in SYN_SENT
        ("Ea", (2, 3, 0), true, false),
    ];
    for (connections, (established, in_use, time_wait), counters_held, want) in cases {
        let counters = Some(NetnsTcpCounters { active_opens: 9, passive_opens: 9, established, in_use, time_wait });
        let (listeners, sockets) = scan(connections);
        assert_eq!(is_settled(counters, counters_held, &listeners, &sockets), want, "{connections} {in_use}");
        assert!(!is_settled(None, counters_held, &listeners, &sockets), "without counters nothing is known");
    }
}
