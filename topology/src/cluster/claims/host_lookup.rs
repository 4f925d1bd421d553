//! The only way in which the resolution of a flow reads a host.

use std::net::IpAddr;
use std::sync::Arc;

use super::host_index::IncomingFlow;
use super::{AddressClaims, Endpoint, NamespacePort, PublishedPort};
use crate::cluster::HostEntry;
use crate::cluster::resolve::{Input, InputLog};
use crate::model::fact::{Flow, FlowOwner, Host, Listener, Namespace, Process, Protocol, RemoteName, UnixListener};
use crate::model::id::{ContainerId, HostId, Netns, ProcessId};
use crate::model::shared_map::SharedMap;

/// Reads the facts and the claims of one host.
///
/// Direct reads of [`Self::claims`] and of a namespace are not logged. They may concern only the host itself, the namespace and the
/// container of the flow, the target of a published port, and an address that the flow has or has looked up in the cluster. `HostChange`
/// finds the flows that these can affect.
#[derive(Clone, Copy)]
pub(crate) struct HostLookup<'a> {
    pub(crate) peer: &'a HostId,
    pub(crate) claims: &'a AddressClaims,
    entry: &'a HostEntry,
    log: Option<&'a InputLog>,
}

impl<'a> HostLookup<'a> {
    pub(crate) fn new(entry: &'a HostEntry, log: Option<&'a InputLog>) -> Self {
        Self { peer: &entry.graph.peer, claims: &entry.claims, entry, log }
    }

    pub(crate) fn machine(self) -> &'a Host {
        &self.entry.graph.host
    }

    pub(crate) fn namespace(self, netns: Netns) -> Option<&'a Namespace> {
        self.entry.graph.namespaces.get(&netns).map(AsRef::as_ref)
    }

    /// [`AddressClaims::has`] for any address.
    pub(crate) fn has(self, address: IpAddr) -> bool {
        self.read(Input::Address(address)).claims.has(address)
    }

    pub(super) fn publication(self, protocol: Protocol, to: IpAddr, port: u16) -> Option<&'a PublishedPort> {
        self.read(Input::Published(protocol, port)).claims.publication(protocol, to, port)
    }

    pub(crate) fn names(self, address: IpAddr) -> Option<&'a RemoteName> {
        self.read(Input::Names(address)).graph.names.get(&address).map(AsRef::as_ref)
    }

    pub(crate) fn unix_listener(self, address: IpAddr) -> Option<&'a UnixListener> {
        self.read(Input::UnixListener(address)).graph.unix_listeners.get(&address).map(AsRef::as_ref)
    }

    /// All flows of the host. The caller is resolved again whenever one of them is.
    pub(crate) fn flows(self) -> &'a SharedMap<Flow> {
        &self.read(Input::AnyFlow).graph.flows
    }

    /// The endpoint for a process id. `None` if the host has no such process.
    pub(crate) fn process(self, id: ProcessId) -> Option<Endpoint> {
        let graph = &self.read(Input::Process(id.pid)).graph;
        let process = graph.processes.get(&id)?.clone();
        Some(Endpoint::Process { peer: self.peer.clone(), container: graph.container_of(&process).cloned(), process })
    }

    pub(super) fn container(self, id: &ContainerId) -> Option<Endpoint> {
        let container = self.read(Input::Container(id)).graph.containers.get(id)?.clone();
        Some(Endpoint::Container { peer: self.peer.clone(), container })
    }

    /// The container that has `address`, or else the host. If several containers share the namespace, only the sandbox of a pod counts.
    pub(crate) fn endpoint_at(self, address: IpAddr) -> Endpoint {
        let id = self.claims.namespace_addresses.get(&address).and_then(|home| home.container.as_ref());
        id.and_then(|id| self.container(id)).unwrap_or_else(|| Endpoint::Host(self.peer.clone()))
    }

    pub(super) fn parent_of(self, process: &Process) -> Option<&'a Arc<Process>> {
        self.read(Input::Process(process.parent)).graph.process(process.parent)
    }

    /// [`Self::owner`] of the flow that is being resolved. A process is not logged, because the keys of its flows begin with it.
    pub(crate) fn local_end(self, flow: &Flow) -> Option<Endpoint> {
        let log = self.log.filter(|_| !matches!(flow.key.owner, FlowOwner::Process(_)));
        Self { log, ..self }.owner(flow.key.owner)
    }

    /// The endpoint at the local end of a flow.
    pub(crate) fn owner(self, owner: FlowOwner) -> Option<Endpoint> {
        match owner {
            FlowOwner::Process(id) => self.process(id),
            FlowOwner::Netns(netns) if self.claims.is_host_netns(netns) => Some(Endpoint::Host(self.peer.clone())),
            FlowOwner::Netns(netns) => {
                self.container(self.read(Input::Namespace(netns)).claims.namespace_owners.get(&netns)?)
            }
            FlowOwner::Forwarded(_) => None,
        }
    }

    pub(super) fn listeners(self, door: NamespacePort) -> impl Iterator<Item = &'a Listener> {
        self.read(Input::NamespacePort(door)).index.listeners(door)
    }

    /// The flows that end at a port of a namespace.
    pub(super) fn accepted(self, door: NamespacePort) -> impl Iterator<Item = IncomingFlow<'a>> {
        self.read(Input::NamespacePort(door)).index.accepted(door)
    }

    /// The incoming flows of all namespaces that have this port before or after address translation.
    pub(super) fn incoming(self, protocol: Protocol, port: u16) -> impl Iterator<Item = IncomingFlow<'a>> + Clone {
        self.read(Input::Port(protocol, port)).index.incoming(protocol, port)
    }

    fn read(self, input: Input<'_>) -> &'a HostEntry {
        if let Some(log) = self.log {
            log.add_of_host(self.peer, input);
        }
        self.entry
    }
}
