//! Connects the [`Detector`] of this host with the privileged process, the hub and the disk.

mod files;
mod recording_file;

use std::collections::BTreeMap;
use std::fs::File;
use std::time::Duration;

use diagnosis::{Detector, Moment};
use probe::schedule::{Watchdog, read_clocks};
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use topology::cluster::HostEntry;
use topology::model::fact::{Direction, Fact, SourceState, SourceStatus};
use topology::model::signal::Signal;
use topology::search::AlertRule;
use topology::{Cluster, FactKey, HostId, Timing};
use tracing::warn;
use ui::SharedSettings;

use crate::shared::channel::{Observations, ToPrivileged, Wanted};
use crate::shared::state_files::StateFiles;
use files::DetectorFiles;
use recording_file::RecordingFile;

/// For this time after a limit was reached, the status says so.
const LOSS_REPORTED: Duration = Duration::from_secs(60);

/// The task that runs the detector.
pub(crate) struct DetectorTask {
    pub(crate) own: HostId,
    pub(crate) cluster: watch::Receiver<Cluster>,
    /// Each one starts a round. The privileged process sends the next one only after the response.
    pub(crate) observations: mpsc::Receiver<Observations>,
    pub(crate) privileged: mpsc::Sender<ToPrivileged>,
    pub(crate) timing: Timing,
    /// Those of `--alert`.
    pub(crate) alerts: Vec<AlertRule>,
    pub(crate) faults: watch::Receiver<HostFaults>,
    /// Where the detector keeps what must outlast a restart. `None` if this peer stores nothing about its host.
    pub(crate) files: Option<StateFiles>,
    /// They have the dismissed problems, and further alerts.
    pub(crate) settings: SharedSettings,
    pub(crate) updates: UpdateSender,
    /// Gets the inputs of each round.
    pub(crate) recording: Option<File>,
}

/// The faults of this host that its links to other peers have revealed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HostFaults {
    pub(crate) has_wrong_clock: bool,
    pub(crate) loses_large_packets: bool,
}

impl DetectorTask {
    /// Runs until the hub has ended.
    pub(crate) async fn run(mut self) {
        let start = Instant::now();
        let mut detector = Detector::new(self.own.clone(), self.timing);
        let rules = || [&self.alerts[..], &self.settings.watched().alerts_on(&self.own)].concat();
        let mut settings = self.settings.changes();
        detector.set_alerts(rules());
        let mut has_checked_flags = false;
        let mut files =
            self.files.map(|files| DetectorFiles::restore(files, self.timing, &mut detector, read_clocks().at));
        let mut recording = self.recording.map(|file| RecordingFile::new(self.own.clone(), file));
        let mut published_facts = BTreeMap::new();
        let mut published_status = None;
        let mut overloaded_at = None;
        let watchdog = Watchdog::start([SourceId::Symptoms], self.updates.clone());
        while let Some(observations) = self.observations.recv().await {
            let Observations { mut signals, has_lost_signals, refusals_problem, findings, recorded_logs } =
                observations;
            let now = Moment { uptime: start.elapsed(), at: read_clocks().at };
            let cluster = self.cluster.borrow().clone();
            signals.extend(self.faults.borrow().signals());
            signals.extend(cluster.host(&self.own).and_then(short_connections));
            if settings.borrow_and_update().has_changed() {
                detector.set_alerts(rules());
            }
            detector.set_silences(self.settings.silences(&cluster));
            let logs = detector.round(now, &cluster, &signals, &findings);
            if self
                .privileged
                .send(ToPrivileged::Wanted(Wanted { closed_ports: detector.closed_ports(), logs }))
                .await
                .is_err()
            {
                return;
            }
            if let Some(recording) = &mut recording {
                recording.record(now.at, &cluster, &signals, &recorded_logs).await;
            }
            // Until then, the detector holds back the symptoms of the last run, and a write would lose them.
            let complete_host = cluster.host(&self.own).filter(|host| host.has_complete_facts());
            if let Some(host) = complete_host.filter(|_| !has_checked_flags) {
                has_checked_flags = true;
                self.alerts.iter().for_each(|rule| warn_if_idle(rule, host));
            }
            let is_complete = complete_host.is_some();
            drop(cluster);
            if let Some(files) = files.as_mut().filter(|_| is_complete) {
                files.save(&mut detector, now);
            }
            if has_lost_signals || detector.is_overloaded() {
                overloaded_at = Some(now.uptime);
            }

            let mut updates = Vec::new();
            let facts: BTreeMap<FactKey, Fact> = detector.facts().map(|fact| (fact.key(), fact)).collect();
            if facts != published_facts {
                published_facts.clone_from(&facts);
                updates.push(ProbeUpdate::Facts(SourceId::Symptoms, facts));
            }
            let status = status(overloaded_at.map(|at| now.uptime - at), refusals_problem);
            if published_status.replace(status.clone()).as_ref() != Some(&status) {
                updates.push(ProbeUpdate::Status(SourceId::Symptoms, status));
            }
            for update in updates {
                if self.updates.send(update).await.is_err() {
                    return;
                }
            }
            watchdog.finish_round(Detector::INTERVAL);
        }
    }
}

impl HostFaults {
    fn signals(self) -> impl Iterator<Item = Signal> {
        let clock = self.has_wrong_clock.then_some(Signal::WrongClock);
        clock.into_iter().chain(self.loses_large_packets.then_some(Signal::LargePacketsLost))
    }
}

/// Such a flag does not stop the start, because many hosts can have the same settings.
fn warn_if_idle(rule: &AlertRule, host: &HostEntry) {
    if rule.excludes(&host.graph.host) {
        return warn!(%rule, "this alert cannot fire here, because a flag covers only its own host: use `scope alert add`");
    }
    for source in rule.lacking_sources(&host.graph) {
        warn!(%rule, source, "this alert lacks its values, because their source is off");
    }
}

fn short_connections(host: &HostEntry) -> Option<Signal> {
    let metrics = host.metrics.newest().2?;
    let outgoing = host.graph.flows.values().filter(|flow| flow.open && flow.key.direction == Direction::Outgoing);
    let is_short = |serial: &u32| metrics.of_flow(*serial).is_none_or(|sample| sample.ended >= sample.open);
    let short: Vec<u32> = outgoing.map(|flow| flow.serial).filter(is_short).collect();
    (!short.is_empty()).then_some(Signal::ShortConnections(short))
}

/// `since_overload` is the time since a signal, a symptom or a dependency was last left out. `refusals_problem` says why refusals are unknown.
fn status(since_overload: Option<Duration>, refusals_problem: Option<String>) -> SourceStatus {
    let overload = since_overload
        .filter(|time| *time <= LOSS_REPORTED)
        .map(|_| "too many failures at once: some problems of this host may be missing".to_owned());
    let reason = overload.or(refusals_problem);
    let state = if reason.is_some() { SourceState::Degraded } else { SourceState::Ok };
    SourceStatus { state, mode: "signals".into(), reason: reason.unwrap_or_default() }
}
