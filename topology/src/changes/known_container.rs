//! A container that the detector knows, and the rules that find its restarts and its successor.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::end::{End, EndKind};
use super::event::{ChangeId, ChangeKind, Event};
use crate::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, ExitCause, ResourceLimits, SettingHashes, SourceStatus,
};
use crate::model::graph::HostGraph;
use crate::model::units::whole_size;
use crate::model::workload::{is_sandbox, is_scheduled_run, labels, replica_name};
use crate::{ImageId, Timestamp};

/// Whether more than the id of the container is known. Its cgroup shows only the id until its runtime responds.
#[must_use]
pub fn is_described(container: &Container) -> bool {
    !container.image.is_empty() || !container.name.is_empty()
}

/// Whether the detector follows this container. System units and the sandboxes of pods are no containers for their users.
/// The run of a `CronJob` is news only if it fails.
pub(super) fn is_tracked(container: &Container) -> bool {
    let is_routine = container.labels.get(labels::POD_NAME).is_some_and(|pod| is_scheduled_run(pod))
        && !container.last_exit.is_some_and(ContainerExit::is_failure);
    is_described(container) && !container.is_system_unit() && !is_sandbox(container) && !is_routine
}

/// Whether a container runtime responds, so that its list of containers is complete. `None` if there is no such source.
pub(super) fn source_responds(graph: &HostGraph, source: &str) -> Option<bool> {
    graph.status.sources.get(source).map(SourceStatus::responds)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    NotStarted,
    Running,
    Stopped,
    /// It has stopped, and a change has named its successor. Its removal is no further change.
    Replaced,
}

/// The state of a container at the last comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownContainer {
    pub(super) subject: End,
    /// The part of its name that a successor has too.
    pub(super) place: String,
    /// The first name of its image. The runtime reports only an id when the tag has moved to a newer image.
    pub(super) image: String,
    pub(super) image_id: Option<ImageId>,
    /// The source that reports it.
    pub(super) source: String,
    pub(super) phase: Phase,
    pub(super) created_at: Timestamp,
    pub(super) started_at: Option<Timestamp>,
    init_pid: Option<u32>,
    pub(super) restart_count: u64,
    /// Its newest known exit.
    pub(super) exit: Option<ContainerExit>,
    /// Whether `exit` has ended the run that began at `started_at`, and not an earlier one.
    #[serde(default)]
    pub(super) has_exited: bool,
    pub(super) oom_kill_at: Option<Timestamp>,
    /// The last result of its health check while it ran.
    #[serde(default)]
    pub(super) is_unhealthy: bool,
    pub(super) limits: Option<ResourceLimits>,
    /// The names of its networks when it last ran.
    pub(super) networks: Option<BTreeSet<String>>,
    /// `None` if the container has not been described in this run of the peer.
    #[serde(skip)]
    pub(super) setting_hashes: Option<Arc<SettingHashes>>,
    /// The change about its newest OOM kill, and the time of this kill.
    #[serde(skip)]
    pub(super) oom_kill_change: Option<(ChangeId, Timestamp)>,
    /// The change about its newest crash.
    #[serde(skip)]
    pub(super) crash_change: Option<ChangeId>,
}

impl KnownContainer {
    /// `old` is the same container at the last comparison. It fills the gaps of a fact that is not complete yet.
    pub(super) fn of(graph: &HostGraph, container: &Container, old: Option<&Self>) -> Self {
        let phase = match container.state {
            state if state.is_running() => Phase::Running,
            ContainerState::Created => old.map_or(Phase::NotStarted, |old| old.phase),
            _ if old.is_some_and(|old| old.phase == Phase::Replaced) => Phase::Replaced,
            _ => Phase::Stopped,
        };
        // A list of containers has only the code.
        let listed_exit = match container.state {
            ContainerState::Exited(code) => Some(ContainerExit { at: Timestamp(0), code, cause: ExitCause::Unknown }),
            _ => None,
        };
        let exit = container.last_exit.or(listed_exit);
        let runs = container.state == ContainerState::Running;
        Self {
            subject: End::of_container(graph.name(), container),
            place: replica_name(container),
            image: old.map(|old| &old.image).filter(|image| !image.is_empty()).unwrap_or(&container.image).clone(),
            image_id: container.image_id.clone().or_else(|| old?.image_id.clone()),
            source: source(graph, container, old),
            phase,
            created_at: container.created_at,
            started_at: container.started_at.or_else(|| old?.started_at),
            init_pid: container.init_pid.or_else(|| old.filter(|_| container.started_at.is_none())?.init_pid),
            restart_count: container.restart_count,
            exit: exit.or_else(|| old?.exit),
            has_exited: exit.is_some_and(|exit| {
                !container.state.has_processes() || container.started_at.is_some_and(|start| start <= exit.at)
            }),
            oom_kill_at: container.oom_kill_at,
            // Docker calls each stopped or paused container unhealthy.
            is_unhealthy: match container.health.filter(|_| runs) {
                Some(ContainerHealth::Unhealthy) => true,
                Some(ContainerHealth::Healthy) => false,
                _ => old.is_some_and(|old| old.is_unhealthy),
            },
            limits: container.limits.clone().or_else(|| old?.limits.clone()),
            networks: runs.then(|| container.networks.keys().cloned().collect()).or_else(|| old?.networks.clone()),
            setting_hashes: container.setting_hashes.clone().or_else(|| old?.setting_hashes.clone()),
            oom_kill_change: old.and_then(|old| old.oom_kill_change),
            crash_change: old.and_then(|old| old.crash_change),
        }
    }

