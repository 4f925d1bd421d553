//! Differences between two versions of a host's claims. The differences show which flows must be resolved again, on this host and
//! on others.

use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::{AddressClaims, AddressTarget, NamespacePort};
use crate::model::fact::Protocol;

/// The changed parts of a host's claims.
#[derive(Debug, Default)]
pub(crate) struct ClaimDifferences {
    /// Whether the host's namespace, networks or addresses changed. If so, every address of the host can lead to
    /// another endpoint.
    pub(crate) host: bool,
    /// Whether anything changed besides the endpoints behind addresses and ports, for example because a container started.
    pub(crate) layout: bool,
    /// Addresses that were added or removed, or that lead to another endpoint now.
    pub(crate) addresses: HashSet<IpAddr>,
    /// Ports of namespaces where listeners or accepted connections changed.
    pub(crate) doors: HashSet<NamespacePort>,
    /// Published ports that lead to another place or endpoint now.
    pub(crate) published: HashSet<(Protocol, u16)>,
    /// Ports that clients connected to, if the connections ended at one of `doors`.
    came_by: HashSet<(Protocol, u16)>,
    /// The numbers of all ports above. One lookup here shows that a flow to any other port has the same server as before.
    pub(crate) ports: HashSet<u16>,
}

impl ClaimDifferences {
    /// Compares the claims of a host with their next version.
    pub(crate) fn between(old: &AddressClaims, new: &AddressClaims) -> Self {
        let host = old.netns != new.netns
            || old.cluster != new.cluster
            || old.networks != new.networks
            || old.addresses != new.addresses
            || old.link_addresses != new.link_addresses;
        let mut differences = Self { host, layout: host || !has_same_layout(old, new), ..Self::default() };
        differences.compare_addresses(old, new);
        differences.compare_ports(old, new);
        differences
    }

    fn compare_addresses(&mut self, old: &AddressClaims, new: &AddressClaims) {
        self.addresses.extend(old.addresses.symmetric_difference(&new.addresses));
        self.addresses.extend(old.masquerade_addresses.symmetric_difference(&new.masquerade_addresses));
        self.addresses.extend(old.translated_addresses.symmetric_difference(&new.translated_addresses));
        self.addresses.extend(differing(&old.address_confidence, &new.address_confidence));
        self.addresses.extend(differing(&old.namespace_addresses, &new.namespace_addresses));
    }

    fn compare_ports(&mut self, old: &AddressClaims, new: &AddressClaims) {
        self.doors.extend(old.offers.differences(&new.offers));
        self.doors.extend(old.accepted.differences(&new.accepted));
        if self.layout {
            // Connections from an address of the server's host do not count for the clients of other hosts.
            let has_moved = |remote| old.has(remote) != new.has(remote);
            self.doors.extend(new.accepted.iter().filter(|(_, it)| has_moved(it.remote)).map(|(door, _)| *door));
            self.published.extend(new.translated.iter().filter(|(_, it)| has_moved(it.remote)).map(|(port, _)| *port));
            self.published.extend(new.forwarded.iter().filter(|(_, it)| has_moved(it.remote)).map(|(port, _)| *port));
        }
        self.published.extend(old.published.differences(&new.published));
        self.published.extend(old.translated.differences(&new.translated));
        self.published.extend(old.forwarded.differences(&new.forwarded));
        for claims in [old, new].into_iter().filter(|_| !self.doors.is_empty()) {
            let changed = claims.accepted_ports.iter().filter(|(_, door)| self.doors.contains(door));
            self.came_by.extend(changed.map(|(port, _)| *port));
        }
        for claims in [old, new] {
            self.add_ports_that_lead_to_changes(claims);
        }
        let of_doors = self.doors.iter().map(|(.., port)| *port);
        self.ports.extend(of_doors.chain(self.published.iter().chain(&self.came_by).map(|(_, port)| *port)));
    }

    fn add_ports_that_lead_to_changes(&mut self, claims: &AddressClaims) {
        for (outside, it) in claims.published.iter() {
            if self.addresses.contains(&it.container)
                || self.ends_at(claims, it.container, outside.0, it.container_port)
            {
                self.published.insert(*outside);
            }
        }
        let translated = claims.translated.iter();
        let changed = translated.filter(|((protocol, _), it)| self.doors.contains(&(it.netns, *protocol, it.port)));
        self.published.extend(changed.map(|(outside, _)| *outside));
    }

    /// Whether connections to an address of the host can have another server now. `claims` are the old or the new ones.
    pub(crate) fn has_socket(&self, claims: &AddressClaims, address: IpAddr, protocol: Protocol, port: u16) -> bool {
        claims.has(address)
            && (self.published.contains(&(protocol, port)) || self.ends_at(claims, address, protocol, port))
    }

    /// Whether the listeners or the accepted connections behind an address and port have changed. Ignores published ports.
    fn ends_at(&self, claims: &AddressClaims, address: IpAddr, protocol: Protocol, port: u16) -> bool {
        claims.door(address, protocol, port).is_some_and(|door| self.doors.contains(&door))
            || (self.came_by.contains(&(protocol, port)) && claims.is_by_port(address))
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.layout && self.addresses.is_empty() && self.doors.is_empty() && self.published.is_empty()
    }
}

/// Whether the namespaces and the address translation have the same addresses and networks.
fn has_same_layout(old: &AddressClaims, new: &AddressClaims) -> bool {
    // If the namespace of an address is unknown, its container takes the place of the namespace.
    let is_same_place = |a: &AddressTarget, b: &AddressTarget| a.netns == b.netns && (a.netns.is_some() || a == b);
    let is_kept = |(address, a)| new.namespace_addresses.get(address).is_some_and(|b| is_same_place(a, b));
    old.namespace_addresses.len() == new.namespace_addresses.len()
        && old.namespace_addresses.iter().all(is_kept)
        && old.local == new.local
        && old.container_networks == new.container_networks
        && old.address_confidence == new.address_confidence
        && old.contested == new.contested
        && old.runtime_namespaces == new.runtime_namespaces
        && old.masquerade_addresses == new.masquerade_addresses
        && old.translated_addresses == new.translated_addresses
        && old.proxied == new.proxied
}

fn differing<'a, V: PartialEq>(a: &'a HashMap<IpAddr, V>, b: &'a HashMap<IpAddr, V>) -> impl Iterator<Item = IpAddr> {
    let changed = a.iter().filter(|(address, value)| b.get(*address) != Some(*value));
    changed.chain(b.iter().filter(|(address, _)| !a.contains_key(*address))).map(|(address, _)| *address)
}
