//! The subjects of changes, and the ends of connections. Their names stay the same if a container is replaced or a process starts again.

#[cfg(test)]
mod tests;

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::aggregates::OTHER_ADDRESSES;
use crate::model::fact::{Container, Listener, Process};
use crate::model::graph::HostGraph;
use crate::model::workload::programs::program_name;
use crate::model::workload::{Workload, WorkloadKind};

/// The subject of a change, or one end of a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct End {
    /// The meaning of the name.
    pub kind: EndKind,
    /// See [`EndKind`].
    pub name: String,
    /// The Compose project, Swarm stack or Kubernetes namespace of a service. Empty for all other ends.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub project: String,
    /// Name of its host. Empty outside the cluster, and for a Kubernetes object.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub host: String,
}

/// The kinds of an [`End`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum EndKind {
    /// All containers of a service of Compose or Swarm, or of a workload of Kubernetes.
    Service,
    /// A container with a name that somebody has chosen.
    Container,
    /// All other containers of an image. The name has no tag.
    Image,
    /// A systemd unit, or all processes of a program that run in no container.
    Program,
    /// A host, or an unknown process on it.
    Host,
    /// Something outside the cluster. The name is its DNS name, or its address if it has none.
    Outside,
}

impl End {
    /// The end of a container. All containers of a pod have the same end, and so has its sandbox. A container of which only
    /// the id is known is named by this id.
    #[must_use]
    pub fn of_container(host_name: &str, container: &Container) -> Self {
        Self::of_workload(host_name, Workload::of(container))
    }

    /// The end of the containers of a workload on one host.
    #[must_use]
    pub fn of_workload(host_name: &str, Workload { kind, project, name }: Workload<'_>) -> Self {
        let name = &name;
        match kind {
            WorkloadKind::Orchestrated(_) => {
                Self { project: project.to_owned(), ..Self::new(EndKind::Service, name, host_name) }
            }
            WorkloadKind::Host => Self::new(EndKind::Program, name, host_name),
            WorkloadKind::Image => Self::new(EndKind::Image, name, host_name),
            WorkloadKind::Container => Self::new(EndKind::Container, name, host_name),
        }
    }

    /// The end of a process: its container, or else its program. A system unit such as cron does not count, because
    /// its programs say more.
    #[must_use]
    pub fn of_process(graph: &HostGraph, process: &Process) -> Self {
        match graph.container_of(process).filter(|container| !container.is_system_unit()) {
            Some(container) => Self::of_container(graph.name(), container),
            None => Self::of_program(graph.name(), program_name(process)),
        }
    }

    /// The end that accepts the connections of a listener. `None` if none of its processes is known.
    #[must_use]
    pub fn of_listener(graph: &HostGraph, listener: &Listener) -> Option<Self> {
        // The first process of a host only opens sockets for services.
        let owners = listener.owners.iter().filter_map(|owner| graph.processes.get(owner));
        owners.min_by_key(|process| process.id.pid == 1).map(|process| Self::of_process(graph, process))
    }

    /// The end of all processes of a program that run in no container.
    #[must_use]
    pub fn of_program(host_name: &str, program: &str) -> Self {
        Self::new(EndKind::Program, program, host_name)
    }

    /// The end of a Kubernetes workload or Service, such as `shop/web`, on whichever hosts it runs. A name without a namespace is a node.
    #[must_use]
    pub fn of_object(name: &str) -> Self {
        match name.split_once('/') {
            Some((namespace, name)) => Self { project: namespace.to_owned(), ..Self::new(EndKind::Service, name, "") },
            None => Self::of_host(name),
        }
    }

    /// The end of a host, or of an unknown process on it.
    #[must_use]
    pub fn of_host(name: &str) -> Self {
        Self::new(EndKind::Host, name, name)
    }

    /// The end with this DNS name or address outside the cluster.
    #[must_use]
    pub fn outside(name: &str) -> Self {
        Self::new(EndKind::Outside, name, "")
    }

    /// The end that stands for all remote ends that are not recorded one by one.
    #[must_use]
    pub fn other_addresses() -> Self {
        Self::outside(OTHER_ADDRESSES)
    }

    fn new(kind: EndKind, name: &str, host: &str) -> Self {
        Self { kind, name: name.to_owned(), project: String::new(), host: host.to_owned() }
    }
}

/// Writes the name, after the project if there is one: `shop/web`, `nginx`, `api.github.com`.
impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.project.is_empty() { f.pad(&self.name) } else { f.pad(&format!("{}/{}", self.project, self.name)) }
    }
}
