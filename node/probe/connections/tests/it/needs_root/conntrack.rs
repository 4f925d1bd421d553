//! Conntrack of this machine's kernel, in network namespaces that the tests create.

pub(crate) mod world;

use std::collections::BTreeSet;

use connections::conntrack;
use connections::conntrack::{ConntrackEntry, ConntrackSnapshot, ENTRIES_MAX, NamespaceConntrack};
use connections::netlink::DumpExtent;
use flows::{AddressTranslation, SocketAddresses, TranslationLookup as _};
use topology::model::fact::{Direction, Protocol};
use world::{Connection, TestNetwork, UdpPair, addr, nft};

/// TCP connections and UDP sockets of all tested kinds. They stay open.
struct Traffic {
    _tcp: Vec<Connection>,
    _udp: Vec<UdpPair>,
}

fn traffic(world: &TestNetwork) -> Traffic {
    Traffic {
        _tcp: vec![
            world.connect(&world.server, 40001, "10.40.0.1:8080", "10.41.0.2:80"),
            world.connect(&world.server, 40002, "10.41.0.2:81", "10.41.0.2:81"),
            world.connect(&world.client, 40003, "10.40.0.1:8090", "10.40.0.2:90"),
            world.connect(&world.server, 40004, "[fd40::1]:8080", "[fd41::2]:80"),
            world.connect(&world.server, 40005, "[fd41::2]:82", "[fd41::2]:82"),
        ],
        _udp: vec![
            world.ask(40006, "10.40.0.1:5300", "10.41.0.2:53"),
            world.ask(40007, "10.41.0.2:54", "10.41.0.2:54"),
            world.ask(40008, "[fd41::2]:55", "[fd41::2]:55"),
            world.ask(40009, "[fd40::1]:5300", "[fd41::2]:53"),
        ],
    }
}

/// One line per entry, sorted: `protocol original | reply`, and the flags `replied` and `assured`.
fn lines<'a>(entries: impl Iterator<Item = &'a ConntrackEntry>) -> BTreeSet<String> {
    let line = |entry: &ConntrackEntry| {
        let there = entry.original;
        let back = entry.reply;
        let replied = entry.replied;
        let assured = entry.assured;
        let addresses = format!("{} > {} | {} > {}", there.source, there.destination, back.source, back.destination);
        format!("{} {addresses} {replied} {assured}", there.protocol.as_str())
    };
    entries.map(line).collect()
}

/// The entries that [`traffic`] must cause. TCP port 40005 has no entry, because TCP without address translation is ignored.
fn expected() -> BTreeSet<String> {
    let lines = [
        "tcp 10.40.0.2:40001 > 10.40.0.1:8080 | 10.41.0.2:80 > 10.40.0.2:40001 true true",
        "tcp 10.40.0.2:40002 > 10.41.0.2:81 | 10.41.0.2:81 > 10.41.0.1:40002 true true",
        "tcp 10.40.0.2:40003 > 10.40.0.1:8090 | 10.40.0.2:90 > 10.40.0.1:40003 true true",
        "tcp [fd40::2]:40004 > [fd40::1]:8080 | [fd41::2]:80 > [fd40::2]:40004 true true",
        "udp 10.40.0.2:40006 > 10.40.0.1:5300 | 10.41.0.2:53 > 10.40.0.2:40006 true false",
        "udp 10.40.0.2:40007 > 10.41.0.2:54 | 10.41.0.2:54 > 10.41.0.1:40007 true false",
        "udp [fd40::2]:40008 > [fd41::2]:55 | [fd41::2]:55 > [fd40::2]:40008 true false",
        "udp [fd40::2]:40009 > [fd40::1]:5300 | [fd41::2]:53 > [fd40::2]:40009 true false",
    ];
    lines.into_iter().map(str::to_owned).collect()
}

fn dump(world: &TestNetwork, limit: usize) -> (Vec<ConntrackEntry>, DumpExtent) {
    world.gateway.run(move || conntrack::dump(limit).expect("root may read conntrack"))
}

fn snapshot(world: &TestNetwork) -> ConntrackSnapshot {
    ConntrackSnapshot::new(
        world.gateway.run(|| NamespaceConntrack::read(ENTRIES_MAX)).expect("root may read conntrack"),
        Vec::new(),
    )
}

