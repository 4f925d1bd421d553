//! Finds the changes of containers and images.
//!
//! A container is "created" when it starts for the first time. A replacement has several steps in any order: the old container stops
//! and is removed, and the new one starts. Each step adds its change at once. A later step retracts it.
//!
//! This folding keeps each exit. A crash has its own change, which stays. The folded change names any other exit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::differences::{self, joined};
use super::end::End;
use super::event::{ChangeId, ChangeKind, Event, EventLog};
use super::known_container::{KnownContainer, Phase, is_tracked, source_responds};
use crate::model::fact::{Change, ChangeAction, Container, ContainerExit, ContainerState, ExitCause};
use crate::model::graph::HostGraph;
use crate::{ContainerId, Moment, Timestamp};

/// After this uptime, each source that exists has reported its status.
pub const START_DURATION: Duration = Duration::from_secs(60);

/// A new container is compared with a replica that has ended within this time.
const PREDECESSOR_KEPT: Duration = Duration::from_mins(15);

/// Maximum number of containers. Changes of further ones are not found.
const CONTAINERS_MAX: usize = 8192;

/// Two steps belong to one replacement or restart if they happen within this time. It allows for the pull of an image.
const STEPS_INTERVAL_MAX: Duration = Duration::from_secs(120);

/// A container that has ended by itself, and stays down for this time, has an outage.
const OUTAGE_MIN: Duration = Duration::from_secs(10);

/// Maximum number of steps that wait for the next one.
const STEPS_MAX: usize = 256;

/// Streams get the end of a container after this time, because a successor may start.
const END_DELAY: Duration = Duration::from_secs(3);

/// The delay for streams if the other container of a replacement already exists. Docker waits 10 s for a container to stop.
const REPLACEMENT_DELAY: Duration = Duration::from_secs(15);

/// An OOM kill is the cause of an exit that happens within this number of milliseconds.
const OOM_EXIT_MS: u64 = 5_000;

/// For this time after a container has started or ended, its ports can still come back.
const SETTLING_DURATION: Duration = Duration::from_secs(30);

/// The first start or the end of a container.
#[derive(Debug)]
struct Step {
    id: ContainerId,
    container: KnownContainer,
    kind: StepKind,
    uptime: Duration,
    changes: Vec<ChangeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StepKind {
    Start,
    End,
}

/// The input of a comparison.
#[derive(Clone, Copy, Debug)]
pub struct Comparison<'a> {
    /// The facts of this host.
    pub graph: &'a HostGraph,
    /// The present.
    pub now: Moment,
    /// The time of the very first comparison. Older containers are no change.
    pub first_start: Timestamp,
    /// Whether the probes still find things from before that time.
    pub is_baseline: bool,
}

impl Comparison<'_> {
    /// Whether something that has begun at this time is older than the first start. `None` if the time is unknown, or if the clock has
    /// been set back too far.
    #[must_use]
    pub fn is_before_first_start(&self, time: Timestamp) -> Option<bool> {
        (time.0 > 0 && self.first_start <= self.now.at).then_some(time < self.first_start)
    }
}

/// Compares the containers of a host with those that it has had.
#[derive(Debug, Default)]
pub struct ChangeDetector {
    known: BTreeMap<ContainerId, KnownContainer>,
    /// The containers that have ended, each with the uptime of its end. The newest is first.
    ended: VecDeque<(Duration, KnownContainer)>,
    /// The known containers that the facts have described in this run.
    seen: BTreeSet<ContainerId>,
    steps: VecDeque<Step>,
    /// The uptime of the last start or end, by stable name.
    changed_at: BTreeMap<End, Duration>,
    /// The uptime at which a container was last found that is older than the first start.
    pub adopted_at: Option<Duration>,
}

impl ChangeDetector {
    /// Continues from an earlier result of [`Self::known`].
    #[must_use]
    pub fn new(known: BTreeMap<ContainerId, KnownContainer>) -> Self {
        Self { known, ..Self::default() }
    }

    /// The containers at the last comparison.
    #[must_use]
    pub fn known(&self) -> &BTreeMap<ContainerId, KnownContainer> {
        &self.known
    }

