//! The one [`Tracker`] of a peer or a tenant. One task feeds it, and the list, `/metrics`, MCP and all notifications read it.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use diagnosis::{Moment, Problem, Tracker};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;
use topology::{Cluster, Timestamp, Timing};
use tracing::warn;

use crate::auth::stored_list::StoredList;
use crate::server::clock::now;

/// Name of the file in the state directory.
const FILE: &str = "problems.json";

/// Time between two looks at the cluster.
const INTERVAL: Duration = Duration::from_secs(2);

/// The problems that this peer has seen.
pub struct ProblemLog {
    /// With the beginning of its uptime.
    tracker: Mutex<(Tracker, Instant)>,
    file: StoredList,
}

impl Default for ProblemLog {
    fn default() -> Self {
        Self::open(None, Timing::REAL)
    }
}

impl std::fmt::Debug for ProblemLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProblemLog").finish_non_exhaustive()
    }
}

impl ProblemLog {
    /// The log of a peer, with its file in a directory. If this file cannot be read, it stays unchanged, and the log is only in memory.
    #[must_use]
    pub fn open(directory: Option<&Path>, timing: Timing) -> Self {
        let mut log = Self { tracker: Mutex::new((Tracker::new(timing), Instant::now())), file: StoredList::default() };
        let Some(file) = directory.map(|directory| StoredList::at(directory.join(FILE))) else { return log };
        match file.read() {
            Ok(ended) => {
                log.restore(ended);
                log.file = file;
            }
            Err(error) => {
                warn!(%error, "cannot read {FILE}, so ended problems are not stored: remove it from the state directory");
            }
        }
        log
    }

    /// Calls `round` with the newest cluster at intervals, and stores the problems that end. Runs until it is dropped.
    pub(crate) async fn follow(self: &Arc<Self>, clusters: watch::Receiver<Cluster>, mut round: impl FnMut(Cluster)) {
        let mut stored = self.tracker().past_version();
        let mut writer: Option<JoinHandle<()>> = None;
        loop {
            let cluster = clusters.borrow().clone();
            round(cluster);
            // A disk that hangs must not delay the notifications.
            let version = self.tracker().past_version();
            if writer.as_ref().is_none_or(JoinHandle::is_finished) && std::mem::replace(&mut stored, version) != version
            {
                let log = self.clone();
                writer = Some(spawn_blocking(move || log.save()));
            }
            sleep(INTERVAL).await;
        }
    }

    /// Notes the first notification about an outage.
    pub fn note_notification(&self, reference: &str, at: Timestamp) {
        self.tracker.lock().0.note_notification(reference, at);
    }

    fn save(&self) {
        if let Err(error) = self.file.write(|| self.tracker().past().into_iter().rev().collect::<Vec<_>>()) {
            warn!(%error, "cannot store the ended problems");
        }
    }

    /// Takes all problems that exist at a time. Returns the tracker, which is locked until the result is dropped.
    pub fn observe(
        &self,
        clock: Instant,
        at: Timestamp,
        cluster: &Cluster,
        problems: &[Problem],
    ) -> impl Deref<Target = Tracker> + use<'_> {
        MutexGuard::map(self.tracker.lock(), |(tracker, started)| {
            tracker.observe(Moment { uptime: clock.duration_since(*started), at }, cluster, problems);
            tracker
        })
    }

    /// The tracker, which is locked until the result is dropped.
    pub fn tracker(&self) -> impl Deref<Target = Tracker> + use<'_> {
        MutexGuard::map(self.tracker.lock(), |(tracker, _)| tracker)
    }

    /// Number of open problems.
    pub fn open_count(&self) -> usize {
        self.tracker().outages().iter().filter(|outage| outage.current.is_some()).count()
    }

    /// All open and ended problems.
    pub fn saved(&self) -> Vec<Problem> {
        self.tracker().saved()
    }

    /// Adds a result of [`Self::saved`].
    pub fn restore(&self, problems: Vec<Problem>) {
        self.tracker.lock().0.restore(problems, now());
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::{Kind, Severity};

    use super::*;

    #[test]
    fn an_ended_problem_outlasts_a_restart() {
        let directory = tempfile::tempdir().expect("a directory");
        let problem = Problem::new("db", Kind::Paused, Severity::Critical, Timestamp(1000));
        let log = ProblemLog::open(Some(directory.path()), Timing::REAL);
        log.observe(Instant::now(), Timestamp(2000), &Cluster::default(), std::slice::from_ref(&problem));
        log.observe(Instant::now(), Timestamp(4000), &Cluster::default(), &[]);
        log.save();
        assert_eq!(
            ProblemLog::open(Some(directory.path()), Timing::REAL).tracker().past(),
            [Problem { until: Some(Timestamp(4000)), ..problem }]
        );
    }
}
