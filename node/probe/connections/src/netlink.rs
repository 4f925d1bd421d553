//! Netlink, netlink(7): the kernel interface that [`sock_diag`](super::sock_diag) and [`conntrack`](super::conntrack) use.
//! This module contains what all netlink protocols share: sockets, dumps, and the messages that end or interrupt a dump.
//! Each protocol parses its own messages.

use std::io::{self, IoSliceMut};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::time::Duration;

use netlink_packet_core::{
    NLA_ALIGNTO, NLM_F_DUMP_INTR, NLMSG_ALIGNTO, NLMSG_DONE, NLMSG_ERROR, NLMSG_NOOP, NLMSG_OVERRUN, NetlinkBuffer,
};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, NetlinkAddr, recvmsg};
use rustix::io::Errno;
use rustix::net::sockopt::{
    Timeout, set_socket_recv_buffer_size, set_socket_recv_buffer_size_force, set_socket_timeout,
};

/// Size of `struct nlmsghdr`, the header of each message.
pub const HEADER_BYTES: usize = 16;
/// Buffer size for a datagram. In a dump, the kernel fills each datagram up to the buffer size, but at most to 32 KiB.
const DATAGRAM_BYTES_MAX: usize = 32 * 1024;
/// Buffer size for control messages. Only the namespace id is requested, which takes 24 bytes.
const CONTROL_BYTES: usize = 64;
/// Number of attempts if a dump is incomplete.
const ATTEMPTS_MAX: u32 = 3;
/// Timeout for a response. The kernel creates the response while we send or read, so the timeout never expires on a healthy
/// kernel.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The lowest negated errno (`MAX_ERRNO`, `linux/err.h`).
const ERRNO_MIN: i32 = -4095;
/// Socket options of netlink(7).
const SOL_NETLINK: i32 = 270;
const NETLINK_LISTEN_ALL_NSID: i32 = 8;

/// Why a request to the kernel failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NetlinkError {
    /// The kernel requires `CAP_NET_ADMIN` in the user namespace that owns the network namespace.
    #[error("permission denied: run as root, or with CAP_NET_ADMIN")]
    Denied,
    /// The kernel responded with another error: a module is missing, or a security policy forbids the request.
    #[error("the kernel refused the request: {0}")]
    Refused(Errno),
    /// A netlink socket could not be opened, set up, written or read.
    #[error("netlink socket failed: {0}")]
    Socket(Errno),
    /// A message has an unknown format.
    #[error("malformed netlink message at byte {at} of {length}")]
    Malformed {
        /// Offset of the message in the datagram.
        at: usize,
        /// Size of the datagram in bytes.
        length: usize,
    },
    /// In each attempt messages were lost, or the kernel's table changed during the dump.
    #[error("the kernel's list was incomplete {ATTEMPTS_MAX} times in a row")]
    Incomplete,
}

impl NetlinkError {
    /// Converts the error code of a response.
    fn refused(errno: Errno) -> Self {
        if errno == Errno::PERM { Self::Denied } else { Self::Refused(errno) }
    }
}

/// Converts the error of a system call on a netlink socket.
impl From<Errno> for NetlinkError {
    fn from(errno: Errno) -> Self {
        if errno == Errno::PERM { Self::Denied } else { Self::Socket(errno) }
    }
}

/// Whether a list is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DumpExtent {
    /// The list has all items.
    #[default]
    Whole,
    /// The list was cut off at the limit.
    Truncated,
}

/// Progress of a dump after one of its datagrams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DumpProgress {
    /// Whether this was the last datagram.
    pub done: bool,
    /// Whether items may be missing, because the table changed (`NLM_F_DUMP_INTR`) or messages were lost (`NLMSG_OVERRUN`).
    pub incomplete: bool,
}

