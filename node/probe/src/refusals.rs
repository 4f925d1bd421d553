//! Sees which clients this host refuses on some ports. A refused connection has no socket, so no other source knows of it.
//!
//! A packet socket reads the resets and ICMP errors that leave the host. It is open only while a port in use is closed, so it costs nothing at rest.
//! On a busy host, it is open only for a part of that time.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Instant;

use connections::netns::run_in_host_netns;
use nix::libc;
use probe_base::event_budget::EventBudget;
use topology::model::signal::Signal;

use crate::packet_socket::steps::{
    LOOPBACK, PACKET_OUTGOING, TCP, ancillary, byte, byte_after, equal, fixed_header_length, half_after, header_length,
    skip, take, word_after,
};
use crate::packet_socket::{PACKETS, PACKETS_PER_SAMPLE, PacketSocket, SAMPLE_BYTES};

/// The longest header of IPv4, that of ICMP, and the quoted packet up to its ports.
const CAPTURE_BYTES: usize = 60 + ICMP_HEADER_BYTES + 60 + 4;
const ICMP_HEADER_BYTES: usize = 8;

/// Maximum number of packets that one call reads. The kernel drops the rest of a flood.
const PACKETS_MAX: usize = 2048;

/// Maximum number of signals of one call.
const SIGNALS_MAX: usize = 256;

/// The refusals of a host.
#[derive(Debug)]
pub struct Refusals {
    proc_root: PathBuf,
    socket: Option<PacketSocket>,
    budget: EventBudget,
}

impl Refusals {
    /// For the host whose `/proc` is at `proc_root`.
    #[must_use]
    pub fn new(proc_root: PathBuf) -> Self {
        Self { proc_root, socket: None, budget: EventBudget::new(PACKETS, Instant::now()) }
    }

    /// The refusals on these ports since the last call, if that call has named any port, and why some or all may be missing.
    /// Never waits.
    pub fn take(&mut self, ports: &BTreeSet<u16>, now: Instant) -> (Vec<Signal>, Option<String>) {
        match self.read(ports, now) {
            Ok(signals) => (signals, self.budget.problem(now, "the clients of a closed port")),
            Err(error) => {
                (Vec::new(), Some(format!("cannot see the clients of a closed port, which needs CAP_NET_RAW: {error}")))
            }
        }
    }

    fn read(&mut self, ports: &BTreeSet<u16>, now: Instant) -> io::Result<Vec<Signal>> {
        let is_wanted = !ports.is_empty() && self.budget.pause(now).is_none();
        let Some(socket) = self.socket.take().filter(|_| is_wanted) else {
            self.socket = is_wanted.then(|| self.open()).transpose()?;
            return Ok(Vec::new());
        };
        let mut refused = BTreeSet::new();
        let mut buffer = [0; CAPTURE_BYTES];
        for _ in 0..PACKETS_MAX {
            let Some((_, packet)) = socket.next(&mut buffer)? else { break };
            self.budget.spend(now, if packet.len() == SAMPLE_BYTES { PACKETS_PER_SAMPLE.into() } else { 1 });
            refused.extend(client_and_server(packet).filter(|(_, server)| ports.contains(&server.port())));
        }
        self.socket = Some(socket);
        Ok(refused.into_iter().take(SIGNALS_MAX).map(|(client, server)| Signal::Refused { server, client }).collect())
    }

    fn open(&self) -> io::Result<PacketSocket> {
        let opened = run_in_host_netns(&self.proc_root, 1, |_| PacketSocket::open(&filter()));
        opened.map_err(io::Error::other)?.0
    }
}

/// The ends of the connection that a reset or an ICMP error refuses.
fn client_and_server(packet: &[u8]) -> Option<(IpAddr, SocketAddr)> {
    let port = |segment: &[u8], at: usize| Some(u16::from_be_bytes(*segment.get(at..)?.first_chunk()?));
    match parts(packet)? {
        (TCP, [server, client], reset) => Some((client, (server, port(reset, 0)?).into())),
        (_, _, error) => {
            let (TCP, [client, server], syn) = parts(error.get(ICMP_HEADER_BYTES..)?)? else { return None };
            Some((client, (server, port(syn, 2)?).into()))
        }
    }
}

/// The protocol, the source and destination, and the payload of a packet (RFC 791, RFC 8200).
fn parts(packet: &[u8]) -> Option<(u32, [IpAddr; 2], &[u8])> {
    let v4 = |at: usize| Some(IpAddr::from(*packet.get(at..)?.first_chunk::<4>()?));
    let v6 = |at: usize| Some(IpAddr::from(*packet.get(at..)?.first_chunk::<16>()?));
    let first = *packet.first()?;
    let (protocol, ends, header_bytes) = match first >> 4 {
        4 => (packet.get(9)?, [v4(12)?, v4(16)?], 4 * usize::from(first & 0xf)),
        _ => (packet.get(6)?, [v6(8)?, v6(24)?], 40),
    };
    Some(((*protocol).into(), ends, packet.get(header_bytes..)?))
}

