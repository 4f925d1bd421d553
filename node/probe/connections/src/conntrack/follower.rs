//! The thread that follows conntrack. It updates a [`ConntrackTable`] with the entries of the host's network namespace. It
//! reads events, or regular dumps if the kernel sends no events or too many. After a failure, the thread tries again.

mod schedule;
mod session;

use std::collections::HashSet;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use limits::Backoff;
use probe_base::schedule::EarlyRoundTrigger;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use topology::model::fact::{SourceMode, SourceState};

use super::ConntrackTable;
use super::new_udp::NewUdpConversations;
use crate::netlink::DumpExtent;
use session::{ConntrackSession, ConntrackSessionError};

/// State of the conntrack source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConntrackHealth {
    /// `Off` if conntrack cannot be followed. `Degraded` if entries may be missing.
    pub state: SourceState,
    /// How the thread learns of changes: "events" or "dumps". Empty if `state` is `Off`.
    pub mode: SourceMode,
    /// The problem and its solution. Contains no numbers that change, because each new text would be a new fact (invariant
    /// I3 in ARCHITECTURE.md).
    pub reason: String,
    /// Number of times that events were lost. The kernel does not report how many events were lost.
    pub losses: u64,
    /// Number of dumps so far, including the regular ones.
    pub resyncs: u64,
    /// CPU time of the thread so far.
    pub cpu: Duration,
}

impl ConntrackHealth {
    /// State before the first attempt.
    fn at_start() -> Self {
        let state = SourceState::Off;
        let mode = SourceMode::Starting;
        let reason = "not started yet".to_owned();
        Self { state, mode, reason, losses: 0, resyncs: 0, cpu: Duration::ZERO }
    }
}

/// Gives access to the table that the thread updates. All clones share the same table. The thread ends when the last clone
/// is dropped.
#[derive(Clone, Debug)]
pub struct ConntrackFollower {
    shared: Arc<SharedConntrackTable>,
    health: watch::Receiver<ConntrackHealth>,
    _ends_with: Arc<DropGuard>,
}

impl ConntrackFollower {
    /// Locks the table. Events wait in the kernel while it is locked.
    pub fn table(&self) -> MutexGuard<'_, ConntrackTable> {
        self.shared.table()
    }

    /// Takes the addresses of the clients and servers of new UDP conversations.
    #[must_use]
    pub fn take_new_udp_addresses(&self) -> HashSet<IpAddr> {
        self.shared.new_udp().take_addresses()
    }

    /// Current state of the source. The thread sends a new value when the state changes, and at most once a second if only
    /// the CPU time has changed. The channel is closed when the thread has ended.
    #[must_use]
    pub fn health(&self) -> watch::Receiver<ConntrackHealth> {
        self.health.clone()
    }
}

/// Starts a thread that follows conntrack of the network namespace that the calling thread is in. The thread ends when
/// `stop` is cancelled or when the last [`ConntrackFollower`] is dropped. Cancelling and dropping do not wait for the
/// thread, which may have to finish a dump first.
///
/// The first attempt and each new UDP conversation trigger an early round through `nudge`.
///
/// After a failure or a panic the thread tries again: first after a second, then after growing backoffs of up to five minutes.
/// [`ConntrackFollower::health`] gives the reason.
///
/// # Errors
/// If the thread or its file descriptor cannot be created.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(proc_root: &Path, nudge: EarlyRoundTrigger, stop: &CancellationToken) -> io::Result<ConntrackFollower> {
    let wakeup = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
    let shared = Arc::new(SharedConntrackTable::new(wakeup, nudge));
    let (health_sender, health) = watch::channel(ConntrackHealth::at_start());
    let of_thread = Arc::clone(&shared);
    let proc_root = proc_root.to_owned();
    std::thread::Builder::new().name("scope-conntrack".to_owned()).spawn(move || {
        run(
            &of_thread,
            Backoff::default().reset_after(BACKOFF_RESET_AFTER),
            || ConntrackSession::new(&of_thread, &proc_root, &health_sender),
            ConntrackSession::run,
        );
    })?;
    let stop = stop.child_token();
    let of_task = StopFollowerOnDrop(Arc::clone(&shared));
    let ends_with = stop.clone().drop_guard();
    tokio::spawn(async move {
        let _of_task = of_task;
        stop.cancelled().await;
    });
    Ok(ConntrackFollower { shared, health, _ends_with: Arc::new(ends_with) })
}

/// Stops the thread when this value is dropped. A task owns the value, so the thread stops when the task ends or when the
/// runtime shuts down.
struct StopFollowerOnDrop(Arc<SharedConntrackTable>);

impl Drop for StopFollowerOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// State shared by the thread and all [`ConntrackFollower`]s.
#[derive(Debug)]
struct SharedConntrackTable {
    table: Mutex<ConntrackTable>,
    new_udp: Mutex<NewUdpConversations>,
    nudge: EarlyRoundTrigger,
    /// An eventfd. It becomes readable when the thread must stop.
    wakeup: OwnedFd,
    is_stopped: AtomicBool,
}

impl SharedConntrackTable {
    fn new(wakeup: OwnedFd, nudge: EarlyRoundTrigger) -> Self {
        Self { table: Mutex::default(), new_udp: Mutex::default(), nudge, wakeup, is_stopped: AtomicBool::new(false) }
    }

