//! Watches the logs at both ends of anomalous traffic for errors that are new, and that go on.
//!
//! The log of a container vanishes when it is replaced, and many programs log errors all the time. So the detector reads the log of each
//! workload about once an hour, and remembers which errors are usual.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use logs::{ErrorBaseline, NewErrors, QuotedMessage};
use serde::{Deserialize, Serialize};
use topology::model::fact::{Container, Symptom, SymptomEndpoint, SymptomKind, WorkloadReport};
use topology::model::graph::HostGraph;
use topology::model::workload::{has_log, is_job, labels};
use topology::{ContainerId, Timestamp, Timing};

use super::quotes::{LogReading, LogRequest, REQUESTS_MAX, beginning};
use super::round::{PAST_KEPT, RECENT, Round, STABLE, has_run_for};
use crate::Moment;

/// The usual errors of a container are read once it is stable, and then at growing intervals up to this one.
const USUAL_READ_EVERY: Duration = Duration::from_hours(1);

/// An error that first occurs later than this after an anomaly was noticed has nothing to do with it.
const SEARCHED_FOR: Duration = Duration::from_secs(90);

/// Maximum number of watched logs, and of those with usual errors.
const WATCHES_MAX: usize = 64;
const BASELINES_MAX: usize = WorkloadReport::PER_HOST_MAX;

/// The usual errors of each workload. Each container of a pod has its own.
pub type LogBaselines = BTreeMap<String, Baseline>;

/// The usual errors of one workload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Baseline {
    /// The newest container, and when the detector has last asked for its log.
    container: ContainerId,
    read_at: Timestamp,
    errors: ErrorBaseline,
}

#[derive(Debug)]
struct Watch {
    subject: SymptomEndpoint,
    /// The time of the anomaly, by the clock of this host.
    since: Timestamp,
    read_at: Option<Duration>,
    began_at: Duration,
    errors: NewErrors,
}

#[derive(Debug, Default)]
pub(super) struct LogWatcher {
    pub(super) baselines: LogBaselines,
    /// By the container, and the time of the anomaly as its host reports it.
    watches: BTreeMap<(ContainerId, Timestamp), Watch>,
    planned_at: Duration,
}

impl LogWatcher {
    /// Adds the logs that it needs to `requests`.
    pub(super) fn plan(
        &mut self,
        now: Moment,
        timing: &Timing,
        graph: &HostGraph,
        ends: &BTreeSet<AnomalyEnd>,
        requests: &mut Vec<LogRequest>,
    ) {
        if now.uptime - self.planned_at >= timing.state_hold {
            self.planned_at = now.uptime;
            let newest = newest_containers(graph);
            self.watch_ends_of_anomalies(now, timing, ends, &newest);
            self.request_watched_logs(now, timing, requests);
            self.request_usual_errors(now.at, &newest, requests);
        }
    }

    /// The workloads that keep logging a new error, each with the time of its anomaly.
    pub(super) fn confirmed(&self) -> Vec<(SymptomEndpoint, Timestamp)> {
        let confirmed = self.watches.values().filter(|watch| watch.errors.repeated().is_some());
        confirmed.map(|watch| (watch.subject.clone(), watch.since)).collect()
    }

    /// The new error that a container keeps logging.
    pub(super) fn repeated(&self, container: &ContainerId) -> Option<&QuotedMessage> {
        self.watches.iter().filter(|((id, _), _)| id == container).find_map(|(_, watch)| watch.errors.repeated())
    }

    pub(super) fn is_full(&self) -> bool {
        self.watches.len() >= WATCHES_MAX || self.baselines.len() >= BASELINES_MAX
    }

    pub(super) fn take(&mut self, moment: Moment, LogReading { container, lines, .. }: &LogReading) {
        // A reading that has failed has no lines.
        if lines.is_empty() {
            return;
        }
        let now = moment.at.exact();
        let Some(baseline) = self.baselines.values_mut().find(|baseline| baseline.container == *container) else {
            return;
        };
        baseline.errors.learn(lines, now);
        for (_, watch) in self.watches.iter_mut().filter(|((id, _), _)| id == container) {
            watch.errors.follow(lines, now);
            if watch.is_searching(moment) {
                watch.errors.search(lines, beginning(watch.since).exact(), &baseline.errors, now);
            } else if watch.errors.repeated().is_some() {
                baseline.errors.forget(&watch.errors);
            }
        }
    }

