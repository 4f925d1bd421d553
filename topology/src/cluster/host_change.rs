//! Finds the flows that a change of one host can affect.
//!
//! A flow depends on its local end, and on the address and port that it looks up. So a change is followed outwards:
//!
//! ```text
//!  containers ─▶ their processes and namespaces ─▶ their listeners and incoming flows ─▶ ports ─▶ the flows to these ports
//! ```
//!
//! Finding too many flows only costs time. `tests/it/reuse.rs` checks that none is missed.

use std::net::IpAddr;
use std::sync::Arc;

use foldhash::HashSet;

use super::claims::{AddressClaims, ClaimDifferences, GENERATIONS_MAX, HostIndex, NamespacePort};
use super::flow_index::FlowIndex;
use super::{Cluster, HostEntry};
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Process, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{ContainerId, HostId, Netns};

pub(super) struct HostChange {
    pub(super) claims: Arc<AddressClaims>,
    pub(super) index: HostIndex,
    /// The outdated flows of this host, including the removed ones.
    pub(super) flows: Vec<FlowKey>,
    /// The addresses that have come, gone or got another owner.
    moved: HashSet<IpAddr>,
    /// The addresses in `moved`, and those of changed containers.
    addresses: HashSet<IpAddr>,
    /// The changed ports, each with the result of [`AddressClaims::netns_at`] for the addresses that lead there.
    ports: HashSet<(Option<Netns>, u16)>,
}

impl HostChange {
    /// `entry` has the new facts, but still the claims and the index of `old`. This only reads, so several threads can work on
    /// different hosts.
    pub(super) fn of(old: &HostGraph, entry: &HostEntry) -> Self {
        let new = &*entry.graph;
        let flows = Vec::from_iter(new.flows.differences(&old.flows).filter(|versions| !have_same_edge(*versions)));
        let mut change = Self {
            claims: entry.claims.clone(),
            index: entry.index.updated(old, new, &flows),
            flows: flows.iter().filter_map(|[old, new]| old.or(*new)).map(|flow| flow.key).collect(),
            moved: HashSet::default(),
            addresses: HashSet::default(),
            ports: HashSet::default(),
        };
        let mut differences = Some(ClaimDifferences::default());
        if entry.claims.are_outdated(old, new, &flows) {
            change.claims = Arc::new(AddressClaims::of(new));
            differences = ClaimDifferences::between(&entry.claims, &change.claims).filter(|_| old.host == new.host);
        }
        let Some(mut differences) = differences else {
            change.addresses.extend(entry.claims.indexed_addresses().chain(change.claims.indexed_addresses()));
            change.flows.extend(old.flows.keys());
            return change;
        };
        differences.containers.extend(change.index.containers.changed_keys(&entry.index.containers).cloned());
        differences.namespaces.extend(new.namespaces.changed_keys(&old.namespaces));
        differences.namespaces.extend(change.claims.namespaces_of(&differences.containers));
        let pids = changed_pids(old, new, &change.index, &differences.containers);

        let mut sockets = HashSet::from_iter(flows.iter().flatten().flatten().flat_map(|flow| accepting_ports(flow)));
        sockets.extend(new.listeners.changed_keys(&old.listeners).map(|key| (key.netns, key.protocol, key.port)));
        sockets.extend(change.add_local_ends(new, &pids, &differences));
        change.add_targets(sockets, differences);
        change.add_remote_ends(old, new, &pids);
        change
    }

    /// Outdates the flows whose local end has changed. Returns the ports at which such ends listen or have accepted connections.
    fn add_local_ends(
        &mut self,
        graph: &HostGraph,
        pids: &HashSet<u32>,
        differences: &ClaimDifferences,
    ) -> Vec<NamespacePort> {
        let ClaimDifferences { namespaces, addresses, .. } = differences;
        let mut sockets = Vec::new();
        for pid in pids {
            for flow in graph.flows_of(*pid) {
                self.flows.push(flow.key);
                sockets.extend(accepting_ports(flow));
            }
            sockets.extend(self.index.listening_ports(*pid));
        }
        if namespaces.is_empty() && addresses.is_empty() {
            return sockets;
        }
        for flow in graph.flows.values() {
            let has_changed_owner = matches!(flow.key.owner, FlowOwner::Netns(netns) if namespaces.contains(&netns));
            // A client of another host cannot have an address that this host has got.
            if has_changed_owner
                || namespaces.contains(&flow.netns)
                || addresses.contains(&flow.key.remote.to_canonical())
            {
                self.flows.push(flow.key);
                sockets.extend(accepting_ports(flow));
            }
        }
        let listeners = graph.listeners.keys().filter(|key| namespaces.contains(&key.netns));
        sockets.extend(listeners.map(|key| (key.netns, key.protocol, key.port)));
        sockets
    }

    /// Adds the addresses and ports at which clients reach the changed containers and `sockets`.
    fn add_targets(&mut self, sockets: HashSet<NamespacePort>, differences: ClaimDifferences) {
        let ClaimDifferences { addresses, ports: mut published, containers, .. } = differences;
        self.addresses.extend(addresses.iter().copied().chain(self.claims.addresses_of(&containers)));
        self.moved = addresses;
        for socket @ (netns, _, port) in sockets {
            self.ports.extend([(Some(netns), port), (None, port)]);
            published.extend(self.index.accepted(socket).filter_map(|incoming| incoming.via).map(|via| via.port()));
        }
        let redirected = self.claims.published_ports().filter(|(_, to)| self.affects(to.ip(), to.port()));
        published.extend(redirected.map(|(port, _)| port));
        self.ports.extend(published.into_iter().map(|port| (None, port)));
    }

