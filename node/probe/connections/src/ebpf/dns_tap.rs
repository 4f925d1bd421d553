//! Loads `names.bpf.c`, attaches it to a cgroup, and reads the DNS messages that it copies.

use std::fs::File;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;

use aya::Ebpf;
use aya::maps::{Array, MapData, RingBuf};
use aya::programs::CgroupSkbAttachType;
use topology::Netns;

use super::decode::at;
use super::loader::{load, take};
use super::{LoadError, packet_programs};

/// The compiled programs. Empty if they could not be compiled.
const OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/names.bpf.o"));

/// Size of `struct message`.
const HEADER_BYTES: usize = 12;

/// A datagram or a segment that a socket has sent or received. Only its first bytes are known to look like DNS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TappedPayload<'a> {
    /// The network namespace of the socket.
    pub netns: Netns,
    /// The local port of the socket.
    pub port: u16,
    /// Otherwise, it is UDP.
    pub is_tcp: bool,
    /// Whether the socket has sent it.
    pub is_sent: bool,
    /// The first 2,048 bytes of the payload.
    pub bytes: &'a [u8],
}

/// The loaded programs. They are detached when this value is dropped or the process is killed. Its descriptor is readable while
/// payloads wait.
pub struct DnsTap {
    messages: RingBuf<MapData>,
    dropped: Array<MapData, u64>,
    /// The value of `dropped` at the last check.
    dropped_before: u64,
    _programs: Ebpf,
}

impl std::fmt::Debug for DnsTap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DnsTap").finish_non_exhaustive()
    }
}

impl DnsTap {
    /// Loads the programs, and attaches them to a directory of cgroup v2. They copy what the DNS clients in this cgroup and below it
    /// send and receive, and the queries that the servers in the namespace `host` get from others.
    ///
    /// # Errors
    /// [`LoadError`] says what is missing.
    pub fn load(cgroup: &Path, host: Netns) -> Result<Self, LoadError> {
        load(OBJECT, &[("HOST_NETNS", host.0 as u32)], |mut programs, _| {
            let cgroup = File::open(cgroup)?;
            // In the other order, a query could be copied without its response.
            for kind in [CgroupSkbAttachType::Ingress, CgroupSkbAttachType::Egress] {
                packet_programs::attach(&mut programs, &cgroup, kind)?;
            }
            let messages = take(&mut programs, "messages")?;
            let dropped = take(&mut programs, "dropped")?;
            Ok(Self { messages, dropped, dropped_before: 0, _programs: programs })
        })
    }

    /// Passes the oldest waiting payload to `read`. `None` if no payload waits.
    pub fn next_with<T>(&mut self, read: impl FnOnce(TappedPayload<'_>) -> T) -> Option<T> {
        let message = self.messages.next()?;
        let (header, room) = message.split_at(HEADER_BYTES);
        let length = u32::from_ne_bytes(at(header, 4)) as usize;
        Some(read(TappedPayload {
            netns: Netns(u32::from_ne_bytes(at(header, 0)).into()),
            port: u16::from_ne_bytes(at(header, 8)),
            is_tcp: header[10] != 0,
            is_sent: header[11] != 0,
            bytes: &room[..length.min(room.len())],
        }))
    }

    /// Whether payloads were dropped since the last call, because the ring buffer was full.
    pub fn has_dropped(&mut self) -> bool {
        let dropped = self.dropped.get(&0, 0).unwrap_or(self.dropped_before);
        std::mem::replace(&mut self.dropped_before, dropped) != dropped
    }
}

impl AsRawFd for DnsTap {
    fn as_raw_fd(&self) -> RawFd {
        self.messages.as_raw_fd()
    }
}
