//! The types that the sources deliver to the tracker.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::model::fact::{Direction, Evidence, InterfaceAddress, Listener, Protocol};
use topology::{Netns, ProcessId};

use crate::{ClockReading, ProcessTable, TcpInfo, TrafficTotals, TranslationLookup};

/// The kernel's number for a socket, unique until the machine restarts. A socket has no number until a program asks the
/// kernel for it. Each `sock_diag` dump asks for the numbers of all sockets that it lists. A socket keeps its number in
/// `TIME_WAIT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SocketCookie(pub std::num::NonZeroU64);

impl SocketCookie {
    /// `None` for 0, which means that the socket has no cookie yet.
    #[must_use]
    pub fn new(number: u64) -> Option<Self> {
        std::num::NonZeroU64::new(number).map(Self)
    }
}

/// One end of a connection in the socket tables of a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketEnd {
    /// Identifies a TCP socket. `None` for UDP sockets, and if the source does not know cookies (`/proc/net/tcp`).
    pub cookie: Option<SocketCookie>,
    /// TCP or UDP.
    pub protocol: Protocol,
    /// Outgoing if this end opened the connection.
    pub direction: Direction,
    /// Own address.
    pub local: SocketAddr,
    /// Address of the other end.
    pub remote: SocketAddr,
    /// The process that holds the socket, if one is known.
    pub owner: Option<ProcessId>,
    /// False for `TIME_WAIT` and other remains of a closed connection.
    pub is_open: bool,
    /// Traffic and round trip time. `None` if the source does not deliver them.
    pub info: Option<TcpInfo>,
}

/// The socket tables of one namespace.
#[derive(Clone, Debug, Default)]
pub struct SocketSnapshot {
    /// TCP and UDP servers.
    pub listeners: Vec<Listener>,
    /// Ends of connections.
    pub sockets: Vec<SocketEnd>,
    /// Local addresses of unconnected UDP sockets, with the processes that hold them.
    pub unconnected: Vec<(SocketAddr, Option<ProcessId>)>,
    /// Whether connections are missing, because the namespace has too many.
    pub is_truncated: bool,
    /// The source that read the tables.
    pub source: Evidence,
    /// When the byte counts of the connections were read. `None` means that they were read in this round.
    pub read_at: Option<Instant>,
}

/// The findings of one round of the connections probe in one namespace.
#[derive(Clone, Debug)]
pub struct NamespaceReport {
    /// The namespace.
    pub netns: Netns,
    /// Its addresses, if they could be read.
    pub networks: Option<Arc<[InterfaceAddress]>>,
    /// When its TCP connections were last listed. Connections that were open at that time can have ended since.
    pub scanned_at: Instant,
    /// The sockets of the namespace. `None` if they are the same as in the last snapshot.
    pub snapshot: Option<SocketSnapshot>,
}

/// A process, as the kernel saw it when the process opened or closed a connection. The process can have ended since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// Pid and start time.
    pub id: ProcessId,
    /// Its parent, its parent's parent and so on: at most three, and only up to the first process of the pid namespace.
    pub ancestors: Vec<ProcessId>,
    /// Name of the program, cut to 15 bytes. Empty if the kernel no longer knows the name.
    pub name: String,
}

impl Task {
    /// The process and its ancestors, up to the first one that is in `processes`, and without that one.
    pub fn missing_in<'a>(&'a self, processes: &'a ProcessTable) -> impl Iterator<Item = ProcessId> + 'a {
        std::iter::once(self.id).chain(self.ancestors.iter().copied()).take_while(|id| !processes.contains(*id))
    }
}