/// Accepts the responses to a SYN for a closed port: they have the flags RST and ACK, and the sequence number 0 (RFC 9293, 3.10.7.1).
/// kube-proxy responds with "port unreachable" instead (RFC 792, RFC 4443).
#[rustfmt::skip] // one instruction per line
fn filter() -> [libc::sock_filter; 23] {
    const RST_AND_ACK: u32 = 0x14;
    const ICMP: [u32; 2] = [1, 58];
    const PORT_UNREACHABLE: [u32; 2] = [0x0303, 0x0104];
    // A comment names the target step if it is not the next step. Step 23 rejects a packet.
    [
        ancillary(libc::SKF_AD_PKTTYPE),        //  0
        equal(PACKET_OUTGOING, 0, 21),          //  1: else 23
        ancillary(libc::SKF_AD_IFINDEX),        //  2
        equal(LOOPBACK, 19, 0),                 //  3: then 23
        ancillary(libc::SKF_AD_PROTOCOL),       //  4
        equal(libc::ETH_P_IP as u32, 1, 0),     //  5: then 7
        equal(libc::ETH_P_IPV6 as u32, 3, 16),  //  6: then 10, else 23
        header_length(0),                       //  7: v4
        byte(9),                                //  8: protocol
        skip(2),                                //  9: to 12
        fixed_header_length(40),                // 10: v6
        byte(6),                                // 11: next header
        equal(TCP, 0, 4),                       // 12: else 17
        byte_after(13),                         // 13: flags
        equal(RST_AND_ACK, 0, 8),               // 14: else 23
        word_after(4),                          // 15: sequence number
        equal(0, 5, 6),                         // 16: then 22, else 23
        equal(ICMP[0], 1, 0),                   // 17: then 19
        equal(ICMP[1], 0, 4),                   // 18: else 23
        half_after(0),                          // 19: type and code
        equal(PORT_UNREACHABLE[0], 1, 0),       // 20: then 22
        equal(PORT_UNREACHABLE[1], 0, 1),       // 21: else 23
        take(CAPTURE_BYTES as u32),             // 22
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_of_both_versions_of_ip_names_its_client_and_its_server() {
        let v4 = [&[0x46][..], &[0; 8], &[6, 0, 0], &[10, 0, 0, 1], &[192, 0, 2, 7], &[0; 4], &[1, 187]].concat();
        let v6 = [&[0x60][..], &[0; 5], &[6], &[0; 16], &[1], &[0xfd], &[0; 14], &[7], &[0, 80]].concat();
        let icmp = [&[0x45][..], &[0; 8], &[1], &[0; 10], &[3, 3], &[0; 6], &v4, &[0, 80]].concat();
        let text = |packet| client_and_server(packet).map(|(client, server)| format!("{client} {server}"));
        assert_eq!(text(&v4).unwrap(), "192.0.2.7 10.0.0.1:443");
        assert_eq!(text(&v6).unwrap(), "fd00::7 [::1]:80");
        assert_eq!(text(&v4[..25]), None);
        assert_eq!(text(&icmp).unwrap(), "10.0.0.1 192.0.2.7:80");
    }

    mod needs_root {
        use std::net::UdpSocket;
        use std::time::Duration;

        use testnetns::enter_new_netns;

        use super::*;

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn many_other_packets_close_the_socket_and_are_reported() {
            enter_new_netns();
            let start = Instant::now();
            let mut refusals = Refusals::new("/proc".into());
            // With this cost, one sample exceeds the budget of any machine.
            let events = probe_base::event_budget::KernelEvents { cost: Duration::from_millis(100), ..PACKETS };
            refusals.budget = EventBudget::new(events, start);
            refusals.socket = Some(PacketSocket::open(&filter()).unwrap());
            let socket = UdpSocket::bind("127.0.0.1:4000").unwrap();
            for _ in 0..15 * PACKETS_PER_SAMPLE {
                socket.send_to(b"no refusal", "127.0.0.1:4000").unwrap();
            }
            for second in [20, 21] {
                let (signals, problem) = refusals.take(&[80].into(), start + Duration::from_secs(second));
                assert!(signals.is_empty() && problem.is_some_and(|problem| problem.starts_with("too many packets")));
            }
            assert!(refusals.socket.is_none());
        }
    }
}
