//! Judges the states of containers and the usage of limits.
//!
//! A *condition* begins when a signal is bad, and becomes a symptom when the signal has stayed bad for a time. A symptom ends when its
//! signal has not been bad for a while. So a value that swings around a threshold causes one symptom.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::time::Duration;

use topology::Timing;
use topology::model::clock_offset::OFFSET_MAX_MS;
use topology::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, ExitCause, Limit, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::HostGraph;
use topology::model::signal::{Holder, Signal};
use topology::model::workload::{Orchestrator, Workload, WorkloadKind, pod_uid, service_name};
use topology::{ContainerId, Timestamp};

use super::{Moment, RECENT, Serials, Verdict};

/// A measured condition ends after this time without a bad sample. The probes take one every 5 seconds.
const SAMPLE_GRACE: Duration = Duration::from_secs(16);

/// Number of crashes that make a loop.
const CRASHES_MIN: usize = 3;

/// A crash loop ends when the workload has run for this time.
const STABLE: Duration = Duration::from_secs(60);

/// Maximum number of conditions.
const CONDITIONS_MAX: usize = 4096;

/// The usage in percent from which a limit is exhausted, and below which it is not exhausted any more.
fn thresholds(limit: Limit) -> (u8, u8) {
    match limit {
        Limit::Cpu => (51, 25),
        Limit::Space | Limit::Inodes => (98, 95),
        Limit::Memory | Limit::Conntrack => (95, 90),
        Limit::Pids | Limit::OpenFiles | Limit::AcceptQueue => (90, 80),
    }
}

/// Tells the conditions of one subject apart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Limit(Limit, String),
    Frozen,
    State(&'static str),
}

#[derive(Debug)]
struct Condition {
    subject: SymptomEndpoint,
    kind: SymptomKind,
    since: Moment,
    bad_at: Duration,
    /// `None` until it is a symptom.
    serial: Option<u32>,
}

/// The crashes of a workload without a stable run between them.
#[derive(Debug)]
struct Crashes {
    first: (Moment, ContainerExit),
    /// The time of the newest exit, and when the judge has seen it.
    newest: (Timestamp, Duration),
    count: usize,
    /// Whether the orchestrator has counted enough restarts.
    is_known_loop: bool,
}

#[derive(Debug, Default)]
pub(super) struct Conditions {
    timing: Timing,
    conditions: BTreeMap<(SymptomEndpoint, Topic), Condition>,
    /// By the name of the workload.
    crashes: HashMap<String, Crashes>,
    /// The kills of processes in containers that still run.
    kills: HashMap<ContainerId, Crashes>,
}

impl Conditions {
    pub(super) fn new(timing: Timing) -> Self {
        Self { timing, ..Self::default() }
    }

    pub(super) fn round(
        &mut self,
        now: Moment,
        graph: &HostGraph,
        signals: Vec<Signal>,
        serials: &mut Serials,
    ) -> Vec<Verdict> {
        signals.into_iter().for_each(|signal| self.take_signal(signal, graph, now));
        self.take_states(graph, now);
        self.take_kills(graph, now);
        self.conditions.retain(|(_, topic), it| match topic {
            Topic::State(_) => it.bad_at == now.uptime,
            Topic::Limit(..) | Topic::Frozen => now.uptime - it.bad_at <= SAMPLE_GRACE,
        });
        let verdict = |((_, topic), it): (&(SymptomEndpoint, Topic), &mut Condition)| {
            let hold = if matches!(topic, Topic::Limit(..)) { self.timing.signal_hold } else { self.timing.state_hold };
            let serial =
                (it.bad_at - it.since.uptime >= hold).then(|| *it.serial.get_or_insert_with(|| serials.next()))?;
            Some(Verdict { subject: it.subject.clone(), kind: it.kind.clone(), since: it.since, serial })
        };
        self.conditions.iter_mut().filter_map(verdict).collect()
    }

    /// Notes that a signal is bad. `key` identifies the subject while the condition lasts.
    fn note(
        &mut self,
        key: (SymptomEndpoint, Topic),
        subject: SymptomEndpoint,
        kind: SymptomKind,
        since: Moment,
        now: Moment,
    ) {
        if self.conditions.len() < CONDITIONS_MAX || self.conditions.contains_key(&key) {
            let serial = self.conditions.get(&key).and_then(|old| old.serial);
            let since = self.conditions.get(&key).map_or(since, |old| old.since);
            self.conditions.insert(key, Condition { subject, kind, since, bad_at: now.uptime, serial });
        }
    }

