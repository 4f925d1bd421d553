//! Reads DNS questions and answers with a packet socket (packet(7), socket(7)). The socket sees all interfaces of its
//! network namespace. A filter in the kernel drops all packets that are not DNS messages. The names probe has no unsafe
//! calls outside this file.
//!
//! Packets that the filter drops also have a cost. The kernel runs the filter for each packet, and also copies the header of
//! each packet that leaves the host.

use std::io;
use std::mem::size_of;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::Path;
use std::time::Duration;

use nix::libc;
use rustix::io::Errno;
use rustix::net::sockopt;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::askers::run_in_host_netns;
use crate::connections::netns;

/// Maximum number of bytes captured per packet. Answers over UDP usually have at most 1,232 bytes, and at most 4,096 if
/// the server has a high limit. If an answer is longer, only the records that fit are read.
pub(super) const CAPTURE_MAX: usize = 4096 + 128;

/// Size of the receive buffer, in bytes. With 500 questions per second, it holds the questions and answers of half a second.
const BUFFER_BYTES: usize = 1024 * 1024;

/// Why DNS answers cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum PacketSocketError {
    /// No permission to open a packet socket.
    #[error("no permission to read DNS answers from the network: run as root or with CAP_NET_RAW")]
    Denied,
    /// The host's network namespace cannot be entered.
    #[error("cannot read the host's DNS answers: {0}")]
    Host(#[from] netns::NetnsProblem),
    /// Another error of the kernel.
    #[error("cannot read DNS answers from the network: {0}")]
    Failed(io::Error),
}

/// Where a packet was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PacketSighting {
    /// Index of the interface.
    pub(super) interface: u32,
    /// Whether the packet left the host's namespace through this interface. If not, it arrived through this interface.
    pub(super) is_outgoing: bool,
}

/// An open, non-blocking packet socket.
#[derive(Debug)]
pub(super) struct DnsPacketSocket(OwnedFd);

impl DnsPacketSocket {
    /// Opens a socket in the network namespace of process `door`. Also returns the CPU time that another thread spent
    /// on this. If the namespace of `door` is not readable, the socket is opened in this program's own namespace.
    pub(super) fn open(proc_root: &Path, door: u32) -> Result<(Self, Duration), PacketSocketError> {
        let (opened, cpu_time) = run_in_host_netns(proc_root, door, |_| Self::open_here())?;
        let packets = opened.map_err(|error| match Errno::from_io_error(&error) {
            Some(Errno::PERM | Errno::ACCESS) => PacketSocketError::Denied,
            _ => PacketSocketError::Failed(error),
        })?;
        Ok((packets, cpu_time))
    }

