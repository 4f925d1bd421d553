//! The ports that are open on a host now, with their owners.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use topology::changes::is_described;
use topology::describe::ports::{HostPort, Reachable};
use topology::model::fact::{Container, Process, Protocol};
use topology::model::graph::HostGraph;

use super::End;

/// Programs that hold the published ports of containers.
const FORWARDERS: [&str; 8] =
    ["docker-proxy", "dockerd", "conmon", "rootlessport", "rootlesskit", "slirp4netns", "pasta", "gvproxy"];

/// By default, Linux gives clients the ports from this one upwards.
const EPHEMERAL_PORT_MIN: u16 = 32768;

/// Some resolvers choose the port of each query themselves, from this one upwards (RFC 6056, section 3.2).
const RANDOM_PORT_MIN: u16 = 1024;

/// An open port. It stands for all its addresses, of IPv4 and IPv6.
#[derive(Debug)]
pub(super) struct FoundPort<'a> {
    /// The container or program that accepts the connections.
    pub(super) owner: End,
    pub(super) protocol: Protocol,
    pub(super) port: u16,
    /// The ports of the host at which it is published.
    pub(super) published: BTreeSet<u16>,
    pub(super) reachable: Reachable,
    pub(super) process: Option<&'a Process>,
    pub(super) container: Option<&'a Container>,
    pub(super) is_in_host_network: bool,
    /// Whether the facts that name the owner are complete. They come from several sources, one after the other.
    pub(super) is_owner_known: bool,
}

impl FoundPort<'_> {
    /// Whether this can be the socket of a UDP client. It looks like that of a server, but most are closed soon.
    pub(super) fn may_be_client(&self) -> bool {
        self.protocol == Protocol::Udp && self.port >= RANDOM_PORT_MIN && self.published.is_empty()
    }

    /// Whether this is probably the socket of a UDP client, even if it stays open.
    pub(super) fn is_ephemeral(&self) -> bool {
        self.may_be_client() && self.port >= EPHEMERAL_PORT_MIN
    }
}

/// The ports on which a process listens, and the published ports of running containers.
pub(super) fn open_ports(graph: &HostGraph) -> Vec<FoundPort<'_>> {
    let mut ports = BTreeMap::new();
    for port in HostPort::all(graph).into_iter().filter(|port| !port.is_forwarder).map(|port| found(graph, &port)) {
        let key = (port.owner.clone(), port.port, port.protocol);
        match ports.get_mut(&key) {
            None => drop(ports.insert(key, port)),
            Some(FoundPort { published, reachable, .. }) => {
                published.extend(port.published);
                *reachable = port.reachable.max(*reachable);
            }
        }
    }
    ports.into_values().collect()
}

fn found<'a>(graph: &'a HostGraph, port: &HostPort<'a>) -> FoundPort<'a> {
    let HostPort { protocol, listener, container, is_in_host_network, reachable, .. } = *port;
    // This is the process that `End::of_listener` chooses.
    let process = port.processes(graph).min_by_key(|process| process.id.pid == 1);
    let owner = match (process, container) {
        (Some(process), _) => End::of_process(graph, process),
        (None, Some(container)) => End::of_container(graph.name(), container),
        (None, None) => End::of_host(graph.name()),
    };
    let is_forwarder = process.is_some_and(|process| FORWARDERS.iter().any(|name| process.name.starts_with(name)));
    let lacks_container = container
        .map_or(process.is_some_and(|process| process.container.is_some()), |container| !is_described(container));
    let lacks_process = process.is_none()
        && if is_in_host_network {
            listener.is_some_and(|listener| !listener.owners.is_empty())
        } else {
            container.is_none()
        };
    let is_owner_known = !(is_forwarder || lacks_container || lacks_process);
    let published = port.published.iter().map(SocketAddr::port).collect();
    FoundPort {
        owner,
        protocol,
        port: port.port,
        published,
        reachable,
        process,
        container,
        is_in_host_network,
        is_owner_known,
    }
}
