//! The Unix sockets of the network namespace that the calling thread is in.
//!
//! The kernel creates the server's end of a connection in the namespace of the client. This end has the address of its listener,
//! which can be in any namespace.

use std::sync::Arc;

use libc::NETLINK_SOCK_DIAG;
use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST, NlasIterator, Parseable};
use netlink_packet_sock_diag::constants::{
    AF_UNIX, SOCK_DGRAM, TCP_LISTEN, UDIAG_SHOW_NAME, UDIAG_SHOW_PEER, UDIAG_SHOW_VFS, UNIX_DIAG_NAME, UNIX_DIAG_PEER,
    UNIX_DIAG_VFS,
};
use netlink_packet_sock_diag::unix::UnixResponseHeader;

use super::request::SOCK_DIAG_BY_FAMILY;
use crate::netlink;
use crate::netlink::{DumpExtent, HEADER_BYTES, MalformedPayload, NetlinkError, write_header};

/// Size of the header and `struct unix_diag_req`.
const REQUEST_BYTES: usize = HEADER_BYTES + 24;
/// Size of `struct unix_diag_msg`, before its attributes.
const SOCKET_BYTES: usize = 16;

/// A server or a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnixSocket {
    /// Inode, as in `/proc/PID/fd`.
    pub inode: u64,
    /// The role of the socket.
    pub role: UnixRole,
}

/// The role of a [`UnixSocket`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnixRole {
    /// It waits for connections or datagrams.
    Server(UnixAddress),
    /// It has a connection to the server with this address.
    Client(UnixAddress),
    /// It sends datagrams to the socket with this inode.
    Sender(u64),
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnixAddress {
    /// The path as the server sees it. An abstract name begins with `@`.
    pub path: Arc<str>,
    /// Inode and device of its file. `None` for an abstract name, which is valid only in one network namespace.
    pub file: Option<[u8; 8]>,
}

/// Appends at most `limit` sockets to `sockets`.
///
/// # Errors
/// [`NetlinkError`], for example without the kernel module `unix_diag`. `sockets` is then unchanged.
pub fn dump(limit: usize, sockets: &mut Vec<UnixSocket>) -> Result<DumpExtent, NetlinkError> {
    let mut request = vec![0; REQUEST_BYTES];
    write_header(&mut request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, 0);
    let body = &mut request[HEADER_BYTES..];
    body[0] = AF_UNIX;
    body[4..8].fill(u8::MAX); // all states
    body[12..16].copy_from_slice(&(UDIAG_SHOW_NAME | UDIAG_SHOW_VFS | UDIAG_SHOW_PEER).to_ne_bytes());
    netlink::dump(NETLINK_SOCK_DIAG, &[request], limit, sockets, |datagram, sockets| {
        netlink::parse(datagram, |_, payload| socket(payload).map(|socket| sockets.extend(socket)))
    })
}

/// The server that a message describes, or the client at its other end.
fn socket(payload: &[u8]) -> Result<Option<UnixSocket>, MalformedPayload> {
    let header = UnixResponseHeader::parse(payload).map_err(|_| MalformedPayload)?;
    let mut path = None;
    let mut file = None;
    let mut peer = None;
    for attribute in NlasIterator::new(&payload[SOCKET_BYTES..]) {
        let attribute = attribute.map_err(|_| MalformedPayload)?;
        let value = attribute.value();
        match attribute.kind() {
            UNIX_DIAG_NAME => path = Some(path_text(value)),
            UNIX_DIAG_VFS => file = value.first_chunk().copied(),
            UNIX_DIAG_PEER => peer = value.first_chunk().map(|bytes| u64::from(u32::from_ne_bytes(*bytes))),
            _ => {}
        }
    }
    let own = u64::from(header.inode);
    let has_datagrams = header.kind == SOCK_DGRAM;
    let (inode, role) = match (path.map(|path| UnixAddress { path, file }), peer) {
        (Some(address), None) if has_datagrams || header.state == TCP_LISTEN => (own, UnixRole::Server(address)),
        (_, Some(server)) if has_datagrams => (own, UnixRole::Sender(server)),
        (Some(address), Some(client)) => (client, UnixRole::Client(address)),
        _ => return Ok(None),
    };
    // A socket that its process has closed has no inode.
    Ok((inode != 0).then_some(UnixSocket { inode, role }))
}

/// An abstract name begins with a zero byte, and a path ends with one.
fn path_text(name: &[u8]) -> Arc<str> {
    String::from_utf8_lossy(name).trim_end_matches('\0').replace('\0', "@").into()
}
