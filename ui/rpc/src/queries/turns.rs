//! Shares the connections to other hosts between questions.
//!
//! Each question has one turn of its own, so it advances even while other questions wait for silent hosts. It can also use the common
//! turns. Only one host of each question waits for these, so the questions get them in rotation.

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

/// Number of turns that all questions share. With the own turns of 8 questions, at most 20 hosts are asked at the same time. A peer can
/// open 128 connections for requests. Gauges use up to 96, events 8, and some must remain for controls.
pub(super) const COMMON_TURNS: usize = 12;

/// The turns of one question.
pub(super) struct QuestionTurns<'a> {
    own: Semaphore,
    common: &'a Semaphore,
    /// The host that is asked next has this lock.
    next: Mutex<()>,
}

impl<'a> QuestionTurns<'a> {
    pub(super) fn new(common: &'a Semaphore) -> Self {
        Self { own: Semaphore::new(1), common, next: Mutex::new(()) }
    }

    /// Waits for the right to ask one host.
    pub(super) async fn wait(&self) -> SemaphorePermit<'_> {
        let _next = self.next.lock().await;
        let turn = tokio::select! {
            biased;
            turn = self.own.acquire() => turn,
            turn = self.common.acquire() => turn,
        };
        turn.expect("the semaphores are never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_question_with_many_hosts_cannot_keep_another_one_waiting() {
        let common = Semaphore::new(2);
        let [greedy, other] = [(); 2].map(|()| QuestionTurns::new(&common));
        let [_own, first, second] = [greedy.wait().await, greedy.wait().await, greedy.wait().await];
        let mut of_greedy = [(); 5].map(|()| Box::pin(greedy.wait()));
        assert!(of_greedy.iter_mut().all(|turn| turn.now_or_never().is_none()));
        let _at_once = other.wait().now_or_never().expect("its own turn");
        let mut of_other = Box::pin(other.wait());
        assert!((&mut of_other).now_or_never().is_none());
        drop((first, second));
        assert!(of_other.now_or_never().is_some(), "it gets one of two free turns");
    }
}