/// Sends dump requests, one after the other, and appends the items of the responses to `items`, at most `limit`. `parse` reads
/// one datagram. An incomplete dump is repeated.
///
/// # Errors
/// [`NetlinkError`]. `items` is then unchanged.
pub fn dump<T>(
    protocol: i32,
    requests: &[Vec<u8>],
    limit: usize,
    items: &mut Vec<T>,
    mut parse: impl FnMut(&[u8], &mut Vec<T>) -> Result<DumpProgress, NetlinkError>,
) -> Result<DumpExtent, NetlinkError> {
    let before = items.len();
    for _ in 0..ATTEMPTS_MAX {
        match try_dump(protocol, requests, before.saturating_add(limit), items, &mut parse) {
            Ok(Some(extent)) => return Ok(extent),
            Ok(None) | Err(NetlinkError::Socket(Errno::NOBUFS)) => items.truncate(before),
            Err(error) => {
                items.truncate(before);
                return Err(error);
            }
        }
    }
    Err(NetlinkError::Incomplete)
}

/// Makes one attempt on a new socket, because only closing the socket can stop a dump. `None` if the dump is incomplete.
fn try_dump<T>(
    protocol: i32,
    requests: &[Vec<u8>],
    len_max: usize,
    items: &mut Vec<T>,
    mut parse: impl FnMut(&[u8], &mut Vec<T>) -> Result<DumpProgress, NetlinkError>,
) -> Result<Option<DumpExtent>, NetlinkError> {
    let mut netlink = NetlinkSocket::open(protocol)?;
    let mut incomplete = false;
    for request in requests {
        netlink.send(request)?;
        loop {
            let progress = parse(netlink.receive()?.bytes, items)?;
            incomplete |= progress.incomplete;
            if items.len() > len_max {
                items.truncate(len_max);
                return Ok(Some(DumpExtent::Truncated));
            }
            if progress.done {
                break;
            }
        }
    }
    Ok((!incomplete).then_some(DumpExtent::Whole))
}

/// A netlink socket for one protocol. It belongs to the network namespace that the calling thread was in when it opened the
/// socket, and keeps that namespace alive.
pub struct NetlinkSocket {
    socket: netlink_sys::Socket,
    buffer: Box<[u8]>,
}

/// A datagram from the kernel.
pub struct NetlinkDatagram<'a> {
    /// One or more messages.
    pub bytes: &'a [u8],
    /// Id of the namespace that the datagram is about, as seen from the socket's namespace. `None` if it is the socket's
    /// own namespace.
    pub nsid: Option<i32>,
}

impl NetlinkSocket {
    /// Opens a socket for requests. [`receive`](Self::receive) waits for the response.
    pub fn open(protocol: i32) -> Result<Self, Errno> {
        let socket = with_errno(netlink_sys::Socket::new(protocol))?;
        set_socket_timeout(&socket, Timeout::Recv, Some(RESPONSE_TIMEOUT))?;
        Ok(Self { socket, buffer: vec![0; DATAGRAM_BYTES_MAX].into() })
    }

    /// Opens a socket for events. [`receive`](Self::receive) does not wait. `queue_bytes` is the buffer size for events that
    /// wait to be read. The kernel uses up to twice as much memory. Without `CAP_NET_ADMIN`, the system limits the size
    /// (`rmem_max`).
    pub fn open_for_events(protocol: i32, queue_bytes: usize) -> Result<Self, Errno> {
        let netlink = Self::open(protocol)?;
        with_errno(netlink.socket.set_nonblocking(true))?;
        // Errors are ignored, because the socket also works with a smaller queue. It then loses more events, but reports the
        // losses.
        let _ = set_socket_recv_buffer_size_force(&netlink, queue_bytes)
            .or_else(|_| set_socket_recv_buffer_size(&netlink, queue_bytes));
        // The kernel does not send an event to the port that caused it. The events that we want come from the kernel itself,
        // which has port 0. An unbound socket has port 0 too, so the socket needs another port.
        with_errno(netlink.socket.bind_auto())?;
        Ok(netlink)
    }

