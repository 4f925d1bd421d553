//! Workloads: services and applications, as users know them by name. A workload outlives its containers, and its replicas can run on
//! several hosts.

mod generated_names;
pub mod labels;
pub mod programs;

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

use crate::model::fact::Container;
use crate::model::image_name::image_name;
use crate::model::text::stable_hash;
use generated_names::is_generated;
pub use generated_names::{cron_job_of, is_scheduled_run, stable_pod_name, workload as workload_of_pod};

/// The end of the name of a workload whose containers `compose run` has started. The name of a service contains no colon.
const ONE_OFF: &str = ":run";

/// Stands for the stack in the subject of a Swarm service that has none. Its tasks move between hosts.
pub const WITHOUT_STACK: &str = "swarm";

/// The workload of a container. Its replicas and its replacements have the same one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workload<'a> {
    /// The source of the name.
    pub kind: WorkloadKind,
    /// The Compose project, Swarm stack, ECS task definition or Kubernetes namespace. Empty if there is none.
    pub project: &'a str,
    /// The name within the project. The one-off containers of the Compose service `web` have the name `web:run`.
    pub name: Cow<'a, str>,
}

/// The source of the name of a [`Workload`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadKind {
    /// An orchestrator. All containers of a pod have one workload, and so has its sandbox.
    Orchestrated(Orchestrator),
    /// A systemd unit without the ending `.service`, or a program.
    Host,
    /// The image, without its tag. The name of the container is generated or missing.
    Image,
    /// A single container with a name that somebody has chosen. Its short ID, if nothing else is known.
    Container,
}

/// A program that starts containers, and describes them with [`labels`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "names of products")]
pub enum Orchestrator {
    Kubernetes,
    Swarm,
    Ecs,
    Compose,
}

/// The labels with the project and the name. An image that Compose has built has the labels of Compose, so Compose comes last.
const ORCHESTRATORS: [(Orchestrator, &str, &str); 4] = [
    (Orchestrator::Kubernetes, labels::POD_NAMESPACE, labels::POD_NAME),
    (Orchestrator::Swarm, labels::SWARM_STACK, labels::SWARM_SERVICE),
    (Orchestrator::Ecs, labels::ECS_FAMILY, labels::ECS_CONTAINER),
    (Orchestrator::Compose, labels::COMPOSE_PROJECT, labels::COMPOSE_SERVICE),
];

impl<'a> Workload<'a> {
    /// The workload of a container.
    #[must_use]
    pub fn of(container: &'a Container) -> Self {
        Self::orchestrated(container).unwrap_or_else(|| Self::single(container))
    }

    fn orchestrated(container: &'a Container) -> Option<Self> {
        let label = |name: &str| container.labels.get(name).map(String::as_str).filter(|value| !value.is_empty());
        ORCHESTRATORS.into_iter().find_map(|(orchestrator, project, name)| {
            let name = label(name)?;
            let project = label(project).unwrap_or_default();
            let name = match orchestrator {
                Orchestrator::Kubernetes => {
                    let known = container.owner.as_ref().and_then(|owner| owner.workload.as_deref());
                    known.unwrap_or_else(|| workload_of_pod(name)).into()
                }
                Orchestrator::Swarm => {
                    name.strip_prefix(project).and_then(|rest| rest.strip_prefix('_')).unwrap_or(name).into()
                }
                Orchestrator::Compose if label(labels::COMPOSE_ONE_OFF) == Some("True") => {
                    [name, ONE_OFF].concat().into()
                }
                Orchestrator::Ecs | Orchestrator::Compose => name.into(),
            };
            Some(Self { kind: WorkloadKind::Orchestrated(orchestrator), project, name })
        })
    }

    fn single(container: &'a Container) -> Self {
        let name = container.name.as_str();
        let image = image_name(&container.image);
        let (kind, name) = if container.id.is_host_workload() {
            (WorkloadKind::Host, name.strip_suffix(".service").unwrap_or(name))
        } else if !image.is_empty() && (name.is_empty() || is_generated(name)) {
            (WorkloadKind::Image, image)
        } else {
            (WorkloadKind::Container, if name.is_empty() { container.id.short() } else { name })
        };
        Self { kind, project: "", name: name.into() }
    }

