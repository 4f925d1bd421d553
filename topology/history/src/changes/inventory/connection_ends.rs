//! Names the two ends of a flow, so that a replaced container or a restarted program has the same connections as before.

use topology::cluster::HostEntry;
use topology::cluster::aggregates::is_aggregate;
use topology::cluster::resolve::Edge;
use topology::model::fact::{Direction, Flow, Protocol};
use topology::model::graph::HostGraph;
use topology::{Cluster, Endpoint};

use crate::changes::{End, EndKind, NewConnection};

/// The one client that stands for all clients in the Internet. A public port can have millions of them.
const INTERNET: &str = "The Internet";

/// A flow of this host, with names for its ends.
#[derive(Debug)]
pub(super) struct NamedFlow {
    pub(super) connection: NewConnection,
    pub(super) direction: Direction,
    /// The port of the flow. Unlike that of `connection`, it does not depend on the facts of the server's host.
    pub(super) dialled_port: u16,
    /// False if only the address or the host of the remote end is known.
    pub(super) has_remote_name: bool,
}

impl NamedFlow {
    /// `None` if the facts of a container are still missing, and for flows that only repeat another one or stay within one end.
    pub(super) fn of(cluster: &Cluster, own: &HostEntry, flow: &Flow, edge: &Edge) -> Option<Self> {
        let direction = flow.key.direction;
        let local = edge.local_endpoint();
        if own.is_docker_proxy(local) {
            return None;
        }
        let has_address = flow.key.protocol != Protocol::Unix && !is_aggregate(flow.key.remote);
        let address = flow.key.remote.to_canonical();
        let remote = match edge.remote_endpoint() {
            Endpoint::Internet if direction == Direction::Incoming => End::outside(INTERNET),
            remote if remote.peer().is_some() => end_in_cluster(cluster, edge, remote)?,
            _ if !has_address => End::other_addresses(),
            _ => End::outside(&dns_name(&own.graph, flow).unwrap_or_else(|| address.to_string())),
        };
        let has_remote_name = remote.kind != EndKind::Host && remote.name != address.to_string();
        let address = (has_address && remote != End::outside(INTERNET)).then_some(address);

        let local_end = end_in_cluster(cluster, edge, local).filter(|end| *end != remote)?;
        let (client, server) = match direction {
            Direction::Outgoing => (local_end, remote),
            Direction::Incoming => (remote, local_end),
        };
        let program = match (&flow.opened_by, local) {
            (Some(program), _) => program.to_string(),
            (None, Endpoint::Process { process, .. }) => process.name.clone(),
            _ => String::new(),
        };
        let (_, port) = edge.server_socket;
        let connection = NewConnection { client, server, protocol: flow.key.protocol, port, program, address };
        Some(Self { connection, direction, dialled_port: flow.key.port, has_remote_name })
    }

    /// The end on this host.
    pub(super) fn local(&self) -> &End {
        match self.direction {
            Direction::Outgoing => &self.connection.client,
            Direction::Incoming => &self.connection.server,
        }
    }
}

/// The name that the client has looked up. Reverse lookups arrive late or not at all, and most of them only repeat the address.
fn dns_name(own: &HostGraph, flow: &Flow) -> Option<String> {
    let names = own.names.get(&flow.key.remote.to_canonical()).filter(|_| flow.key.direction == Direction::Outgoing)?;
    names.received_by(flow.netns).next().map(str::to_owned)
}

/// `None` while the fact of its host or its container is missing.
fn end_in_cluster(cluster: &Cluster, edge: &Edge, endpoint: &Endpoint) -> Option<End> {
    let graph = &cluster.host(endpoint.peer()?)?.graph;
    let host = Some(graph.host.name.as_str()).filter(|name| !name.is_empty())?;
    if let Some(container) = endpoint.container() {
        // A cgroup shows a container a moment before its runtime reports the name.
        let is_described = !container.name().is_empty() || !container.image().is_empty();
        return is_described.then(|| End::of_workload(host, container.workload()));
    }
    let Endpoint::Process { process, .. } = endpoint else { return Some(End::of_host(host)) };
    if process.container.as_ref().is_some_and(|id| !id.is_host_workload()) {
        return None;
    }
    // A server can pass its connections to other programs, as sshd does. The listener gives all of them one name.
    let listening = (*endpoint == edge.server).then(|| listening_program(graph, edge)).flatten();
    Some(listening.unwrap_or_else(|| End::of_process(graph, process)))
}

/// The program that listens on the server's port. `None` if there are several, on different addresses.
fn listening_program(graph: &HostGraph, edge: &Edge) -> Option<End> {
    let (netns, port) = edge.server_socket;
    let listeners = graph.listeners.with_prefix((netns?, edge.flow.protocol), |key| (key.netns, key.protocol));
    let on_port = listeners.filter(|(key, _)| key.port == port);
    let mut ends = on_port.filter_map(|(_, listener)| End::of_listener(graph, listener));
    let end = ends.next().filter(|end| end.kind == EndKind::Program)?;
    ends.all(|other| other == end).then_some(end)
}
