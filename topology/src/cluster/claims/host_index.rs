//! The facts of a host in the forms that edges need: listeners and incoming flows by port, processes by parent, containers as identities.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::{ContainerIdentity, NamespacePort};
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Listener, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{ContainerId, Netns, ProcessId};
use crate::model::shared_map::{MapEntry, SharedMap};

/// Each entry follows from one fact alone.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostIndex {
    /// All edges of a container share this identity, so they keep at most one older version of its fact alive.
    pub(crate) containers: SharedMap<(ContainerId, ContainerIdentity)>,
    listeners: SharedMap<(ListenerPlace, Arc<Listener>)>,
    /// Each flow is listed under its own port, and under the port that its clients connected to. The value is [`Flow::via`].
    incoming: SharedMap<(IncomingKey, Option<SocketAddr>)>,
    by_owner: SharedMap<((u32, ListenerPlace), ())>,
    by_parent: SharedMap<((u32, ProcessId), ())>,
}

type ListenerPlace = (NamespacePort, IpAddr);
type IncomingKey = (u16, Protocol, Netns, FlowKey);

/// The indexed fields of an incoming flow.
#[derive(Clone, Copy)]
pub(crate) struct IncomingFlow<'a> {
    pub(super) netns: Netns,
    pub(super) key: &'a FlowKey,
    /// Address that the client connected to, if address translation changed it.
    pub(crate) via: Option<SocketAddr>,
}

impl IncomingFlow<'_> {
    /// Address of the client.
    pub(super) fn remote(&self) -> IpAddr {
        self.key.remote.to_canonical()
    }

    /// Whether the client connected to this address and port, and address translation has changed them.
    pub(super) fn came_via(&self, dialled: SocketAddr) -> bool {
        self.via.is_some_and(|via| (via.ip().to_canonical(), via.port()) == (dialled.ip(), dialled.port()))
    }

    /// The server elsewhere, if the host only forwards the connections.
    pub(super) fn forwarded_to(&self) -> Option<SocketAddr> {
        let FlowOwner::Forwarded(server) = self.key.owner else { return None };
        Some((server, self.key.port).into())
    }
}

impl HostIndex {
    /// The index of `new`, if this is the index of `old`. `flows` are the versions of the changed flows.
    pub(crate) fn updated(&self, old: &HostGraph, new: &HostGraph, flows: &[[Option<&Flow>; 2]]) -> Self {
        let listeners = Vec::from_iter(new.listeners.differences(&old.listeners));
        let processes = Vec::from_iter(new.processes.differences(&old.processes));
        let mut containers = self.containers.clone();
        for id in new.containers.changed_keys(&old.containers) {
            match new.containers.get(id) {
                Some(container) => _ = containers.put((id.clone(), ContainerIdentity::of(container))),
                None => _ = containers.remove(id),
            }
        }
        Self {
            containers,
            listeners: updated(&self.listeners, &listeners, |(_, listener)| [(place_of(listener), listener.clone())]),
            incoming: updated(&self.incoming, flows, entries_of),
            by_owner: updated(&self.by_owner, &listeners, |(_, listener)| {
                listener.owners.iter().map(|owner| ((owner.pid, place_of(listener)), ()))
            }),
            by_parent: updated(&self.by_parent, &processes, |(id, process)| [((process.parent, *id), ())]),
        }
    }

    /// The pids of the processes with this parent.
    pub(crate) fn children(&self, pid: u32) -> impl Iterator<Item = u32> {
        self.by_parent.with_prefix(pid, |key| key.0).map(|((_, child), ())| child.pid)
    }

    /// The ports on which the processes with this pid listen.
    pub(crate) fn listening_ports(&self, pid: u32) -> impl Iterator<Item = NamespacePort> {
        self.by_owner.with_prefix(pid, |key| key.0).map(|((_, (port, _)), ())| *port)
    }

    /// The ports under which a flow is listed. An outgoing flow has none.
    pub(crate) fn ports_of(flow: &Flow) -> impl Iterator<Item = u16> {
        let ports = [Some(flow.key.port), flow.via.map(|via| via.port())];
        ports.into_iter().flatten().filter(|_| flow.key.direction == Direction::Incoming)
    }

    /// The listeners of a port.
    pub(super) fn listeners(&self, door: NamespacePort) -> impl Iterator<Item = &Listener> {
        self.listeners.with_prefix(door, |key| key.0).map(|(_, listener)| &**listener)
    }

    /// The flows that end at a port.
    pub(crate) fn accepted(&self, (netns, protocol, port): NamespacePort) -> impl Iterator<Item = IncomingFlow<'_>> {
        let listed = self.incoming.with_prefix((port, protocol, netns), |key| (key.0, key.1, key.2)).map(flow_of);
        listed.filter(move |flow| flow.key.port == port && flow.forwarded_to().is_none())
    }

    /// The flows of all namespaces that have a port before or after address translation.
    pub(super) fn incoming(&self, protocol: Protocol, port: u16) -> impl Iterator<Item = IncomingFlow<'_>> + Clone {
        self.incoming.with_prefix((port, protocol), |key| (key.0, key.1)).map(flow_of)
    }
}

fn place_of(Listener { key, .. }: &Listener) -> ListenerPlace {
    ((key.netns, key.protocol, key.port), key.address)
}

/// An index after some facts have changed. `versions` has the old and the new version of each fact.
fn updated<F: Copy, E: MapEntry, I: IntoIterator<Item = E>>(
    index: &SharedMap<E>,
    versions: &[[Option<F>; 2]],
    entries_of: impl Fn(F) -> I,
) -> SharedMap<E> {
    let mut index = index.clone();
    for entry in versions.iter().filter_map(|[old, _]| *old).flat_map(&entries_of) {
        index.remove(entry.key());
    }
    index.insert_all(versions.iter().filter_map(|[_, new]| *new).flat_map(&entries_of).collect());
    index
}

fn entries_of(flow: &Flow) -> impl Iterator<Item = (IncomingKey, Option<SocketAddr>)> {
    HostIndex::ports_of(flow).map(|port| ((port, flow.key.protocol, flow.netns, flow.key), flow.via))
}

fn flow_of(((.., netns, key), via): &(IncomingKey, Option<SocketAddr>)) -> IncomingFlow<'_> {
    IncomingFlow { netns: *netns, key, via: *via }
}
