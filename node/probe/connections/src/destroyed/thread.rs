//! The thread that receives the notifications of ended connections, and the queue between this thread and the probe.

use std::fmt;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use limits::Backoff;
use parking_lot::{Mutex, MutexGuard};
use probe_base::schedule::{restart_after_panic, thread_cpu_time};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::io::Errno;
use topology::Netns;

use super::nsid::NetnsIds;
use super::{
    DestroyListener, DestroyListenerError, DestroyListenerHealth, DestroyNotification, DestroyedConnection,
    DestroyedConnectionBatch,
};
use crate::netns::NetnsProcesses;

/// Maximum number of notifications in the queue, 104 bytes each. The queue can store three seconds of notifications if 10,000
/// connections end per second. If it is full, further notifications are dropped and counted.
const QUEUE_MAX: usize = 30_000;
/// Pause after notifications were received, so that the thread reads many of them at once. The socket's buffer stores the
/// notifications that arrive during the pause.
const PAUSE: Duration = Duration::from_millis(100);
/// Limits for the backoff before a failed listener is opened again.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// Starts the thread, in the network namespace that the calling thread is in. `proc_root` is usually `/proc`. The thread
/// ends when the returned feed is dropped.
#[must_use]
pub fn spawn(proc_root: &Path) -> DestroyedConnectionFeed {
    let first = DestroyListener::open();
    let shared = Arc::new(SharedNotificationQueue::new(health(&first)));
    let own = std::fs::metadata("/proc/thread-self/ns/net").map(|link| Netns(link.ino())).ok();
    let started = start(&shared, first);
    let thread = started
        .map_err(|errno| shared.lock().health = DestroyListenerHealth::Failed(DestroyListenerError::Thread(errno)))
        .ok();
    DestroyedConnectionFeed { proc_root: proc_root.to_owned(), own, ids: NetnsIds::default(), shared, thread }
}

fn health(opened: &Result<DestroyListener, DestroyListenerError>) -> DestroyListenerHealth {
    opened.as_ref().map_or_else(|error| DestroyListenerHealth::Failed(*error), DestroyListener::health)
}

fn start(
    shared: &Arc<SharedNotificationQueue>,
    first: Result<DestroyListener, DestroyListenerError>,
) -> Result<(Arc<OwnedFd>, JoinHandle<()>), Errno> {
    let stop_event = Arc::new(eventfd(0, EventfdFlags::CLOEXEC)?);
    let thread_queue = Arc::clone(shared);
    let thread_stop_event = Arc::clone(&stop_event);
    let thread = std::thread::Builder::new().name("scope-destroyed".to_owned());
    let mut first = Some(first);
    let run_thread = move || {
        let work = || run(first.take().unwrap_or_else(DestroyListener::open), &thread_queue, &thread_stop_event);
        restart_after_panic(work, |due| {
            thread_queue.lock().health = DestroyListenerHealth::Failed(DestroyListenerError::Panicked);
            !wait_for_stop(&thread_stop_event, due.saturating_duration_since(Instant::now()))
        });
    };
    match thread.spawn(run_thread) {
        Ok(running) => Ok((stop_event, running)),
        Err(error) => Err(Errno::from_io_error(&error).unwrap_or(Errno::AGAIN)),
    }
}

/// The connections that the thread received. Dropping this stops the thread and waits for its end.
pub struct DestroyedConnectionFeed {
    proc_root: PathBuf,
    own: Option<Netns>,
    ids: NetnsIds,
    shared: Arc<SharedNotificationQueue>,
    thread: Option<(Arc<OwnedFd>, JoinHandle<()>)>,
}

impl DestroyedConnectionFeed {
    /// The connections in `namespaces` that ended since the last call. Call this from the network namespace in which the
    /// thread was started.
    pub fn drain(&mut self, namespaces: &NetnsProcesses) -> DestroyedConnectionBatch {
        let NotificationQueue { queue, dropped, overruns, cpu_time, health } = self.shared.take();
        self.ids.update(&self.proc_root, namespaces);
        let count = queue.len();
        let destroyed: Vec<_> = queue.into_iter().filter_map(|ended| self.find_namespace(ended)).collect();
        let unknown_netns = count - destroyed.len();
        DestroyedConnectionBatch { destroyed, unknown_netns, dropped, overruns, cpu_time, health }
    }

    fn find_namespace(
        &self,
        DestroyNotification { nsid, local, remote, cookie, counters, direction }: DestroyNotification,
    ) -> Option<DestroyedConnection> {
        let netns = nsid.map_or(self.own, |id| self.ids.get(id))?;
        Some(DestroyedConnection { netns, local, remote, cookie, counters, direction })
    }
}

impl fmt::Debug for DestroyedConnectionFeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DestroyedConnectionFeed").field("health", &self.shared.lock().health).finish_non_exhaustive()
    }
}

impl Drop for DestroyedConnectionFeed {
    fn drop(&mut self) {
        let Some((stop_event, thread)) = self.thread.take() else { return };
        // The write fails only if the counter is full, after 2^64 writes.
        let _ = rustix::io::write(&*stop_event, &1_u64.to_ne_bytes());
        // `join` returns an error if the thread panicked. The thread has ended in this case too.
        let _ = thread.join();
    }
}

#[derive(Debug)]
struct SharedNotificationQueue(Mutex<NotificationQueue>);

#[derive(Debug)]
struct NotificationQueue {
    queue: Vec<DestroyNotification>,
    dropped: u64,
    overruns: u64,
    cpu_time: Duration,
    health: DestroyListenerHealth,
}

impl NotificationQueue {
    fn empty(health: DestroyListenerHealth) -> Self {
        Self { queue: Vec::new(), dropped: 0, overruns: 0, cpu_time: Duration::ZERO, health }
    }
}

