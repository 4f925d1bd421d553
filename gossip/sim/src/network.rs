//! The simulated network: how long a frame takes, and how connections break.
//!
//! A link is one TCP connection: frames arrive in order or not at all. All links of a host share its bandwidth, so frames
//! that are sent at the same time queue up. Single frames are never lost, because TCP repairs packet loss. But a whole link
//! can fall silent: no frame arrives any more, and both ends notice this only later.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use gossip::mesh::Time;

/// Bytes on the wire for each frame besides its content: a length prefix (4), a Yamux header (12), and the length and tag
/// of a Noise message (18).
pub const FRAME_OVERHEAD_BYTES: usize = 34;

/// Bytes of the IPv4 header (20) and the TCP header with timestamps (32). An acknowledgement has only these bytes.
const PACKET_HEADER_BYTES: usize = 52;

/// Largest content of a packet, with an MTU of 1,500 bytes.
const SEGMENT_BYTES: usize = 1448;

/// The packets that carry one write to a TCP connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Packets {
    /// Bytes of the headers of all data packets.
    pub(crate) header_bytes: usize,
    /// Bytes of the acknowledgements in the other direction: one for every two packets. Real hosts sometimes save an
    /// acknowledgement, because it travels with other data.
    pub(crate) ack_bytes: usize,
}

impl Packets {
    pub(crate) fn carrying(bytes: usize) -> Packets {
        let count = bytes.div_ceil(SEGMENT_BYTES);
        Packets { header_bytes: count * PACKET_HEADER_BYTES, ack_bytes: count.div_ceil(2) * PACKET_HEADER_BYTES }
    }
}

/// Bytes that Yamux and the kernel accept before the sender has to wait. So on a slow line, a frame counts as sent long
/// before the line has transmitted it.
pub const BUFFER_BYTES: usize = 256 * 1024;

/// Time until both ends of a link notice that the link has fallen silent. The real driver notices this because the
/// keep-alives stop.
pub const DETECT_AFTER: Duration = Duration::from_secs(15);

/// Timeout of a dial to an address that does not respond.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of links of a host. The real driver also limits the number of links.
pub const LINKS_MAX: usize = 64;

/// Latency, bandwidth and processing time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkModel {
    /// Shortest and longest one-way latency. Each pair of hosts has its own latency, which lies between these values.
    pub latency: (Duration, Duration),
    /// Bandwidth of each host, in each direction.
    pub bits_per_second: u64,
    /// Time that a host needs to process one frame, in addition to the transmission time of the frame.
    pub processing: Duration,
}

impl NetworkModel {
    /// One local network: 0.3 to 0.7 ms, 1 Gbit/s.
    #[must_use]
    pub fn lan() -> NetworkModel {
        let latency = (Duration::from_micros(300), Duration::from_micros(700));
        NetworkModel { latency, bits_per_second: 1_000_000_000, processing: Duration::from_micros(200) }
    }

    /// Several sites: 10 to 50 ms, 1 Gbit/s.
    #[must_use]
    pub fn wan() -> NetworkModel {
        NetworkModel { latency: (Duration::from_millis(10), Duration::from_millis(50)), ..NetworkModel::lan() }
    }

    /// One-way latency between two hosts. It is the same for every connection between them.
    pub(crate) fn latency_between(&self, seed: u64, a: u32, b: u32) -> Duration {
        let (low, high) = self.latency;
        let pair = u64::from(a.min(b)) << 32 | u64::from(a.max(b));
        let fraction = scramble(seed ^ scramble(pair)) >> 32;
        let spread_ns = u64::try_from((high - low).as_nanos()).expect("the nanoseconds of a latency fit in 64 bits");
        low + Duration::from_nanos((spread_ns * fraction) >> 32)
    }
}

/// The finaliser of SplitMix64: each output bit depends on all bits of `x`.
fn scramble(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// Transmission time of this many bytes.
pub(crate) fn transmission(bytes: usize, bits_per_second: u64) -> Duration {
    Duration::from_nanos(bytes as u64 * 8 * 1_000_000_000 / bits_per_second)
}

/// One of the two ends of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LinkEndId {
    pub(crate) link: u32,
    /// 0 or 1.
    pub(crate) end: u8,
}

impl LinkEndId {
    pub(crate) fn other(self) -> LinkEndId {
        LinkEndId { link: self.link, end: 1 - self.end }
    }
}

/// One TCP connection.
#[derive(Debug)]
pub(crate) struct SimulatedLink {
    pub(crate) ends: [SimulatedLinkEnd; 2],
    pub(crate) latency: Duration,
    /// When the link fell silent or was reset. From this time on, no frame arrives. `None` if neither has happened.
    pub(crate) silent_since: Option<Time>,
}

/// The state of a link at one of its ends.
#[derive(Debug)]
pub(crate) struct SimulatedLinkEnd {
    pub(crate) host: u32,
    /// Whether this side still has the link open. The other side may have closed it already.
    pub(crate) open: bool,
    /// When this side closed the link. Frames from this side that were not completely transmitted by then are lost.
    pub(crate) closed_at: Option<Time>,
    /// Time at which all frames that this side has sent so far are transmitted.
    pub(crate) busy_until: Time,
    /// Total length of the frames that this side has sent, but that its buffers have not accepted yet.
    pub(crate) unsent_bytes: usize,
    /// Bytes that the buffers have accepted, but that the mesh does not know of yet.
    pub(crate) unreported_bytes: usize,
}

impl SimulatedLink {
    pub(crate) fn between(a: u32, b: u32, latency: Duration) -> SimulatedLink {
        let end = |host| SimulatedLinkEnd {
            host,
            open: true,
            closed_at: None,
            busy_until: Time::ZERO,
            unsent_bytes: 0,
            unreported_bytes: 0,
        };
        SimulatedLink { ends: [end(a), end(b)], latency, silent_since: None }
    }

    pub(crate) fn end(&mut self, end: u8) -> &mut SimulatedLinkEnd {
        &mut self.ends[usize::from(end)]
    }

    pub(crate) fn host(&self, end: u8) -> u32 {
        self.ends[usize::from(end)].host
    }

    /// Whether a frame whose transmission ended at `departed` is delivered to the end `to` at `now`.
    pub(crate) fn delivers(&self, to: u8, departed: Time, now: Time) -> bool {
        let receiver = &self.ends[usize::from(to)];
        let sender = &self.ends[usize::from(1 - to)];
        receiver.open
            && self.silent_since.is_none_or(|since| now < since)
            && sender.closed_at.is_none_or(|closed| departed <= closed)
    }
}

/// Listen address of a host.
pub(crate) fn address(host: u32) -> SocketAddr {
    let [_, b, c, d] = host.to_be_bytes();
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, b, c, d)), 4030)
}

/// The host that listens at this address. `None` if it is not one of the first `hosts` hosts.
pub(crate) fn host_at(address: SocketAddr, hosts: usize) -> Option<u32> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    let [net, b, c, d] = ip.octets();
    let host = u32::from_be_bytes([0, b, c, d]);
    (net == 10 && address.port() == 4030 && (host as usize) < hosts).then_some(host)
}
