//! Collects the input of each round of the detector, which runs in the sandboxed process. The text of logs stays here.

use std::time::Duration;

use diagnosis::{Detector, LogDetector, Moment, Quote};
use probe::OwnFacts;
use probe::refusals::Refusals;
use probe::schedule::read_clocks;
use probe::signals::SignalQueue;
use state_dir::StateDir;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep};
use topology::Timing;
use tracing::{debug, info};

use super::log_reader::{AllLogs, LogReader};
use crate::shared::channel::{Observations, ToSandboxed, Wanted};
use crate::shared::state_files::{json, read};

const QUOTES_FILE: &str = "quotes.json";
const BASELINES_FILE: &str = "usual-logs.json";

/// The baselines of 0.4. The logs still have most of the lines from which they were learned.
const OLD_BASELINES_FILE: &str = "usual-errors.json";

/// The baselines are first written after a minute. The interval then doubles, up to this one.
const BASELINES_EVERY: Duration = Duration::from_mins(15);

pub(super) struct Observer {
    pub(super) facts: OwnFacts,
    pub(super) signals: SignalQueue,
    pub(super) refusals: Refusals,
    pub(super) timing: Timing,
    /// `None` if this peer stores nothing about its host.
    pub(super) state_dir: Option<StateDir>,
    /// `None` if the operator has turned off all access to logs.
    pub(super) reader: Option<LogReader>,
    pub(super) recorder: Option<AllLogs>,
    pub(super) quotes: watch::Sender<Vec<Quote>>,
    pub(super) sandboxed: mpsc::Sender<ToSandboxed>,
    pub(super) wanted: mpsc::Receiver<Wanted>,
}

impl Observer {
    /// Runs until the sandboxed process has ended.
    pub(super) async fn run(mut self) -> Option<()> {
        let start = Instant::now();
        // Without a reader, a restored error would go on for ever.
        let mut files = self.state_dir.take().filter(|_| self.reader.is_some()).map(LogFiles::new);
        let mut detector = files.as_ref().map_or_default(LogFiles::restore);
        self.quotes.send_replace(detector.quotes().to_vec());
        let mut wanted = Wanted::default();
        loop {
            let now = Moment { uptime: start.elapsed(), at: read_clocks().at };
            let graph = self.facts.borrow().clone();
            let (mut signals, dropped) = self.signals.take();
            let (refused, refusals_problem) = self.refusals.take(&wanted.closed_ports, std::time::Instant::now());
            signals.extend(refused);
            let logs = self.reader.as_mut().map_or_default(LogReader::take_finished);
            let findings = detector.take(now, &logs);
            let has_new_quotes = !logs.is_empty() && *self.quotes.borrow() != detector.quotes();
            if has_new_quotes {
                self.quotes.send_replace(detector.quotes().to_vec());
            }
            if let Some(files) = &mut files {
                files.save(&detector, now.uptime, has_new_quotes);
            }
            let recorded = self.recorder.as_mut().map(|all| [logs, all.round(&graph).unwrap_or_default()].concat());
            let observations = Observations {
                signals,
                has_lost_signals: dropped > 0,
                refusals_problem,
                findings,
                recorded_logs: recorded.unwrap_or_default(),
            };
            self.sandboxed.send(ToSandboxed::Observations(observations)).await.ok()?;

            wanted = self.wanted.recv().await?;
            if let Some(reader) = &mut self.reader {
                detector.plan(now, &self.timing, &graph, &wanted.logs);
                detector.requests().iter().cloned().for_each(|request| reader.start(request));
            }
            sleep(Detector::INTERVAL).await;
        }
    }
}

/// The files with which quotes and baselines outlast a restart.
struct LogFiles {
    directory: StateDir,
    baselines_due: Duration,
    has_unsaved_quotes: bool,
    /// The last write.
    writer: Option<JoinHandle<()>>,
}

impl LogFiles {
    fn new(directory: StateDir) -> Self {
        Self { directory, baselines_due: Duration::from_mins(1), has_unsaved_quotes: false, writer: None }
    }

    fn restore(&self) -> LogDetector {
        if self.directory.rename(OLD_BASELINES_FILE, &format!("{OLD_BASELINES_FILE}.old")).is_ok() {
            info!("{OLD_BASELINES_FILE} is from 0.4, and is set aside: scope learns the usual log messages again");
        }
        LogDetector::restored(read(&self.directory, QUOTES_FILE), read(&self.directory, BASELINES_FILE))
    }

    /// Writes a file that is due in the background, because a disk that hangs must not stop the detector.
    fn save(&mut self, detector: &LogDetector, uptime: Duration, has_new_quotes: bool) {
        self.has_unsaved_quotes |= has_new_quotes;
        if self.writer.as_ref().is_some_and(|writer| !writer.is_finished()) {
            return;
        }
        let (name, bytes) = if std::mem::take(&mut self.has_unsaved_quotes) {
            (QUOTES_FILE, json(&detector.quotes()))
        } else if uptime >= self.baselines_due {
            self.baselines_due = uptime + uptime.min(BASELINES_EVERY);
            (BASELINES_FILE, json(detector.followed()))
        } else {
            return;
        };
        let directory = self.directory.clone();
        self.writer = Some(spawn_blocking(move || {
            if let Err(error) = directory.write(name, 0o600, &bytes) {
                debug!(%error, "a problem may lose its quote after a restart");
            }
        }));
    }
}
