//! The part of the detector that sees the text of logs. It needs only the facts of its own host, so it can run in another process.
//!
//! ```text
//! Detector ── LogInterest ──▶ LogDetector::plan ── requests ──▶ the logs ── readings ──▶ LogDetector::take ── LogFindings ──▶ Detector
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use topology::model::fact::{LogNote, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::{ContainerId, Moment, Timestamp, Timing};

use super::new_errors::{AnomalyEnd, LogBaselines, LogWatcher};
use super::opaque_servers::OpaqueServers;
use super::quotes::{LogReading, LogRequest, Quote, Quotes, SuspectSearch, Suspicion};
use super::round::{Observation, Reports, Round, Topic};

/// The workloads whose logs matter after one round of the detector.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogInterest {
    /// By the name of the workload. Empty in a round without a diagnosis.
    pub(super) suspects: BTreeMap<String, Suspicion>,
    pub(super) anomalies: BTreeSet<AnomalyEnd>,
    /// The containers that have just sent responses without a status.
    pub(super) opaque_servers: BTreeSet<ContainerId>,
}

/// The classes and counts of errors in the logs. It has none of their text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogFindings {
    /// Each with the name of its workload, the newest first.
    notes: Vec<(String, LogNote)>,
    /// The workloads that keep logging a new error, each with the time of its anomaly.
    new_errors: Vec<(SymptomEndpoint, Timestamp)>,
    /// See [`OpaqueServers::failures`].
    failures: Vec<(SymptomEndpoint, Timestamp, bool)>,
    pub(super) is_full: bool,
}

/// Decides which logs to read, and keeps the messages that explain problems.
#[derive(Debug, Default)]
pub struct LogDetector {
    quotes: Quotes,
    watcher: LogWatcher,
    opaque_servers: OpaqueServers,
    requests: Vec<LogRequest>,
}

impl LogDetector {
    /// Continues with the [quotes](Self::quotes) and the [baselines](Self::baselines) from before a restart.
    #[must_use]
    pub fn restored(quotes: Vec<Quote>, baselines: LogBaselines) -> Self {
        let mut detector = Self::default();
        detector.quotes.all = quotes;
        detector.watcher.baselines = baselines;
        detector
    }

    /// A detector that knows what this one would have saved before a restart, for replays.
    #[must_use]
    pub fn restarted(&self) -> Self {
        Self::restored(self.quotes().to_vec(), self.baselines().clone())
    }

    /// Replaces the [requests](Self::requests). Whatever the interest is, they name only a few containers of `graph`.
    pub fn plan(&mut self, now: Moment, timing: &Timing, graph: &HostGraph, interest: &LogInterest) {
        self.requests = self.quotes.plan(now, graph, &interest.suspects);
        self.watcher.plan(now, timing, graph, &interest.anomalies, &mut self.requests);
        self.opaque_servers.plan(now, timing, graph, &interest.opaque_servers, &mut self.requests);
    }

    /// The logs that a later round needs.
    #[must_use]
    pub fn requests(&self) -> &[LogRequest] {
        &self.requests
    }

    /// Takes the readings that have ended since the last round. Returns all current findings.
    pub fn take(&mut self, now: Moment, readings: &[LogReading]) -> LogFindings {
        for reading in readings {
            self.opaque_servers.take(now, reading);
            let container = &reading.container;
            let repeated = self.watcher.repeated(container).or_else(|| self.opaque_servers.failure(container));
            self.quotes.take(now, reading, repeated);
            self.watcher.take(now, reading);
        }
        LogFindings {
            notes: self.quotes.notes(),
            new_errors: self.watcher.confirmed(),
            failures: self.opaque_servers.failures(),
            is_full: self.watcher.is_full() || self.opaque_servers.is_full(),
        }
    }

    /// The messages that explain current and ended problems. They must stay on this host, unless somebody with the role `logs` asks.
    #[must_use]
    pub fn quotes(&self) -> &[Quote] {
        &self.quotes.all
    }

    /// The usual errors, so that the peer can save them.
    #[must_use]
    pub fn baselines(&self) -> &LogBaselines {
        &self.watcher.baselines
    }
}

impl LogFindings {
    pub(super) fn observations(&self, now: Moment, search: &SuspectSearch) -> impl Iterator<Item = Observation> {
        let new_errors = self.new_errors.iter().cloned().map(|(subject, at)| (subject, at, SymptomKind::NewErrors));
        let unexplained = self.failures.iter().filter(|(_, at, _)| !search.has_outage_near(*at));
        let failures = unexplained
            .cloned()
            .map(|(subject, at, has_replaced_work)| (subject, at, SymptomKind::LoggedFailure { has_replaced_work }));
        let all = new_errors.chain(failures);
        all.map(move |(subject, at, kind)| Observation::new(subject, Topic::Log(at), kind, Moment { at, ..now }))
    }

    pub(super) fn add_to(&self, reports: &mut Reports, round: Round<'_>) {
        for (name, note) in self.notes.iter().cloned() {
            let host = Some(round.host.graph.peer.clone());
            let notes = &mut reports.of(&SymptomEndpoint { name, host, container: Some(note.container.clone()) }).logs;
            notes.extend((notes.len() < LogNote::PER_WORKLOAD_MAX).then_some(note));
        }
    }
}
