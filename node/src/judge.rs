//! The judge watches the signals of this host, also while nobody looks. It publishes a symptom while a signal stays bad.
//!
//! ```text
//! own edges ──▶ past use ──┬──▶ failing edges ─┐
//! signals of the probes ───┼──▶ requests ──────┼──▶ symptoms ──▶ hub
//! facts of the containers ─┴──▶ conditions ────┘
//! ```
//!
//! Only this file reads a clock. A signal must be bad for [`Timing::signal_hold`] before it can be critical, so a redeployment causes no alarm.

mod conditions;
mod failing_edges;
mod files;
mod past_use;
mod recording_file;
mod requests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use gossip::identity::state_dir::StateDir;
use history::relations::{Change, ChangeKind, Relations};
use probe::schedule::read_clocks;
use probe::signals::SignalQueue;
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use topology::Timing;
use topology::model::fact::{Fact, SourceState, SourceStatus, Symptom, SymptomEndpoint, SymptomKind};
use topology::model::signal::Signal;
use topology::{Cluster, FactKey, HostId, Timestamp};

use conditions::Conditions;
use failing_edges::FailingEdges;
use files::JudgeFiles;
use past_use::PastUse;
use recording_file::RecordingFile;
use requests::Requests;

/// Time between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// A use or a change of a workload matters for a symptom that begins within this time.
const RECENT: Duration = Duration::from_secs(15 * 60);

/// A symptom from before a restart lasts for this time, unless the judge finds it again.
const RESTORED_KEPT: Duration = Duration::from_secs(60);

/// For this time after a limit was reached, the status says so.
const LOSS_REPORTED: Duration = Duration::from_secs(60);

/// This number of symptoms of each subject is published before further ones.
const PER_SUBJECT: usize = 4;

/// Maximum number of workloads whose last change is remembered.
const CHANGES_MAX: usize = 4096;

/// Connects the judge with the peer.
pub(crate) struct JudgeTask {
    pub(crate) own: HostId,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) signals: SignalQueue,
    pub(crate) timing: Timing,
    pub(crate) faults: watch::Receiver<HostFaults>,
    /// Without this table, symptoms name no changes, and the judge writes no files either.
    pub(crate) relations: Option<Arc<Relations>>,
    pub(crate) state_dir: StateDir,
    pub(crate) updates: UpdateSender,
    /// Gets the inputs of each round.
    pub(crate) recording: Option<Arc<File>>,
}

impl JudgeTask {
    /// Runs until the hub has ended.
    pub(crate) async fn run(self) {
        let mut recorder = self.recording.map(|file| RecordingFile::new(self.own.clone(), file));
        let (start, mut judge, mut position) = (Instant::now(), Judge::new(self.own, self.timing), None);
        let (mut published, mut status) = (BTreeMap::new(), None);
        let mut files =
            self.relations.is_some().then(|| JudgeFiles::restore(self.state_dir, &mut judge, read_clocks().at));
        loop {
            let now = Moment { uptime: start.elapsed(), at: read_clocks().at };
            if let Some(relations) = self.relations.clone() {
                // A query can hold the table for a while.
                let recent =
                    tokio::task::spawn_blocking(move || relations.changes_after(position)).await.unwrap_or_default();
                position = Some(recent.position);
                recent.changes.iter().for_each(|change| judge.note_change(change, now.uptime));
            }
            let cluster = self.cluster.borrow().clone();
            let (mut signals, dropped) = self.signals.take();
            signals.extend(self.faults.borrow().signals());
            if let Some(recorder) = &mut recorder {
                recorder.record(now.at, &cluster, &signals).await;
            }
            judge.lost_at = (dropped > 0).then_some(now.uptime).or(judge.lost_at);
            let symptoms = judge.round(now, &cluster, signals);
            files.iter_mut().for_each(|files| files.save(&mut judge, &symptoms, now));
            let facts: BTreeMap<FactKey, Fact> =
                symptoms.into_iter().map(Fact::Symptom).map(|fact| (fact.key(), fact)).collect();
            let mut updates = Vec::new();
            if facts != published {
                published = facts.clone();
                updates.push(ProbeUpdate::Facts(SourceId::Symptoms, facts));
            }
            if status.replace(judge.status(now.uptime)) != status {
                updates.push(ProbeUpdate::Status(SourceId::Symptoms, judge.status(now.uptime)));
            }
            for update in updates {
                if self.updates.send(update).await.is_err() {
                    return;
                }
            }
            sleep(INTERVAL).await;
        }
    }
}

