//! Finds containers that have crashed, workloads that crash again and again, and OOM kills.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use topology::model::fact::{
    Container, ContainerExit, ContainerState, ExitCause, Symptom, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::HostGraph;
use topology::model::workload::{Orchestrator, Workload, WorkloadKind, is_job, pod_uid, service_name};
use topology::{ContainerId, Timestamp};

use super::past_use::PastUse;
use super::round::{Observation, RECENT, Round, STABLE, Topic};
use crate::Moment;

/// Number of crashes that make a loop.
const CRASHES_MIN: usize = 3;

/// A single OOM kill is shown for this time.
const FIRST_KILL_SHOWN: Duration = Duration::from_mins(5);

/// A restart policy starts a container within this many seconds. A later start is that of a person, who knows about the kill.
const RESTART_WITHIN_S: u64 = 10;

/// Maximum number of workloads that are known as jobs.
const COMPLETED_MAX: usize = 4096;

const LOOP: Topic = Topic::WorkloadState("crash loop");

/// Crashes or kills of one workload that follow each other.
#[derive(Debug)]
struct Series {
    since: Moment,
    first: ContainerExit,
    /// The time of the newest one, and when the detector has seen it.
    newest_at: Timestamp,
    seen_at: Duration,
    longest_gap: Duration,
    count: usize,
}

#[derive(Debug, Default)]
pub(super) struct Crashes {
    /// The crashes without a stable run between them, by the name of the workload.
    crashes: HashMap<String, Series>,
    /// The OOM kills, by the name of the workload, each with the lowest memory limit since the newest one.
    kills: HashMap<String, (Series, u64)>,
    /// The names of the workloads that have ended by themselves with success. They are jobs that somebody starts again and again.
    completed: HashSet<String>,
    /// The start of the peer. Of an earlier exit, nobody knows any more whether it was requested.
    began_at: Option<Timestamp>,
    /// The services that the detector has seen dead after a crash. They are reported until somebody starts or removes them.
    dead: HashSet<ContainerId>,
    /// When each workload was last such a service. If it crashes again soon after its repair, it is no less needed.
    dead_at: HashMap<String, Duration>,
}

impl Crashes {
    pub(super) fn restore(&mut self, symptoms: &[Symptom]) {
        let dead =
            symptoms.iter().filter(|symptom| symptom.is_outage && matches!(symptom.kind, SymptomKind::Crashed(_)));
        self.dead.extend(dead.filter_map(|symptom| symptom.subject.container.clone()));
        for symptom in symptoms {
            if let SymptomKind::CrashLoop(first) = symptom.kind {
                let series = Series::new(first, Moment { uptime: Duration::ZERO, at: symptom.since });
                self.crashes
                    .insert(symptom.subject.name.clone(), Series { count: CRASHES_MIN, longest_gap: STABLE, ..series });
            }
        }
    }

    pub(super) fn round(&mut self, round: Round<'_>, past: &PastUse) -> Vec<Observation> {
        let graph = &round.host.graph;
        let now = round.now.uptime;
        let began_at = *self.began_at.get_or_insert(Timestamp(round.now.at.0.saturating_sub(now.as_millis() as u64)));
        // After a restart, the containers arrive some rounds later.
        self.dead
            .retain(|id| graph.containers.get(id).map_or(now < STABLE, |container| !container.state.has_processes()));
        self.dead_at.retain(|_, at| now - *at <= RECENT);
        self.kills.retain(|_, (series, _)| now - series.seen_at <= RECENT);

        let mut observations = Vec::new();
        let mut crashed = Vec::new();
        for container in graph.containers.values().filter(|container| !is_watched_by_person(container)) {
            let has_completed =
                |exit: ContainerExit| (exit.code, exit.cause) == (0, ExitCause::Unknown) && exit.at > began_at;
            if container.last_exit.is_some_and(has_completed)
                && !container.is_application
                && !is_pod(container)
                && self.completed.len() < COMPLETED_MAX
            {
                self.completed.insert(SymptomEndpoint::of_container(graph, container).name);
            }
            observations.extend(self.of_oom_kills(round, container));
            let Some(exit) = self.recent_crash(round, container) else { continue };
            let subject = SymptomEndpoint::of_container(graph, container);
            let is_down = !container.state.has_processes() && !has_successor(graph, container, exit);
            if is_down {
                observations.push(self.of_crash(round, container, exit, past));
            }
            // The runtimes of Kubernetes do not say whether a stop was requested. But a rollout restarts no container.
            if !is_pod(container) || container.restart_count > 0 {
                self.count_crash(round, container, exit, is_down);
                let is_starting = container.state.is_running() && !round.has_run_for(container, STABLE);
                crashed.push((subject, is_down || is_starting));
            }
        }
        // The backoff of Docker grows to a minute, so the time since the last crash does not show that a container is stable.
        let is_unstable =
            |name: &str| crashed.iter().any(|(subject, is_unstable)| *is_unstable && subject.name == name);
        self.crashes.retain(|name, series| now - series.seen_at <= STABLE || is_unstable(name));
        for (subject, _) in crashed {
            let is_loop = |series: &&Series| series.count >= CRASHES_MIN && series.has_lasted(round);
            if let Some(series) = self.crashes.get(&subject.name).filter(is_loop) {
                let is_outage = !self.completed.contains(&subject.name);
                let kind = SymptomKind::CrashLoop(series.first);
                observations.push(Observation { is_outage, ..Observation::new(subject, LOOP, kind, series.since) });
            }
        }
        observations
    }

