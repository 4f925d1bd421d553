//! The part of a container's fact that edges depend on.

use std::net::IpAddr;
use std::sync::Arc;

use crate::model::fact::{Container, ContainerState, Port};
use crate::model::id::{ContainerId, Timestamp};
use crate::model::workload::Workload;

/// The names and addresses of one run of a container. Readers look up everything else by [`Self::id`], so a change of its health, its
/// limits or its counters changes no edge.
///
/// The id alone would not do: a view renders each host without the facts of the others, and the history names containers that are gone.
#[derive(Clone, Debug, Eq)]
pub struct ContainerIdentity(Arc<Container>);

impl ContainerIdentity {
    /// Shares the memory of the fact.
    pub(super) fn of(container: &Arc<Container>) -> Self {
        Self(container.clone())
    }

    /// The key of its fact.
    #[must_use]
    pub fn id(&self) -> &ContainerId {
        &self.0.id
    }

    /// The workload that it belongs to.
    #[must_use]
    pub fn workload(&self) -> Workload<'_> {
        Workload::of(&self.0)
    }

    /// Its name. Empty if only its cgroup is known.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The name of its image. Empty if only its cgroup is known.
    #[must_use]
    pub fn image(&self) -> &str {
        &self.0.image
    }

    /// Whether this run has begun or ended.
    #[must_use]
    pub fn state(&self) -> ContainerState {
        self.0.state
    }

    pub(crate) fn started_at(&self) -> Option<Timestamp> {
        self.0.started_at
    }

    /// Its exposed and published ports.
    #[must_use]
    pub fn ports(&self) -> &[Port] {
        &self.0.ports
    }

    /// Whether its runtime has given it this address.
    #[must_use]
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.0.networks.values().flatten().any(|own| *own == address)
    }

    /// Some version of its fact, for the functions that name a container. Only the fields that `eq` compares are current.
    pub(crate) fn names(&self) -> &Container {
        &self.0
    }
}

impl PartialEq for ContainerIdentity {
    fn eq(&self, other: &Self) -> bool {
        let [own_fields, other_fields] = [&*self.0, &*other.0].map(|container| {
            let Container { id, name, image, hostname, labels, owner, is_application, .. } = container;
            let Container { state, started_at, networks, ports, .. } = container;
            ((id, name, image, hostname, labels, owner, is_application), (state, started_at, networks, ports))
        });
        Arc::ptr_eq(&self.0, &other.0) || own_fields == other_fields
    }
}
