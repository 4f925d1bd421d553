//! Finds the containers that a name means. All commands, the page and the search use these rules.
//!
//! A name is `[HOST/][PROJECT/]REST`. The first kind of `REST` that matches something wins:
//!
//! 1. a container: `shop-api-1`, or `POD/CONTAINER`
//! 2. a workload: `api`
//! 3. a part of a workload: the replica `api-1`, a pod, or the container with one name in all pods
//! 4. the beginning of the ID of a container

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::describe::metadata;
use crate::describe::summary::container_label;
use crate::model::fact::{Container, Host, SymptomEndpoint};
use crate::model::id::{ContainerId, HostId};
use crate::model::workload::{Orchestrator, Workload, WorkloadKind, has_log, is_sandbox, labels, replica_name};

/// One meaning of a name: a container, or replicas of one workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NameMatch {
    /// A longer name with this meaning. It also finds the successors of the containers.
    pub name: String,
    /// The containers, without stopped ones that have a successor.
    pub containers: Vec<NamedContainer>,
}

/// A container that a name means.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedContainer {
    /// The full ID.
    pub id: ContainerId,
    /// The peer ID of its host.
    pub host: HostId,
    /// Its name with its host: `db1/shop-api-1`.
    pub name: String,
    /// A name that its successor has too.
    pub place: String,
    /// The name of its workload: `shop/api`. Absent if no orchestrator has started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The subject of its problems: `shop/api` or `db1/redis`.
    pub subject: String,
    /// As in the search: `created`, `running`, `exited`, …
    pub state: String,
    /// The newest container in its place that has ended. This can be the container itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<ContainerId>,
    /// Whether its host is silent.
    pub is_stale: bool,
}

/// The kinds of names, in the order of their precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NameKind {
    Container,
    Workload,
    Part,
    Id,
}

/// All meanings of a name, ordered by name. The name is ambiguous if there are several.
#[must_use]
pub fn resolve(cluster: &Cluster, wanted: &str) -> Vec<NameMatch> {
    // Docker writes a slash before names, and the IDs of nodes have an ending.
    let wanted = wanted.trim_start_matches('/').trim_end_matches(";<container>");
    meanings(cluster, wanted, |names| names.matched(wanted))
}

/// The containers with logs in a project or a namespace: `shop`, or `shop/` if the name has another meaning too.
#[must_use]
pub fn resolve_project(cluster: &Cluster, wanted: &str) -> Vec<NameMatch> {
    let project = wanted.trim_end_matches('/');
    resolve_group(cluster, wanted, |names| !project.is_empty() && names.workload.project == project)
}

/// The containers with logs of some subjects of problems, as one meaning with the name `name`.
#[must_use]
pub fn resolve_subjects(cluster: &Cluster, name: &str, is_wanted: impl Fn(&SymptomEndpoint) -> bool) -> Vec<NameMatch> {
    resolve_group(cluster, name, |names| {
        let name = names.workload.subject(names.host);
        is_wanted(&SymptomEndpoint { name, host: Some(names.peer.clone()), container: None })
    })
}

