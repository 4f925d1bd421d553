//! How the containers of a host are connected: which of them share a network namespace, and who else is in their networks.

use std::collections::BTreeMap;
use std::net::IpAddr;

use foldhash::HashMap;

use super::HostGraph;
use crate::model::fact::{Container, InterfaceAddress, Listener, Process, Protocol};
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

    /// Whether a connection from the host to this address stays in its own namespace.
    #[must_use]
    pub fn has_address(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.host.networks.iter().any(|network| network.address == address)
    }

    /// The TCP listeners of applications by their namespace and port, each with its oldest process. The server behind a port forwarder
    /// has its own listener.
    ///
    /// With `IP_FREEBIND` (ip(7)), any user can listen on the address of another machine. Such listeners are left out, so it is safe
    /// to connect to these.
    #[must_use]
    pub fn tcp_servers(&self) -> BTreeMap<(Netns, u16), (&Listener, &Process)> {
        let mut servers = BTreeMap::<_, (&Listener, &Process)>::new();
        for (key, listener) in self.listeners.iter().filter(|(key, _)| key.protocol == Protocol::Tcp) {
            let is_local = key.address.is_unspecified()
                || key.address.is_loopback()
                || (self.host.netns == Some(key.netns) && self.has_address(key.address))
                || self.addresses_in(Some(key.netns)).iter().any(|own| own.address == key.address);
            let is_best = servers.get(&(key.netns, key.port)).is_none_or(|(other, _)| other.key.address.is_loopback());
            let owners = listener.owners.iter().filter_map(|id| self.processes.get(id));
            // With socket activation, systemd has the listener too.
            let Some(owner) = owners.min_by_key(|owner| (owner.id.pid == 1, owner.id.start)) else { continue };
            if is_local && is_best && !owner.is_peer() && !Process::is_forwarder(&owner.name) {
                servers.insert((key.netns, key.port), (listener, owner));
            }
        }
        servers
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
