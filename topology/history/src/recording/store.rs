//! Connects the recorder with the file: starts and ends runs, writes their rows, and handles failed transactions.

use rusqlite::Connection;
use topology::{Cluster, HostId, Timestamp};
use tracing::warn;

use super::RecordingStatus;
use super::pending::PendingRun;
use super::recorder::Recorder;
use super::schema::Position;
use super::timeline::Timeline;
use crate::database::{BYTES_MIN, Database, DatabaseError};

/// Memory for the rows that wait for a transaction. The first snapshots of a large mesh need much of it, for some seconds.
const PENDING_BYTES_MAX: usize = 64 << 20;

/// The same limit while transactions fail.
const FAILED_BYTES_MAX: usize = 2 << 20;

/// If a run is lost, the next one starts after so many milliseconds. Each start costs a snapshot of all hosts.
const PAUSE_MS: u64 = 60_000;

const LARGER_LIMIT: &str = "raise the limit with --history";

/// The state of a recording.
pub(super) struct Store {
    pub(super) database: Database,
    bytes_max: u64,
    recorder: Option<Recorder>,
    /// Runs that have ended, and whose last rows are not written yet.
    ended: Vec<PendingRun>,
    /// The start of the last run that this process has written.
    newest_start: Position,
    /// Whether the file may lack rows of the current run. The next commit writes then, even without a change.
    has_failed: bool,
    /// Whether a newer version has written the file. This process records nothing then.
    is_newer: bool,
    /// When and why the last run was lost.
    pause: Option<(Timestamp, String)>,
}

impl Store {
    pub(super) fn new(database: Database, bytes_max: u64) -> Self {
        let bytes_max = bytes_max.max(BYTES_MIN);
        Self {
            database,
            bytes_max,
            recorder: None,
            ended: Vec::new(),
            newest_start: 0,
            has_failed: false,
            is_newer: false,
            pause: None,
        }
    }

    pub(super) fn observe(&mut self, now: Timestamp, cluster: &Cluster, own: &HostId) {
        if self.is_newer {
            return;
        }
        self.pause.take_if(|(since, _)| since.0.abs_diff(now.0) >= PAUSE_MS);
        self.advance(now);
        match &mut self.recorder {
            Some(recorder) => recorder.observe(cluster),
            None if self.pause.is_none() => {
                // The new run gets one attempt with the larger memory limit, because its snapshots can exceed the smaller one.
                self.has_failed = false;
                self.recorder = Some(Recorder::start(now, cluster, own.clone(), self.bytes_max));
            }
            None => {}
        }
        self.limit_memory();
    }

    pub(super) fn commit(&mut self, now: Timestamp) -> Result<(), DatabaseError> {
        self.advance(now);
        if let Some(recorder) = &mut self.recorder {
            recorder.take_snapshots();
        }
        self.write()
    }

    /// Runs queries about moments up to `until`. If these are not in the file yet, they are written first.
    pub(super) fn query<T>(
        &mut self,
        until: Timestamp,
        query: impl FnOnce(&Connection, Timeline) -> rusqlite::Result<T>,
    ) -> Result<T, DatabaseError> {
        if self.pending_runs().any(|run| run.stored_last.is_none_or(|stored| run.time(stored) <= until)) {
            // The status reports a failure. The query can still read the rows that were written earlier.
            let _ = self.write();
        }
        let current = self.recorder.as_ref().filter(|_| !self.has_failed).map(|recorder| &recorder.run);
        let result = self.database.read(|connection| {
            let mut timeline = Timeline::load(connection)?;
            if let (Some(run), Some(current)) = (timeline.runs.last_mut(), current)
                && current.start == Some(run.start)
            {
                (run.last, run.is_open) = (run.last.max(run.start + current.last), true);
            }
            query(connection, timeline)
        });
        self.has_failed |= result.is_err();
        result
    }

    pub(super) fn status(&mut self) -> RecordingStatus {
        let timeline = self.query(Timestamp(0), |_, timeline| Ok(timeline));
        let runs = timeline.as_ref().map_or(&[][..], |timeline| &timeline.runs);
        let problem = self.database.problem().or_else(|| timeline.as_ref().err().map(ToString::to_string));
        let bytes = self.database.bytes();
        RecordingStatus {
            from: runs.iter().map(|run| run.time(run.first)).min(),
            to: runs.last().map(|run| run.time(run.last)),
            bytes,
            bytes_max: self.bytes_max,
            problem: problem.or_else(|| self.size_problem()),
        }
    }

    fn size_problem(&self) -> Option<String> {
        let omitted = self.recorder.as_ref().map(Recorder::omitted_hosts).filter(|hosts| *hosts > 0);
        let omitted = omitted.map(|hosts| format!("the history has no room for {hosts} of the hosts: {LARGER_LIMIT}"));
        omitted.or_else(|| self.pause.as_ref().map(|(_, reason)| reason.clone()))
    }

    /// Sets the time of the current run. If the clock has jumped, the run ends, and the next one starts.
    fn advance(&mut self, now: Timestamp) {
        if let Some(mut ended) = self.recorder.take_if(|recorder| !recorder.advance(now)) {
            self.recorder = Some(ended.successor(now));
            ended.finish_rows();
            self.ended.push(ended.run);
        }
    }

    fn write(&mut self) -> Result<(), DatabaseError> {
        if let Some(recorder) = &mut self.recorder {
            recorder.finish_rows();
        }
        if self.ended.is_empty() && !self.pending_runs().any(|run| run.is_due() || self.has_failed) {
            return Ok(());
        }
        let Self { database, ended, recorder, newest_start, .. } = self;
        let written = database.write(|transaction| {
            ended.iter_mut().try_for_each(|run| run.write(transaction, newest_start).map(drop))?;
            let Some(recorder) = recorder else { return Ok(()) };
            if !recorder.run.write(transaction, newest_start)? {
                // The file was damaged, and an empty one has replaced it.
                *recorder = recorder.successor(recorder.run.time(recorder.run.last));
                recorder.run.write(transaction, newest_start)?;
            }
            Ok(())
        });
        self.has_failed = written.is_err();
        if written.as_ref().is_err_and(DatabaseError::is_newer) {
            (self.is_newer, self.recorder, self.ended) = (true, None, Vec::new());
        }
        written.inspect_err(|_| self.limit_memory())?;
        self.ended.clear();
        if let Some(recorder) = &mut self.recorder {
            recorder.run.mark_stored();
        }
        if self.is_empty() {
            self.drop_runs(format!("the history has no room for one moment of the map: {LARGER_LIMIT}"));
        }
        Ok(())
    }

    /// Whether the size limit has deleted even the newest run.
    fn is_empty(&mut self) -> bool {
        let exists = self.database.read(|connection| connection.prepare_cached("SELECT 1 FROM runs")?.exists([]));
        matches!(exists, Ok(false))
    }

    fn limit_memory(&mut self) {
        let bytes_max = if self.has_failed { FAILED_BYTES_MAX } else { PENDING_BYTES_MAX };
        if self.pending_runs().map(PendingRun::bytes).sum::<usize>() > bytes_max {
            self.drop_runs("the history has a gap, because too many changes have waited for the disk".into());
        }
    }

    /// Drops all pending rows, and pauses the recording.
    fn drop_runs(&mut self, reason: String) {
        warn!("{reason}");
        self.ended.clear();
        self.pause = self.recorder.take().map(|recorder| (recorder.run.time(recorder.run.last), reason));
    }

    fn pending_runs(&self) -> impl Iterator<Item = &PendingRun> {
        self.ended.iter().chain(self.recorder.as_ref().map(|recorder| &recorder.run))
    }
}
