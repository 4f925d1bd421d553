//! Parses conntrack messages (`linux/netfilter/nfnetlink_conntrack.h`).

use std::net::{IpAddr, SocketAddr};

use topology::model::fact::Protocol;

use super::{ConntrackEntry, ConntrackTuple};
use crate::netlink;
use crate::netlink::{DumpProgress, MalformedPayload, NetlinkError, attributes};

/// `IPCTNL_MSG_CT_NEW` of `NFNL_SUBSYS_CTNETLINK`: an entry.
const ENTRY_SEEN: u16 = 0x100;
/// `IPCTNL_MSG_CT_GET`: requests a dump, or one entry.
pub(super) const ENTRY_GET: u16 = 0x101;
/// Size of `struct nfgenmsg`, between the netlink header and the attributes.
const FAMILY_HEADER_BYTES: usize = 4;

/// `enum ctattr_type`, and the enums of nested attributes.
pub(super) mod attribute {
    pub(in super::super) const TUPLE_ORIGINAL: u16 = 1;
    pub(super) const TUPLE_REPLY: u16 = 2;
    pub(super) const STATUS: u16 = 3;
    pub(super) const PROTOCOL_INFO: u16 = 4;
    pub(in super::super) const ZONE: u16 = 18;
    pub(in super::super) const TUPLE_IP: u16 = 1;
    pub(in super::super) const TUPLE_PROTOCOL: u16 = 2;
    pub(super) const TUPLE_ZONE: u16 = 3;
    pub(in super::super) const IP_V4_SOURCE: u16 = 1;
    pub(in super::super) const IP_V4_DESTINATION: u16 = 2;
    pub(in super::super) const IP_V6_SOURCE: u16 = 3;
    pub(in super::super) const IP_V6_DESTINATION: u16 = 4;
    pub(in super::super) const PROTOCOL_NUMBER: u16 = 1;
    pub(in super::super) const PROTOCOL_SOURCE_PORT: u16 = 2;
    pub(in super::super) const PROTOCOL_DESTINATION_PORT: u16 = 3;
    pub(super) const INFO_TCP: u16 = 1;
    pub(super) const TCP_STATE: u16 = 1;
}

/// `enum ip_conntrack_status`.
mod status {
    pub(super) const SEEN_REPLY: u32 = 1 << 1;
    pub(super) const ASSURED: u32 = 1 << 2;
}

/// `enum tcp_conntrack`.
mod tcp_state {
    pub(super) const TIME_WAIT: u8 = 7;
    pub(super) const CLOSE: u8 = 8;
}

/// IP protocol numbers.
pub(super) mod protocol {
    pub(in super::super) const TCP: u8 = 6;
    pub(in super::super) const UDP: u8 = 17;
    pub(in super::super) const SCTP: u8 = 132;
}

/// Parses one datagram of a response, and appends its entries to `entries`. Protocols other than TCP, UDP and SCTP
/// have no ports and are skipped.
///
/// # Errors
/// [`NetlinkError`] if the kernel responds with an error, or if a message has an invalid length or malformed content. Entries
/// before the error stay in `entries`.
pub(super) fn parse(datagram: &[u8], entries: &mut Vec<ConntrackEntry>) -> Result<DumpProgress, NetlinkError> {
    netlink::parse(datagram, |message_type, payload| {
        // Newer kernels may send other messages.
        if message_type == ENTRY_SEEN {
            entries.extend(entry(payload).ok_or(MalformedPayload)?);
        }
        Ok(())
    })
}

/// Parses the entry of a message. `Some(None)` if the protocol of the entry is not supported, `None` if the message is
/// malformed.
fn entry(payload: &[u8]) -> Option<Option<ConntrackEntry>> {
    let mut original = None;
    let mut reply = None;
    let mut status = 0;
    let mut zone = None;
    let mut closed = false;
    for attribute in attributes(payload.get(FAMILY_HEADER_BYTES..)?) {
        let (kind, value) = attribute?;
        match kind {
            attribute::TUPLE_ORIGINAL => original = Some(direction(value)?),
            attribute::TUPLE_REPLY => reply = Some(direction(value)?),
            attribute::STATUS => status = u32::from_be_bytes(exactly(value)?),
            attribute::PROTOCOL_INFO => closed = is_closed(value)?,
            attribute::ZONE => zone = Some(u16::from_be_bytes(exactly(value)?)),
            _ => {}
        }
    }
    let original = original?;
    let reply = reply?;
    let (Some(there), Some(back)) = (original.tuple, reply.tuple) else { return Some(None) };
    Some(Some(ConntrackEntry {
        original: there,
        reply: back,
        // A zone can apply to one direction only. The zone of the original direction distinguishes two entries with equal
        // addresses.
        zone: zone.or(original.zone).unwrap_or(0),
        replied: status & status::SEEN_REPLY != 0,
        assured: status & status::ASSURED != 0,
        closed,
    }))
}