impl SharedNotificationQueue {
    fn new(health: DestroyListenerHealth) -> Self {
        Self(Mutex::new(NotificationQueue::empty(health)))
    }

    fn lock(&self) -> MutexGuard<'_, NotificationQueue> {
        self.0.lock()
    }

    fn take(&self) -> NotificationQueue {
        let mut received = self.lock();
        let empty = NotificationQueue::empty(received.health);
        std::mem::replace(&mut *received, empty)
    }

    fn put(&self, ended: &mut Vec<DestroyNotification>, overruns: u64, cpu_time: Duration) {
        let mut received = self.lock();
        let room = QUEUE_MAX.saturating_sub(received.queue.len()).min(ended.len());
        received.dropped += (ended.len() - room) as u64;
        received.queue.extend(ended.drain(..room));
        received.overruns += overruns;
        received.cpu_time += cpu_time;
        ended.clear();
    }
}

/// Receives notifications. When the listener fails, this function waits and then opens a new one.
fn run(first: Result<DestroyListener, DestroyListenerError>, shared: &SharedNotificationQueue, stop_event: &OwnedFd) {
    let mut opened = first;
    let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
    loop {
        shared.lock().health = health(&opened);
        let failed = match opened {
            Ok(mut listener) => {
                backoff.succeeded(Instant::now());
                match listen(&mut listener, shared, stop_event) {
                    Ok(ListenerStopped) => return,
                    Err(error) => error,
                }
            }
            Err(error) => error,
        };
        shared.lock().health = DestroyListenerHealth::Failed(failed);
        if wait_for_stop(stop_event, backoff.failed(Instant::now())) {
            return;
        }
        opened = DestroyListener::open();
    }
}

/// The listener stopped, because the feed was dropped.
struct ListenerStopped;

fn listen(
    listener: &mut DestroyListener,
    shared: &SharedNotificationQueue,
    stop_event: &OwnedFd,
) -> Result<ListenerStopped, DestroyListenerError> {
    let mut ended = Vec::new();
    let mut spent = thread_cpu_time();
    loop {
        let mut descriptors = [PollFd::new(&*listener, PollFlags::IN), PollFd::new(stop_event, PollFlags::IN)];
        match poll(&mut descriptors, None) {
            Ok(_) if !descriptors[1].revents().is_empty() => return Ok(ListenerStopped),
            Ok(_) | Err(Errno::INTR) => {}
            Err(errno) => return Err(DestroyListenerError::Netlink(errno)),
        }
        let overruns = listener.receive(QUEUE_MAX, &mut ended)?;
        let before = std::mem::replace(&mut spent, thread_cpu_time());
        shared.put(&mut ended, overruns, spent.saturating_sub(before));
        if wait_for_stop(stop_event, PAUSE) {
            return Ok(ListenerStopped);
        }
    }
}

/// Waits until the thread must stop, but at most for `wait`. Returns whether the thread must stop.
fn wait_for_stop(stop_event: &OwnedFd, wait: Duration) -> bool {
    let timeout = Timespec { tv_sec: wait.as_secs().cast_signed(), tv_nsec: wait.subsec_nanos().into() };
    let mut descriptors = [PollFd::from_borrowed_fd(stop_event.as_fd(), PollFlags::IN)];
    poll(&mut descriptors, Some(&timeout)).is_ok_and(|ready| ready > 0)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use flows::TcpInfo;

    use super::*;

    fn ended(nsid: Option<i32>, port: u16) -> DestroyNotification {
        let local = SocketAddr::new([10, 0, 0, 1].into(), port);
        DestroyNotification { nsid, local, remote: local, cookie: None, counters: TcpInfo::default(), direction: None }
    }

    #[test]
    fn connections_that_do_not_fit_into_the_queue_are_counted() {
        let shared = SharedNotificationQueue::new(DestroyListenerHealth::Everywhere);
        shared.put(&mut vec![ended(None, 1); QUEUE_MAX - 1], 2, Duration::from_millis(3));
        shared.put(&mut vec![ended(None, 2); 5], 1, Duration::from_millis(4));
        let received = shared.take();
        assert_eq!((received.queue.len(), received.dropped, received.overruns), (QUEUE_MAX, 4, 3));
        assert_eq!((received.cpu_time, received.health), (Duration::from_millis(7), DestroyListenerHealth::Everywhere));
        let received = shared.take();
        assert_eq!((received.queue.len(), received.dropped, received.overruns), (0, 0, 0));
    }

    #[test]
    fn an_ended_connection_gets_its_namespace_by_the_id() {
        let own = Netns(1);
        let web = Netns(2);
        let db = Netns(3);
        let shared = Arc::new(SharedNotificationQueue::new(DestroyListenerHealth::Everywhere));
        let ids = NetnsIds::default();
        let mut feed = DestroyedConnectionFeed { proc_root: "/proc".into(), own: Some(own), ids, shared, thread: None };
        // columns: ids after an update, expected namespaces of notifications without an id, with id 0 and with id 1
        let steps = [
            (vec![(0, web)], [Some(own), Some(web), None]),
            (vec![(0, web), (1, db)], [Some(own), Some(web), Some(db)]),
            (vec![(0, db)], [Some(own), None, None]), // id 0 has a new namespace, so events with id 0 are ambiguous
            (vec![(0, db)], [Some(own), Some(db), None]),
        ];
        for (learned, want) in steps {
            feed.ids.set(&learned);
            let placed = [None, Some(0), Some(1)].map(|id| feed.find_namespace(ended(id, 80)).map(|end| end.netns));
            assert_eq!(placed, want, "{learned:?}");
        }
    }
}