    /// Identifies it on one host, also in stored metrics. So all versions must compute the same number.
    #[must_use]
    pub fn key(&self) -> u32 {
        Self::key_of(self.project, &self.name)
    }

    /// The [key](Self::key) of the workload with these names.
    #[must_use]
    pub fn key_of(project: &str, name: &str) -> u32 {
        stable_hash(&[project, name].join("/")) as u32
    }

    /// Its name as the subject of problems, see [`SymptomEndpoint::name`](super::fact::SymptomEndpoint::name).
    #[must_use]
    pub fn subject(&self, host_name: &str) -> String {
        let place = match (self.kind, self.project) {
            (WorkloadKind::Orchestrated(Orchestrator::Swarm), "") => WITHOUT_STACK,
            (WorkloadKind::Orchestrated(_), project) if !project.is_empty() => project,
            _ => host_name,
        };
        format!("{place}/{}", self.name)
    }
}

/// The Compose service behind the name of a workload: `web` for `web`, and for its one-off containers `web:run`.
#[must_use]
pub fn service_name(workload: &str) -> &str {
    workload.strip_suffix(ONE_OFF).unwrap_or(workload)
}

/// Whether a container may be a task that is meant to end: a one-off container of Compose, a run of a `CronJob`, a container that
/// nobody has given a name, or a unit that is no application.
#[must_use]
pub fn is_job(container: &Container) -> bool {
    Workload::of(container).kind == WorkloadKind::Image
        || container.is_system_unit()
        || is_one_off(container)
        || container.labels.get(labels::POD_NAME).is_some_and(|pod| is_scheduled_run(pod))
}

/// Whether `compose run` has started a container. It has the labels of its service.
#[must_use]
pub fn is_one_off(container: &Container) -> bool {
    Workload::of(container).name.ends_with(ONE_OFF)
}

/// Matches the names of the images and programs that scrape metrics or check health. A test compares it with the pattern of the page.
pub const MONITORS: &str = "^(prometheus|vmagent|victoria-metrics|telegraf|alloy|otelcol.*|opentelemetry-collector.*|metricbeat|netdata|\
    (prometheus-)?(blackbox|postgres|mysqld|redis|mongodb|memcached)[-_]exporter|uptime-kuma|gatus|kubelet|metrics-server)$";

/// Whether the last part of the name of an image or a program is that of a monitor.
#[must_use]
pub fn is_monitor(name: &str) -> bool {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| Regex::new(MONITORS).expect("a valid pattern"));
    PATTERN.is_match(name.rsplit('/').next().unwrap_or_default())
}

/// Whether the container only keeps the namespaces of a pod.
#[must_use]
pub fn is_sandbox(container: &Container) -> bool {
    let (label, value) = labels::POD_SANDBOX;
    container.labels.get(label).is_some_and(|kind| kind == value)
}

/// Whether the container can have a log. A program outside of containers and units has none that scope knows.
#[must_use]
pub fn has_log(container: &Container) -> bool {
    !is_sandbox(container) && container.runtime != programs::PROGRAM
}

/// Whether a Kubernetes namespace contains infrastructure.
#[must_use]
pub fn is_system_namespace(namespace: &str) -> bool {
    namespace == "scope"
        || namespace.starts_with("kube-")
        || namespace.starts_with("openshift-")
        || namespace.ends_with("-system")
}

/// The UID of the pod that a container or a sandbox belongs to.
#[must_use]
pub fn pod_uid(container: &Container) -> Option<&str> {
    container.labels.get(labels::POD_UID).map(String::as_str)
}

/// The name of a container among the replicas of its workload. A container that replaces this one has the same name.
#[must_use]
pub fn replica_name(container: &Container) -> String {
    let name = container.name.as_str();
    if let Some(pod) = container.labels.get(labels::POD_NAME) {
        return format!("{pod}/{}", container.labels.get(labels::POD_CONTAINER).map_or(name, String::as_str));
    }
    if container.labels.contains_key(labels::SWARM_SERVICE) {
        // The name ends with the id of the task.
        return name.rsplit_once('.').map_or(name, |(slot, _)| slot).to_owned();
    }
    // While Compose replaces a container, one of the two has a short id before its name.
    let is_id = |text: &str| text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.split_once('_').filter(|(prefix, _)| is_id(prefix)).map_or(name, |(_, name)| name).to_owned()
}
