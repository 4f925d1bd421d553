//! The part of the judge that sees the text of logs. It needs only the facts of its own host, so it can run in another process.
//!
//! ```text
//! Judge ── LogInterest ──▶ LogJudge::plan ── requests ──▶ the logs ── readings ──▶ LogJudge::take ── LogFindings ──▶ Judge
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use topology::model::fact::{LogNote, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::{Moment, Timestamp, Timing};

use super::new_errors::{LogBaselines, LogWatcher, ShiftEnd};
use super::quotes::{LogReading, LogRequest, Quote, Quotes, Suspicion};
use super::round::{Observation, Reports, Round, Topic};

/// The workloads whose logs matter after one round of the judge.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogInterest {
    /// By the name of the workload. Empty in a round without a diagnosis.
    pub(super) suspects: BTreeMap<String, Suspicion>,
    pub(super) shifts: BTreeSet<ShiftEnd>,
}

/// The classes and counts of errors in the logs. It has none of their text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogFindings {
    /// Each with the name of its workload, the newest first.
    notes: Vec<(String, LogNote)>,
    /// The workloads that keep logging a new error, each with the time of its shift.
    new_errors: Vec<(SymptomEndpoint, Timestamp)>,
    pub(super) is_full: bool,
}

/// Decides which logs to read, and keeps the messages that explain problems.
#[derive(Debug, Default)]
pub struct LogJudge {
    quotes: Quotes,
    watcher: LogWatcher,
    requests: Vec<LogRequest>,
}

impl LogJudge {
    /// Continues with the [quotes](Self::quotes) and the [baselines](Self::baselines) from before a restart.
    #[must_use]
    pub fn restored(quotes: Vec<Quote>, baselines: LogBaselines) -> Self {
        let mut judge = Self::default();
        judge.quotes.all = quotes;
        judge.watcher.baselines = baselines;
        judge
    }

    /// A judge that knows what this one would have saved before a restart, for replays.
    #[must_use]
    pub fn restarted(&self) -> Self {
        Self::restored(self.quotes().to_vec(), self.baselines().clone())
    }

    /// Replaces the [requests](Self::requests). Whatever the interest is, they name only a few containers of `graph`.
    pub fn plan(&mut self, now: Moment, timing: &Timing, graph: &HostGraph, interest: &LogInterest) {
        self.requests = self.quotes.plan(now, graph, &interest.suspects);
        self.watcher.plan(now, timing, graph, &interest.shifts, &mut self.requests);
    }

    /// The logs that a later round needs.
    #[must_use]
    pub fn requests(&self) -> &[LogRequest] {
        &self.requests
    }

    /// Takes the readings that have ended since the last round. Returns all current findings.
    pub fn take(&mut self, now: Moment, readings: &[LogReading]) -> LogFindings {
        for reading in readings {
            self.quotes.take(now, reading, self.watcher.repeated(&reading.container));
            self.watcher.take(now, reading);
        }
        LogFindings {
            notes: self.quotes.notes(),
            new_errors: self.watcher.confirmed(),
            is_full: self.watcher.is_full(),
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
    pub(super) fn observations(&self, now: Moment) -> impl Iterator<Item = Observation> {
        self.new_errors.iter().cloned().map(move |(subject, at)| {
            Observation::new(subject, Topic::Log(at), SymptomKind::NewErrors, Moment { at, ..now })
        })
    }

    pub(super) fn add_to(&self, reports: &mut Reports, round: Round<'_>) {
        for (name, note) in self.notes.iter().cloned() {
            let host = Some(round.host.graph.peer.clone());
            let notes = &mut reports.of(&SymptomEndpoint { name, host, container: Some(note.container.clone()) }).logs;
            notes.extend((notes.len() < LogNote::PER_WORKLOAD_MAX).then_some(note));
        }
    }
}
