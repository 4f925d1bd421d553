//! Whether a host, container or process is in trouble, and how old it is. The search and the live stream both use this.

use std::collections::BTreeSet;

use crate::cluster::Cluster;
use crate::model::fact::{Container, ContainerHealth, ContainerState, SymptomKind};
use crate::model::graph::HostGraph;
use crate::model::id::Timestamp;
use crate::view::node::NodeSubject;

/// The reasons why a host or a container needs attention. A process has the reasons of its container, and a collection those of its replicas.
pub fn troubles(subject: &NodeSubject) -> impl Iterator<Item = &'static str> {
    let mut troubles: Vec<&str> = match subject {
        NodeSubject::Container { container, .. } | NodeSubject::Process { container: Some(container), .. } => {
            of_container(container).collect()
        }
        NodeSubject::Collection(collection) => {
            let containers = collection
                .replicas
                .iter()
                .filter(|replica| replica.is_active())
                .flat_map(|replica| &replica.containers);
            containers
                .flat_map(|container| of_container(container))
                .chain(collection.troubles().map(|trouble| trouble.kind.words()))
                .collect()
        }
        NodeSubject::Host { troubles, .. } => troubles.clone(),
        _ => Vec::new(),
    };
    let mut known = BTreeSet::new();
    troubles.retain(|trouble| known.insert(*trouble));
    troubles.into_iter()
}

pub(super) fn of_host(graph: &HostGraph) -> Vec<&'static str> {
    let troubles = graph.symptoms.values().filter_map(|symptom| match symptom.kind {
        SymptomKind::WrongClock => Some("wrong clock"),
        SymptomKind::LargePacketsLost => Some("large packets lost"),
        _ => None,
    });
    troubles.collect()
}

fn of_container(container: &Container) -> impl Iterator<Item = &'static str> {
    let troubles = [
        (container.state == ContainerState::Restarting).then_some("restarting"),
        (container.health == Some(ContainerHealth::Unhealthy)).then_some("unhealthy"),
        container.is_out_of_memory().then_some("out of memory"),
    ];
    troubles.into_iter().flatten()
}

/// When a container was created, or a host or process was started, by this peer's clock. `None` if this is unknown.
#[must_use]
pub fn created_at(subject: &NodeSubject, cluster: &Cluster) -> Option<Timestamp> {
    let known = |at: Timestamp| (at.0 > 0).then_some(at);
    let at = match subject {
        NodeSubject::Host { host, .. } => known(host.booted_at)?,
        NodeSubject::Process { host, process, .. } => process.id.started_at(known(host.booted_at)?),
        NodeSubject::Container { container, .. } => known(container.created_at)?,
        NodeSubject::Group { .. }
        | NodeSubject::Collection(_)
        | NodeSubject::Service { .. }
        | NodeSubject::Pseudo { .. } => return None,
    };
    Some(cluster.host(subject.peer()?)?.clock.ours(at))
}
