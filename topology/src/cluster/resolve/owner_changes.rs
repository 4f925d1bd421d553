//! Addresses and ports that change their owner. A flow can outlive the endpoint at its remote end: a client keeps idle
//! connections, or the flow fades. Such a flow must not lead to the next owner of the address.
//!
//! A flow *may be older* than its remote endpoint in two cases. Neither compares the clocks of two hosts.
//! - The remote endpoint is a container of the same host, and it started after the flow.
//! - The flow has the mark [`Flow::remote_has_left`]. Each host watches the edges of its own flows, and marks a flow when the
//!   remote endpoint disappears or is replaced ([`RemoteWatch`]). The next connection removes the mark. The mark is also
//!   removed if the same endpoint returns, because a peer that restarts publishes its facts one after the other. The mark is a
//!   part of the fact, so all peers draw the same map, even those that start later.
//!
//! Both cases are only suspicions. For example, a client can connect to the next owner before its host learns of the change.
//! So such a flow still counts if the other end reports the connections too, and no newer flow explains that report
//! (see [`confirmations`](super::confirmations)).

use std::collections::BTreeMap;
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::{Edge, EdgeMap};
use crate::cluster::claims::{AddressClaims, ContainerIdentity, Endpoint};
use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::{Direction, Flow, Protocol};
use crate::model::id::HostId;
use crate::model::workload::{is_sandbox, pod_uid};

/// Whether the connections of a flow of `host` may be older than the endpoint that has the remote address now.
pub(super) fn may_be_older(flow: &Flow, host: &HostId, remote: &Endpoint) -> bool {
    // The next datagram of a socket reaches the next owner.
    let is_sending = flow.open && (flow.key.protocol, flow.key.direction) == (Protocol::Udp, Direction::Outgoing);
    let Some(remote_host) = remote.peer().filter(|_| !is_sending) else { return false };
    // A short job connects before the runtime has noted its start, and only the flow of its server remains.
    let container = remote.container().filter(|container| remote_host == host && !is_ended_pod(container));
    let started_at = container.and_then(ContainerIdentity::started_at);
    flow.remote_has_left || started_at.is_some_and(|started_at| flow.first_seen.0 > 0 && started_at > flow.first_seen)
}

/// Decides which flows of one host have the mark [`Flow::remote_has_left`].
#[derive(Debug, Default)]
pub struct RemoteWatch {
    /// The endpoints that have left, by the serial number of the flow. An entry ends with its flow.
    left: HashMap<u32, Endpoint>,
}

impl RemoteWatch {
    /// Compares the edges of `host` in two consecutive versions of the cluster. Returns the new marks by serial number.
    pub fn compare(&mut self, host: &HostId, before: &Cluster, now: &Cluster) -> BTreeMap<u32, bool> {
        let mut marks = BTreeMap::new();
        let entries = before.host(host).zip(now.host(host));
        let differs = |(old, new): &(&HostEntry, &HostEntry)| {
            !(old.edges.is_shared_with(&new.edges) && old.confirming_edges.is_shared_with(&new.confirming_edges))
        };
        let Some((old, new)) = entries.filter(differs) else { return marks };
        for edge in new.edges.values().chain(new.confirming_edges.values()) {
            if self.left.get(&edge.serial).is_some_and(|left| has_returned(left, edge.remote_endpoint())) {
                marks.insert(edge.serial, false);
            }
        }
        if !self.left.is_empty() {
            let serials: HashSet<u32> = new.graph.flows.values().map(|flow| flow.serial).collect();
            self.left.retain(|serial, _| serials.contains(serial) && !marks.contains_key(serial));
        }
        for (serial, endpoint) in endpoints_that_left(&old.edges, new, now) {
            if *marks.entry(serial).or_insert(true) {
                self.left.insert(serial, endpoint.clone());
            }
        }
        marks
    }
}

