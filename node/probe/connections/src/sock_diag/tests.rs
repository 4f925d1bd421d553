use std::collections::BTreeSet;

use super::message::parse_responses;
use super::request::{SOCK_DIAG_BY_FAMILY, TCPDIAG_GETSOCK};

use flows::SocketCookie;
use rustix::io::Errno;

use super::*;
use crate::netlink::tests::message;
use crate::netlink::{DumpExtent, DumpProgress, NetlinkError};

const LISTENERS: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/listeners.bin");
const CONNECTIONS: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/connections.bin");
const COUNTERS: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/counters.bin");
const DATAGRAMS: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/datagrams.bin");
const LOOK_UPS: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/look_ups.bin");
const REFUSED: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/refused.bin");

fn parsed(dump: &[u8]) -> Result<(Vec<InetSocket>, DumpProgress), NetlinkError> {
    parsed_as(dump, Protocol::Tcp)
}

fn parsed_as(dump: &[u8], protocol: Protocol) -> Result<(Vec<InetSocket>, DumpProgress), NetlinkError> {
    let mut sockets = Vec::new();
    parse(dump, protocol, &mut sockets).map(|progress| (sockets, progress))
}

/// Lines of the form `local remote state`, sorted.
fn lines(sockets: &[InetSocket]) -> Vec<String> {
    let line = |socket: &InetSocket| format!("{} {} {:?}", socket.local, socket.remote, socket.state);
    sockets.iter().map(line).collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn a_recorded_dump_of_listeners_is_parsed() {
    let (sockets, progress) = parsed(LISTENERS).unwrap();
    assert_eq!(progress, DumpProgress { done: true, incomplete: false });
    let want = [
        "0.0.0.0:8080 0.0.0.0:0 Listen { v6_only: false }",
        "127.0.0.1:6379 0.0.0.0:0 Listen { v6_only: false }",
        "[::]:9090 [::]:0 Listen { v6_only: false }",
        "[::]:9091 [::]:0 Listen { v6_only: true }",
        "[fd00:32::7]:5432 [::]:0 Listen { v6_only: true }", // the kernel sets `v6_only` for all v6 addresses except [::]
    ];
    assert_eq!(lines(&sockets), want);
    assert!(sockets.iter().all(|socket| socket.inode != 0));
}

#[test]
fn a_recorded_dump_of_connections_is_parsed() {
    let (sockets, progress) = parsed(CONNECTIONS).unwrap();
    assert_eq!(progress, DumpProgress { done: true, incomplete: false });
    let want = [
        "10.32.0.7:40001 10.32.0.7:8080 Established",
        "10.32.0.7:40003 10.32.0.7:9090 Established",
        "10.32.0.7:8080 10.32.0.7:40001 Established",
        "10.32.0.7:9090 10.32.0.7:40003 Established", // v4-mapped
        "127.0.0.1:40002 127.0.0.1:6379 Established",
        "127.0.0.1:40006 127.0.0.1:8080 FinWait2",
        "127.0.0.1:40008 127.0.0.1:8080 TimeWait",
        "127.0.0.1:40009 127.0.0.1:8080 Established",
        "127.0.0.1:40010 127.0.0.1:8080 Established",
        "127.0.0.1:6379 127.0.0.1:40002 Established",
        "127.0.0.1:8080 127.0.0.1:40006 CloseWait",
        "127.0.0.1:8080 127.0.0.1:40009 Established", // not accepted yet
        "127.0.0.1:8080 127.0.0.1:40010 Established",
        "[::1]:40004 [::1]:9090 Established",
        "[::1]:40007 [::1]:9091 TimeWait",
        "[::1]:9090 [::1]:40004 Established",
        "[fd00:32::7]:40005 [fd00:32::7]:5432 Established",
        "[fd00:32::7]:5432 [fd00:32::7]:40005 Established",
    ];
    assert_eq!(lines(&sockets), want);
    let unheld: Vec<_> = sockets.iter().filter(|socket| socket.inode == 0).copied().collect();
    let want = [
        "127.0.0.1:40008 127.0.0.1:8080 TimeWait",
        "127.0.0.1:8080 127.0.0.1:40009 Established",
        "[::1]:40007 [::1]:9091 TimeWait",
    ];
    assert_eq!(lines(&unheld), want);
}

#[test]
fn a_dump_can_include_byte_counts() {
    let (sockets, _) = parsed(COUNTERS).unwrap();
    let (without, _) = parsed(CONNECTIONS).unwrap();
    assert_eq!(lines(&sockets), lines(&without));
    let counters = |local: u16, remote: u16| {
        let is_it = |socket: &&InetSocket| (socket.local.port(), socket.remote.port()) == (local, remote);
        sockets.iter().find(is_it).expect("recorded").counters
    };
    let cases = [
        // columns: local port, remote port, expected bytes sent and received
        (40010, 8080, Some((1001, 5000))), // the SYN counts as one byte
        (8080, 40010, Some((5000, 1000))),
        (40006, 8080, Some((2, 0))), // SYN and FIN
        (8080, 40006, Some((0, 1))),
        (40007, 9091, None), // in `TIME_WAIT`, the kernel keeps only the addresses
    ];
    for (local, remote, want) in cases {
        let got = counters(local, remote);
        assert_eq!(got.map(|counters| (counters.sent, counters.received)), want, "{local} {remote}");
        assert!(got.is_none_or(|counters| counters.rtt_micros > 0 && counters.counters.retransmits == 0), "{got:?}");
    }
    assert!(without.iter().all(|socket| socket.counters.is_none()));
}

#[test]
fn the_byte_counts_show_which_end_has_connected() {
    let (sockets, _) = parsed(COUNTERS).unwrap();
    for socket in sockets.iter().filter(|socket| socket.counters.is_some()) {
        let is_client = socket.local.port() > 40_000;
        let want = if is_client { Direction::Outgoing } else { Direction::Incoming };
        assert_eq!(socket.direction, Some(want), "{socket:?}");
    }
}

#[test]
fn connections_have_no_counters_before_linux_4_1() {
    const INFO: u16 = 2;
    let socket = &COUNTERS[..16 + SOCKET_BYTES];
    // Size of `struct tcp_info` in Linux 2.6, 4.0, 4.1 and 6.18.
    for (length, want) in [(104, None), (120, None), (136, Some(0x0101_0101)), (280, Some(0x0101_0101))] {
        let mut message = socket.to_vec();
        message.extend([4 + length, INFO].map(u16::to_ne_bytes).as_flattened());
        message.resize(message.len() + usize::from(length), 1);
        let total = u32::try_from(message.len()).unwrap();
        message[..4].copy_from_slice(&total.to_ne_bytes());
        message[17] = 1; // established
        let (sockets, _) = parsed(&message).unwrap();
        assert_eq!(sockets[0].counters.map(|counters| counters.rtt_micros), want, "{length} bytes");
    }
}

#[test]
fn a_recorded_dump_of_udp_sockets_is_parsed() {
    let (sockets, progress) = parsed_as(DATAGRAMS, Protocol::Udp).unwrap();
    assert_eq!(progress, DumpProgress { done: true, incomplete: false });
    let want = ["127.0.0.1:40011 127.0.0.53:53 Established", "127.0.0.53:53 0.0.0.0:0 Bound { v6_only: false }"];
    assert_eq!(lines(&sockets), want);
    assert!(sockets.iter().all(|socket| socket.protocol == Protocol::Udp && socket.inode != 0));
}

#[test]
fn recorded_responses_to_look_ups_are_parsed() {
    let mut responses = Vec::new();
    parse_responses(LOOK_UPS, |number, found| {
        responses.push((number, found.map(|socket| (socket.local, socket.remote, socket.counters))));
    })
    .unwrap();
    let [(7, Some((local, remote, Some(counters)))), (8, None), (9, Some((listener, nobody, _)))] = responses[..]
    else {
        panic!("{responses:?}");
    };
    assert_eq!((local.port(), remote.port(), counters.sent), (40010, 8080, 1001));
    assert_eq!((listener.port(), nobody.port()), (8080, 0));
    for end in 0..LOOK_UPS.len() {
        let mut part = 0;
        let _ = parse_responses(&LOOK_UPS[..end], |_, _| part += 1);
        assert!(part < 3, "cut at {end}");
    }
}

#[test]
fn a_refresh_updates_only_the_same_connections() {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    let mut sockets = Vec::new();
    let mut streams = Vec::new();
    for address in ["127.0.0.1:0", "[::1]:0"] {
        let listener = TcpListener::bind(address).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        streams.push((client, listener.accept().unwrap().0));
    }
    dump(SocketQuery::Connections { counters: true, includes_closed: true }, NO_LIMIT, &mut sockets).unwrap();
    // An old connection of another test can still be in `TIME_WAIT` with the same local address, so compare both addresses.
    let clients: Vec<_> =
        streams.iter().map(|(client, _)| (client.local_addr().unwrap(), client.peer_addr().unwrap())).collect();
    sockets.retain(|socket| clients.contains(&(socket.local, socket.remote)));
    for (client, server) in &mut streams {
        server.write_all(&[0; 3000]).unwrap();
        client.read_exact(&mut [0; 3000]).unwrap();
    }
    let mut gone = sockets[0];
    gone.remote.set_port(1);
    let mut another = sockets[0];
    another.cookie = gone.cookie.map(|cookie| SocketCookie(cookie.0.saturating_add(1)));
    sockets.extend([gone, another]);
    assert_eq!(refresh(&mut sockets), Ok(2));
    let received: Vec<_> = sockets.iter().map(|socket| socket.counters.unwrap().received).collect();
    assert_eq!(received, [3000, 3000, 0, 0]);
}

#[test]
fn a_socket_takes_at_most_120_bytes() {
    assert!(size_of::<InetSocket>() <= 120, "{}", size_of::<InetSocket>());
}

#[test]
fn an_error_of_the_kernel_is_returned() {
    assert_eq!(parsed(REFUSED), Err(NetlinkError::Refused(Errno::NOENT)));
}

#[test]
fn unknown_messages_and_incomplete_sockets_are_malformed() {
    for (message_type, payload_bytes) in
        [(99, 0), (TCPDIAG_GETSOCK, SOCKET_BYTES - 4), (SOCK_DIAG_BY_FAMILY, SOCKET_BYTES - 4)]
    {
        let datagram = message(message_type, 0, &vec![0; payload_bytes]);
        let want = Err(NetlinkError::Malformed { at: 0, length: datagram.len() });
        assert_eq!(parsed(&datagram), want, "type {message_type}");
    }
}

#[test]
fn a_truncated_dump_is_an_error_or_incomplete() {
    for dump in [LISTENERS, CONNECTIONS, COUNTERS, REFUSED] {
        let whole = parsed(dump).map_or(Vec::new(), |(sockets, _)| sockets);
        for end in 0..dump.len() {
            let mut part = Vec::new();
            let progress = parse(&dump[..end], Protocol::Tcp, &mut part);
            assert!(whole.starts_with(&part), "cut at {end}");
            assert_ne!(progress.map(|progress| progress.done), Ok(true), "cut at {end}");
        }
    }
}

#[test]
fn a_damaged_dump_does_not_cause_a_panic() {
    for dump in [LISTENERS, CONNECTIONS, COUNTERS, REFUSED] {
        let mut dump = dump.to_vec();
        for at in 0..dump.len() {
            for mask in [0x01, 0x80, 0xff] {
                dump[at] ^= mask;
                let mut sockets = Vec::new();
                let _ = parse(&dump, Protocol::Tcp, &mut sockets);
                assert!(sockets.len() <= dump.len() / SOCKET_BYTES, "byte {at} ^ {mask:#x}");
                dump[at] ^= mask;
            }
        }
    }
}

#[test]
fn a_dump_stops_at_its_limit() {
    let listeners: Vec<_> = (0..3).map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    for (limit, want) in [(0, DumpExtent::Truncated), (2, DumpExtent::Truncated), (NO_LIMIT, DumpExtent::Whole)] {
        let mut sockets = Vec::new();
        assert_eq!(dump(SocketQuery::Listeners, limit, &mut sockets), Ok(want), "limit {limit}");
        assert!(if want == DumpExtent::Whole { sockets.len() >= listeners.len() } else { sockets.len() == limit });
    }
}

/// More sockets than any test host has.
const NO_LIMIT: usize = 1_000_000;
