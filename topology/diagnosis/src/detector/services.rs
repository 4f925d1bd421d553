//! Decides whether a crash loop, a failing health check or a frozen container is an outage, even if no client is affected.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::fact::{Container, ContainerHealth, Direction, Symptom, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::model::workload::{is_job, is_sandbox, pod_uid};

use super::exchanges::Exchange;
use super::past_use::PastUse;
use super::round::{BadSignal, PAST_KEPT, Round, STABLE};

/// Maximum number of excuses, and of workloads with responses.
const ENTRIES_MAX: usize = 8192;

/// Kubernetes sets this label on the pods of a Job.
const JOB_LABEL: &str = "job-name";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    CrashLoop,
    Unhealthy,
    Frozen,
}

/// The faults that are only warnings, each with the name of its workload. Such a fault can be older than the installation of scope, or
/// the workload has served its clients in spite of it. An excuse ends when the workload is seen without the fault.
pub(super) type Excuses = BTreeSet<(String, Fault)>;

#[derive(Debug, Default)]
pub(super) struct Services {
    pub(super) excuses: Excuses,
    /// Whether a detector has run on this host before.
    is_restored: bool,
    began_at: Option<Timestamp>,
    /// The workloads that are older than the installation.
    inherited: HashSet<String>,
    checked_at: Duration,
    /// When each workload has last responded to a client with success.
    responses: HashMap<String, Duration>,
}

impl Services {
    pub(super) fn restore(&mut self, excuses: Excuses) {
        *self = Self { excuses, is_restored: true, ..Self::default() };
    }

    /// `symptoms` are those of the last round.
    pub(super) fn follow(&mut self, round: Round<'_>, exchanges: &[Exchange<'_>], symptoms: &[Symptom]) {
        let now = round.now.uptime;
        let began_at = *self.began_at.get_or_insert(round.now.at);
        for exchange in exchanges.iter().filter(|it| it.direction == Direction::Incoming && !it.is_internal()) {
            let counts = exchange.counts;
            let has_room = self.responses.len() < ENTRIES_MAX || self.responses.contains_key(&exchange.own.name);
            if has_room && counts.requests() > counts.failures() + u64::from(counts.client_errors) {
                self.responses.insert(exchange.own.name.clone(), now);
            }
        }
        if now - self.checked_at >= round.timing.burst {
            self.checked_at = now;
            self.responses.retain(|_, at| now - *at < PAST_KEPT);
            self.update_excuses(round, began_at, symptoms);
        }
    }

    /// Decides [`BadSignal::is_outage`] for the three faults. Only the blame sees all hosts, so it checks whether other replicas carry on.
    pub(super) fn evaluate(&mut self, round: Round<'_>, verdict: &mut BadSignal, past: &PastUse) {
        let Round { now, timing, host, .. } = round;
        let name = &verdict.subject.name;
        let since = verdict.since;
        let responded_at = self.responses.get(name).copied();
        let (fault, is_due, served_at) = match verdict.kind {
            SymptomKind::CrashLoop(_) => (Fault::CrashLoop, verdict.is_outage, None),
            SymptomKind::Frozen => (Fault::Frozen, true, responded_at),
            SymptomKind::Unhealthy => {
                let is_due = since.at.seconds_until(now.at) >= timing.health_hold.as_secs();
                // Where scope cannot count requests, a connection is the only sign of service.
                (Fault::Unhealthy, is_due, responded_at.or_else(|| past.served_at(name)))
            }
            _ => return,
        };
        if served_at.is_some_and(|at| at > since.uptime + timing.health_hold) {
            self.excuse(name, fault);
        }
        // Requests from before the fault can end a little later, so the first responses prove less.
        let proves_for =
            |at| if at > since.uptime + timing.signal_hold { timing.health_hold } else { timing.signal_hold };
        let container = verdict.subject.container.as_ref().and_then(|id| host.graph.containers.get(id));
        verdict.is_outage = is_due
            && now.uptime - since.uptime >= timing.signal_hold
            && served_at.is_none_or(|at| now.uptime - at > proves_for(at))
            && container.is_some_and(|container| !is_job(container) && !is_in_pod_of_job(&host.graph, container))
            && !self.excuses.contains(&(name.clone(), fault));
    }

    pub(super) fn is_full(&self) -> bool {
        self.excuses.len().max(self.responses.len()) >= ENTRIES_MAX
    }

    fn excuse(&mut self, name: &str, fault: Fault) {
        if self.excuses.len() < ENTRIES_MAX {
            self.excuses.insert((name.to_owned(), fault));
        }
    }

    fn update_excuses(&mut self, round: Round<'_>, began_at: Timestamp, symptoms: &[Symptom]) {
        let graph = &round.host.graph;
        // The runtimes need some seconds to list their containers.
        let is_new_installation = !self.is_restored && round.now.uptime < STABLE;
        for container in graph.containers.values().filter(|container| !is_sandbox(container)) {
            let name = SymptomEndpoint::of_container(graph, container).name;
            let is_inherited =
                is_new_installation && container.created_at < began_at && self.inherited.insert(name.clone());
            for fault in [Fault::CrashLoop, Fault::Unhealthy, Fault::Frozen] {
                let mut own = symptoms.iter().filter(|symptom| symptom.subject.name == name);
                if fault.may_be_absent(round, container) && !own.any(|symptom| fault.is_shown_by(&symptom.kind)) {
                    self.excuses.remove(&(name.clone(), fault));
                } else if is_inherited {
                    self.excuse(&name, fault);
                }
            }
        }
    }
}

impl Fault {
    /// Whether a container looks free of it.
    fn may_be_absent(self, round: Round<'_>, container: &Container) -> bool {
        let are_symptoms_known = round.now.uptime >= 2 * round.timing.burst;
        container.state.is_running()
            && match self {
                Self::CrashLoop => are_symptoms_known && round.has_run_for(container, STABLE),
                Self::Unhealthy => container.health.is_none_or(|health| health == ContainerHealth::Healthy),
                Self::Frozen => are_symptoms_known,
            }
    }

    fn is_shown_by(self, kind: &SymptomKind) -> bool {
        match self {
            Self::CrashLoop => matches!(kind, SymptomKind::CrashLoop(_) | SymptomKind::Crashed(_)),
            Self::Unhealthy => *kind == SymptomKind::Unhealthy,
            Self::Frozen => *kind == SymptomKind::Frozen,
        }
    }
}

/// Only the sandbox has the labels of its pod.
fn is_in_pod_of_job(graph: &HostGraph, container: &Container) -> bool {
    let mut of_jobs = graph.containers.values().filter(|other| other.labels.contains_key(JOB_LABEL));
    pod_uid(container).is_some_and(|uid| of_jobs.any(|other| pod_uid(other) == Some(uid)))
}
