//! Reads the logs of all services in turn, and keeps a memory of each. A memory outlasts its container, whose log vanishes with it.
//!
//! One round reads the new lines of at most one log. That limits the cost, and a host with many busy logs notices an error later.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use logs::{LogMemory, NewMessage};
use serde::{Deserialize, Serialize};
use topology::model::fact::{Container, SymptomEndpoint};
use topology::model::graph::{FactMap, HostGraph};
use topology::model::workload::{has_log, is_job, labels};
use topology::{ContainerId, Moment, Timestamp, Timing};

use super::{LogReading, LogRequest};
use crate::detector::round::{INTERVAL, PAST_KEPT};

/// Maximum number of logs, and of the replicas of one workload among them.
const LOGS_MAX: usize = 256;
const REPLICAS_MAX: usize = 4;

/// The pause between two readings is this part of the time since the last line, so a silent log costs less. The longest pause is given
/// in bursts, and is three minutes.
const PAUSE_PER_SILENCE: u32 = 4;
const PAUSE_BURSTS_MAX: u32 = 18;

/// A log is unreadable after this many failed readings in a row. Fewer fail while a runtime restarts.
const FAILURES_MIN: u32 = 3;

/// The baselines of the logs of one host. They contain no log text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FollowedLogs {
    /// By the name of the workload, followed by that of the container in its pod.
    all: BTreeMap<String, Vec<Log>>,
    /// The containers to which the logs were last assigned.
    #[serde(skip)]
    assigned: FactMap<ContainerId, Container>,
}

/// The log of one replica, and of those that it has replaced.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Log {
    subject: SymptomEndpoint,
    container: ContainerId,
    /// Since when its container has not run.
    ended_at: Option<Timestamp>,
    memory: LogMemory,
    /// The uptime of the last request.
    #[serde(skip)]
    requested_at: Option<Duration>,
    /// The time in which it fills half of a reading, at the rate of the last one.
    #[serde(skip)]
    half_full_after: Option<Duration>,
    /// The number of readings that have failed in a row.
    #[serde(default)]
    failures: u32,
}

impl FollowedLogs {
    pub(super) fn restarted(&self) -> Self {
        let mut all = self.all.clone();
        all.values_mut().flatten().for_each(|log| log.requested_at = None);
        Self { all, assigned: FactMap::default() }
    }

    /// Adds the log that is most overdue to `requests`.
    pub(super) fn plan(&mut self, now: Moment, timing: &Timing, graph: &HostGraph, requests: &mut Vec<LogRequest>) {
        let is_new = !std::mem::replace(&mut self.assigned, graph.containers.clone()).is_shared_with(&graph.containers);
        if is_new {
            self.assign(now.at, graph);
        }
        let mut due = Vec::new();
        for log in self.all.values_mut().flatten().filter(|log| log.ended_at.is_none()) {
            if requests.iter().any(|request| request.container == log.container) {
                log.requested_at = Some(now.uptime);
            }
            due.push((log.urgency(now, timing), log));
        }
        let most_urgent = due.into_iter().max_by(|(one, _), (other, _)| one.total_cmp(other));
        if let Some((_, log)) = most_urgent.filter(|(urgency, _)| *urgency >= 1.0) {
            log.requested_at = Some(now.uptime);
            let since = log.memory.last_line().map_or_default(Timestamp::from).min(now.at);
            requests.push(LogRequest { since, ..LogRequest::newest_lines(log.container.clone()) });
        }
    }

    /// Returns the name of the workload and its memory, if the reading has worked and is of a followed log.
    pub(super) fn take(&mut self, now: Moment, reading: &LogReading) -> Option<(&str, &LogMemory)> {
        let log = self.all.values_mut().flatten().find(|log| log.container == reading.container)?;
        log.failures = if reading.has_failed { log.failures.saturating_add(1) } else { 0 };
        if reading.lines.is_empty() && !reading.has_start {
            return None;
        }
        let started_at = self.assigned.get(&log.container).and_then(|container| container.started_at);
        if let Some(started_at) = started_at.filter(|_| reading.lines.is_empty() && log.memory.is_blank()) {
            // An empty log shows that nothing has been usual since then.
            log.memory.follow(&[], true, started_at.min(now.at).exact());
        }
        // Lines can be missing before each part but the first.
        let mut parts = reading.lines.rchunks(LogRequest::PART_LINES_MAX as usize).rev();
        let mut part = parts.next().unwrap_or_default();
        let mut is_complete = reading.has_start;
        for next in parts {
            let (end, is_complete) = (part[part.len() - 1].time, std::mem::take(&mut is_complete));
            // A part that the memory knows would look as if the clock had been set back.
            if log.memory.last_line() < Some(end) {
                log.memory.follow(part, is_complete, end);
            }
            part = next;
        }
        log.memory.follow(part, is_complete, now.at.exact());
        log.half_full_after = part.first().map(|first| {
            let period = now.at.exact().duration_since(first.time).unsigned_abs();
            period / part.len() as u32 * (LogRequest::PART_LINES_MAX / 2)
        });
        Some((&log.subject.name, &log.memory))
    }

