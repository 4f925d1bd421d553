//! Conntrack of this machine's kernel, in network namespaces that the tests create.

mod follower;
pub(crate) mod world;

use std::collections::BTreeSet;
use std::time::Instant;

use connections::conntrack;
use connections::conntrack::{
    ConntrackEntry, ConntrackEventFilter, ConntrackListener, ConntrackListenerOptions, ConntrackTable, ENTRIES_MAX,
};
use connections::netlink::DumpExtent;
use flows::AddressTranslation;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use testwait::WAIT_MAX;
use topology::model::fact::Protocol;
use world::{Connection, TestNetwork, UdpPair, addr};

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

fn dump(world: &TestNetwork) -> Vec<ConntrackEntry> {
    world.gateway.run(move || {
        let mut entries = Vec::new();
        let extent = conntrack::dump(ENTRIES_MAX, &mut entries);
        assert_eq!(extent, Ok(DumpExtent::Whole));
        entries
    })
}

fn dumped(world: &TestNetwork) -> ConntrackTable {
    let mut table = ConntrackTable::default();
    table.resync(&dump(world), DumpExtent::Whole, Instant::now());
    table
}

fn options() -> ConntrackListenerOptions {
    ConntrackListenerOptions::new(ConntrackEventFilter { has_ipvs: false })
}

fn listen(world: &TestNetwork, options: ConntrackListenerOptions) -> ConntrackListener {
    world.gateway.run(move || ConntrackListener::open(options).expect("root may listen"))
}

/// Reads events into the table until `is_enough` returns true.
fn follow(
    listener: &mut ConntrackListener,
    table: &mut ConntrackTable,
    mut is_enough: impl FnMut(&ConntrackTable) -> bool,
) {
    let start = Instant::now();
    let mut changes = Vec::new();
    loop {
        let received = listener.receive(&mut changes).expect("a supported kernel");
        assert!(!received.lost);
        for change in changes.drain(..) {
            table.apply(change, Instant::now());
        }
        if is_enough(table) {
            return;
        }
        assert!(start.elapsed() < WAIT_MAX, "{:?}", lines(table.entries()));
        let timeout = Timespec::try_from(WAIT_MAX).expect("a valid time");
        let _ = poll(&mut [PollFd::new(&*listener, PollFlags::IN)], Some(&timeout));
    }
}

