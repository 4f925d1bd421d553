//! Ids of network namespaces, rtnetlink(7) `RTM_GETNSID`: the numbers by which one namespace refers to others. The kernel
//! assigns an id when a veth pair first joins two namespaces. If a namespace has no id, this module assigns one, as
//! `ip netns set NAME auto` does. An id does not keep its namespace alive. After the namespace has ended, another one can
//! get the same id.

use std::collections::HashMap;
use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use libc::NETLINK_ROUTE;
use netlink_packet_core::{NLM_F_ACK, NLM_F_REQUEST, NLMSG_ERROR, NetlinkBuffer, NlasIterator};
use rustix::io::Errno;
use topology::{Netns, ProcessId};

use crate::netlink::{HEADER_BYTES, NetlinkSocket, write_attribute, write_header};
use crate::netns::{NetnsProcesses, open_netns_of};

/// `linux/rtnetlink.h`, `linux/net_namespace.h`.
const RTM_NEWNSID: u16 = 88;
const RTM_GETNSID: u16 = 90;
const NETNSA_NSID: u16 = 1;
const NETNSA_FD: u16 = 3;
/// `NETNSA_NSID_NOT_ASSIGNED`. In a response, it means that the namespace has no id. In a request, it asks for any free id.
const NO_ID: i32 = -1;
/// Size of `struct rtgenmsg` with its padding.
const GENERIC_BYTES: usize = 4;
/// Maximum number of processes through which we try to open a namespace.
const PROCESSES_TRIED_MAX: usize = 4;

/// The namespaces by id, after the last update and after the previous update.
#[derive(Debug, Default)]
pub struct NetnsIds {
    now: HashMap<i32, Netns>,
    before: HashMap<i32, Netns>,
}

impl NetnsIds {
    /// Finds the ids of `namespaces`, and forgets all others. The kernel is asked only about new namespaces, because an id
    /// never changes while its namespace lives.
    pub fn update(&mut self, proc_root: &Path, namespaces: &NetnsProcesses) {
        let known_ids: HashMap<Netns, i32> = self.now.iter().map(|(id, netns)| (*netns, *id)).collect();
        let mut netlink = None;
        let mut request_id = |netns: &Netns, processes: &Vec<ProcessId>| {
            let mut candidates = processes.iter().take(PROCESSES_TRIED_MAX);
            let file = candidates.find_map(|process| open(proc_root, *netns, process.pid))?;
            if netlink.is_none() {
                netlink = NetlinkSocket::open(NETLINK_ROUTE).ok();
            }
            id_of(netlink.as_mut()?, &file).ok().flatten()
        };
        let with_ids = namespaces.iter().filter_map(|(netns, processes)| {
            let id = known_ids.get(netns).copied().or_else(|| request_id(netns, processes))?;
            Some((id, *netns))
        });
        let mut now = HashMap::new();
        for (id, netns) in with_ids {
            // If two namespaces have the same id, one of them has ended. The namespace whose id was just requested still
            // exists.
            if known_ids.get(&netns) != Some(&id) || !now.contains_key(&id) {
                now.insert(id, netns);
            }
        }
        self.before = std::mem::replace(&mut self.now, now);
    }

    /// The namespace that `id` stood for between the last two updates. `None` if the id is unknown, or if another namespace
    /// had it before.
    pub fn get(&self, id: i32) -> Option<Netns> {
        let now = *self.now.get(&id)?;
        self.before.get(&id).is_none_or(|before| *before == now).then_some(now)
    }

    #[cfg(test)]
    pub(super) fn set(&mut self, now: &[(i32, Netns)]) {
        self.before = std::mem::replace(&mut self.now, now.iter().copied().collect());
    }
}

/// Opens the namespace, if process `pid` is in it.
fn open(proc_root: &Path, netns: Netns, pid: u32) -> Option<File> {
    let file = open_netns_of(proc_root, pid).ok()?;
    (file.metadata().ok()?.ino() == netns.0).then_some(file)
}

/// Returns the id that the namespace of `netlink` uses for the namespace `file`. Assigns an id if there is none. `None` if
/// we have no permission to assign one.
fn id_of(netlink: &mut NetlinkSocket, file: &File) -> Result<Option<i32>, Errno> {
    let query = request(RTM_GETNSID, NLM_F_REQUEST, &[(NETNSA_FD, file.as_raw_fd())]);
    let id = exchange(netlink, &query)?;
    if id.is_some() {
        return Ok(id);
    }
    let attributes = [(NETNSA_FD, file.as_raw_fd()), (NETNSA_NSID, NO_ID)];
    // The response does not matter, because the next request shows whether there is an id now.
    exchange(netlink, &request(RTM_NEWNSID, NLM_F_REQUEST | NLM_F_ACK, &attributes))?;
    exchange(netlink, &query)
}

fn exchange(netlink: &mut NetlinkSocket, request: &[u8]) -> Result<Option<i32>, Errno> {
    netlink.send(request)?;
    Ok(parse(netlink.receive()?.bytes))
}

fn request(message_type: u16, flags: u16, attributes: &[(u16, i32)]) -> Vec<u8> {
    let mut bytes = vec![0; HEADER_BYTES + GENERIC_BYTES];
    for (kind, value) in attributes {
        write_attribute(&mut bytes, *kind, &value.to_ne_bytes());
    }
    write_header(&mut bytes, message_type, flags, 0);
    bytes
}

/// Reads the id in a response. `None` if there is none.
pub(super) fn parse(response: &[u8]) -> Option<i32> {
    let message = NetlinkBuffer::new_checked(response).ok()?;
    if message.message_type() == NLMSG_ERROR {
        return None;
    }
    let attributes = NlasIterator::new(message.payload().get(GENERIC_BYTES..)?);
    let value = |attribute: netlink_packet_core::NlaBuffer<&[u8]>| {
        let bytes = *attribute.value().first_chunk()?;
        (attribute.kind() == NETNSA_NSID).then_some(i32::from_ne_bytes(bytes))
    };
    attributes.map_while(Result::ok).find_map(value).filter(|id| *id != NO_ID)
}
