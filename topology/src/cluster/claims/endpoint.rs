//! The endpoints at the ends of edges.

use std::net::IpAddr;
use std::sync::Arc;

use super::ContainerIdentity;
use crate::model::fact::Process;
use crate::model::id::{ContainerId, HostId, Netns};
use crate::model::services::Service;

/// Program that Docker runs for each published port. The proxy forwards connections to the container, so a connection
/// to the proxy counts as a connection to the container.
const DOCKER_PROXY: &str = "docker-proxy";

/// Whether a process is a proxy that Docker started. Other programs can have the same name, so the process must also
/// run in the host's network namespace and outside of containers.
pub(super) fn is_docker_proxy(process: &Process, host: Option<Netns>) -> bool {
    let is_of_host = process.container.as_ref().is_none_or(ContainerId::is_host_workload);
    process.name == DOCKER_PROXY && is_of_host && host.is_some() && process.netns == host
}

/// One end of an edge, as precisely as it is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// A process, and the container it runs in.
    Process {
        /// Its host.
        peer: HostId,
        /// The process.
        process: Arc<Process>,
        /// Its container, if it runs in one.
        container: Option<ContainerIdentity>,
    },
    /// An unknown process of a container.
    Container {
        /// Its host.
        peer: HostId,
        /// The container.
        container: ContainerIdentity,
    },
    /// The host itself, or an unknown endpoint on it, such as a container behind masquerade.
    Host(HostId),
    /// A known service outside the cluster.
    Service(Arc<Service>),
    /// An unknown machine in a private network, or in a network of a host. The machine runs no peer, or its facts have
    /// not arrived yet.
    Unknown {
        /// First address of the network.
        network: IpAddr,
        /// Length of its prefix, in bits.
        prefix: u8,
    },
    /// Any other address outside the cluster.
    Internet,
}

impl Endpoint {
    /// The host that the endpoint is on. `None` if the endpoint is outside the cluster.
    #[must_use]
    pub fn peer(&self) -> Option<&HostId> {
        match self {
            Self::Process { peer, .. } | Self::Container { peer, .. } | Self::Host(peer) => Some(peer),
            Self::Service(_) | Self::Unknown { .. } | Self::Internet => None,
        }
    }

    /// The endpoint itself if it is a container, or the container that the endpoint runs in. `None` for a host workload,
    /// because it uses the network of its host.
    #[must_use]
    pub fn container(&self) -> Option<&ContainerIdentity> {
        self.container_or_unit().filter(|it| matches!(self, Self::Container { .. }) || !it.id().is_host_workload())
    }

    /// Like [`Self::container`], but a process outside of containers has its unit or its program.
    #[must_use]
    pub fn container_or_unit(&self) -> Option<&ContainerIdentity> {
        match self {
            Self::Process { container, .. } => container.as_ref(),
            Self::Container { container, .. } => Some(container),
            Self::Host(_) | Self::Service(_) | Self::Unknown { .. } | Self::Internet => None,
        }
    }
}
