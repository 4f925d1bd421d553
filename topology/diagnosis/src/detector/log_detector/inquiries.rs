//! Decides which logs of this host a problem needs: those of all workloads that are connected to it.
//!
//! Each is read a few times after the beginning of the problem.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::model::fact::{Container, ContainerExit, ContainerHealth, ExitCause, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::model::kind::Kind;
use topology::model::text::TEXT_BYTES_MAX;
use topology::model::workload::has_log;
use topology::{ContainerId, Moment, Timestamp};

use super::LogRequest;
use crate::Severity;
use crate::blame::{Diagnosis, diagnoses};
use crate::closeness::EFFECT_LATER_MS;
use crate::detector::round::{RECENT, Round, STABLE};
use crate::endpoint::qualified;

/// The first errors can be this many milliseconds older than the first symptom, because hosts sample at intervals.
pub(super) const EARLIER_MS: u64 = 20_000;

/// The diagnosis of a large mesh is expensive. So it runs only at this interval, and when this host has a new symptom.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);

/// An inquiry stays open for this time after the last problem has asked for it.
const OPEN_FOR: Duration = Duration::from_secs(30);

/// The pauses between the readings of a log. A later crash leads to a further reading, after the last of these pauses.
const PAUSES: [Duration; 3] = [Duration::from_secs(10), Duration::from_secs(30), Duration::from_secs(60)];

/// Maximum number of inquiries, of the logs of each, and of the logs that one round asks for.
const INQUIRIES_MAX: usize = 64;
const LOGS_MAX: usize = 2;
const REQUESTS_MAX: usize = 8;

/// A problem needs the logs of a workload of this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Inquiry {
    workload: String,
    /// The beginning of the problem.
    since: Timestamp,
    /// That of the oldest problem whose subject it is. Its messages must stay beside a newer problem.
    own_problem_since: Option<Timestamp>,
    /// Whether it is the subject or a suspect. Only then is it worth reading far back in a busy log.
    is_suspect: bool,
    /// Whether an init container holds it up. Its last line counts even if that is no error.
    is_waiting: bool,
    /// The containers whose logs matter.
    containers: Vec<ContainerId>,
}

/// Runs the diagnosis from time to time, to find the inquiries of this host.
#[derive(Debug, Default)]
pub(crate) struct InquirySearch {
    /// The serial number of the newest symptom of this host.
    newest_symptom: Option<u32>,
    due: Duration,
    /// The beginnings of the outages that rest neither on a log nor on an alert, each with the uptime at which it was last seen.
    outages: BTreeMap<Timestamp, Duration>,
}

impl InquirySearch {
    /// Whether another outage has begun at about this time. It fills many logs with errors, which outlast its repair for a while.
    pub(crate) fn has_outage_near(&self, time: Timestamp) -> bool {
        self.outages.keys().any(|since| since.0.abs_diff(time.0) <= EFFECT_LATER_MS)
    }

    pub(in crate::detector) fn round(&mut self, round: Round<'_>) -> Vec<Inquiry> {
        let newest = round.host.graph.symptoms.keys().max().copied();
        if std::mem::replace(&mut self.newest_symptom, newest) == newest && round.now.uptime < self.due {
            return Vec::new();
        }
        self.due = round.now.uptime + DIAGNOSIS_INTERVAL;
        let all = diagnoses(round.cluster);
        let outages = all.iter().filter(|it| it.problem.severity == Severity::Critical && !it.rests_on_log_or_alert);
        self.outages.retain(|_, seen_at| round.now.uptime - *seen_at < 2 * STABLE);
        self.outages.extend(outages.map(|outage| (outage.problem.since, round.now.uptime)));
        if all.is_empty() { Vec::new() } else { inquiries(round, &all) }
    }
}

/// The nearest to a problem is first.
fn inquiries(round: Round<'_>, all: &[Diagnosis]) -> Vec<Inquiry> {
    let graph = &round.host.graph;
    // The newest problem of a workload counts. The logs of older ones have been read.
    let mut problem_of = HashMap::new();
    for Diagnosis { problem, connected, .. } in all {
        for (position, name) in connected.iter().enumerate() {
            let known = problem_of.entry(name.as_str()).or_insert((position, problem));
            if (problem.since, Reverse(position)) > (known.1.since, Reverse(known.0)) {
                *known = (position, problem);
            }
        }
    }
    let mut workloads = BTreeMap::<_, (_, Vec<&Container>)>::new();
    for container in graph.containers.values().filter(|container| has_log(container)) {
        let endpoint = SymptomEndpoint::of_container(graph, container);
        let name = qualified(round.cluster, endpoint.clone()).name;
        if let Some(&(position, problem)) = problem_of.get(&*name) {
            workloads.entry((position, endpoint.name, name)).or_insert((problem, Vec::new())).1.push(container);
        }
    }

    let inquiries = workloads.into_iter().map(|((_, workload, name), (problem, mut containers))| {
        let is_party = |id| problem.parties.iter().any(|party| party.container.as_ref() == Some(id));
        containers.sort_by_key(|container| {
            let crash = crash_of(container, problem.since);
            Reverse((crash, is_party(&container.id), container.state.has_processes(), container.created_at))
        });
        let own_problems = all.iter().map(|it| &it.problem).filter(|problem| problem.subject == name);
        Inquiry {
            workload,
            since: problem.since,
            own_problem_since: own_problems.map(|problem| problem.since).min(),
            is_suspect: problem.subject == name || problem.suspects.contains(&name),
            is_waiting: problem.subject == name && problem.kind == Kind::Initializing,
            containers: containers.iter().take(LOGS_MAX).map(|container| container.id.clone()).collect(),
        }
    });
    inquiries.take(INQUIRIES_MAX).collect()
}

