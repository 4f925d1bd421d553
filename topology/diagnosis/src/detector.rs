//! The detector watches the signals of one host, also while nobody looks. It publishes a symptom while a signal stays bad, and a report about
//! each workload.
//!
//! ```text
//! failed connections and look-ups ──▶ failing edges ─┐
//! requests ─────────────────────────▶ requests ──────┼──▶ symptoms
//! own edges, new errors in logs ────▶ anomalies ─────┤
//! regular messages in logs ─────────▶ ceased work ───┤
//! rules of the operator ────────────▶ alerts ────────┤
//! usage of limits, containers ──────▶ conditions ────┘
//! own edges, requests ──────────────▶ dependencies ──┬──▶ reports
//! containers, files, load ──────────▶ changes ───────┤
//! runs, servers, statuses, usage ───▶ shifts ────────┤
//! unusual messages in logs ─────────▶ notes ─────────┘
//! ```
//!
//! The module `evidence` decides when bad observations are more than chance. If they cease because the clients have given up, `unresolved`
//! keeps the symptoms of an outage until there is evidence of its end.

mod alerts;
mod anomalies;
mod certificates;
mod changes;
mod closed_ports;
mod conditions;
mod crashes;
mod dependencies;
mod evidence;
mod exchanges;
mod failing_edges;
mod log_detector;
mod past_use;
mod requests;
mod round;
mod runtimes;
mod services;
mod shifts;
mod transport;
mod unresolved;

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hasher};
use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::changes::START_DURATION;
use topology::cluster::HostEntry;
use topology::model::fact::{Fact, Symptom, SymptomKind, WorkloadReport};
use topology::model::signal::Signal;
use topology::search::AlertRule;
use topology::{Cluster, HostId, Timestamp, Timing};

use crate::{Moment, Silences};
use alerts::Alerts;
use anomalies::Anomalies;
use changes::Changes;
use conditions::Conditions;
use dependencies::Dependencies;
use failing_edges::FailingEdges;
use log_detector::InquirySearch;
pub use log_detector::{FollowedLogs, LogDetector, LogFindings, LogInterest, LogReading, LogRequest, Quote};
pub use past_use::Destinations;
use past_use::PastUse;
use requests::{RequestBaselines, Requests};
use round::{BadSignal, Reports, Round, Serials, Stage};
use services::{Excuses, Services};
use shifts::{Habits, Shifts};
use unresolved::Unresolved;

/// This number of symptoms of each subject is published before further ones.
const PER_SUBJECT: usize = 4;

/// A symptom says when it was last bad once that is this long ago. A shorter time would change the facts of each quiet service all the time.
const QUIET_AFTER: Duration = Duration::from_mins(2);

/// Symptoms may have ended while the peer did not run. After a longer pause than this, the detector checks them against the facts first.
const SHORT_PAUSE_MAX: Duration = Duration::from_secs(45);

/// The baselines of a host: its usual requests, traffic and known faults. A peer saves them for its next start.
#[derive(Debug, Serialize, Deserialize)]
pub struct Baselines {
    requests: RequestBaselines,
    traffic: Anomalies,
    excuses: Excuses,
    #[serde(default)]
    habits: Habits,
}

/// Turns the signals of one host into its symptoms and its reports about workloads.
#[derive(Debug)]
pub struct Detector {
    own: HostId,
    timing: Timing,
    past: PastUse,
    failing: FailingEdges,
    conditions: Conditions,
    requests: Requests,
    dependencies: Dependencies,
    changes: Changes,
    services: Services,
    anomalies: Anomalies,
    shifts: Shifts,
    inquiries: InquirySearch,
    alerts: Alerts,
    serials: Serials,
    symptoms: Vec<Symptom>,
    reports: Vec<WorkloadReport>,
    /// The symptoms from before a restart that the detector has not found again. They last until all sources have started.
    restored: Vec<Symptom>,
    /// The same after a long pause, in which they can have ended. They are not published, but a symptom that is found again continues them.
    unconfirmed: Vec<Symptom>,
    unresolved: Unresolved,
    is_overloaded: bool,
}

impl Detector {
    /// Time between two rounds.
    pub const INTERVAL: Duration = round::INTERVAL;

