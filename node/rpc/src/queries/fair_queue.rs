//! Shares the connections to other hosts between queries.
//!
//! Each query has one turn of its own, so it advances even while other queries wait for silent hosts. It can also use the common
//! turns. Only one host of each query waits for these, so the queries get them in rotation.

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

/// Number of turns that all queries share. With the own turns of 8 queries, at most 20 hosts are asked at the same time. A peer can
/// open 128 connections for requests. Metrics use up to 96, events 8, and some must remain for controls.
pub(super) const COMMON_PERMITS: usize = 12;

/// The turns of one query.
pub(super) struct QueryQueue<'a> {
    own: Semaphore,
    common: &'a Semaphore,
    /// The host that is asked next has this lock.
    next: Mutex<()>,
}

impl<'a> QueryQueue<'a> {
    pub(super) fn new(common: &'a Semaphore) -> Self {
        Self { own: Semaphore::new(1), common, next: Mutex::new(()) }
    }

    /// Waits for the right to ask one host.
    pub(super) async fn wait(&self) -> SemaphorePermit<'_> {
        let _next = self.next.lock().await;
        let permit = tokio::select! {
            biased;
            permit = self.own.acquire() => permit,
            permit = self.common.acquire() => permit,
        };
        permit.expect("the semaphores are never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_query_with_many_hosts_cannot_keep_another_one_waiting() {
        let common = Semaphore::new(2);
        let [greedy, other] = [(); 2].map(|()| QueryQueue::new(&common));
        let [_own, first, second] = [greedy.wait().await, greedy.wait().await, greedy.wait().await];
        let mut of_greedy = [(); 5].map(|()| Box::pin(greedy.wait()));
        assert!(of_greedy.iter_mut().all(|permit| permit.now_or_never().is_none()));
        let _at_once = other.wait().now_or_never().expect("its own turn");
        let mut of_other = Box::pin(other.wait());
        assert!((&mut of_other).now_or_never().is_none());
        drop((first, second));
        assert!(of_other.now_or_never().is_some(), "it gets one of two free turns");
    }
}