    fn recent_crash(&self, round: Round<'_>, container: &Container) -> Option<ContainerExit> {
        let exit = container.last_exit.filter(|exit| exit.is_failure())?;
        // Many hosts have units that have always been failed.
        let is_news = !container.id.is_host_workload() || Some(exit.at) >= self.began_at;
        let is_recent = is_news && exit.at.seconds_until(round.now.at) <= RECENT.as_secs();
        let is_recent = is_recent || self.dead.contains(&container.id);
        (is_recent && !has_pod_succeeded(&round.host.graph, container)).then_some(exit)
    }

    /// A service that has worked or was in use, and stays dead, is an outage. Other orchestrators than Compose restart all services, so
    /// there it is a job.
    fn of_crash(
        &mut self,
        round: Round<'_>,
        container: &Container,
        exit: ContainerExit,
        past: &PastUse,
    ) -> Observation {
        let subject = SymptomEndpoint::of_container(&round.host.graph, container);
        let is_orchestrated =
            matches!(Workload::of(container).kind, WorkloadKind::Orchestrated(by) if by != Orchestrator::Compose);
        let is_service = !is_orchestrated && !is_job(container) && !self.completed.contains(&subject.name);
        let stays_dead = container.state != ContainerState::Restarting;
        let has_worked_before = (container.is_application && exit.cause == ExitCause::FailedStart)
            || self.dead_at.contains_key(&subject.name);
        let was_needed =
            has_worked(container, exit) || has_worked_before || past.was_in_use(&subject.name, round.now.uptime);
        if is_service && stays_dead && was_needed && Some(exit.at) >= self.began_at {
            self.dead.insert(container.id.clone());
        }
        let is_outage = self.dead.contains(&container.id);
        self.dead_at.extend(is_outage.then(|| (subject.name.clone(), round.now.uptime)));
        Observation {
            is_outage,
            ..Observation::new(subject, Topic::State("crashed"), SymptomKind::Crashed(exit), round.now)
        }
    }

    fn count_crash(&mut self, round: Round<'_>, container: &Container, exit: ContainerExit, is_down: bool) {
        let now = round.now;
        let name = SymptomEndpoint::of_container(&round.host.graph, container).name;
        // Kubernetes waits up to five minutes between two restarts, so the detector may have seen none of them.
        let is_known_loop = is_pod(container)
            && is_down
            && !has_worked(container, exit)
            && container.restart_count >= CRASHES_MIN as u64;
        if is_known_loop || is_new(exit.at, now) || self.crashes.contains_key(&name) {
            let series = self.crashes.entry(name).or_insert_with(|| Series::new(exit, now));
            series.add(exit.at, now);
            if is_known_loop {
                series.count = series.count.max(CRASHES_MIN);
                series.longest_gap = STABLE;
                // The wait for the next restart does not count as stable.
                series.seen_at = now.uptime;
            }
        }
    }

