//! Receives the kernel's notifications about closed TCP sockets, and parses them.

use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};

use flows::{SocketCookie, TcpInfo};
use libc::NETLINK_SOCK_DIAG;
use netlink_packet_core::Parseable;
use netlink_packet_sock_diag::inet::InetResponseHeader;
use rustix::io::Errno;
use topology::model::fact::Direction;

use super::{DestroyListenerError, DestroyListenerHealth};
use crate::netlink;
use crate::netlink::{MalformedPayload, NetlinkSocket};
use crate::sock_diag::handshake::SendCounters;
use crate::sock_diag::message::SocketAttributes;
use crate::sock_diag::request::SOCK_DIAG_BY_FAMILY;
use crate::sock_diag::{SOCKET_BYTES, address, cookie};

/// `SKNLGRP_INET_TCP_DESTROY` and `SKNLGRP_INET6_TCP_DESTROY`, `linux/sock_diag.h`.
const GROUPS: [u32; 2] = [1, 3];
/// Buffer size for notifications that wait to be read. The kernel counts 1.3 KiB for each. The thread reads them ten times
/// per second, so the buffer is large enough for 20,000 notifications per second, with a reserve. Only waiting notifications
/// take memory.
const QUEUE_BYTES: usize = 4 * 1024 * 1024;

/// A connection that ended, as the kernel reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestroyNotification {
    /// Id of its namespace, as seen from the listener's namespace. `None` for the listener's own namespace.
    pub nsid: Option<i32>,
    /// Own address.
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

/// Receives a notification for each TCP socket that the kernel destroys.
pub struct DestroyListener {
    netlink: NetlinkSocket,
    health: DestroyListenerHealth,
}

impl DestroyListener {
    /// Subscribes to the notifications, in the network namespace that the calling thread is in.
    pub fn open() -> Result<Self, DestroyListenerError> {
        let refused = DestroyListenerError::Refused;
        let netlink = NetlinkSocket::open_for_events(NETLINK_SOCK_DIAG, QUEUE_BYTES).map_err(refused)?;
        let health = match netlink.include_all_namespaces() {
            Ok(()) => DestroyListenerHealth::Everywhere,
            Err(_) => DestroyListenerHealth::OwnNamespace,
        };
        netlink.join(&GROUPS).map_err(refused)?;
        Ok(Self { netlink, health })
    }

    /// Returns which namespaces the listener covers.
    #[must_use]
    pub fn health(&self) -> DestroyListenerHealth {
        self.health
    }

    /// Appends the connections that have arrived to `ended`, and does not wait for more. Stops when `ended` has `limit`
    /// entries or more. Returns how often messages were lost.
    pub fn receive(&mut self, limit: usize, ended: &mut Vec<DestroyNotification>) -> Result<u64, DestroyListenerError> {
        let mut overruns = 0;
        while ended.len() < limit {
            match self.netlink.receive() {
                Ok(datagram) => ended.extend(parse(datagram.bytes, datagram.nsid)),
                Err(Errno::AGAIN) => break,
                Err(Errno::NOBUFS) => overruns += 1,
                Err(errno) => return Err(DestroyListenerError::Netlink(errno)),
            }
        }
        Ok(overruns)
    }
}

impl AsFd for DestroyListener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.netlink.as_fd()
    }
}

/// Parses the connections in a datagram, up to the first malformed message.
pub(super) fn parse(datagram: &[u8], nsid: Option<i32>) -> Vec<DestroyNotification> {
    let mut ended = Vec::new();
    for (message, _) in netlink::messages(datagram).map_while(Result::ok) {
        if message.message_type() == SOCK_DIAG_BY_FAMILY {
            ended.extend(connection(message.payload(), nsid).ok().flatten());
        }
    }
    ended
}

/// Parses one notification. `None` for a listener or a failed attempt to connect, because these sockets have no round trip
/// time and no traffic.
fn connection(payload: &[u8], nsid: Option<i32>) -> Result<Option<DestroyNotification>, MalformedPayload> {
    let header = InetResponseHeader::parse(payload).map_err(|_| MalformedPayload)?;
    let id = header.socket_id;
    let attributes = SocketAttributes::read(&payload[SOCKET_BYTES..])?;
    let Some(counters) = attributes.counters else { return Ok(None) };
    let was_established = counters.rtt_micros > 0 || counters.sent > 0 || counters.received > 0;
    Ok((id.destination_port != 0 && was_established).then(|| DestroyNotification {
        nsid,
        local: address(id.source_address, id.source_port),
        remote: address(id.destination_address, id.destination_port),
        cookie: cookie(id.cookie),
        counters,
        direction: attributes.sent.and_then(SendCounters::direction_of_ended),
    }))
}
