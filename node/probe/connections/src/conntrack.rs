//! Reads the kernel's connection tracking (conntrack). Conntrack knows what sockets do not show: address translation in both
//! directions, and flows without a connected socket (UDP, SCTP).
//!
//! ```text
//! dump ────reader──┐
//!                  ├─parse─▶ changes ─▶ table ─▶ real addresses of both ends, flows without a socket
//! events ─listener─┘
//! ```
//!
//! Conntrack works per network namespace, and only in namespaces where a firewall rule needs it. The [follower](spawn) reads
//! only the entries of the host's namespace, and those of Swarm's load balancers. So it does not know the translations by a container's own firewall rules, for
//! example the rules of a service mesh's sidecar or of Docker's embedded DNS server. The map shows these connections with
//! the addresses of their sockets.
//!
//! Events alone are not enough. If events come faster than we read them, the kernel drops some. The kernel reports that
//! events were lost, but not which events. And by default (`net.netfilter.nf_conntrack_events` is 2), an entry causes no
//! events if it was created before any program subscribed to events. So a dump repairs the table at the start, after each
//! loss, and at a fixed interval.

mod balancers;
mod filter;
mod follower;
mod listener;
mod new_udp;
mod parse;
mod reader;
mod table;

use std::net::SocketAddr;

use topology::model::fact::Protocol;

pub(super) use balancers::{Balancers, ChainedTables};
pub use filter::ConntrackEventFilter;
pub use follower::{ConntrackFollower, ConntrackHealth, spawn};
pub use listener::{ConntrackListener, ConntrackListenerOptions, ReceivedConntrackEvents};
pub use parse::parse;
pub use reader::{dump, has_ipvs};
pub use table::{ConntrackTable, ENTRIES_MAX, LINGER};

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
    /// Bytes of the packets in the original and in the reply direction, including IP headers. `None` if the kernel does not
    /// count them (`net.netfilter.nf_conntrack_acct`). Of all events for an entry, only the last one contains byte counts.
    pub bytes: Option<[u64; 2]>,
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

    /// Whether a [`ConntrackTable`] stores this entry. It stores all UDP and SCTP entries, but TCP entries only if they are
    /// translated, because other sources report the TCP connections themselves.
    #[must_use]
    pub fn is_of_interest(&self) -> bool {
        self.original.protocol != Protocol::Tcp || self.is_translated()
    }
}

/// One message of a dump, or one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConntrackChange {
    /// The entry exists. It can be new or already known.
    Seen(ConntrackEntry),
    /// The kernel removed the entry: it timed out, or was deleted.
    Gone(ConntrackEntry),
}