    fn open_here() -> io::Result<Self> {
        let kind = libc::SOCK_DGRAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // SAFETY: all arguments are numbers. With protocol 0 the socket gets no packets before its filter is set.
        let fd = unsafe { libc::socket(libc::AF_PACKET, kind, 0) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the kernel has just created this descriptor, and nothing else owns it.
        let packets = Self(unsafe { OwnedFd::from_raw_fd(fd) });
        packets.set_filter(&filter())?;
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

    /// Registers the socket with the current runtime, which then waits for packets.
    pub(super) fn watched(self) -> io::Result<AsyncFd<Self>> {
        // SAFETY: the socket owns its descriptor as long as it lives, and never replaces it.
        unsafe { AsyncFd::register_with_interest(self, Interest::READABLE) }.map_err(io::Error::from)
    }

    /// Reads the next packet into `buffer`, from its IP header on. `None` if no packet is waiting.
    pub(super) fn next<'a>(&self, buffer: &'a mut [u8]) -> io::Result<Option<(PacketSighting, &'a [u8])>> {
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
    pub(super) fn has_dropped(&self) -> bool {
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

impl AsFd for DnsPacketSocket {
    fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl AsRawFd for DnsPacketSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

/// The filter of the socket, in classic BPF. It accepts UDP packets over IPv4 and IPv6 that are DNS answers from port 53 or
/// DNS questions to port 53, and TCP segments with data from or to this port. Packets begin with their IP header. Packets that
/// leave through the loopback interface (index 1) are dropped, because they are seen again when they arrive.
#[rustfmt::skip] // one instruction per line
fn filter() -> [libc::sock_filter; 28] {
    const PACKET_OUTGOING: u32 = 4;
    const LOOPBACK: u32 = 1;
    const TCP: u32 = 6;
    const UDP: u32 = 17;
    const PUSH: u32 = 0x08;
    const DNS_PORT: u32 = 53;
    const IS_ANSWER: u32 = 0x80;
    const FRAGMENT_OFFSET: u32 = 0x1fff;
    let ancillary = |what: libc::c_int| (libc::SKF_AD_OFF + what).cast_unsigned();
    let step = |code: u32, jt, jf, k| libc::sock_filter { code: code as u16, jt, jf, k };
    let byte = |at| step(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, 0, 0, at);
    let half = |at| step(libc::BPF_LD | libc::BPF_H | libc::BPF_ABS, 0, 0, at);
    let word = |at| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, at);
    let byte_after = |at| step(libc::BPF_LD | libc::BPF_B | libc::BPF_IND, 0, 0, at);
    let half_after = |at| step(libc::BPF_LD | libc::BPF_H | libc::BPF_IND, 0, 0, at);
    // Four times the lower half of the byte at `at`: the length of an IPv4 header.
    let header_length = |at| step(libc::BPF_LDX | libc::BPF_B | libc::BPF_MSH, 0, 0, at);
    let fixed_header_length = |bytes| step(libc::BPF_LDX | libc::BPF_IMM, 0, 0, bytes);
    let skip = |steps| step(libc::BPF_JMP | libc::BPF_JA, 0, 0, steps);
    let equal = |k, then, or| step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, then, or, k);
    let any_bit = |k, then, or| step(libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K, then, or, k);
    let take = |bytes| step(libc::BPF_RET | libc::BPF_K, 0, 0, bytes);
    // `equal` and `any_bit` are jumps. They skip `then` steps if the condition is true, and `or` steps if it is false.
    // A comment names the target step if it is not the next step.
    [
        word(ancillary(libc::SKF_AD_PKTTYPE)),              //  0
        equal(PACKET_OUTGOING, 0, 2),                       //  1: else 4
        word(ancillary(libc::SKF_AD_IFINDEX)),              //  2
        equal(LOOPBACK, 23, 0),                             //  3: then 27
        word(ancillary(libc::SKF_AD_PROTOCOL)),             //  4
        equal(libc::ETH_P_IP as u32, 1, 0),                 //  5: then 7
        equal(libc::ETH_P_IPV6 as u32, 5, 20),              //  6: then 12, else 27
        half(6),                                            //  7: v4
        any_bit(FRAGMENT_OFFSET, 18, 0),                    //  8: then 27
        header_length(0),                                   //  9
        byte(9),                                            // 10: protocol
        skip(2),                                            // 11: to 14
        fixed_header_length(40),                            // 12: v6
        byte(6),                                            // 13: next header
        equal(TCP, 5, 0),                                   // 14: then 20
        equal(UDP, 0, 11),                                  // 15: else 27
        byte_after(8 + 2),                                  // 16: after the UDP header and the DNS id
        any_bit(IS_ANSWER, 0, 6),                           // 17: else 24
        half_after(0),                                      // 18: source port
        equal(DNS_PORT, 6, 7),                              // 19: then 26, else 27
        byte_after(13),                                     // 20: flags of TCP
        any_bit(PUSH, 0, 5),                                // 21: else 27
        half_after(0),                                      // 22: source port
        equal(DNS_PORT, 2, 0),                              // 23: then 26
        half_after(2),                                      // 24: destination port
        equal(DNS_PORT, 0, 1),                              // 25: else 27
        take(CAPTURE_MAX as u32),                           // 26
        take(0),                                            // 27
    ]
}

#[cfg(test)]
mod tests {
    use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};

    use super::*;

    #[test]
    fn without_the_capability_the_error_says_what_to_do() {
        let opened = std::thread::spawn(|| {
            let none = CapabilitySet::empty();
            set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none }).unwrap();
            DnsPacketSocket::open(Path::new("/proc"), std::process::id()).map(drop)
        });
        let error = opened.join().unwrap().unwrap_err();
        let want = "no permission to read DNS answers from the network: run as root or with CAP_NET_RAW";
        assert_eq!(error.to_string(), want);
    }

