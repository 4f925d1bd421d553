//! The files with which an outage outlasts a restart of the peer: the destinations that have worked, the reports about
//! the workloads, what is usual, and the current symptoms.

use std::time::Duration;

use diagnosis::{Judge, Moment};
use gossip::identity::state_dir::StateDir;
use tokio::task::{JoinHandle, spawn_blocking};
use topology::model::fact::{Symptom, WorkloadReport};
use topology::{Timestamp, Timing};
use tracing::debug;

use crate::state_files::{json, read};

const DESTINATIONS_FILE: &str = "destinations.json";
const REPORTS_FILE: &str = "workloads.json";
const SYMPTOMS_FILE: &str = "symptoms.json";
const USUAL_FILE: &str = "usual.json";

/// Minimum time between two writes of the destinations, unless the symptoms change.
const DESTINATIONS_EVERY: Duration = Duration::from_mins(5);

/// Minimum time between two writes of the reports.
const REPORTS_EVERY: Duration = Duration::from_mins(1);

/// The file `usual.json` is first written after a minute. The interval then doubles, up to this one.
const USUAL_EVERY: Duration = Duration::from_mins(15);

/// Older symptoms are not restored, because they may have ended while the peer did not run.
const SYMPTOMS_AGE_MAX: Duration = Duration::from_secs(45);

pub(super) struct JudgeFiles {
    directory: StateDir,
    symptoms_saved_every: Duration,
    /// When each file may be written again.
    destinations_due: Duration,
    reports_due: Duration,
    usual_due: Duration,
    symptoms_due: Duration,
    /// The content of the files.
    symptoms: Vec<Symptom>,
    reports: Vec<WorkloadReport>,
    /// The last write.
    writer: Option<JoinHandle<()>>,
}

impl JudgeFiles {
    /// Gives a new judge the content of the files.
    pub(super) fn restore(directory: StateDir, timing: Timing, judge: &mut Judge, now: Timestamp) -> Self {
        let (at, symptoms): (Timestamp, Vec<Symptom>) = read(&directory, SYMPTOMS_FILE);
        let reports: Vec<WorkloadReport> = read(&directory, REPORTS_FILE);
        let is_recent = at.0.abs_diff(now.0) / 1000 <= SYMPTOMS_AGE_MAX.as_secs();
        judge.restore(
            read(&directory, DESTINATIONS_FILE),
            reports.clone(),
            if is_recent { symptoms.clone() } else { Vec::new() },
        );
        if let Some(usual) = read(&directory, USUAL_FILE) {
            judge.restore_usual(usual);
        }
        Self {
            directory,
            symptoms_saved_every: timing.symptoms_saved_every,
            destinations_due: Duration::from_mins(1),
            reports_due: REPORTS_EVERY,
            usual_due: Duration::from_mins(1),
            symptoms_due: Duration::ZERO,
            symptoms,
            reports,
            writer: None,
        }
    }

    /// Writes the files that are due.
    pub(super) fn save(&mut self, judge: &mut Judge, now: Moment) {
        if self.writer.as_ref().is_some_and(|writer| !writer.is_finished()) {
            return;
        }
        let mut files = Vec::new();
        let has_changed = self.symptoms != judge.symptoms();
        // A symptom that has ended must not come back with a restart.
        let has_ended = |old: &Symptom| judge.symptoms().iter().all(|symptom| symptom.serial != old.serial);
        let is_due = now.uptime >= self.symptoms_due || self.symptoms.iter().any(has_ended);
        let saves_symptoms = is_due && (has_changed || !self.symptoms.is_empty());
        if saves_symptoms {
            self.symptoms = judge.symptoms().to_vec();
            self.symptoms_due = now.uptime + self.symptoms_saved_every;
            files.push((SYMPTOMS_FILE, json(&(now.at, &self.symptoms))));
        }
        if ((saves_symptoms && has_changed) || now.uptime >= self.destinations_due)
            && let Some(destinations) = judge.take_unsaved_destinations()
        {
            self.destinations_due = now.uptime + DESTINATIONS_EVERY;
            files.push((DESTINATIONS_FILE, json(&destinations)));
        }
        if now.uptime >= self.reports_due && self.reports != judge.reports() {
            self.reports = judge.reports().to_vec();
            self.reports_due = now.uptime + REPORTS_EVERY;
            files.push((REPORTS_FILE, json(&self.reports)));
        }
        if now.uptime >= self.usual_due {
            self.usual_due = now.uptime + now.uptime.min(USUAL_EVERY);
            files.push((USUAL_FILE, json(&judge.usual())));
        }
        if !files.is_empty() {
            self.write(files);
        }
    }

    /// Writes in the background, because a disk that hangs must not stop the judge.
    fn write(&mut self, files: Vec<(&'static str, Vec<u8>)>) {
        let directory = self.directory.clone();
        self.writer = Some(spawn_blocking(move || {
            if let Err(error) = files.iter().try_for_each(|(name, bytes)| directory.write(name, 0o600, bytes)) {
                debug!(%error, "an outage may become a warning after a restart");
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use topology::HostId;
    use topology::model::fact::{SymptomEndpoint, SymptomKind};

    use super::*;

    #[tokio::test]
    async fn only_recent_symptoms_outlast_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let state_dir = StateDir::create(&directory.path().join("state")).unwrap();
        let start = |now| {
            let mut judge = Judge::new(HostId::new("peer").unwrap(), Timing::REAL);
            let files = JudgeFiles::restore(state_dir.clone(), Timing::REAL, &mut judge, Timestamp(now));
            (judge, files)
        };
        let symptom = Symptom::new(1, SymptomEndpoint::outside("db".to_owned()), SymptomKind::Paused, Timestamp(1));
        let (mut judge, mut files) = start(0);
        judge.restore(Default::default(), Vec::new(), vec![symptom.clone()]);
        files.save(&mut judge, Moment { uptime: Duration::ZERO, at: Timestamp(100_000) });
        files.writer.take().unwrap().await.unwrap();

        assert_eq!(start(105_000).0.symptoms(), [symptom]);
        assert_eq!(start(3_600_000).0.symptoms(), []);

        judge.restore(Default::default(), Vec::new(), Vec::new());
        files.save(&mut judge, Moment { uptime: Judge::INTERVAL, at: Timestamp(102_000) });
        files.writer.expect("the end of a symptom is written at once").await.unwrap();
        assert_eq!(start(105_000).0.symptoms(), []);
    }
}
