use std::collections::BTreeSet;
use std::time::Duration;

use proptest::prelude::*;

use super::*;

fn tuple(protocol: Protocol, source: &str, destination: &str) -> ConntrackTuple {
    ConntrackTuple { protocol, source: source.parse().unwrap(), destination: destination.parse().unwrap() }
}

fn entry(original: ConntrackTuple, reply: ConntrackTuple) -> ConntrackEntry {
    ConntrackEntry { original, reply, zone: 0, replied: true, assured: true, closed: false, bytes: None }
}

/// A connection to a published port.
fn published(protocol: Protocol) -> ConntrackEntry {
    entry(tuple(protocol, "10.40.0.2:40001", "10.40.0.1:8080"), tuple(protocol, "10.41.0.2:80", "10.40.0.2:40001"))
}

/// A connection without translation.
fn plain(protocol: Protocol, port: u16) -> ConntrackEntry {
    let mut there = tuple(protocol, "10.40.0.2:0", "10.41.0.2:53");
    there.source.set_port(port);
    entry(there, there.mirrored())
}

fn table(changes: &[ConntrackChange], now: Instant) -> ConntrackTable {
    let mut table = ConntrackTable::default();
    for change in changes {
        table.apply(*change, now);
    }
    table
}

#[test]
fn both_ends_find_the_real_address_of_the_other_end() {
    let cases = [
        // columns: original tuple (addresses of the client's socket), reply tuple (addresses of the server's socket)
        (("10.40.0.2:40001", "10.40.0.1:8080"), ("10.41.0.2:80", "10.40.0.2:40001")), // DNAT
        (("10.40.0.2:40002", "10.41.0.2:81"), ("10.41.0.2:81", "10.41.0.1:40002")),   // masquerade
        (("10.40.0.2:40003", "10.40.0.1:8090"), ("10.40.0.2:90", "10.40.0.1:61003")), // hairpin
        (("[fd40::2]:40004", "[fd40::1]:8080"), ("[fd41::2]:80", "[fd40::2]:40004")),
        (("10.40.0.2:40005", "10.41.0.9:80"), ("127.0.0.1:15001", "10.40.0.2:40005")), // REDIRECT
    ];
    for protocol in [Protocol::Tcp, Protocol::Udp, Protocol::Sctp] {
        for ((client, named), (server, appears)) in cases {
            let entry = entry(tuple(protocol, client, named), tuple(protocol, server, appears));
            let table = table(&[ConntrackChange::Seen(entry)], Instant::now());
            let [client, named, server, appears] = [client, named, server, appears].map(|text| text.parse().unwrap());
            let there = AddressTranslation { source: appears, destination: server };
            let back = AddressTranslation { source: client, destination: named };
            assert_eq!(table.outgoing(protocol, client, named), Some(there), "{entry:?}");
            assert_eq!(table.incoming(protocol, server, appears), Some(back), "{entry:?}");
            assert_eq!(table.incoming(protocol, client, named), None, "{entry:?}");
            assert_eq!(table.outgoing(protocol, server, appears), None, "{entry:?}");
        }
    }
}

#[test]
fn an_untranslated_entry_has_no_translation() {
    let entry = plain(Protocol::Udp, 40008);
    let table = table(&[ConntrackChange::Seen(entry)], Instant::now());
    assert_eq!(table.len(), 1);
    assert_eq!(table.outgoing(Protocol::Udp, entry.original.source, entry.original.destination), None);
    assert_eq!(table.incoming(Protocol::Udp, entry.reply.source, entry.reply.destination), None);
}

#[test]
fn a_translation_can_be_looked_up_for_30_seconds_after_its_end() {
    let now = Instant::now();
    let entry = published(Protocol::Tcp);
    let mut table = table(&[ConntrackChange::Seen(entry), ConntrackChange::Gone(entry)], now);
    let outgoing =
        |table: &ConntrackTable| table.outgoing(Protocol::Tcp, entry.original.source, entry.original.destination);
    let other = ConntrackChange::Seen(plain(Protocol::Udp, 1)); // any change makes the table remove expired entries
    for (later, want) in [(0, true), (29, true), (30, false)] {
        table.apply(other, now + Duration::from_secs(later));
        assert_eq!(outgoing(&table).is_some(), want, "{later} s later");
        assert_eq!(table.len(), 1, "only the other entry is current");
    }
}

