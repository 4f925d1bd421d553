//! The part of the detector that sees the text of logs. It needs only the facts of its own host, so it can run in another process.
//!
//! ```text
//! Detector ── LogInterest ──▶ LogDetector::plan ── requests ──▶ the logs ── readings ──▶ LogDetector::take ── LogFindings ──▶ Detector
//! ```
//!
//! - `followed` reads all logs in turn, and remembers what is usual in each.
//! - `inquiries` reads the logs around a problem at once.
//! - `quotes` keeps the unusual messages that both find. Their text never becomes a fact.

mod followed;
mod inquiries;
mod quotes;

use logs::{Excerpt, Explanation, Line, LogMemory, explain};
use serde::{Deserialize, Serialize};
use topology::changes::START_DURATION;
use topology::model::fact::{LogNote, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::{ContainerId, Moment, Timestamp, Timing};

use super::round::{Observation, Reports, Round, Topic};
pub use followed::FollowedLogs;
pub(super) use inquiries::InquirySearch;
use inquiries::{AwaitedLog, Inquiries, Inquiry};
pub use quotes::Quote;
use quotes::Quotes;

/// The workloads whose logs matter after one round of the detector.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogInterest {
    /// The nearest to a problem is first. Empty in a round without a diagnosis.
    pub(super) inquiries: Vec<Inquiry>,
}

/// The kinds and counts of unusual messages in the logs. It has none of their text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogFindings {
    /// Each with the name of its workload.
    notes: Vec<(String, LogNote)>,
    /// The workloads in which an error has replaced a regular message, each with the time of this error.
    ceased: Vec<(SymptomEndpoint, Timestamp)>,
    /// The workloads with a log that cannot be read at present.
    unreadable: Vec<SymptomEndpoint>,
    pub(super) is_full: bool,
}

/// The detector wants the newest lines of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRequest {
    /// A container or a unit of this host.
    pub container: ContainerId,
    /// Older lines are not needed.
    pub since: Timestamp,
    /// The beginning of a problem, if it also wants the lines from before and after this time.
    pub beginning: Option<Timestamp>,
    /// Whether it also wants the output of the last health check.
    pub is_unhealthy: bool,
}

impl LogRequest {
    /// Maximum number of lines in each [part](Self::ends_of_parts).
    pub const PART_LINES_MAX: u32 = 400;

    /// A request for nothing else.
    #[must_use]
    pub fn newest_lines(container: ContainerId) -> Self {
        Self { container, since: Timestamp(0), beginning: None, is_unhealthy: false }
    }

    /// After the newest lines, a reading has the last ones before each of these times. So a flood hides neither the first error nor what
    /// is usual.
    pub fn ends_of_parts(&self) -> impl Iterator<Item = Timestamp> {
        let after = |beginning: Timestamp| Timestamp(beginning.0.saturating_add(inquiries::EARLIER_MS * 5 / 4));
        self.beginning.into_iter().flat_map(move |beginning| [after(beginning), beginning])
    }
}

/// The response to a [`LogRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReading {
    /// The container of the request.
    pub container: ContainerId,
    /// See [`Excerpt::lines`].
    pub lines: Vec<Line>,
    /// Whether no line is missing between [`LogRequest::since`] and the first one. A log that cannot be read has neither this nor lines.
    pub has_start: bool,
    /// Whether the runtime has failed or has not responded. False if it keeps no log of this container.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed: bool,
    /// The output of the last health check, if it has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub health_check: Vec<Line>,
}

impl LogReading {
    /// A reading that shows nothing about the log.
    #[must_use]
    pub fn empty(container: ContainerId) -> Self {
        Self { container, lines: Vec::new(), has_start: false, has_failed: false, health_check: Vec::new() }
    }
}

/// Decides which logs to read, and keeps their unusual messages.
#[derive(Debug, Default)]
pub struct LogDetector {
    followed: FollowedLogs,
    inquiries: Inquiries,
    quotes: Quotes,
    requests: Vec<LogRequest>,
}

