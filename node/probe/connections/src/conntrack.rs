//! Reads the kernel's connection tracking (conntrack). Conntrack knows what sockets do not show: address translation in both
//! directions, and flows without a connected socket (UDP, SCTP).
//!
//! ```text
//! a new connection ─▶ query ─────────▶ real addresses of both ends
//! every 8 seconds ──▶ dump ──▶ table ─▶ flows without a socket
//! ```
//!
//! We do not subscribe to events. The kernel builds about seven for each connection while it handles the packets, so the applications
//! would pay for them.
//!
//! Conntrack works per network namespace, and only in namespaces where a firewall rule needs it. The [source](spawn) reads only the
//! entries of the host's namespace, and those of Swarm's load balancers. So it does not know the translations by a container's own
//! firewall rules, for example the rules of a service mesh's sidecar or of Docker's embedded DNS server. The map shows these connections
//! with the addresses of their sockets.

mod balancers;
mod namespace;
mod parse;
mod reader;
mod snapshot;
mod source;
mod table;

use std::net::SocketAddr;

use flows::{AddressTranslation, SocketAddresses};
use topology::model::fact::{Direction, Protocol};

pub use namespace::{ENTRIES_MAX, NamespaceConntrack};
pub use reader::dump;
pub use snapshot::ConntrackSnapshot;
pub use source::{LatestSnapshot, MISSING_WITHOUT_CONNTRACK, spawn};

/// Addresses of the packets in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConntrackTuple {
    /// TCP, UDP or SCTP.
    pub protocol: Protocol,
    /// Address of the sender.
    pub source: SocketAddr,
    /// Address of the receiver.
    pub destination: SocketAddr,
}

impl ConntrackTuple {
    /// The tuple of the packets that a socket sends.
    fn sent_by(socket: SocketAddresses) -> Self {
        Self { protocol: socket.protocol, source: socket.local, destination: socket.remote }
    }

    /// The socket that sends packets with this tuple.
    fn socket(self, direction: Direction) -> SocketAddresses {
        SocketAddresses { protocol: self.protocol, direction, local: self.source, remote: self.destination }
    }

    /// Returns the tuple of the opposite direction.
    #[must_use]
    pub fn mirrored(self) -> Self {
        Self { source: self.destination, destination: self.source, ..self }
    }
}

/// A conntrack entry: what the kernel knows about one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConntrackEntry {
    /// Addresses of the packets from the client to the server, as the client sees them. The client is the side that opened
    /// the connection.
    pub original: ConntrackTuple,
    /// Addresses of the packets from the server to the client, as the server sees them. The source is the server's real
    /// address. The destination is the client's address as the server sees it.
    pub reply: ConntrackTuple,
    /// Conntrack zone. Addresses are unique only within a zone.
    pub zone: u16,
    /// Whether the server responded (`IPS_SEEN_REPLY`). A refused connection counts as a response.
    pub replied: bool,
    /// Whether the kernel regards the connection as established (`IPS_ASSURED`): the TCP handshake is complete, or UDP
    /// packets went in both directions for more than two seconds.
    pub assured: bool,
    /// Whether this is a TCP connection that has ended, in state `TIME_WAIT` or `CLOSE`.
    pub closed: bool,
}

impl ConntrackEntry {
    /// Whether the kernel changes an address or a port in the packets of this connection.
    #[must_use]
    pub fn is_translated(&self) -> bool {
        self.reply != self.original.mirrored()
    }

    /// Whether both addresses are translated, so that neither end sees the other one.
    #[must_use]
    pub fn hides_both_ends(&self) -> bool {
        self.reply.source != self.original.destination && self.reply.destination.ip() != self.original.source.ip()
    }

    /// Whether a dump keeps this entry. It keeps all UDP and SCTP entries, but TCP entries only if they are translated, because
    /// other sources report the TCP connections themselves.
    #[must_use]
    pub fn is_of_interest(&self) -> bool {
        self.original.protocol != Protocol::Tcp || self.is_translated()
    }

    /// The socket of the client, or that of the server.
    fn socket(&self, direction: Direction) -> SocketAddresses {
        match direction {
            Direction::Outgoing => self.original.socket(direction),
            Direction::Incoming => self.reply.socket(direction),
        }
    }

    /// The addresses that the other end of this socket sees. `None` if the socket has another connection, or nothing is translated.
    fn translation(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        let ConntrackTuple { source, destination, .. } = match socket.direction {
            Direction::Outgoing => self.reply.mirrored(),
            Direction::Incoming => self.original,
        };
        (self.is_translated() && self.socket(socket.direction) == socket)
            .then_some(AddressTranslation { source, destination })
    }
}
