//! Differences between two versions of a host's claims. The differences show which other hosts have flows that must be
//! resolved again.

use std::collections::BTreeSet;
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::{AddressClaims, NamespacePort};
use crate::fact::Protocol;

/// The changed parts of a host's claims.
#[derive(Debug, Default)]
pub(crate) struct ClaimDifferences {
    /// Whether the host's namespace, networks or addresses changed. If so, every address of the host can lead to
    /// another party.
    pub(crate) host: bool,
    /// Whether the host's local networks or its container networks changed.
    pub(crate) networks: bool,
    /// Addresses that were added or removed, or that lead to another party now.
    pub(crate) addresses: HashSet<IpAddr>,
    /// Ports of namespaces where listeners or accepted connections changed.
    pub(crate) doors: HashSet<NamespacePort>,
    /// Published ports that lead to another place or party now.
    pub(crate) published: HashSet<(Protocol, u16)>,
    /// Ports that clients connected to, if the connections ended at one of `doors`.
    pub(crate) came_by: HashSet<(Protocol, u16)>,
}

impl ClaimDifferences {
    /// Compares the claims of a host with their next version.
    pub(crate) fn between(old: &AddressClaims, new: &AddressClaims) -> Self {
        let mut differences = Self {
            host: old.netns != new.netns
                || old.networks != new.networks
                || old.addresses != new.addresses
                || old.link_addresses != new.link_addresses,
            networks: old.local != new.local || old.container_networks != new.container_networks,
            ..Self::default()
        };
        let Self { addresses, doors, published, came_by, .. } = &mut differences;
        addresses.extend(old.addresses.symmetric_difference(&new.addresses));
        addresses.extend(old.masquerade_addresses.symmetric_difference(&new.masquerade_addresses));
        addresses.extend(old.translated_addresses.symmetric_difference(&new.translated_addresses));
        differing(&old.address_confidence, &new.address_confidence, |address| addresses.insert(address));
        differing(&old.namespace_addresses, &new.namespace_addresses, |address| addresses.insert(address));
        differing(&old.offers, &new.offers, |door| doors.insert(door));
        differing(&old.accepted, &new.accepted, |door| doors.insert(door));
        differing(&old.published, &new.published, |outside| published.insert(outside));
        differing(&old.translated, &new.translated, |outside| published.insert(outside));
        for claims in [old, new] {
            let moved = |all: &BTreeSet<NamespacePort>| all.iter().any(|door| doors.contains(door));
            if !doors.is_empty() {
                came_by.extend(claims.accepted_ports.iter().filter(|(_, all)| moved(all)).map(|(port, _)| *port));
            }
            published.extend(claims.leading_to(addresses, doors));
        }
        differences
    }

    pub(crate) fn is_empty(&self) -> bool {
        !(self.host || self.networks) && self.addresses.is_empty() && self.doors.is_empty() && self.published.is_empty()
    }
}

impl AddressClaims {
    /// Published ports that lead to one of these addresses or namespace ports.
    fn leading_to(
        &self,
        addresses: &HashSet<IpAddr>,
        doors: &HashSet<NamespacePort>,
    ) -> impl Iterator<Item = (Protocol, u16)> {
        let published = self.published.iter().filter(|((protocol, _), all)| {
            all.iter().any(|it| {
                let door = self.door(it.container, *protocol, it.container_port);
                addresses.contains(&it.container) || door.is_some_and(|door| doors.contains(&door))
            })
        });
        let translated = self
            .translated
            .iter()
            .filter(|((protocol, _), all)| all.iter().any(|it| doors.contains(&(it.netns, *protocol, it.port))));
        published.map(|(outside, _)| *outside).chain(translated.map(|(outside, _)| *outside))
    }
}

fn differing<K: Copy + Eq + std::hash::Hash, V: PartialEq, R>(
    a: &HashMap<K, V>,
    b: &HashMap<K, V>,
    mut found: impl FnMut(K) -> R,
) {
    for (key, _) in a.iter().filter(|(key, value)| b.get(*key) != Some(*value)) {
        found(*key);
    }
    for (key, _) in b.iter().filter(|(key, _)| !a.contains_key(*key)) {
        found(*key);
    }
}