    /// A detector of the host `own` that knows no past.
    #[must_use]
    pub fn new(own: HostId, timing: Timing) -> Self {
        Self {
            own,
            timing,
            past: PastUse::default(),
            failing: FailingEdges::default(),
            conditions: Conditions::default(),
            requests: Requests::default(),
            dependencies: Dependencies::default(),
            changes: Changes::default(),
            services: Services::default(),
            anomalies: Anomalies::default(),
            shifts: Shifts::default(),
            inquiries: InquirySearch::default(),
            alerts: Alerts::default(),
            serials: Serials::default(),
            symptoms: Vec::new(),
            reports: Vec::new(),
            restored: Vec::new(),
            unconfirmed: Vec::new(),
            unresolved: Unresolved::default(),
            is_overloaded: false,
        }
    }

    /// Replaces the alert rules. Call this before [`Self::restore`] too.
    pub fn set_alerts(&mut self, rules: Vec<AlertRule>) {
        self.alerts.set_rules(rules);
    }

    /// Continues from what the detector before a restart knew. Call this before the first round, at the uptime 0. `pause` lasts from the
    /// time at which the symptoms were saved until now. After a long one, a symptom returns only if the facts do not show its end.
    pub fn restore(
        &mut self,
        destinations: Destinations,
        reports: Vec<WorkloadReport>,
        mut symptoms: Vec<Symptom>,
        pause: Range<Timestamp>,
    ) {
        self.past.restore(destinations);
        self.dependencies.restore(&reports);
        self.shifts.restore(&reports);
        self.changes.restore(reports);
        self.conditions.restore(&symptoms);
        let is_long_pause = pause.start.0.abs_diff(pause.end.0) / 1000 > SHORT_PAUSE_MAX.as_secs();
        for symptom in &mut symptoms {
            symptom.serial = self.serials.next();
            // The rule of an alert decides anew.
            if is_long_pause && !matches!(symptom.kind, SymptomKind::Alert { .. }) {
                symptom.quiet_since.get_or_insert(pause.start);
            }
        }
        self.unresolved.restore(symptoms.iter().cloned());
        (self.unconfirmed, self.restored) = symptoms.into_iter().partition(|symptom| symptom.quiet_since.is_some());
        self.alerts.restore(&mut self.restored);
        self.symptoms.clone_from(&self.restored);
    }

    /// Takes the silences of the mesh. A quiet symptom ends once a person has dismissed its problem.
    pub fn set_silences(&mut self, silences: Silences) {
        self.unresolved.silences = silences;
    }

    /// Continues with the [baselines](Self::saved_baselines) from before a restart.
    pub fn restore_baselines(&mut self, usual: Baselines) {
        self.requests.restore(usual.requests);
        self.anomalies = usual.traffic;
        self.services.restore(usual.excuses);
        self.shifts.habits = usual.habits;
    }

    /// Returns the baselines of this host, so that the peer can save them.
    #[must_use]
    pub fn saved_baselines(&self) -> Baselines {
        Baselines {
            requests: self.requests.usual(),
            traffic: self.anomalies.saved(),
            excuses: self.services.excuses.clone(),
            habits: self.shifts.habits.clone(),
        }
    }

    /// A detector that knows what this one would have saved before a restart with this `pause`, for replays.
    #[must_use]
    pub fn restarted(&mut self, pause: Range<Timestamp>) -> Self {
        let mut new = Self::new(self.own.clone(), self.timing);
        new.set_alerts(self.alerts.rules());
        let destinations = self.take_unsaved_destinations().unwrap_or_default();
        new.restore(destinations, self.reports.clone(), self.symptoms.clone(), pause);
        new.restore_baselines(self.saved_baselines());
        new
    }

