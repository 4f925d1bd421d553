//! Decides which logs of this host a problem needs, and keeps the messages that explain it. Their text never becomes a fact.
//!
//! A log is read a few times after the beginning of a problem.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use logs::{Excerpt, Line, QuotedMessage, explain};
use serde::{Deserialize, Serialize};
use topology::model::fact::{Container, ContainerExit, ContainerHealth, ExitCause, LogNote, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::model::kind::{Kind, Tag};
use topology::model::text::TEXT_BYTES_MAX;
use topology::model::workload::has_log;
use topology::{ContainerId, Moment, Timestamp};

use super::round::{RECENT, Round, STABLE};
use crate::blame::diagnose_with_outages;
use crate::closeness::EFFECT_LATER_MS;
use crate::endpoint::qualified;
use crate::problem::Problem;

/// The first errors can be this many milliseconds older than the first symptom, because hosts sample at intervals.
const EARLIER_MS: u64 = 20_000;

/// The diagnosis of a large mesh is expensive. So it runs only at this interval, and when this host has a new symptom.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);

/// A workload stays a suspect for this time after the last problem has named it.
const SUSPECTED_FOR: Duration = Duration::from_secs(30);

/// The pauses between the readings of a log. A later crash leads to a further reading, after the last of these pauses.
const PAUSES: [Duration; 3] = [Duration::from_secs(10), Duration::from_secs(30), Duration::from_secs(60)];

/// Maximum number of suspected workloads, and of logs that one round asks for.
const SUSPECTS_MAX: usize = 64;
pub(super) const REQUESTS_MAX: usize = 8;

/// Maximum number of quotes, each of at most 27 KB. The oldest is forgotten. A single workload cannot displace all others.
const QUOTES_MAX: usize = 256;
const PER_WORKLOAD_MAX: usize = 16;

/// The detector wants the newest lines of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRequest {
    /// A container or a unit of this host.
    pub container: ContainerId,
    /// The time before which the log shows what is usual, if it also wants the lines from before and after this time.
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
        Self { container, beginning: None, is_unhealthy: false }
    }

    /// After the newest lines, a reading has the last ones before each of these times. So a flood hides neither the first error nor what
    /// is usual.
    pub fn ends_of_parts(&self) -> impl Iterator<Item = Timestamp> {
        self.beginning
            .into_iter()
            .flat_map(|beginning| [Timestamp(beginning.0.saturating_add(EARLIER_MS * 5 / 4)), beginning])
    }
}

/// The response to a [`LogRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReading {
    /// The container of the request.
    pub container: ContainerId,
    /// See [`Excerpt::lines`].
    pub lines: Vec<Line>,
    /// See [`Excerpt::has_start`].
    pub has_start: bool,
    /// The output of the last health check, if it has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub health_check: Vec<Line>,
}

/// The messages of one log that explain one problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    /// The name of the workload.
    workload: String,
    /// The part without text, which the detector publishes as a fact.
    note: LogNote,
    /// The best one is first.
    pub messages: Vec<QuotedMessage>,
}

impl Quote {
    /// Whether a [`QuotedLog`](crate::QuotedLog) with this container and this number means it.
    #[must_use]
    pub fn is_called(&self, container: &str, number: u64) -> bool {
        self.note.container.as_str() == container && self.note.since.0 == number
    }
}

/// A workload of this host that a problem names as its subject or as a suspect.
#[derive(Debug)]
struct Suspect {
    /// The beginning of the problem.
    since: Timestamp,
    named_at: Duration,
    /// Whether an init container holds it up. Its last line counts even if that is no error.
    is_waiting: bool,
    /// The containers whose logs matter.
    logs: HashMap<ContainerId, Schedule>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    readings: usize,
    due_at: Duration,
    /// Whether a reading is on its way. Those for other purposes are too short.
    is_awaited: bool,
    /// The last crash that a reading has covered.
    crash: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub(super) struct Quotes {
    /// By the name of the workload.
    suspects: BTreeMap<String, Suspect>,
    /// The oldest is first.
    pub(super) all: Vec<Quote>,
}

/// A problem names a workload of this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Suspicion {
    /// The beginning of the problem.
    since: Timestamp,
    /// See [`Suspect::is_waiting`].
    is_waiting: bool,
    /// The containers whose logs matter.
    containers: Vec<ContainerId>,
}

