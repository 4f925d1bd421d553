//! How the containers of a host are connected: which of them share a network namespace, and who else is in their networks.

use std::net::IpAddr;

use foldhash::HashMap;

use super::HostGraph;
use crate::model::fact::{Container, InterfaceAddress};
use crate::model::id::Netns;

/// Maximum length of a chain of containers in which each uses the namespace of the next one.
const CHAIN_MAX: usize = 8;

impl HostGraph {
    /// The network namespace of a running container. `None` while its first process is unknown.
    #[must_use]
    pub fn netns_of(&self, container: &Container) -> Option<Netns> {
        self.process(container.init_pid?)?.netns
    }

    /// The addresses of a namespace. Empty for the host's own one.
    #[must_use]
    pub fn addresses_in(&self, netns: Option<Netns>) -> &[InterfaceAddress] {
        let namespace = netns.filter(|_| netns != self.host.netns).and_then(|netns| self.namespaces.get(&netns));
        namespace.map_or(&[], |namespace| &namespace.networks)
    }

    /// Each running container, with the owner of its network namespace. Most containers are their own owners.
    #[must_use]
    pub fn namespace_owners<'a>(&'a self) -> Vec<(&'a Container, &'a Container)> {
        let running =
            || self.containers.values().map(|container| &**container).filter(|container| container.state.is_running());
        let key = |container: &'a Container, name: &'a str| (container.runtime.as_str(), container.user, name);
        // Older versions of Docker name the owner as the user did.
        let names = running().flat_map(|container| {
            [container.name.as_str(), container.id.as_str()].map(|name| (key(container, name), container))
        });
        let known: HashMap<_, _> = names.collect();
        let next_owner = |&container: &&'a Container| {
            let owner = *known.get(&key(container, container.network_of()?))?;
            // A restarted owner has a new namespace, and its guests stay in the old one.
            let namespaces = self.netns_of(container).zip(self.netns_of(owner));
            namespaces.is_none_or(|(one, other)| one == other).then_some(owner)
        };
        let owner =
            |container| std::iter::successors(Some(container), next_owner).take(CHAIN_MAX).last().unwrap_or(container);
        running().map(|container| (container, owner(container))).collect()
    }

    /// Whether other machines are in the network in which a namespace has this address: macvlan, ipvlan, or a bridge that is connected
    /// to the network of the host.
    pub(crate) fn is_in_lan(&self, of_namespace: &InterfaceAddress) -> bool {
        of_namespace.is_subinterface || self.interface_towards(of_namespace.address).is_some_and(is_uplink)
    }

    /// The addresses of the host and of its namespaces whose networks are known to contain other machines.
    pub(crate) fn lan_addresses(&self) -> impl Iterator<Item = &InterfaceAddress> {
        let of_namespaces = self.namespaces.values().flat_map(|namespace| &namespace.networks);
        self.host
            .networks
            .iter()
            .filter(|interface| is_uplink(interface))
            .chain(of_namespaces.filter(|interface| interface.is_subinterface))
    }

    /// The host's own address in the smallest network that contains `address`.
    fn interface_towards(&self, address: IpAddr) -> Option<&InterfaceAddress> {
        self.host
            .networks
            .iter()
            .filter(|interface| interface.contains(address))
            .max_by_key(|interface| interface.prefix)
    }
}

/// Whether an interface of the host leads to other machines. A default route can also lead to a VPN container on a bridge.
fn is_uplink(of_host: &InterfaceAddress) -> bool {
    (of_host.has_default_route || of_host.is_subinterface) && of_host.local_bridge().is_none()
}