    /// Adds all differences to `log`. Returns those that a person or an orchestrator has caused.
    pub fn compare(&mut self, comparison: Comparison<'_>, log: &mut dyn EventLog) -> Vec<(ContainerId, Change)> {
        let Comparison { graph, now, .. } = comparison;
        self.steps.retain(|step| now.uptime - step.uptime <= STEPS_INTERVAL_MAX);
        self.ended.retain(|(uptime, _)| now.uptime - *uptime <= PREDECESSOR_KEPT);
        self.ended.truncate(STEPS_MAX);
        self.changed_at.retain(|_, uptime| now.uptime - *uptime < SETTLING_DURATION);

        let mut comparer = Comparer { containers: self, comparison, log, changes: Vec::new() };
        // Containers that do not run come first. So an end sees a waiting successor, and a start sees an ended predecessor.
        let mut present: Vec<&Container> =
            graph.containers.values().map(|container| &**container).filter(|container| is_tracked(container)).collect();
        present.sort_by_key(|container| (container.state != ContainerState::Created, container.created_at));
        let (running, others): (Vec<_>, Vec<_>) =
            present.into_iter().partition(|container| container.state.is_running());
        others.into_iter().for_each(|container| comparer.compare_present(container));
        let absent = comparer.containers.known.keys().filter(|id| !graph.containers.contains_key(*id));
        absent.cloned().collect::<Vec<_>>().iter().for_each(|id| comparer.compare_absent(id));
        running.into_iter().for_each(|container| comparer.compare_present(container));
        comparer.changes
    }

    /// Whether a container with this stable name has just started or ended.
    #[must_use]
    pub fn is_settling(&self, subject: &End, now: Duration) -> bool {
        self.changed_at.get(subject).is_some_and(|uptime| now - *uptime < SETTLING_DURATION)
    }

    /// Whether the facts lack the description of a container with this stable name, because its runtime does not respond.
    #[must_use]
    pub fn is_undescribed(&self, subject: &End, graph: &HostGraph) -> bool {
        let mut of_subject = self.known.iter().filter(|(_, known)| known.subject == *subject);
        of_subject.any(|(id, _)| !graph.containers.get(id).is_some_and(|container| is_tracked(container)))
    }
}

type Replica<'a> = (&'a ContainerId, &'a KnownContainer);

/// One comparison of the known containers with the facts.
struct Comparer<'a> {
    containers: &'a mut ChangeDetector,
    comparison: Comparison<'a>,
    log: &'a mut dyn EventLog,
    changes: Vec<(ContainerId, Change)>,
}

