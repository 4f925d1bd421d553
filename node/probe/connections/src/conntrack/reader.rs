//! Reads conntrack of the network namespace that the calling thread is in: all entries, or that of one connection.
//!
//! The kernel has one hash table for the whole machine. So a dump walks the entries of all namespaces, and takes some milliseconds even if
//! they are few. A query for one connection takes some microseconds.

use std::net::IpAddr;

use libc::NETLINK_NETFILTER;
use netlink_packet_core::{NLA_F_NESTED, NLM_F_DUMP, NLM_F_REQUEST};
use topology::model::fact::Protocol;

use super::parse::{ENTRY_GET, attribute, parse, protocol};
use super::{ConntrackEntry, ConntrackTuple};
use crate::netlink;
use crate::netlink::{DumpExtent, NetlinkError, NetlinkSocket, write_attribute};

/// Returns the entries [of interest](ConntrackEntry::is_of_interest), at most `limit`. An entry that moves in the table during the
/// dump can appear twice.
///
/// On a busy host, most entries belong to closed TCP connections. They matter only if the host forwards them, so they may fill only
/// half of the list.
///
/// # Errors
/// [`NetlinkError`].
pub fn dump(limit: usize) -> Result<(Vec<ConntrackEntry>, DumpExtent), NetlinkError> {
    let request = request(NLM_F_DUMP, libc::AF_UNSPEC, &[]);
    let mut entries = Vec::new();
    let mut of_datagram = Vec::new();
    let mut lacks_forwarded = false;
    let extent = netlink::dump(NETLINK_NETFILTER, &[request], limit, &mut entries, |datagram, entries| {
        let progress = parse(datagram, &mut of_datagram)?;
        for entry in of_datagram.drain(..).filter(ConntrackEntry::is_of_interest) {
            if !entry.closed || entries.len() < limit / 2 {
                entries.push(entry);
            } else {
                lacks_forwarded |= entry.hides_both_ends();
            }
        }
        Ok(progress)
    })?;
    Ok((entries, if lacks_forwarded { DumpExtent::Truncated } else { extent }))
}

/// A socket for queries about single connections. It keeps its network namespace alive.
pub(super) struct ConntrackQueries(NetlinkSocket);

impl ConntrackQueries {
    pub(super) fn open() -> Result<Self, NetlinkError> {
        Ok(Self(NetlinkSocket::open(NETLINK_NETFILTER)?))
    }

    /// The entry in `zone` that has this tuple in either direction. `None` if there is none, or if the query fails.
    pub(super) fn find(&mut self, tuple: ConntrackTuple, zone: u16) -> Option<ConntrackEntry> {
        self.0.send(&query(tuple, zone)?).ok()?;
        let mut found = Vec::new();
        parse(self.0.receive().ok()?.bytes, &mut found).ok()?;
        found.pop()
    }
}

/// `None` if conntrack cannot have an entry with this tuple.
fn query(ConntrackTuple { protocol, source, destination }: ConntrackTuple, zone: u16) -> Option<Vec<u8>> {
    let mut addresses = Vec::new();
    let family = match (source.ip(), destination.ip()) {
        (IpAddr::V4(source), IpAddr::V4(destination)) => {
            write_attribute(&mut addresses, attribute::IP_V4_SOURCE, &source.octets());
            write_attribute(&mut addresses, attribute::IP_V4_DESTINATION, &destination.octets());
            libc::AF_INET
        }
        (IpAddr::V6(source), IpAddr::V6(destination)) => {
            write_attribute(&mut addresses, attribute::IP_V6_SOURCE, &source.octets());
            write_attribute(&mut addresses, attribute::IP_V6_DESTINATION, &destination.octets());
            libc::AF_INET6
        }
        _ => return None,
    };
    let number = match protocol {
        Protocol::Tcp => protocol::TCP,
        Protocol::Udp => protocol::UDP,
        Protocol::Sctp => protocol::SCTP,
        _ => return None,
    };
    let mut ports = Vec::new();
    write_attribute(&mut ports, attribute::PROTOCOL_NUMBER, &[number]);
    write_attribute(&mut ports, attribute::PROTOCOL_SOURCE_PORT, &source.port().to_be_bytes());
    write_attribute(&mut ports, attribute::PROTOCOL_DESTINATION_PORT, &destination.port().to_be_bytes());

    let mut tuple = Vec::new();
    write_attribute(&mut tuple, attribute::TUPLE_IP | NLA_F_NESTED, &addresses);
    write_attribute(&mut tuple, attribute::TUPLE_PROTOCOL | NLA_F_NESTED, &ports);
    let mut attributes = Vec::new();
    write_attribute(&mut attributes, attribute::TUPLE_ORIGINAL | NLA_F_NESTED, &tuple);
    // A kernel without zones refuses this attribute.
    if zone != 0 {
        write_attribute(&mut attributes, attribute::ZONE, &zone.to_be_bytes());
    }
    Some(request(0, family, &attributes))
}

/// The header of netlink, `struct nfgenmsg`, and the attributes.
fn request(flags: u16, family: libc::c_int, attributes: &[u8]) -> Vec<u8> {
    let mut bytes = [&[0; netlink::HEADER_BYTES][..], &[family as u8, 0, 0, 0], attributes].concat();
    netlink::write_header(&mut bytes, ENTRY_GET, NLM_F_REQUEST | flags, 0);
    bytes
}
