//! The peer record contains what other peers need to know about a peer: how to reach it and how to verify its
//! heartbeats. The mesh publishes the record as an entry of the peer's own origin.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bytes::Bytes;
use minicbor::Decoder;
use minicbor::encode::{self, Encoder, Write};

use crate::wire::{CborFields, MalformedCbor};

/// Key of the peer record, the only entry that the mesh writes itself.
pub const PEER_RECORD_KEY: &[u8] = b"peer";

/// Maximum length of [`PeerRecord::agent`] in bytes.
pub const AGENT_BYTES_MAX: usize = 64;

/// Maximum number of [`PeerRecord::addresses`].
pub const ADDRESSES_MAX: usize = 16;

/// Version of the encoding. Increase it if older peers would misread the new encoding. A new field at the end needs no
/// new version, because older peers ignore it.
const FORMAT: u32 = 1;

const IPV4_BYTES: usize = 4 + 2;
const IPV6_BYTES: usize = 16 + 2;

/// The addresses of a peer, and the data to verify its heartbeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerRecord {
    /// Name and version of the program.
    pub agent: String,
    /// Addresses at which the peer listens. The address that is most likely to work is first.
    pub addresses: Vec<SocketAddr>,
    /// Number of the current heartbeat chain, see [`HeartbeatChain`](crate::wire::signing::HeartbeatChain).
    pub chain: u32,
    /// The first element of this chain, the anchor. Other peers verify the heartbeats with it.
    pub anchor: [u8; 8],
    /// Time between two heartbeats, in milliseconds.
    pub beat_ms: u32,
}

/// Why an entry is not a valid peer record.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerRecordError {
    /// A newer release wrote the record in another format.
    #[error("peer record has format {0}, expected {FORMAT}")]
    Format(u32),
    /// The record is not CBOR, or has other fields than expected.
    #[error("malformed peer record at byte {at}")]
    Malformed {
        /// Position of the first byte that was not read.
        at: usize,
    },
    /// The agent is longer than [`AGENT_BYTES_MAX`].
    #[error("agent of {bytes} bytes, at most {AGENT_BYTES_MAX} are allowed")]
    AgentTooLong {
        /// Length of the agent.
        bytes: usize,
    },
    /// There are more than [`ADDRESSES_MAX`] addresses.
    #[error("{addresses} addresses, at most {ADDRESSES_MAX} are allowed")]
    TooManyAddresses {
        /// Number of addresses.
        addresses: u64,
    },
}

impl From<MalformedCbor> for PeerRecordError {
    fn from(malformed: MalformedCbor) -> PeerRecordError {
        PeerRecordError::Malformed { at: malformed.at }
    }
}

impl PeerRecord {
    /// Encodes the record as a CBOR array. If the agent or the list of addresses is too long, its end is cut off. The
    /// interface number of a link-local address is omitted, because it is valid only on this host.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        self.write(&mut Encoder::new(&mut bytes)).expect("writing to memory does not fail");
        bytes.into()
    }

    fn write<W: Write>(&self, e: &mut Encoder<W>) -> Result<(), encode::Error<W::Error>> {
        let PeerRecord { agent, addresses, chain, anchor, beat_ms } = self;
        let agent = &agent[..agent.floor_char_boundary(AGENT_BYTES_MAX)];
        let addresses = &addresses[..addresses.len().min(ADDRESSES_MAX)];
        e.array(6)?.u32(FORMAT)?.str(agent)?.array(addresses.len() as u64)?;
        for address in addresses {
            e.bytes(&address_bytes(address))?;
        }
        e.u32(*chain)?.bytes(anchor)?.u32(*beat_ms)?.ok()
    }

    /// Decodes a record. Addresses of unknown kinds are omitted.
    ///
    /// # Errors
    /// [`PeerRecordError`]
    pub fn decode(bytes: &[u8]) -> Result<PeerRecord, PeerRecordError> {
        let mut decoder = Decoder::new(bytes);
        let mut fields = CborFields::open(&mut decoder)?;
        match fields.u32()? {
            FORMAT => {}
            format => return Err(PeerRecordError::Format(format)),
        }
        let agent = match fields.str()? {
            agent if agent.len() > AGENT_BYTES_MAX => return Err(PeerRecordError::AgentTooLong { bytes: agent.len() }),
            agent => agent.to_owned(),
        };
        let addresses = read_addresses(fields.array()?)?;
        let chain = fields.u32()?;
        let anchor = fields.fixed()?;
        let beat_ms = fields.u32()?;
        fields.skip()?;
        match decoder.position() {
            at if at < bytes.len() => Err(PeerRecordError::Malformed { at }),
            _ => Ok(PeerRecord { agent, addresses, chain, anchor, beat_ms }),
        }
    }
}

fn read_addresses(mut fields: CborFields<'_, '_>) -> Result<Vec<SocketAddr>, PeerRecordError> {
    if fields.left() > ADDRESSES_MAX as u64 {
        return Err(PeerRecordError::TooManyAddresses { addresses: fields.left() });
    }
    let mut addresses = Vec::new();
    while fields.left() > 0 {
        addresses.extend(address(fields.bytes()?));
    }
    Ok(addresses)
}