/// The faults of this host that its links to other peers have revealed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HostFaults {
    pub(crate) has_wrong_clock: bool,
    pub(crate) loses_large_packets: bool,
}

impl HostFaults {
    fn signals(self) -> impl Iterator<Item = Signal> {
        let clock = self.has_wrong_clock.then_some(Signal::WrongClock);
        clock.into_iter().chain(self.loses_large_packets.then_some(Signal::LargePacketsLost))
    }
}

/// One time by two clocks.
#[derive(Clone, Copy, Debug)]
struct Moment {
    /// Since the start of the judge. All decisions use this clock, because it never jumps.
    uptime: Duration,
    at: Timestamp,
}

/// A signal that has been bad for long enough.
#[derive(Debug)]
struct Verdict {
    subject: SymptomEndpoint,
    kind: SymptomKind,
    since: Moment,
    /// Identifies it while it lasts.
    serial: u32,
}

/// Gives serial numbers.
#[derive(Debug, Default)]
struct Serials(u32);

impl Serials {
    fn next(&mut self) -> u32 {
        self.0 = self.0.wrapping_add(1);
        self.0
    }
}

struct Judge {
    own: HostId,
    timing: Timing,
    past: PastUse,
    failing: FailingEdges,
    conditions: Conditions,
    requests: Requests,
    serials: Serials,
    /// The last change of each workload, with its time.
    changes: HashMap<String, (Duration, String)>,
    /// The symptoms of the last round, by their serial numbers.
    symptoms: BTreeMap<u32, Symptom>,
    /// The symptoms from before a restart that the judge has not found again.
    restored: Vec<Symptom>,
    /// When a signal or a symptom was last left out.
    lost_at: Option<Duration>,
}

impl Judge {
    fn new(own: HostId, timing: Timing) -> Self {
        Self {
            own,
            timing,
            past: PastUse::default(),
            failing: FailingEdges::new(timing),
            conditions: Conditions::new(timing),
            requests: Requests::new(timing),
            serials: Serials::default(),
            changes: HashMap::new(),
            symptoms: BTreeMap::new(),
            restored: Vec::new(),
            lost_at: None,
        }
    }

    fn restore(&mut self, symptoms: Vec<Symptom>) {
        self.restored = symptoms.into_iter().map(|it| Symptom { serial: self.serials.next(), ..it }).collect();
    }

    fn note_change(&mut self, Change { kind, subject, detail, .. }: &Change, now: Duration) {
        let verb = match kind {
            ChangeKind::ContainerReplaced => "replaced",
            ChangeKind::ContainerUpdated => "updated",
            _ => return,
        };
        self.changes.retain(|_, (at, _)| now.saturating_sub(*at) <= RECENT);
        if self.changes.len() < CHANGES_MAX {
            let name =
                if subject.project.is_empty() { format!("{}/{subject}", subject.host) } else { subject.to_string() };
            self.changes.insert(name, (now, format!("{verb}: {detail}")));
        }
    }

    /// Takes the signals since the last round. Returns all symptoms.
    fn round(&mut self, now: Moment, cluster: &Cluster, signals: Vec<Signal>) -> Vec<Symptom> {
        let Some(host) = cluster.host(&self.own) else { return self.restored.clone() };
        self.past.follow(cluster, host, now.uptime);
        let (attempts, others): (Vec<_>, Vec<_>) =
            signals.into_iter().partition(|it| matches!(it, Signal::Attempts { .. }));
        let (requests, others): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|it| matches!(it, Signal::Requests { .. } | Signal::RequestsPaused));
        let mut verdicts = self.conditions.round(now, &host.graph, others, &mut self.serials);
        verdicts.extend(self.failing.round(now, (cluster, &host.graph), attempts, &self.past, &mut self.serials));
        verdicts.extend(self.requests.round(now, (cluster, host), requests, &mut self.serials));