    /// Subscribes to the events of these groups.
    pub fn join(&self, groups: &[u32]) -> Result<(), Errno> {
        with_errno(groups.iter().try_for_each(|group| self.socket.add_membership(*group)))
    }

    /// Subscribes to the events of all network namespaces that have an id in the socket's namespace. Requires
    /// `CAP_NET_BROADCAST`.
    pub fn include_all_namespaces(&self) -> Result<(), Errno> {
        with_errno(self.socket.set_listen_all_namespaces(true))
    }

    /// Sends one or more requests to the kernel.
    pub fn send(&self, requests: &[u8]) -> Result<(), Errno> {
        let kernel = netlink_sys::SocketAddr::new(0, 0);
        with_errno(self.socket.send_to(requests, &kernel, 0)).map(|_| ())
    }

    /// Returns the next datagram from the kernel. Ignores datagrams from other processes.
    ///
    /// # Errors
    /// `AGAIN` if no datagram is waiting. `NOBUFS` if messages were lost because the queue was full; the socket still works.
    pub fn receive(&mut self) -> Result<NetlinkDatagram<'_>, Errno> {
        let (length, nsid) = loop {
            let mut control = [0; CONTROL_BYTES];
            let mut parts = [IoSliceMut::new(&mut self.buffer)];
            let descriptor = self.socket.as_raw_fd();
            match recvmsg::<NetlinkAddr>(descriptor, &mut parts, Some(&mut control), MsgFlags::empty()) {
                Ok(received) if received.address.is_none_or(|sender| sender.pid() == 0) => {
                    let nsid =
                        received.cmsgs().ok().and_then(|mut controls| controls.find_map(|control| nsid(&control)));
                    break (received.bytes, nsid);
                }
                Ok(_) | Err(nix::Error::EINTR) => {}
                Err(error) => return Err(Errno::from_raw_os_error(error as i32)),
            }
        };
        Ok(NetlinkDatagram { bytes: &self.buffer[..length], nsid })
    }
}

impl AsFd for NetlinkSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// Converts the error of a system call.
fn with_errno<T>(result: io::Result<T>) -> Result<T, Errno> {
    result.map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))
}

fn nsid(control: &ControlMessageOwned) -> Option<i32> {
    let ControlMessageOwned::Unknown(unknown) = control else { return None };
    let header = unknown.cmsg_header;
    let is_nsid = (header.cmsg_level, header.cmsg_type) == (SOL_NETLINK, NETLINK_LISTEN_ALL_NSID);
    is_nsid.then(|| unknown.data_bytes.first_chunk().map(|bytes| i32::from_ne_bytes(*bytes)))?
}

/// Iterates over the attributes of a message, or over the attributes inside another attribute. An item is the kind and the
/// value of an attribute. `None` stands for a malformed attribute and ends the iteration. `NlasIterator` of
/// netlink-packet-core is not used because it allocates an error text for each malformed attribute.
pub fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = Option<(u16, &[u8])>> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        let attribute = split(bytes);
        bytes = attribute.map_or(&[], |(.., rest)| rest);
        Some(attribute.map(|(kind, value, _)| (kind, value)))
    })
}

/// Splits off the first attribute, `struct nlattr`. Returns its kind, its value, and the bytes after it.
fn split(bytes: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let &[length_0, length_1, kind_0, kind_1, ref body @ ..] = bytes else { return None };
    let length = usize::from(u16::from_ne_bytes([length_0, length_1])).checked_sub(ATTRIBUTE_HEADER_BYTES)?;
    let kind = u16::from_ne_bytes([kind_0, kind_1]) & netlink_packet_core::NLA_TYPE_MASK;
    let rest = body.get(length.next_multiple_of(NLA_ALIGNTO)..).unwrap_or_default(); // the last attribute may have no padding
    Some((kind, body.get(..length)?, rest))
}