impl LogDetector {
    /// Continues with the [quotes](Self::quotes) and the [memories](Self::followed) from before a restart.
    #[must_use]
    pub fn restored(quotes: Vec<Quote>, followed: FollowedLogs) -> Self {
        Self { followed, quotes: Quotes { all: quotes }, ..Self::default() }
    }

    /// A detector that knows what this one would have saved before a restart, for replays.
    #[must_use]
    pub fn restarted(&self) -> Self {
        Self::restored(self.quotes().to_vec(), self.followed.restarted())
    }

    /// Replaces the [requests](Self::requests). Whatever the interest is, they name only a few containers of `graph`.
    pub fn plan(&mut self, now: Moment, timing: &Timing, graph: &HostGraph, interest: &LogInterest) {
        self.requests = self.inquiries.plan(now, graph, &interest.inquiries);
        self.followed.plan(now, timing, graph, &mut self.requests);
    }

    /// The logs that a later round needs.
    #[must_use]
    pub fn requests(&self) -> &[LogRequest] {
        &self.requests
    }

    /// Takes the readings that have ended since the last round. Returns all current findings.
    pub fn take(&mut self, now: Moment, readings: &[LogReading]) -> LogFindings {
        for reading in readings {
            if let Some((workload, memory)) = self.followed.take(now, reading) {
                self.quotes.add_new_messages(workload, reading, memory);
            }
            if let Some(awaited) = self.inquiries.take(&reading.container) {
                let explanations = self.explanations(now, &awaited, reading);
                self.quotes.add_explanations(&awaited, &reading.container, explanations);
            }
        }
        self.quotes.end_ceased(&self.followed.lasting_messages());
        // After a restart, a problem can need its notes before its inquiry is open again.
        let after_restart = (now.uptime < 2 * START_DURATION).then_some(Timestamp(0));
        LogFindings {
            notes: self.quotes.notes(now.at, |workload| self.inquiries.beginning_of(workload).or(after_restart)),
            ceased: self.followed.ceased_work(),
            unreadable: self.followed.unreadable(),
            is_full: self.followed.is_full(),
        }
    }

    /// The unusual messages, also of ended problems. They must stay on this host, unless somebody with the role `logs` asks.
    #[must_use]
    pub fn quotes(&self) -> &[Quote] {
        &self.quotes.all
    }

    /// The baselines of all logs, so that the peer can save them.
    #[must_use]
    pub fn followed(&self) -> &FollowedLogs {
        &self.followed
    }

    fn explanations(&self, now: Moment, awaited: &AwaitedLog, reading: &LogReading) -> Vec<Explanation> {
        // The log of a job is not followed, so only its own lines show what is usual.
        let mut own = LogMemory::default();
        let memory = self.followed.memory_of(&awaited.workload, &reading.container).unwrap_or_else(|| {
            own.follow(&reading.lines, reading.has_start, now.at.exact());
            &own
        });
        let excerpt = Excerpt {
            lines: &reading.lines,
            beginning: awaited.beginning.exact(),
            now: now.at.exact(),
            crash: awaited.crash.map(Timestamp::exact),
        };
        let mut all = explain(excerpt, memory);
        if awaited.is_waiting {
            all.extend(Explanation::of_last_message(&reading.lines));
        }
        all.extend(Explanation::of_health_check(&reading.health_check));
        all
    }
}

impl LogFindings {
    pub(super) fn observations(&self, now: Moment) -> impl Iterator<Item = Observation> {
        self.ceased.iter().cloned().map(move |(subject, at)| {
            Observation::new(subject, Topic::Log(at), SymptomKind::WorkCeased, Moment { at, ..now })
        })
    }

    pub(super) fn add_to(&self, reports: &mut Reports, round: Round<'_>) {
        for (name, note) in self.notes.iter().cloned() {
            let host = Some(round.host.graph.peer.clone());
            reports.of(&SymptomEndpoint { name, host, container: Some(note.container.clone()) }).logs.push(note);
        }
        for subject in &self.unreadable {
            reports.of(subject).has_unreadable_log = true;
        }
    }
}
