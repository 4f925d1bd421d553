//! Finds the endpoints of one host by their ids and addresses.

use std::net::IpAddr;

use super::Endpoint;
use crate::cluster::HostEntry;
use crate::model::fact::{Container, FlowOwner, InterfaceAddress};
use crate::model::id::{ContainerId, Netns, ProcessId};

impl HostEntry {
    /// The endpoint for a process id. `None` if the host has no such process.
    #[must_use]
    pub fn process(&self, id: ProcessId) -> Option<Endpoint> {
        let process = self.graph.processes.get(&id)?.clone();
        let container = process.container.as_ref().and_then(|id| self.index.containers.get(id)).cloned();
        Some(Endpoint::Process { peer: self.graph.peer.clone(), process, container })
    }

    /// The endpoint for a container id. `None` if the host has no such container.
    #[must_use]
    pub fn container(&self, id: &ContainerId) -> Option<Endpoint> {
        let container = self.index.containers.get(id)?.clone();
        Some(Endpoint::Container { peer: self.graph.peer.clone(), container })
    }

    /// The fact of the container or unit of an endpoint. `None` if it is on another host.
    #[must_use]
    pub fn container_of(&self, endpoint: &Endpoint) -> Option<&Container> {
        let container = endpoint.container_or_unit().filter(|_| endpoint.peer() == Some(&self.graph.peer))?;
        self.graph.containers.get(container.id()).map(AsRef::as_ref)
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
