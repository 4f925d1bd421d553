//! Writes the inputs of the detector to the file of `--record-diagnosis`, one line of JSON for each round.

use std::fs::File;
use std::io::Write as _;

use diagnosis::LogReading;
use diagnosis::recording::Recorder;
use tokio::task::spawn_blocking;
use topology::model::signal::Signal;
use topology::{Cluster, HostId, Timestamp};
use tracing::warn;

/// The recording ends at this size. A host with 20 containers needs about half a day for it.
const BYTES_MAX: usize = 256 << 20;

pub(super) struct RecordingFile {
    recorder: Recorder,
    /// `None` after the recording has ended.
    file: Option<File>,
    written_bytes: usize,
}

impl RecordingFile {
    pub(super) fn new(own: HostId, file: File) -> Self {
        Self { recorder: Recorder::new(own), file: Some(file), written_bytes: 0 }
    }

    /// Appends one round. An error or the limit ends the recording, with a warning.
    pub(super) async fn record(&mut self, at: Timestamp, cluster: &Cluster, signals: &[Signal], logs: &[LogReading]) {
        let Some(file) = self.file.take() else { return };
        let mut line = serde_json::to_vec(&self.recorder.round(at, cluster, signals, logs)).expect("plain data");
        line.push(b'\n');
        self.written_bytes += line.len();
        if self.written_bytes > BYTES_MAX {
            warn!("the recording of the diagnosis ends, because it has reached {} MB", BYTES_MAX >> 20);
            return;
        }
        let written = spawn_blocking(move || (&file).write_all(&line).map(|()| file)).await;
        match written.map_err(std::io::Error::from).flatten() {
            Ok(file) => self.file = Some(file),
            Err(error) => warn!(%error, "the recording of the diagnosis ends, because its file cannot be written"),
        }
    }
}