    fn take_signal(&mut self, signal: Signal, graph: &HostGraph, now: Moment) {
        match signal {
            Signal::Usage { holder, limit, object, percent, max } => {
                let Some(subject) = party(graph, &holder) else { return };
                let key = (subject.clone(), Topic::Limit(limit, object.clone()));
                let (begin, end) = thresholds(limit);
                let is_symptom = self.conditions.get(&key).is_some_and(|it| it.serial.is_some());
                if percent >= if is_symptom { end } else { begin } {
                    self.note(key, subject, SymptomKind::Exhausted { limit, object, max }, now, now);
                } else if !is_symptom
                    && percent < end
                    && self.conditions.get(&key).is_some_and(|it| it.bad_at < now.uptime)
                {
                    self.conditions.remove(&key);
                }
            }
            Signal::Frozen(process) => {
                if let Some(subject) = party(graph, &Holder::Process(process)) {
                    self.note((subject.clone(), Topic::Frozen), subject, SymptomKind::Frozen, now, now);
                }
            }
            Signal::WrongClock | Signal::LargePacketsLost => self.take_fault(&signal, graph, now),
            Signal::Attempts { .. } | Signal::Requests { .. } | Signal::RequestsPaused => {}
        }
    }

    fn take_states(&mut self, graph: &HostGraph, now: Moment) {
        let mut looping = Vec::new();
        for container in graph.containers.values() {
            let crash = recent_crash(container, now.at).filter(|_| !has_pod_succeeded(graph, container));
            let state = match (container.state, container.health) {
                (ContainerState::Paused, _) => Some(("paused", SymptomKind::Paused)),
                (ContainerState::Running, Some(ContainerHealth::Unhealthy)) => {
                    Some(("unhealthy", SymptomKind::Unhealthy))
                }
                (ContainerState::Running, _) => None,
                _ => crash
                    .filter(|exit| !has_successor(graph, container, *exit))
                    .map(|it| ("crashed", SymptomKind::Crashed(it))),
            };
            if state.is_none() && crash.is_none() {
                continue;
            }
            let subject = SymptomEndpoint::of_container(graph, container);
            let is_down = matches!(state, Some((_, SymptomKind::Crashed(_))));
            if let Some((topic, kind)) = state {
                self.note((subject.clone(), Topic::State(topic)), subject.clone(), kind, now, now);
            }
            // The runtimes of Kubernetes do not say whether a stop was requested. But a rollout restarts no container.
            let is_pod = Workload::of(container).kind == WorkloadKind::Orchestrated(Orchestrator::Kubernetes);
            if let Some(exit) = crash.filter(|_| !is_pod || container.restart_count > 0) {
                count_crash(&mut self.crashes, &subject.name, exit, now);
                // Kubernetes waits up to five minutes between two restarts, so the judge may have seen none of them.
                let was_short = container.started_at.is_some_and(|at| at.seconds_until(exit.at) < STABLE.as_secs());
                if is_pod && is_down && was_short && container.restart_count >= CRASHES_MIN as u64 {
                    let crashes =
                        Crashes { first: (now, exit), newest: (exit.at, now.uptime), count: 0, is_known_loop: true };
                    let crashes = self.crashes.entry(subject.name.clone()).or_insert(crashes);
                    // The wait for the next restart does not count as stable.
                    (crashes.is_known_loop, crashes.newest.1) = (true, now.uptime);
                }
                looping.push((subject, is_down));
            }
        }
        let is_current = |name: &str, crashes: &Crashes| {
            now.uptime - crashes.newest.1 <= STABLE || looping.iter().any(|(it, is_down)| *is_down && it.name == name)
        };
        self.crashes.retain(|name, crashes| is_current(name, crashes));
        for (subject, _) in looping {
            if let Some((since, exit)) =
                self.crashes.get(&subject.name).and_then(|crashes| crashes.as_loop(&self.timing))
            {
                // Kubernetes and Swarm create a new container for each restart.
                let key = (SymptomEndpoint { container: None, ..subject.clone() }, Topic::State("crash loop"));
                self.note(key, subject, SymptomKind::CrashLoop(exit), since, now);
            }
        }
    }

