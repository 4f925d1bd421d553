//! Opens a [`PacketSocket`] for DNS questions and answers, on a host without eBPF.

use std::io;
use std::path::Path;
use std::time::Duration;

use connections::netns;
use connections::netns::run_in_host_netns;
use nix::libc;
use rustix::io::Errno;

use crate::packet_socket::PacketSocket;
use crate::packet_socket::steps::{
    LOOPBACK, PACKET_OUTGOING, TCP, ancillary, any_bit, byte, byte_after, equal, fixed_header_length, half, half_after,
    header_length, skip, take,
};

/// Maximum number of bytes captured per packet. Answers over UDP usually have at most 1,232 bytes, and at most 4,096 if
/// the server has a high limit. If an answer is longer, only the records that fit are read.
pub(super) const CAPTURE_MAX: usize = 4096 + 128;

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

/// Opens a socket in the network namespace of process `door`. Also returns the CPU time that another thread spent
/// on this. If the namespace of `door` is not readable, the socket is opened in this program's own namespace.
pub(super) fn open(proc_root: &Path, door: u32) -> Result<(PacketSocket, Duration), PacketSocketError> {
    let (opened, cpu_time) = run_in_host_netns(proc_root, door, |_| PacketSocket::open(&filter()))?;
    let packets = opened.map_err(|error| match Errno::from_io_error(&error) {
        Some(Errno::PERM | Errno::ACCESS) => PacketSocketError::Denied,
        _ => PacketSocketError::Failed(error),
    })?;
    Ok((packets, cpu_time))
}

/// The filter of the socket, in classic BPF. It accepts UDP packets over IPv4 and IPv6 that are DNS answers from port 53 or
/// DNS questions to port 53, and TCP segments with data from or to this port. Packets begin with their IP header. Packets that
/// leave through the loopback interface (index 1) count as other packets, because they are seen again when they arrive.
#[rustfmt::skip] // one instruction per line
fn filter() -> [libc::sock_filter; 27] {
    const UDP: u32 = 17;
    const PUSH: u32 = 0x08;
    const DNS_PORT: u32 = 53;
    const IS_ANSWER: u32 = 0x80;
    const FRAGMENT_OFFSET: u32 = 0x1fff;
    // A comment names the target step if it is not the next step. Step 27 rejects a packet.
    [
        ancillary(libc::SKF_AD_PKTTYPE),                    //  0
        equal(PACKET_OUTGOING, 0, 2),                       //  1: else 4
        ancillary(libc::SKF_AD_IFINDEX),                    //  2
        equal(LOOPBACK, 23, 0),                             //  3: then 27
        ancillary(libc::SKF_AD_PROTOCOL),                   //  4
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
            open(Path::new("/proc"), std::process::id()).map(drop)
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
        use crate::packet_socket::SAMPLE_BYTES;
        use testnetns::with_new_netns;

        /// The last byte of each waiting packet, without the samples.
        fn marks(packets: &PacketSocket) -> Vec<u8> {
            let mut buffer = [0; CAPTURE_MAX];
            let mut marks = Vec::new();
            while let Some((_, packet)) = packets.next(&mut buffer).unwrap() {
                marks.extend(packet[SAMPLE_BYTES..].last());
            }
            marks
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn only_questions_and_answers_pass_the_filter_and_each_only_once() {
            let test = || {
                let packets = PacketSocket::open(&filter()).unwrap();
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
                // The loopback delivers packets before `send_to` returns, also to the packet socket. If no program listens
                // at a port, the packet comes back inside an ICMP message. The filter drops this message, because it is not
                // UDP.
                assert_eq!(marks(&packets), [0, 3, 6, 7, 10, 11, 12]);
            };
            with_new_netns(test, |_, ()| ());
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn only_tcp_segments_with_data_of_the_dns_port_pass_the_filter() {
            let test = || {
                let packets = PacketSocket::open(&filter()).unwrap();
                for (mark, address) in (0..).step_by(2).zip(["127.0.0.9:53", "127.0.0.9:54", "[::1]:53", "[::1]:54"]) {
                    let listener = TcpListener::bind(address).unwrap();
                    let mut client = TcpStream::connect(address).unwrap();
                    client.write_all(&[mark]).unwrap();
                    let (mut server, _) = listener.accept().unwrap();
                    server.read_exact(&mut [0]).unwrap();
                    server.write_all(&[mark + 1]).unwrap();
                    client.read_exact(&mut [0]).unwrap();
                }
                // A busy machine may send a segment twice.
                assert_eq!(BTreeSet::from_iter(marks(&packets)), [0, 1, 4, 5].into());
            };
            with_new_netns(test, |_, ()| ());
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn dropped_packets_are_reported() {
            let test = || {
                let packets = PacketSocket::open(&filter()).unwrap();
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
