//! The containers that the container runtimes of this host report. Each runtime has its own source, and several runtimes can be active at
//! the same time.
//!
//! A source of containers, such as [`crate::docker`], follows these rules:
//! - It has its own [`SourceId`], which is a container runtime: see [`SourceId::is_runtime`].
//! - It sends a fact for each of its containers and images to the hub, and writes the first processes of its containers to
//!   [`RuntimeContainers`].
//! - While the runtime does not respond, the state of the source is `Off`, and the source keeps its last facts. The hub then publishes the
//!   descriptions of containers that still have processes. So all running containers stay on the map while a runtime is missing, slow or
//!   restarting.
//! - If this host has no such runtime, the state is `Off` and the mode is `absent`.

use std::collections::BTreeMap;
use std::sync::Arc;

use probe_base::SourceId;
use topology::ContainerId;
use topology::model::fact::Container;
use topology::model::workload::is_sandbox;

/// The containers of one runtime.
pub type ContainerInits = BTreeMap<ContainerId, ContainerInit>;

/// The first process of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerInit {
    /// The container does not run.
    Stopped,
    /// The container runs, but its first process is unknown. The runtime has not reported the process, or runs on another host.
    Unknown,
    /// The pid, as this peer sees it.
    Pid(u32),
    /// The same for the sandbox of a pod.
    Sandbox(u32),
}

impl ContainerInit {
    /// The first process of a running container.
    pub(crate) fn of(container: &Container, pid: u32) -> Self {
        if is_sandbox(container) { Self::Sandbox(pid) } else { Self::Pid(pid) }
    }
}

/// The containers of all runtimes of this host, and those that the process probe has found. All sources write to the same
/// [`tokio::sync::watch`] channel.
///
/// The process probe uses the containers of runtimes for processes whose cgroup names do not show their container. It also refuses
/// processes that users try to add to these containers. Controls use this map to find the runtime of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuntimeContainers(BTreeMap<SourceId, Arc<ContainerInits>>);

impl RuntimeContainers {
    /// Replaces the containers of one runtime. Returns whether they changed, for
    /// [`send_if_modified`](tokio::sync::watch::Sender::send_if_modified).
    pub fn replace(&mut self, runtime: SourceId, containers: &Arc<ContainerInits>) -> bool {
        if self.0.get(&runtime).is_some_and(|known| known == containers) {
            return false;
        }
        self.0.insert(runtime, Arc::clone(containers));
        true
    }

    /// Removes a runtime that no longer exists. Returns whether it was known.
    pub fn remove(&mut self, runtime: SourceId) -> bool {
        self.0.remove(&runtime).is_some()
    }

    /// The source that knows this container, and the container's first process. If several sources know the container, the last one in the
    /// order of [`SourceId`] counts. So a user's runtime cannot take over a container of the host, and the result is the process probe
    /// only if no runtime knows the container.
    #[must_use]
    pub fn find(&self, id: &ContainerId) -> Option<(SourceId, ContainerInit)> {
        self.0.iter().rev().find_map(|(runtime, containers)| Some((*runtime, *containers.get(id)?)))
    }

    /// All containers of runtimes. Each container appears once, as in [`Self::find`].
    #[must_use]
    pub fn of_runtimes(&self) -> BTreeMap<&ContainerId, (SourceId, ContainerInit)> {
        let rows = self.0.iter().filter(|(source, _)| source.is_runtime()).flat_map(|(runtime, containers)| {
            containers.iter().map(move |(id, init)| (id, (*runtime, *init))) // a later runtime replaces an earlier one
        });
        rows.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(text: &str) -> ContainerId {
        ContainerId::new(text).expect("an id")
    }

    #[test]
    fn a_container_belongs_to_the_runtime_with_the_highest_priority() {
        let mut containers = RuntimeContainers::default();
        let [a, b, c, d] = ["a", "b", "c", "d"].map(id);
        let docker: ContainerInits = [(a.clone(), ContainerInit::Pid(7)), (b.clone(), ContainerInit::Stopped)].into();
        assert!(containers.replace(SourceId::Docker, &Arc::new(docker.clone())));
        assert!(!containers.replace(SourceId::Docker, &Arc::new(docker)), "the same containers");
        let user = SourceId::UserPodman(1000);
        let of_user: ContainerInits = [(a.clone(), ContainerInit::Pid(9)), (c.clone(), ContainerInit::Unknown)].into();
        assert!(containers.replace(user, &Arc::new(of_user)));
        let want = [
            (&a, (SourceId::Docker, ContainerInit::Pid(7))),
            (&b, (SourceId::Docker, ContainerInit::Stopped)),
            (&c, (user, ContainerInit::Unknown)),
        ];
        let by_cgroup: ContainerInits = [(d.clone(), ContainerInit::Pid(8)), (b.clone(), ContainerInit::Pid(8))].into();
        assert!(containers.replace(SourceId::Process, &Arc::new(by_cgroup)));
        assert_eq!(containers.of_runtimes(), want.into());
        assert_eq!(containers.find(&a), Some((SourceId::Docker, ContainerInit::Pid(7))));
        assert_eq!(containers.find(&d), Some((SourceId::Process, ContainerInit::Pid(8))));
        assert_eq!(containers.find(&b), Some((SourceId::Docker, ContainerInit::Stopped)));
        assert!(containers.remove(SourceId::Docker) && !containers.remove(SourceId::Docker));
        assert_eq!(containers.find(&a), Some((user, ContainerInit::Pid(9))));
    }
}