    fn take_fault(&mut self, signal: &Signal, graph: &HostGraph, now: Moment) {
        let key = |topic| (SymptomEndpoint::of_host(graph), Topic::State(topic));
        // A time from before a step of the clock can be days off, so the condition begins again.
        let has_stepped = |Condition { since, .. }: &Condition| {
            let expected = since.at.0.saturating_add((now.uptime - since.uptime).as_millis() as u64);
            expected.abs_diff(now.at.0) > OFFSET_MAX_MS
        };
        if *signal == Signal::WrongClock && !self.conditions.get(&key("clock")).is_some_and(has_stepped) {
            self.note(key("clock"), SymptomEndpoint::of_host(graph), SymptomKind::WrongClock, now, now);
        }
        if *signal == Signal::LargePacketsLost {
            self.note(key("packets"), SymptomEndpoint::of_host(graph), SymptomKind::LargePacketsLost, now, now);
        }
    }

    fn take_kills(&mut self, graph: &HostGraph, now: Moment) {
        let killed_at = |id: &ContainerId| graph.containers.get(id).filter(|it| it.state.is_running())?.oom_kill_at;
        self.kills.retain(|id, kills| killed_at(id).is_some() && now.uptime - kills.newest.1 <= STABLE);
        for container in graph.containers.values().filter(|it| it.oom_kill_at.is_some()) {
            let Some(at) = killed_at(&container.id) else { continue };
            count_crash(
                &mut self.kills,
                &container.id,
                ContainerExit { at, code: 0, cause: ExitCause::OutOfMemory },
                now,
            );
            if let Some((since, _)) = self.kills.get(&container.id).and_then(|crashes| crashes.as_loop(&self.timing)) {
                let subject = SymptomEndpoint::of_container(graph, container);
                self.note((subject.clone(), Topic::State("kills")), subject, SymptomKind::OomKills, since, now);
            }
        }
    }
}

impl Crashes {
    /// The first crash, if there were enough of them for long enough.
    fn as_loop(&self, timing: &Timing) -> Option<(Moment, ContainerExit)> {
        (self.is_known_loop || self.count >= CRASHES_MIN && self.newest.1 - self.first.0.uptime >= timing.signal_hold)
            .then_some(self.first)
    }
}

fn count_crash<K: Clone + Eq + Hash>(all: &mut HashMap<K, Crashes>, key: &K, exit: ContainerExit, now: Moment) {
    let newest = (exit.at, now.uptime);
    match all.get_mut(key) {
        Some(crashes) if exit.at > crashes.newest.0 => (crashes.newest, crashes.count) = (newest, crashes.count + 1),
        None if exit.at.seconds_until(now.at) < STABLE.as_secs() => {
            all.insert(key.clone(), Crashes { first: (now, exit), newest, count: 1, is_known_loop: false });
        }
        _ => {}
    }
}

/// The last exit of a container, if it is a recent failure. A one-off container has a person who sees its exit code.
fn recent_crash(container: &Container, now: Timestamp) -> Option<ContainerExit> {
    let exit =
        container.last_exit.filter(|exit| exit.is_failure() && exit.at.seconds_until(now) <= RECENT.as_secs())?;
    let name = Workload::of(container).name;
    (service_name(&name) == name).then_some(exit)
}

/// The kubelet kills the sidecars of a Job that has succeeded.
fn has_pod_succeeded(graph: &HostGraph, container: &Container) -> bool {
    let mut pods = graph.pods.values().filter_map(|it| it.pod());
    pod_uid(container).is_some_and(|uid| pods.any(|pod| pod.uid == uid && pod.has_ended && pod.status == "Completed"))
}

/// Whether another container of the same workload has been created since an exit.
fn has_successor(graph: &HostGraph, container: &Container, exit: ContainerExit) -> bool {
    graph.containers.values().any(|other| other.created_at > exit.at && Workload::of(other) == Workload::of(container))
}

fn party(graph: &HostGraph, holder: &Holder) -> Option<SymptomEndpoint> {
    match holder {
        Holder::Host => Some(SymptomEndpoint::of_host(graph)),
        Holder::Container(id) => Some(SymptomEndpoint::of_container(graph, graph.containers.get(id)?)),
        Holder::Process(id) => Some(SymptomEndpoint::of_process(graph, graph.processes.get(id)?)),
    }
}