/// Deletes all conntrack entries.
fn flush(world: &TestNetwork) {
    world.gateway.run(|| {
        let netlink = netlink_sys::Socket::new(netlink_sys::protocols::NETLINK_NETFILTER).expect("a socket");
        let delete_entry = 0x102_u16;
        let request_and_acknowledge = 5_u16;
        let words = [20_u32.to_ne_bytes(), [0; 4], 1_u32.to_ne_bytes(), [0; 4], [0; 4]];
        let mut message = words.concat();
        message[4..6].copy_from_slice(&delete_entry.to_ne_bytes());
        message[6..8].copy_from_slice(&request_and_acknowledge.to_ne_bytes());
        netlink.send_to(&message, &netlink_sys::SocketAddr::new(0, 0), 0).expect("the kernel reads it");
        let (response, _) = netlink.recv_from_full().expect("a response");
        assert_eq!(response[16..20], [0; 4], "the kernel's response to the deletion");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_dump_has_all_translations_and_flows() {
    let world = TestNetwork::new();
    let _kept = traffic(&world);
    assert_eq!(lines(dump(&world).iter()), expected());
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_dump_stops_at_its_limit() {
    let world = TestNetwork::new();
    let _kept = traffic(&world);
    for (limit, want) in
        [(0, DumpExtent::Truncated), (7, DumpExtent::Truncated), (8, DumpExtent::Whole), (9, DumpExtent::Whole)]
    {
        let (extent, length) = world.gateway.run(move || {
            let mut entries = Vec::new();
            (conntrack::dump(limit, &mut entries), entries.len())
        });
        assert_eq!((extent, length), (Ok(want), limit.min(8)), "limit {limit}");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn events_and_dump_give_the_same_translations() {
    let world = TestNetwork::new();
    let mut listener = listen(&world, options());
    let _kept = traffic(&world);
    let dumped = dumped(&world);
    let mut table = ConntrackTable::default();
    // For translated TCP, events arrive only when an entry is new or removed, so the table from events does not know whether
    // a connection was served. Therefore this test compares the translations and not the flags.
    follow(&mut listener, &mut table, |table| table.len() == dumped.len());
    for (protocol, client, named, server, appears) in [
        (Protocol::Tcp, "10.40.0.2:40001", "10.40.0.1:8080", "10.41.0.2:80", "10.40.0.2:40001"),
        (Protocol::Tcp, "10.40.0.2:40002", "10.41.0.2:81", "10.41.0.2:81", "10.41.0.1:40002"),
        (Protocol::Tcp, "10.40.0.2:40003", "10.40.0.1:8090", "10.40.0.2:90", "10.40.0.1:40003"),
        (Protocol::Tcp, "[fd40::2]:40004", "[fd40::1]:8080", "[fd41::2]:80", "[fd40::2]:40004"),
        (Protocol::Udp, "10.40.0.2:40006", "10.40.0.1:5300", "10.41.0.2:53", "10.40.0.2:40006"),
        (Protocol::Udp, "10.40.0.2:40007", "10.41.0.2:54", "10.41.0.2:54", "10.41.0.1:40007"),
        (Protocol::Udp, "[fd40::2]:40009", "[fd40::1]:5300", "[fd41::2]:53", "[fd40::2]:40009"),
    ] {
        let [client, named, server, appears] = [client, named, server, appears].map(addr);
        for table in [&table, &dumped] {
            let there = AddressTranslation { source: appears, destination: server };
            let back = AddressTranslation { source: client, destination: named };
            assert_eq!(table.outgoing(protocol, client, named), Some(there));
            assert_eq!(table.incoming(protocol, server, appears), Some(back));
        }
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_destroyed_entry_is_removed_but_its_translation_stays() {
    let world = TestNetwork::new();
    let mut listener = listen(&world, options());
    let _kept = traffic(&world);
    world.connect(&world.server, 40010, "10.40.0.1:8080", "10.41.0.2:80").close();
    let mut table = ConntrackTable::default();
    follow(&mut listener, &mut table, |table| table.len() == 9);
    flush(&world);
    follow(&mut listener, &mut table, ConntrackTable::is_empty);
    for client in ["10.40.0.2:40001", "10.40.0.2:40010"] {
        assert!(table.outgoing(Protocol::Tcp, addr(client), addr("10.40.0.1:8080")).is_some(), "{client}");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_queue_overflow_is_reported_and_a_dump_corrects_the_table() {
    const FLOWS: u16 = 200; // more events than the listener's buffer can hold
    let world = TestNetwork::new();
    let mut listener = listen(&world, ConntrackListenerOptions { buffer_bytes: 4096, ..options() });
    let UdpPair { there, mut here } = world.ask(20000, "10.41.0.2:53", "10.41.0.2:53");
    let mut kept = vec![there];
    for port in 20001..20000 + FLOWS {
        let there = world.client.run(move || std::net::UdpSocket::bind(("10.40.0.2", port)).expect("the port is free"));
        let pair = UdpPair { there, here };
        pair.exchange(addr("10.41.0.2:53"));
        here = pair.here;
        kept.push(pair.there);
    }
    let mut changes = Vec::new();
    let received = listener.receive(&mut changes).expect("a loss is no error");
    assert!(received.lost && !received.more);
    assert!(changes.len() < usize::from(FLOWS));
    let mut table = ConntrackTable::default();
    for change in changes.drain(..) {
        table.apply(change, Instant::now());
    }
    let want = dump(&world);
    assert_eq!(want.len(), usize::from(FLOWS));
    table.resync(&want, DumpExtent::Whole, Instant::now());
    assert_eq!(lines(table.entries()), lines(want.iter()));
    let _more = world.ask(40007, "10.41.0.2:54", "10.41.0.2:54");
    let received = listener.receive(&mut changes).expect("the listener still works");
    assert!(!received.lost && received.datagrams > 0, "events arrive again");
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn entries_older_than_the_listener_are_removed_by_a_dump() {
    let world = TestNetwork::new();
    let _kept = world.ask(40008, "[fd41::2]:55", "[fd41::2]:55");
    let mut listener = listen(&world, options());
    let mut table = dumped(&world);
    assert_eq!(table.len(), 1);
    flush(&world);
    // The kernel may or may not send an event for the deleted entry. This depends on the kernel's settings and on other
    // listeners.
    let mut changes = Vec::new();
    listener.receive(&mut changes).expect("a supported kernel");
    for change in changes {
        table.apply(change, Instant::now());
    }
    table.resync(&dump(&world), DumpExtent::Whole, Instant::now());
    assert!(table.is_empty());
}
