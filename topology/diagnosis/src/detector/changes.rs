//! Keeps the last changes of each workload and of the host, from the detector, the probes and the other parts of the detector.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use topology::changes::{ChangeDetector, Comparison};
use topology::model::fact::{
    Change, ChangeAction, ChangeDetail, Container, SettingDifference, SymptomEndpoint, WorkloadReport,
};
use topology::model::graph::{FactMap, HostGraph};
use topology::model::signal::Signal;
use topology::model::workload::is_job;
use topology::{Cluster, ContainerId, Timestamp};

use super::round::{RECENT, Reports, Round, STABLE};
use crate::closeness::{EFFECT_LATER_MS, TOGETHER_MS};
use crate::endpoint;

/// A change is reported for this time, and for as long as a symptom lasts that has begun with it.
const CHANGE_KEPT: Duration = Duration::from_hours(24);

/// Maximum number of subjects that have only changes of Kubernetes objects.
const OTHER_SUBJECTS_MAX: usize = WorkloadReport::PER_HOST_MAX / 3;

#[derive(Debug, Default)]
pub(super) struct Changes {
    detector: ChangeDetector,
    /// The containers that it has compared last.
    compared: FactMap<ContainerId, Container>,
    first_start: Option<Timestamp>,
    /// By the name of the subject. The oldest change is first.
    all: BTreeMap<String, (SymptomEndpoint, Vec<Change>)>,
    /// The times of the changes from before a restart, until the symptoms of all hosts have had time to arrive.
    restored: BTreeSet<Timestamp>,
}

impl Changes {
    pub(super) fn restore(&mut self, reports: Vec<WorkloadReport>) {
        self.restored.extend(reports.iter().flat_map(|report| &report.changes).map(|change| change.at));
        self.all.extend(reports.into_iter().map(|it| (it.subject.name.clone(), (it.subject, it.changes))));
    }

    pub(super) fn follow(&mut self, round: Round<'_>, signals: &[Signal]) {
        let (graph, now) = (&round.host.graph, round.now);
        for signal in signals {
            if let Signal::ObjectChanged { subject, change } = signal {
                self.add_of_object(
                    SymptomEndpoint { name: subject.clone(), ..SymptomEndpoint::of_host(graph) },
                    change.clone(),
                );
            }
            if let Signal::Changed { holder, detail, at } = signal
                && let Some(subject) = endpoint::of_holder(graph, holder)
            {
                self.note(subject, at.map_or(now.at, |at| at.min(now.at)), detail.clone());
                self.compared = FactMap::default();
            }
        }
        if !std::mem::replace(&mut self.compared, graph.containers.clone()).is_shared_with(&graph.containers) {
            let first_start = *self.first_start.get_or_insert(now.at);
            let comparison = Comparison { graph, now, first_start, is_baseline: now.at == first_start };
            for (id, change) in self.detector.compare(comparison, &mut ()) {
                let has_new_image = matches!(
                    change.differences.first(),
                    Some(SettingDifference::Image(..) | SettingDifference::ImageId(..))
                );
                let is_next_run = |container: &Container| {
                    change.action == ChangeAction::Replaced && is_job(container) && !has_new_image
                };
                if let Some(container) = graph.containers.get(&id).filter(|container| !is_next_run(container)) {
                    self.add(SymptomEndpoint::of_container(graph, container), change);
                }
            }
            for container in graph.containers.values() {
                self.repeat_edit(graph, container);
            }
            self.add_boot(graph);
        }
        self.forget_old(round);
    }

    /// A crowded table keeps only recent changes.
    fn forget_old(&mut self, Round { now, cluster, .. }: Round<'_>) {
        if now.uptime >= RECENT {
            self.restored.clear();
        }
        let is_crowded = self.all.len() >= WorkloadReport::PER_HOST_MAX / 2;
        let kept = if is_crowded { RECENT } else { CHANGE_KEPT };
        let beginnings = LazyCell::new(|| beginnings_of_symptoms(cluster));
        let can_explain_symptom = |Change { at, .. }: &Change| {
            let period = at.0.saturating_sub(TOGETHER_MS)..=at.0.saturating_add(EFFECT_LATER_MS);
            self.restored.contains(at) || beginnings.range(period).next().is_some()
        };
        self.all.retain(|_, (_, changes)| {
            changes
                .retain(|it| it.at.seconds_until(now.at) < kept.as_secs() || (!is_crowded && can_explain_symptom(it)));
            !changes.is_empty()
        });
    }