/// The remote endpoints of the edges `before` that are no longer those of the host's flows, with the serial numbers of the flows.
fn endpoints_that_left<'a>(before: &'a EdgeMap, host: &HostEntry, cluster: &Cluster) -> Vec<(u32, &'a Endpoint)> {
    let before: HashMap<u32, &Edge> = before.values().map(|edge| (edge.serial, edge)).collect();
    let mut edges = host.edges.values().peekable();
    let left = |flow: &Flow| {
        let new = edges.next_if(|edge| edge.is_of(flow));
        let old = before.get(&flow.serial).copied()?.remote_endpoint();
        if flow.remote_has_left || old.peer().is_none() {
            return None;
        }
        let has_left = match new {
            // An edge also disappears for a moment when the local process ends, and when it begins to need a confirmation.
            None => {
                let confirming = host.confirming_edges.get(&flow.key);
                host.owner_of(flow).is_some()
                    && !confirming.is_some_and(|edge| has_returned(old, edge.remote_endpoint()))
            }
            Some(new) => {
                let server_host = || cluster.host(new.server.peer()?);
                !includes(old, new.remote_endpoint())
                    && !server_host().is_some_and(|server| is_handed_over(flow, old, new, &host.claims, server))
            }
        };
        has_left.then_some((flow.serial, old))
    };
    host.graph.flows.values().filter_map(left).collect()
}

/// Whether `new` is the endpoint that has `left`, and has not restarted. A container keeps its id when it restarts.
fn has_returned(left: &Endpoint, new: &Endpoint) -> bool {
    let started_at = |endpoint: &Endpoint| endpoint.container().and_then(ContainerIdentity::started_at);
    // A container can connect while its start is still unknown.
    let is_same_run = started_at(left).is_none_or(|at| Some(at) == started_at(new));
    let pods = left.container().zip(new.container());
    pods.is_some_and(|(left, new)| is_ended_pod(new) && pod_uid(left.names()) == pod_uid(new.names()))
        || includes(left, new) && (!matches!(left, Endpoint::Container { .. }) || is_same_run)
}

/// Whether `new` is the same endpoint as `old`, or a part of it.
fn includes(old: &Endpoint, new: &Endpoint) -> bool {
    old.peer() == new.peer()
        && match (old, new) {
            (Endpoint::Process { process: old, .. }, Endpoint::Process { process: new, .. }) => old.id == new.id,
            (Endpoint::Container { container, .. }, _) if is_sandbox(container.names()) => {
                new.container().is_some_and(|new| pod_uid(new.names()) == pod_uid(container.names()))
            }
            (Endpoint::Container { .. }, _) => is_in_same_container(old, new),
            (old, _) => matches!(old, Endpoint::Host(_)),
        }
}

/// The edges of a job outlast its processes.
fn is_ended_pod(container: &ContainerIdentity) -> bool {
    pod_uid(container.names()).is_some() && !container.state().is_running()
}

fn is_in_same_container(a: &Endpoint, b: &Endpoint) -> bool {
    a.container().zip(b.container()).is_some_and(|(a, b)| a.id() == b.id())
}

/// Whether the new server of an outgoing flow has its connections, for example as another worker. A mark would change
/// nothing then, and would only cause messages. `server` is the server's host.
fn is_handed_over(flow: &Flow, old: &Endpoint, new: &Edge, own: &AddressClaims, server: &HostEntry) -> bool {
    let from = |remote: IpAddr| {
        is_in_same_container(old, &new.server)
            || (remote.is_loopback() && new.flow.remote.to_canonical().is_loopback())
            || own.may_be_from(flow, &new.client, remote)
    };
    // The flows of an ended process pass to an ancestor, which need not serve the port.
    let has_ended =
        matches!(old, Endpoint::Process { process, .. } if !server.graph.processes.contains_key(&process.id));
    let has_accepted = if has_ended { HostEntry::has_server_accepted } else { HostEntry::has_accepted };
    new.flow.direction == Direction::Outgoing
        && old.peer() == new.server.peer()
        && has_accepted(server, new.server_socket, new.flow.protocol, &from)
}