fn resolve_group(cluster: &Cluster, name: &str, is_member: impl Fn(&ContainerNames<'_>) -> bool) -> Vec<NameMatch> {
    meanings(cluster, name, |names| {
        (has_log(names.container) && is_member(names)).then(|| (NameKind::Workload, name.to_owned()))
    })
}

/// `matched` gives the kind of the name and the [longer name](NameMatch::name) for each container that it means.
fn meanings(
    cluster: &Cluster,
    wanted: &str,
    matched: impl Fn(&ContainerNames<'_>) -> Option<(NameKind, String)>,
) -> Vec<NameMatch> {
    let mut found = Vec::new();
    for (peer, entry) in cluster.hosts() {
        for container in entry.graph.containers.values() {
            let names = ContainerNames::of(peer, &entry.graph.host, container);
            found.extend(matched(&names).map(|(kind, name)| (kind, name, names, !entry.life.is_live())));
        }
    }
    let best = found.iter().map(|(kind, ..)| *kind).min();
    found.retain(|(kind, ..)| Some(*kind) == best);
    // Each meaning needs a name that works, also if a host has the name of a project.
    if found.iter().any(|(_, name, ..)| name == wanted) {
        found.retain(|(_, name, ..)| name == wanted);
    }
    // A successor comes before its predecessor.
    found.sort_by_key(|(_, _, ContainerNames { container, .. }, is_stale)| {
        (*is_stale, !container.state.is_running(), std::cmp::Reverse((container.created_at, container.restart_count)))
    });
    let mut meanings = BTreeMap::<_, Vec<NamedContainer>>::new();
    for (kind, name, names, is_stale) in found {
        let keeps_predecessors = names.is_of(Orchestrator::Kubernetes) || names.is_of(Orchestrator::Swarm);
        // Two runtimes of a host can have containers with the same name.
        let is_single = kind == NameKind::Id || (kind == NameKind::Container && !keeps_predecessors);
        let containers = meanings.entry((name, is_single.then_some(&names.container.id))).or_default();
        let named = names.describe(is_stale);
        let has_ended = is_stale || !names.container.state.is_running();
        match containers.iter_mut().find(|other| keeps_predecessors && has_ended && other.place == named.place) {
            Some(successor) if successor.host == named.host => {
                successor.previous = successor.previous.take().or(named.previous);
            }
            Some(_) => {}
            None => containers.push(named),
        }
    }
    let meaning = |((name, _), mut containers): (_, Vec<NamedContainer>)| {
        containers.sort_by(|one, other| one.name.cmp(&other.name));
        NameMatch { name, containers }
    };
    meanings.into_iter().map(meaning).collect()
}

/// Whether `wanted` is one of the names of a container.
pub(crate) fn is_called(peer: &HostId, host: &Host, container: &Container, wanted: &str) -> bool {
    ContainerNames::of(peer, host, container).matched(wanted).is_some()
}

/// Whether `wanted` is the peer ID of a host, its name, or its name without the domain.
#[must_use]
pub fn is_host_called(peer: &HostId, name: &str, wanted: &str) -> bool {
    let short = name.split('.').next().unwrap_or_default();
    peer.as_str() == wanted || [name, short].iter().any(|name| name.eq_ignore_ascii_case(wanted))
}

struct ContainerNames<'a> {
    peer: &'a HostId,
    host: &'a str,
    container: &'a Container,
    workload: Workload<'a>,
}

impl<'a> ContainerNames<'a> {
    fn of(peer: &'a HostId, host: &'a Host, container: &'a Container) -> Self {
        let host = if host.name.is_empty() { peer.as_str() } else { &host.name };
        Self { peer, host, container, workload: Workload::of(container) }
    }

    /// The kind of `wanted`, and its [longer name](NameMatch::name). `None` if the container has no such name.
    fn matched(&self, wanted: &str) -> Option<(NameKind, String)> {
        let on_host = wanted.split_once('/').filter(|(host, _)| is_host_called(self.peer, self.host, host));
        let readings = [("", wanted)].into_iter().chain(on_host.map(|(_, rest)| (self.host, rest)));
        let readings = readings.flat_map(|(host, rest)| {
            let in_project = rest.split_once('/').filter(|(project, _)| *project == self.workload.project);
            [(host, rest)].into_iter().chain(in_project.map(|(_, rest)| (host, rest)))
        });
        readings.filter_map(|(host, rest)| self.matched_rest(host, rest)).min_by_key(|(kind, _)| *kind)
    }

    /// `host` is empty if the name has none.
    fn matched_rest(&self, host: &str, rest: &str) -> Option<(NameKind, String)> {
        let Self { container, workload, .. } = self;
        let is_label = |name| container.labels.get(name).is_some_and(|value| value == rest);
        let label = container_label(container);
        let is_pod = self.is_of(Orchestrator::Kubernetes);
        // Only the workload of an orchestrator spans hosts.
        let host = if matches!(workload.kind, WorkloadKind::Orchestrated(_)) { host } else { self.host };
        let in_project = |name: &str| path(&[host, workload.project, name]);
        // In Kubernetes and ECS, all replicas have the same label.
        let has_shared_label = is_pod || self.is_of(Orchestrator::Ecs);
        let is_template = workload.kind == WorkloadKind::Host && workload.name.split('@').next() == Some(rest);
        if rest.is_empty() || is_sandbox(container) {
            None
        } else if rest == self.own_name() || (rest == container.name && !(has_shared_label && rest == label)) {
            Some((NameKind::Container, self.place()))
        } else if rest == workload.name || is_template || is_label(labels::SWARM_SERVICE) {
            Some((NameKind::Workload, in_project(&workload.name)))
        } else if is_pod && (rest == label || rest.split_once('/') == Some((&*workload.name, label))) {
            Some((NameKind::Part, in_project(&path(&[&workload.name, label]))))
        } else if is_label(labels::POD_NAME) || (!workload.project.is_empty() && rest == self.short_name()) {
            Some((NameKind::Part, in_project(rest)))
        } else if self.is_of(Orchestrator::Swarm) && rest == replica_name(container) {
            Some((NameKind::Part, in_project(&self.short_name())))
        } else {
            container.id.as_str().starts_with(rest).then(|| (NameKind::Id, self.place()))
        }
    }

    fn is_of(&self, orchestrator: Orchestrator) -> bool {
        self.workload.kind == WorkloadKind::Orchestrated(orchestrator)
    }

    /// The name that tells the container from the others of its host.
    fn own_name(&self) -> String {
        match self.container.labels.get(labels::POD_NAME) {
            Some(pod) => path(&[pod, container_label(self.container)]),
            None if self.is_of(Orchestrator::Ecs) => self.container.name.clone(),
            None => container_label(self.container).to_owned(),
        }
    }

    /// The name of the replica without its project, as the page shows it: `api-1`, `web.2`.
    fn short_name(&self) -> String {
        let name = replica_name(self.container);
        name.strip_prefix(self.workload.project).and_then(|rest| rest.strip_prefix(['-', '_'])).unwrap_or(&name).into()
    }

    fn place(&self) -> String {
        if self.is_of(Orchestrator::Swarm) {
            // The successor of a task can run on another host.
            return path(&[self.workload.project, &self.short_name()]);
        }
        let namespace = if self.is_of(Orchestrator::Kubernetes) { self.workload.project } else { "" };
        path(&[self.host, namespace, &self.own_name()])
    }

    fn describe(&self, is_stale: bool) -> NamedContainer {
        let Workload { kind, project, name } = &self.workload;
        NamedContainer {
            id: self.container.id.clone(),
            host: self.peer.clone(),
            name: path(&[self.host, &self.own_name()]),
            place: self.place(),
            workload: matches!(kind, WorkloadKind::Orchestrated(_)).then(|| path(&[project, name])),
            subject: self.workload.subject(self.host),
            state: metadata::state(self.container.state).to_owned(),
            previous: (!self.container.state.has_processes() && self.container.last_exit.is_some())
                .then(|| self.container.id.clone()),
            is_stale,
        }
    }
}

/// Joins the parts that are not empty.
fn path(parts: &[&str]) -> String {
    parts.iter().copied().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/")
}
