//! The containers of a host by their stable names, with what policies need to know about them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use topology::fact::Container;
use topology::graph::HostGraph;

use crate::relations::End;

/// Compose sets this label on its containers. Other containers can inherit it from their image, and then have another project.
const PROJECT_LABEL: &str = "com.docker.compose.project";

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
            let is_composed = container.labels.get(PROJECT_LABEL) == Some(&end.project);
            let workload = workloads.entry(end).or_default();
            workload.is_composed |= is_composed;
            workload.publishes |= container.ports.iter().any(|port| port.published.is_some());
            workload.network = network_use(graph, container);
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
            NetworkUse::Own | NetworkUse::NoNetworks => end,
        };
        self.0.get_key_value(owner).filter(|(_, workload)| workload.network == NetworkUse::Own)
    }
}

fn network_use(graph: &HostGraph, container: &Container) -> NetworkUse {
    let Some(owner) = container.network_mode.strip_prefix("container:") else {
        let has_none = ["host", "none"].contains(&container.network_mode.as_str());
        return if has_none { NetworkUse::NoNetworks } else { NetworkUse::Own };
    };
    let owner = graph.containers.values().find(|other| other.id.as_str() == owner || other.name == owner);
    owner.map_or(NetworkUse::NoNetworks, |owner| NetworkUse::Shared(End::of_container(graph.name(), owner)))
}
