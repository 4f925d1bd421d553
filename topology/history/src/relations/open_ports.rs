//! The ports that are open on a host now, with their owners.

use std::collections::BTreeMap;

use topology::cluster::objects::ObjectSets;
use topology::describe::ports::{HostPort, Reachable};
use topology::model::fact::{Container, Process, Protocol};
use topology::model::graph::{HostGraph, ReplicaNames};
use topology::model::workload::programs::program_name;

use super::{End, OpenPort};

/// Programs that hold the published ports of containers.
const FORWARDERS: [&str; 8] =
    ["docker-proxy", "dockerd", "conmon", "rootlessport", "rootlesskit", "slirp4netns", "pasta", "gvproxy"];

/// By default, Linux gives clients the ports from this one upwards.
const EPHEMERAL_PORT_MIN: u16 = 32768;

/// Some resolvers choose the port of each query themselves, from this one upwards (RFC 6056, section 3.2).
const RANDOM_PORT_MIN: u16 = 1024;

/// An open port. All its addresses, of IPv4 and IPv6, are in one row.
#[derive(Debug)]
pub(super) struct FoundPort<'a> {
    /// It has no users yet.
    pub(super) row: OpenPort,
    pub(super) process: Option<&'a Process>,
    pub(super) container: Option<&'a Container>,
    /// See [`HostPort::namespace_owner`].
    pub(super) namespace_owner: Option<&'a Container>,
    pub(super) is_in_host_network: bool,
    /// Whether the facts that name the owner are complete. They come from several sources, one after the other.
    pub(super) is_owner_known: bool,
}

impl FoundPort<'_> {
    /// Adds the ways into a Kubernetes cluster that lead to this port of a pod.
    pub(super) fn add_entrances(&mut self, objects: &ObjectSets) {
        let Some(container) = self.container.filter(|_| self.row.reachable > Reachable::Container) else { return };
        self.row.entrances = objects.entrances(&ReplicaNames::of(container), self.row.protocol, self.row.port);
        if !self.row.entrances.is_empty() {
            self.row.reachable = Reachable::Network;
        }
    }

    /// Whether this can be the socket of a UDP client. It looks like that of a server, but most are closed soon.
    pub(super) fn may_be_client(&self) -> bool {
        self.row.protocol == Protocol::Udp && self.row.port >= RANDOM_PORT_MIN && self.row.published.is_empty()
    }

    /// Whether this is probably the socket of a UDP client, even if it stays open.
    pub(super) fn is_ephemeral(&self) -> bool {
        self.may_be_client() && self.row.port >= EPHEMERAL_PORT_MIN
    }
}

/// The ports on which a process listens, and the published ports of running containers.
pub(super) fn open_ports(graph: &HostGraph) -> Vec<FoundPort<'_>> {
    let mut ports = BTreeMap::new();
    for port in HostPort::all(graph).into_iter().filter(|port| !port.is_forwarder).map(|port| found(graph, port)) {
        let key = (port.row.owner.clone(), port.row.port, port.row.protocol);
        match ports.get_mut(&key) {
            None => drop(ports.insert(key, port)),
            Some(FoundPort { row, .. }) => {
                merge(&mut row.addresses, port.row.addresses);
                merge(&mut row.published, port.row.published);
                row.reachable = row.reachable.max(port.row.reachable);
            }
        }
    }
    ports.into_values().collect()
}

fn merge<T: Ord>(list: &mut Vec<T>, more: Vec<T>) {
    list.extend(more);
    list.sort_unstable();
    list.dedup();
}

fn found<'a>(graph: &'a HostGraph, port: HostPort<'a>) -> FoundPort<'a> {
    let HostPort { protocol, listener, container, namespace_owner, is_in_host_network, reachable, .. } = port;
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
    let row = OpenPort {
        owner,
        program: process.map(|process| program_name(process).to_owned()).unwrap_or_default(),
        protocol,
        port: port.port,
        addresses: listener.iter().map(|listener| listener.key.address).collect(),
        reachable,
        networks: namespace_owner.iter().flat_map(|owner| owner.networks.keys().cloned()).collect(),
        entrances: Vec::new(),
        users: Vec::new(),
        more_users: 0,
        blind_spot: port.blind_spot().map(str::to_owned),
        is_needlessly_published: false,
        published: port.published,
    };
    let is_owner_known = !(is_forwarder || lacks_container || lacks_process);
    FoundPort { row, process, container, namespace_owner, is_in_host_network, is_owner_known }
}

/// Whether more than the id of the container is known. Its cgroup shows only the id until its runtime responds.
pub(super) fn is_described(container: &Container) -> bool {
    !container.image.is_empty() || !container.name.is_empty()
}
