//! Lets clients take turns at blocking work. Only one request of each client waits in the common queue. So a client with many requests
//! delays another client by one of them.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinError, spawn_blocking};

use crate::http::client::Client;

/// The queues of all clients. The limits on connections and responses also limit their length.
#[derive(Debug)]
pub(crate) struct FairQueue {
    workers: Arc<Semaphore>,
    /// The queue of each client that works or waits.
    queues: Mutex<HashMap<Client, Weak<AsyncMutex<()>>>>,
}

/// The right to work. Dropping it lets the next request work.
#[derive(Debug)]
pub(crate) struct QueuePermit {
    pub(crate) client: Client,
    _worker: OwnedSemaphorePermit,
    _first_of_client: OwnedMutexGuard<()>,
}

impl FairQueue {
    /// At most `workers_max` clients work at the same time.
    pub(crate) fn new(workers_max: usize) -> Self {
        Self { workers: Arc::new(Semaphore::new(workers_max)), queues: Mutex::default() }
    }

    /// Waits for the turn of the client, and runs `work` on a thread for blocking work. If the caller stops waiting for the result, the
    /// turn still lasts until the work has ended.
    pub(crate) async fn run<R: Send + 'static>(
        &self,
        client: Client,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, JoinError> {
        let permit = self.wait(client).await;
        let result = spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        result.await
    }

    pub(crate) async fn wait(&self, client: Client) -> QueuePermit {
        let first_of_client = self.queue_of(client).lock_owned().await;
        let worker = self.workers.clone().acquire_owned().await.expect("the semaphore is never closed");
        QueuePermit { client, _worker: worker, _first_of_client: first_of_client }
    }

    fn queue_of(&self, client: Client) -> Arc<AsyncMutex<()>> {
        let mut queues = self.queues.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = queues.get(&client).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(client, Arc::downgrade(&queue));
        queue
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_client_with_many_requests_delays_another_client_by_one_of_them() {
        let queue = FairQueue::new(1);
        let [greedy, other] = [1, 2].map(|last| Client::at([10, 0, 0, last].into()));
        let working = queue.wait(greedy).await;
        let mut waiting = [greedy, greedy, other].map(|client| Box::pin(queue.wait(client)));
        assert!(waiting.iter_mut().all(|permit| permit.now_or_never().is_none()));
        drop(working);
        let next: Vec<QueuePermit> = waiting.iter_mut().filter_map(FutureExt::now_or_never).collect();
        assert_eq!(next.iter().map(|permit| permit.client).collect::<Vec<_>>(), [other]);
    }

    #[tokio::test]
    async fn work_keeps_its_permit_after_the_client_has_left() {
        let queue = FairQueue::new(1);
        let [gone, other] = [1, 2].map(|last| Client::at([10, 0, 0, last].into()));
        let (finish, finished) = std::sync::mpsc::channel::<()>();
        assert!(queue.run(gone, move || finished.recv()).now_or_never().is_none());
        assert!(queue.wait(other).now_or_never().is_none());
        drop(finish);
        assert_eq!(queue.wait(other).await.client, other);
    }
}
