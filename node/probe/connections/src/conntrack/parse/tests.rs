use super::*;
use crate::netlink::tests::message;

const DUMP: &[u8] = include_bytes!("../../../tests/fixtures/conntrack/dump.bin");
const REFUSED: &[u8] = include_bytes!("../../../tests/fixtures/conntrack/refused.bin");

fn parsed(datagrams: &[u8]) -> Result<(Vec<ConntrackEntry>, DumpProgress), NetlinkError> {
    let mut entries = Vec::new();
    parse(datagrams, &mut entries).map(|progress| (entries, progress))
}

/// Formats an entry as `protocol original | reply flags`. The flags are replied, assured and closed.
fn line(entry: &ConntrackEntry) -> String {
    let arrow = |tuple: &ConntrackTuple| format!("{} > {}", tuple.source, tuple.destination);
    let flag = |is_set, letter| if is_set { letter } else { '-' };
    let flags: String =
        [flag(entry.replied, 'r'), flag(entry.assured, 'a'), flag(entry.closed, 'c')].into_iter().collect();
    let protocol = entry.original.protocol.as_str();
    format!("{protocol} {} | {} {flags}", arrow(&entry.original), arrow(&entry.reply))
}

#[test]
fn a_recorded_dump_is_parsed() {
    let (entries, progress) = parsed(DUMP).unwrap();
    assert_eq!(progress, DumpProgress { done: true, incomplete: false });
    let mut lines: Vec<String> = entries.iter().map(line).collect();
    lines.sort();
    let want = [
        "tcp 10.40.0.2:40001 > 10.40.0.1:8080 | 10.41.0.2:80 > 10.40.0.2:40001 ra-", // published port
        "tcp 10.40.0.2:40002 > 10.41.0.2:81 | 10.41.0.2:81 > 10.41.0.1:40002 ra-",   // masquerade
        "tcp 10.40.0.2:40003 > 10.40.0.1:8090 | 10.40.0.2:90 > 10.40.0.1:40003 ra-", // hairpin
        "tcp 10.40.0.2:40010 > 10.41.0.2:80 | 10.41.0.2:80 > 10.40.0.2:40010 ra-",
        "tcp 10.40.0.2:40011 > 10.40.0.1:8080 | 10.41.0.2:80 > 10.40.0.2:40011 rac",
        "tcp [fd40::2]:40004 > [fd40::1]:8080 | [fd41::2]:80 > [fd40::2]:40004 ra-",
        "tcp [fd40::2]:40005 > [fd41::2]:80 | [fd41::2]:80 > [fd40::2]:40005 ra-",
        "udp 10.40.0.2:40006 > 10.40.0.1:5300 | 10.41.0.2:53 > 10.40.0.2:40006 r--",
        "udp 10.40.0.2:40007 > 10.41.0.2:54 | 10.41.0.2:54 > 10.41.0.1:40007 r--",
        "udp 10.40.0.2:40009 > 10.41.0.2:55 | 10.41.0.2:55 > 10.40.0.2:40009 ---", // no response
        "udp [fd40::2]:40008 > [fd41::2]:53 | [fd41::2]:53 > [fd40::2]:40008 r--",
    ];
    assert_eq!(lines, want); // ICMP entries are skipped
}

#[test]
fn a_missing_privilege_is_an_error_of_its_own() {
    assert_eq!(parsed(REFUSED), Err(NetlinkError::Denied));
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    netlink::write_attribute(&mut bytes, kind, value);
    bytes
}

fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | 0x8000, &attributes.concat())
}

#[test]
fn an_entry_without_its_header_or_addresses_is_malformed_and_other_messages_are_ignored() {
    let malformed = |length| Err(NetlinkError::Malformed { at: 0, length });
    let cases = [
        (message(0x103, 0, &[]), Ok(DumpProgress::default())), // statistics
        (message(ENTRY_SEEN, 0, &[0; 3]), malformed(20)),
        (message(ENTRY_SEEN, 0, &[0; 4]), malformed(20)),
    ];
    for (datagram, want) in cases {
        assert_eq!(parsed(&datagram).map(|(_, progress)| progress), want, "{datagram:?}");
    }
}

