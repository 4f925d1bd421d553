//! Judges the states of containers and of the host, and the usage of limits.
//!
//! A *condition* begins when a signal is bad, and becomes a symptom when the signal has stayed bad for a time. A symptom ends when its
//! signal has not been bad for a while. So a value that swings around a threshold causes one symptom.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::model::clock_offset::OFFSET_MAX_MS;
use topology::model::fact::{
    Container, ContainerHealth, ContainerState, Limit, Stall, Symptom, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::HostGraph;
use topology::model::signal::{Holder, Signal};

use super::certificates::Certificates;
use super::closed_ports::ClosedPorts;
use super::crashes::Crashes;
use super::past_use::PastUse;
use super::runtimes::Runtimes;
use super::transport::Transport;
use super::{Round, Serials, Stage, Verdict};
use crate::Moment;

/// The usual time between two samples of a limit.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// A measured condition ends after this number of intervals without a bad sample.
const GRACE_INTERVALS: f32 = 3.2;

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
pub(super) enum Topic {
    Limit(Limit, String),
    /// The growth of a file system.
    Filling(String),
    Frozen,
    Starved,
    /// The connections to the host or workload with this name: their stall, or else their loss.
    Path(String, Option<Stall>),
    /// A state of one replica, or of the host. It is observed in each round.
    State(&'static str),
    /// The same for a whole workload, because Kubernetes and Swarm create a new container for each restart.
    WorkloadState(&'static str),
}

/// A signal that is bad in this round.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) subject: SymptomEndpoint,
    pub(super) topic: Topic,
    pub(super) kind: SymptomKind,
    /// Counts only if the condition is new.
    pub(super) since: Moment,
    /// Whether it is critical by itself, once it has lasted for [`Timing::signal_hold`](topology::Timing::signal_hold).
    pub(super) is_outage: bool,
}

impl Observation {
    pub(super) fn new(subject: SymptomEndpoint, topic: Topic, kind: SymptomKind, since: Moment) -> Self {
        Self { subject, topic, kind, since, is_outage: false }
    }

    fn key(&self) -> (SymptomEndpoint, Topic) {
        let container = self.subject.container.clone().filter(|_| !matches!(self.topic, Topic::WorkloadState(_)));
        (SymptomEndpoint { container, ..self.subject.clone() }, self.topic.clone())
    }
}

#[derive(Debug)]
struct Condition {
    observation: Observation,
    bad_at: Duration,
    /// `None` until it is a symptom.
    serial: Option<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Conditions {
    conditions: BTreeMap<(SymptomEndpoint, Topic), Condition>,
    /// The time between the last two samples, if it was longer than [`SAMPLE_INTERVAL`].
    delayed_interval: Option<Duration>,
    crashes: Crashes,
    runtimes: Runtimes,
    transport: Transport,
    pub(super) closed_ports: ClosedPorts,
    pub(super) certificates: Certificates,
}

impl Conditions {
    pub(super) fn restore(&mut self, symptoms: &[Symptom]) {
        self.crashes.restore(symptoms);
    }

    pub(super) fn round(
        &mut self,
        round: Round<'_>,
        signals: &[Signal],
        past: &PastUse,
        serials: &mut Serials,
    ) -> Vec<Verdict> {
        let now = round.now;
        let graph = &round.host.graph;
        if signals
            .iter()
            .any(|signal| matches!(signal, Signal::Usage { .. } | Signal::Filling { .. } | Signal::Frozen(_)))
        {
            self.delayed_interval = None;
        }
        for signal in signals {
            if let Some(observation) = self.of_signal(signal, graph, now) {
                self.note(observation, now);
            }
        }
        let mut observations: Vec<_> =
            graph.containers.values().filter_map(|container| of_container(graph, container, now)).collect();
        observations.extend(self.crashes.round(round, past));
        observations.extend(self.closed_ports.round(round, signals));
        observations.extend(self.transport.round(round, signals));
        observations.extend(self.certificates.round(round, signals));
        observations.extend(self.runtimes.round(round, past));
        observations.into_iter().for_each(|observation| self.note(observation, now));

        let grace = self.delayed_interval.unwrap_or(SAMPLE_INTERVAL).mul_f32(GRACE_INTERVALS);
        self.conditions.retain(|(_, topic), condition| match topic {
            Topic::State(_) | Topic::WorkloadState(_) => condition.bad_at == now.uptime,
            _ => now.uptime - condition.bad_at <= grace,
        });
        self.conditions.values_mut().filter_map(|condition| condition.verdict(round, serials)).collect()
    }

    fn note(&mut self, mut observation: Observation, now: Moment) {
        let key = observation.key();
        let old = self.conditions.remove(&key);
        observation.since = old.as_ref().map_or(observation.since, |old| old.observation.since);
        if self.conditions.len() < CONDITIONS_MAX {
            self.conditions
                .insert(key, Condition { observation, bad_at: now.uptime, serial: old.and_then(|old| old.serial) });
        }
    }

    fn of_signal(&mut self, signal: &Signal, graph: &HostGraph, now: Moment) -> Option<Observation> {
        let of_host = |topic, kind| Observation::new(SymptomEndpoint::of_host(graph), Topic::State(topic), kind, now);
        match signal {
            &Signal::Usage { ref holder, limit, ref object, percent, max } => {
                let kind = SymptomKind::Exhausted { limit, object: object.clone(), max };
                let observation =
                    Observation::new(subject(graph, holder)?, Topic::Limit(limit, object.clone()), kind, now);
                self.is_exhausted(&observation, percent, thresholds(limit)).then_some(observation)
            }
            Signal::Filling { holder, object, max } => {
                let kind = SymptomKind::Filling { object: object.clone(), max: *max };
                Some(Observation::new(subject(graph, holder)?, Topic::Filling(object.clone()), kind, now))
            }
            Signal::Frozen(process) => Some(Observation::new(
                subject(graph, &Holder::Process(*process))?,
                Topic::Frozen,
                SymptomKind::Frozen,
                now,
            )),
            Signal::Starved { victim, neighbour } => {
                let [victim, neighbour] = [victim, neighbour].map(|id| subject(graph, &Holder::Container(id.clone())));
                Some(Observation::new(victim?, Topic::Starved, SymptomKind::Starved(neighbour?), now))
            }
            Signal::SamplesDelayed(interval) => {
                self.delayed_interval = Some(*interval);
                None
            }
            Signal::WrongClock => {
                let observation = of_host("clock", SymptomKind::WrongClock);
                // A time from before a step of the clock can be days off, so the condition begins again.
                let old = self.conditions.get(&observation.key());
                (!old.is_some_and(|old| has_stepped(old.observation.since, now))).then_some(observation)
            }
            Signal::LargePacketsLost => Some(of_host("packets", SymptomKind::LargePacketsLost)),
            Signal::Attempts { .. }
            | Signal::Certificate { .. }
            | Signal::Refused { .. }
            | Signal::Stalled { .. }
            | Signal::Segments { .. }
            | Signal::Requests { .. }
            | Signal::RequestsPaused => None,
        }
    }

    /// A clearly good sample also ends a condition that is no symptom yet.
    fn is_exhausted(&mut self, observation: &Observation, percent: u8, (begin, end): (u8, u8)) -> bool {
        let key = observation.key();
        match self.conditions.get(&key) {
            Some(Condition { serial: Some(_), .. }) => return percent >= end,
            // Another process of the same workload can have had a bad sample in this round.
            Some(old) if percent < end && old.bad_at < observation.since.uptime => drop(self.conditions.remove(&key)),
            _ => {}
        }
        percent >= begin
    }
}

impl Condition {
    fn verdict(&mut self, round: Round<'_>, serials: &mut Serials) -> Option<Verdict> {
        let Observation { subject, topic, kind, since, is_outage } = &self.observation;
        let age = self.bad_at - since.uptime;
        let hold = if matches!(topic, Topic::Limit(..)) { round.timing.signal_hold } else { round.timing.state_hold };
        (age >= hold.min(round.timing.burst)).then(|| Verdict {
            subject: subject.clone(),
            kind: kind.clone(),
            since: *since,
            stage: if age < hold {
                Stage::Pending
            } else {
                Stage::Symptom { serial: *self.serial.get_or_insert_with(|| serials.next()), is_early: false }
            },
            is_outage: *is_outage && age >= round.timing.signal_hold,
        })
    }
}

fn of_container(graph: &HostGraph, container: &Container, now: Moment) -> Option<Observation> {
    let (topic, kind) = match (container.state, container.health) {
        (ContainerState::Paused, _) => ("paused", SymptomKind::Paused),
        (ContainerState::Running, Some(ContainerHealth::Unhealthy)) => ("unhealthy", SymptomKind::Unhealthy),
        _ => return None,
    };
    Some(Observation::new(SymptomEndpoint::of_container(graph, container), Topic::State(topic), kind, now))
}

/// Whether somebody has set the clock between two moments.
fn has_stepped(earlier: Moment, now: Moment) -> bool {
    let expected = earlier.at.0.saturating_add((now.uptime - earlier.uptime).as_millis() as u64);
    expected.abs_diff(now.at.0) > OFFSET_MAX_MS
}

fn subject(graph: &HostGraph, holder: &Holder) -> Option<SymptomEndpoint> {
    match holder {
        Holder::Host => Some(SymptomEndpoint::of_host(graph)),
        Holder::Container(id) => Some(SymptomEndpoint::of_container(graph, graph.containers.get(id)?)),
        Holder::Process(id) => Some(SymptomEndpoint::of_process(graph, graph.processes.get(id)?)),
    }
}
