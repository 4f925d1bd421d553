//! Finds the network namespace that asked a DNS question.
//!
//! A name counts only for the network namespace that asked for it (see [`RemoteName`](topology::model::fact::RemoteName)). eBPF names
//! this namespace. The client's address in a packet does not show it: a container can send any address, address translation
//! replaces it, and a new container often gets the address of an old one. So without eBPF, a container is identified by the interface of
//! the host through which its question arrives. After an interface is removed, the kernel does not use its index again for a long time.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::time::Duration;

use connections::destroyed::NetnsIds;
use connections::links::{LINKS_MAX, links_to};
use connections::netlink::{DumpExtent, NetlinkError};
use connections::netns::NetnsProcesses;
use connections::{netns, networks};
use topology::Netns;

/// Index of the loopback interface in each network namespace.
pub(super) const LOOPBACK_INDEX: u32 = 1;

/// The source of a DNS question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Asker {
    /// A socket in this namespace sent the question. A later namespace can have the same number.
    Socket(Netns),
    /// A server of the host received the question from another machine or namespace.
    Elsewhere,
    /// The question was sent from this address, and did not arrive through an interface. If the address belongs to the host,
    /// a program in the host's own namespace sent the question.
    Address(IpAddr),
    /// The question arrived through the interface with this index.
    Interface(u32),
}

impl Asker {
    /// A program of the host that asks through the loopback interface.
    pub(super) const LOOPBACK: Self = Self::Address(IpAddr::V4(Ipv4Addr::LOCALHOST));

    /// Whether this peer may have asked.
    pub(super) fn may_be_peer(self) -> bool {
        match self {
            Self::Socket(netns) => Some(netns) == netns::own_netns(),
            Self::Address(_) => true,
            Self::Elsewhere | Self::Interface(_) => false,
        }
    }
}

/// The network namespaces of askers.
#[derive(Debug, Default)]
pub(super) struct AskerNamespaces {
    pub(super) by_asker: HashMap<Asker, Netns>,
    /// Why some or all askers in containers are unknown.
    pub(super) problem: Option<String>,
}

impl AskerNamespaces {
    /// The namespace of an asker, if it is known.
    pub(super) fn of(&self, asker: Asker) -> Option<Netns> {
        match asker {
            Asker::Socket(netns) => Some(netns),
            _ => self.by_asker.get(&asker).copied(),
        }
    }

    /// Finds the askers in the host's namespace, which contains the process `door`, and in `namespaces`. Also returns the
    /// CPU time that another thread spent on this.
    pub(super) fn read(proc_root: &Path, door: u32, namespaces: &NetnsProcesses) -> (Self, Duration) {
        let read = |host: Option<Netns>| {
            let networks::Networks { listed, omitted } = networks::read_all().unwrap_or_default();
            let own = listed.into_iter().chain(omitted).map(|network| Asker::Address(network.address));
            let own = own.chain([Asker::LOOPBACK]).filter_map(|asker| Some((asker, host?)));
            let others: NetnsProcesses =
                namespaces.iter().filter(|(netns, _)| Some(**netns) != host).map(|(a, b)| (*a, b.clone())).collect();
            let links =
                if others.is_empty() { Ok(Default::default()) } else { links_to_namespaces(proc_root, &others) };
            let (links, problem) = with_problem(links);
            let links = links.into_iter().map(|(index, netns)| (Asker::Interface(index), netns));
            (own.chain(links).collect(), problem)
        };
        match netns::run_in_host_netns(proc_root, door, read) {
            Ok(((by_asker, problem), cpu_time)) => (Self { by_asker, problem }, cpu_time),
            Err(error) => (Self { by_asker: HashMap::new(), problem: Some(no_names(&error)) }, Duration::ZERO),
        }
    }
}

/// The interfaces that were read, and why some or all are missing.
fn with_problem<T>(links: Result<(Vec<T>, DumpExtent), NetlinkError>) -> (Vec<T>, Option<String>) {
    match links {
        Ok((links, DumpExtent::Whole)) => (links, None),
        Ok((links, DumpExtent::Truncated)) => {
            (links, Some(format!("some containers have no DNS names: only {LINKS_MAX} interfaces are read")))
        }
        Err(error) => (Vec::new(), Some(no_names(&error))),
    }
}

fn no_names(error: &dyn std::error::Error) -> String {
    format!("no DNS names for containers: {error}")
}

/// The interfaces of this thread's network namespace that lead to one of `namespaces`.
fn links_to_namespaces(
    proc_root: &Path,
    namespaces: &NetnsProcesses,
) -> Result<(Vec<(u32, Netns)>, DumpExtent), NetlinkError> {
    let mut ids = NetnsIds::default();
    ids.update(proc_root, namespaces);
    links_to(|nsid| ids.get(nsid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_list_of_interfaces_is_used_and_reported() {
        assert_eq!(with_problem(Ok((vec![7], DumpExtent::Whole))), (vec![7], None));
        let (links, problem) = with_problem(Ok((vec![7], DumpExtent::Truncated)));
        assert!(links == [7] && problem.is_some_and(|problem| problem.contains("only 16384 interfaces")));
    }
}
