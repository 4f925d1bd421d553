//! Saves the state of the detector across restarts of the peer: the destinations that have worked, the reports about the workloads, the
//! baselines, and the current symptoms.

use std::time::Duration;

use diagnosis::{Detector, Moment};
use topology::model::fact::{Symptom, WorkloadReport};
use topology::{Timestamp, Timing};

use crate::shared::state_files::StateFiles;

const DESTINATIONS_FILE: &str = "destinations.json";
const REPORTS_FILE: &str = "workloads.json";
const SYMPTOMS_FILE: &str = "symptoms.json";
const BASELINES_FILE: &str = "usual.json";

/// Minimum time between two writes of the destinations, unless the symptoms change.
const DESTINATIONS_EVERY: Duration = Duration::from_mins(5);

/// Minimum time between two writes of the reports.
const REPORTS_EVERY: Duration = Duration::from_mins(1);

/// The file `usual.json` is first written after a minute. The interval then doubles, up to this one.
const BASELINES_EVERY: Duration = Duration::from_mins(15);

pub(super) struct DetectorFiles {
    files: StateFiles,
    symptoms_saved_every: Duration,
    /// When each file may be written again.
    destinations_due: Duration,
    reports_due: Duration,
    baselines_due: Duration,
    symptoms_due: Duration,
    /// The content of the files.
    symptoms: Vec<Symptom>,
    reports: Vec<WorkloadReport>,
}

impl DetectorFiles {
    /// Gives a new detector the content of the files.
    pub(super) fn restore(files: StateFiles, timing: Timing, detector: &mut Detector, now: Timestamp) -> Self {
        let (at, symptoms): (Timestamp, Vec<Symptom>) = files.read(SYMPTOMS_FILE);
        let reports: Vec<WorkloadReport> = files.read(REPORTS_FILE);
        detector.restore(files.read(DESTINATIONS_FILE), reports.clone(), symptoms.clone(), at..now);
        if let Some(usual) = files.read(BASELINES_FILE) {
            detector.restore_baselines(usual);
        }
        Self {
            files,
            symptoms_saved_every: timing.symptoms_saved_every,
            destinations_due: Duration::from_mins(1),
            reports_due: REPORTS_EVERY,
            baselines_due: Duration::from_mins(1),
            symptoms_due: Duration::ZERO,
            symptoms,
            reports,
        }
    }

    /// Writes the files that are due.
    pub(super) fn save(&mut self, detector: &mut Detector, now: Moment) {
        let has_changed = self.symptoms != detector.symptoms();
        // A symptom that has ended must not come back with a restart.
        let has_ended = |old: &Symptom| detector.symptoms().iter().all(|symptom| symptom.serial != old.serial);
        let is_due = now.uptime >= self.symptoms_due || self.symptoms.iter().any(has_ended);
        let saves_symptoms = is_due && (has_changed || !self.symptoms.is_empty());
        if saves_symptoms {
            self.symptoms = detector.symptoms().to_vec();
            self.symptoms_due = now.uptime + self.symptoms_saved_every;
            self.files.write(SYMPTOMS_FILE, &(now.at, &self.symptoms));
        }
        if ((saves_symptoms && has_changed) || now.uptime >= self.destinations_due)
            && let Some(destinations) = detector.take_unsaved_destinations()
        {
            self.destinations_due = now.uptime + DESTINATIONS_EVERY;
            self.files.write(DESTINATIONS_FILE, &destinations);
        }
        if now.uptime >= self.reports_due && self.reports != detector.reports() {
            self.reports = detector.reports().to_vec();
            self.reports_due = now.uptime + REPORTS_EVERY;
            self.files.write(REPORTS_FILE, &self.reports);
        }
        if now.uptime >= self.baselines_due {
            self.baselines_due = now.uptime + now.uptime.min(BASELINES_EVERY);
            self.files.write(BASELINES_FILE, &detector.saved_baselines());
        }
    }
}

#[cfg(test)]
mod tests {
    use topology::HostId;
    use topology::model::fact::{SymptomEndpoint, SymptomKind};

    use super::*;

    #[test]
    fn only_recent_symptoms_are_taken_for_current_after_a_restart() {
        let (_directory, state_files) = StateFiles::temporary();
        let start = |now| {
            let mut detector = Detector::new(HostId::new("peer").unwrap(), Timing::REAL);
            let files = DetectorFiles::restore(state_files.clone(), Timing::REAL, &mut detector, Timestamp(now));
            (detector, files)
        };
        let symptom = Symptom::new(1, SymptomEndpoint::outside("db".to_owned()), SymptomKind::Paused, Timestamp(1));
        let (mut detector, mut files) = start(0);
        detector.restore(Default::default(), Vec::new(), vec![symptom.clone()], Default::default());
        files.save(&mut detector, Moment { uptime: Duration::ZERO, at: Timestamp(100_000) });

        assert_eq!(start(105_000).0.symptoms(), [symptom]);
        assert_eq!(start(3_600_000).0.symptoms(), []);

        detector.restore(Default::default(), Vec::new(), Vec::new(), Default::default());
        files.save(&mut detector, Moment { uptime: Detector::INTERVAL, at: Timestamp(102_000) });
        assert_eq!(start(105_000).0.symptoms(), [], "the end of a symptom is written at once");
    }
}
