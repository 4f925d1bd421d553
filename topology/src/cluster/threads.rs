//! Shares work among threads. Most work on a cluster is done once for each host, and does not depend on the order of the hosts.

use std::sync::Arc;

use rayon::iter::{IndexedParallelIterator as _, IntoParallelIterator as _, ParallelIterator as _};
use rayon::{ThreadPool, ThreadPoolBuilder};

/// The threads that work on a cluster. The default is the calling thread alone. Clones share the threads, and these end with the last
/// clone.
///
/// A thread that waits in a method of this type can run other work of the same pool. So that work must not need a lock that the
/// caller holds.
#[derive(Clone, Debug, Default)]
pub struct Threads(Option<Arc<ThreadPool>>);

impl Threads {
    /// Starts a pool of `count` threads. If `count` is less than two, or if the system refuses them, the calling thread does all work.
    #[must_use]
    pub fn start(count: usize) -> Self {
        let start = || ThreadPoolBuilder::new().num_threads(count).thread_name(|_| "scope-replay".into()).build().ok();
        Self((count > 1).then(start).flatten().map(Arc::new))
    }

    /// Runs `work` on one of the threads, and waits for it. If `work` calls the other methods often, this saves waking a
    /// thread for each call.
    pub fn run<R: Send>(&self, work: impl FnOnce() -> R + Send) -> R {
        match &self.0 {
            Some(pool) => pool.install(work),
            None => work(),
        }
    }

    /// Runs two pieces of work, at the same time if possible.
    pub fn join<A: Send, B: Send>(&self, a: impl FnOnce() -> A + Send, b: impl FnOnce() -> B + Send) -> (A, B) {
        match &self.0 {
            Some(pool) => pool.join(a, b),
            None => (a(), b()),
        }
    }

    /// Like [`Iterator::map`]: the results have the order of the items. The calling thread alone computes each result when it is
    /// needed. A pool computes all results before the call returns.
    pub fn map<T: Send, R: Send, F: Fn(T) -> R + Sync>(
        &self,
        items: Vec<T>,
        work: F,
    ) -> impl Iterator<Item = R> + use<T, R, F> {
        let mut done = Vec::new();
        let mut left = items;
        if let Some(pool) = self.0.as_ref().filter(|_| left.len() > 1) {
            // Hosts differ in size, so a free thread must be able to take any single item.
            let items = std::mem::take(&mut left).into_par_iter().with_max_len(1);
            pool.install(|| items.map(&work).collect_into_vec(&mut done));
        }
        done.into_iter().chain(left.into_iter().map(work))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;

    use super::*;

    #[test]
    fn results_have_the_order_of_the_items() {
        for (count, items) in [(0, 100), (1, 100), (2, 0), (2, 1), (2, 1000), (8, 5)] {
            let results = Threads::start(count).map((0..items).collect(), |item| item * 2);
            assert!(results.eq((0..items).map(|item| item * 2)), "{count} threads, {items} items");
        }
    }

    #[test]
    fn the_threads_of_a_pool_work_at_the_same_time() {
        let threads = Threads::start(2);
        let both = Barrier::new(2);
        let meet = || (both.wait(), thread::current().id()).1;
        let (first, second) = threads.join(meet, meet);
        assert_ne!(first, second);
        let ids: Vec<_> = threads.map(vec![(), ()], |()| meet()).collect();
        assert_ne!(ids[0], ids[1]);
    }

    #[test]
    fn the_calling_thread_computes_only_the_results_that_are_needed() {
        let mut results = Threads::default().map(vec![1, 0], |divisor| 6 / divisor);
        assert_eq!(results.next(), Some(6));
    }
}