#[test]
fn current_entries_come_before_lingering_ones() {
    let now = Instant::now();
    let old = published(Protocol::Tcp);
    let mut new = old;
    new.reply.source = "10.41.0.3:80".parse().unwrap(); // the service has moved
    let outgoing =
        |table: &ConntrackTable| table.outgoing(Protocol::Tcp, old.original.source, old.original.destination);
    let cases = [
        vec![ConntrackChange::Seen(old), ConntrackChange::Gone(old), ConntrackChange::Seen(new)],
        vec![ConntrackChange::Seen(old), ConntrackChange::Seen(new)], // `Gone` was lost
        vec![ConntrackChange::Seen(old), ConntrackChange::Seen(new), ConntrackChange::Gone(old)], // `Gone` is late
    ];
    for changes in cases {
        let table = table(&changes, now);
        assert_eq!(outgoing(&table).unwrap().destination, new.reply.source, "{changes:?}");
        assert_eq!(table.len(), 1, "{changes:?}");
        assert!(table.incoming(Protocol::Tcp, old.reply.source, old.reply.destination).is_some(), "old one lingers");
    }
}

#[test]
fn equal_addresses_in_two_zones_are_two_entries() {
    let now = Instant::now();
    let translated = published(Protocol::Udp);
    let passing = ConntrackEntry { zone: 5, reply: translated.original.mirrored(), ..translated };
    for changes in [[translated, passing], [passing, translated]] {
        let mut table = table(&changes.map(ConntrackChange::Seen), now);
        assert_eq!(table.len(), 2);
        table.apply(ConntrackChange::Gone(passing), now);
        assert_eq!(table.entries().collect::<Vec<_>>(), [&translated]);
        let tuple = translated.original;
        assert!(table.outgoing(tuple.protocol, tuple.source, tuple.destination).is_some());
    }
}

#[test]
fn tcp_without_translation_is_not_kept() {
    let cases = [
        (plain(Protocol::Tcp, 2), false),
        (plain(Protocol::Udp, 2), true),
        (plain(Protocol::Sctp, 2), true),
        (published(Protocol::Tcp), true),
        (ConntrackEntry { replied: false, assured: false, ..published(Protocol::Tcp) }, true),
    ];
    for (entry, want) in cases {
        let now = Instant::now();
        let mut table = table(&[ConntrackChange::Seen(entry)], now);
        assert_eq!(table.len(), usize::from(want), "{entry:?}");
        table.apply(ConntrackChange::Gone(entry), now);
        assert!(table.is_empty(), "{entry:?}");
    }
}

#[test]
fn byte_counts_are_kept_if_an_event_has_none() {
    let counted = ConntrackEntry { bytes: Some([1, 2]), ..plain(Protocol::Udp, 1) };
    let mut table = ConntrackTable::default();
    table.resync(&[counted], DumpExtent::Whole, Instant::now());
    table.apply(ConntrackChange::Seen(ConntrackEntry { bytes: None, ..counted }), Instant::now());
    assert_eq!(table.entries().next(), Some(&counted));
}

#[test]
fn a_complete_dump_removes_missing_entries_and_a_truncated_one_does_not() {
    let now = Instant::now();
    let [stays, goes, comes] = [1, 2, 3].map(|port| plain(Protocol::Udp, port));
    for (extent, want) in
        [(DumpExtent::Whole, vec![&stays, &comes]), (DumpExtent::Truncated, vec![&stays, &goes, &comes])]
    {
        let mut table = table(&[ConntrackChange::Seen(stays), ConntrackChange::Seen(goes)], now);
        table.resync(&[stays, comes, comes], extent, now);
        assert_eq!(table.entries().collect::<Vec<_>>(), want);
    }
}

/// The connection of the `n`th client to a published port.
fn nth(protocol: Protocol, n: usize) -> ConntrackEntry {
    let mut entry = published(protocol);
    entry.original.source = SocketAddr::from(([10, 9, 0, (n >> 16) as u8], n as u16));
    entry.reply.destination = entry.original.source;
    entry
}

