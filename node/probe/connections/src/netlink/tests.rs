use libc::NETLINK_SOCK_DIAG;
use netlink_packet_core::{NLM_F_ACK, NLM_F_REQUEST};

use super::*;

/// Builds a netlink message.
pub(crate) fn message(message_type: u16, flags: u16, payload: &[u8]) -> Vec<u8> {
    let mut bytes = [&[0; HEADER_BYTES], payload].concat();
    write_header(&mut bytes, message_type, flags, 0);
    bytes.resize(bytes.len().next_multiple_of(NLMSG_ALIGNTO.into()), 0);
    bytes
}

#[test]
fn messages_that_all_protocols_share_are_parsed() {
    const ITEM: u16 = 0x20;
    let code = |code: i32| code.to_ne_bytes();
    let more = DumpProgress::default();
    let done = DumpProgress { done: true, incomplete: false };
    let malformed = |at, length| Err(NetlinkError::Malformed { at, length });
    let cases = [
        // columns: datagram, expected result, expected number of items
        (vec![], Ok(more), 0),
        (message(NLMSG_DONE, 0, &code(0)), Ok(done), 0),
        (message(NLMSG_DONE, 0, &[]), Ok(done), 0),
        (message(NLMSG_DONE, 0, &code(-1)), Err(NetlinkError::Denied), 0),
        (message(NLMSG_DONE, 0, &code(1)), malformed(0, 20), 0),
        (message(NLMSG_DONE, 0, &code(i32::MIN)), malformed(0, 20), 0),
        (message(NLMSG_DONE, NLM_F_DUMP_INTR, &code(0)), Ok(DumpProgress { done: true, incomplete: true }), 0),
        (message(NLMSG_ERROR, 0, &code(0)), Ok(done), 0),
        (message(NLMSG_ERROR, 0, &code(-22)), Err(NetlinkError::Refused(Errno::INVAL)), 0),
        (message(NLMSG_NOOP, 0, &[]), Ok(more), 0),
        (message(NLMSG_OVERRUN, 0, &[]), Ok(DumpProgress { done: false, incomplete: true }), 0),
        ([message(ITEM, 0, &[7]), message(ITEM, 0, &[7])].concat(), Ok(more), 2), // with padding
        ([message(ITEM, 0, &[7]), message(ITEM, 0, &[])].concat(), malformed(20, 36), 1),
        ([message(ITEM, 0, &[7]), vec![16, 0]].concat(), malformed(20, 22), 1),
        ([message(NLMSG_DONE, 0, &[]), vec![16, 0]].concat(), Ok(done), 0), // data after the end is ignored
    ];
    for (datagram, want, items_want) in cases {
        let mut items = 0;
        let progress = parse(&datagram, |message_type, payload| {
            if (message_type, payload) != (ITEM, &[7]) {
                return Err(MalformedPayload);
            }
            items += 1;
            Ok(())
        });
        assert_eq!((progress, items), (want, items_want), "{datagram:?}");
    }
}

#[test]
fn an_incomplete_dump_is_repeated_three_times_at_most() {
    // The kernel acknowledges this message, so each attempt receives one datagram.
    let request = message(NLMSG_NOOP, NLM_F_REQUEST | NLM_F_ACK, &[]);
    let cases = [
        // columns: number of incomplete attempts, expected result, expected items after the dump
        (0, Ok(DumpExtent::Whole), vec![0, 1]),
        (2, Ok(DumpExtent::Whole), vec![0, 3]),
        (3, Err(NetlinkError::Incomplete), vec![0]),
    ];
    for (incomplete, want, items_want) in cases {
        let mut items = vec![0];
        let mut attempts = 0;
        let extent = dump(NETLINK_SOCK_DIAG, std::slice::from_ref(&request), 1, &mut items, |_, items| {
            attempts += 1;
            items.push(attempts);
            Ok(DumpProgress { done: true, incomplete: attempts <= incomplete })
        });
        assert_eq!((extent, items), (want, items_want), "{incomplete} incomplete attempts");
    }
}
