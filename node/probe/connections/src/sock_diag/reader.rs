//! Requests sockets from the kernel: dumps of many sockets, and look-ups of single connections.

use std::collections::HashMap;

use libc::NETLINK_SOCK_DIAG;

use super::message::parse_responses;
use super::request::look_up;
use super::{InetSocket, SocketQuery, parse};
use crate::netlink;
use crate::netlink::{DumpExtent, NetlinkError, NetlinkSocket};

/// Number of look-ups per batch. The responses, one datagram each, must fit into the socket's receive buffer: 208 KiB unless
/// `rmem_default` was changed. A response takes about 1.3 KiB of the buffer.
const BATCH: usize = 64;

/// Appends to `sockets` the sockets of the namespace that the calling thread is in, at most `limit`.
///
/// # Errors
/// [`NetlinkError`]. `sockets` is then unchanged.
pub fn dump(wanted: SocketQuery, limit: usize, sockets: &mut Vec<InetSocket>) -> Result<DumpExtent, NetlinkError> {
    netlink::dump(NETLINK_SOCK_DIAG, &wanted.requests(), limit, sockets, |datagram, sockets| {
        parse(datagram, wanted.protocol(), sockets)
    })
}

/// Updates the counters (byte counts and round-trip time) of the open connections in `connections`, with one look-up each.
/// For few connections, this is cheaper than a dump. Returns the number of updated connections. A connection that is gone,
/// or bound to an interface, keeps its old counters.
///
/// # Errors
/// [`NetlinkError`]. Some of the counters may already be updated then.
pub fn refresh(connections: &mut [InetSocket]) -> Result<usize, NetlinkError> {
    let mut refreshed = 0;
    look_up_each(connections.iter_mut().filter(|socket| socket.is_open()).collect(), |asked, found| {
        asked.counters = found.counters;
        asked.direction = asked.direction.or(found.direction);
        refreshed += 1;
    })?;
    Ok(refreshed)
}

/// Reads the sockets again for which `is_doubtful` is true. Removes their direction unless they still have the same state.
///
/// The kernel reads the state of a socket before its counters. If a server closes in between, its acknowledged FIN looks like a SYN.
/// If a client resets its connection in between, `tcp_disconnect` clears the counters, so its SYN is missing. A socket never returns to
/// an earlier state, so the same state in a later reading proves that neither has happened.
pub fn confirm_directions(connections: &mut [InetSocket], is_doubtful: impl Fn(&InetSocket) -> bool) {
    let mut doubtful: Vec<_> = connections.iter_mut().filter(|connection| is_doubtful(connection)).collect();
    let first_readings: HashMap<_, _> =
        doubtful.iter_mut().map(|socket| ((socket.local, socket.remote), socket.direction.take())).collect();
    // After an error, the remaining sockets have no direction.
    let _ = look_up_each(doubtful, |asked, found| {
        let first = first_readings[&(asked.local, asked.remote)];
        if asked.state == found.state && found.direction.or(first) == first {
            asked.direction = first;
        }
    });
}

/// Looks up each connection. Calls `take` with the connection and the response, if its socket still exists.
fn look_up_each(
    mut connections: Vec<&mut InetSocket>,
    mut take: impl FnMut(&mut InetSocket, InetSocket),
) -> Result<(), NetlinkError> {
    if connections.is_empty() {
        return Ok(());
    }
    let mut netlink = NetlinkSocket::open(NETLINK_SOCK_DIAG)?;
    connections.chunks_mut(BATCH).try_for_each(|batch| look_up_batch(&mut netlink, batch, &mut take))
}

fn look_up_batch(
    netlink: &mut NetlinkSocket,
    batch: &mut [&mut InetSocket],
    mut take: impl FnMut(&mut InetSocket, InetSocket),
) -> Result<(), NetlinkError> {
    let mut requests = Vec::new();
    for (number, connection) in (0..).zip(&*batch) {
        look_up(number, connection, &mut requests);
    }
    netlink.send(&requests)?;
    let mut responded = 0;
    while responded < batch.len() {
        parse_responses(netlink.receive()?.bytes, |number, found| {
            let asked = batch.get_mut(number as usize);
            responded += usize::from(asked.is_some());
            let (Some(asked), Some(found)) = (asked, found) else { return };
            // If the connection has ended, the kernel returns a newer connection with the same addresses, or else the
            // listener. The cookie shows that it is another socket.
            if asked.cookie == found.cookie && found.counters.is_some() {
                take(asked, found);
            }
        })?;
    }
    Ok(())
}
