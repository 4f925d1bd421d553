//! Limits concurrent renders, and lets other tasks run in the meantime. Rendering a large view takes tens of milliseconds,
//! which would otherwise delay the sockets and the mesh.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

/// Limits the number of requests, or of live views, that render at the same time. Further ones wait for a permit.
#[derive(Debug)]
pub(crate) struct RenderLimiter(Semaphore);

impl RenderLimiter {
    pub(crate) fn new(renders_max: usize) -> Self {
        Self(Semaphore::new(renders_max))
    }

    /// Waits for a permit and runs `work`.
    pub(crate) async fn run<R>(&self, work: impl FnOnce() -> R) -> R {
        let _permit = self.0.acquire().await.expect("the semaphore is never closed");
        blocking(work)
    }
}

/// Runs blocking work on this thread. The runtime first moves the other tasks of this worker to another thread.
pub(crate) fn blocking<R>(work: impl FnOnce() -> R) -> R {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => block_in_place(work),
        _ => work(),
    }
}