impl Comparer<'_> {
    fn compare_present(&mut self, container: &Container) {
        let id = &container.id;
        let old = self.containers.known.get(id).cloned();
        if old.is_none() && self.containers.known.len() >= CONTAINERS_MAX {
            return;
        }
        let new = KnownContainer::of(self.comparison.graph, container, old.as_ref());
        let is_old = self.comparison.is_before_first_start(container.created_at).unwrap_or(self.comparison.is_baseline);
        self.containers.known.insert(id.clone(), new.clone());

        match old.as_ref().filter(|old| old.phase != Phase::NotStarted) {
            None if old.is_none() && is_old => {
                self.containers.adopted_at = Some(self.comparison.now.uptime);
            }
            _ if new.phase == Phase::NotStarted => {}
            None => {
                self.start(id, &new);
                self.compare_state(id, &new.before_start(), &new);
                self.crash(id, &new);
                if new.phase != Phase::Running {
                    self.stop(id, &new);
                }
            }
            Some(old) => {
                self.compare_state(id, old, &new);
                self.compare_runs(container, old, &new);
            }
        }
        self.containers.seen.insert(id.clone());
    }

    /// Finds the restart, the exit and the end of a container that has started before.
    fn compare_runs(&mut self, container: &Container, old: &KnownContainer, new: &KnownContainer) {
        let id = &container.id;
        let ran = old.phase == Phase::Running;
        let runs = new.phase == Phase::Running;
        let is_same_run = old.started_at.is_some() && old.started_at == container.started_at;
        let has_restarted = new.has_started_since(old) || (runs && !ran && !is_same_run);
        let could_exit = !old.has_exited && (ran || self.containers.seen.contains(id));
        let has_new_exit = (new.has_exited && could_exit)
            || (has_restarted && new.exit.map(|exit| exit.at) != old.exit.map(|exit| exit.at));
        let has_new_cause = old.exit.zip(new.exit).is_some_and(|(old, new)| old.at == new.at && old.cause != new.cause);
        if has_new_exit {
            self.crash(id, new);
        } else if let Some(change) =
            old.crash_change.filter(|_| has_new_cause && new.exit.is_some_and(ContainerExit::is_failure))
        {
            self.log.retract(change);
            self.crash(id, new);
        }
        if has_restarted {
            self.restart(id, new, if has_new_exit && !new.has_exited { new.exit } else { old.final_exit() });
        } else if runs && !ran {
            // It has only been missing from the facts while its runtime did not respond.
            self.take_step(|step| step.id == *id && step.kind == StepKind::End);
        }
        if !runs && (ran || has_restarted) {
            self.stop(id, new);
        }
    }

    /// Finds the changes that need no restart: OOM kills, health, limits and networks.
    fn compare_state(&mut self, id: &ContainerId, old: &KnownContainer, new: &KnownContainer) {
        let now = self.comparison.now.at;
        if let Some(at) = new.oom_kill_at.filter(|_| new.oom_kill_at != old.oom_kill_at && !new.has_moved_since(old)) {
            let detail = format!("a process was killed{}", new.memory_limit_note());
            let change = self.log.add(new.event(ChangeKind::ContainerOomKill, &detail, self.plausible(at)), END_DELAY);
            if let Some(known) = self.containers.known.get_mut(id) {
                known.oom_kill_change = change.zip(Some(at));
            }
        }
        if new.is_unhealthy != old.is_unhealthy {
            let (kind, detail) = match new.is_unhealthy {
                true => (ChangeKind::ContainerUnhealthy, "its health check fails"),
                false => (ChangeKind::ContainerHealthy, "its health check succeeds again"),
            };
            self.log.add(new.event(kind, detail, now), Duration::ZERO);
        }
        for differences in differences::of_update(old, new).into_iter().filter(|all| !all.is_empty()) {
            let detail = joined(differences.iter().map(ToString::to_string));
            self.log.add(new.event(ChangeKind::ContainerUpdated, &detail, now), Duration::ZERO);
            self.changes.push((id.clone(), Change::new(now, ChangeAction::Updated, differences)));
        }
    }

    /// Adds the change about the newest exit of a container, if this exit is a failure. It replaces the change about its OOM kill.
    fn crash(&mut self, id: &ContainerId, container: &KnownContainer) {
        let Some(exit) = container.exit.filter(|exit| exit.is_failure()) else { return };
        let is_oom = exit.cause == ExitCause::OutOfMemory;
        let detail = format!("{exit}{}", if is_oom { container.memory_limit_note() } else { String::new() });
        let change =
            self.add(container.event(ChangeKind::ContainerStopped, &detail, self.plausible(exit.at)), Duration::ZERO);
        let Some(known) = self.containers.known.get_mut(id) else { return };
        known.crash_change = change;
        if let Some((kill, _)) =
            known.oom_kill_change.take_if(|(_, at)| is_oom && at.0.abs_diff(exit.at.0) <= OOM_EXIT_MS)
        {
            self.log.retract(kill);
        }
    }

    fn stop(&mut self, id: &ContainerId, container: &KnownContainer) {
        let detail = container.final_exit().map_or_default(|exit| exit.to_string());
        self.end(id, container, ChangeKind::ContainerStopped, &detail);
    }

    fn compare_absent(&mut self, id: &ContainerId) {
        let Some(mut old) = self.containers.known.get(id).cloned() else { return };
        let Comparison { graph, now, .. } = self.comparison;
        let was_seen = self.containers.seen.contains(id);
        if source_responds(graph, &old.source).unwrap_or(was_seen || now.uptime >= START_DURATION) {
            self.containers.known.remove(id);
            if matches!(old.phase, Phase::Running | Phase::Stopped) {
                self.end(id, &old, ChangeKind::ContainerGone, &after(old.final_exit()));
            }
            self.containers.seen.remove(id);
        } else if was_seen && old.phase == Phase::Running {
            // While a runtime does not respond, the facts have only those of its containers that have processes.
            old.phase = Phase::Stopped;
            self.containers.known.insert(id.clone(), old.clone());
            self.end(id, &old, ChangeKind::ContainerStopped, "its runtime does not respond");
        }
    }

    fn start(&mut self, id: &ContainerId, new: &KnownContainer) {
        let at = self.start_time(new);
        if let Some((old_id, old)) = self.take_predecessor(id, new) {
            return self.replace((&old_id, &old), (id, new), at);
        }
        let delay = if self.has_counterpart(id, new, Phase::Running) { REPLACEMENT_DELAY } else { Duration::ZERO };
        let image = self.is_only_user_of_image(id, new).then(|| self.add_image(ChangeKind::ImageNew, new, at, delay));
        let detail = if new.image.is_empty() { String::new() } else { format!("image {}", new.image) };
        let change = self.change_from_other_replica(id, new, at);
        let detail =
            change.as_ref().map(Change::parts).filter(|parts| !parts.is_empty() && image.is_none()).unwrap_or(detail);
        self.changes.extend(change.map(|change| (id.clone(), change)));
        let created = self.add(new.event(ChangeKind::ContainerCreated, &detail, at), delay);
        self.add_step((id, new), StepKind::Start, [image.flatten(), created]);
    }

    /// A further replica is a change if another one has just ended, or if it differs from the newest one.
    fn change_from_other_replica(&self, id: &ContainerId, new: &KnownContainer, at: Timestamp) -> Option<Change> {
        let ended = self.containers.ended.iter().map(|(_, old)| old);
        let others = self.containers.known.iter().filter(|(other, old)| *other != id && old.phase == Phase::Running);
        let has_gap = ended.clone().any(|old| old.is_replica_of(new));
        let replicas = others.map(|(_, old)| old).chain(ended).filter(|old| old.is_replica_of(new));
        let change = differences::change(replicas.max_by_key(|old| old.created_at)?, new, at)?;
        (has_gap || change.is_specific()).then_some(change)
    }

    /// `exit` has ended the previous run.
    fn restart(&mut self, id: &ContainerId, container: &KnownContainer, exit: Option<ContainerExit>) {
        let is_end = |step: &Step| step.id == *id && step.kind == StepKind::End;
        let now = self.comparison.now.uptime;
        let at = self.start_time(container);
        self.containers.ended.retain(|(_, ended)| ended.place != container.place);
        if exit.is_some_and(|exit| !matches!(exit.cause, ExitCause::Requested | ExitCause::Killed)) {
            // The change about this end stays, because it shows when an outage began.
            self.containers.steps.retain(|step| !is_end(step) || now - step.uptime < OUTAGE_MIN);
        } else if exit.is_some() {
            self.changes.push((id.clone(), Change::new(at, ChangeAction::Restarted, Vec::new())));
        }
        self.take_step(is_end);
        let count = container.restart_count;
        let detail = if count > 0 { format!("restart {count} by its restart policy") } else { String::new() };
        let detail = joined([detail, after(exit)]);
        self.add(container.event(ChangeKind::ContainerRestarted, &detail, at), Duration::ZERO);
    }

    fn end(&mut self, id: &ContainerId, old: &KnownContainer, kind: ChangeKind, detail: &str) {
        let now = self.comparison.now.at;
        let was_running = self.take_step(|step| step.id == *id && step.kind == StepKind::End).is_none();
        let started_before = self.containers.steps.iter().position(|step| step.id == *id).map_or(0, |index| index + 1);
        let later_starts =
            self.containers.steps.iter().skip(started_before).filter(|step| step.kind == StepKind::Start);
        let runs = |id: &ContainerId| self.containers.known.get(id).is_some_and(|known| known.phase == Phase::Running);
        let successor =
            later_starts.filter(|step| was_running && runs(&step.id)).find(|step| step.container.can_replace(old));
        if let Some(successor) = successor.map(|step| step.id.clone())
            && let Some(step) = self.take_step(|step| step.id == successor && step.kind == StepKind::Start)
        {
            return self.replace((id, old), (&step.id, &step.container), now);
        }
        let was_seen = self.containers.seen.contains(id);
        let detail = joined([detail, if was_seen { "" } else { "noticed when scope started" }]);
        let delay = if self.has_counterpart(id, old, Phase::NotStarted) { REPLACEMENT_DELAY } else { END_DELAY };
        let is_reported =
            kind == ChangeKind::ContainerStopped && old.final_exit().is_some_and(ContainerExit::is_failure);
        let ended = if is_reported { None } else { self.add(old.event(kind, &detail, now), delay) };
        let is_image_gone = kind == ChangeKind::ContainerGone && self.is_only_user_of_image(id, old);
        let image = is_image_gone.then(|| self.add_image(ChangeKind::ImageGone, old, now, delay));
        self.containers.ended.push_front((self.comparison.now.uptime, old.clone()));
        self.add_step((id, old), StepKind::End, [ended, image.flatten()]);
    }

    fn replace(&mut self, (old_id, old): Replica<'_>, (id, new): Replica<'_>, at: Timestamp) {
        self.changes.extend(differences::change(old, new, at).map(|change| (id.clone(), change)));
        self.containers.ended.retain(|(_, ended)| ended.place != old.place);
        if let Some(replaced) = self.containers.known.get_mut(old_id) {
            replaced.phase = Phase::Replaced;
        }
        // Kubernetes restarts a container by creating another one. A machine gets another id when its host boots.
        if new.has_same_image(old) && (new.restart_count > old.restart_count || new.image.is_empty()) {
            self.add(new.event(ChangeKind::ContainerRestarted, &after(old.final_exit()), at), Duration::ZERO);
        } else {
            let detail = joined([differences::of_successor(old, new), after(old.final_exit())]);
            self.add(new.event(ChangeKind::ContainerReplaced, &detail, at), Duration::ZERO);
        }
    }

    /// The container that a new one replaces, if it has already ended. Retracts the changes about its end.
    fn take_predecessor(&mut self, id: &ContainerId, new: &KnownContainer) -> Option<(ContainerId, KnownContainer)> {
        let has_same_place = |old: &KnownContainer| old.place == new.place && new.can_replace(old);
        let step = self.take_step(|step| step.kind == StepKind::End && has_same_place(&step.container));
        if let Some(step) =
            step.or_else(|| self.take_step(|step| step.kind == StepKind::End && new.can_replace(&step.container)))
        {
            return Some((step.id, step.container));
        }
        let has_ended = |id: &ContainerId, old: &KnownContainer| match old.phase {
            Phase::Stopped => true,
            Phase::Running => !self.comparison.graph.containers.contains_key(id),
            Phase::NotStarted | Phase::Replaced => false,
        };
        let mut others = self.containers.known.iter().filter(|(other, _)| *other != id);
        others.find(|(id, old)| has_same_place(old) && has_ended(id, old)).map(|(id, old)| (id.clone(), old.clone()))
    }

    /// Removes the newest such step, and retracts its changes.
    fn take_step(&mut self, is_wanted: impl Fn(&Step) -> bool) -> Option<Step> {
        let index = self.containers.steps.iter().rposition(is_wanted)?;
        let step = self.containers.steps.remove(index)?;
        step.changes.iter().for_each(|id| self.log.retract(*id));
        Some(step)
    }

    fn add_step(&mut self, (id, container): Replica<'_>, kind: StepKind, changes: [Option<ChangeId>; 2]) {
        if self.containers.steps.len() == STEPS_MAX {
            self.containers.steps.pop_front();
        }
        let uptime = self.comparison.now.uptime;
        let changes = changes.into_iter().flatten().collect();
        self.containers.steps.push_back(Step { id: id.clone(), container: container.clone(), kind, uptime, changes });
    }

    /// Whether a container in this phase can be the other one of a replacement.
    fn has_counterpart(&self, id: &ContainerId, container: &KnownContainer, phase: Phase) -> bool {
        let mut others = self.containers.known.iter().filter(|(other, _)| *other != id);
        others.any(|(_, other)| other.phase == phase && other.can_replace(container))
    }

    fn is_only_user_of_image(&self, id: &ContainerId, container: &KnownContainer) -> bool {
        let mut others =
            self.containers.known.iter().filter(|(other, known)| *other != id && known.phase != Phase::NotStarted);
        !container.image.is_empty() && !others.any(|(_, other)| other.has_same_image(container))
    }

    fn start_time(&self, container: &KnownContainer) -> Timestamp {
        self.plausible(container.started_at.unwrap_or_default())
    }

    /// A time from a fact, or else the present. The fact knows the time better, for example if the peer did not run then.
    fn plausible(&self, at: Timestamp) -> Timestamp {
        let now = self.comparison.now.at;
        if at <= now && self.comparison.is_before_first_start(at) == Some(false) { at } else { now }
    }

    /// Adds the change about a start or an end.
    fn add(&mut self, event: Event, delay: Duration) -> Option<ChangeId> {
        self.containers.changed_at.insert(event.subject.clone(), self.comparison.now.uptime);
        self.log.add(event, delay)
    }

    fn add_image(&mut self, kind: ChangeKind, of: &KnownContainer, at: Timestamp, delay: Duration) -> Option<ChangeId> {
        self.log.add(Event { at, kind, subject: of.image_subject(), detail: of.image.clone() }, delay)
    }
}

/// Names an exit in the change that follows it. Empty for a failure, which has its own change.
fn after(exit: Option<ContainerExit>) -> String {
    exit.filter(|exit| !exit.is_failure()).map_or_default(|exit| format!("after {exit}"))
}