    fn new_udp(&self) -> MutexGuard<'_, NewUdpConversations> {
        self.new_udp.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the table. If a thread panicked while it held the lock, the table may be inconsistent and is replaced by an
    /// empty one.
    fn table(&self) -> MutexGuard<'_, ConntrackTable> {
        self.table.lock().unwrap_or_else(|poisoned| {
            let mut table = poisoned.into_inner();
            *table = ConntrackTable::default();
            self.table.clear_poison();
            table
        })
    }

    fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
        self.wake();
    }

    fn wake(&self) {
        // The write fails only if the counter of the eventfd is full. The eventfd is then readable already.
        let _ = rustix::io::write(&self.wakeup, &1_u64.to_ne_bytes());
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Acquire)
    }

    /// Waits until `wakeup` or `other` is readable, or until `timeout` has passed. May return early.
    fn wait(&self, other: Option<BorrowedFd<'_>>, timeout: Duration) {
        let readable = |fd| PollFd::from_borrowed_fd(fd, PollFlags::IN);
        let mut fds: Vec<PollFd<'_>> = other.into_iter().chain([self.wakeup.as_fd()]).map(readable).collect();
        // If the timeout is too long for the kernel, `poll` waits without a timeout.
        let timeout = Timespec::try_from(timeout).ok();
        // The result is not needed, because the caller checks all conditions again.
        let _ = poll(&mut fds, timeout.as_ref());
        let _ = rustix::io::read(&self.wakeup, &mut [0; 8]);
    }
}

/// Calls `step` repeatedly until the thread is stopped, with a backoff after each failure. After a panic, the next call gets a
/// new session, and the table is replaced by an empty one.
fn run<'a>(
    shared: &SharedConntrackTable,
    mut backoff: Backoff,
    begin: impl Fn() -> ConntrackSession<'a>,
    mut step: impl FnMut(&mut ConntrackSession<'a>) -> Result<(), ConntrackSessionError>,
) {
    let mut session = begin();
    while !shared.is_stopped() {
        backoff.succeeded(Instant::now());
        // A panic can leave the session and the table in an inconsistent state. This is harmless, because both are replaced
        // after a panic.
        let reason = match catch_unwind(AssertUnwindSafe(|| step(&mut session))) {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => {
                session = begin();
                *shared.table() = ConntrackTable::default();
                "it crashed and will be started again; see the log".to_owned()
            }
        };
        session.report_failure(reason);
        let delay = backoff.failed(Instant::now());
        if delay > STALE {
            shared.table().resync(&[], DumpExtent::Whole, Instant::now());
        }
        rest(shared, Instant::now() + delay);
    }
}

/// If a session worked for at least this time before it failed, the next backoff is the shortest one again.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(300);

/// If the backoff before the next attempt is longer than this, all entries in the table are treated as ended. Conntrack itself
/// also removes a UDP flow after two minutes without traffic.
const STALE: Duration = Duration::from_secs(120);

fn rest(shared: &SharedConntrackTable, until: Instant) {
    loop {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() || shared.is_stopped() {
            return;
        }
        shared.wait(None, left);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;

    use super::*;
    use crate::conntrack::{ConntrackChange, ConntrackEntry, ConntrackTuple};
    use topology::model::fact::Protocol;

    fn flow() -> ConntrackChange {
        let [source, destination] = [([10, 40, 0, 2], 40_001).into(), ([10, 41, 0, 2], 53).into()];
        let original = ConntrackTuple { protocol: Protocol::Udp, source, destination };
        let reply = original.mirrored();
        let bytes = None;
        ConntrackChange::Seen(ConntrackEntry {
            original,
            reply,
            zone: 0,
            replied: true,
            assured: true,
            closed: false,
            bytes,
        })
    }

    #[test]
    fn after_a_panic_a_new_session_continues_with_an_empty_table() {
        let wakeup = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK).expect("a file descriptor is free");
        let shared = SharedConntrackTable::new(wakeup, EarlyRoundTrigger::default());
        let (health_sender, health) = watch::channel(ConntrackHealth { losses: 3, ..ConntrackHealth::at_start() });
        let begun = AtomicU32::new(0);
        let begin = || {
            begun.fetch_add(1, Ordering::Relaxed);
            ConntrackSession::new(&shared, Path::new("/proc"), &health_sender)
        };
        let mut steps = 0;
        run(&shared, Backoff::new(Duration::ZERO, Duration::ZERO), begin, |_| {
            steps += 1;
            match steps {
                1 => {
                    shared.table().apply(flow(), Instant::now());
                    panic!("on purpose");
                }
                2 => {
                    let mut table = shared.table();
                    assert!(table.is_empty());
                    table.apply(flow(), Instant::now());
                    panic!("on purpose, with the table locked");
                }
                3 => {
                    let health = health.borrow().clone();
                    assert_eq!((health.state, health.mode.as_str(), health.losses), (SourceState::Off, "", 3));
                    assert!(health.reason.contains("crashed"), "{}", health.reason);
                    assert!(shared.table().is_empty());
                    shared.table().apply(flow(), Instant::now());
                    Err(ConntrackSessionError::Absent)
                }
                _ => {
                    assert_eq!(health.borrow().reason, ConntrackSessionError::Absent.to_string());
                    assert_eq!(shared.table().len(), 1, "an error keeps the table");
                    shared.stop();
                    Ok(())
                }
            }
        });
        assert_eq!((steps, begun.into_inner()), (4, 3));
    }
}
