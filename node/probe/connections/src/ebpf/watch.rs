//! A thread that calls a function when the tracer reports something new, but at most once per 50 ms.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::io::Errno;
use topology::Netns;

use super::NewConnectionEvents;
use crate::PROCESS_SCAN_DELAY;

/// Minimum time between two calls. Reports in between are combined into one call.
const GAP: Duration = Duration::from_millis(50);

/// The thread that waits for reports. Dropping the `Watcher` stops the thread.
#[derive(Debug)]
pub struct Watcher {
    stop: Arc<OwnedFd>,
    thread: Option<JoinHandle<()>>,
}

/// The findings of the tracer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TracerNews {
    /// The network namespaces in which something is new.
    pub namespaces: Vec<Netns>,
    /// Whether a new process has a connection, and is old enough for the process table.
    pub has_new_process: bool,
}

/// Calls `wake` when the tracer finds something new. The first call is immediate, and two calls are at least 50 ms apart.
///
/// # Errors
/// If the thread or its file descriptor cannot be created.
pub fn watch(reports: NewConnectionEvents, wake: impl FnMut(TracerNews) + Send + 'static) -> io::Result<Watcher> {
    let stop = Arc::new(eventfd(0, EventfdFlags::CLOEXEC)?);
    let stopped = Arc::clone(&stop);
    let thread =
        std::thread::Builder::new().name("scope-ebpf".to_owned()).spawn(move || run(&stopped, reports, wake))?;
    Ok(Watcher { stop, thread: Some(thread) })
}

fn run(stop: &OwnedFd, mut reports: NewConnectionEvents, mut wake: impl FnMut(TracerNews)) {
    // The time of the next check of series clients. Until then, further clients do not wake the thread.
    let mut check_at: Option<Instant> = None;
    loop {
        let readable = [reports.as_fd()].into_iter().chain(check_at.is_none().then(|| reports.clients.as_fd()));
        if wait(stop, readable, check_at.map(|at| at.saturating_duration_since(Instant::now()))) != Ok(false) {
            return;
        }
        let mut news = TracerNews::default();
        if check_at.is_none_or(|at| at <= Instant::now()) {
            news.namespaces = reports.check_series_clients();
            news.has_new_process = !news.namespaces.is_empty();
            check_at = reports.clients.are_waiting().then(|| Instant::now() + PROCESS_SCAN_DELAY);
        }
        news.namespaces.extend(reports.clear());
        if !news.namespaces.is_empty() {
            wake(news);
            if wait(stop, [], Some(GAP)) != Ok(false) {
                return;
            }
        }
    }
}

/// Waits until one of the descriptors is readable, or for `timeout`. Returns whether the thread must stop.
fn wait<'a>(
    stop: &'a OwnedFd,
    readable: impl IntoIterator<Item = BorrowedFd<'a>>,
    timeout: Option<Duration>,
) -> Result<bool, Errno> {
    let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
    let descriptors = [stop.as_fd()].into_iter().chain(readable);
    let mut waiting: Vec<_> =
        descriptors.map(|descriptor| PollFd::from_borrowed_fd(descriptor, PollFlags::IN)).collect();
    loop {
        match poll(&mut waiting, timeout.as_ref()) {
            Ok(_) => return Ok(!waiting[0].revents().is_empty()),
            Err(Errno::INTR) => {}
            Err(error) => return Err(error),
        }
    }
}

impl Watcher {
    /// Whether the thread has ended although nobody stopped it: it could not wait for reports any more, or `wake` panicked.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        // The write fails only if the counter of the eventfd is full. The eventfd is then readable already.
        let _ = rustix::io::write(&*self.stop, &1_u64.to_ne_bytes());
        if let Some(thread) = self.thread.take() {
            // A panic in `wake` was printed when it happened.
            let _ = thread.join();
        }
    }
}