    /// Takes the signals since the last round. Call this every [`Self::INTERVAL`], then publish [`Self::facts`], and give the result to
    /// the [`LogDetector`].
    pub fn round(&mut self, now: Moment, cluster: &Cluster, signals: &[Signal], logs: &LogFindings) -> LogInterest {
        let Some(host) = cluster.host(&self.own) else { return LogInterest::default() };
        let timing = self.timing;
        let round = Round { now, cluster, host, version: version_of(host), timing: &timing };
        let exchanges = exchanges::of_round(round, signals);
        self.past.follow(round, &mut self.changes);
        self.changes.follow(round, signals);
        self.dependencies.follow(round, &exchanges);
        self.shifts.follow(round, &exchanges, &self.dependencies);
        self.services.follow(round, &exchanges, &self.symptoms);

        let mut observations = self.anomalies.round(round, signals, &exchanges, &self.dependencies);
        observations.extend(logs.observations(now));
        observations.retain(|of_log| !self.inquiries.has_outage_near(of_log.since.at));
        observations.into_iter().for_each(|observation| self.conditions.note(observation, round));
        let mut verdicts = self.conditions.round(round, signals, &self.past, &mut self.serials);
        for verdict in &mut verdicts {
            self.services.evaluate(round, verdict, &self.past);
        }
        verdicts.extend(self.failing.round(round, signals, &exchanges, &self.past, &mut self.serials));
        verdicts.extend(self.requests.round(round, &exchanges, &mut self.serials));
        self.requests.note_load(round, &mut self.changes);
        verdicts.extend(self.alerts.round(round, &mut self.serials));
        let (lasting, pending): (Vec<_>, Vec<_>) =
            verdicts.into_iter().partition(|verdict| verdict.stage != Stage::Pending);

        let mut symptoms: Vec<Symptom> =
            lasting.into_iter().filter_map(|verdict| self.symptom(verdict, round)).collect();
        if now.uptime >= START_DURATION {
            self.restored.clear();
            self.unconfirmed.clear();
        }
        symptoms.extend(self.restored.iter().cloned());
        let unresolved = self.unresolved.round(round, &symptoms, &exchanges, &self.past);
        symptoms.extend(unresolved);
        sort_by_importance(&mut symptoms);
        self.reports = self.new_reports(round, pending, logs);
        self.is_overloaded = symptoms.len() > Symptom::PER_HOST_MAX
            || self.reports.len() > WorkloadReport::PER_HOST_MAX
            || self.failing.is_full()
            || self.requests.is_full()
            || self.services.is_full()
            || self.anomalies.is_full()
            || logs.is_full
            || self.dependencies.is_full();
        symptoms.truncate(Symptom::PER_HOST_MAX);
        self.reports.truncate(WorkloadReport::PER_HOST_MAX);
        self.symptoms = symptoms;
        LogInterest { inquiries: self.inquiries.round(round) }
    }

    /// The current symptoms.
    #[must_use]
    pub fn symptoms(&self) -> &[Symptom] {
        &self.symptoms
    }

    /// The current reports about workloads.
    #[must_use]
    pub fn reports(&self) -> &[WorkloadReport] {
        &self.reports
    }

    /// The symptoms and the reports.
    pub fn facts(&self) -> impl Iterator<Item = Fact> {
        let symptoms = self.symptoms.iter().cloned().map(Fact::Symptom);
        symptoms.chain(self.reports.iter().cloned().map(Fact::Workload))
    }

    /// The ports of this host that were in use and have closed. The next round needs a [`Signal::Refused`] for each client that they
    /// refuse.
    #[must_use]
    pub fn closed_ports(&self) -> BTreeSet<u16> {
        self.conditions.closed_ports.closed()
    }

    /// The destinations that have worked, if they have changed since the last call.
    pub fn take_unsaved_destinations(&mut self) -> Option<Destinations> {
        self.past.take_unsaved()
    }

    /// Whether a limit was reached in the last round, so that problems can be missing.
    #[must_use]
    pub fn is_overloaded(&self) -> bool {
        self.is_overloaded
    }

    /// A symptom keeps its beginning, and the use and the servers that it has found once.
    fn symptom(
        &mut self,
        BadSignal { subject, mut kind, since, last_bad, stage, is_outage }: BadSignal,
        round: Round<'_>,
    ) -> Option<Symptom> {
        let now = round.now;
        let Stage::Symptom { serial, is_early } = stage else { return None };
        let is_earlier_form = |old: &Symptom| old.subject.name == subject.name && is_same(&old.kind, &kind);
        let take_from = |saved: &mut Vec<Symptom>| saved.iter().position(is_earlier_form).map(|it| saved.remove(it));
        let restored = take_from(&mut self.restored).or_else(|| take_from(&mut self.unconfirmed));
        let restored = self.unresolved.take(is_earlier_form).or(restored);
        let old = restored.as_ref().or_else(|| self.symptoms.iter().find(|old| old.serial == serial));
        // A replica that fails like the one that it has replaced has not begun the outage.
        let is_of_predecessor = |old: &&Symptom| {
            is_earlier_form(old) && old.subject.container != subject.container && !round.runs(&old.subject)
        };
        let is_degraded_from_start = matches!(&kind, SymptomKind::Degraded(requests) if requests.is_from_start);
        let old = old.or_else(|| self.symptoms.iter().find(is_of_predecessor).filter(|_| is_degraded_from_start));
        let began = old.map_or(since.at, |old| old.since);
        if let Some(old) = old.filter(|_| began != since.at) {
            keep_beginning(&old.kind, &mut kind);
        }
        let servers = match old {
            Some(old) => old.servers.clone(),
            None if matches!(kind, SymptomKind::CrashLoop(_)) => {
                self.past.containers_used_by(&subject.name, since.uptime)
            }
            None => Vec::new(),
        };
        // A server that serves again is no outage, even if it still reports its fault. After a restart, the holds begin again.
        let can_recover = matches!(kind, SymptomKind::Unhealthy | SymptomKind::Frozen)
            && now.uptime > self.timing.health_hold + START_DURATION;
        let silence = now.since(last_bad.at);
        let bad_at = Timestamp(now.at.0.saturating_sub(silence.as_millis() as u64));
        let symptom = Symptom {
            quiet_since: (silence >= QUIET_AFTER).then(|| old.and_then(|old| old.quiet_since).unwrap_or(bad_at)),
            is_early: is_early && old.is_none_or(|old| old.is_early),
            is_in_use: old.is_some_and(|old| old.is_in_use) || self.past.was_in_use(&subject.name, since.uptime),
            is_outage: is_outage || old.is_some_and(|old| old.is_outage && !can_recover),
            servers,
            ..Symptom::new(serial, subject, kind, began)
        };
        self.unresolved.note(&symptom, (!last_bad.has_improved).then_some(bad_at));
        Some(symptom)
    }

