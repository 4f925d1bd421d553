//! The listeners and the incoming flows of a host by port.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::NamespacePort;
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Listener, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::Netns;
use crate::model::shared_map::SharedMap;

/// Each entry follows from one fact alone.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostIndex {
    listeners: SharedMap<((NamespacePort, IpAddr), Arc<Listener>)>,
    /// Each flow is listed under its own port, and under the port that its clients connected to. The value is [`Flow::via`].
    incoming: SharedMap<(IncomingKey, Option<SocketAddr>)>,
}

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
        let mut index = self.clone();
        for key in new.listeners.changed_keys(&old.listeners) {
            let place = ((key.netns, key.protocol, key.port), key.address);
            match new.listeners.get(key) {
                Some(listener) => index.listeners.insert((place, listener.clone())),
                None => drop(index.listeners.remove(&place)),
            }
        }
        for (key, _) in flows.iter().filter_map(|[old, _]| *old).flat_map(entries_of) {
            index.incoming.remove(&key);
        }
        index.incoming.insert_all(flows.iter().filter_map(|[_, new]| *new).flat_map(entries_of).collect());
        index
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

fn entries_of(flow: &Flow) -> impl Iterator<Item = (IncomingKey, Option<SocketAddr>)> {
    HostIndex::ports_of(flow).map(|port| ((port, flow.key.protocol, flow.netns, flow.key), flow.via))
}

fn flow_of(((.., netns, key), via): &(IncomingKey, Option<SocketAddr>)) -> IncomingFlow<'_> {
    IncomingFlow { netns: *netns, key, via: *via }
}
