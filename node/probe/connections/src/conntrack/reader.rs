//! Dumps the conntrack table of the network namespace that the calling thread is in.
//!
//! The kernel has one conntrack table for the whole machine. A dump walks the whole table and returns the IPv4 and IPv6
//! entries of one namespace.

use std::path::Path;

use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST};
use netlink_sys::protocols::NETLINK_NETFILTER;

use super::parse::{ENTRY_GET, FAMILY_HEADER_BYTES};
use super::{ConntrackChange, ConntrackEntry, parse};
use crate::netlink;
use crate::netlink::{DumpExtent, NetlinkError};

/// Appends to `entries` the entries [of interest](ConntrackEntry::is_of_interest) in the calling thread's namespace, at most
/// `limit`. An entry that moves in the table during the dump can appear twice.
///
/// # Errors
/// [`NetlinkError`]. `entries` is then unchanged.
pub fn dump(limit: usize, entries: &mut Vec<ConntrackEntry>) -> Result<DumpExtent, NetlinkError> {
    let mut changes = Vec::new();
    netlink::dump(NETLINK_NETFILTER, &[request()], limit, entries, |datagram, entries| {
        let progress = parse(datagram, &mut changes)?;
        entries.extend(changes.drain(..).filter_map(|change| match change {
            ConntrackChange::Seen(entry) if entry.is_of_interest() => Some(entry),
            _ => None,
        }));
        Ok(progress)
    })
}

/// Builds the request for a dump: the netlink header, then `struct nfgenmsg` with `AF_UNSPEC`, which means IPv4 and IPv6.
fn request() -> Vec<u8> {
    let mut bytes = vec![0; netlink::HEADER_BYTES + FAMILY_HEADER_BYTES];
    netlink::write_header(&mut bytes, ENTRY_GET, NLM_F_REQUEST | NLM_F_DUMP, 0);
    bytes
}

/// Whether conntrack also tracks the connections of IPVS, in the network namespace that the calling thread is in. The
/// entries of these connections are translated, but have no NAT flag in their status.
#[must_use]
pub fn has_ipvs(proc_root: &Path) -> bool {
    setting(proc_root, "ipv4/vs/conntrack") == Some(1)
}

/// Reads a number under `/proc/sys/net`, for the namespace that the calling thread is in.
pub(super) fn setting(proc_root: &Path, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(proc_root.join("sys/net").join(name)).ok()?;
    text.trim().parse().ok()
}
