//! A packet socket with a filter in classic BPF (packet(7), socket(7)). It sees all interfaces of its network namespace.
//!
//! Packets that the filter drops also have a cost. The kernel runs the filter for each packet, and also copies the header of
//! each packet that leaves the host. So each filter passes a sample of the other packets, which shows their number for the
//! [budget](probe_base::event_budget). Programs at the tracepoints of network devices are no way out: they cost more than half as much.

pub(crate) mod steps;

use std::io;
use std::mem::size_of;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

use nix::libc;
use probe_base::event_budget::KernelEvents;
use rustix::io::Errno;
use rustix::net::sockopt;

use steps::{ancillary, any_bit, take};

/// Size of the receive buffer, in bytes. With 500 DNS queries per second, it holds the queries and responses of half a second.
const BUFFER_BYTES: usize = 1024 * 1024;

/// A packet counts at each interface that it passes.
pub(crate) const PACKETS: KernelEvents = KernelEvents { name: "packets", cost: Duration::from_nanos(300) };

/// One in this many other packets passes, at random. Must be a power of two.
pub(crate) const PACKETS_PER_SAMPLE: u32 = 4096;

/// Length of such a sample: only the version of IP leaves the kernel.
pub(crate) const SAMPLE_BYTES: usize = 1;

/// Where a packet was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PacketSighting {
    /// Index of the interface.
    pub(crate) interface: u32,
    /// Whether the packet left the host's namespace through this interface. If not, it arrived through this interface.
    pub(crate) is_outgoing: bool,
}

/// An open, non-blocking packet socket.
#[derive(Debug)]
pub(crate) struct PacketSocket(OwnedFd);

impl PacketSocket {
    /// Opens a socket in the network namespace of this thread. It gets the packets that the filter accepts. The filter rejects a
    /// packet by a jump to the step after its last one.
    pub(crate) fn open(filter: &[libc::sock_filter]) -> io::Result<Self> {
        let kind = libc::SOCK_DGRAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // SAFETY: all arguments are numbers. With protocol 0 the socket gets no packets before its filter is set.
        let fd = unsafe { libc::socket(libc::AF_PACKET, kind, 0) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the kernel has just created this descriptor, and nothing else owns it.
        let packets = Self(unsafe { OwnedFd::from_raw_fd(fd) });
        let sample =
            [ancillary(libc::SKF_AD_RANDOM), any_bit(PACKETS_PER_SAMPLE - 1, 1, 0), take(SAMPLE_BYTES as u32), take(0)];
        packets.set_filter(&[filter, &sample].concat())?;
        // A buffer above the system's limit needs CAP_NET_ADMIN. Without this capability, a smaller buffer is enough.
        if sockopt::set_socket_recv_buffer_size_force(&packets, BUFFER_BYTES).is_err() {
            let _ = sockopt::set_socket_recv_buffer_size(&packets, BUFFER_BYTES);
        }
        packets.bind()?;
        Ok(packets)
    }

    fn set_filter(&self, filter: &[libc::sock_filter]) -> io::Result<()> {
        let program = libc::sock_fprog {
            len: u16::try_from(filter.len()).expect("the filter has a few dozen steps"),
            filter: filter.as_ptr().cast_mut(),
        };
        let length = size_of::<libc::sock_fprog>() as libc::socklen_t;
        // SAFETY: `program` and the steps it points to live through the call, which copies them and does not change them.
        let result = unsafe {
            let program = (&raw const program).cast();
            libc::setsockopt(self.as_raw_fd(), libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, program, length)
        };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }

    /// Starts to receive packets from all interfaces (index 0).
    fn bind(&self) -> io::Result<()> {
        // SAFETY: all zeroes is a valid value of this struct of numbers.
        let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
        address.sll_family = libc::AF_PACKET as libc::sa_family_t;
        address.sll_protocol = (libc::ETH_P_ALL as u16).to_be();
        let length = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
        // SAFETY: `address` lives through the call, and `length` is its size.
        let result = unsafe { libc::bind(self.as_raw_fd(), (&raw const address).cast(), length) };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }

    /// Reads the next packet into `buffer`, from its IP header on. `None` if no packet is waiting.
    pub(crate) fn next<'a>(&self, buffer: &'a mut [u8]) -> io::Result<Option<(PacketSighting, &'a [u8])>> {
        // SAFETY: all zeroes is a valid value of this struct of numbers.
        let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
        let mut length = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
        // SAFETY: `buffer`, `address` and `length` live through the call, and both lengths are those of the values.
        let read = unsafe {
            let to = buffer.as_mut_ptr().cast();
            let from = (&raw mut address).cast();
            libc::recvfrom(self.as_raw_fd(), to, buffer.len(), 0, from, &raw mut length)
        };
        let Ok(read) = usize::try_from(read) else {
            let error = io::Error::last_os_error();
            return match Errno::from_io_error(&error) {
                Some(Errno::AGAIN | Errno::INTR) => Ok(None),
                _ => Err(error),
            };
        };
        let interface = address.sll_ifindex.cast_unsigned();
        let is_outgoing = address.sll_pkttype == libc::PACKET_OUTGOING;
        Ok(buffer.get(..read).map(|packet| (PacketSighting { interface, is_outgoing }, packet)))
    }

    /// Whether the kernel has dropped packets since the last call because the buffer was full.
    pub(crate) fn has_dropped(&self) -> bool {
        let mut stats = libc::tpacket_stats { tp_packets: 0, tp_drops: 0 };
        let mut length = size_of::<libc::tpacket_stats>() as libc::socklen_t;
        // SAFETY: both pointers are to values that live through the call, and `length` is the size of `stats`.
        let result = unsafe {
            let stats = (&raw mut stats).cast();
            libc::getsockopt(self.as_raw_fd(), libc::SOL_PACKET, libc::PACKET_STATISTICS, stats, &raw mut length)
        };
        result == 0 && stats.tp_drops > 0
    }
}

impl AsFd for PacketSocket {
    fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl AsRawFd for PacketSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}
