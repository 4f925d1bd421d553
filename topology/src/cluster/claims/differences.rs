//! Finds the claims of a host that change when a container starts or ends.

use std::hash::Hash;
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::AddressClaims;
use crate::model::id::{ContainerId, Netns};

/// The parts in which two versions of the claims differ.
#[derive(Default)]
pub(crate) struct ClaimDifferences {
    /// The addresses that have come, gone or got another owner.
    pub(crate) addresses: HashSet<IpAddr>,
    /// The published ports that lead elsewhere.
    pub(crate) ports: HashSet<u16>,
    /// The namespaces with other addresses, another owner or another docker-proxy.
    pub(crate) namespaces: HashSet<Netns>,
    /// The containers with other addresses.
    pub(crate) containers: HashSet<ContainerId>,
}

impl ClaimDifferences {
    /// `None` if the host itself has other addresses or networks. This can change each flow from and to it.
    pub(crate) fn between(old: &AddressClaims, new: &AddressClaims) -> Option<Self> {
        let [old_setup, new_setup] = [old, new].map(|claims| {
            let AddressClaims { netns, cluster, addresses, link_addresses, networks, masquerade_addresses, .. } =
                claims;
            (netns, cluster, addresses, link_addresses, networks, masquerade_addresses)
        });
        if old_setup != new_setup {
            return None;
        }
        let mut addresses = HashSet::from_iter(changed_keys(&old.namespace_addresses, &new.namespace_addresses));
        addresses.extend(changed_keys(&old.address_confidence, &new.address_confidence));
        addresses.extend(old.contested.symmetric_difference(&new.contested));
        addresses.extend(old.translated_addresses.symmetric_difference(&new.translated_addresses));
        if addresses.iter().any(|address| new.addresses.contains(address)) {
            return None;
        }

        let [old_ports, new_ports] = [old, new].map(|claims| {
            HashMap::from_iter(claims.published.chunk_by(|a, b| a.0 == b.0).map(|same| (same[0].0, same)))
        });
        let ports = changed_keys(&old_ports, &new_ports).map(|(_, port)| port).collect();

        let homes =
            addresses.iter().flat_map(|at| [old, new].map(|claims| claims.namespace_addresses.get(at))).flatten();
        let mut namespaces = HashSet::from_iter(homes.clone().filter_map(|home| home.netns));
        namespaces.extend(changed_keys(&old.namespace_owners, &new.namespace_owners));
        namespaces.extend(old.runtime_namespaces.symmetric_difference(&new.runtime_namespaces));
        namespaces.extend(old.proxied.symmetric_difference(&new.proxied).map(|(netns, ..)| netns));
        let containers = homes.filter_map(|home| home.container.clone()).collect();
        Some(Self { addresses, ports, namespaces, containers })
    }
}

/// A key with two values is listed twice.
fn changed_keys<'a, K: Copy + Eq + Hash, V: PartialEq>(
    old: &'a HashMap<K, V>,
    new: &'a HashMap<K, V>,
) -> impl Iterator<Item = K> {
    old.keys().chain(new.keys()).copied().filter(|key| old.get(key) != new.get(key))
}
