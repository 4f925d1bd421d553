//! The programs that copy DNS messages, in this machine's kernel. Each test has its own network namespaces.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;

use connections::ebpf::{DnsTap, root_cgroup};
use connections::netns::own_netns;
use testnetns::enter_new_netns;
use topology::Netns;

use super::conntrack::world::{TestNetwork, nft};

/// The beginning of a message with one question.
const HEADER: &str = "id\0\0\0\x01";

fn load(host: Netns) -> DnsTap {
    let root = root_cgroup(Path::new("/proc")).expect("cgroup v2");
    DnsTap::load(&root, host).expect("these tests load BPF programs: run them as root, built with clang")
}

/// The payloads of a namespace without their headers, each after `>` if it was sent, or after `<`.
fn copied(tap: &mut DnsTap, netns: Netns) -> Vec<String> {
    let next = || {
        tap.next_with(|payload| {
            let arrow = if payload.is_sent { '>' } else { '<' };
            (payload.netns == netns)
                .then(|| format!("{arrow}{}", String::from_utf8_lossy(payload.bytes).replace(HEADER, "")))
        })
    };
    std::iter::from_fn(next).flatten().collect()
}

/// Sends a query from a new socket to the address `named`, where `server` gets it and responds.
fn exchange(server: &UdpSocket, named: &str, query: &str, response: &str) {
    let client = UdpSocket::bind("[::]:0").expect("a port");
    client.send_to(format!("{HEADER}{query}").as_bytes(), named).expect("a route");
    let (_, from) = server.recv_from(&mut [0]).expect("the query");
    for datagram in ["the payload of a tunnel", &format!("{HEADER}{response}")] {
        server.send_to(datagram.as_bytes(), from).expect("a route");
        client.recv(&mut [0]).expect("the response");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn the_messages_of_clients_are_copied_once_and_nothing_else() {
    enter_new_netns();
    let netns = own_netns().expect("a namespace");
    let mut tap = load(netns);
    nft("table ip dns { chain out { type nat hook output priority -100;
        ip daddr 127.0.0.11 udp dport 53 dnat to 127.0.0.11:4000; udp dport 5335 dnat to 127.0.0.9:53; }; }");
    let cases = [
        // columns: the address of the server, the address that the client names, whether this is DNS
        ("127.0.0.9:53", "127.0.0.9:53", true),
        ("[::1]:53", "[::1]:53", true),
        ("127.0.0.11:4000", "127.0.0.11:53", true), // Docker's embedded resolver
        ("127.0.0.9:53", "127.0.0.9:5335", true),
        ("127.0.0.9:54", "127.0.0.9:54", false),
        ("[::1]:54", "[::1]:54", false),
    ];
    for (real, named, is_dns) in cases {
        let server = UdpSocket::bind(real).expect("a port");
        for bytes in [7, 128, 129, 512, 513, 2048, 5000] {
            exchange(&server, named, "query", &"r".repeat(bytes - HEADER.len()));
            let messages = [">query".to_owned(), format!("<{}", "r".repeat(bytes.min(2048) - HEADER.len()))];
            assert_eq!(copied(&mut tap, netns), if is_dns { &messages[..] } else { &[] }, "{named}, {bytes} bytes");
        }
    }
    for address in ["127.0.0.9:53", "[::1]:53", "127.0.0.9:54"] {
        let listener = TcpListener::bind(address).expect("a port");
        let mut client = TcpStream::connect(address).expect("a connection");
        let (mut server, _) = listener.accept().expect("a client");
        client
            .write_all(format!("qq{HEADER}").as_bytes())
            .and_then(|()| server.read_exact(&mut [0; 8]))
            .expect("the query");
        server
            .write_all(format!("rr{HEADER}").as_bytes())
            .and_then(|()| client.read_exact(&mut [0; 8]))
            .expect("the response");
        let mut messages = copied(&mut tap, netns);
        // A busy machine may send a segment twice.
        messages.sort();
        messages.dedup();
        assert_eq!(messages.concat(), if address.ends_with(":53") { "<rr>qq" } else { "" }, "{address}");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn only_a_server_of_the_host_shows_the_queries_of_others() {
    let world = TestNetwork::new();
    let host = world.gateway.run(own_netns).expect("a namespace");
    let mut tap = load(host);
    for (place, address, want) in [(&world.gateway, "10.40.0.1:53", "<query"), (&world.server, "10.41.0.2:53", "")] {
        let server = place.run(move || UdpSocket::bind(address).expect("a port"));
        world.client.run(move || exchange(&server, address, "query", "response"));
        assert_eq!(copied(&mut tap, place.run(own_netns).expect("a namespace")).concat(), want);
    }
}