        let mut symptoms: Vec<Symptom> = verdicts.into_iter().map(|verdict| self.symptom(verdict)).collect();
        self.restored.retain(|_| now.uptime < RESTORED_KEPT);
        symptoms.extend(self.restored.iter().cloned());
        // If there are too many, those that cannot be critical are left out first.
        symptoms.sort_by_key(|symptom| match &symptom.kind {
            SymptomKind::Failing(edge) => (!edge.has_worked && edge.lost.is_empty(), symptom.serial),
            _ => (!symptom.is_in_use, symptom.serial),
        });
        // One workload with many symptoms must not hide the others.
        let mut counts = HashMap::new();
        symptoms.sort_by_cached_key(|it| {
            *counts.entry(it.subject.name.clone()).and_modify(|n| *n += 1).or_insert(0) / PER_SUBJECT
        });
        let has_loss = symptoms.len() > Symptom::PER_HOST_MAX || self.failing.is_full() || self.requests.is_full();
        self.lost_at = has_loss.then_some(now.uptime).or(self.lost_at);
        symptoms.truncate(Symptom::PER_HOST_MAX);
        self.symptoms = symptoms.iter().map(|symptom| (symptom.serial, symptom.clone())).collect();
        symptoms
    }

    /// A symptom keeps its beginning, and the use and the change that it has found once.
    fn symptom(&mut self, Verdict { subject, mut kind, since, serial }: Verdict) -> Symptom {
        let restored = self.restored.iter().position(|it| it.subject.name == subject.name && is_same(&it.kind, &kind));
        let restored = restored.map(|position| self.restored.remove(position));
        let old = self.symptoms.get(&serial).or(restored.as_ref());
        let old_edge = if let Some(Symptom { kind: SymptomKind::Failing(edge), .. }) = old { Some(edge) } else { None };
        // After a restart, only the old symptom knows what the client has lost.
        if let Some(edge) = old_edge.filter(|_| old.is_some_and(|old| old.since != since.at)) {
            kind = SymptomKind::Failing(edge.clone());
        }
        let is_recent = |at: Duration| since.uptime.saturating_sub(at) <= RECENT;
        let change = |party: &SymptomEndpoint, old: Option<&String>| {
            let new = self
                .changes
                .get(&party.name)
                .filter(|(at, _)| is_recent(*at) && *at <= since.uptime + self.timing.signal_hold);
            new.map(|(_, text)| text).or(old).cloned().unwrap_or_default()
        };
        if let SymptomKind::Failing(edge) = &mut kind {
            edge.server_change = change(&edge.server, old_edge.map(|old| &old.server_change));
        }
        let servers = match old {
            Some(old) => old.servers.clone(),
            None if matches!(kind, SymptomKind::CrashLoop(_)) => {
                self.past.containers_used_by(&subject.name, since.uptime)
            }
            None => Vec::new(),
        };
        Symptom {
            is_in_use: old.is_some_and(|old| old.is_in_use) || self.past.last_served(&subject).is_some_and(is_recent),
            change: change(&subject, old.map(|old| &old.change)),
            servers,
            serial,
            subject,
            kind,
            since: old.map_or(since.at, |old| old.since),
        }
    }

    fn status(&self, now: Duration) -> SourceStatus {
        let (state, reason) = match self.lost_at.filter(|at| now.saturating_sub(*at) <= LOSS_REPORTED) {
            Some(_) => (SourceState::Degraded, "too many failures at once: some problems of this host may be missing"),
            None => (SourceState::Ok, ""),
        };
        SourceStatus { state, mode: "signals".to_owned(), reason: reason.to_owned() }
    }
}

/// Whether two symptoms of a subject describe the same signal.
fn is_same(one: &SymptomKind, other: &SymptomKind) -> bool {
    match (one, other) {
        (SymptomKind::Failing(one), SymptomKind::Failing(other)) => one.destination == other.destination,
        (SymptomKind::Degraded(one), SymptomKind::Degraded(other)) => {
            (&one.client, &one.server, one.port) == (&other.client, &other.server, other.port)
        }
        (SymptomKind::Exhausted { .. }, _) => one == other,
        _ => discriminant(one) == discriminant(other),
    }
}
