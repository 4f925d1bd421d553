//! The listeners and the incoming flows of a host by port, and its processes by container.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::NamespacePort;
use crate::cluster::resolve::Input;
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Listener, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{ContainerId, Netns, ProcessId};
use crate::model::shared_map::SharedMap;

/// Each entry follows from one fact alone.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostIndex {
    listeners: SharedMap<((NamespacePort, IpAddr), Arc<Listener>)>,
    /// Each flow is listed under its own port, and under the port that its clients connected to. The value is [`Flow::via`].
    incoming: SharedMap<(IncomingKey, Option<SocketAddr>)>,
    processes: SharedMap<((ContainerId, ProcessId), ())>,
}

type IncomingKey = (u16, Protocol, Netns, FlowKey);

/// The indexed fields of an incoming flow.
#[derive(Clone, Copy)]
pub(super) struct IncomingFlow<'a> {
    pub(super) netns: Netns,
    pub(super) key: &'a FlowKey,
    /// Address that the client connected to, if address translation changed it.
    pub(super) via: Option<SocketAddr>,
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
    /// Turns the index of `old` into that of `new`, and calls `changed` for the ports that have changed. `flows` are the versions of
    /// the changed flows.
    pub(crate) fn update(
        &mut self,
        old: &HostGraph,
        new: &HostGraph,
        flows: &[[Option<&Flow>; 2]],
        changed: &mut impl FnMut(Input<'_>),
    ) {
        let mut started = Vec::new();
        for processes in new.processes.differences(&old.processes) {
            let [old, new] =
                processes.map(|entry| entry.and_then(|(id, process)| Some((process.container.clone()?, *id))));
            old.into_iter().for_each(|key| _ = self.processes.remove(&key));
            started.extend(new.map(|key| (key, ())));
        }
        self.processes.insert_all(started);
        for [old, new] in new.listeners.differences(&old.listeners) {
            let Some((key, _)) = old.or(new) else { continue };
            let door = (key.netns, key.protocol, key.port);
            match new {
                Some((_, listener)) => self.listeners.insert(((door, key.address), listener.clone())),
                None => drop(self.listeners.remove(&(door, key.address))),
            }
            changed(Input::NamespacePort(door));
        }
        let mut accepted = Vec::new();
        for versions in flows {
            let [old, new] = versions.map(|flow| flow.map(entries_of).unwrap_or_default());
            if old == new {
                continue;
            }
            old.iter().flatten().for_each(|(key, _)| _ = self.incoming.remove(key));
            accepted.extend(new.into_iter().flatten());
            for ((port, protocol, netns, _), _) in [old, new].into_iter().flatten().flatten() {
                changed(Input::NamespacePort((netns, protocol, port)));
                changed(Input::Port(protocol, port));
            }
        }
        self.incoming.insert_all(accepted);
    }

    pub(crate) fn processes_in(&self, container: &ContainerId) -> impl Iterator<Item = ProcessId> {
        self.processes.with_prefix(container.clone(), |key| key.0.clone()).map(|((_, id), ())| *id)
    }

    /// The listeners of a port. They depend on [`Input::NamespacePort`].
    pub(super) fn listeners(&self, door: NamespacePort) -> impl Iterator<Item = &Listener> {
        self.listeners.with_prefix(door, |key| key.0).map(|(_, listener)| &**listener)
    }

    /// The flows that end at a port. They depend on [`Input::NamespacePort`].
    pub(super) fn accepted(&self, (netns, protocol, port): NamespacePort) -> impl Iterator<Item = IncomingFlow<'_>> {
        let listed = self.incoming.with_prefix((port, protocol, netns), |key| (key.0, key.1, key.2)).map(flow_of);
        listed.filter(move |flow| flow.key.port == port && flow.forwarded_to().is_none())
    }

    /// The flows of all namespaces that have a port before or after address translation. They depend on [`Input::Port`].
    pub(super) fn incoming(&self, protocol: Protocol, port: u16) -> impl Iterator<Item = IncomingFlow<'_>> + Clone {
        self.incoming.with_prefix((port, protocol), |key| (key.0, key.1)).map(flow_of)
    }
}

fn entries_of(flow: &Flow) -> [Option<(IncomingKey, Option<SocketAddr>)>; 2] {
    let entry = |port| ((port, flow.key.protocol, flow.netns, flow.key), flow.via);
    let ports = [Some(flow.key.port), flow.via.map(|via| via.port())];
    ports.map(|port| port.filter(|_| flow.key.direction == Direction::Incoming).map(entry))
}

fn flow_of(((.., netns, key), via): &(IncomingKey, Option<SocketAddr>)) -> IncomingFlow<'_> {
    IncomingFlow { netns: *netns, key, via: *via }
}
