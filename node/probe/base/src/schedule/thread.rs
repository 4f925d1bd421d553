//! The thread of a probe. It waits until a round is due or requested, runs the round, and sends its updates.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use limits::Backoff;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};

use super::{ClockReading, ProbeSchedule, RoundScheduler, Watchdog, read_clocks, thread_cpu_time};
use crate::{ProbeUpdate, SourceId, UpdateSender};

/// The result of one round of a probe.
#[derive(Debug)]
pub struct RoundReport {
    /// Updates for the hub, in this order.
    pub updates: Vec<ProbeUpdate>,
    /// The status of the probe. It is sent to the hub only if it changed.
    pub status: SourceStatus,
    /// CPU time that other threads spent for the probe. It counts towards the budget like the CPU time of the probe's own
    /// thread.
    pub other_threads_cpu_time: Duration,
}

/// Requests an early round of a probe, for example because a process started or ended. A request is cheap and never blocks.
/// Several requests before a round cause only one round.
#[derive(Clone, Debug, Default)]
pub struct EarlyRoundTrigger(Arc<RoundSignal>);

#[derive(Debug, Default)]
struct RoundSignal {
    requests: Mutex<RoundRequests>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct RoundRequests {
    now: RoundRequest,
    /// The first and the last time for which a later round was requested. The last round serves all requests in between.
    later: Option<(Instant, Instant)>,
}

impl RoundRequests {
    fn add_later(&mut self, at: Instant) {
        self.later = Some(self.later.map_or((at, at), |(first, last)| (first.min(at), last.max(at))));
    }

    /// Returns the request that is due at `now`, and clears it unless it stops the probe.
    fn take(&mut self, now: Instant) -> RoundRequest {
        if self.now == RoundRequest::Stopped {
            return RoundRequest::Stopped;
        }
        if let Some((_, last)) = self.later.filter(|(first, _)| *first <= now) {
            self.later = (last > now).then_some((last, last));
            self.now = RoundRequest::Nudged;
        }
        std::mem::take(&mut self.now)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RoundRequest {
    #[default]
    Quiet,
    Nudged,
    Stopped,
}

impl EarlyRoundTrigger {
    /// Requests an early round.
    pub fn trigger_early_round(&self) {
        self.raise(RoundRequest::Nudged);
    }

    /// Requests an early round that begins after `delay`, even if other rounds run before.
    pub fn trigger_round_after(&self, delay: Duration) {
        self.lock().add_later(Instant::now() + delay);
        self.0.changed.notify_all();
    }

    fn stop(&self) {
        self.raise(RoundRequest::Stopped);
    }

    fn raise(&self, signal: RoundRequest) {
        let mut current = self.lock();
        if current.now != RoundRequest::Stopped {
            current.now = signal;
        }
        drop(current);
        self.0.changed.notify_all();
    }

    /// Waits until `due` and ignores requests for rounds. Returns false if the probe has been stopped.
    fn backoff(&self, due: Instant) -> bool {
        loop {
            match self.wait_until(due) {
                RoundRequest::Quiet => return true,
                RoundRequest::Nudged => {}
                RoundRequest::Stopped => return false,
            }
        }
    }

    /// Waits until `due` or the next signal, and clears a request for a round. `Quiet` means that `due` has come.
    fn wait_until(&self, due: Instant) -> RoundRequest {
        let mut current = self.lock();
        loop {
            let now = Instant::now();
            let request = current.take(now);
            if request != RoundRequest::Quiet || due <= now {
                return request;
            }
            let left = current.later.map_or(due, |(first, _)| first.min(due)).saturating_duration_since(now);
            self.0.changed.wait_for(&mut current, left);
        }
    }

    fn lock(&self) -> MutexGuard<'_, RoundRequests> {
        self.0.requests.lock()
    }
}

/// Runs the rounds of a probe in its own thread, as `schedule` says, until `stop` is cancelled or the hub is gone.
/// `start` creates the probe. If a round panics, `start` is called again after a backoff: see [`supervise`]. The returned
/// task ends when the thread ends. After `stop`, a waiting thread ends at once, and a working thread after its current
/// round.
///
/// Each probe needs its own [`EarlyRoundTrigger`], because the trigger also stops the thread.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn<R: FnMut(ClockReading) -> RoundReport>(
    schedule: ProbeSchedule,
    updates: UpdateSender,
    nudge: EarlyRoundTrigger,
    stop: CancellationToken,
    mut start: impl FnMut() -> R + Send + 'static,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        let (ended, has_ended) = oneshot::channel::<()>();
        let of_thread = updates.clone();
        let trigger = nudge.clone();
        let runtime = Handle::current();
        let watchdog = Watchdog::start(schedule.sources(), updates.clone());
        // A probe may start tokio tasks when it is created, so create it within the runtime.
        let mut start = move || {
            let _entered = runtime.enter();
            start()
        };
        let started = std::thread::Builder::new().name(format!("scope-{}", schedule.name)).spawn(move || {
            let _dropped_at_the_end = ended;
            let work = || run(schedule, &of_thread, &trigger, &watchdog, &mut start());
            supervise(schedule, &of_thread, |due| trigger.backoff(due), work);
        });
        match started {
            Err(error) => {
                for last in failure_updates(schedule, &format!("cannot start its thread: {error}")) {
                    // The hub may be gone.
                    let _ = updates.send(last).await;
                }
            }
            Ok(thread) => {
                tokio::select! {
                    () = stop.cancelled() => nudge.stop(),
                    _ = has_ended => {}
                }
                // `supervise` has already reported how the thread ended.
                let _ = tokio::task::spawn_blocking(move || thread.join()).await;
            }
        }
    })
}

