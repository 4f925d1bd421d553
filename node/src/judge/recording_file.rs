//! Writes the inputs of the judge to the file of `--record-diagnosis`, one line of JSON for each round.
//!
//! A later version of the judge can ask for other logs than this one. So the file also gets the new lines of all logs, in turns.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::sync::Arc;

use diagnosis::recording::Recorder;
use diagnosis::{LogReading, LogRequest};
use tokio::task::spawn_blocking;
use topology::model::signal::Signal;
use topology::model::workload::has_log;
use topology::{Cluster, ContainerId, HostId, Timestamp};
use tracing::warn;

use super::log_reader::LogReader;

/// The recording ends at this size. A host with 20 containers needs about half a day for it.
const BYTES_MAX: usize = 256 << 20;

pub(super) struct RecordingFile {
    own: HostId,
    recorder: Recorder,
    /// `None` if the operator has turned off all access to logs.
    reader: Option<LogReader>,
    /// The time of the last recorded line of each container.
    recorded_until: BTreeMap<ContainerId, jiff::Timestamp>,
    rounds: usize,
    /// `None` after the recording has ended.
    file: Option<Arc<File>>,
    written_bytes: usize,
}

impl RecordingFile {
    pub(super) fn new(own: HostId, file: Arc<File>, reader: Option<LogReader>) -> Self {
        Self {
            recorder: Recorder::new(own.clone()),
            own,
            reader,
            recorded_until: BTreeMap::new(),
            rounds: 0,
            file: Some(file),
            written_bytes: 0,
        }
    }

    /// Appends one round. An error or the limit ends the recording, with a warning.
    pub(super) async fn record(&mut self, at: Timestamp, cluster: &Cluster, signals: &[Signal], logs: &[LogReading]) {
        let Some(file) = self.file.take() else { return };
        let logs = [logs, &self.further_logs(cluster).unwrap_or_default()].concat();
        let mut line = serde_json::to_vec(&self.recorder.round(at, cluster, signals, &logs)).expect("plain data");
        line.push(b'\n');
        self.written_bytes += line.len();
        if self.written_bytes > BYTES_MAX {
            warn!("the recording of the diagnosis ends, because it has reached {} MB", BYTES_MAX >> 20);
            return;
        }
        let written = spawn_blocking(move || file.as_ref().write_all(&line).map(|()| file)).await;
        match written.map_err(std::io::Error::from).flatten() {
            Ok(file) => self.file = Some(file),
            Err(error) => warn!(%error, "the recording of the diagnosis ends, because its file cannot be written"),
        }
    }

    /// Starts to read the next log, and returns the new lines of the readings that have ended.
    fn further_logs(&mut self, cluster: &Cluster) -> Option<Vec<LogReading>> {
        let reader = self.reader.as_mut()?;
        let containers = &cluster.host(&self.own)?.graph.containers;
        let with_log = Vec::from_iter(containers.values().filter(|it| has_log(it) && !it.is_system_unit()));
        self.rounds += 1;
        reader.start(LogRequest::newest_lines(with_log[self.rounds.checked_rem(with_log.len())?].id.clone()));

        let mut readings = reader.take_finished();
        for reading in &mut readings {
            let until = self.recorded_until.entry(reading.container.clone()).or_default();
            reading.lines.retain(|line| line.time > *until);
            *until = reading.lines.last().map_or(*until, |line| line.time);
        }
        self.recorded_until.retain(|id, _| containers.contains_key(id));
        readings.retain(|reading| !reading.lines.is_empty());
        Some(readings)
    }
}
