//! The containers of a host by their stable names, with what policies need to know about them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use topology::model::fact::Container;
use topology::model::graph::HostGraph;

use crate::relations::{End, EndKind};

/// All containers with one stable name.
#[derive(Debug)]
pub(super) struct Workload<'a> {
    /// At least one. The running ones come first.
    pub(super) containers: Vec<&'a Container>,
    /// The workload that has the networks: this one, or the one whose namespace it shares. `None` in the host's network.
    namespace_owner: Option<End>,
    /// The addresses of its running containers. None of them belongs to the host.
    pub(super) addresses: BTreeSet<IpAddr>,
}

impl<'a> Workload<'a> {
    /// The container that stands for the replicas.
    pub(super) fn first(&self) -> &'a Container {
        self.containers[0]
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &'a Container> {
        self.containers.iter().copied().filter(|container| container.state.is_running())
    }
}

/// The workloads of one host.
#[derive(Debug)]
pub(super) struct Workloads<'a>(pub(super) BTreeMap<End, Workload<'a>>);

impl<'a> Workloads<'a> {
    pub(super) fn of(graph: &'a HostGraph) -> Self {
        let is_of_host = |address: &IpAddr| graph.host.networks.iter().any(|own| own.address == *address);
        let stopped = graph
            .containers
            .values()
            .filter(|container| !container.state.is_running())
            .map(|container| (&**container, &**container));
        let mut workloads = BTreeMap::new();
        for (container, owner) in graph.namespace_owners().into_iter().chain(stopped) {
            let has_networks = !(owner.is_in_host_network() || owner.id.is_host_workload());
            let workload = workloads.entry(End::of_container(graph.name(), container)).or_insert_with(|| Workload {
                containers: Vec::new(),
                namespace_owner: has_networks.then(|| End::of_container(graph.name(), owner)),
                addresses: BTreeSet::new(),
            });
            workload.containers.push(container);
            if container.state.is_running() {
                workload.addresses.extend(container.networks.values().flatten().filter(|address| !is_of_host(address)));
            }
        }
        Self(workloads)
    }

    /// The workload whose networks and addresses `end` uses. `None` if `end` is no container of this host, or is in the host's network.
    pub(super) fn in_networks(&self, end: &End) -> Option<(&End, &Workload<'a>)> {
        self.0.get_key_value(self.0.get(end)?.namespace_owner.as_ref()?)
    }
}

/// Whether `end` is a container of this host, now or in the past.
pub(super) fn is_container_of(host: &str, end: &End) -> bool {
    end.host == host && matches!(end.kind, EndKind::Service | EndKind::Container | EndKind::Image)
}