/// Runs `work`, which is a whole probe, on this thread until it returns. After a panic, the hub gets the status `Off` and an
/// empty set of facts. Then `pause` waits until the given time, and `work` runs again. If `pause` returns false, the probe
/// ends.
///
/// # Panics
/// If `work` panics and this was called in an async task.
pub fn supervise(
    schedule: ProbeSchedule,
    updates: &UpdateSender,
    mut backoff: impl FnMut(Instant) -> bool,
    work: impl FnMut(),
) {
    restart_after_panic(work, |due| {
        let mut last_words =
            failure_updates(schedule, "the probe crashed and will be started again; see the log").into_iter();
        last_words.all(|last| updates.blocking_send(last).is_ok()) && backoff(due)
    });
}

/// Runs `work` until it returns. After a panic, `failed` gets the time of the next attempt. If `failed` returns true, `work`
/// runs again.
pub fn restart_after_panic(mut work: impl FnMut(), mut failed: impl FnMut(Instant) -> bool) {
    let mut backoff = Backoff::default();
    loop {
        backoff.succeeded(Instant::now());
        // After a panic, `work` starts with new state, so it never uses state that was left half changed.
        if catch_unwind(AssertUnwindSafe(&mut work)).is_ok() {
            return;
        }
        let now = Instant::now();
        if !failed(now + backoff.failed(now)) {
            return;
        }
    }
}

/// The updates after a failure of a probe. The status comes first, because it allows other sources to replace the facts
/// of the probe. The facts of a container runtime stay, because its containers continue to run.
fn failure_updates(schedule: ProbeSchedule, reason: &str) -> Vec<ProbeUpdate> {
    tracing::error!(probe = %schedule.name, reason, "probe failed");
    let off = || SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason: reason.to_owned() };
    let statuses = schedule.sources().map(|name| ProbeUpdate::Status(name, off()));
    let emptied = schedule.sources().filter(|name| !name.is_runtime());
    statuses.chain(emptied.map(|name| ProbeUpdate::Facts(name, BTreeMap::new()))).collect()
}

/// Runs rounds and waits between them. Returns when the probe is stopped or the hub is gone.
fn run(
    schedule: ProbeSchedule,
    updates: &UpdateSender,
    nudge: &EarlyRoundTrigger,
    watchdog: &Watchdog,
    round: &mut impl FnMut(ClockReading) -> RoundReport,
) {
    let mut reporter = RoundReporter::new(schedule, updates);
    loop {
        let now = read_clocks();
        if reporter.report(round(now)).is_err() {
            return;
        }
        watchdog.finish_round(reporter.pace.interval());
        if !wait(&reporter.pace, nudge, now.clock) {
            return;
        }
    }
}

