//! The containers of a host by their stable names, with what policies need to know about them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use topology::model::fact::Container;
use topology::model::graph::HostGraph;
use topology::model::workload::labels;

use crate::relations::{End, EndKind};

/// The names of the default network in Docker and in podman.
const DEFAULT_BRIDGES: [&str; 2] = ["bridge", "podman"];

/// All containers with one stable name.
#[derive(Debug, Default)]
pub(super) struct Workload {
    /// Whether it is a service of Compose.
    pub(super) is_composed: bool,
    /// Whether it has a published port.
    pub(super) publishes: bool,
    pub(super) network: NetworkUse,
    /// The addresses of its running containers. None of them belongs to the host.
    pub(super) addresses: BTreeSet<IpAddr>,
}

/// The network namespace that a workload uses.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum NetworkUse {
    /// Its own one, which is connected to networks.
    #[default]
    Own,
    /// Its own one in the default network. A service of Compose gets there only with `network_mode: bridge`.
    DefaultBridge,
    /// That of another workload.
    Shared(End),
    /// That of the host, or one without a network.
    NoNetworks,
}

/// The workloads of one host.
#[derive(Debug)]
pub(super) struct Workloads(pub(super) BTreeMap<End, Workload>);

impl Workloads {
    pub(super) fn of(graph: &HostGraph) -> Self {
        let is_of_host = |address: &IpAddr| graph.host.networks.iter().any(|own| own.address == *address);
        let mut workloads = BTreeMap::<End, Workload>::new();
        for container in graph.containers.values() {
            let end = End::of_container(graph.name(), container);
            let is_composed = container.labels.get(labels::COMPOSE_PROJECT) == Some(&end.project);
            let workload = workloads.entry(end).or_default();
            workload.is_composed |= is_composed;
            workload.publishes |= container.ports.iter().any(|port| port.published.is_some());
            workload.network = network_use(graph, container, is_composed);
            if container.state.is_running() {
                workload.addresses.extend(container.networks.values().flatten().filter(|it| !is_of_host(it)));
            }
        }
        Self(workloads)
    }

    /// The workload whose networks and addresses `end` uses. `None` if `end` is no container of this host, or is in no network.
    pub(super) fn in_networks(&self, end: &End) -> Option<(&End, &Workload)> {
        let owner = match &self.0.get(end)?.network {
            NetworkUse::Shared(owner) => owner,
            NetworkUse::Own | NetworkUse::DefaultBridge | NetworkUse::NoNetworks => end,
        };
        let has_addresses =
            |workload: &Workload| matches!(workload.network, NetworkUse::Own | NetworkUse::DefaultBridge);
        self.0.get_key_value(owner).filter(|(_, workload)| has_addresses(workload))
    }
}

/// Whether `end` is a container of this host, now or in the past.
pub(super) fn is_container_of(host: &str, end: &End) -> bool {
    end.host == host && matches!(end.kind, EndKind::Service | EndKind::Container | EndKind::Image)
}

fn network_use(graph: &HostGraph, container: &Container, is_composed: bool) -> NetworkUse {
    let Some(owner) = container.network_mode.strip_prefix("container:") else {
        // podman reports the mode `bridge` for the networks of a project too.
        let is_in_default = container.networks.keys().all(|name| DEFAULT_BRIDGES.contains(&name.as_str()));
        return match container.network_mode.as_str() {
            "host" | "none" => NetworkUse::NoNetworks,
            "bridge" | "default" if is_composed && is_in_default => NetworkUse::DefaultBridge,
            _ => NetworkUse::Own,
        };
    };
    let owner = graph.containers.values().find(|other| other.id.as_str() == owner || other.name == owner);
    owner.map_or(NetworkUse::NoNetworks, |owner| NetworkUse::Shared(End::of_container(graph.name(), owner)))
}
