//! Notices when the containers of this host are replaced, restarted or updated.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use topology::model::fact::{
    Change, ChangeAction, ComparedSettings, Container, ContainerExit, Difference, ExitCause, SymptomEndpoint,
    WorkloadReport,
};
use topology::model::graph::FactMap;
use topology::model::workload::{is_job, is_sandbox, labels};
use topology::{ContainerId, Timestamp};

use super::{Reports, Round};

/// A change is reported for this time, so that it still explains a long outage.
const CHANGE_KEPT: Duration = Duration::from_hours(24);

/// A workload without containers is remembered for this time.
const ABSENT_KEPT: Duration = Duration::from_mins(15);

/// The next replica of a rolling deployment starts within this time.
const ROLLOUT_STEP: Duration = Duration::from_mins(5);

/// Maximum number of workloads that are remembered.
const WORKLOADS_MAX: usize = 4096;

/// A container that has started, at its last change.
#[derive(Clone, Debug)]
struct Known {
    container: Arc<Container>,
    /// A container that does not run has no networks, so these are from the last time that it ran.
    networks: Option<BTreeSet<String>>,
}

#[derive(Debug)]
struct History {
    subject: SymptomEndpoint,
    /// The newest container for each name in a pod. Other workloads have one entry with an empty name.
    newest: BTreeMap<String, Known>,
    changes: Vec<Change>,
    /// When it last had a container.
    present_at: Duration,
    /// When one of its containers has last ended.
    lost_replica_at: Option<Duration>,
}

#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The facts that were read last.
    read: FactMap<ContainerId, Container>,
    containers: HashMap<ContainerId, Known>,
    /// By the name of the workload.
    workloads: BTreeMap<String, History>,
    /// The time of the first round. What has started before is no change.
    began_at: Option<Timestamp>,
}

impl Changes {
    pub(super) fn restore(&mut self, reports: Vec<WorkloadReport>) {
        for WorkloadReport { subject, changes, .. } in reports {
            self.workloads.insert(subject.name.clone(), History { changes, ..History::new(subject) });
        }
    }

    pub(super) fn follow(&mut self, round: Round<'_>) {
        let now = round.now;
        let containers = &round.host.graph.containers;
        let began_at = *self.began_at.get_or_insert(now.at);
        let old = std::mem::replace(&mut self.read, containers.clone());
        for (_, container) in
            containers.differences(&old).filter_map(|[old, _]| old).filter(|(_, old)| old.state.has_processes())
        {
            let has_ended = containers.get(&container.id).is_none_or(|new| !new.state.has_processes());
            if let Some(history) =
                self.workloads.get_mut(&SymptomEndpoint::of_container(&round.host.graph, container).name)
            {
                history.lost_replica_at = has_ended.then_some(now.uptime).or(history.lost_replica_at);
            }
        }
        let mut changed: Vec<_> =
            containers.differences(&old).filter_map(|[_, new]| new).map(|(_, container)| container).collect();
        changed.retain(|container| {
            container.started_at.is_some()
                && (!container.image.is_empty() || container.is_application)
                && !is_sandbox(container)
        });
        changed.sort_by_key(|container| container.created_at);
        changed.into_iter().for_each(|container| self.take(round, container, began_at));

        self.containers.retain(|id, _| containers.contains_key(id));
        for history in self.workloads.values_mut() {
            if history.newest.values().any(|known| containers.contains_key(&known.container.id)) {
                history.present_at = now.uptime;
            }
            history.changes.retain(|change| change.at.seconds_until(now.at) < CHANGE_KEPT.as_secs());
        }
        self.workloads.retain(|_, history| now.uptime - history.present_at < ABSENT_KEPT);
    }

    pub(super) fn add_to(&self, reports: &mut Reports) {
        for history in self.workloads.values().filter(|history| !history.changes.is_empty()) {
            reports.of(&history.subject).changes.clone_from(&history.changes);
        }
    }