/// Sends the results of rounds to the hub, and their cost to the scheduler.
struct RoundReporter<'a> {
    name: SourceId,
    updates: &'a UpdateSender,
    pace: RoundScheduler,
    /// CPU time of this thread up to the end of the last round.
    spent: Duration,
    published_status: Option<SourceStatus>,
}

/// The hub has ended, because the program is ending.
struct HubDisconnected;

impl<'a> RoundReporter<'a> {
    fn new(schedule: ProbeSchedule, updates: &'a UpdateSender) -> Self {
        let pace = RoundScheduler::new(schedule, Instant::now());
        Self { name: schedule.name, updates, pace, spent: thread_cpu_time(), published_status: None }
    }

    /// Reports a round that this thread has just run.
    fn report(&mut self, round: RoundReport) -> Result<(), HubDisconnected> {
        let RoundReport { mut updates, status, other_threads_cpu_time: elsewhere } = round;
        if self.published_status.as_ref() != Some(&status) {
            self.published_status = Some(status.clone());
            updates.push(ProbeUpdate::Status(self.name, status));
        }
        updates.extend(self.pace.report(Instant::now()).map(|cost| ProbeUpdate::Cost(self.name, cost)));
        for update in updates {
            self.updates.blocking_send(update).map_err(|_| HubDisconnected)?;
        }
        let before = std::mem::replace(&mut self.spent, thread_cpu_time());
        self.pace.record(Instant::now(), self.spent.saturating_sub(before) + elsewhere);
        Ok(())
    }
}