    /// The first kill is a warning, and a second one within [`RECENT`] can be critical.
    fn of_oom_kills(&mut self, round: Round<'_>, container: &Container) -> Option<Observation> {
        let now = round.now;
        let exit = container.last_exit.filter(|exit| exit.cause == ExitCause::OutOfMemory);
        let at = exit.map(|exit| exit.at).max(container.oom_kill_at)?;
        let exit = exit.filter(|exit| exit.at == at);
        let subject = SymptomEndpoint::of_container(&round.host.graph, container);
        if !is_new(at, now) && !self.kills.contains_key(&subject.name) {
            return None;
        }
        let limit = container.limits.as_ref().and_then(|limits| limits.memory_bytes).unwrap_or(u64::MAX);
        let kill = ContainerExit { at, code: ContainerExit::KILLED, cause: ExitCause::OutOfMemory };
        let (series, old_limit) =
            self.kills.entry(subject.name.clone()).or_insert_with(|| (Series::new(kill, now), limit));
        // A higher limit is a repair. A lower one kills at once, so it can become known after its kill.
        if series.add(at, now) || (at == series.newest_at && limit < *old_limit) {
            *old_limit = limit;
        }
        if at != series.newest_at || limit > *old_limit {
            return None;
        }
        let age = now.uptime - series.seen_at;
        if series.has_lasted(round) {
            let kind = if exit.is_some() { SymptomKind::CrashLoop(series.first) } else { SymptomKind::OomKills };
            let is_outage = exit.is_some() && !self.completed.contains(&subject.name);
            return (age <= (3 * series.longest_gap).max(STABLE))
                .then(|| Observation { is_outage, ..Observation::new(subject, LOOP, kind, series.since) });
        }
        let was_started_by_person =
            exit.zip(container.started_at).is_some_and(|(exit, start)| exit.at.seconds_until(start) > RESTART_WITHIN_S);
        let is_down = !container.state.has_processes() && !has_successor(&round.host.graph, container, kill);
        let is_shown = age <= FIRST_KILL_SHOWN && !was_started_by_person && !is_down;
        is_shown
            .then(|| Observation::new(subject, Topic::WorkloadState("OOM kill"), SymptomKind::OomKill, series.since))
    }
}

impl Series {
    fn new(first: ContainerExit, now: Moment) -> Self {
        Self { since: now, first, newest_at: first.at, seen_at: now.uptime, longest_gap: Duration::ZERO, count: 1 }
    }

    /// Returns whether it is a further one.
    fn add(&mut self, at: Timestamp, now: Moment) -> bool {
        if at <= self.newest_at {
            return false;
        }
        let gap = now.uptime - self.seen_at;
        // Its problem has ended in between.
        if gap > FIRST_KILL_SHOWN {
            self.since = now;
        }
        self.longest_gap = self.longest_gap.max(gap);
        self.newest_at = at;
        self.seen_at = now.uptime;
        self.count += 1;
        true
    }

    /// Several kills within some seconds are one event.
    fn has_lasted(&self, round: Round<'_>) -> bool {
        self.longest_gap.max(self.seen_at - self.since.uptime) >= round.timing.signal_hold
    }
}

/// Whether something has happened so recently that it can begin a series.
fn is_new(at: Timestamp, now: Moment) -> bool {
    at.seconds_until(now.at) < STABLE.as_secs()
}

fn has_worked(container: &Container, exit: ContainerExit) -> bool {
    container.started_at.is_some_and(|start| start.seconds_until(exit.at) >= STABLE.as_secs())
}

fn is_pod(container: &Container) -> bool {
    Workload::of(container).kind == WorkloadKind::Orchestrated(Orchestrator::Kubernetes)
}

/// A one-off container of Compose has a person who sees its exit code.
fn is_watched_by_person(container: &Container) -> bool {
    let name = Workload::of(container).name;
    service_name(&name) != name
}

/// The kubelet kills the sidecars of a Job that has succeeded.
fn has_pod_succeeded(graph: &HostGraph, container: &Container) -> bool {
    let mut pods = graph.pods.values().filter_map(|object| object.pod());
    pod_uid(container).is_some_and(|uid| pods.any(|pod| pod.uid == uid && pod.has_ended && pod.status == "Completed"))
}

/// Whether another container of the same workload has been created since an exit.
fn has_successor(graph: &HostGraph, container: &Container, exit: ContainerExit) -> bool {
    graph.containers.values().any(|other| other.created_at > exit.at && Workload::of(other) == Workload::of(container))
}