    /// Outdates the flows of this host whose remote end has changed. DNS names and Unix sockets matter to no other host.
    fn add_remote_ends(&mut self, old: &HostGraph, new: &HostGraph, pids: &HashSet<u32>) {
        let unix = new.unix_listeners.iter().filter(|(_, listener)| pids.contains(&listener.owner.pid));
        let unix = unix.map(|(address, _)| address).chain(new.unix_listeners.changed_keys(&old.unix_listeners));
        let mut addresses =
            HashSet::from_iter(unix.chain(new.names.changed_keys(&old.names)).map(IpAddr::to_canonical));
        addresses.extend(&self.addresses);
        if addresses.is_empty() && self.ports.is_empty() {
            return;
        }
        for flow in new.flows.values() {
            if addresses.contains(&flow.key.remote.to_canonical()) || self.has_changed_server(flow) {
                self.flows.push(flow.key);
            }
        }
    }

    /// Whether a flow of this host leads to a changed port of this host.
    fn has_changed_server(&self, flow: &Flow) -> bool {
        let FlowKey { direction, port, .. } = flow.key;
        let remote = flow.key.remote.to_canonical();
        if direction == Direction::Incoming {
            // The flow of a docker-proxy leads where its port leads at the addresses of the host.
            let is_of_host = |address| self.claims.addresses.contains(address);
            return self.claims.is_of_proxy(flow)
                && (self.ports.contains(&(None, port)) || self.addresses.iter().any(is_of_host));
        }
        // An address on the loopback interface leads into the namespace of the flow.
        (self.ports.contains(&(Some(flow.netns), port)) || self.affects(remote, port))
            && (remote.is_loopback() || self.claims.has(remote))
    }

    /// Whether the server at an address of this host can have changed.
    fn affects(&self, address: IpAddr, port: u16) -> bool {
        self.addresses.contains(&address) || self.ports.contains(&(self.claims.netns_at(address), port))
    }

    /// The flows in the index that the change can affect.
    pub(super) fn remote_flows(&self, index: &FlowIndex, cluster: &Cluster) -> Vec<(HostId, FlowKey)> {
        let mut flows = Vec::from_iter(self.addresses.iter().flat_map(|address| index.at(*address)).cloned());
        if self.ports.is_empty() && self.moved.is_empty() {
            return flows;
        }
        for address in self.claims.own_addresses().chain(self.claims.masquerade_addresses.iter().copied()) {
            let is_affected = |(host, key): &&(HostId, FlowKey)| {
                let has_server = key.direction == Direction::Outgoing || matches!(key.owner, FlowOwner::Forwarded(_));
                has_server && self.affects(address, key.port) || self.has_moved_source(cluster, host, key)
            };
            flows.extend(index.at(address).filter(is_affected).cloned());
        }
        flows
    }

    /// Whether this host has got or lost the source address of a flow of another host. That address decides whether both hosts share
    /// the network of the flow.
    fn has_moved_source(&self, cluster: &Cluster, host: &HostId, key: &FlowKey) -> bool {
        if self.moved.is_empty() {
            return false;
        }
        let Some(host) = cluster.host(host) else { return false };
        let Some(flow) = host.graph.flows.get(key) else { return false };
        host.addresses_beside(flow.netns, key.remote.to_canonical()).any(|source| self.moved.contains(&source))
    }
}

/// The pids of the changed processes, and of those in `containers`. The ancestors of a worker decide whether it belongs to a listener,
/// so a process also counts if an ancestor has come, gone or got another parent.
fn changed_pids(
    old: &HostGraph,
    new: &HostGraph,
    index: &HostIndex,
    containers: &HashSet<ContainerId>,
) -> HashSet<u32> {
    let mut pids = HashSet::default();
    let mut generation = Vec::new();
    for versions in new.processes.differences(&old.processes) {
        let [old_parent, new_parent] = versions.map(|version| version.map(|(_, process)| process.parent));
        let pid = versions.into_iter().flatten().next().map(|(id, _)| id.pid);
        pids.extend(pid);
        generation.extend(pid.filter(|_| old_parent != new_parent));
    }
    for _ in 0..GENERATIONS_MAX {
        // Several processes can have one pid, and must not multiply its children.
        generation.sort_unstable();
        generation.dedup();
        generation = generation.into_iter().flat_map(|pid| index.children(pid)).collect();
        pids.extend(&generation);
    }
    if !containers.is_empty() {
        let is_inside = |process: &&Arc<Process>| process.container.as_ref().is_some_and(|id| containers.contains(id));
        pids.extend(new.processes.values().filter(is_inside).map(|process| process.id.pid));
    }
    pids
}

/// The port of an incoming flow, and the port that its clients connected to. An outgoing flow has none.
fn accepting_ports(flow: &Flow) -> impl Iterator<Item = NamespacePort> {
    HostIndex::ports_of(flow).map(|port| (flow.netns, flow.key.protocol, port))
}

/// Most changes of a flow only say that its connections have opened or closed. This matters only for the edge of an outgoing UDP flow.
fn have_same_edge(versions: [Option<&Flow>; 2]) -> bool {
    let [Some(old), Some(new)] = versions else { return false };
    (new.key.protocol, new.key.direction) != (Protocol::Udp, Direction::Outgoing)
        && *new == Flow { open: new.open, evidence: new.evidence, ..old.clone() }
}