    fn take(&mut self, round: Round<'_>, container: &Arc<Container>, began_at: Timestamp) {
        let subject = SymptomEndpoint::of_container(&round.host.graph, container);
        if self.workloads.len() >= WORKLOADS_MAX && !self.workloads.contains_key(&subject.name) {
            return;
        }
        let history = self.workloads.entry(subject.name.clone()).or_insert_with(|| History::new(subject));
        let name_in_pod = container.labels.get(labels::POD_CONTAINER).cloned().unwrap_or_default();
        let old = self.containers.remove(&container.id);
        let networks = container.state.has_processes().then(|| container.networks.keys().cloned().collect());
        let new = Known { container: container.clone(), networks: networks.or_else(|| old.as_ref()?.networks.clone()) };

        let predecessor = history.newest.get(&name_in_pod);
        let change = match &old {
            Some(old) => new.change_from_itself(old, round.now.at),
            None => {
                // A further replica with the same settings is no change, unless it takes the place of another one.
                let takes_place = history.lost_replica_at.is_some_and(|at| round.now.uptime - at <= ROLLOUT_STEP);
                let change = predecessor.and_then(|predecessor| new.change_from_predecessor(predecessor));
                change.filter(|change| takes_place || !change.differences.is_empty())
            }
        };
        if predecessor.is_none_or(|known| known.container.created_at <= container.created_at) {
            history.newest.insert(name_in_pod, new.clone());
        }
        if let Some(change) = change.filter(|change| change.at > began_at) {
            history.add(change);
        }
        history.present_at = round.now.uptime;
        self.containers.insert(container.id.clone(), new);
    }
}

impl History {
    fn new(subject: SymptomEndpoint) -> Self {
        Self {
            subject,
            newest: BTreeMap::new(),
            changes: Vec::new(),
            present_at: Duration::ZERO,
            lost_replica_at: None,
        }
    }

    fn add(&mut self, mut change: Change) {
        let is_step_before = |old: &Change| {
            [old.action, change.action] == [ChangeAction::Replaced; 2]
                && old.at.seconds_until(change.at) <= ROLLOUT_STEP.as_secs()
        };
        // The next replica of a deployment is like the newest one. Of all its steps, only the first and the last one stay.
        if let Some(last) = self.changes.last().filter(|last| is_step_before(last) && change.differences.is_empty()) {
            change.differences.clone_from(&last.differences);
            let is_step = |old: &&Change| !old.differences.is_empty() && old.differences == change.differences;
            if self.changes.iter().rev().take_while(is_step).count() >= 2 {
                self.changes.pop();
            }
        }
        if self.changes.len() >= WorkloadReport::CHANGES_MAX {
            self.changes.remove(0);
        }
        self.changes.push(change);
    }
}

impl Known {
    fn differences_from(&self, old: &Self) -> Vec<Difference> {
        self.settings().differences_from(old.settings())
    }

    fn settings(&self) -> ComparedSettings<'_> {
        ComparedSettings {
            image: &self.container.image,
            image_id: self.container.image_id.as_ref(),
            hashes: self.container.setting_hashes.as_ref(),
            limits: self.container.limits.as_ref(),
            networks: self.networks.as_ref(),
        }
    }

    /// A new container with the same settings is no change if it is the next run of a job, or a restart by an orchestrator.
    fn change_from_predecessor(&self, old: &Self) -> Option<Change> {
        let differences = self.differences_from(old);
        let has_new_image = matches!(differences.first(), Some(Difference::Image(..) | Difference::ImageId(..)));
        let is_restart = differences.is_empty() && old.container.last_exit.is_some_and(ContainerExit::is_failure);
        let is_routine = is_restart || (is_job(&self.container) && !has_new_image);
        (!is_routine).then_some(Change { at: self.container.started_at?, action: ChangeAction::Replaced, differences })
    }

    fn change_from_itself(&self, old: &Self, now: Timestamp) -> Option<Change> {
        // The name of its image changes if somebody moves the tag.
        let settings =
            ComparedSettings { image: &old.container.image, image_id: None, hashes: None, ..self.settings() };
        let differences = settings.differences_from(old.settings());
        let was_requested =
            self.container.last_exit.is_some_and(|exit| matches!(exit.cause, ExitCause::Requested | ExitCause::Killed));
        if !differences.is_empty() {
            Some(Change { at: now, action: ChangeAction::Updated, differences })
        } else if self.container.started_at > old.container.started_at && was_requested {
            Some(Change { at: self.container.started_at?, action: ChangeAction::Restarted, differences })
        } else {
            None
        }
    }
}
