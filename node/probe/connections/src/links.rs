//! Finds out which network namespaces are behind the interfaces of the host. A container is usually connected by a veth pair
//! (veth(4)). One end is an interface of the host, and the other end is in the container. Other containers have a subinterface
//! of the host's network card.

use libc::NETLINK_ROUTE;
use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST, NlasIterator};
use topology::Netns;

use super::netlink::{self, DumpExtent, DumpProgress, HEADER_BYTES, MalformedPayload, NetlinkError, write_header};

/// Maximum number of interfaces that lead to the wanted namespaces. A host with 1,000 containers has a few thousand.
pub const LINKS_MAX: usize = 16_384;

/// `linux/rtnetlink.h`, `linux/if_link.h`.
const RTM_NEWLINK: u16 = 16;
const RTM_GETLINK: u16 = 18;
const IFLA_IFNAME: u16 = 3;
const IFLA_LINKINFO: u16 = 18;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_EXT_MASK: u16 = 29;
const IFLA_LINK_NETNSID: u16 = 37;
const RTEXT_FILTER_SKIP_STATS: u32 = 1 << 3;
/// Size of `struct ifinfomsg`, and the offset of the interface's index in it.
const INTERFACE_BYTES: usize = 16;
const INDEX_AT: usize = 4;

/// The kinds of interfaces that send through another interface, as ip-link(8) names them.
const SUBINTERFACE_KINDS: [&str; 3] = ["macvlan", "ipvlan", "vlan"];

/// An interface whose other end is in another network namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct NetnsLink {
    /// Index of the interface.
    index: u32,
    /// Id of the other namespace, as seen from the namespace of the interface.
    nsid: i32,
}

/// Finds the interfaces of this thread's network namespace that lead to a namespace whose ID `netns_of` knows. Returns the index of each
/// interface, and the namespace that it leads to. Also returns whether [`LINKS_MAX`] has cut the list.
///
/// # Errors
/// If the kernel does not list the interfaces.
pub fn links_to(netns_of: impl Fn(i32) -> Option<Netns>) -> Result<(Vec<(u32, Netns)>, DumpExtent), NetlinkError> {
    let mut links = Vec::new();
    let parse = |datagram: &[u8], links: &mut Vec<_>| parse(datagram, &netns_of, links);
    let extent = netlink::dump(NETLINK_ROUTE, &[request()], LINKS_MAX, &mut links, parse)?;
    Ok((links, extent))
}

/// The names of the subinterfaces in this thread's network namespace, at most [`LINKS_MAX`].
///
/// # Errors
/// If the kernel does not list the interfaces.
pub fn subinterfaces() -> Result<Vec<String>, NetlinkError> {
    let parse = |datagram: &[u8], names: &mut Vec<String>| {
        netlink::parse(datagram, |message_type, payload| {
            names.extend((message_type == RTM_NEWLINK).then(|| subinterface(payload)).flatten());
            Ok(())
        })
    };
    let mut names = Vec::new();
    netlink::dump(NETLINK_ROUTE, &[request()], LINKS_MAX, &mut names, parse)?;
    Ok(names)
}

/// The name of an interface, if it is a subinterface.
fn subinterface(payload: &[u8]) -> Option<String> {
    let find = |attributes: &[u8], kind| {
        let mut readable = NlasIterator::new(attributes).map_while(Result::ok);
        Some(readable.find(|attribute| attribute.kind() == kind)?.value().to_vec())
    };
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).trim_end_matches('\0').to_owned();
    let attributes = payload.get(INTERFACE_BYTES..)?;
    let kind = text(find(&find(attributes, IFLA_LINKINFO)?, IFLA_INFO_KIND)?);
    SUBINTERFACE_KINDS.contains(&kind.as_str()).then(|| find(attributes, IFLA_IFNAME).map(text))?
}

/// Requests all interfaces, without their counters.
fn request() -> Vec<u8> {
    let mut request = vec![0; HEADER_BYTES + INTERFACE_BYTES];
    request.extend([8, IFLA_EXT_MASK].map(u16::to_ne_bytes).as_flattened());
    request.extend(RTEXT_FILTER_SKIP_STATS.to_ne_bytes());
    write_header(&mut request, RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, 0);
    request
}

/// Appends the interfaces for whose namespace id `wanted` returns a namespace. So other interfaces do not count for the limit.
fn parse(
    datagram: &[u8],
    wanted: impl Fn(i32) -> Option<Netns>,
    links: &mut Vec<(u32, Netns)>,
) -> Result<DumpProgress, NetlinkError> {
    netlink::parse(datagram, |message_type, payload| {
        if message_type == RTM_NEWLINK {
            links.extend(link(payload)?.and_then(|link| Some((link.index, wanted(link.nsid)?))));
        }
        Ok(())
    })
}

/// Reads one interface. `None` if it does not lead to another namespace.
fn link(payload: &[u8]) -> Result<Option<NetnsLink>, MalformedPayload> {
    let number = |bytes: Option<&[u8]>| bytes.and_then(|bytes| bytes.first_chunk().copied()).ok_or(MalformedPayload);
    let index = u32::from_ne_bytes(number(payload.get(INDEX_AT..))?);
    let attributes = NlasIterator::new(payload.get(INTERFACE_BYTES..).ok_or(MalformedPayload)?);
    for attribute in attributes {
        let attribute = attribute.map_err(|_| MalformedPayload)?;
        if attribute.kind() == IFLA_LINK_NETNSID {
            return Ok(Some(NetnsLink { index, nsid: i32::from_ne_bytes(number(Some(attribute.value()))?) }));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interface(index: u32, attributes: &[(u16, i32)]) -> Vec<u8> {
        let mut payload = vec![0; INTERFACE_BYTES];
        payload[INDEX_AT..INDEX_AT + 4].copy_from_slice(&index.to_ne_bytes());
        for (kind, value) in attributes {
            payload.extend([8, *kind].map(u16::to_ne_bytes).as_flattened());
            payload.extend(value.to_ne_bytes());
        }
        payload
    }

    #[test]
    fn interfaces_of_other_namespaces_do_not_count_for_the_limit() {
        let message = |(index, nsid)| {
            let mut message = [vec![0; HEADER_BYTES], interface(index, &[(IFLA_LINK_NETNSID, nsid)])].concat();
            write_header(&mut message, RTM_NEWLINK, 0, 0);
            message
        };
        let datagram = [(7, 1), (8, 2), (9, 1)].map(message).concat();
        let mut links = Vec::new();
        parse(&datagram, |nsid| (nsid == 2).then_some(Netns(20)), &mut links).expect("valid messages");
        assert_eq!(links, [(8, Netns(20))]);
    }

    #[test]
    fn only_interfaces_with_another_namespace_count() {
        let cases = [
            // columns: payload, expected link
            (interface(1, &[]), Ok(None)),
            (interface(7, &[(4, 1500), (IFLA_LINK_NETNSID, 3)]), Ok(Some(NetnsLink { index: 7, nsid: 3 }))),
            (interface(7, &[])[..INTERFACE_BYTES - 1].to_vec(), Err(MalformedPayload)),
            (interface(7, &[(IFLA_LINK_NETNSID, 3)])[..INTERFACE_BYTES + 6].to_vec(), Err(MalformedPayload)),
            (Vec::new(), Err(MalformedPayload)),
        ];
        for (payload, want) in cases {
            assert_eq!(link(&payload), want, "{payload:?}");
        }
    }
}
