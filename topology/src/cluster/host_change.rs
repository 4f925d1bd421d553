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
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Protocol};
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
    /// The changed ports. `None` stands for the addresses of the host, see [`AddressClaims::netns_at`].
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
        if let Some(differences) = differences {
            let changed_ports = flows.iter().flatten().flatten().flat_map(|flow| accepting_ports(flow));
            change.follow(old, new, differences, changed_ports.collect());
        } else {
            change.addresses.extend(entry.claims.indexed_addresses().chain(change.claims.indexed_addresses()));
            change.flows.extend(old.flows.keys());
        }
        change
    }

    /// Takes the steps that the module describes. `doors` are the ports of the changed flows.
    fn follow(
        &mut self,
        old: &HostGraph,
        new: &HostGraph,
        differences: ClaimDifferences,
        mut doors: HashSet<NamespacePort>,
    ) {
        let ClaimDifferences { addresses: moved, ports: published, mut namespaces, mut containers } = differences;
        containers.extend(new.containers.changed_keys(&old.containers).cloned());
        namespaces.extend(new.namespaces.changed_keys(&old.namespaces));
        namespaces.extend(self.claims.namespaces_of(&containers));
        let pids = changed_pids(old, new, &containers);

        let has_changed_end = |flow: &&Flow| {
            let has_changed_owner = match flow.key.owner {
                FlowOwner::Process(id) => pids.contains(&id.pid),
                FlowOwner::Netns(netns) => namespaces.contains(&netns),
                FlowOwner::Forwarded(_) => false,
            };
            has_changed_owner || namespaces.contains(&flow.netns) || moved.contains(&flow.key.remote.to_canonical())
        };
        for flow in new.flows.values().filter(has_changed_end) {
            self.flows.push(flow.key);
            doors.extend(accepting_ports(flow));
        }
        let listeners = new.listeners.iter().filter(|(key, listener)| {
            namespaces.contains(&key.netns) || listener.owners.iter().any(|id| pids.contains(&id.pid))
        });
        let listeners = listeners.map(|(key, _)| key).chain(new.listeners.changed_keys(&old.listeners));
        doors.extend(listeners.map(|key| (key.netns, key.protocol, key.port)));

        self.addresses.extend(moved.iter().copied().chain(self.claims.addresses_of(&containers)));
        self.moved = moved;
        self.add_ports(doors, published);

        // DNS names and Unix sockets matter only to this host.
        let sockets = new.unix_listeners.iter().filter(|(_, listener)| pids.contains(&listener.owner.pid));
        let sockets = sockets.map(|(address, _)| address).chain(new.unix_listeners.changed_keys(&old.unix_listeners));
        let private = HashSet::from_iter(sockets.chain(new.names.changed_keys(&old.names)).map(IpAddr::to_canonical));
        let has_changed_remote =
            |flow: &&Flow| private.contains(&flow.key.remote.to_canonical()) || self.affects_own(flow);
        self.flows.extend(Vec::from_iter(new.flows.values().filter(has_changed_remote).map(|flow| flow.key)));
    }

    /// Adds the ports of namespaces, and the ports of the host that lead to them.
    fn add_ports(&mut self, doors: HashSet<NamespacePort>, mut published: HashSet<u16>) {
        for door @ (netns, _, port) in doors {
            self.ports.extend([(Some(netns), port), (None, port)]);
            published.extend(self.index.accepted(door).filter_map(|incoming| incoming.via).map(|via| via.port()));
        }
        let redirected = self.claims.published_ports().filter(|(_, to)| self.affects(to.ip(), to.port()));
        published.extend(redirected.map(|(port, _)| port));
        self.ports.extend(published.into_iter().map(|port| (None, port)));
    }

    /// Whether the server at an address of this host can have changed.
    fn affects(&self, address: IpAddr, port: u16) -> bool {
        self.addresses.contains(&address) || self.ports.contains(&(self.claims.netns_at(address), port))
    }

    /// Whether the remote end of a flow of this host can have changed.
    fn affects_own(&self, flow: &Flow) -> bool {
        let FlowKey { direction, port, .. } = flow.key;
        let remote = flow.key.remote.to_canonical();
        self.addresses.contains(&remote)
            || match direction {
                // A loopback address leads into the namespace of the flow.
                Direction::Outgoing if self.ports.contains(&(Some(flow.netns), port)) => true,
                Direction::Outgoing => self.affects(remote, port) && (remote.is_loopback() || self.claims.has(remote)),
                Direction::Incoming => {
                    self.claims.is_of_proxy(flow) && self.claims.addresses.iter().any(|own| self.affects(*own, port))
                }
            }
    }

    /// The flows that have found this host through the cluster, and that the change can affect.
    pub(super) fn remote_flows(&self, index: &FlowIndex, cluster: &Cluster) -> Vec<(HostId, FlowKey)> {
        let mut flows = Vec::from_iter(self.addresses.iter().flat_map(|address| index.at(*address)).cloned());
        if self.ports.is_empty() && self.moved.is_empty() {
            return flows;
        }
        for address in self.claims.own_addresses() {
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

/// The pids of the changed processes, of those in `containers`, and of their descendants. The ancestors of a worker decide
/// whether it belongs to a listener.
fn changed_pids(old: &HostGraph, new: &HostGraph, containers: &HashSet<ContainerId>) -> HashSet<u32> {
    let mut pids = HashSet::from_iter(new.processes.changed_keys(&old.processes).map(|id| id.pid));
    for _ in 0..GENERATIONS_MAX {
        let known = pids.len();
        for process in new.processes.values() {
            if pids.contains(&process.parent) || process.container.as_ref().is_some_and(|id| containers.contains(id)) {
                pids.insert(process.id.pid);
            }
        }
        if pids.len() == known {
            break;
        }
    }
    pids
}

/// The port of an incoming flow, and the port that its clients connected to. An outgoing flow has none.
fn accepting_ports(flow: &Flow) -> impl Iterator<Item = NamespacePort> {
    HostIndex::ports_of(flow).map(|port| (flow.netns, flow.key.protocol, port))
}

/// Most changes of a flow only say that its connections have opened or closed. This matters only for the edge of a UDP flow.
fn have_same_edge(versions: [Option<&Flow>; 2]) -> bool {
    let [Some(old), Some(new)] = versions else { return false };
    new.key.protocol != Protocol::Udp && *new == Flow { open: new.open, evidence: new.evidence, ..old.clone() }
}