fn socket(protocol: Protocol, direction: Direction, local: &str, remote: &str) -> SocketAddresses {
    SocketAddresses { protocol, direction, local: addr(local), remote: addr(remote) }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_dump_has_all_translations_and_flows() {
    let world = TestNetwork::new();
    let _kept = traffic(&world);
    assert_eq!(lines(dump(&world, ENTRIES_MAX).0.iter()), expected());
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_dump_stops_at_its_limit() {
    let world = TestNetwork::new();
    let _kept = traffic(&world);
    for (limit, want) in
        [(0, DumpExtent::Truncated), (7, DumpExtent::Truncated), (8, DumpExtent::Whole), (9, DumpExtent::Whole)]
    {
        let (entries, extent) = dump(&world, limit);
        assert_eq!((extent, entries.len()), (want, limit.min(8)), "limit {limit}");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn closed_connections_do_not_displace_other_entries() {
    let world = TestNetwork::new();
    for port in 41000..41100 {
        world.connect(&world.server, port, "10.40.0.1:8080", "10.41.0.2:80").close();
    }
    let _kept = traffic(&world);
    let (entries, extent) = dump(&world, 40);
    assert_eq!(extent, DumpExtent::Whole);
    assert!(lines(entries.iter()).is_superset(&expected()));
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_query_gives_the_translation_that_the_next_dump_will_have() {
    let world = TestNetwork::new();
    let before = snapshot(&world);
    let _kept = traffic(&world);
    world.connect(&world.server, 40010, "10.40.0.1:8080", "10.41.0.2:80").close();
    let after = snapshot(&world);
    for (protocol, client, named, server, appears) in [
        (Protocol::Tcp, "10.40.0.2:40001", "10.40.0.1:8080", "10.41.0.2:80", "10.40.0.2:40001"),
        (Protocol::Tcp, "10.40.0.2:40002", "10.41.0.2:81", "10.41.0.2:81", "10.41.0.1:40002"),
        (Protocol::Tcp, "10.40.0.2:40003", "10.40.0.1:8090", "10.40.0.2:90", "10.40.0.1:40003"),
        (Protocol::Tcp, "[fd40::2]:40004", "[fd40::1]:8080", "[fd41::2]:80", "[fd40::2]:40004"),
        (Protocol::Udp, "10.40.0.2:40006", "10.40.0.1:5300", "10.41.0.2:53", "10.40.0.2:40006"),
        (Protocol::Udp, "10.40.0.2:40007", "10.41.0.2:54", "10.41.0.2:54", "10.41.0.1:40007"),
        (Protocol::Udp, "[fd40::2]:40009", "[fd40::1]:5300", "[fd41::2]:53", "[fd40::2]:40009"),
        (Protocol::Tcp, "10.40.0.2:40010", "10.40.0.1:8080", "10.41.0.2:80", "10.40.0.2:40010"),
    ] {
        for (socket, [source, destination]) in [
            (socket(protocol, Direction::Outgoing, client, named), [appears, server]),
            (socket(protocol, Direction::Incoming, server, appears), [client, named]),
        ] {
            let want = Some(AddressTranslation { source: addr(source), destination: addr(destination) });
            assert_eq!(
                [before.dumped(socket), before.ask(socket), after.dumped(socket)],
                [None, want, want],
                "{socket:?}"
            );
        }
    }
    // An untranslated connection, an unknown one, and the wrong end of a translated one.
    for (direction, local, remote) in [
        (Direction::Outgoing, "[fd40::2]:40005", "[fd41::2]:82"),
        (Direction::Outgoing, "10.40.0.2:40099", "10.40.0.1:8080"),
        (Direction::Incoming, "10.40.0.2:40001", "10.40.0.1:8080"),
    ] {
        assert_eq!(before.ask(socket(Protocol::Tcp, direction, local, remote)), None, "{local}");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_query_searches_the_zones_in_which_the_last_dump_had_translations() {
    let world = TestNetwork::new();
    world
        .gateway
        .run(|| nft("table ip zones { chain early { type filter hook prerouting priority raw; ct zone set 7; }; }"));
    let _earlier = world.connect(&world.server, 40001, "10.40.0.1:8080", "10.41.0.2:80");
    let snapshot = snapshot(&world);
    let _later = world.connect(&world.server, 40002, "10.41.0.2:81", "10.41.0.2:81");
    let found = snapshot.ask(socket(Protocol::Tcp, Direction::Outgoing, "10.40.0.2:40002", "10.41.0.2:81"));
    assert_eq!(found.map(|translation| translation.source), Some(addr("10.41.0.1:40002")));
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_balancer_is_asked_about_the_addresses_of_its_networks() {
    let world = TestNetwork::new();
    let balancer =
        world.gateway.run(|| NamespaceConntrack::read_balancer(ENTRIES_MAX)).expect("root may read conntrack");
    let host = world.client.run(|| NamespaceConntrack::read(ENTRIES_MAX)).expect("root may read conntrack");
    let snapshot = ConntrackSnapshot::new(host, vec![balancer]);
    let _kept = world.connect(&world.server, 40001, "10.40.0.1:8080", "10.41.0.2:80");
    let found = snapshot.ask(socket(Protocol::Tcp, Direction::Outgoing, "10.40.0.2:40001", "10.40.0.1:8080"));
    assert_eq!(found.map(|translation| translation.destination), Some(addr("10.41.0.2:80")));
}
