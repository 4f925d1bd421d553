//! Stores the epoch of each sandboxed process in the background, and so finds out whether the disk responds.

use std::time::Duration;

use gossip::{Epoch, Identity};
use state_dir::StateDir;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;

/// A disk that needs longer for a few bytes counts as frozen.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct EpochFile {
    wanted: watch::Sender<Epoch>,
    /// The epoch of the last write that has ended, with or without an error.
    tried: watch::Receiver<Epoch>,
}

impl EpochFile {
    /// `stored` is the epoch that the file has.
    pub(super) fn start(directory: StateDir, stored: Epoch) -> Self {
        let (wanted, mut queue) = watch::channel(stored);
        let (done, tried) = watch::channel(stored);
        tokio::spawn(async move {
            while queue.changed().await.is_ok() {
                let (directory, epoch) = (directory.clone(), *queue.borrow_and_update());
                if let Ok(Err(error)) = spawn_blocking(move || Identity::store_epoch(&directory, epoch)).await {
                    warn!(%error, "cannot store the higher epoch");
                }
                done.send_replace(epoch);
            }
        });
        Self { wanted, tried }
    }

    pub(super) fn store(&self, epoch: Epoch) {
        self.wanted.send_replace(epoch);
    }

    /// Waits a short time for the last write. Returns whether it has ended.
    pub(super) async fn disk_responds(&self) -> bool {
        timeout(WRITE_TIMEOUT, self.until_written()).await.is_ok()
    }

    /// Waits until the writes that were asked for so far have ended.
    pub(super) fn until_written(&self) -> impl Future<Output = ()> + use<> {
        let (mut tried, wanted) = (self.tried.clone(), *self.wanted.borrow());
        async move { drop(tried.wait_for(|tried| *tried >= wanted).await) }
    }
}
