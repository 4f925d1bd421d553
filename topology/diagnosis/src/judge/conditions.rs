//! Judges the states of containers and of the host, and the usage of limits.
//!
//! A *condition* is a signal that is bad. Its [`Evidence`] decides when it becomes a symptom, and when it ends. So a value that swings
//! around a threshold causes one symptom.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::model::clock_offset::OFFSET_MAX_MS;
use topology::model::fact::{
    Container, ContainerHealth, ContainerState, Limit, Stall, Symptom, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::HostGraph;
use topology::model::signal::{Holder, Signal};
use topology::{Timestamp, Timing};

use super::certificates::Certificates;
use super::closed_ports::ClosedPorts;
use super::crashes::Crashes;
use super::evidence::{Evidence, Outcome};
use super::past_use::PastUse;
use super::runtimes::Runtimes;
use super::transport::Transport;
use super::{Round, Serials, Stage, Verdict};
use crate::Moment;

/// Probes repeat a bad sample within this time, unless they are delayed. A longer silence is a good sample.
const REPEATED_WITHIN: Duration = Duration::from_secs(12);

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
    /// A state of one replica, or of the host.
    State(&'static str),
    /// The same for a whole workload, because Kubernetes and Swarm create a new container for each restart.
    WorkloadState(&'static str),
    /// The shifted traffic to this server and port.
    Route(String, u16),
    /// The new errors since the shift of this time.
    Log(Timestamp),
}

impl Topic {
    /// Whether a probe measures it at intervals. The others are observed in each round.
    fn is_sampled(&self) -> bool {
        matches!(self, Self::Limit(..) | Self::Filling(_) | Self::Frozen | Self::Starved | Self::Path(..))
    }

    /// The time for which it must be bad.
    fn hold(&self, timing: &Timing) -> Duration {
        match self {
            Self::Limit(..) => timing.signal_hold,
            Self::Route(..) | Self::Log(_) => Duration::ZERO,
            _ => timing.state_hold,
        }
    }
}

/// A signal that is bad in this round.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) subject: SymptomEndpoint,
    pub(super) topic: Topic,
    pub(super) kind: SymptomKind,
    /// Counts only if the condition is new. Its uptime begins the hold, and its time of day can be earlier.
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
    evidence: Evidence,
}

#[derive(Debug, Default)]
pub(super) struct Conditions {
    conditions: BTreeMap<(SymptomEndpoint, Topic), Condition>,
    /// The time between the last two samples, if the probe has delayed them.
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
            if let Some(observation) = self.of_signal(signal, round) {
                self.note(observation, round);
            }
        }
        let mut observations: Vec<_> =
            graph.containers.values().filter_map(|container| of_container(graph, container, now)).collect();
        observations.extend(self.crashes.round(round, past));
        observations.extend(self.closed_ports.round(round, signals));
        observations.extend(self.transport.round(round, signals));
        observations.extend(self.certificates.round(round, signals));
        observations.extend(self.runtimes.round(round, past));
        observations.into_iter().for_each(|observation| self.note(observation, round));

        let silence_max = REPEATED_WITHIN.max(2 * self.delayed_interval.unwrap_or_default());
        self.conditions.retain(|(_, topic), Condition { evidence, .. }| {
            let silence = now.uptime - evidence.bad_at;
            if silence > silence_max {
                evidence.observe(round, Outcome::Good);
            }
            if topic.is_sampled() { !evidence.is_over() } else { silence.is_zero() }
        });
        self.conditions.values_mut().filter_map(|condition| condition.verdict(round, serials)).collect()
    }

    pub(super) fn note(&mut self, observation: Observation, round: Round<'_>) {
        let key = observation.key();
        let mut evidence = match (self.conditions.remove(&key), &observation.topic) {
            (Some(old), _) => old.evidence,
            (None, Topic::Limit(..)) => Evidence::new(observation.since, 0.0),
            (None, _) => Evidence::certain(observation.since),
        };
        evidence.observe(round, Outcome::Bad);
        if self.conditions.len() < CONDITIONS_MAX {
            self.conditions.insert(key, Condition { observation, evidence });
        }
    }

    fn of_signal(&mut self, signal: &Signal, round: Round<'_>) -> Option<Observation> {
        let now = round.now;
        let graph = &round.host.graph;
        let of_host = |topic, kind| Observation::new(SymptomEndpoint::of_host(graph), Topic::State(topic), kind, now);
        match signal {
            &Signal::Usage { ref holder, limit, ref object, percent, max } => {
                let kind = SymptomKind::Exhausted { limit, object: object.clone(), max };
                let observation =
                    Observation::new(subject(graph, holder)?, Topic::Limit(limit, object.clone()), kind, now);
                self.is_exhausted(&observation, percent, thresholds(limit), round.timing).then_some(observation)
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
                (!old.is_some_and(|old| has_stepped(old.evidence.since, now))).then_some(observation)
            }
            Signal::LargePacketsLost => Some(of_host("packets", SymptomKind::LargePacketsLost)),
            Signal::Attempts { .. }
            | Signal::Certificate { .. }
            | Signal::Refused { .. }
            | Signal::Stalled { .. }
            | Signal::Segments { .. }
            | Signal::Requests { .. }
            | Signal::ShortConnections(_)
            | Signal::RequestsPaused => None,
        }
    }

    /// A clearly good sample also ends a condition that is no symptom yet.
    fn is_exhausted(
        &mut self,
        observation: &Observation,
        percent: u8,
        (begin, end): (u8, u8),
        timing: &Timing,
    ) -> bool {
        let key = observation.key();
        match self.conditions.get(&key) {
            Some(old) if old.evidence.span() >= timing.signal_hold => return percent >= end,
            // Another process of the same workload can have had a bad sample in this round.
            Some(old) if percent < end && old.evidence.bad_at < observation.since.uptime => {
                self.conditions.remove(&key);
            }
            _ => {}
        }
        percent >= begin
    }
}

impl Condition {
    fn verdict(&mut self, round: Round<'_>, serials: &mut Serials) -> Option<Verdict> {
        let Observation { subject, topic, kind, is_outage, .. } = &self.observation;
        let hold = topic.hold(round.timing);
        let stage = match self.evidence.stage(hold, serials)? {
            Stage::Symptom { is_early: true, .. } if matches!(topic, Topic::Limit(..)) => Stage::Pending,
            Stage::Symptom { is_early: true, .. } => return None,
            stage => stage,
        };
        Some(Verdict {
            subject: subject.clone(),
            kind: kind.clone(),
            since: self.evidence.since,
            stage,
            is_outage: *is_outage && self.evidence.span() >= round.timing.signal_hold,
        })
    }
}

fn of_container(graph: &HostGraph, container: &Container, now: Moment) -> Option<Observation> {
    let (topic, kind) = match (container.state, container.health) {
        (ContainerState::Paused, _) => ("paused", SymptomKind::Paused),
        (ContainerState::Running, Some(ContainerHealth::Unhealthy)) => ("unhealthy", SymptomKind::Unhealthy),
        _ => return None,
    };
    let at = container
        .check_failed_at
        .filter(|_| kind == SymptomKind::Unhealthy)
        .map_or(now.at, |at| at.max(container.started_at.unwrap_or(at)));
    Some(Observation::new(
        SymptomEndpoint::of_container(graph, container),
        Topic::State(topic),
        kind,
        Moment { at, ..now },
    ))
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
