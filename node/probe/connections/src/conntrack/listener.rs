//! Receives conntrack events of one network namespace: the one that the calling thread is in when it opens the socket.

use std::os::fd::{AsFd, BorrowedFd};

use netlink_sys::protocols::NETLINK_NETFILTER;
use rustix::io::Errno;

use super::{ConntrackChange, ConntrackEventFilter, filter, parse};
use crate::netlink::{NetlinkError, NetlinkSocket};

/// Options for [`ConntrackListener::open`].
#[derive(Clone, Copy, Debug)]
pub struct ConntrackListenerOptions {
    /// The kernel sends only events that pass this filter. `None` lets all events pass.
    pub filter: Option<ConntrackEventFilter>,
    /// Buffer size for events that wait to be read, in bytes. The kernel uses up to twice as much memory, and only while
    /// events wait.
    pub buffer_bytes: usize,
}

impl ConntrackListenerOptions {
    /// Default buffer size. The kernel doubles it and counts 1,285 bytes for each event, so the buffer holds 13,000 events.
    /// 10,000 short translated connections per second cause 20,000 events per second, which fill the buffer in 0.6 s. The
    /// pause of the [follower](super::spawn) between two reads is thirty times shorter.
    pub const BUFFER_BYTES: usize = 8 << 20;

    /// Options with this filter and the default buffer size.
    #[must_use]
    pub fn new(filter: ConntrackEventFilter) -> Self {
        Self { filter: Some(filter), buffer_bytes: Self::BUFFER_BYTES }
    }
}

/// Result of one call to [`ConntrackListener::receive`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceivedConntrackEvents {
    /// Number of datagrams read. Each event is one datagram.
    pub datagrams: usize,
    /// Whether events were lost because the buffer was full. The kernel then loses all further events until the buffer is
    /// empty.
    pub lost: bool,
    /// Whether more events may be waiting.
    pub more: bool,
}

/// A socket that receives conntrack events. It keeps its network namespace alive.
pub struct ConntrackListener {
    netlink: NetlinkSocket,
}

impl std::fmt::Debug for ConntrackListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConntrackListener").finish_non_exhaustive()
    }
}

/// `NFNLGRP_CONNTRACK_NEW`, `_UPDATE` and `_DESTROY`.
const GROUPS: [u32; 3] = [1, 2, 3];
/// Maximum number of datagrams read per call, so that the caller can do other work between two calls.
const DATAGRAMS_MAX: usize = 4096;

impl ConntrackListener {
    /// Opens a socket that receives events from now on.
    ///
    /// # Errors
    /// [`NetlinkError::Denied`] without `CAP_NET_ADMIN`, [`NetlinkError::Socket`].
    pub fn open(options: ConntrackListenerOptions) -> Result<Self, NetlinkError> {
        let listener = Self { netlink: NetlinkSocket::open_for_events(NETLINK_NETFILTER, options.buffer_bytes)? };
        if let Some(filter) = options.filter {
            listener.filter(filter)?;
        }
        listener.netlink.join(&GROUPS)?;
        Ok(listener)
    }

    /// Replaces the filter, from the next event on.
    ///
    /// # Errors
    /// [`NetlinkError::Socket`]. The previous filter then stays active.
    pub fn filter(&self, filter: ConntrackEventFilter) -> Result<(), NetlinkError> {
        Ok(filter::attach(&self.netlink, filter)?)
    }

    /// Appends the events since the last call to `changes`, at most 4,096. Does not block.
    ///
    /// # Errors
    /// [`NetlinkError::Socket`] and [`NetlinkError::Malformed`]: close this listener and open a new one.
    pub fn receive(&mut self, changes: &mut Vec<ConntrackChange>) -> Result<ReceivedConntrackEvents, NetlinkError> {
        let mut received = ReceivedConntrackEvents::default();
        while received.datagrams < DATAGRAMS_MAX {
            match self.netlink.receive() {
                Ok(datagram) => received.lost |= parse(datagram.bytes, changes)?.incomplete,
                Err(Errno::AGAIN) => return Ok(received),
                Err(Errno::NOBUFS) => received.lost = true,
                Err(errno) => return Err(errno.into()),
            }
            received.datagrams += 1;
        }
        Ok(ReceivedConntrackEvents { more: true, ..received })
    }
}

impl AsFd for ConntrackListener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.netlink.as_fd()
    }
}