/// Size of `struct nlattr`.
const ATTRIBUTE_HEADER_BYTES: usize = 4;

/// Appends an attribute with its padding.
///
/// # Panics
/// If the value has 64 KiB or more.
pub fn write_attribute(bytes: &mut Vec<u8>, kind: u16, value: &[u8]) {
    let length = u16::try_from(ATTRIBUTE_HEADER_BYTES + value.len()).expect("the values of requests are short");
    bytes.extend([length, kind].map(u16::to_ne_bytes).as_flattened());
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(NLA_ALIGNTO), 0);
}

/// Fills in the header of a request. `request` is the whole message. `sequence` is the number that the response will have.
pub fn write_header(request: &mut [u8], message_type: u16, flags: u16, sequence: u32) {
    let length = u32::try_from(request.len()).expect("requests are short");
    let mut header = NetlinkBuffer::new(request);
    header.set_length(length);
    header.set_message_type(message_type);
    header.set_flags(flags);
    header.set_sequence_number(sequence);
}

/// A payload that does not have the format of its message type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedPayload;

/// Iterates over the messages of a datagram. Each message comes with the error to return if its payload is malformed. The
/// iteration ends after a message with an invalid length.
pub fn messages(datagram: &[u8]) -> impl Iterator<Item = Result<(NetlinkBuffer<&[u8]>, NetlinkError), NetlinkError>> {
    let mut next = 0;
    std::iter::from_fn(move || {
        let at = next;
        let rest = datagram.get(at..).filter(|rest| !rest.is_empty())?;
        let malformed = NetlinkError::Malformed { at, length: datagram.len() };
        let Ok(message) = NetlinkBuffer::new_checked(rest) else {
            next = datagram.len();
            return Some(Err(malformed));
        };
        next += (message.length() as usize).next_multiple_of(NLMSG_ALIGNTO.into());
        Some(Ok((message, malformed)))
    })
}

/// Parses one datagram of a dump or of events. Handles the messages that all protocols share, and passes the type and the
/// payload of all other messages to `parse_payload`.
///
/// # Errors
/// [`NetlinkError::Refused`] or [`NetlinkError::Denied`] if the kernel responds with an error. [`NetlinkError::Malformed`] if
/// a message has an invalid length or a malformed payload.
pub fn parse(
    datagram: &[u8],
    mut parse_payload: impl FnMut(u16, &[u8]) -> Result<(), MalformedPayload>,
) -> Result<DumpProgress, NetlinkError> {
    let mut progress = DumpProgress::default();
    for message in messages(datagram) {
        let (message, malformed) = message?;
        progress.incomplete |= message.flags() & NLM_F_DUMP_INTR != 0;
        match message.message_type() {
            NLMSG_NOOP => {}
            NLMSG_OVERRUN => progress.incomplete = true,
            // An error message with code 0 is an acknowledgement. An acknowledgement ends a response too.
            NLMSG_DONE | NLMSG_ERROR => {
                return match error_code(message.payload()) {
                    Ok(None) => Ok(DumpProgress { done: true, ..progress }),
                    Ok(Some(errno)) => Err(NetlinkError::refused(errno)),
                    Err(MalformedPayload) => Err(malformed),
                };
            }
            other => parse_payload(other, message.payload()).map_err(|MalformedPayload| malformed)?,
        }
    }
    Ok(progress)
}

/// Reads the error code of an `NLMSG_DONE` or `NLMSG_ERROR` message. Both start with a negated errno. `None` if it is 0 or
/// missing.
fn error_code(payload: &[u8]) -> Result<Option<Errno>, MalformedPayload> {
    match payload.first_chunk().map_or(0, |bytes| i32::from_ne_bytes(*bytes)) {
        0 => Ok(None),
        code @ ERRNO_MIN..0 => Ok(Some(Errno::from_raw_os_error(-code))),
        _ => Err(MalformedPayload),
    }
}

#[cfg(test)]
pub(super) mod tests;
