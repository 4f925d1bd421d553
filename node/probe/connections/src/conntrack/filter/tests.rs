use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;

use super::*;
use crate::conntrack::{ConntrackChange, parse};

const EVENTS: &[u8] = include_bytes!("../../../tests/fixtures/conntrack/events.bin");

/// Applies the filter to the recorded events. Returns the events that pass, by the client's port.
///
/// The kernel runs a filter on any kind of socket. So this function sends the events through two connected Unix sockets, and
/// the receiving one has the filter.
fn events_that_pass(filter: Option<ConntrackEventFilter>) -> BTreeMap<u16, Vec<String>> {
    let (ours, theirs) = UnixDatagram::pair().unwrap();
    ours.set_nonblocking(true).unwrap();
    if let Some(filter) = filter {
        attach(&ours, filter).unwrap();
    }
    let mut passed: BTreeMap<u16, Vec<String>> = BTreeMap::new();
    let mut events = EVENTS;
    while let Some(length) = events.first_chunk() {
        let (event, rest) = events.split_at(u32::from_ne_bytes(*length) as usize);
        events = rest;
        theirs.send(event).unwrap();
        let mut buffer = [0; 1024];
        let Ok(length) = ours.recv(&mut buffer) else { continue };
        assert_eq!(&buffer[..length], event, "the event is complete");
        let mut changes = Vec::new();
        parse(event, &mut changes).unwrap();
        let (port, what) = match changes.first() {
            Some(ConntrackChange::Seen(entry)) if entry.closed => (entry.original.source.port(), "closed"),
            Some(ConntrackChange::Seen(entry)) if entry.assured => (entry.original.source.port(), "established"),
            Some(ConntrackChange::Seen(entry)) if entry.replied => (entry.original.source.port(), "answered"),
            Some(ConntrackChange::Seen(entry)) => (entry.original.source.port(), "new"),
            Some(ConntrackChange::Gone(entry)) => (entry.original.source.port(), "gone"),
            None => (0, "ICMP"),
        };
        passed.entry(port).or_default().push(what.to_owned());
    }
    passed
}

#[test]
fn only_useful_recorded_events_pass() {
    let all = "new answered established gone";
    let cases = [
        // columns: client port (0 for ICMP), recorded events, events that pass the filter
        (0, "ICMP ICMP ICMP", ""),
        (40001, all, "new gone"), // published port
        (40002, all, "new gone"), // masquerade
        (40003, all, all),        // hairpin
        (40004, all, "new gone"), // published port, v6
        (40005, all, ""),         // not translated
        // UDP, translated or not.
        (40006, "new answered gone", "new answered gone"),
        (40007, "new answered gone", "new answered gone"),
        (40008, "new answered gone", "new answered gone"),
        (40009, "new gone", "new gone"),
        // TCP, not translated.
        (40010, all, ""),
        // TCP through a published port: established, then closed in three steps.
        (40011, "new answered established established established closed gone", "new gone"),
    ];
    let without_filter = events_that_pass(None);
    let with_filter = events_that_pass(Some(ConntrackEventFilter { has_ipvs: false }));
    for (port, recorded, useful) in cases {
        let of_port = |events: &BTreeMap<u16, Vec<String>>| events.get(&port).map_or(String::new(), |of| of.join(" "));
        assert_eq!(
            (of_port(&without_filter), of_port(&with_filter)),
            (recorded.to_owned(), useful.to_owned()),
            "{port}"
        );
    }
}

#[test]
fn if_conntrack_tracks_ipvs_the_first_and_last_events_of_all_tcp_connections_pass() {
    let passed = events_that_pass(Some(ConntrackEventFilter { has_ipvs: true }));
    for port in [40001, 40005, 40010, 40011] {
        assert_eq!(passed[&port].join(" "), "new gone", "{port}");
    }
    assert!(!passed.contains_key(&0), "no ICMP");
}

#[test]
fn datagrams_that_are_not_events_pass() {
    let (ours, theirs) = UnixDatagram::pair().unwrap();
    attach(&ours, ConntrackEventFilter { has_ipvs: false }).unwrap();
    for datagram in [vec![0; 20], vec![0xff; 200]] {
        theirs.send(&datagram).unwrap();
        let mut buffer = [0; 1024];
        assert_eq!(ours.recv(&mut buffer).unwrap(), datagram.len());
    }
}