#[test]
fn some_attributes_of_an_entry_are_optional_and_others_required() {
    let ip = |last: u8| nested(1, &[attribute(1, &[10, 0, 0, 1]), attribute(2, &[10, 0, 0, last])]);
    let ports = |protocol: u8| {
        nested(2, &[attribute(1, &[protocol]), attribute(2, &9_u16.to_be_bytes()), attribute(3, &80_u16.to_be_bytes())])
    };
    let tuple = |kind, protocol| nested(kind, &[ip(2), ports(protocol)]);
    let sctp = [tuple(1, 132), tuple(2, 132)].concat();
    let zone = |zone: u16| attribute(18, &zone.to_be_bytes());
    let zoned = nested(1, &[ip(2), ports(6), attribute(3, &7_u16.to_be_bytes())]);
    let tcp = [tuple(1, 6), tuple(2, 6)].concat();
    let closing = |state: u8| nested(4, &[nested(1, &[attribute(1, &[state])])]);
    let malformed = "malformed".to_owned();
    let cases = [
        (sctp.clone(), "sctp 10.0.0.1:9 > 10.0.0.2:80 | 10.0.0.1:9 > 10.0.0.2:80 --- zone 0".to_owned()),
        ([zone(5), sctp].concat(), "sctp 10.0.0.1:9 > 10.0.0.2:80 | 10.0.0.1:9 > 10.0.0.2:80 --- zone 5".to_owned()),
        (
            [zoned, tuple(2, 6)].concat(),
            "tcp 10.0.0.1:9 > 10.0.0.2:80 | 10.0.0.1:9 > 10.0.0.2:80 --- zone 7".to_owned(),
        ),
        (
            [tcp.clone(), closing(8)].concat(),
            "tcp 10.0.0.1:9 > 10.0.0.2:80 | 10.0.0.1:9 > 10.0.0.2:80 --c zone 0".to_owned(),
        ),
        (
            [tcp.clone(), closing(6)].concat(),
            "tcp 10.0.0.1:9 > 10.0.0.2:80 | 10.0.0.1:9 > 10.0.0.2:80 --- zone 0".to_owned(),
        ),
        ([tuple(1, 47), tuple(2, 47)].concat(), "skipped".to_owned()), // GRE
        ([tuple(1, 6), tuple(2, 47)].concat(), "skipped".to_owned()),
        (tuple(1, 6), malformed.clone()),                                    // no reply
        ([nested(1, &[ports(6)]), tuple(2, 6)].concat(), malformed.clone()), // no addresses
        ([nested(1, &[ip(2)]), tuple(2, 6)].concat(), malformed.clone()),    // no ports
        ([nested(1, &[ip(2), nested(2, &[attribute(1, &[6])])]), tuple(2, 6)].concat(), malformed.clone()),
        ([tcp.clone(), attribute(3, &[0; 3])].concat(), malformed.clone()), // a status of three bytes
        ([tcp.clone(), vec![3, 0, 0, 0]].concat(), malformed.clone()),      // shorter than its header
        ([tcp, vec![8, 0, 3, 0]].concat(), malformed.clone()),              // longer than the message
    ];
    for (attributes, want) in cases {
        let payload = [vec![2, 0, 0, 0], attributes].concat();
        let got = match parsed(&message(ENTRY_SEEN, 0, &payload)) {
            Ok((entries, _)) => {
                entries.first().map_or("skipped".to_owned(), |entry| format!("{} zone {}", line(entry), entry.zone))
            }
            Err(_) => malformed.clone(),
        };
        assert_eq!(got, want, "{payload:?}");
    }
}

#[test]
fn truncated_datagrams_give_an_error_or_fewer_entries() {
    for datagrams in [DUMP, REFUSED] {
        let whole = parsed(datagrams).map_or(Vec::new(), |(entries, _)| entries);
        for end in 0..datagrams.len() {
            let mut part = Vec::new();
            let progress = parse(&datagrams[..end], &mut part);
            assert!(whole.starts_with(&part), "cut at {end}");
            assert_ne!(progress.map(|progress| progress.done), Ok(true), "cut at {end}");
        }
    }
}

#[test]
fn no_changed_byte_causes_a_panic() {
    for datagrams in [DUMP, REFUSED] {
        for message in messages(datagrams) {
            let mut message = message.to_vec();
            for at in 0..message.len() {
                for mask in [0x01, 0x80, 0xff] {
                    message[at] ^= mask;
                    let mut entries = Vec::new();
                    let _ = parse(&message, &mut entries);
                    assert!(entries.len() <= 1, "byte {at} ^ {mask:#x}");
                    message[at] ^= mask;
                }
            }
        }
    }
}

/// Splits a recording into its messages.
fn messages(mut datagrams: &[u8]) -> Vec<&[u8]> {
    let mut messages = Vec::new();
    while let Some(length) = datagrams.first_chunk() {
        let (message, rest) = datagrams.split_at(u32::from_ne_bytes(*length) as usize);
        messages.push(message);
        datagrams = rest;
    }
    messages
}
