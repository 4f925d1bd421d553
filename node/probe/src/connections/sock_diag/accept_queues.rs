//! The connections that wait until a server accepts them.

use std::net::SocketAddr;

use netlink_packet_core::Parseable;
use netlink_packet_sock_diag::inet::InetResponseHeader;
use netlink_sys::protocols::NETLINK_SOCK_DIAG;

use super::{SocketQuery, address};
use crate::connections::netlink::{self, MalformedPayload, NetlinkError};
use crate::connections::netns::NETNS_SOCKETS_MAX;

/// The queue of a TCP listener.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcceptQueue {
    pub(crate) local: SocketAddr,
    /// Linux lets one connection more wait than the backlog says.
    pub(crate) waiting: u32,
    pub(crate) backlog: u32,
}

/// The queues in the namespace that the calling thread is in.
pub(crate) fn dump() -> Result<Vec<AcceptQueue>, NetlinkError> {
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