/// Runs the diagnosis from time to time, to find the suspects of this host.
#[derive(Debug, Default)]
pub(super) struct SuspectSearch {
    /// The serial number of the newest symptom of this host.
    newest_symptom: Option<u32>,
    due: Duration,
    /// The beginnings of the outages that rest neither on a log nor on an alert, each with the uptime at which it was last seen.
    outages: BTreeMap<Timestamp, Duration>,
}

impl SuspectSearch {
    /// Whether another outage has begun at about this time. It fills many logs with errors, which outlast its repair for a while.
    pub(super) fn has_outage_near(&self, time: Timestamp) -> bool {
        self.outages.keys().any(|since| since.0.abs_diff(time.0) <= EFFECT_LATER_MS)
    }

    pub(super) fn round(&mut self, round: Round<'_>) -> BTreeMap<String, Suspicion> {
        let newest = round.host.graph.symptoms.keys().max().copied();
        if std::mem::replace(&mut self.newest_symptom, newest) == newest && round.now.uptime < self.due {
            return BTreeMap::new();
        }
        self.due = round.now.uptime + DIAGNOSIS_INTERVAL;
        let (problems, outages) = diagnose_with_outages(round.cluster);
        self.outages.retain(|_, seen_at| round.now.uptime - *seen_at < 2 * STABLE);
        self.outages.extend(outages.into_iter().map(|since| (since, round.now.uptime)));
        if problems.is_empty() { BTreeMap::new() } else { suspects(round, &problems) }
    }
}

fn suspects(round: Round<'_>, problems: &[Problem]) -> BTreeMap<String, Suspicion> {
    let graph = &round.host.graph;
    let mut problem_of = HashMap::new();
    for problem in problems.iter().rev() {
        problem_of.extend(problem.suspects.iter().chain([&problem.subject]).map(|name| (name.as_str(), problem)));
    }
    let mut workloads = BTreeMap::<String, (&Problem, Vec<&Container>)>::new();
    for container in graph.containers.values().filter(|container| has_log(container)) {
        let endpoint = SymptomEndpoint::of_container(graph, container);
        if let Some(problem) = problem_of.get(&*qualified(round.cluster, endpoint.clone()).name) {
            workloads.entry(endpoint.name).or_insert((problem, Vec::new())).1.push(container);
        }
    }

    let suspicions = workloads.into_iter().map(|(name, (problem, mut containers))| {
        let is_party = |id| problem.parties.iter().any(|party| party.container.as_ref() == Some(id));
        containers.sort_by_key(|container| {
            let crash = crash_of(container, problem.since);
            Reverse((crash, is_party(&container.id), container.state.has_processes(), container.created_at))
        });
        let containers =
            containers.iter().take(LogNote::PER_WORKLOAD_MAX).map(|container| container.id.clone()).collect();
        (name, Suspicion { since: problem.since, is_waiting: problem.kind == Kind::Initializing, containers })
    });
    suspicions.collect()
}

impl Quotes {
    pub(super) fn plan(
        &mut self,
        now: Moment,
        graph: &HostGraph,
        suspects: &BTreeMap<String, Suspicion>,
    ) -> Vec<LogRequest> {
        self.suspects.retain(|_, suspect| now.uptime - suspect.named_at <= SUSPECTED_FOR);
        let mut requests = Vec::new();
        for (name, suspicion) in suspects.iter().filter(|(name, _)| name.len() <= TEXT_BYTES_MAX) {
            self.suspect(now, graph, name.clone(), suspicion, &mut requests);
        }
        requests
    }

    /// The notes about the current suspects, each with its workload, the newest first.
    pub(super) fn notes(&self) -> Vec<(String, LogNote)> {
        let is_current = |quote: &&Quote| {
            self.suspects.get(&quote.workload).is_some_and(|suspect| suspect.since == quote.note.since)
        };
        self.all.iter().rev().filter(is_current).map(|quote| (quote.workload.clone(), quote.note.clone())).collect()
    }

