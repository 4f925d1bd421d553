//! Runs the [`Tracker`] behind the list of problems, and stores the problems that have ended.

use std::future::pending;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use diagnosis::{Moment, Problem, Tracker, diagnose};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use topology::{Cluster, Timestamp};
use tracing::warn;

use crate::auth::stored_list::StoredList;
use crate::server::clock::now;

/// Name of the file in the state directory.
const FILE: &str = "problems.json";

/// Minimum time between two looks at the cluster.
const INTERVAL: Duration = Duration::from_secs(2);

/// The references of the open outages that a target of notifications knows, each with the time of its first message.
pub type Notified = watch::Sender<Vec<(String, Timestamp)>>;

/// The problems that this peer has seen.
pub struct ProblemLog {
    /// With the beginning of its uptime.
    tracker: Mutex<(Tracker, Instant)>,
    file: StoredList,
}

impl Default for ProblemLog {
    fn default() -> Self {
        Self { tracker: Mutex::new((Tracker::default(), Instant::now())), file: StoredList::default() }
    }
}

impl std::fmt::Debug for ProblemLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProblemLog").finish_non_exhaustive()
    }
}

impl ProblemLog {
    /// The log in a directory. If its file cannot be read, it stays unchanged, and the log is only in memory.
    pub(crate) fn open(directory: &Path) -> Self {
        let file = StoredList::at(directory.join(FILE));
        match file.read() {
            Ok(ended) => {
                let log = Self { file, ..Self::default() };
                log.restore(ended);
                log
            }
            Err(error) => {
                warn!(%error, "cannot read {FILE}, so ended problems are not stored: remove it from the state directory");
                Self::default()
            }
        }
    }

    /// Notes the problems of each new cluster, and passes both to `also`. Runs until it is dropped.
    pub(crate) async fn follow(
        self: &Arc<Self>,
        mut clusters: watch::Receiver<Cluster>,
        mut also: impl FnMut(&Cluster, &[Problem]),
    ) {
        let mut stored = self.tracker().past_version();
        loop {
            let cluster = clusters.borrow_and_update().clone();
            let problems = diagnose(&cluster);
            let version = self.observe(now(), &cluster, &problems).past_version();
            also(&cluster, &problems);
            drop(cluster); // The writer need not keep old facts for this task.
            if std::mem::replace(&mut stored, version) != version {
                let log = self.clone();
                drop(spawn_blocking(move || log.save()).await);
            }
            sleep(INTERVAL).await;
            if clusters.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    /// Notes the times of notifications. Runs until it is dropped.
    pub(crate) async fn follow_notifications(&self, notified: &Notified) {
        let mut notified = notified.subscribe();
        while notified.changed().await.is_ok() {
            for (reference, at) in notified.borrow().iter() {
                self.tracker.lock().0.note_notification(reference, *at);
            }
        }
    }

    fn save(&self) {
        if let Err(error) = self.file.write(|| self.tracker().past().into_iter().rev().collect::<Vec<_>>()) {
            warn!(%error, "cannot store the ended problems");
        }
    }

    /// Takes all problems that exist at a time. Returns the tracker, which is locked until the result is dropped.
    pub fn observe(
        &self,
        at: Timestamp,
        cluster: &Cluster,
        problems: &[Problem],
    ) -> impl Deref<Target = Tracker> + use<'_> {
        MutexGuard::map(self.tracker.lock(), |(tracker, started)| {
            tracker.observe(Moment { uptime: started.elapsed(), at }, cluster, problems);
            tracker
        })
    }

    /// The tracker, which is locked until the result is dropped.
    pub(crate) fn tracker(&self) -> impl Deref<Target = Tracker> + use<'_> {
        MutexGuard::map(self.tracker.lock(), |(tracker, _)| tracker)
    }

    /// Number of open problems.
    pub fn open_count(&self) -> usize {
        self.tracker().outages().iter().filter(|outage| outage.current().is_some()).count()
    }

    /// All open and ended problems.
    pub fn saved(&self) -> Vec<Problem> {
        self.tracker().saved()
    }

    /// Replaces all problems by a result of [`Self::saved`].
    pub fn restore(&self, problems: Vec<Problem>) {
        *self.tracker.lock() = (Tracker::restored(problems, now()), Instant::now());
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
        let log = ProblemLog::open(directory.path());
        log.observe(Timestamp(2000), &Cluster::default(), std::slice::from_ref(&problem));
        log.observe(Timestamp(4000), &Cluster::default(), &[]);
        log.save();
        assert_eq!(
            ProblemLog::open(directory.path()).tracker().past(),
            [Problem { until: Some(Timestamp(4000)), ..problem }]
        );
    }
}
