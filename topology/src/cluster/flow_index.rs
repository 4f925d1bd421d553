//! The flows of all hosts, by the address that they look up in the cluster. It finds the flows that a change on another host can affect.

use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::HostEntry;
use crate::model::fact::{Direction, FlowKey, FlowOwner, Protocol};
use crate::model::id::HostId;

/// A flow that stays on its host is not listed, because no other host can affect it. A removed flow leaves nothing behind.
#[derive(Debug, Default)]
pub(super) struct FlowIndex(HashMap<IpAddr, HashSet<(HostId, FlowKey)>>);

impl FlowIndex {
    /// Lists or removes flows of a host. `entry` is `None` if the host itself was removed.
    pub(super) fn update<'a>(
        &mut self,
        host: &HostId,
        entry: Option<&HostEntry>,
        keys: impl Iterator<Item = &'a FlowKey>,
    ) {
        for key in keys {
            let entry = entry.filter(|entry| entry.graph.flows.contains_key(key));
            let remote = key.remote.to_canonical();
            let is_local =
                remote.is_loopback() || (key.protocol, key.direction) == (Protocol::Unix, Direction::Outgoing);
            let leaves_host = entry.is_some_and(|entry| !is_local && !entry.claims.has(remote));
            self.set(remote, (host.clone(), *key), leaves_host);
            if let FlowOwner::Forwarded(server) = key.owner {
                self.set(server, (host.clone(), *key), entry.is_some());
            }
        }
    }

    /// The flows with this remote address, and the forwarded flows with this server.
    pub(super) fn at(&self, address: IpAddr) -> impl Iterator<Item = &(HostId, FlowKey)> {
        self.0.get(&address).into_iter().flatten()
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.0.keys().copied()
    }

    fn set(&mut self, address: IpAddr, flow: (HostId, FlowKey), is_listed: bool) {
        if is_listed {
            self.0.entry(address).or_default().insert(flow);
        } else if self.0.get_mut(&address).is_some_and(|flows| flows.remove(&flow) && flows.is_empty()) {
            self.0.remove(&address);
        }
    }
}