/// The open inquiries, by the name of the workload.
#[derive(Debug, Default)]
pub(super) struct Inquiries(BTreeMap<String, OpenInquiry>);

#[derive(Debug)]
struct OpenInquiry {
    since: Timestamp,
    own_problem_since: Option<Timestamp>,
    asked_at: Duration,
    is_waiting: bool,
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

/// A log that was requested for a problem, and has not been read yet.
#[derive(Debug)]
pub(super) struct AwaitedLog {
    pub(super) workload: String,
    pub(super) beginning: Timestamp,
    pub(super) crash: Option<Timestamp>,
    /// See [`Inquiry::is_waiting`].
    pub(super) is_waiting: bool,
}

impl Inquiries {
    pub(super) fn plan(&mut self, now: Moment, graph: &HostGraph, inquiries: &[Inquiry]) -> Vec<LogRequest> {
        self.0.retain(|_, open| now.uptime - open.asked_at <= OPEN_FOR);
        let mut requests = Vec::new();
        for inquiry in inquiries.iter().filter(|inquiry| inquiry.workload.len() <= TEXT_BYTES_MAX) {
            if let Some(open) = self.open(now, inquiry) {
                open.request_due_logs(now, graph, inquiry, &mut requests);
            }
        }
        requests
    }

    /// `None` if no inquiry waits for a reading of this container.
    pub(super) fn take(&mut self, container: &ContainerId) -> Option<AwaitedLog> {
        self.0.iter_mut().find_map(|(workload, open)| {
            let schedule = open.logs.get_mut(container).filter(|schedule| schedule.is_awaited)?;
            schedule.is_awaited = false;
            Some(AwaitedLog {
                workload: workload.clone(),
                beginning: beginning(open.since),
                crash: schedule.crash,
                is_waiting: open.is_waiting,
            })
        })
    }

    /// The time from which the messages of a workload can explain a current problem.
    pub(super) fn beginning_of(&self, workload: &str) -> Option<Timestamp> {
        let open = self.0.get(workload)?;
        Some(beginning(open.own_problem_since.map_or(open.since, |own| own.min(open.since))))
    }

    fn open(&mut self, now: Moment, inquiry: &Inquiry) -> Option<&mut OpenInquiry> {
        // The beginning of a problem moves a little when its symptoms change.
        let known = self.0.remove(&inquiry.workload).filter(|it| it.since.0.abs_diff(inquiry.since.0) <= EARLIER_MS);
        if self.0.len() >= INQUIRIES_MAX {
            return None;
        }
        let (since, mut logs) = known.map_or((inquiry.since, HashMap::new()), |known| (known.since, known.logs));
        logs.retain(|id, _| inquiry.containers.contains(id));
        let Inquiry { own_problem_since, is_waiting, .. } = *inquiry;
        let open = OpenInquiry { since, own_problem_since, asked_at: now.uptime, is_waiting, logs };
        Some(self.0.entry(inquiry.workload.clone()).or_insert(open))
    }
}

impl OpenInquiry {
    fn request_due_logs(&mut self, now: Moment, graph: &HostGraph, inquiry: &Inquiry, requests: &mut Vec<LogRequest>) {
        // The errors of today say nothing about a warning from last week.
        let is_recent = self.since.seconds_until(now.at) <= RECENT.as_secs();
        let containers = inquiry.containers.iter().take(LOGS_MAX).filter_map(|id| graph.containers.get(id));
        for container in containers.filter(|container| has_log(container)) {
            let schedule = self.logs.entry(container.id.clone()).or_default();
            let crash = crash_of(container, self.since);
            let is_unhealthy = container.health == Some(ContainerHealth::Unhealthy);
            let is_wanted =
                ((is_recent || is_unhealthy) && schedule.readings <= PAUSES.len()) || crash > schedule.crash;
            if is_wanted && now.uptime >= schedule.due_at && requests.len() < REQUESTS_MAX {
                let due_at = now.uptime + PAUSES[schedule.readings.min(PAUSES.len() - 1)];
                *schedule = Schedule { readings: schedule.readings + 1, due_at, crash, is_awaited: true };
                requests.push(LogRequest {
                    beginning: inquiry.is_suspect.then(|| beginning(self.since)),
                    is_unhealthy,
                    ..LogRequest::newest_lines(container.id.clone())
                });
            }
        }
    }
}

/// The time before which a log has nothing to do with a problem.
fn beginning(since: Timestamp) -> Timestamp {
    Timestamp(since.0.saturating_sub(EARLIER_MS))
}

/// When a container has last ended by itself during a problem. A program that is killed has no last words.
fn crash_of(container: &Container, since: Timestamp) -> Option<Timestamp> {
    let exit = container.last_exit.filter(|exit| exit.is_failure() && exit.at >= beginning(since))?;
    (exit.cause != ExitCause::OutOfMemory && exit.code != ContainerExit::KILLED).then_some(exit.at)
}
