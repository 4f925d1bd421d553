//! A collection: the data behind a node in the views of pods, workloads and Services. Each host contributes its replicas, and the watcher
//! of the cluster contributes the object.

use std::sync::Arc;

use crate::model::fact::{Container, Object, ObjectKind, Trouble};
use crate::model::graph::Replica;
use crate::model::id::{ClusterId, HostId, Timestamp};
use crate::model::workload::{Orchestrator, WorkloadKind};
use crate::view::node::{NodeId, NodeSubject};

/// A pod, a workload or a Kubernetes Service. It has at least a replica or an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Collection {
    /// Its replicas. A pod has one.
    pub replicas: Vec<Arc<Replica>>,
    /// The object of a workload or a Service.
    pub object: Option<WatchedObject>,
    /// Whether the options of the view exclude all of this. One allowed replica shows the node with all others, also on other hosts.
    pub(crate) is_filtered: bool,
}

/// An object with the state of its [set](crate::cluster::objects::ObjectSet).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedObject {
    /// The object.
    pub object: Arc<Object>,
    /// The peer that has published it.
    pub watcher: HostId,
    /// Since when it may be outdated.
    pub stale_since: Option<Timestamp>,
}

impl Collection {
    /// Adds what another host knows.
    pub(super) fn merge(&mut self, other: Self) {
        self.replicas.extend(other.replicas);
        self.is_filtered &= other.is_filtered;
        // A CronJob can have the name of a Deployment.
        let is_job =
            |watched: &WatchedObject| matches!(watched.object.kind, ObjectKind::Workload { desired: None, .. });
        self.object = self.object.take().into_iter().chain(other.object).min_by_key(is_job);
    }

    /// Its name, without its project.
    #[must_use]
    pub fn name(&self, id: &NodeId) -> String {
        match (&self.object, self.replicas.first().map(|replica| replica.names()), id) {
            (Some(watched), ..) => watched.object.name.clone(),
            (None, Some(names), NodeId::Pod(_)) => names.pod.unwrap_or_default().0.to_owned(),
            (None, Some(names), _) => names.workload.name.into_owned(),
            (None, None, _) => String::new(),
        }
    }

    /// Its orchestrator, its Kubernetes cluster, and its namespace, stack or project. `None` for a single container.
    #[must_use]
    pub fn project(&self) -> Option<(Orchestrator, Option<&ClusterId>, &str)> {
        if let Some(WatchedObject { object, .. }) = &self.object {
            let orchestrator =
                if object.cluster.is_kubernetes() { Orchestrator::Kubernetes } else { Orchestrator::Swarm };
            return Some((orchestrator, Some(&object.cluster), &object.namespace));
        }
        let names = self.replicas.first()?.names();
        let WorkloadKind::Orchestrated(orchestrator) = names.workload.kind else { return None };
        Some((orchestrator, names.cluster, names.workload.project))
    }

    /// The numbers of its ready and its desired replicas. Without a current object, they follow from the replicas.
    #[must_use]
    pub fn readiness(&self) -> (usize, usize) {
        // Kubernetes and Swarm keep ended replicas only for their logs.
        let keeps_ended = matches!(self.project(), Some((Orchestrator::Kubernetes | Orchestrator::Swarm, ..)));
        let ready = self.replicas.iter().filter(|replica| replica.is_ready()).count();
        match self.object.as_ref().map(|watched| (&watched.object.kind, watched.stale_since)) {
            Some((ObjectKind::Workload { ready, desired: Some(desired), .. }, None)) => {
                (*ready as usize, *desired as usize)
            }
            Some((ObjectKind::Workload { desired: Some(desired), .. }, Some(_))) => (ready, *desired as usize),
            _ => (
                ready,
                self.replicas
                    .iter()
                    .filter(|replica| !keeps_ended || replica.is_active() && replica.status() != "Terminating")
                    .count(),
            ),
        }
    }

    /// The faults that the orchestrator reports for it and its replicas.
    pub fn troubles(&self) -> impl Iterator<Item = &Trouble> {
        let own = self.object.as_ref().and_then(|watched| watched.object.trouble.as_deref());
        self.replicas.iter().filter_map(|replica| replica.trouble()).chain(own)
    }

    /// The containers of its replicas.
    pub fn containers(&self) -> impl Iterator<Item = NodeSubject> {
        self.replicas.iter().flat_map(|replica| {
            let subject = |container: &Arc<Container>| {
                let (peer, host) = replica.host.clone()?;
                Some(NodeSubject::Container { peer, host, container: container.clone() })
            };
            replica.containers.iter().filter_map(subject)
        })
    }
}
