//! Parses the messages of sock_diag, which describe one socket each.

use flows::TcpInfo;
use netlink_packet_core::{NLMSG_ERROR, NlasIterator, Parseable};
use netlink_packet_sock_diag::constants::{INET_DIAG_INFO, INET_DIAG_SKV6ONLY, TCP_SYN_SENT};
use netlink_packet_sock_diag::inet::InetResponseHeader;
use topology::model::fact::{Protocol, Stall};
use topology::model::metrics::Counters;

use super::handshake::{BYTES_ACKED_AT, SendCounters};
use super::request::{SOCK_DIAG_BY_FAMILY, TCPDIAG_GETSOCK};
use super::{InetSocket, SOCKET_BYTES, SocketState, address, cookie};
use crate::netlink;
use crate::netlink::{DumpProgress, MalformedPayload, NetlinkError};

/// Parses one datagram of a dump of `protocol`, and appends its sockets to `sockets`. Sockets in states that [`SocketState`]
/// does not have are skipped.
///
/// # Errors
/// [`NetlinkError`] if the kernel responds with an error, or if a message is malformed or longer than the datagram. Sockets
/// before the error stay in `sockets`.
pub fn parse(datagram: &[u8], protocol: Protocol, sockets: &mut Vec<InetSocket>) -> Result<DumpProgress, NetlinkError> {
    netlink::parse(datagram, |message_type, payload| match message_type {
        TCPDIAG_GETSOCK | SOCK_DIAG_BY_FAMILY => {
            sockets.extend(socket(payload, protocol)?);
            Ok(())
        }
        _ => Err(MalformedPayload),
    })
}

/// Parses one datagram with responses to look-ups of single TCP connections. Calls `response` once for each response in the
/// datagram, in the kernel's order, with the number of the request and the socket. The socket is `None` if the kernel did
/// not find one.
///
/// # Errors
/// [`NetlinkError::Malformed`]. `response` was then called for the messages before the malformed one.
pub(crate) fn parse_responses(
    datagram: &[u8],
    mut response: impl FnMut(u32, Option<InetSocket>),
) -> Result<(), NetlinkError> {
    for message in netlink::messages(datagram) {
        let (message, malformed) = message?;
        let found = match message.message_type() {
            NLMSG_ERROR => None,
            TCPDIAG_GETSOCK => socket(message.payload(), Protocol::Tcp).map_err(|MalformedPayload| malformed)?,
            _ => return Err(malformed),
        };
        response(message.sequence_number(), found);
    }
    Ok(())
}

fn socket(payload: &[u8], protocol: Protocol) -> Result<Option<InetSocket>, MalformedPayload> {
    let header = InetResponseHeader::parse(payload).map_err(|_| MalformedPayload)?;
    let connecting = (protocol == Protocol::Tcp && header.state == TCP_SYN_SENT).then_some(SocketState::SynSent);
    let Some(mut state) = connecting.or(SocketState::from_kernel(protocol, header.state)) else { return Ok(None) };
    let attributes = SocketAttributes::read(&payload[SOCKET_BYTES..])?;
    if let SocketState::Listen { v6_only } | SocketState::Bound { v6_only } = &mut state {
        *v6_only = attributes.v6_only;
    }
    let id = header.socket_id;
    Ok(Some(InetSocket {
        local: address(id.source_address, id.source_port),
        remote: address(id.destination_address, id.destination_port),
        protocol,
        state,
        inode: header.inode.into(),
        cookie: cookie(id.cookie),
        counters: attributes.counters,
        direction: attributes.sent.and_then(|sent| sent.direction(state, header.send_queue)),
    }))
}

/// The attributes that follow the fixed part of a socket's message. Contains only the attributes that we need.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SocketAttributes {
    v6_only: bool,
    pub(crate) counters: Option<TcpInfo>,
    pub(crate) sent: Option<SendCounters>,
}

impl SocketAttributes {
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, MalformedPayload> {
        let mut read = Self::default();
        for attribute in NlasIterator::new(bytes) {
            let attribute = attribute.map_err(|_| MalformedPayload)?;
            match attribute.kind() {
                INET_DIAG_SKV6ONLY => read.v6_only = attribute.value().first().is_some_and(|flag| *flag != 0),
                INET_DIAG_INFO => {
                    (read.counters, read.sent) = (counters(attribute.value()), SendCounters::read(attribute.value()));
                }
                _ => {}
            }
        }
        Ok(read)
    }
}

/// Offsets in `struct tcp_info`, `linux/tcp.h`. New versions of Linux only add fields at its end.
const RETRANSMITS_AT: usize = 2;
const PROBES_AT: usize = 3;
const BACKOFF_AT: usize = 4;
const RTT_AT: usize = 68;
const TOTAL_RETRANS_AT: usize = 100;
const BYTES_RECEIVED_AT: usize = 128;
const NOTSENT_BYTES_AT: usize = 144;
const DATA_SEGS_OUT_AT: usize = 156;
const DSACK_DUPS_AT: usize = 216;

/// After this number of timeouts in a row, a connection has stalled for at least three seconds.
const TIMEOUTS_MIN: u8 = 4;

/// `None` if `info` is too short to contain the byte counts, which is the case before Linux 4.1.
fn counters(info: &[u8]) -> Option<TcpInfo> {
    let half = |at: usize| info.get(at..)?.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes));
    let whole = |at: usize| info.get(at..)?.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes));
    Some(TcpInfo {
        sent: whole(BYTES_ACKED_AT)?,
        received: whole(BYTES_RECEIVED_AT)?,
        rtt_micros: half(RTT_AT)?,
        counters: Counters { retransmits: half(TOTAL_RETRANS_AT)? },
        segments: half(DATA_SEGS_OUT_AT).unwrap_or(0),
        duplicates: half(DSACK_DUPS_AT).unwrap_or(0) as u16,
        stall: stall(info[RETRANSMITS_AT].max(info[PROBES_AT]), info[BACKOFF_AT], half(NOTSENT_BYTES_AT).unwrap_or(0)),
    })
}

/// The timer backs off while the other end acknowledges nothing, and also while it responds to each probe with a window of zero.
fn stall(unanswered: u8, backoff: u8, unsent_bytes: u32) -> Option<Stall> {
    match (unanswered, backoff) {
        (TIMEOUTS_MIN.., _) => Some(Stall::Unacknowledged),
        (0, TIMEOUTS_MIN..) if unsent_bytes > 0 => Some(Stall::Unread),
        _ => None,
    }
}