    /// Notes a suspect, and asks for those of its logs that are due.
    fn suspect(
        &mut self,
        Moment { uptime: now, at }: Moment,
        graph: &HostGraph,
        name: String,
        suspicion: &Suspicion,
        requests: &mut Vec<LogRequest>,
    ) {
        let since = suspicion.since;
        // The beginning of a problem moves when its symptoms change.
        let known = self.suspects.remove(&name).filter(|known| known.since.0.abs_diff(since.0) <= EFFECT_LATER_MS);
        // The peer can have restarted during the problem.
        let is_same = |quote: &&Quote| quote.workload == name && quote.note.since.0.abs_diff(since.0) <= EARLIER_MS;
        let since = self.all.iter().find(is_same).map_or(since, |quote| quote.note.since);
        let mut suspect =
            known.unwrap_or_else(|| Suspect { since, named_at: now, is_waiting: false, logs: HashMap::new() });
        if self.suspects.len() == SUSPECTS_MAX {
            return;
        }
        suspect.named_at = now;
        suspect.is_waiting = suspicion.is_waiting;
        suspect.logs.retain(|id, _| suspicion.containers.contains(id));
        // The errors of today say nothing about a warning from last week.
        let is_recent = suspect.since.seconds_until(at) <= RECENT.as_secs();
        for container in suspicion.containers.iter().filter_map(|id| graph.containers.get(id)).filter(|it| has_log(it))
        {
            let schedule = suspect.logs.entry(container.id.clone()).or_default();
            let crash = crash_of(container, suspect.since);
            let is_unhealthy = container.health == Some(ContainerHealth::Unhealthy);
            let is_wanted =
                ((is_recent || is_unhealthy) && schedule.readings <= PAUSES.len()) || crash > schedule.crash;
            if is_wanted && now >= schedule.due_at && requests.len() < REQUESTS_MAX {
                let pause = PAUSES[schedule.readings.min(PAUSES.len() - 1)];
                *schedule = Schedule { readings: schedule.readings + 1, due_at: now + pause, crash, is_awaited: true };
                requests.push(LogRequest {
                    container: container.id.clone(),
                    beginning: Some(beginning(suspect.since)),
                    is_unhealthy,
                });
            }
        }
        self.suspects.insert(name, suspect);
    }

    /// Keeps the result of a reading. If it has none, an earlier one stays. `repeated` is an error that has caused a symptom.
    pub(super) fn take(&mut self, now: Moment, reading: &LogReading, repeated: Option<&QuotedMessage>) -> Option<()> {
        let LogReading { container, lines, has_start, health_check } = reading;
        let (workload, suspect) = self.suspects.iter_mut().find(|(_, suspect)| suspect.logs.contains_key(container))?;
        let since = suspect.since;
        let schedule = suspect.logs.get_mut(container).filter(|schedule| schedule.is_awaited)?;
        schedule.is_awaited = false;
        let crash = schedule.crash.map(Timestamp::exact);
        let mut messages = explain(Excerpt {
            lines,
            has_start: *has_start,
            beginning: beginning(since).exact(),
            now: now.at.exact(),
            crash,
        });
        if let Some(repeated) = repeated {
            messages.retain(|message| message.time != repeated.time);
            messages.insert(0, repeated.clone());
        }
        if messages.is_empty() && suspect.is_waiting {
            messages.extend(logs::quote_of_last_message(lines));
        }
        // Most checks only say that the server does not respond, and its log says why.
        let check = logs::quote_of_health_check(health_check);
        let log_names_cause = messages.first().is_some_and(|message| message.class != Kind::Other);
        let is_of_health_check = check.as_ref().is_some_and(|check| check.class.is(Tag::OwnCode) || !log_names_cause);
        if let Some(check) = check {
            messages.insert(usize::from(!is_of_health_check), check);
        }
        let QuotedMessage { class, count, .. } = *messages.first()?;
        let note = LogNote {
            container: container.clone(),
            since,
            class,
            count,
            is_before_crash: crash.is_some(),
            is_of_health_check,
        };
        self.all.retain(|old| (&old.note.container, old.note.since) != (container, since));
        self.all.push(Quote { workload: workload.clone(), note, messages });
        let mut of_workload = self.all.iter().enumerate().filter(|(_, quote)| quote.workload == *workload);
        let (oldest, _) = of_workload.next()?;
        if of_workload.count() >= PER_WORKLOAD_MAX {
            self.all.remove(oldest);
        } else if self.all.len() > QUOTES_MAX {
            self.all.remove(0);
        }
        Some(())
    }
}

/// The time before which a log has nothing to do with a problem.
pub(super) fn beginning(since: Timestamp) -> Timestamp {
    Timestamp(since.0.saturating_sub(EARLIER_MS))
}

/// When a container has last ended by itself during a problem. A program that is killed has no last words.
fn crash_of(container: &Container, since: Timestamp) -> Option<Timestamp> {
    let exit = container.last_exit.filter(|exit| exit.is_failure() && exit.at >= beginning(since))?;
    (exit.cause != ExitCause::OutOfMemory && exit.code != ContainerExit::KILLED).then_some(exit.at)
}
