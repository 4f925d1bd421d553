//! The payload of UDP or TCP in an IP packet (RFC 768, 791, 8200, 9293).

use std::net::{IpAddr, SocketAddr};

const TCP: u8 = 6;
const UDP: u8 = 17;
const UDP_HEADER: usize = 8;
const IPV4_HEADER_MIN: usize = 20;
const IPV6_HEADER: usize = 40;

/// A UDP datagram or a TCP segment, with its source and destination.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Datagram<'a> {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    pub(super) is_tcp: bool,
    /// The captured part of the payload, without later fragments.
    pub(super) payload: &'a [u8],
}

impl<'a> Datagram<'a> {
    /// Finds the datagram in `packet`, which begins with its IP header. `None` if the packet is invalid, has another protocol,
    /// is not the first fragment, or has IPv6 extension headers.
    pub(super) fn in_packet(packet: &'a [u8]) -> Option<Self> {
        let (from, to, protocol, datagram) = match packet.first()? >> 4 {
            4 => ipv4(packet)?,
            6 => ipv6(packet)?,
            _ => return None,
        };
        let [from_port, to_port, length] = [0, 2, 4].map(|at| Some(u16::from_be_bytes(array(datagram, at)?)));
        let payload = match protocol {
            // A fragment, or a packet that was captured in part, is shorter than its length field says.
            UDP => datagram.get(UDP_HEADER..usize::from(length?).min(datagram.len()))?,
            TCP => datagram.get(usize::from(datagram.get(12)? >> 4) * 4..)?,
            _ => return None,
        };
        let from = SocketAddr::new(from, from_port?);
        let to = SocketAddr::new(to, to_port?);
        Some(Self { from, to, is_tcp: protocol == TCP, payload })
    }

    /// The DNS messages in the payload. Over TCP, each message follows its length (RFC 1035, section 4.2.2). Segments are not
    /// joined, so the last message can be incomplete.
    pub(super) fn messages(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let is_tcp = self.is_tcp;
        let mut rest = self.payload;
        std::iter::from_fn(move || {
            let (length, bytes) = match rest.split_first_chunk()? {
                (length, bytes) if is_tcp => (usize::from(u16::from_be_bytes(*length)), bytes),
                _ => (rest.len(), rest),
            };
            let message;
            (message, rest) = bytes.split_at(length.min(bytes.len()));
            (!message.is_empty()).then_some(message)
        })
    }
}

/// Source, destination, protocol and payload of an IP packet.
type IpPacket<'a> = (IpAddr, IpAddr, u8, &'a [u8]);

fn ipv4(packet: &[u8]) -> Option<IpPacket<'_>> {
    let header = usize::from(packet.first()? & 0x0f) * 4;
    let is_first = u16::from_be_bytes(array(packet, 6)?) & 0x1fff == 0;
    if header < IPV4_HEADER_MIN || !is_first {
        return None;
    }
    Some((array::<4>(packet, 12)?.into(), array::<4>(packet, 16)?.into(), *packet.get(9)?, packet.get(header..)?))
}

fn ipv6(packet: &[u8]) -> Option<IpPacket<'_>> {
    let from = array::<16>(packet, 8)?.into();
    let to = array::<16>(packet, 24)?.into();
    Some((from, to, *packet.get(6)?, packet.get(IPV6_HEADER..)?))
}

/// The `N` bytes at `at`.
fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// Packets as they are on the wire, for tests.
#[cfg(test)]
pub(super) mod packets {
    use super::{UDP, UDP_HEADER};

    /// A UDP datagram from port `from` to port `to`.
    pub(in crate::names) fn udp(from: u16, to: u16, payload: &[u8]) -> Vec<u8> {
        let length = u16::try_from(UDP_HEADER + payload.len()).unwrap();
        [from, to, length, 0].into_iter().flat_map(u16::to_be_bytes).chain(payload.iter().copied()).collect()
    }