/// One direction of an entry.
struct ZonedTuple {
    /// `None` if the protocol is not TCP, UDP or SCTP.
    tuple: Option<ConntrackTuple>,
    zone: Option<u16>,
}

fn direction(value: &[u8]) -> Option<ZonedTuple> {
    let mut addresses = None;
    let mut ports = None;
    let mut zone = None;
    for attribute in attributes(value) {
        match attribute? {
            (attribute::TUPLE_IP, value) => addresses = Some(addresses_of(value)?),
            (attribute::TUPLE_PROTOCOL, value) => ports = Some(ports_of(value)?),
            (attribute::TUPLE_ZONE, value) => zone = Some(u16::from_be_bytes(exactly(value)?)),
            _ => {}
        }
    }
    let (source, destination) = addresses?;
    let tuple = ports?.map(|(protocol, ports)| ConntrackTuple {
        protocol,
        source: SocketAddr::new(source, ports[0]),
        destination: SocketAddr::new(destination, ports[1]),
    });
    Some(ZonedTuple { tuple, zone })
}

fn addresses_of(value: &[u8]) -> Option<(IpAddr, IpAddr)> {
    let mut source = None;
    let mut destination = None;
    for attribute in attributes(value) {
        match attribute? {
            (attribute::IP_V4_SOURCE, value) => source = Some(IpAddr::from(exactly::<4>(value)?)),
            (attribute::IP_V4_DESTINATION, value) => destination = Some(IpAddr::from(exactly::<4>(value)?)),
            (attribute::IP_V6_SOURCE, value) => source = Some(IpAddr::from(exactly::<16>(value)?)),
            (attribute::IP_V6_DESTINATION, value) => destination = Some(IpAddr::from(exactly::<16>(value)?)),
            _ => {}
        }
    }
    source.zip(destination)
}

/// Protocol, source port and destination port. `Some(None)` if the protocol is not TCP, UDP or SCTP.
fn ports_of(value: &[u8]) -> Option<Option<(Protocol, [u16; 2])>> {
    let mut number = None;
    let mut source = None;
    let mut destination = None;
    for attribute in attributes(value) {
        match attribute? {
            (attribute::PROTOCOL_NUMBER, value) => number = Some(u8::from_ne_bytes(exactly(value)?)),
            (attribute::PROTOCOL_SOURCE_PORT, value) => source = Some(u16::from_be_bytes(exactly(value)?)),
            (attribute::PROTOCOL_DESTINATION_PORT, value) => destination = Some(u16::from_be_bytes(exactly(value)?)),
            _ => {}
        }
    }
    let protocol = match number? {
        protocol::TCP => Protocol::Tcp,
        protocol::UDP => Protocol::Udp,
        protocol::SCTP => Protocol::Sctp,
        _ => return Some(None),
    };
    Some(Some((protocol, [source?, destination?])))
}

/// Whether the state of the protocol says that the connection has ended. Only the state of TCP is read.
fn is_closed(value: &[u8]) -> Option<bool> {
    for attribute in attributes(value) {
        let (attribute::INFO_TCP, of_tcp) = attribute? else { continue };
        for attribute in attributes(of_tcp) {
            let (attribute::TCP_STATE, state) = attribute? else { continue };
            return Some(matches!(exactly(state)?, [tcp_state::TIME_WAIT | tcp_state::CLOSE]));
        }
    }
    Some(false)
}

fn exactly<const N: usize>(value: &[u8]) -> Option<[u8; N]> {
    value.try_into().ok()
}

#[cfg(test)]
mod tests;
