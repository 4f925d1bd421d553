//! Sockets of the network namespace that the calling thread is in, from the kernel's sock_diag(7) interface. [`dump`] lists
//! them, [`parse`] reads the bytes of a dump, and [`destroyed`](crate::destroyed) reports sockets that were closed.
//!
//! TCP sockets are requested with `TCPDIAG_GETSOCK`, the oldest request of the interface. Unlike `SOCK_DIAG_BY_FAMILY`, it
//! returns IPv4 and IPv6 sockets in one dump. The kernel has one table of connections for the whole machine, and each dump
//! walks all of it, including the sockets of other namespaces and empty buckets. For 262,144 buckets without a match, this
//! takes about 1 ms. So one dump for both IPv4 and IPv6 takes half the time of two dumps. Listeners have a small table of
//! their own, and a dump of it takes 20 µs. A single connection can be looked up by its addresses without a walk, which
//! takes 1 µs.

pub mod accept_queues;
pub(crate) mod handshake;
pub(crate) mod message;
mod reader;
pub(crate) mod request;
pub mod unix;

use std::net::{IpAddr, SocketAddr};

use flows::{SocketCookie, TcpInfo};
use netlink_packet_sock_diag::constants::{
    TCP_CLOSE, TCP_CLOSE_WAIT, TCP_CLOSING, TCP_ESTABLISHED, TCP_FIN_WAIT1, TCP_FIN_WAIT2, TCP_LAST_ACK, TCP_LISTEN,
    TCP_TIME_WAIT,
};
use topology::model::fact::{Direction, Protocol};

pub use message::parse;
pub use reader::{confirm_directions, dump, refresh};
pub use request::SocketQuery;

/// Maximum number of sockets of each kind (listeners, TCP connections, UDP and Unix sockets) that are read per namespace. Above this
/// number, the scan reports [`Truncated`](crate::netns::NetnsProblem::Truncated).
pub const NETNS_SOCKETS_MAX: usize = 100_000;

/// One end of a connection, or a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InetSocket {
    /// Own address. A v4-mapped v6 address is converted to v4. The scope ID of an IPv6 link-local address is left out.
    pub local: SocketAddr,
    /// Address of the other end. For a listener it is unspecified, with port 0.
    pub remote: SocketAddr,
    /// TCP or UDP.
    pub protocol: Protocol,
    /// State of the connection.
    pub state: SocketState,
    /// Inode, as in `/proc/PID/fd`. 0 if no process holds the socket: in `TIME_WAIT`, after its process closed it, and
    /// before a process accepted it.
    pub inode: u64,
    /// Identifies the socket for as long as the machine runs. `None` if the source does not deliver it.
    pub cookie: Option<SocketCookie>,
    /// Traffic and round trip time so far. `None` for UDP, for `TIME_WAIT`, and if the source does not deliver them.
    pub counters: Option<TcpInfo>,
    /// Outgoing if this end opened the connection. `None` if there are no counters, or if they do not show the direction.
    pub direction: Option<Direction>,
}

/// State of a socket. The states of TCP are those of RFC 9293 §3.3.2. A UDP socket is either `Established` or `Bound`. A
/// socket in the handshake is no connection, because otherwise the map would show an edge to an address that never responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SocketState {
    /// A client waits for the response to its SYN. Only sock_diag delivers this state.
    SynSent,
    /// Open. For UDP: connected to one remote address.
    Established,
    /// Closed here. The other end has not acknowledged it yet.
    FinWait1,
    /// Closed here and acknowledged. The other end has not closed yet.
    FinWait2,
    /// Closed by both ends, here first. The kernel keeps the socket for a minute, so this is often the only state in which a
    /// scan finds a short connection.
    TimeWait,
    /// Closed by the other end.
    CloseWait,
    /// Closed by the other end, then here.
    LastAck,
    /// Closed by both ends at the same time.
    Closing,
    /// Waits for connections.
    Listen {
        /// Whether a socket on a v6 address refuses v4 connections (`IPV6_V6ONLY`, ipv6(7)). False if the source does not
        /// deliver it.
        v6_only: bool,
    },
    /// A UDP socket without a fixed remote address. It belongs to a server, or to a client that names the destination of
    /// each datagram. The port usually shows whether it is a server or a client, because the kernel gives clients a port
    /// from the ephemeral range.
    Bound {
        /// As in `Listen`.
        v6_only: bool,
    },
}

impl SocketState {
    /// Converts the kernel's number of a state. `None` for TCP sockets that are closed or still in the handshake, and for
    /// unknown numbers.
    pub(super) fn from_kernel(protocol: Protocol, number: u8) -> Option<Self> {
        if protocol == Protocol::Udp {
            return match number {
                TCP_ESTABLISHED => Some(Self::Established),
                TCP_CLOSE => Some(Self::Bound { v6_only: false }),
                _ => None,
            };
        }
        Some(match number {
            TCP_ESTABLISHED => Self::Established,
            TCP_FIN_WAIT1 => Self::FinWait1,
            TCP_FIN_WAIT2 => Self::FinWait2,
            TCP_TIME_WAIT => Self::TimeWait,
            TCP_CLOSE_WAIT => Self::CloseWait,
            TCP_LAST_ACK => Self::LastAck,
            TCP_CLOSING => Self::Closing,
            TCP_LISTEN => Self::Listen { v6_only: false },
            _ => return None,
        })
    }

    /// Whether this end is still open. The kernel's counter `CurrEstab` counts these connections.
    #[must_use]
    pub fn is_established(self) -> bool {
        matches!(self, Self::Established | Self::CloseWait)
    }
}

impl InetSocket {
    /// Whether data can still arrive, or sent data is not yet acknowledged. As long as this is true, the kernel keeps the
    /// connection and does not report its end. In the state `FinWait2`, this is true only while a process holds the socket.
    /// Without a process, the kernel keeps the connection only for a while, as in the state `TimeWait`.
    #[must_use]
    pub fn is_open(&self) -> bool {
        match self.state {
            SocketState::Established
            | SocketState::CloseWait
            | SocketState::FinWait1
            | SocketState::Closing
            | SocketState::LastAck => true,
            SocketState::FinWait2 => self.inode != 0,
            SocketState::SynSent | SocketState::TimeWait | SocketState::Listen { .. } | SocketState::Bound { .. } => {
                false
            }
        }
    }
}

/// Reads `idiag_cookie` of `struct inet_diag_sockid`: the lower half first, each half in native byte order.
pub(super) fn cookie(bytes: [u8; 8]) -> Option<SocketCookie> {
    let [low, high] = [0, 4].map(|at| u32::from_ne_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]));
    SocketCookie::new(u64::from(high) << 32 | u64::from(low))
}

/// The address in its usual form: v4 instead of v4-mapped v6.
pub(super) fn address(ip: IpAddr, port: u16) -> SocketAddr {
    SocketAddr::new(ip.to_canonical(), port)
}

/// Size of `struct inet_diag_msg`, before its attributes.
pub(crate) const SOCKET_BYTES: usize = 72;

#[cfg(test)]
mod tests;
