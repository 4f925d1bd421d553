//! The files with which an outage outlasts a restart of the peer: the destinations that have worked, and the current symptoms.

use std::time::Duration;

use gossip::identity::state_dir::StateDir;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::{JoinHandle, spawn_blocking};
use topology::Timestamp;
use topology::model::fact::Symptom;
use tracing::{debug, warn};

use super::{Judge, Moment};

const DESTINATIONS_FILE: &str = "destinations.json";
const SYMPTOMS_FILE: &str = "symptoms.json";

/// Maximum size of a file that is read.
const BYTES_MAX: u64 = 32 << 20;

/// Minimum time between two writes of the destinations, unless the symptoms change.
const DESTINATIONS_EVERY: Duration = Duration::from_mins(5);

/// Older symptoms are not restored, because they may have ended while the peer did not run.
const SYMPTOMS_AGE_MAX: Duration = Duration::from_secs(45);

pub(super) struct JudgeFiles {
    directory: StateDir,
    destinations_due: Duration,
    symptoms_due: Duration,
    symptoms: Vec<Symptom>,
    /// The last write.
    pub(super) writer: Option<JoinHandle<()>>,
}

impl JudgeFiles {
    /// Gives a new judge the content of the files.
    pub(super) fn restore(directory: StateDir, judge: &mut Judge, now: Timestamp) -> Self {
        judge.past.restore(read(&directory, DESTINATIONS_FILE));
        let (at, symptoms): (Timestamp, Vec<Symptom>) = read(&directory, SYMPTOMS_FILE);
        if at.0.abs_diff(now.0) / 1000 <= SYMPTOMS_AGE_MAX.as_secs() {
            judge.restore(symptoms.clone());
        }
        Self {
            directory,
            destinations_due: Duration::from_mins(1),
            symptoms_due: Duration::ZERO,
            symptoms,
            writer: None,
        }
    }

    /// Writes the files that are due. `symptoms` are those of this round.
    pub(super) fn save(&mut self, judge: &mut Judge, symptoms: &[Symptom], now: Moment) {
        if self.writer.as_ref().is_some_and(|writer| !writer.is_finished()) {
            return;
        }
        let mut files = Vec::new();
        let has_changed = self.symptoms != symptoms;
        let saves_symptoms = now.uptime >= self.symptoms_due && (has_changed || !symptoms.is_empty());
        if saves_symptoms {
            (self.symptoms, self.symptoms_due) = (symptoms.to_vec(), now.uptime + judge.timing.symptoms_saved_every);
            files.push((SYMPTOMS_FILE, json(&(now.at, symptoms))));
        }
        if ((saves_symptoms && has_changed) || now.uptime >= self.destinations_due)
            && let Some(destinations) = judge.past.take_unsaved()
        {
            self.destinations_due = now.uptime + DESTINATIONS_EVERY;
            files.push((DESTINATIONS_FILE, json(&destinations)));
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

fn json(content: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(content).expect("plain data")
}

/// A missing or damaged file counts as empty.
fn read<T: DeserializeOwned + Default>(directory: &StateDir, name: &str) -> T {
    let bytes = directory.read(name, BYTES_MAX).inspect_err(|error| warn!(%error, "cannot read {name}"));
    bytes.ok().and_then(|file| serde_json::from_slice(&file?.bytes?).ok()).unwrap_or_default()
}