    mod needs_root {
        use std::collections::BTreeSet;
        use std::io::{Read, Write};
        use std::net::{TcpListener, TcpStream, UdpSocket};

        use super::*;
        use crate::new_netns::with_new_netns;

        #[test]
        fn only_questions_and_answers_pass_the_filter_and_each_only_once() {
            let test = || {
                let packets = DnsPacketSocket::open_here().unwrap();
                let message = |flags: u8, mark: u8| [0, 0, flags, 0, 0, 0, 0, 0, 0, 0, 0, 0, mark];
                // Packets are captured even if no program listens at their destination.
                let cases = [
                    // columns: source, destination, first byte of the DNS flags
                    ("127.0.0.9:53", "127.0.0.1:4000", 0x80),
                    ("127.0.0.9:54", "127.0.0.1:4000", 0x80),
                    ("127.0.0.9:53", "127.0.0.1:4000", 0),
                    ("[::1]:53", "[::1]:4000", 0x80),
                    ("[::1]:54", "[::1]:4000", 0x80),
                    ("[::1]:53", "[::1]:4000", 0x01),
                    ("127.0.0.9:53", "127.0.0.1:4000", 0x85),
                    ("127.0.0.9:4000", "127.0.0.1:53", 0x01),
                    ("127.0.0.9:4000", "127.0.0.1:53", 0x80),
                    ("127.0.0.9:4000", "127.0.0.1:54", 0x01),
                    ("127.0.0.9:53", "127.0.0.1:53", 0x01),
                    ("127.0.0.9:53", "127.0.0.1:53", 0x80),
                    ("[::1]:4000", "[::1]:53", 0x01),
                    ("[::1]:4000", "[::1]:53", 0x80),
                    ("[::1]:4000", "[::1]:54", 0x01),
                ];
                for (mark, (from, to, flags)) in (0..).zip(cases) {
                    UdpSocket::bind(from).unwrap().send_to(&message(flags, mark), to).unwrap();
                }
                let mut buffer = [0; CAPTURE_MAX];
                // The loopback delivers packets before `send_to` returns, also to the packet socket. If no program listens
                // at a port, the packet comes back inside an ICMP message. The filter drops this message, because it is not
                // UDP.
                let marks = std::iter::from_fn(|| {
                    packets.next(&mut buffer).unwrap().map(|(_, packet)| *packet.last().unwrap())
                });
                assert_eq!(marks.collect::<Vec<_>>(), [0, 3, 6, 7, 10, 11, 12]);
            };
            with_new_netns(test, |_, ()| ());
        }

        #[test]
        fn only_tcp_segments_with_data_of_the_dns_port_pass_the_filter() {
            let test = || {
                let packets = DnsPacketSocket::open_here().unwrap();
                for (mark, address) in (0..).step_by(2).zip(["127.0.0.9:53", "127.0.0.9:54", "[::1]:53", "[::1]:54"]) {
                    let listener = TcpListener::bind(address).unwrap();
                    let mut client = TcpStream::connect(address).unwrap();
                    client.write_all(&[mark]).unwrap();
                    let (mut server, _) = listener.accept().unwrap();
                    server.read_exact(&mut [0]).unwrap();
                    server.write_all(&[mark + 1]).unwrap();
                    client.read_exact(&mut [0]).unwrap();
                }
                let mut buffer = [0; CAPTURE_MAX];
                let marks = std::iter::from_fn(|| {
                    packets.next(&mut buffer).unwrap().map(|(_, packet)| *packet.last().unwrap())
                });
                // A busy machine may send a segment twice.
                assert_eq!(marks.collect::<BTreeSet<_>>(), [0, 1, 4, 5].into());
            };
            with_new_netns(test, |_, ()| ());
        }

        #[test]
        fn dropped_packets_are_reported() {
            let test = || {
                let packets = DnsPacketSocket::open_here().unwrap();
                assert!(!packets.has_dropped());
                let from = UdpSocket::bind("127.0.0.9:53").unwrap();
                let mut answer = [0; 1000];
                answer[2] = 0x80;
                for _ in 0..4096 {
                    from.send_to(&answer, ("127.0.0.1", 9)).unwrap();
                }
                assert!(packets.has_dropped());
                assert!(!packets.has_dropped(), "drops are reported once");
            };
            with_new_netns(test, |_, ()| ());
        }
    }
}
