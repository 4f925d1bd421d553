//! Builds the requests to sock_diag: dumps, and look-ups of single connections.

use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST};
use netlink_packet_sock_diag::constants::{
    AF_INET, AF_INET6, INET_DIAG_INFO, IPPROTO_UDP, TCP_CLOSE, TCP_CLOSE_WAIT, TCP_CLOSING, TCP_ESTABLISHED,
    TCP_FIN_WAIT1, TCP_FIN_WAIT2, TCP_LAST_ACK, TCP_LISTEN, TCP_SYN_SENT, TCP_TIME_WAIT,
};
use topology::model::fact::Protocol;

use super::InetSocket;
use crate::netlink::{HEADER_BYTES, write_header};

/// `linux/inet_diag.h`: requests TCP sockets, IPv4 and IPv6.
pub(crate) const TCPDIAG_GETSOCK: u16 = 18;
/// `linux/sock_diag.h`: requests the sockets of one protocol, either IPv4 or IPv6. Notifications have this type too.
pub(crate) const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// Size of the header and `struct inet_diag_req`.
const TCP_REQUEST_BYTES: usize = HEADER_BYTES + 60;
/// Size of the header and `struct inet_diag_req_v2`.
const UDP_REQUEST_BYTES: usize = HEADER_BYTES + 56;
/// Offsets of `struct inet_diag_sockid` and its fields in a request for TCP.
const ID_AT: usize = HEADER_BYTES + 4;
const SOURCE_AT: usize = ID_AT + 4;
const DESTINATION_AT: usize = ID_AT + 20;
const COOKIE_AT: usize = ID_AT + 40;

/// Which sockets to list. There are several queries because their costs differ a lot, see [`super`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketQuery {
    /// TCP sockets in the state `LISTEN`.
    Listeners,
    /// TCP sockets in any other state of [`SocketState`](super::SocketState).
    Connections {
        /// Whether to include [`InetSocket::counters`].
        counters: bool,
        /// Whether to include connections in `TIME_WAIT`. On a host with many short connections, nearly all connections are
        /// in this state.
        includes_closed: bool,
    },
    /// UDP sockets, connected or not.
    Datagrams,
}

impl SocketQuery {
    /// The protocol of the sockets.
    #[must_use]
    pub fn protocol(self) -> Protocol {
        match self {
            Self::Listeners | Self::Connections { .. } => Protocol::Tcp,
            Self::Datagrams => Protocol::Udp,
        }
    }

    /// The requests for the dumps that this query needs.
    pub(crate) fn requests(self) -> Vec<Vec<u8>> {
        match self {
            Self::Listeners => vec![dump_tcp(&[TCP_LISTEN], 0)],
            Self::Connections { counters, includes_closed } => {
                let states = if includes_closed { CONNECTED } else { OPEN };
                vec![dump_tcp(&[states, &[TCP_SYN_SENT]].concat(), if counters { WITH_INFO } else { 0 })]
            }
            Self::Datagrams => vec![dump_udp(AF_INET), dump_udp(AF_INET6)],
        }
    }
}

const CONNECTED: &[u8] =
    &[TCP_ESTABLISHED, TCP_FIN_WAIT1, TCP_FIN_WAIT2, TCP_TIME_WAIT, TCP_CLOSE_WAIT, TCP_LAST_ACK, TCP_CLOSING];

/// The states in which [`InetSocket::is_open`] can be true.
const OPEN: &[u8] = &[TCP_ESTABLISHED, TCP_FIN_WAIT1, TCP_FIN_WAIT2, TCP_CLOSE_WAIT, TCP_LAST_ACK, TCP_CLOSING];

/// `idiag_ext`: one bit for each attribute. The lowest bit is attribute 1.
const WITH_INFO: u8 = 1 << (INET_DIAG_INFO - 1);

/// Bit set of the kernel's state numbers.
fn set_of(states: &[u8]) -> u32 {
    states.iter().fold(0, |set, state| set | 1 << state)
}

/// `struct inet_diag_req`, with the states as the only filter.
fn dump_tcp(states: &[u8], attributes: u8) -> Vec<u8> {
    let mut bytes = vec![0; TCP_REQUEST_BYTES];
    write_header(&mut bytes, TCPDIAG_GETSOCK, NLM_F_REQUEST | NLM_F_DUMP, 0);
    bytes[HEADER_BYTES + 3] = attributes;
    bytes[68..72].copy_from_slice(&set_of(states).to_ne_bytes());
    bytes
}

/// `struct inet_diag_req_v2`, for all UDP sockets of `family`, which is IPv4 or IPv6.
fn dump_udp(family: u8) -> Vec<u8> {
    let mut bytes = vec![0; UDP_REQUEST_BYTES];
    write_header(&mut bytes, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, 0);
    bytes[HEADER_BYTES] = family;
    bytes[HEADER_BYTES + 1] = IPPROTO_UDP;
    bytes[HEADER_BYTES + 4..HEADER_BYTES + 8].copy_from_slice(&set_of(&[TCP_ESTABLISHED, TCP_CLOSE]).to_ne_bytes());
    bytes
}

/// Appends to `bytes` a request for one TCP connection and its counters.
///
/// The request names no interface, so a connection that is bound to one is not found. The request also contains no cookie,
/// so the response can be about another socket with the same addresses.
pub(crate) fn look_up(sequence: u32, connection: &InetSocket, bytes: &mut Vec<u8>) {
    let at = bytes.len();
    bytes.resize(at + TCP_REQUEST_BYTES, 0);
    let bytes = &mut bytes[at..];
    write_header(bytes, TCPDIAG_GETSOCK, NLM_F_REQUEST, sequence);
    bytes[HEADER_BYTES] = if connection.local.is_ipv4() { AF_INET } else { AF_INET6 };
    bytes[HEADER_BYTES + 3] = WITH_INFO;
    bytes[ID_AT..ID_AT + 2].copy_from_slice(&connection.local.port().to_be_bytes());
    bytes[ID_AT + 2..ID_AT + 4].copy_from_slice(&connection.remote.port().to_be_bytes());
    put(&mut bytes[SOURCE_AT..], connection.local);
    put(&mut bytes[DESTINATION_AT..], connection.remote);
    bytes[COOKIE_AT..COOKIE_AT + 8].fill(u8::MAX); // `INET_DIAG_NOCOOKIE`
}

fn put(bytes: &mut [u8], address: SocketAddr) {
    match address.ip() {
        IpAddr::V4(v4) => bytes[..4].copy_from_slice(&v4.octets()),
        IpAddr::V6(v6) => bytes[..16].copy_from_slice(&v6.octets()),
    }
}
