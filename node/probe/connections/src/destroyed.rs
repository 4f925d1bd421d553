//! Reports TCP connections that ended. The kernel sends a notification with the final byte counts for each socket that it
//! destroys. So short connections are found even without eBPF. If eBPF is available, this module is not used, because its
//! notifications cost CPU time: the kernel sends one for every destroyed socket of the machine.
//!
//! ```text
//! kernel ─multicast─▶ DestroyListener ─(thread)─▶ bounded queue ─drain, each round─▶ DestroyedConnection
//!                         nsid ──────────────────────────NetnsIds──▶ netns
//! ```
//!
//! One netlink socket receives the notifications of all network namespaces (`NETLINK_LISTEN_ALL_NSID`). It does not keep
//! these namespaces alive. The socket covers the namespaces that have an id in its own namespace, and each notification
//! contains that id. The kernel assigns this id when a veth pair first connects the two namespaces. If a namespace has no
//! id, `nsid` assigns one.
//!
//! A socket is destroyed when its connection is closed, or when a smaller socket in the state `TIME_WAIT` replaces it. At
//! that time, no process holds the socket any more. So the process of an ended connection is known only if a scan listed
//! the connection while it was open.

mod listener;
mod nsid;
mod thread;

use std::net::SocketAddr;
use std::time::Duration;

use flows::{SocketCookie, TcpInfo};
use rustix::io::Errno;
use topology::Netns;
use topology::model::fact::Direction;

pub use listener::{DestroyListener, DestroyNotification};
pub use nsid::NetnsIds;
pub use thread::{DestroyedConnectionFeed, spawn};

/// A TCP connection that ended. Failed attempts to connect and listeners are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestroyedConnection {
    /// Its network namespace.
    pub netns: Netns,
    /// Own address, as in [`InetSocket`](crate::sock_diag::InetSocket).
    pub local: SocketAddr,
    /// Address of the other end.
    pub remote: SocketAddr,
    /// Identifies its socket.
    pub cookie: Option<SocketCookie>,
    /// Its total traffic, and its round trip time.
    pub counters: TcpInfo,
    /// Outgoing if its counters show that this end opened it. Otherwise `None`.
    pub direction: Option<Direction>,
}

/// Everything that was received since the last [`DestroyedConnectionFeed::drain`].
#[derive(Debug)]
pub struct DestroyedConnectionBatch {
    /// The connections, in the order in which they ended.
    pub destroyed: Vec<DestroyedConnection>,
    /// Number of connections whose namespace is unknown: no known namespace has the id, or the id has just been reassigned.
    pub unknown_netns: usize,
    /// Number of connections that did not fit into our queue.
    pub dropped: u64,
    /// Number of times that the kernel's buffer was full (`ENOBUFS`). Each time some messages were lost.
    pub overruns: u64,
    /// CPU time of the thread, without the kernel's time for the delivery.
    pub cpu_time: Duration,
    /// The current state of the listener.
    pub health: DestroyListenerHealth,
}

/// State of the listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DestroyListenerHealth {
    /// It receives the notifications of all namespaces.
    Everywhere,
    /// It receives only the notifications of its own namespace. For other namespaces it needs `CAP_NET_BROADCAST`.
    OwnNamespace,
    /// It receives nothing. It is opened again after a while.
    Failed(DestroyListenerError),
}

/// Why the listener does not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DestroyListenerError {
    /// The kernel does not send such notifications: it is too old, the `tcp_diag` module is missing, or we are not allowed
    /// to receive them.
    #[error("the kernel does not report ended connections: {0}")]
    Refused(Errno),
    /// The netlink socket failed while it was in use.
    #[error("cannot receive the kernel's reports of ended connections: {0}")]
    Netlink(Errno),
    /// The thread could not be started.
    #[error("cannot start the thread that receives ended connections: {0}")]
    Thread(Errno),
    /// The thread panicked, and will be restarted.
    #[error("the thread that receives ended connections panicked, see the log")]
    Panicked,
}

#[cfg(test)]
mod tests;
