//! Finds the endpoints of one host by their ids and addresses.

use std::net::IpAddr;

use super::Endpoint;
use crate::cluster::HostEntry;
use crate::model::fact::{FlowOwner, InterfaceAddress};
use crate::model::id::{ContainerId, Netns, ProcessId};

impl HostEntry {
    /// The endpoint for a process id. `None` if the host has no such process.
    pub(crate) fn process(&self, id: ProcessId) -> Option<Endpoint> {
        let process = self.graph.processes.get(&id)?.clone();
        let container = self.graph.container_of(&process).cloned();
        Some(Endpoint::Process { peer: self.graph.peer.clone(), process, container })
    }

    pub(super) fn container(&self, id: &ContainerId) -> Option<Endpoint> {
        let container = self.graph.containers.get(id)?.clone();
        Some(Endpoint::Container { peer: self.graph.peer.clone(), container })
    }

    /// The container that has `address`, or else the host. If several containers share the namespace, only the sandbox of a pod counts.
    pub(crate) fn endpoint_at(&self, address: IpAddr) -> Endpoint {
        let id = self.claims.namespace_addresses.get(&address).and_then(|home| home.container.as_ref());
        id.and_then(|id| self.container(id)).unwrap_or_else(|| Endpoint::Host(self.graph.peer.clone()))
    }

    /// The endpoint at the local end of a flow.
    pub(crate) fn owner(&self, owner: FlowOwner) -> Option<Endpoint> {
        match owner {
            FlowOwner::Process(id) => self.process(id),
            FlowOwner::Netns(netns) if self.claims.is_host_netns(netns) => {
                Some(Endpoint::Host(self.graph.peer.clone()))
            }
            FlowOwner::Netns(netns) => self.container(self.claims.namespace_owners.get(&netns)?),
            FlowOwner::Forwarded(_) => None,
        }
    }

    /// The interfaces of a namespace.
    pub(crate) fn interfaces(&self, netns: Netns) -> &[InterfaceAddress] {
        self.graph.namespaces.get(&netns).map_or(&[], |namespace| &namespace.networks)
    }

    /// The addresses that a namespace has in the network of `neighbour`.
    pub(crate) fn addresses_beside(&self, netns: Netns, neighbour: IpAddr) -> impl Iterator<Item = IpAddr> {
        let interfaces = self.interfaces(netns).iter();
        let beside = interfaces.filter(move |network| network.contains(neighbour) && network.has_neighbours());
        beside.map(|network| network.address.to_canonical())
    }
}