    /// The container before its first start.
    pub(super) fn before_start(&self) -> Self {
        Self { oom_kill_at: None, is_unhealthy: false, ..self.clone() }
    }

    /// Whether the times in the facts have moved since it was `old`, because the clock was set.
    pub(super) fn has_moved_since(&self, old: &Self) -> bool {
        self.started_at != old.started_at && !self.has_started_since(old)
    }

    /// The exit that has ended its newest run.
    pub(super) fn final_exit(&self) -> Option<ContainerExit> {
        self.exit.filter(|_| self.has_exited)
    }

    /// Its limit of memory, for the end of a text: ` (limit 48 MB)`.
    pub(super) fn memory_limit_note(&self) -> String {
        let limit = self.limits.as_ref().and_then(|limits| limits.memory_bytes);
        limit.map_or_default(|bytes| format!(" (limit {})", whole_size(bytes)))
    }

    /// Whether the container has started since it was `old`. If the clock is set, the times in the facts move without a start.
    pub(super) fn has_started_since(&self, old: &Self) -> bool {
        let (Some(before), Some(now)) = (old.started_at, self.started_at) else { return false };
        let has_moved = now.0.wrapping_sub(before.0) == self.created_at.0.wrapping_sub(old.created_at.0);
        let has_same_process = self.init_pid.is_some() && self.init_pid == old.init_pid;
        now != before && !has_moved && !has_same_process
    }

    pub(super) fn has_same_image(&self, other: &Self) -> bool {
        match (&self.image_id, &other.image_id) {
            (Some(own), Some(other)) => own == other,
            _ => self.image == other.image,
        }
    }

    /// Whether one container can be the successor of the other: it has the same name, or it runs another version of the same
    /// service. A further container of the same version only scales the service.
    pub(super) fn can_replace(&self, other: &Self) -> bool {
        let is_other_version = self.subject.kind == EndKind::Service
            && self.subject == other.subject
            && repository(&self.image) == repository(&other.image)
            && !self.has_same_image(other);
        (self.place == other.place && self.subject.project == other.subject.project) || is_other_version
    }

    /// Whether both are replicas of one workload, and have the same role in their pods.
    pub(super) fn is_replica_of(&self, other: &Self) -> bool {
        self.subject == other.subject && self.place.split('/').nth(1) == other.place.split('/').nth(1)
    }

    pub(super) fn event(&self, kind: ChangeKind, detail: &str, at: Timestamp) -> Event {
        Event { at, kind, subject: self.subject.clone(), detail: detail.to_owned() }
    }

    /// Its image as the subject of a change.
    pub(super) fn image_subject(&self) -> End {
        let name = repository(&self.image).to_owned();
        let host = self.subject.host.clone();
        End { kind: EndKind::Image, name, project: String::new(), host }
    }
}

/// The source has the name of the runtime. The exception is podman, which can also respond at Docker's socket. A host workload has none,
/// because several sources must have run before it is known as an application.
fn source(graph: &HostGraph, container: &Container, old: Option<&KnownContainer>) -> String {
    if container.id.is_host_workload() {
        return String::new();
    }
    let responds = |source: &String| source_responds(graph, source) == Some(true);
    let own = container.source();
    if container.runtime != "podman" || responds(&own) {
        return own;
    }
    old.map(|old| old.source.clone()).or_else(|| Some(own.replace("podman", "docker")).filter(responds)).unwrap_or(own)
}

/// The name of an image without its tag and digest.
fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name)
}
