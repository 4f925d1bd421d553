use testwait::WAIT_MAX;

use super::listener::parse;
use super::*;

const DESTROYED: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/destroyed.bin");
const NSID: &[u8] = include_bytes!("../../tests/fixtures/sock_diag/nsid.bin");

#[test]
fn recorded_notifications_are_parsed_without_listeners_and_failed_attempts() {
    let ended = parse(DESTROYED, Some(3));
    let line = |end: &DestroyNotification| {
        format!("{} {} {} {}", end.local, end.remote, end.counters.sent, end.counters.received)
    };
    let want = [
        // columns: local address, remote address, bytes sent, bytes received. SYN and FIN count as one byte each.
        "127.0.0.1:40010 127.0.0.1:8080 1002 5001",
        "127.0.0.1:8080 127.0.0.1:40010 5001 1001",
        "[::1]:40014 [::1]:9090 2 1",
        "[::1]:9090 [::1]:40014 1 1",
    ];
    assert_eq!(ended.iter().map(line).collect::<Vec<_>>(), want);
    let outgoing = Some(Direction::Outgoing);
    assert_eq!(ended.iter().map(|end| end.direction).collect::<Vec<_>>(), [outgoing, None, outgoing, None]);
    assert!(ended.iter().all(|end| end.nsid == Some(3) && end.counters.rtt_micros > 0));
}

#[test]
fn truncated_and_damaged_datagrams_cause_no_panic() {
    let whole = parse(DESTROYED, None);
    for end in 0..DESTROYED.len() {
        assert!(whole.starts_with(&parse(&DESTROYED[..end], None)), "cut at {end}");
    }
    let mut changed = DESTROYED.to_vec();
    for at in 0..changed.len() {
        changed[at] ^= 0xff;
        assert!(parse(&changed, None).len() <= 7, "byte {at}");
        changed[at] ^= 0xff;
    }
}

#[test]
fn the_id_of_a_namespace_is_parsed() {
    let (before, after) = NSID.split_at(NSID.len() / 2);
    let refused = &include_bytes!("../../tests/fixtures/sock_diag/refused.bin")[..];
    for (response, want) in [(before, None), (after, Some(7)), (refused, None), (&[], None)] {
        assert_eq!(nsid::parse(response), want, "{response:?}");
        for end in 0..response.len() {
            assert_eq!(nsid::parse(&response[..end]), None, "cut at {end}");
        }
    }
}

mod needs_root {
    use std::io::{Read, Write};
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};
    use std::os::fd::AsFd;
    use std::path::Path;

    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    use super::*;
    use crate::netns::tests::{ourselves, process};
    use crate::netns::{NetnsProcesses, of, run_in_netns};
    use testnetns::with_new_netns;

    const PROC: &str = "/proc";

    /// Opens a connection, sends `payload` to the client, and closes the connection, the client's end first. Returns the
    /// local and the remote address of the client's end.
    fn short_connection(address: IpAddr, payload: &[u8]) -> (SocketAddr, SocketAddr) {
        let listener = TcpListener::bind((address, 0)).unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        server.write_all(payload).unwrap();
        client.read_exact(&mut vec![0; payload.len()]).unwrap();
        let ends = (client.local_addr().unwrap(), client.peer_addr().unwrap());
        drop(client);
        server.read_to_end(&mut Vec::new()).unwrap();
        ends
    }

    /// Time limit of a wait. The events take milliseconds.
    const LONG: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn a_short_connection_of_any_namespace_is_reported() {
        with_new_netns(
            || (),
            |thread, ()| {
                let there = of(Path::new(PROC), thread).unwrap();
                let mut namespaces = ourselves();
                let own = *namespaces.keys().next().unwrap();
                namespaces.insert(there, vec![process(thread)]);
                let mut ids = nsid::NetnsIds::default();
                ids.update(Path::new(PROC), &namespaces);
                let mut listener = DestroyListener::open().unwrap();
                assert_eq!(listener.health(), DestroyListenerHealth::Everywhere);
                let inside = |address: IpAddr| {
                    let connect = || short_connection(address, b"hello");
                    run_in_netns(Path::new(PROC), there, thread, connect).unwrap().0
                };
                let addresses = [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
                let here = addresses.map(|address| (own, short_connection(address, b"hello")));
                let there = addresses.map(|address| (there, inside(address)));
                let mut missing: Vec<_> = here.into_iter().chain(there).collect();
                while !missing.is_empty() {
                    let mut descriptors = [PollFd::from_borrowed_fd(listener.as_fd(), PollFlags::IN)];
                    assert_eq!(poll(&mut descriptors, Some(&LONG)), Ok(1), "not reported: {missing:?}");
                    let mut ended = Vec::new();
                    assert_eq!(listener.receive(1000, &mut ended), Ok(0));
                    for end in ended {
                        // Connections of other tests end too. The ids of their namespaces are unknown here.
                        let Some(netns) = end.nsid.map_or(Some(own), |id| ids.get(id)) else { continue };
                        let is_it = |expected: &(Netns, _)| *expected == (netns, (end.local, end.remote));
                        if let Some(at) = missing.iter().position(is_it) {
                            missing.swap_remove(at);
                            // The other end's FIN counts as a sixth byte. It is not counted if it arrives when only a socket
                            // in TIME_WAIT is left.
                            assert!(end.counters.sent == 2 && [5, 6].contains(&end.counters.received), "{end:?}");
                        }
                    }
                }
            },
        );
    }

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn a_feed_returns_the_connections_that_its_thread_received() {
        let namespaces: NetnsProcesses = ourselves();
        let mut feed = spawn(Path::new(PROC));
        let ends = short_connection(Ipv4Addr::LOCALHOST.into(), b"hello");
        let deadline = std::time::Instant::now() + WAIT_MAX;
        loop {
            let batch = feed.drain(&namespaces);
            assert_eq!(batch.health, DestroyListenerHealth::Everywhere);
            if batch.destroyed.iter().any(|end| (end.local, end.remote) == ends) {
                return; // dropping the feed waits for the thread
            }
            assert!(std::time::Instant::now() < deadline, "not reported");
            std::thread::yield_now();
        }
    }
}