    /// The memory of a container, or else of another one of its workload.
    pub(super) fn memory_of(&self, workload: &str, container: &ContainerId) -> Option<&LogMemory> {
        let logs = self.all.values().flatten().filter(|log| log.subject.name == workload);
        Some(&logs.max_by_key(|log| log.container == *container)?.memory)
    }

    /// The new messages that go on, each as the name of its workload and its first time.
    pub(super) fn lasting_messages(&self) -> HashSet<(&str, jiff::Timestamp)> {
        let readable = self.lasting().filter(|(log, _)| !log.is_unreadable());
        readable.map(|(log, message)| (log.subject.name.as_str(), message.since)).collect()
    }

    /// The workloads in which an error has replaced a regular message, each with the time of the first such error. Only a reading
    /// can show that the work has returned.
    pub(super) fn ceased_work(&self) -> Vec<(SymptomEndpoint, Timestamp)> {
        let mut first = BTreeMap::new();
        for (log, error) in self.lasting().filter(|(_, message)| message.has_replaced_work) {
            let since = first.entry(&log.subject).or_insert(error.since);
            *since = error.since.min(*since);
        }
        first.into_iter().map(|(subject, since)| (subject.clone(), since.into())).collect()
    }

    /// The workloads with a log that cannot be read at present.
    pub(super) fn unreadable(&self) -> Vec<SymptomEndpoint> {
        self.running().filter(|log| log.is_unreadable()).map(|log| log.subject.clone()).collect()
    }

    pub(super) fn is_full(&self) -> bool {
        self.running().count() >= LOGS_MAX
    }

    fn running(&self) -> impl Iterator<Item = &Log> {
        self.all.values().flatten().filter(|log| log.ended_at.is_none())
    }

    fn lasting(&self) -> impl Iterator<Item = (&Log, NewMessage<'_>)> {
        let messages = self.running().flat_map(|log| log.memory.new_messages().map(move |message| (log, message)));
        messages.filter(|(_, message)| message.goes_on)
    }

    /// Gives each running service a log.
    fn assign(&mut self, now: Timestamp, graph: &HostGraph) {
        let runs = |container: &Container| container.state.has_processes() && has_log(container) && !is_job(container);
        for log in self.all.values_mut().flatten() {
            let has_ended = !graph.containers.get(&log.container).is_some_and(|container| runs(container));
            log.ended_at = has_ended.then(|| log.ended_at.unwrap_or(now));
        }
        for container in graph.containers.values().filter(|container| runs(container)) {
            self.add(graph, container);
        }
        self.all.retain(|_, logs| {
            let has_successor = logs.iter().any(|log| log.ended_at.is_none());
            logs.retain(|log| {
                log.ended_at.is_none_or(|at| !has_successor && at.seconds_until(now) < PAST_KEPT.as_secs())
            });
            !logs.is_empty()
        });
    }

    fn add(&mut self, graph: &HostGraph, container: &Container) {
        let subject = SymptomEndpoint::of_container(graph, container);
        let name_in_pod = container.labels.get(labels::POD_CONTAINER).map_or("", String::as_str);
        let key = format!("{}/{name_in_pod}", subject.name);
        let logs = self.all.entry(key.clone()).or_default();
        if logs.iter().any(|log| log.container == container.id) {
            return;
        }
        let memory = match logs.iter().position(|log| log.ended_at.is_some()) {
            Some(predecessor) => {
                let mut memory = logs.remove(predecessor).memory;
                memory.hand_over();
                memory
            }
            None if logs.len() >= REPLICAS_MAX => return,
            None => logs.first().map_or_default(|log| log.memory.for_other_replica()),
        };
        if self.make_room() {
            let container = container.id.clone();
            let log = Log {
                subject,
                container,
                ended_at: None,
                memory,
                requested_at: None,
                half_full_after: None,
                failures: 0,
            };
            self.all.entry(key).or_default().push(log);
        }
    }

    /// Returns whether one more log fits. At the limit, the one that has ended first is forgotten.
    fn make_room(&mut self) -> bool {
        if self.all.values().flatten().count() < LOGS_MAX {
            return true;
        }
        let oldest = self.all.values().flatten().filter_map(|log| log.ended_at).min();
        self.all.values_mut().for_each(|logs| logs.retain(|log| log.ended_at.is_none() || log.ended_at != oldest));
        oldest.is_some()
    }
}

impl Log {
    fn is_unreadable(&self) -> bool {
        self.failures >= FAILURES_MIN
    }

    /// The time since its last reading, divided by the pause that it should have. It is due at 1.
    fn urgency(&self, now: Moment, timing: &Timing) -> f64 {
        let Some(requested_at) = self.requested_at else { return f64::MAX };
        let waited = now.since(requested_at);
        let last_line = self.memory.last_line().map_or_default(Timestamp::from);
        let silence = Duration::from_secs(last_line.seconds_until(now.at)).saturating_sub(waited);
        let pause = if self.failures > 0 {
            timing.burst
        } else if self.memory.has_open_error() {
            // Only readings without a gap between them show that the usual work has ceased.
            self.half_full_after.unwrap_or(timing.burst).max(INTERVAL).min(timing.burst)
        } else {
            (silence / PAUSE_PER_SILENCE).clamp(2 * timing.burst, PAUSE_BURSTS_MAX * timing.burst)
        };
        waited.div_duration_f64(pause)
    }
}
