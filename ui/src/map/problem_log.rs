//! Remembers the problems that have ended, with their evidence.

use std::collections::BTreeMap;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use topology::problems::{self, Problem};
use topology::{Cluster, Timestamp};
use tracing::warn;

use crate::auth::stored_list::StoredList;
use crate::server::clock::now;

/// Name of the file in the state directory.
const FILE: &str = "problems.json";

/// Minimum time between two looks at the cluster.
const INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of ended problems of each severity. So warnings never displace a critical problem.
const ENDED_MAX: usize = 128;

/// The problems that this peer has seen.
#[derive(Default)]
pub struct ProblemLog {
    entries: Mutex<Entries>,
    file: StoredList,
}

#[derive(Default)]
struct Entries {
    /// By ID: the description with the most evidence at the worst severity. The cause disappears first when a problem fades.
    open: BTreeMap<String, Problem>,
    /// In the order of their ends.
    ended: Vec<Problem>,
    is_unsaved: bool,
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
            Ok(ended) => Self { entries: Mutex::new(Entries { ended, ..Entries::default() }), file },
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
        loop {
            let cluster = clusters.borrow_and_update().clone();
            let problems = problems::of(&cluster);
            self.observe(&problems, now());
            also(&cluster, &problems);
            drop(cluster); // The writer need not keep old facts for this task.
            let is_unsaved = std::mem::take(&mut self.entries.lock().is_unsaved);
            if is_unsaved {
                let log = self.clone();
                drop(spawn_blocking(move || log.save()).await);
            }
            sleep(INTERVAL).await;
            if clusters.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    fn save(&self) {
        if let Err(error) = self.file.write(|| self.entries.lock().ended.clone()) {
            warn!(%error, "cannot store the ended problems");
        }
    }

    /// Takes all problems that exist at `now`. The others have ended.
    pub fn observe(&self, current: &[Problem], now: Timestamp) {
        let Entries { open, ended, is_unsaved } = &mut *self.entries.lock();
        let mut before = std::mem::take(open);
        for problem in current {
            // A problem is missing for a moment while its host is silent.
            let is_interrupted = |it: &Problem| it.goes_on_as(problem) && it.until > Some(problem.since);
            let goes_on = before.get(&problem.id).is_some_and(|known| known.goes_on_as(problem));
            let known = goes_on.then(|| before.remove(&problem.id)).flatten().or_else(|| {
                let position = ended.iter().rposition(is_interrupted)?;
                *is_unsaved = true;
                Some(ended.remove(position))
            });
            let known = known.filter(|known| known.severity <= problem.severity);
            let since = known.as_ref().map_or(problem.since, |known| known.since.min(problem.since));
            let worst = known.filter(|known| known.says_more_than(problem)).unwrap_or_else(|| problem.clone());
            open.insert(problem.id.clone(), Problem { since, until: None, ..worst });
        }
        for problem in before.into_values() {
            let mut equally_bad = ended.iter().enumerate().rev().filter(|(_, it)| it.severity == problem.severity);
            if let Some((oldest, _)) = equally_bad.nth(ENDED_MAX - 1) {
                ended.remove(oldest);
            }
            ended.push(Problem { until: Some(now.max(problem.since)), ..problem });
            *is_unsaved = true;
        }
    }

    pub(crate) fn open_problems(&self) -> Vec<Problem> {
        self.entries.lock().open.values().cloned().collect()
    }

    /// Number of open problems.
    pub fn open_count(&self) -> usize {
        self.entries.lock().open.len()
    }

    /// All open and ended problems.
    pub fn all(&self) -> Vec<Problem> {
        let entries = self.entries.lock();
        entries.open.values().chain(&entries.ended).cloned().collect()
    }

    /// Replaces all problems by a result of [`Self::all`].
    pub fn restore(&self, problems: Vec<Problem>) {
        let (open, ended): (Vec<_>, _) = problems.into_iter().partition(|problem| problem.until.is_none());
        let open = open.into_iter().map(|problem| (problem.id.clone(), problem)).collect();
        *self.entries.lock() = Entries { open, ended, is_unsaved: false };
    }

    /// The problems that have ended in a period. The last one comes first.
    pub(crate) fn ended_between(&self, from: Timestamp, to: Timestamp) -> Vec<Problem> {
        let is_wanted = |problem: &&Problem| problem.until.is_some_and(|until| (from..=to).contains(&until));
        self.entries.lock().ended.iter().rev().filter(is_wanted).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use topology::problems::Severity::{self, Critical, Warning};

    use super::*;

    fn problem(subject: &str, severity: Severity, since: u64) -> Problem {
        let (kind, summary, impact, affected, parties, edges) = Default::default();
        let (id, subject, evidence) = (subject.to_owned(), subject.to_owned(), vec![format!("{severity:?}")]);
        let (since, until, silence) = (Timestamp(since), None, None);
        Problem {
            id,
            severity,
            kind,
            subject,
            summary,
            impact,
            evidence,
            affected,
            since,
            until,
            parties,
            edges,
            silence,
        }
    }

    fn ended(log: &ProblemLog, from: u64) -> Vec<Problem> {
        log.ended_between(Timestamp(from), Timestamp(u64::MAX))
    }

    #[test]
    fn an_ended_problem_has_its_worst_evidence_also_after_a_gap_and_a_restart() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = ProblemLog::open(directory.path());
        log.observe(&[problem("db", Critical, 1)], Timestamp(10));
        log.observe(&[Problem { evidence: Vec::new(), ..problem("db", Critical, 1) }], Timestamp(15));
        log.observe(&[], Timestamp(20));
        log.observe(&[problem("db", Warning, 5)], Timestamp(30));
        assert_eq!(ended(&log, 0), [], "it has only been interrupted");
        log.observe(&[], Timestamp(40));
        log.observe(&[problem("db", Warning, 45)], Timestamp(50));
        log.save();
        let log = ProblemLog::open(directory.path());
        assert_eq!(ended(&log, 40), [Problem { until: Some(Timestamp(40)), ..problem("db", Critical, 1) }]);
        assert_eq!(ended(&log, 41), []);
    }

    #[test]
    fn many_warnings_displace_only_older_warnings() {
        let log = ProblemLog::default();
        log.observe(&[problem("db", Critical, 0)], Timestamp(0));
        (1..1000).for_each(|time| log.observe(&[problem(&time.to_string(), Warning, time)], Timestamp(time)));
        let ended = ended(&log, 0);
        assert_eq!((ended.len(), &*ended[0].subject, &*ended[ENDED_MAX].subject), (ENDED_MAX + 1, "998", "db"));
    }
}
