//! The thread that passes each new cluster to the stores of [`history`], and writes them to the disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use api::sites::CheckResults;
use history::COMMIT_INTERVAL;
use history::changes::ChangeStore;
use history::database::BYTES_MIN;
use history::recording::Recording;
use history::trends::Trends;
use probe::schedule::read_clocks;
use state_dir::{StateDir, StateDirError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;
use topology::{Cluster, HostId, Timestamp};
use tracing::warn;

use crate::shared::config::HistoryConfig;
use crate::shared::setup::SandboxedConfig;

const CHANGES_FILE: &str = "changes.sqlite";

/// Maximum number of hosts with which a demo has a past, stored charts and changes. Each of them records the whole map.
pub(crate) const RECORDED_HOSTS_MAX: usize = 6;
const RECORDING_FILE: &str = "history.sqlite";
const TRENDS_FILE: &str = "trends.sqlite";

/// The trends get the size limit of the recording divided by this number, and the recording keeps the rest.
const TRENDS_SHARE: u64 = 8;

/// Made-up hosts must not get into the history of real ones. So the files of a demo have this prefix, and each start removes them.
const DEMO_PREFIX: &str = "demo-";

/// Minimum time between two clusters that the stores get. So a state of the map that lasts shorter can be missing in the history.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(100);

/// Creates the stores of a peer. Their files are opened later, so a problem of the disk does not prevent the start.
pub(crate) fn stores(config: &SandboxedConfig, directory: &StateDir, own: &HostId) -> ui::History {
    for prefix in (0..RECORDED_HOSTS_MAX).map(demo_host_prefix).chain([DEMO_PREFIX.to_owned()]) {
        for file in [CHANGES_FILE, RECORDING_FILE, TRENDS_FILE] {
            for suffix in ["-wal", ""] {
                // If this fails, the file only takes space.
                let _ = directory.remove(&format!("{prefix}{file}{suffix}"));
            }
        }
    }
    set_aside_old_changes(directory);
    let changes_bytes_max = if config.host.is_some() { config.history.changes_bytes_max } else { 0 };
    let prefix = if config.demo.is_some() { DEMO_PREFIX } else { "" };
    stores_in(directory, prefix, HistoryConfig { changes_bytes_max, ..config.history }, own)
}

/// Renames the file in which 0.4 has kept its changes, together with counters of all connections. Nothing reads it any more.
fn set_aside_old_changes(directory: &StateDir) {
    let [old, kept] = ["relations.sqlite", "relations.sqlite.old"];
    let rename = |suffix| directory.rename(&format!("{old}{suffix}"), &format!("{kept}{suffix}"));
    // Only a peer that was killed leaves a log.
    let _ = rename("-wal");
    if rename("").is_ok() {
        let kept = directory.path_of(kept);
        warn!(kept = %kept.display(), "the list of changes has a new format, and starts again; you can delete the old file");
    }
}

/// Creates the stores that the peers on the hosts of a demo would have.
pub(crate) fn demo_stores(
    config: &SandboxedConfig,
    directory: &StateDir,
    hosts: &[HostId],
) -> BTreeMap<HostId, ui::History> {
    let of_host = |number, host| stores_in(directory, &demo_host_prefix(number), config.history, host);
    hosts.iter().enumerate().map(|(number, host)| (host.clone(), of_host(number, host))).collect()
}

fn demo_host_prefix(number: usize) -> String {
    format!("{DEMO_PREFIX}{number}-")
}

fn stores_in(directory: &StateDir, prefix: &str, limits: HistoryConfig, own: &HostId) -> ui::History {
    let HistoryConfig { changes_bytes_max, recording_bytes_max } = limits;
    let path =
        |file, bytes_max: u64| (bytes_max > 0).then(|| safe_path(directory, &format!("{prefix}{file}"))).flatten();
    // A limit that is too small for two files is left to the recording.
    let trends_bytes_max =
        if recording_bytes_max < TRENDS_SHARE * BYTES_MIN { 0 } else { recording_bytes_max / TRENDS_SHARE };
    let recording_bytes_max = recording_bytes_max - trends_bytes_max;
    let recording = path(RECORDING_FILE, recording_bytes_max);
    let changes = path(CHANGES_FILE, changes_bytes_max);
    ui::History {
        changes: changes.map(|path| Arc::new(ChangeStore::new(path, changes_bytes_max, own.clone()))),
        recording: recording.map(|path| Arc::new(Recording::new(path, recording_bytes_max, own.clone()))),
        trends: path(TRENDS_FILE, trends_bytes_max).map(|path| Arc::new(Trends::new(path, trends_bytes_max))),
    }
}

/// `None` if another user may control the file. SQLite would follow a link.
fn safe_path(directory: &StateDir, name: &str) -> Option<PathBuf> {
    if let Err(error @ StateDirError::UnsafeFile { .. }) = directory.append(name) {
        warn!(%error, "this part of the history is off");
        return None;
    }
    Some(directory.path_of(name))
}

/// Feeds the stores.
pub(crate) struct HistoryThread {
    pub(crate) stores: ui::History,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) checks: watch::Receiver<Arc<CheckResults>>,
}

impl HistoryThread {
    /// Starts the thread, unless both stores are off. It writes once more after `stop` is cancelled.
    pub(crate) fn spawn(self, stop: CancellationToken) -> io::Result<Option<thread::JoinHandle<()>>> {
        if self.stores.changes.is_none() && self.stores.recording.is_none() {
            return Ok(None);
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        thread::Builder::new()
            .name("scope-history".to_owned())
            .spawn(move || runtime.block_on(self.run(stop)))
            .map(Some)
    }

    async fn run(mut self, stop: CancellationToken) {
        let mut commit_at = Instant::now();
        loop {
            self.observe();
            let now = Instant::now();
            if now >= commit_at {
                commit_at = now + COMMIT_INTERVAL;
                commit(&self.stores);
            }
            if stop.run_until_cancelled(self.wait(now + OBSERVE_INTERVAL, commit_at)).await.is_none() {
                self.observe();
                commit(&self.stores);
                return self.stores.trends.iter().for_each(|trends| trends.flush());
            }
        }
    }

    /// Waits for a new cluster, but at least until `earliest`, and at most until `latest`.
    async fn wait(&mut self, earliest: Instant, latest: Instant) {
        let is_open = !matches!(timeout_at(latest, self.cluster.changed()).await, Ok(Err(_)));
        sleep_until(if is_open { earliest.min(latest) } else { latest }).await;
    }

    fn observe(&mut self) {
        let now = read_clocks().at;
        let cluster = self.cluster.borrow_and_update().clone();
        if let Some(changes) = &self.stores.changes {
            changes.observe(now, &cluster);
        }
        let checks = self.checks.borrow().clone();
        record(&self.stores, now, &cluster, &checks);
    }
}

/// Passes a cluster to the recording and the trends of one host.
pub(crate) fn record(stores: &ui::History, now: Timestamp, cluster: &Cluster, checks: &CheckResults) {
    let Some(recording) = &stores.recording else { return };
    recording.observe(now, cluster);
    if let Some((trends, own)) = stores.trends.as_ref().zip(cluster.host(recording.own())) {
        trends.observe(now, own, |site| checks.get(&site.key())?.response_micros);
    }
}

/// A store reports a failure itself, and keeps its changes for the next attempt.
pub(crate) fn commit(stores: &ui::History) {
    let now = read_clocks().at;
    let _ = stores.changes.as_ref().map(|changes| changes.commit());
    let _ = stores.recording.as_ref().map(|recording| recording.commit(now));
}