/// Waits until the next round is due. The last round began at `began`. Returns false if the probe has been stopped.
fn wait(pace: &RoundScheduler, nudge: &EarlyRoundTrigger, began: Instant) -> bool {
    let mut due = began + pace.interval();
    loop {
        match nudge.wait_until(due) {
            RoundRequest::Quiet => return true,
            RoundRequest::Nudged => due = due.min(pace.early(Instant::now())),
            RoundRequest::Stopped => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    fn schedule(base: Duration) -> ProbeSchedule {
        ProbeSchedule { name: SourceId::Process, other_sources: &[SourceId::Ebpf], base, budget: 0.5 }
    }

    fn round_with(state: SourceState) -> RoundReport {
        let status = SourceStatus { state, mode: SourceMode::None, reason: String::new() };
        RoundReport {
            updates: vec![ProbeUpdate::Cost(SourceId::Host, 7)],
            status,
            other_threads_cpu_time: Duration::ZERO,
        }
    }

    const LONG: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn a_waiting_probe_stops_at_once() {
        let (updates, mut hub) = mpsc::channel(8);
        let stop = CancellationToken::new();
        let probe = spawn(schedule(LONG), updates, EarlyRoundTrigger::default(), stop.clone(), || {
            |_| round_with(SourceState::Ok)
        });
        assert!(matches!(hub.recv().await, Some(ProbeUpdate::Cost(SourceId::Host, 7))));
        stop.cancel();
        tokio::time::timeout(LONG / 60, probe).await.expect("it does not wait for its next round").expect("no panic");
    }

    #[tokio::test]
    async fn an_early_round_runs_at_once_and_does_not_repeat_the_status() {
        let (updates, mut hub) = mpsc::channel(8);
        let nudge = EarlyRoundTrigger::default();
        let stop = CancellationToken::new();
        let probe = spawn(schedule(LONG), updates, nudge.clone(), stop.clone(), || |_| round_with(SourceState::Ok));
        assert!(matches!(hub.recv().await, Some(ProbeUpdate::Cost(..))));
        assert!(matches!(hub.recv().await, Some(ProbeUpdate::Status(SourceId::Process, _))));
        for _ in 0..3 {
            nudge.trigger_early_round();
            assert!(matches!(hub.recv().await, Some(ProbeUpdate::Cost(..))));
        }
        stop.cancel();
        probe.await.expect("no panic");
        assert!(hub.recv().await.is_none(), "the status is sent once");
    }

    #[tokio::test]
    async fn a_probe_ends_when_the_hub_is_gone() {
        let (updates, hub) = mpsc::channel(1);
        drop(hub);
        let stop = CancellationToken::new();
        spawn(schedule(LONG), updates, EarlyRoundTrigger::default(), stop, || |_| round_with(SourceState::Ok))
            .await
            .expect("no panic");
    }

    #[tokio::test]
    async fn after_a_panic_the_probe_is_off_and_starts_again() {
        let (updates, mut hub) = mpsc::channel(8);
        let stop = CancellationToken::new();
        let mut starts = 0;
        let probe = spawn(schedule(LONG), updates, EarlyRoundTrigger::default(), stop.clone(), move || {
            tokio::spawn(async {}); // a probe may have tasks
            starts += 1;
            let fails = starts == 1;
            move |_| if fails { panic!("wanted by this test") } else { round_with(SourceState::Ok) }
        });
        let mut received = Vec::new();
        while received.len() < 6 {
            received.push(match hub.recv().await.expect("more updates") {
                ProbeUpdate::Status(name, source) => format!("{name} {:?}", source.state),
                ProbeUpdate::Facts(name, facts) => format!("{name} {} facts", facts.len()),
                other => format!("{other:?}"),
            });
        }
        let off = ["process Off", "ebpf Off", "process 0 facts", "ebpf 0 facts"];
        assert_eq!(received[..4], off, "its earlier facts are removed");
        assert_eq!(received[4..], ["Cost(Host, 7)", "process Ok"]);
        stop.cancel();
        probe.await.expect("the task ends without a panic");
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_that_hangs_in_a_round_is_stalled_with_all_its_sources_until_the_round_ends() {
        let (updates, mut hub) = mpsc::channel(8);
        let (release, released) = std::sync::mpsc::channel::<()>();
        let released = Arc::new(Mutex::new(released));
        let stop = CancellationToken::new();
        let _probe = spawn(schedule(LONG), updates, EarlyRoundTrigger::default(), stop.clone(), move || {
            let released = released.clone();
            move |_| {
                let _ = released.lock().recv();
                round_with(SourceState::Ok)
            }
        });
        let mut next_change = async || loop {
            if let Some(ProbeUpdate::Stalled(source, is_stalled)) = hub.recv().await {
                break (source, is_stalled);
            }
        };
        assert_eq!([next_change().await, next_change().await], [(SourceId::Process, true), (SourceId::Ebpf, true)]);
        drop(release);
        assert_eq!([next_change().await, next_change().await], [(SourceId::Process, false), (SourceId::Ebpf, false)]);
        stop.cancel();
    }

    #[test]
    fn many_requests_for_later_rounds_cause_two_rounds() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut requests = RoundRequests { now: RoundRequest::Nudged, later: None };
        for seconds in [3, 2, 4, 5] {
            requests.add_later(at(seconds));
        }
        let rounds: Vec<u64> = (0..9).filter(|seconds| requests.take(at(*seconds)) == RoundRequest::Nudged).collect();
        assert_eq!(rounds, [0, 2, 5]);
    }

    #[test]
    fn only_a_stop_ends_a_backoff_early() {
        let nudge = EarlyRoundTrigger::default();
        let start = Instant::now();
        nudge.trigger_early_round();
        assert!(nudge.backoff(start + Duration::from_millis(20)) && start.elapsed() >= Duration::from_millis(20));
        nudge.stop();
        assert!(!nudge.backoff(start + LONG));
    }

    #[test]
    fn cpu_time_of_other_threads_counts_like_its_own() {
        let (updates, _hub) = mpsc::channel(8);
        let base = Duration::from_secs(1);
        let mut reporter = RoundReporter::new(schedule(base), &updates);
        let elsewhere = Duration::from_secs(8);
        assert!(
            reporter.report(RoundReport { other_threads_cpu_time: elsewhere, ..round_with(SourceState::Ok) }).is_ok()
        );
        // The smoothed cost is a quarter of 8 s. With a budget of one half, the interval is 4 s.
        assert!((base * 4..base * 5).contains(&reporter.pace.interval()), "{:?}", reporter.pace.interval());
        let received = reporter.pace.report(Instant::now() + elsewhere * 2);
        assert!(received.is_some_and(|share| (4_900..=5_100).contains(&share)), "8 of 16 s: {received:?}");
    }
}
