//! The state that the worker thread of the names probe shares with the probe's rounds: the learned names, failures and CPU
//! time.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use probe_base::event_budget::EventBudget;
use probe_base::schedule::thread_cpu_time;
use tokio::sync::Notify;
use topology::Netns;

use super::askers::Asker;
use super::cache::DnsAnswerCache;
use super::failed_lookups::Batch;
use super::lookup_signals::DnsNamespace;
use super::reverse_lookup::ReverseLookups;
use crate::packet_socket::PACKETS;

/// Time for which the status reports dropped answers and names.
const DROPS_SHOWN: Duration = Duration::from_secs(60);

/// The learned names, and the lookups to do.
#[derive(Debug)]
pub(super) struct LearnedNames {
    /// Names from DNS answers on the network.
    pub(super) cache: DnsAnswerCache,
    /// Names from reverse lookups.
    pub(super) reverse: ReverseLookups,
    /// The DNS answers on the network that no round has taken yet.
    pub(super) responses: Batch<Asker>,
    /// The namespaces of the last scan of the connections probe.
    pub(super) namespaces: BTreeMap<Netns, DnsNamespace>,
}

impl LearnedNames {
    /// No names and no lookups.
    pub(super) fn new() -> Self {
        Self {
            cache: DnsAnswerCache::new(),
            reverse: ReverseLookups::new(),
            responses: Batch::default(),
            namespaces: BTreeMap::new(),
        }
    }
}

/// State shared by the worker thread and the probe's rounds.
#[derive(Debug)]
pub(super) struct NameWorkerState {
    pub(super) known: Mutex<LearnedNames>,
    snooping: Mutex<SnoopFailures>,
    /// Whether eBPF copies the messages at their sockets.
    is_at_sockets: AtomicBool,
    /// Notified when lookups may be due.
    pub(super) wanted: Notify,
    /// Why there is no worker thread.
    failure: Mutex<Option<String>>,
    /// CPU time spent so far, in nanoseconds, including the time that other threads spent for the worker. It only
    /// grows.
    spent: AtomicU64,
    /// CPU time of the worker thread at its last [`Self::account`]. Only the worker thread reads or changes this value.
    accounted: AtomicU64,
}

#[derive(Debug)]
struct SnoopFailures {
    /// Why DNS answers cannot be read.
    failure: Option<String>,
    dropped_at: Option<Instant>,
    /// That of the packet socket.
    budget: EventBudget,
}

/// Whether DNS answers are read, and what is wrong.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SnoopingStatus {
    /// Whether answers are read.
    pub(super) works: bool,
    /// Why no answers are read, or why some are missing.
    pub(super) problem: Option<String>,
}

impl NameWorkerState {
    /// The state before the thread starts. It shows no problem.
    pub(super) fn new() -> Self {
        Self {
            known: Mutex::new(LearnedNames::new()),
            snooping: Mutex::new(SnoopFailures {
                failure: None,
                dropped_at: None,
                budget: EventBudget::new(PACKETS, Instant::now()),
            }),
            is_at_sockets: AtomicBool::new(false),
            wanted: Notify::new(),
            failure: Mutex::default(),
            spent: AtomicU64::new(0),
            accounted: AtomicU64::new(0),
        }
    }

    /// Calls `work` with the learned names, to read or change them.
    pub(super) fn with<T>(&self, work: impl FnOnce(&mut LearnedNames) -> T) -> T {
        work(&mut self.known.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// A counter that grows when an address gets a new name.
    pub(super) fn names_revision(&self) -> u64 {
        self.with(|known| known.cache.revision() + known.reverse.lookup_revision())
    }

    /// Wakes the worker, because lookups may be due.
    pub(super) fn wake_look_ups(&self) {
        self.wanted.notify_one();
    }

    /// Whether DNS answers are read at `now`, and what is wrong.
    pub(super) fn snooping(&self, now: Instant) -> SnoopingStatus {
        let state = self.snooping.lock().unwrap_or_else(PoisonError::into_inner);
        let has_dropped = state.dropped_at.is_some_and(|at| now.saturating_duration_since(at) < DROPS_SHOWN);
        let dropped = has_dropped.then(|| "too many DNS answers: some names are missing".to_owned());
        let gap = dropped.or_else(|| state.budget.problem(now, "DNS names and failed look-ups"));
        SnoopingStatus { works: state.failure.is_none(), problem: state.failure.clone().or(gap) }
    }

    pub(super) fn snoops(&self) {
        self.snooping.lock().unwrap_or_else(PoisonError::into_inner).failure = None;
    }

    pub(super) fn fails_to_snoop(&self, reason: String) {
        self.snooping.lock().unwrap_or_else(PoisonError::into_inner).failure = Some(reason);
    }

    pub(super) fn dropped(&self, now: Instant) {
        self.snooping.lock().unwrap_or_else(PoisonError::into_inner).dropped_at = Some(now);
    }

    pub(super) fn is_at_sockets(&self) -> bool {
        self.is_at_sockets.load(Ordering::Relaxed)
    }

    pub(super) fn set_at_sockets(&self, is_at_sockets: bool) {
        self.is_at_sockets.store(is_at_sockets, Ordering::Relaxed);
    }

    /// Counts packets that the packet socket has rejected. Returns the time for which it must be closed now.
    pub(super) fn count_packets(&self, now: Instant, packets: u32) -> Option<Duration> {
        let mut state = self.snooping.lock().unwrap_or_else(PoisonError::into_inner);
        state.budget.spend(now, packets.into());
        let pause = state.budget.pause(now)?;
        drop(state);
        self.with(|known| known.responses.is_cut = true);
        Some(pause)
    }

    /// Adds the CPU time of this thread since the last call. Only the worker thread may call this method.
    pub(super) fn account(&self) {
        let now = nanoseconds(thread_cpu_time());
        let before = self.accounted.swap(now, Ordering::Relaxed);
        self.spent.fetch_add(now.saturating_sub(before), Ordering::Relaxed);
    }

    /// Adds CPU time that another thread spent for the worker.
    pub(super) fn spend(&self, cpu_time: Duration) {
        self.spent.fetch_add(nanoseconds(cpu_time), Ordering::Relaxed);
    }

    /// CPU time spent so far.
    pub(super) fn cpu_time(&self) -> Duration {
        Duration::from_nanos(self.spent.load(Ordering::Relaxed))
    }

    /// Why there is no worker thread, if there is none.
    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = failure;
    }

    /// Called when the worker thread ends. Adds its last CPU time and resets the counter for the next thread. If the
    /// thread panicked while it changed the names, they are cleared.
    pub(super) fn ends(&self) {
        self.account();
        self.accounted.store(0, Ordering::Relaxed);
        if self.known.is_poisoned() {
            self.with(|known| *known = LearnedNames::new());
            self.known.clear_poison();
        }
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
