//! The connections that wait until a server accepts them.

use std::net::SocketAddr;

use libc::NETLINK_SOCK_DIAG;
use netlink_packet_core::Parseable;
use netlink_packet_sock_diag::inet::InetResponseHeader;

use super::{SocketQuery, address};
use crate::netlink;
use crate::netlink::{MalformedPayload, NetlinkError};
use crate::sock_diag::NETNS_SOCKETS_MAX;

/// The queue of a TCP listener.
#[derive(Clone, Copy, Debug)]
pub struct AcceptQueue {
    /// The address on which it listens.
    pub local: SocketAddr,
    /// Linux lets one connection more wait than the backlog says.
    pub waiting: u32,
    /// The argument of listen(2), limited by `net.core.somaxconn`.
    pub backlog: u32,
}

/// The queues in the namespace that the calling thread is in.
pub fn dump() -> Result<Vec<AcceptQueue>, NetlinkError> {
    let requests = SocketQuery::Listeners.requests();
    let mut queues = Vec::new();
    netlink::dump(NETLINK_SOCK_DIAG, &requests, NETNS_SOCKETS_MAX, &mut queues, |datagram, queues| {
        netlink::parse(datagram, |_, payload| {
            let header = InetResponseHeader::parse(payload).map_err(|_| MalformedPayload)?;
            let local = address(header.socket_id.source_address, header.socket_id.source_port);
            queues.push(AcceptQueue { local, waiting: header.recv_queue, backlog: header.send_queue });
            Ok(())
        })
    })?;
    Ok(queues)
}
