//! The tasks and threads of a running peer. They end together.

use std::time::Duration;
use std::{io, thread};

use futures_util::FutureExt as _;
use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::RunError;

/// If a task panics, the peer ends. A task that returns does not end it.
pub(crate) struct Tasks {
    stop: CancellationToken,
    tasks: JoinSet<io::Result<()>>,
    threads: Vec<thread::JoinHandle<()>>,
}

impl Tasks {
    pub(crate) fn new(stop: CancellationToken) -> Self {
        Self { stop, tasks: JoinSet::new(), threads: Vec::new() }
    }

    /// The token that is cancelled when the peer stops.
    pub(crate) fn stop(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Runs a task that ends by itself when the peer stops, and ignores its result.
    pub(crate) fn spawn(&mut self, task: impl Future + Send + 'static) {
        self.spawn_fallible(task.map(|_| Ok(())));
    }

    /// Runs a task, and drops it when the peer stops.
    pub(crate) fn spawn_until_stopped(&mut self, task: impl Future + Send + 'static) {
        self.spawn(self.stop().run_until_cancelled_owned(task));
    }

    /// Like [`Tasks::spawn`], but an error ends the peer.
    pub(crate) fn spawn_fallible(&mut self, task: impl Future<Output = io::Result<()>> + Send + 'static) {
        // With the box, tokio's code for tasks is compiled once, and not for each type of task.
        self.tasks.spawn(task.boxed());
    }

    /// Like [`Tasks::spawn_fallible`], on its own thread.
    pub(crate) fn spawn_blocking(&mut self, work: impl FnOnce() -> io::Result<()> + Send + 'static) {
        self.tasks.spawn_blocking(work);
    }

    /// Adds a task of another runtime.
    pub(crate) fn adopt(&mut self, task: JoinHandle<()>) {
        self.spawn(async {
            if let Err(Ok(panic)) = task.await.map_err(JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        });
    }

    /// Adds a thread that ends by itself when the peer stops. Its panic is only logged.
    pub(crate) fn adopt_thread(&mut self, thread: thread::JoinHandle<()>) {
        self.threads.push(thread);
    }

    /// Waits until the peer is stopped or a task fails.
    pub(crate) async fn until_stopped(&mut self) -> Result<(), RunError> {
        loop {
            let ended = tokio::select! {
                () = self.stop.cancelled() => return Ok(()),
                Some(ended) = self.tasks.join_next() => ended,
            };
            ended.map_err(RunError::Failed)?.map_err(RunError::Http)?;
        }
    }

    /// Stops all tasks and threads, and waits until they have ended, but not longer than `timeout`.
    pub(crate) async fn end(mut self, timeout: Duration) {
        self.stop.cancel();
        let all_ended = async {
            while self.tasks.join_next().await.is_some() {}
            let join_threads = || self.threads.into_iter().for_each(|thread| drop(thread.join()));
            let _ = tokio::task::spawn_blocking(join_threads).await;
        };
        if tokio::time::timeout(timeout, all_ended).await.is_err() {
            tracing::warn!("some tasks or threads did not end in time");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_task_or_thread_that_does_not_end_in_time_does_not_keep_the_peer_alive() {
        const TIMEOUT: Duration = Duration::from_secs(2);
        let mut stuck_task = Tasks::new(CancellationToken::new());
        stuck_task.spawn(std::future::pending::<()>());
        let (_keeps_thread, blocked) = mpsc::channel::<()>();
        let mut stuck_thread = Tasks::new(CancellationToken::new());
        stuck_thread.adopt_thread(thread::spawn(move || {
            let _ = blocked.recv(); // until the test drops the sender
        }));
        for tasks in [stuck_task, stuck_thread] {
            let ending = tokio::spawn(tasks.end(TIMEOUT));
            tokio::task::yield_now().await; // starts the timeout
            tokio::time::advance(TIMEOUT - Duration::from_millis(1)).await;
            tokio::task::yield_now().await;
            assert!(!ending.is_finished(), "tasks and threads have some time to end");
            tokio::time::advance(Duration::from_millis(1)).await;
            tokio::task::yield_now().await;
            assert!(ending.is_finished());
        }
    }
}