    fn new_reports(&self, round: Round<'_>, pending: Vec<BadSignal>, logs: &LogFindings) -> Vec<WorkloadReport> {
        let mut reports = Reports::default();
        self.dependencies.add_to(&mut reports);
        self.changes.add_to(&mut reports);
        self.shifts.add_to(&mut reports);
        self.conditions.certificates.add_to(&mut reports);
        logs.add_to(&mut reports, round);
        for BadSignal { subject, kind, since, .. } in pending {
            let report = reports.of(&subject);
            if report.pending.len() < WorkloadReport::PENDING_MAX {
                report.pending.push(Symptom::new(0, subject, kind, since.at));
            }
        }
        reports.0.into_values().collect()
    }
}

/// Keeps what only the beginning of a symptom has shown: what a client has lost, or whether a server had worked before.
fn keep_beginning(old: &SymptomKind, new: &mut SymptomKind) {
    match (old, new) {
        (SymptomKind::Failing(old), SymptomKind::Failing(new)) => new.clone_from(old),
        (SymptomKind::Degraded(old), SymptomKind::Degraded(new)) => new.is_from_start = old.is_from_start,
        _ => {}
    }
}

/// The version of the entry itself ignores whether a flow is open. On a quiet host, nothing else may change for a long time.
fn version_of(host: &HostEntry) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write_u64(host.version);
    host.graph.flows.values().filter(|flow| flow.open).for_each(|flow| hasher.write_u32(flow.serial));
    hasher.finish()
}

/// Puts alerts and the symptoms that cannot be critical last. One workload with many symptoms does not hide the others.
fn sort_by_importance(symptoms: &mut [Symptom]) {
    symptoms.sort_by_key(|symptom| match &symptom.kind {
        SymptomKind::Failing(edge) => (!edge.has_worked && edge.lost.is_empty(), symptom.serial),
        SymptomKind::Alert { .. } => (true, symptom.serial),
        _ => (!symptom.is_in_use && !symptom.is_outage, symptom.serial),
    });
    let mut counts = HashMap::<String, usize>::new();
    symptoms.sort_by_cached_key(|symptom| {
        let count = counts.entry(symptom.subject.name.clone()).or_default();
        *count += 1;
        (*count - 1) / PER_SUBJECT
    });
}

/// Whether two symptoms of a subject describe the same signal. Of most kinds, a subject has only one.
fn is_same(one: &SymptomKind, other: &SymptomKind) -> bool {
    match (one, other) {
        (SymptomKind::Failing(one), SymptomKind::Failing(other)) => one.destination == other.destination,
        (SymptomKind::Degraded(one), SymptomKind::Degraded(other)) => {
            (&one.client, &one.server, one.port) == (&other.client, &other.server, other.port)
        }
        (
            SymptomKind::Exhausted { .. }
            | SymptomKind::Alert { .. }
            | SymptomKind::Filling { .. }
            | SymptomKind::Stalled { .. }
            | SymptomKind::TrafficAnomaly { .. },
            _,
        ) => one == other,
        _ => discriminant(one) == discriminant(other),
    }
}