#[test]
fn a_full_table_drops_entries_in_the_documented_order() {
    let now = Instant::now();
    let tcp = |n| nth(Protocol::Tcp, n);
    let [udp, later_udp, gone] = [(Protocol::Udp, 1), (Protocol::Udp, 2), (Protocol::Tcp, 3)].map(|(p, n)| nth(p, n));
    let [open, closed] = [false, true].map(|closed| ConntrackEntry { closed, ..tcp(4) });
    let mut table = table(&[ConntrackChange::Seen(tcp(0))], now);
    for change in [
        ConntrackChange::Seen(udp),
        ConntrackChange::Seen(open),
        ConntrackChange::Seen(gone),
        ConntrackChange::Gone(gone),
    ] {
        table.apply(change, now);
    }
    for n in 5..ENTRIES_MAX {
        table.apply(ConntrackChange::Seen(tcp(n)), now);
    }
    table.apply(ConntrackChange::Seen(later_udp), now);
    table.apply(ConntrackChange::Seen(closed), now);
    let is_known = |table: &ConntrackTable, entry: &ConntrackEntry| {
        table.outgoing(entry.original.protocol, entry.original.source, entry.original.destination).is_some()
    };
    // The entries in the order in which they are dropped, with the number of current entries dropped by then.
    let in_turn = [(gone, 0), (closed, 1), (udp, 2), (later_udp, 3), (tcp(0), 4), (tcp(5), 5)];
    for (turn, (_, forgotten)) in in_turn.iter().enumerate() {
        table.apply(ConntrackChange::Seen(tcp(ENTRIES_MAX + turn)), now);
        let known = in_turn.map(|(entry, _)| is_known(&table, &entry));
        assert_eq!(known, std::array::from_fn(|other| other > turn), "turn {turn}");
        assert_eq!((table.forgotten(), is_known(&table, &tcp(6))), (*forgotten, true), "turn {turn}");
    }
    assert_eq!(table.len(), ENTRIES_MAX);
}

#[test]
fn lingering_entries_count_towards_the_limit() {
    let now = Instant::now();
    let mut table = ConntrackTable::default();
    for n in 0..ENTRIES_MAX + 100 {
        let entry = nth(Protocol::Tcp, n);
        table.apply(ConntrackChange::Seen(entry), now);
        table.apply(ConntrackChange::Gone(entry), now);
    }
    assert!(table.is_empty());
    assert_eq!((table.flows.held(), table.forgotten()), (ENTRIES_MAX, 0));
}

fn any_change() -> impl Strategy<Value = ConntrackChange> {
    (any_entry(), any::<bool>())
        .prop_map(|(entry, gone)| if gone { ConntrackChange::Gone(entry) } else { ConntrackChange::Seen(entry) })
}

/// Entries with few different addresses, so that many entries have the same addresses.
fn any_entry() -> impl Strategy<Value = ConntrackEntry> {
    let protocol = prop_oneof![Just(Protocol::Tcp), Just(Protocol::Udp)];
    (protocol, 0..4_u16, 0..3_u8, 0..2_u16, any::<[bool; 3]>()).prop_map(|(protocol, port, server, zone, flags)| {
        let mut entry = plain(protocol, port);
        if server > 0 {
            entry.reply.source = SocketAddr::from(([10, 42, 0, server], 80));
        }
        let [replied, assured, closed] = flags;
        ConntrackEntry { zone, replied, assured, closed, ..entry }
    })
}

fn lines(entries: impl Iterator<Item = ConntrackEntry>) -> BTreeSet<String> {
    entries.map(|entry| format!("{entry:?}")).collect()
}

proptest! {
    #[test]
    fn a_dump_corrects_the_table_after_any_changes(
        changes in prop::collection::vec(any_change(), 0..60),
        dump in prop::collection::vec(any_entry(), 0..12),
    ) {
        let now = Instant::now();
        let mut dump = dump;
        let mut keys = BTreeSet::new();
        dump.retain(|entry| entry.is_of_interest() && keys.insert((entry.original, entry.zone)));
        let mut from_events = table(&changes, now);
        from_events.resync(&dump, DumpExtent::Whole, now);
        prop_assert_eq!(lines(from_events.entries().copied()), lines(dump.iter().copied()));
        for entry in dump.iter().filter(|entry| entry.is_translated()) {
            let ConntrackTuple { protocol, source, destination } = entry.original;
            let found = from_events.outgoing(protocol, source, destination);
            let ends = |other: &&ConntrackEntry| other.original == entry.original && other.is_translated();
            prop_assert!(dump.iter().filter(ends).any(|other| Some(other.reply.source) == found.map(|to| to.destination)));
        }
        let much_later = now + LINGER;
        from_events.resync(&[], DumpExtent::Whole, much_later);
        from_events.resync(&[], DumpExtent::Whole, much_later + LINGER);
        prop_assert!(from_events.is_empty());
        for entry in &dump {
            let ConntrackTuple { protocol, source, destination } = entry.original;
            prop_assert_eq!(from_events.outgoing(protocol, source, destination), None);
        }
    }
}
