//! Replicas: the units that an orchestrator starts. A replica is a pod with its containers, or any other single container.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::HostGraph;
use crate::model::fact::{Container, ContainerHealth, ContainerState, Host, Object, PodStatus, Trouble};
use crate::model::id::{ClusterId, HostId, Timestamp};
use crate::model::workload::{Orchestrator, Workload, WorkloadKind, is_sandbox, labels, pod_uid};

/// A pod, or a container outside of pods. It has at least a container, a sandbox or an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replica {
    /// Its host. `None` for a pod that is not scheduled.
    pub host: Option<(HostId, Arc<Host>)>,
    /// Its containers, without those that a restart has replaced.
    pub containers: Vec<Arc<Container>>,
    /// The container that keeps the namespaces of a pod.
    pub sandbox: Option<Arc<Container>>,
    /// The pod as its API server describes it.
    pub object: Option<Arc<Object>>,
    /// Since when `object` may be outdated, by the clock of its host.
    pub stale_since: Option<Timestamp>,
}

/// The names of a replica. They follow from each of its containers, and from its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaNames<'a> {
    /// Its Kubernetes cluster, if it is known.
    pub cluster: Option<&'a ClusterId>,
    /// Its workload.
    pub workload: Workload<'a>,
    /// The name and the UID of its pod.
    pub pod: Option<(&'a str, &'a str)>,
}

impl<'a> ReplicaNames<'a> {
    /// The names of the replica that a container belongs to.
    #[must_use]
    pub fn of(container: &'a Container) -> Self {
        let pod = container.labels.get(labels::POD_NAME).map(String::as_str).zip(pod_uid(container));
        Self { cluster: container.owner.as_ref().map(|owner| &owner.cluster), workload: Workload::of(container), pod }
    }

    pub(crate) fn of_pod(object: &'a Object, status: &'a PodStatus) -> Self {
        let kind = WorkloadKind::Orchestrated(Orchestrator::Kubernetes);
        let workload = Workload { kind, project: &object.namespace, name: status.workload.as_str().into() };
        Self { cluster: Some(&object.cluster), workload, pod: Some((&object.name, &status.uid)) }
    }
}

impl Replica {
    /// Its names.
    ///
    /// # Panics
    /// If it has neither a container nor the object of a pod.
    #[must_use]
    pub fn names(&self) -> ReplicaNames<'_> {
        let of_object = || self.object.as_deref().and_then(|object| Some(ReplicaNames::of_pod(object, object.pod()?)));
        self.all_containers()
            .next()
            .map(|container| ReplicaNames::of(container))
            .or_else(of_object)
            .expect("a replica is not empty")
    }

    /// Its containers and its sandbox.
    pub fn all_containers(&self) -> impl Iterator<Item = &Arc<Container>> {
        self.containers.iter().chain(&self.sandbox)
    }

    /// Its state according to the API server.
    #[must_use]
    pub fn pod(&self) -> Option<&PodStatus> {
        self.object.as_ref()?.pod()
    }

    /// The fault that the API server reports for it.
    #[must_use]
    pub fn trouble(&self) -> Option<&Trouble> {
        self.object.as_ref()?.trouble.as_deref()
    }

    /// Whether it runs, or should run.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.all_containers().any(|container| container.state.is_running())
            || self.pod().is_some_and(|pod| !pod.has_ended)
    }

    /// Whether it can serve clients. Only the API server knows the result of a readiness probe.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        let works = |container: &Arc<Container>| {
            container.state == ContainerState::Running
                && container.health.is_none_or(|health| health == ContainerHealth::Healthy)
        };
        let by_runtime = || self.unfinished().next().is_some() && self.unfinished().all(works);
        self.pod().map_or_else(by_runtime, |pod| pod.is_ready && (self.stale_since.is_none() || by_runtime()))
    }

    /// The state of a pod, in the words of kubectl.
    #[must_use]
    pub fn status(&self) -> &str {
        let has = |is_wanted: fn(ContainerState) -> bool| self.unfinished().any(|container| is_wanted(container.state));
        match self.pod().filter(|_| self.stale_since.is_none() || self.containers.is_empty()) {
            Some(pod) => &pod.status,
            None if has(|state| state == ContainerState::Restarting) => "CrashLoopBackOff",
            None if has(|state| matches!(state, ContainerState::Exited(_))) => "Error",
            None if has(ContainerState::has_processes) => "Running",
            None if self.is_active() => "ContainerCreating",
            None => "Completed",
        }
    }

    /// The owner of a connection whose process is unknown: the only container, or else the sandbox, which stands for the pod.
    #[must_use]
    pub fn sole_owner(&self) -> Option<&Arc<Container>> {
        let mut unfinished = self.unfinished();
        match (unfinished.next(), unfinished.next()) {
            (Some(only), None) => Some(only),
            (None, _) => self.containers.iter().max_by_key(|container| container.created_at).or(self.sandbox.as_ref()),
            _ => self.sandbox.as_ref(),
        }
    }

    /// Leaves out init containers and jobs that have succeeded.
    fn unfinished(&self) -> impl Iterator<Item = &Arc<Container>> {
        self.containers.iter().filter(|container| container.state != ContainerState::Exited(0))
    }

    fn add(&mut self, container: &Arc<Container>) {
        let has_same_name = |other: &Arc<Container>| {
            other.labels.get(labels::POD_CONTAINER) == container.labels.get(labels::POD_CONTAINER)
        };
        let known = match is_sandbox(container) {
            true => self.sandbox.get_or_insert_with(|| container.clone()),
            false => match self.containers.iter().position(has_same_name) {
                Some(position) => &mut self.containers[position],
                None => return self.containers.push(container.clone()),
            },
        };
        if (container.created_at, container.restart_count) > (known.created_at, known.restart_count) {
            *known = container.clone();
        }
    }
}

impl HostGraph {
    /// The pods of the host that its runtimes or its API server know, by their UIDs.
    #[must_use]
    pub fn pod_replicas(&self) -> BTreeMap<&str, Replica> {
        let mut pods = BTreeMap::new();
        for container in self.containers.values() {
            if let Some(uid) = pod_uid(container) {
                pods.entry(uid).or_insert_with(|| self.empty_replica()).add(container);
            }
        }
        for object in self.pods.values() {
            if let Some(status) = object.pod() {
                let pod = pods.entry(&status.uid).or_insert_with(|| self.empty_replica());
                pod.object = Some(object.clone());
                pod.stale_since = self.members.get(&object.cluster).and_then(|member| member.stale_since);
            }
        }
        pods
    }

    /// The containers outside of pods, and the host workloads that are applications.
    pub fn single_replicas(&self) -> impl Iterator<Item = Replica> {
        let single =
            self.containers.values().filter(|container| pod_uid(container).is_none() && !container.is_system_unit());
        single.map(|container| Replica { containers: vec![container.clone()], ..self.empty_replica() })
    }

    fn empty_replica(&self) -> Replica {
        Replica { host: Some((self.peer.clone(), self.host.clone())), ..Replica::default() }
    }
}