    fn watch_ends_of_anomalies(
        &mut self,
        moment: Moment,
        timing: &Timing,
        ends: &BTreeSet<AnomalyEnd>,
        newest: &Newest<'_>,
    ) {
        let mut old = std::mem::take(&mut self.watches);

        // The errors of a start do not count.
        for (subject, container) in newest.values().filter(|(_, it)| has_run_for(it, moment.at, timing.signal_hold)) {
            for &(_, reported, since) in ends.iter().filter(|(name, ..)| *name == subject.name) {
                let key = (container.id.clone(), reported);
                if self.watches.len() < WATCHES_MAX && !self.watches.contains_key(&key) {
                    let new = || Watch {
                        subject: subject.clone(),
                        since,
                        read_at: None,
                        began_at: moment.uptime,
                        errors: NewErrors::default(),
                    };
                    let watch = old.remove(&key).unwrap_or_else(new);
                    self.watches.insert(key, watch);
                }
            }
        }
    }

    fn request_watched_logs(&mut self, moment: Moment, timing: &Timing, requests: &mut Vec<LogRequest>) {
        let now = moment.uptime;
        for ((container, _), watch) in &mut self.watches {
            let is_searching = watch.is_searching(moment);
            let pause = if is_searching { timing.burst } else { STABLE };
            let is_due = watch.read_at.is_none_or(|at| now - at >= pause);
            if is_due && (is_searching || !watch.errors.is_empty()) && has_room(requests, container, REQUESTS_MAX) {
                watch.read_at = Some(now);
                let beginning = is_searching.then(|| beginning(watch.since));
                requests.push(LogRequest { beginning, ..LogRequest::newest_lines(container.clone()) });
            }
        }
    }

    fn request_usual_errors(&mut self, now: Timestamp, newest: &Newest<'_>, requests: &mut Vec<LogRequest>) {
        let kept = if self.is_full() { RECENT } else { PAST_KEPT };
        self.baselines.retain(|name, old| newest.contains_key(name) || old.read_at.seconds_until(now) < kept.as_secs());
        for (name, (_, container)) in newest {
            if self.baselines.len() >= BASELINES_MAX && !self.baselines.contains_key(name) {
                continue;
            }
            let started_at = container.started_at.unwrap_or_default();
            let new =
                || Baseline { container: container.id.clone(), read_at: started_at, errors: ErrorBaseline::default() };
            let baseline = self.baselines.entry(name.clone()).or_insert_with(new);
            baseline.container.clone_from(&container.id);
            let pause = started_at.seconds_until(baseline.read_at).clamp(STABLE.as_secs(), USUAL_READ_EVERY.as_secs());
            let is_due = baseline.read_at.max(started_at).seconds_until(now) >= pause;
            if is_due && has_room(requests, &container.id, REQUESTS_MAX / 2) {
                baseline.read_at = now;
                requests.push(LogRequest::newest_lines(container.id.clone()));
            }
        }
    }
}

impl Watch {
    fn is_searching(&self, now: Moment) -> bool {
        now.uptime - self.began_at < SEARCHED_FOR && self.errors.repeated().is_none()
    }
}

pub(super) fn has_room(requests: &[LogRequest], container: &ContainerId, limit: usize) -> bool {
    requests.len() < limit && requests.iter().all(|request| request.container != *container)
}

/// The newest running container for each key of the [`LogBaselines`].
type Newest<'a> = BTreeMap<String, (SymptomEndpoint, &'a Container)>;

fn newest_containers(graph: &HostGraph) -> Newest<'_> {
    let mut services: Vec<&Container> = graph.containers.values().map(AsRef::as_ref).collect();
    services.retain(|container| container.state.is_running() && has_log(container) && !is_job(container));
    services.sort_by_key(|container| container.created_at);
    let entries = services.into_iter().map(|container| {
        let subject = SymptomEndpoint::of_container(graph, container);
        let name_in_pod = container.labels.get(labels::POD_CONTAINER).map_or("", String::as_str);
        (format!("{}/{name_in_pod}", subject.name), (subject, container))
    });
    entries.collect()
}

/// The name of a workload of this host at an end of anomalous traffic, with the time of the anomaly as reported, and by our clock.
pub(super) type AnomalyEnd = (String, Timestamp, Timestamp);

pub(super) fn ends_of_anomalies(round: Round<'_>) -> BTreeSet<AnomalyEnd> {
    let mut ends = BTreeSet::new();
    for (_, host) in round.cluster.hosts().filter(|(_, host)| host.life.is_live()) {
        for symptom in host.graph.symptoms.values().take(Symptom::PER_HOST_MAX) {
            let SymptomKind::TrafficAnomaly { server, .. } = &symptom.kind else { continue };
            let own =
                [&symptom.subject, server].into_iter().filter(|end| end.host.as_ref() == Some(&round.host.graph.peer));
            ends.extend(own.map(|end| (end.name.clone(), symptom.since, host.clock.ours(symptom.since))));
        }
    }
    ends
}
