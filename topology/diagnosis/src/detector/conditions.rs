//! Evaluates the states of containers and of the host, and the usage of limits.
//!
//! A *condition* is a signal that is bad. Its [`Evidence`] decides when it becomes a symptom, and when it ends. So a value that swings
//! around a threshold causes one symptom.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::Timing;
use topology::changes::START_DURATION;
use topology::model::clock_offset::OFFSET_MAX_MS;
use topology::model::fact::{Container, ContainerHealth, ContainerState, Limit, Symptom, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::model::signal::{Holder, Signal};

use super::certificates::Certificates;
use super::closed_ports::ClosedPorts;
use super::crashes::Crashes;
use super::evidence::{Evidence, Outcome};
use super::past_use::PastUse;
use super::round::{BadSignal, Observation, REPEATED_WITHIN, Round, Serials, Stage, Topic};
use super::runtimes::Runtimes;
use super::transport::Transport;
use crate::Moment;
use crate::endpoint::of_holder;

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

#[derive(Debug)]
struct Condition {
    observation: Observation,
    evidence: Evidence,
    /// Whether it was a symptom before the restart of the peer. Then it has lasted long enough.
    is_continued: bool,
}

#[derive(Debug, Default)]
pub(super) struct Conditions {
    conditions: BTreeMap<(SymptomEndpoint, Topic), Condition>,
    /// The time between the last two samples, if the probe has delayed them.
    delayed_interval: Option<Duration>,
    /// The symptoms from before the restart of the peer, until all sources have started.
    restored: Vec<Symptom>,
    crashes: Crashes,
    runtimes: Runtimes,
    transport: Transport,
    pub(super) closed_ports: ClosedPorts,
    pub(super) certificates: Certificates,
}

impl Conditions {
    pub(super) fn restore(&mut self, symptoms: &[Symptom]) {
        self.crashes.restore(symptoms);
        self.restored = symptoms.to_vec();
    }

    pub(super) fn round(
        &mut self,
        round: Round<'_>,
        signals: &[Signal],
        past: &PastUse,
        serials: &mut Serials,
    ) -> Vec<BadSignal> {
        let now = round.now;
        let graph = &round.host.graph;
        self.restored.retain(|_| now.uptime < START_DURATION);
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
        let is_same = |old: &Symptom| old.subject.name == observation.subject.name && old.kind == observation.kind;
        let (mut evidence, is_continued) = match (self.conditions.remove(&key), &observation.topic) {
            (Some(old), _) => (old.evidence, old.is_continued),
            (None, _) if self.restored.iter().any(is_same) => (Evidence::certain(observation.since), true),
            (None, Topic::Limit(..)) => (Evidence::new(observation.since, 0.0), false),
            (None, _) => (Evidence::certain(observation.since), false),
        };
        evidence.observe(round, Outcome::Bad);
        if self.conditions.len() < CONDITIONS_MAX {
            self.conditions.insert(key, Condition { observation, evidence, is_continued });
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
                    Observation::new(of_holder(graph, holder)?, Topic::Limit(limit, object.clone()), kind, now);
                self.is_exhausted(&observation, percent, thresholds(limit), round.timing).then_some(observation)
            }
            Signal::Filling { holder, object, max } => {
                let kind = SymptomKind::Filling { object: object.clone(), max: *max };
                Some(Observation::new(of_holder(graph, holder)?, Topic::Filling(object.clone()), kind, now))
            }
            Signal::Frozen(process) => Some(Observation::new(
                of_holder(graph, &Holder::Process(*process))?,
                Topic::Frozen,
                SymptomKind::Frozen,
                now,
            )),
            Signal::Starved { victim, neighbour } => {
                let [victim, neighbour] =
                    [victim, neighbour].map(|id| of_holder(graph, &Holder::Container(id.clone())));
                Some(Observation::new(victim?, Topic::Starved, SymptomKind::Starved(neighbour?), now))
            }
            &Signal::LockWait { ref server, has_idle_transaction } => {
                let server = of_holder(graph, &Holder::Container(server.clone()))?;
                Some(Observation::new(server, Topic::LockWait, SymptomKind::LockWait { has_idle_transaction }, now))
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
            | Signal::Changed { .. }
            | Signal::ObjectChanged { .. }
            | Signal::Refused { .. }
            | Signal::Stalled { .. }
            | Signal::Segments { .. }
            | Signal::Requests { .. }
            | Signal::ShortConnections(_) => None,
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
    fn verdict(&mut self, round: Round<'_>, serials: &mut Serials) -> Option<BadSignal> {
        let Observation { subject, topic, kind, is_outage, .. } = &self.observation;
        let hold = if self.is_continued { Duration::ZERO } else { topic.hold(round.timing) };
        let stage = match self.evidence.stage(hold, serials)? {
            Stage::Symptom { is_early: true, .. } if matches!(topic, Topic::Limit(..)) => Stage::Pending,
            Stage::Symptom { is_early: true, .. } => return None,
            stage => stage,
        };
        Some(BadSignal {
            subject: subject.clone(),
            kind: kind.clone(),
            since: self.evidence.since,
            last_bad: self.evidence.last_bad(),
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