/// Ended TCP connections: either a single connection with its cookie, or the sum of all connections with the same process,
/// addresses and service port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedConnections {
    /// The network namespace. If `task` is `None`, the namespace can belong to another host with the same kernel, because a
    /// system container (LXC) counts as a host of its own.
    pub netns: Netns,
    /// Identifies the socket of a single connection. `None` for the sum of several connections, and for a socket that
    /// never got a cookie.
    pub cookie: Option<SocketCookie>,
    /// The process that opened an outgoing connection or closed an incoming one. `None` if the kernel closed the connection
    /// after a reset or a timeout, or if the source does not know the process.
    pub task: Option<Arc<Task>>,
    /// Outgoing if this end opened the connections.
    pub direction: Direction,
    /// Whether the source does not know the direction, for example because the connection is older than the source. Then
    /// `direction` is `Outgoing`, and only says which port is the local one.
    pub is_direction_unknown: bool,
    /// Local address.
    pub local: IpAddr,
    /// Remote address.
    pub remote: IpAddr,
    /// Port of the service. This is the remote port of outgoing connections, and the local port of incoming ones.
    pub port: u16,
    /// Port of the client. 0 if this is the sum of several connections.
    pub client_port: u16,
    /// The ports of the client in up to 16 of the last connections. Conntrack finds a connection only with both ports.
    pub last_client_ports: Vec<u16>,
    /// Number of connections, and their total traffic.
    pub totals: TrafficTotals,
    /// Smoothed round trip time of the last connection, in microseconds; 0 if it was not measured.
    pub rtt_micros: u32,
}

/// A UDP flow in the conntrack table, or a TCP connection that this host may only forward. It has the addresses that the client and the
/// server see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UdpFlow {
    /// TCP only if both addresses are translated.
    pub protocol: Protocol,
    /// The client's own address.
    pub client: SocketAddr,
    /// The address that the client sent to.
    pub requested: SocketAddr,
    /// The server's own address.
    pub server: SocketAddr,
    /// The client's address as the server sees it.
    pub translated_client: SocketAddr,
    /// Whether the server responded.
    pub has_reply: bool,
    /// Whether the traffic went on after the first response.
    pub is_stream: bool,
    /// Whether it is a TCP connection that has ended.
    pub has_ended: bool,
}

/// A UDP socket that a process has closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClosedUdpSocket {
    /// Its network namespace.
    pub netns: Netns,
    /// Its local port.
    pub port: u16,
    /// The process.
    pub task: Arc<Task>,
}

/// The source that reports ended connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EndSource {
    /// The eBPF program.
    Ebpf,
    /// The kernel's notifications about destroyed sockets.
    Notifications,
    /// No source reports ended connections. A connection counts as ended when a scan does not list it any more.
    #[default]
    ScansOnly,
}

/// Everything that one round of the connections probe found.
pub struct RoundInput<'a> {
    /// When the round began.
    pub now: ClockReading,
    /// The host's own network namespace.
    pub host: Option<Netns>,
    /// The processes of the last scan.
    pub processes: &'a ProcessTable,
    /// Processes that run, but are too new for `processes`. Of the processes in `ended` and in
    /// [`Tracker::awaited_tasks`](crate::Tracker::awaited_tasks), all others have ended.
    pub unlisted: &'a BTreeSet<ProcessId>,
    /// The number of this process table. It grows with each new table.
    pub processes_version: u64,
    /// Every namespace that exists.
    pub alive: &'a BTreeSet<Netns>,
    /// The namespaces that could be read.
    pub namespaces: Vec<NamespaceReport>,
    /// Maximum time between two readings of the byte counts of an open connection.
    pub reading_interval: Duration,
    /// The source that reports ended connections in the host's own namespace.
    pub end_source: EndSource,
    /// The source that reports ended connections in all other namespaces.
    pub end_source_elsewhere: EndSource,
    /// Connections that ended since the last round.
    pub ended: Vec<EndedConnections>,
    /// All UDP flows of conntrack. `None` if they were not read in this round.
    pub udp_flows: Option<Vec<UdpFlow>>,
    /// Address translation of this host.
    pub translations: &'a dyn TranslationLookup,
}

impl RoundInput<'_> {
    /// The source that reports ended connections in a namespace.
    pub(crate) fn end_source(&self, netns: Netns) -> EndSource {
        if self.host == Some(netns) { self.end_source } else { self.end_source_elsewhere }
    }
}