    /// An IPv4 packet from 192.0.2.53 to 192.0.2.7 with `options` bytes of options. `fragment` has the flags and the offset.
    pub(in crate::names) fn ipv4(options: usize, protocol: u8, fragment: u16, datagram: &[u8]) -> Vec<u8> {
        let mut packet = vec![0x45 + u8::try_from(options / 4).unwrap(), 0, 0, 0, 0, 0];
        packet.extend(fragment.to_be_bytes());
        packet.extend([64, protocol, 0, 0, 192, 0, 2, 53, 192, 0, 2, 7]);
        packet.extend(std::iter::repeat_n(1, options));
        packet.extend(datagram);
        packet
    }

    /// An IPv6 packet from 2001:db8::53 to 2001:db8::7.
    pub(in crate::names) fn ipv6(next: u8, datagram: &[u8]) -> Vec<u8> {
        let mut packet = vec![0x60, 0, 0, 0, 0, 0, next, 64];
        for last in [0x53, 7] {
            packet.extend([0x20, 0x01, 0x0d, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, last]);
        }
        packet.extend(datagram);
        packet
    }

    /// The usual packet: UDP over IPv4.
    pub(in crate::names) fn plain(from: u16, to: u16, payload: &[u8]) -> Vec<u8> {
        ipv4(0, UDP, 0, &udp(from, to, payload))
    }
}

#[cfg(test)]
mod tests {
    use super::packets::{ipv4, ipv6, udp};
    use super::*;

    #[test]
    fn datagrams_are_found_in_packets_of_both_versions() {
        let datagram = udp(53, 4000, b"payload");
        let v4 = "192.0.2.53:53 192.0.2.7:4000";
        let v6 = "[2001:db8::53]:53 [2001:db8::7]:4000";
        let cases = [
            ("v4", ipv4(0, UDP, 0, &datagram), Some((v4, "payload"))),
            ("v4 with options", ipv4(8, UDP, 0, &datagram), Some((v4, "payload"))),
            ("v4, more fragments follow", ipv4(0, UDP, 0x2000, &datagram), Some((v4, "payload"))),
            ("v4, a later fragment", ipv4(0, UDP, 100, &datagram), None),
            ("v4, ICMP", ipv4(0, 1, 0, &datagram), None),
            ("v4, cut", ipv4(0, UDP, 0, &datagram[..UDP_HEADER + 3]), Some((v4, "pay"))),
            ("v4, cut in its header", ipv4(0, UDP, 0, &datagram[..UDP_HEADER - 1]), None),
            ("v4, padded", ipv4(0, UDP, 0, &[&datagram[..], &[0; 20]].concat()), Some((v4, "payload"))),
            ("v6", ipv6(UDP, &datagram), Some((v6, "payload"))),
            ("v6 with an extension", ipv6(0, &datagram), None),
            ("v5", [&[0x50], &ipv4(0, UDP, 0, &datagram)[1..]].concat(), None),
            ("nothing", Vec::new(), None),
        ];
        for (what, packet, want) in cases {
            let got = Datagram::in_packet(&packet)
                .map(|datagram| (format!("{} {}", datagram.from, datagram.to), datagram.payload));
            assert_eq!(got, want.map(|(way, payload)| (way.to_owned(), payload.as_bytes())), "{what}");
        }
    }

    #[test]
    fn a_tcp_segment_has_messages_that_follow_their_lengths() {
        let cases: [(&[u8], &[&[u8]]); 5] = [
            (b"\0\x03one", &[b"one"]),
            (b"\0\x03one\0\x03two", &[b"one", b"two"]),
            (b"\0\x03one\xff\xfflong", &[b"one", b"long"]),
            (b"\0\x03one\0\0\0\0", &[b"one"]),
            (b"\0", &[]),
        ];
        let mut header = [0; 32];
        header[12] = 8 << 4;
        for (payload, want) in cases {
            let segment = [&header, payload].concat();
            for packet in [ipv4(0, TCP, 0, &segment), ipv6(TCP, &segment)] {
                assert_eq!(Datagram::in_packet(&packet).unwrap().messages().collect::<Vec<_>>(), want);
            }
        }
    }
}
