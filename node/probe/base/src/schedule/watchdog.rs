//! Reports a source that has stopped finishing its rounds. A source that hangs cannot change its own status, which would stay `ok`.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

use crate::{ProbeUpdate, SourceId, UpdateSender};

/// A source is stalled after this many intervals without a finished round, but not before [`SILENCE_MIN`].
const MISSED_ROUNDS: u32 = 3;

/// On a busy host, a single round can take some seconds.
const SILENCE_MIN: Duration = Duration::from_secs(30);

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Watches the rounds of one probe until it is dropped, and sends [`ProbeUpdate::Stalled`] when they stop or resume.
#[derive(Debug)]
pub struct Watchdog {
    /// Changes with each finished round.
    interval: watch::Sender<Duration>,
    _task: AbortOnDropHandle<()>,
}

impl Watchdog {
    /// Starts to watch the probe that reports these sources.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(sources: impl IntoIterator<Item = SourceId>, updates: UpdateSender) -> Self {
        let (interval, rounds) = watch::channel(Duration::ZERO);
        let task = tokio::spawn(watch_rounds(Vec::from_iter(sources), rounds, updates));
        Self { interval, _task: AbortOnDropHandle::new(task) }
    }

    /// Notes that a round has ended, and that the next one is due within `interval`.
    pub fn finish_round(&self, interval: Duration) {
        self.interval.send_replace(interval);
    }
}

async fn watch_rounds(sources: Vec<SourceId>, mut rounds: watch::Receiver<Duration>, updates: UpdateSender) {
    // The checks are counted instead of the time, so that a process which was frozen as a whole blames no source.
    let mut silence = Duration::ZERO;
    let mut was_stalled = false;
    loop {
        sleep(CHECK_INTERVAL).await;
        silence = if rounds.has_changed().unwrap_or(true) { Duration::ZERO } else { silence + CHECK_INTERVAL };
        let is_stalled = silence >= SILENCE_MIN.max(MISSED_ROUNDS * *rounds.borrow_and_update());
        if is_stalled == was_stalled {
            continue;
        }
        was_stalled = is_stalled;
        for &source in &sources {
            if is_stalled {
                warn!(%source, ?silence, "the source does not finish its round");
            } else {
                info!(%source, "the source works again");
            }
            // An error means that the program is ending.
            let _ = updates.send(ProbeUpdate::Stalled(source, is_stalled)).await;
        }
    }
}