/// The IP address, then the port, both big-endian.
fn address_bytes(address: &SocketAddr) -> Vec<u8> {
    let mut bytes = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    bytes.extend(address.port().to_be_bytes());
    bytes
}

fn address(bytes: &[u8]) -> Option<SocketAddr> {
    let (ip, port) = bytes.split_last_chunk()?;
    let ip = match bytes.len() {
        IPV4_BYTES => Ipv4Addr::from_octets(ip.try_into().ok()?).into(),
        IPV6_BYTES => Ipv6Addr::from_octets(ip.try_into().ok()?).into(),
        _ => return None,
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record is the same after encoding and decoding, unless it exceeds a limit or contains an interface number.
    #[test]
    fn a_decoded_record_is_equal_up_to_the_limits() {
        let v4: SocketAddr = "192.0.2.1:4030".parse().unwrap();
        let v6: SocketAddr = "[2001:db8::1]:4030".parse().unwrap();
        let scoped: SocketAddr = "[fe80::1%7]:4030".parse().unwrap();
        let unscoped: SocketAddr = "[fe80::1]:4030".parse().unwrap();
        let long = "ä".repeat(40);
        // Columns: the record before encoding; the record after decoding.
        let cases = [
            (roster("scope/0.1.0", &[v4, v6]), roster("scope/0.1.0", &[v4, v6])),
            (roster("", &[]), roster("", &[])),
            (roster("", &[scoped]), roster("", &[unscoped])),
            (roster("", &[v4; 17]), roster("", &[v4; 16])),
            (roster(&long, &[]), roster(&"ä".repeat(32), &[])),
            (roster(&format!("x{long}"), &[]), roster(&format!("x{}", "ä".repeat(31)), &[])),
        ];
        for (roster, want) in cases {
            assert_eq!(PeerRecord::decode(&roster.encode()), Ok(want), "{roster:?}");
        }
    }

    /// Peers of different releases must agree on the encoding.
    #[test]
    fn the_encoding_of_a_record_does_not_change() {
        let roster = roster("s", &["192.0.2.1:4030".parse().unwrap()]);
        assert_eq!(roster.encode(), bytes(&[], 6));
    }

    #[test]
    fn invalid_records_are_refused() {
        let long = [&[0x86, 1, 0x78, 65], [b'a'; 65].as_slice()].concat();
        let malformed = |at| Err(PeerRecordError::Malformed { at });
        let cases: [(&str, Vec<u8>, Result<(), PeerRecordError>); 15] = [
            ("valid", bytes(&[], 6), Ok(())),
            ("more fields, from a newer peer", bytes(&[0x82, 1, 0x80, 0xa1, 1, 2], 8), Ok(())),
            (
                "an address of another kind",
                vec![0x86, 1, 0x60, 0x82, 0x40, 0x43, 1, 2, 3, 7, 0x48, 8, 8, 8, 8, 8, 8, 8, 8, 3],
                Ok(()),
            ),
            ("another format", vec![0x81, 2], Err(PeerRecordError::Format(2))),
            ("bytes after the end", bytes(&[0], 6), malformed(25)),
            ("empty", vec![], malformed(0)),
            ("no array", vec![1], malformed(0)),
            ("indefinite length", vec![0x9f, 1, 0x60], malformed(0)),
            ("cut off", bytes(&[], 6)[..20].to_vec(), malformed(13)),
            ("a missing field", bytes(&[], 5), malformed(22)),
            ("an agent that is no text", vec![0x86, 1, 0x62, 0xff, 0xff], malformed(2)),
            ("an agent too long", long, Err(PeerRecordError::AgentTooLong { bytes: 65 })),
            ("too many addresses", vec![0x86, 1, 0x60, 0x91], Err(PeerRecordError::TooManyAddresses { addresses: 17 })),
            (
                "far too many addresses",
                vec![0x86, 1, 0x60, 0x9b, 255, 255, 255, 255, 255, 255, 255, 255],
                Err(PeerRecordError::TooManyAddresses { addresses: u64::MAX }),
            ),
            ("a number for an address", vec![0x86, 1, 0x60, 0x81, 1], malformed(4)),
        ];
        for (case, bytes, want) in cases {
            assert_eq!(PeerRecord::decode(&bytes).map(|_| ()), want, "{case}");
        }
    }

    /// Creates a peer record, which the code also calls a roster.
    fn roster(agent: &str, addresses: &[SocketAddr]) -> PeerRecord {
        PeerRecord { agent: agent.to_owned(), addresses: addresses.to_vec(), chain: 7, anchor: [8; 8], beat_ms: 3000 }
    }

    /// An encoded record with the bytes `more` at its end. Its header declares `fields` fields.
    fn bytes(more: &[u8], fields: u8) -> Vec<u8> {
        let head = [0x80 | fields, 1, 0x61, b's', 0x81, 0x46, 192, 0, 2, 1, 15, 190, 7, 0x48];
        [&head, [8; 8].as_slice(), &[0x19, 11, 184], more].concat()
    }
}
