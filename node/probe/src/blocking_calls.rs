//! Makes calls into file systems without the risk of hanging. A file system whose server or disk does not respond blocks each caller,
//! possibly for ever. So another thread makes the calls. If it blocks, it is left behind, and a new one goes on with the next call.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use probe_base::schedule::thread_cpu_time;

/// A thread is left behind if it has finished no call in this time.
const TIMEOUT: Duration = Duration::from_secs(1);

/// See [`BlockingCalls::is_full`].
const BLOCKED_MAX: usize = 16;

/// The calls that still block. Each key, such as a device or a workload, blocks at most one thread.
pub(crate) struct BlockingCalls<Key, Input> {
    blocked: BTreeMap<Key, Blocked<Input>>,
}

struct Blocked<Input> {
    input: Input,
    since: Instant,
    thread: JoinHandle<()>,
}

/// The result of [`BlockingCalls::run`].
pub(crate) struct Outputs<Output> {
    /// In the order of the calls. `None` if a call has blocked, or was not made.
    pub(crate) all: Vec<Option<Output>>,
    /// The CPU time of the last thread.
    pub(crate) cpu_time: Duration,
}

impl<Key, Input> Default for BlockingCalls<Key, Input> {
    fn default() -> Self {
        Self { blocked: BTreeMap::new() }
    }
}

impl<Key: Clone + Ord, Input: Clone + Send + 'static> BlockingCalls<Key, Input> {
    /// Calls `function` for each input whose key is not blocked.
    pub(crate) fn run<Output: Send + 'static>(
        &mut self,
        calls: &[(Key, Input)],
        function: fn(&Input) -> Output,
    ) -> Outputs<Output> {
        self.blocked.retain(|_, blocked| !blocked.thread.is_finished());
        let mut outputs = Outputs { all: Vec::new(), cpu_time: Duration::ZERO };
        while outputs.all.len() < calls.len() {
            let Some(thread) = self.run_until_blocked(&calls[outputs.all.len()..], function, &mut outputs) else {
                break;
            };
            let Some((key, input)) = calls.get(outputs.all.len()).cloned() else { break };
            self.blocked.entry(key).or_insert(Blocked { input, since: Instant::now(), thread });
            outputs.all.push(None);
            // The caller decides which calls are still worth the risk.
            if self.blocked.len() == BLOCKED_MAX {
                break;
            }
        }
        outputs.all.resize_with(calls.len(), || None);
        outputs
    }

    /// Whether so many threads are blocked that the caller must leave out the calls that are likely to block too.
    pub(crate) fn is_full(&self) -> bool {
        self.blocked.len() >= BLOCKED_MAX
    }

    /// The inputs of the calls that have been blocked for at least this time.
    pub(crate) fn blocked_for(&self, time: Duration) -> impl Iterator<Item = &Input> {
        let blocked = self.blocked.values().filter(move |it| !it.thread.is_finished() && it.since.elapsed() >= time);
        blocked.map(|blocked| &blocked.input)
    }

    /// Adds the outputs of one thread. Returns the thread if it has blocked.
    fn run_until_blocked<Output: Send + 'static>(
        &self,
        calls: &[(Key, Input)],
        function: fn(&Input) -> Output,
        outputs: &mut Outputs<Output>,
    ) -> Option<JoinHandle<()>> {
        let inputs = calls.iter().map(|(key, input)| (!self.blocked.contains_key(key)).then(|| input.clone()));
        let inputs = Vec::from_iter(inputs);
        let (results, received) = mpsc::channel();
        let (end, ended) = mpsc::channel();
        let work = move || {
            if inputs.iter().all(|input| results.send(input.as_ref().map(function)).is_ok()) {
                let _ = end.send(thread_cpu_time());
            }
        };
        let thread = thread::Builder::new().name("scope-files".to_owned()).spawn(work).ok()?;
        loop {
            // To wait for each output would cost two context switches.
            let end = ended.recv_timeout(TIMEOUT);
            let count_before = outputs.all.len();
            outputs.all.extend(received.try_iter());
            if end != Err(RecvTimeoutError::Timeout) {
                outputs.cpu_time = end.unwrap_or_default();
                return None;
            }
            if outputs.all.len() == count_before {
                return Some(thread);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn a_call_that_blocks_is_skipped_until_it_returns_and_the_others_go_on() {
        let locks = [(); 3].map(|()| Arc::new(Mutex::new(())));
        let inputs = Vec::from_iter(locks.iter().cloned().enumerate());
        let mut calls = BlockingCalls::default();
        let mut wait_for_outputs = |want: [Option<()>; 3]| {
            testwait::wait_for("the outputs", || {
                let outputs = calls.run(&inputs, |lock| drop(lock.lock())).all;
                testwait::ensure(outputs == want, || format!("{outputs:?}"))
            });
        };
        let held = locks[1].lock();
        wait_for_outputs([Some(()), None, Some(())]);
        drop(held);
        wait_for_outputs([Some(()); 3]);
    }
}