    pub(super) fn add_to(&self, reports: &mut Reports) {
        self.all.values().for_each(|(subject, changes)| reports.of(subject).changes.clone_from(changes));
    }

    /// Adds a change that is not about the settings of a container.
    pub(super) fn note(&mut self, subject: SymptomEndpoint, at: Timestamp, detail: ChangeDetail) {
        self.add(subject, Change::of_detail(at, detail));
    }

    /// The workloads of a whole cluster must leave room for those of this host, so the one with the oldest change is forgotten.
    /// Autoscalers do not displace a recent edit.
    fn add_of_object(&mut self, subject: SymptomEndpoint, change: Change) {
        self.add(subject, change);
        let others = self.all.iter().filter(|(_, (_, changes))| changes.iter().all(|change| change.object.is_some()));
        if others.clone().count() > OTHER_SUBJECTS_MAX
            && let Some((oldest, _)) = others.min_by_key(|(_, (_, changes))| {
                let is_edited = changes.iter().any(|change| change.action != ChangeAction::Load);
                changes.last().map(|change| change.at.0 + if is_edited { EFFECT_LATER_MS } else { 0 })
            })
        {
            self.all.remove(&oldest.clone());
        }
    }

    fn add(&mut self, subject: SymptomEndpoint, change: Change) {
        if self.all.len() >= WorkloadReport::PER_HOST_MAX && !self.all.contains_key(&subject.name) {
            return;
        }
        let (_, changes) = self.all.entry(subject.name.clone()).or_insert((subject, Vec::new()));
        changes.push(change);
        // Changes of the load, and the steps in the middle of a rollout, make room first.
        if changes.len() > WorkloadReport::CHANGES_MAX {
            let load = changes[..WorkloadReport::CHANGES_MAX].iter().position(|old| old.action == ChangeAction::Load);
            let step =
                (1..changes.len() - 1).find(|&step| !changes[step].is_specific() && changes[step].object.is_none());
            changes.remove(load.or(step).unwrap_or(0));
        }
    }

    /// An edit counts again with the next start of its workload, unless this follows a crash.
    fn repeat_edit(&mut self, graph: &HostGraph, container: &Container) -> Option<()> {
        let subject = SymptomEndpoint::of_container(graph, container);
        let at = container
            .started_at
            .filter(|at| container.last_exit.is_none_or(|exit| !exit.is_failure() || exit.at > *at))?;
        let changes = &self.all.get(&subject.name)?.1;
        let edit = changes.iter().rfind(|change| change.action == ChangeAction::Edited)?;
        let is_unread = edit.at < at && !changes.iter().any(|later| later.at > edit.at && later.detail == edit.detail);
        let detail = is_unread.then(|| edit.detail.clone())?;
        self.add(subject, Change { detail, ..Change::new(at, ChangeAction::Restarted, Vec::new()) });
        Some(())
    }

    /// The last start of the host, or a later one of Docker. Other runtimes do not stop their containers when they restart.
    fn add_boot(&mut self, graph: &HostGraph) {
        let booted_at = graph.host.booted_at;
        let daemons = graph.processes.values().filter(|it| it.name == "dockerd" && it.netns == graph.host.netns);
        let (at, detail) = match daemons.map(|daemon| daemon.id.started_at(booted_at)).max() {
            Some(at) if booted_at.seconds_until(at) > 3 * STABLE.as_secs() => (at, ChangeDetail::DockerRestarted),
            _ => (booted_at, ChangeDetail::HostRebooted),
        };
        // These times move a little with the clock.
        let is_it = |old: &Change| old.action == ChangeAction::Booted && old.at.seconds_until(at) < STABLE.as_secs();
        let is_known = self.all.get(graph.name()).is_some_and(|(_, changes)| changes.iter().any(is_it));
        let is_first_start = graph.containers.values().all(|it| it.id.is_host_workload() || it.created_at >= at);
        if !is_known && (at == booted_at || !is_first_start) {
            self.note(SymptomEndpoint::of_host(graph), at, detail);
        }
    }
}

/// In milliseconds, by the clock of this host.
fn beginnings_of_symptoms(cluster: &Cluster) -> BTreeSet<u64> {
    let of_hosts = cluster.hosts().map(|(_, host)| host.graph.symptoms.values().map(|it| host.clock.ours(it.since).0));
    of_hosts.flatten().collect()
}
