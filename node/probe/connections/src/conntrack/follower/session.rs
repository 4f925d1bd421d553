//! Follows conntrack through events or dumps, until a failure or until the events are turned on or off, by the kernel's
//! settings or by their budget.

use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use limits::{Rate, TokenBucket};
use probe_base::schedule::thread_cpu_time;
use tokio::sync::watch;
use topology::model::fact::{SourceMode, SourceState};

use super::schedule::{ConntrackDumpSchedule, POLL_EVERY, REPAIR_EVERY};
use super::{ConntrackHealth, SharedConntrackTable};
use crate::conntrack::reader::setting;
use crate::conntrack::{
    ConntrackChange, ConntrackEntry, ConntrackEventFilter, ConntrackListener, ConntrackListenerOptions, ENTRIES_MAX,
    dump, has_ipvs,
};
use crate::loss::LOSS_SHOWN;
use crate::netlink::{DumpExtent, NetlinkError};

/// Pause after all waiting events were read. Events that arrive during the pause are read together, so the thread wakes up
/// less often. The pause delays an update of the table by at most this time.
const GATHER: Duration = Duration::from_millis(20);
/// Interval of the health reports while only the CPU time changes.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// The budget for events about new and changed entries. Applications pay for them, because the kernel builds each event while it
/// handles a packet: a saturated nginx lost 30 % at 8,600 connections a second. Removals do not count, because they come in bursts.
const EVENT_BUDGET: Rate = Rate::per_second(4_000, 20_000);
/// Minimum time for which dumps replace the events after these have exceeded their budget.
const EVENTS_PAUSE: Duration = Duration::from_mins(1);

/// Why conntrack cannot be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ConntrackSessionError {
    /// The conntrack module is not loaded. No request was sent, because a request might load it.
    #[error("the kernel does not track connections: no nf_conntrack module is loaded")]
    Absent,
    /// A dump or the listener failed.
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
}

/// State of the thread. It is kept from one [`run`](Self::run) to the next.
pub(super) struct ConntrackSession<'a> {
    shared: &'a SharedConntrackTable,
    proc_root: PathBuf,
    health_sender: &'a watch::Sender<ConntrackHealth>,
    reported_at: Option<Instant>,
    /// Whether the CPU time has changed since the last health report.
    is_behind: bool,
    entries: Vec<ConntrackEntry>,
    changes: Vec<ConntrackChange>,
    losses: u64,
    resyncs: u64,
    lost_at: Option<Instant>,
    /// Value of `ConntrackTable::forgotten` at the last dump.
    forgotten: u64,
    is_too_small: bool,
    /// Set while the events pause.
    paused_at: Option<Instant>,
}

impl<'a> ConntrackSession<'a> {
    /// Creates a session whose counters start with the values of the last health report.
    pub(super) fn new(
        shared: &'a SharedConntrackTable,
        proc_root: &Path,
        health_sender: &'a watch::Sender<ConntrackHealth>,
    ) -> Self {
        let last = health_sender.borrow();
        let losses = last.losses;
        let resyncs = last.resyncs;
        drop(last);
        Self {
            shared,
            proc_root: proc_root.to_owned(),
            health_sender,
            reported_at: None,
            is_behind: false,
            entries: Vec::new(),
            changes: Vec::new(),
            losses,
            resyncs,
            lost_at: None,
            forgotten: 0,
            is_too_small: false,
            paused_at: None,
        }
    }

    /// Follows conntrack until the thread is stopped, or until events are turned on or off.
    ///
    /// # Errors
    /// If the conntrack module is not loaded, or if a dump or the listener fails.
    pub(super) fn run(&mut self) -> Result<(), ConntrackSessionError> {
        if self.has_events()? { self.listen() } else { self.poll() }
    }

    fn has_events(&mut self) -> Result<bool, ConntrackSessionError> {
        self.paused_at.take_if(|at| at.elapsed() >= EVENTS_PAUSE);
        setting(&self.proc_root, "netfilter/nf_conntrack_count").ok_or(ConntrackSessionError::Absent)?;
        // A kernel without events does not have this setting.
        let are_on = setting(&self.proc_root, "netfilter/nf_conntrack_events").is_some_and(|events| events > 0);
        Ok(are_on && self.paused_at.is_none())
    }

    fn filter(&self) -> ConntrackEventFilter {
        ConntrackEventFilter { has_ipvs: has_ipvs(&self.proc_root) }
    }

    /// Keeps the table current with events.
    fn listen(&mut self) -> Result<(), ConntrackSessionError> {
        let mut filter = self.filter();
        let mut listener = ConntrackListener::open(ConntrackListenerOptions::new(filter))?;
        let mut repair = ConntrackDumpSchedule::new(REPAIR_EVERY, Instant::now());
        let mut has_caught_up = true;
        let mut budget = TokenBucket::default();
        let start = Instant::now();
        while !self.shared.is_stopped() {
            // Dump only when the event queue is empty. After a loss, the kernel drops all new events until we have read
            // the queue. If we dumped before that, the table would miss the events that are dropped after the dump.
            if has_caught_up && repair.wait(Instant::now()).is_zero() {
                if !self.has_events()? {
                    return Ok(());
                }
                let wanted = self.filter();
                if wanted != filter {
                    listener.filter(wanted)?;
                    filter = wanted;
                }
                self.resync(&mut repair)?;
            }
            let received = listener.receive(&mut self.changes)?;
            let weight = |change: &ConntrackChange| match change {
                ConntrackChange::Seen(entry) => filter.weight(entry),
                ConntrackChange::Gone(_) => 0,
            };
            let seen = self.changes.iter().map(weight).sum();
            self.apply();
            if !budget.try_take(start.elapsed(), seen, EVENT_BUDGET) {
                self.paused_at = Some(Instant::now());
                return Ok(());
            }
            if received.lost {
                self.losses += 1;
                self.lost_at = Some(Instant::now());
                repair.lost();
            }
            self.report_progress(EVENTS);
            has_caught_up = !received.more;
            if received.datagrams == 0 {
                self.shared.wait(Some(listener.as_fd()), repair.wait(Instant::now()).min(self.until_next_report()));
            } else if has_caught_up {
                self.shared.wait(None, GATHER);
            }
        }
        Ok(())
    }

    /// Keeps the table current with dumps alone.
    fn poll(&mut self) -> Result<(), ConntrackSessionError> {
        let mut repair = ConntrackDumpSchedule::new(POLL_EVERY, Instant::now());
        while !self.shared.is_stopped() {
            if repair.wait(Instant::now()).is_zero() {
                if self.has_events()? {
                    return Ok(());
                }
                self.resync(&mut repair)?;
            }
            self.report_progress(DUMPS);
            self.shared.wait(None, repair.wait(Instant::now()).min(self.until_next_report()));
        }
        Ok(())
    }

    fn resync(&mut self, repair: &mut ConntrackDumpSchedule) -> Result<(), ConntrackSessionError> {
        let before = thread_cpu_time();
        self.entries.clear();
        let extent = dump(ENTRIES_MAX, &mut self.entries)?;
        let mut table = self.shared.table();
        table.resync(&self.entries, extent, Instant::now());
        let forgotten = table.forgotten();
        drop(table);
        self.entries = Vec::new(); // frees much memory until the next dump
        self.is_too_small = extent == DumpExtent::Truncated || forgotten > self.forgotten;
        self.forgotten = forgotten;
        self.resyncs += 1;
        repair.dumped(Instant::now(), thread_cpu_time().saturating_sub(before));
        Ok(())
    }

    fn apply(&mut self) {
        if self.changes.is_empty() {
            return;
        }
        let now = Instant::now();
        let mut table = self.shared.table();
        let mut new_udp = self.shared.new_udp();
        for change in self.changes.drain(..) {
            if new_udp.observe(&change, now) {
                self.shared.nudge.trigger_early_round();
            }
            table.apply(change, now);
        }
    }

    /// Time until the next health report is due, if no event or dump comes first.
    fn until_next_report(&self) -> Duration {
        let until_forgiven = self.lost_at.map(|at| LOSS_SHOWN.saturating_sub(at.elapsed()));
        let until_forgiven = until_forgiven.filter(|left| !left.is_zero()).unwrap_or(Duration::MAX);
        if self.is_behind { REPORT_EVERY.min(until_forgiven) } else { until_forgiven }
    }

    /// Reports that the source is off, and why.
    pub(super) fn report_failure(&mut self, reason: String) {
        self.report(SourceState::Off, "", reason);
    }

    fn report_progress(&mut self, mode: &'static str) {
        let mut reasons = Vec::new();
        if self.paused_at.is_some() {
            reasons.push(
                "too many new connections: events would slow them down, so short flows can be missing".to_owned(),
            );
        } else if mode == DUMPS {
            reasons.push("net.netfilter.nf_conntrack_events is 0: short flows are missing; set it to 2".to_owned());
        }
        if self.lost_at.is_some_and(|at| at.elapsed() < LOSS_SHOWN) {
            reasons.push("events came faster than they could be read: short flows are missing".to_owned());
        }
        if self.is_too_small {
            reasons.push(format!("too many connections are tracked: only {ENTRIES_MAX} are kept"));
        }
        let state = if reasons.is_empty() { SourceState::Ok } else { SourceState::Degraded };
        self.report(state, mode, reasons.join("; "));
    }

    /// Reports the health, and logs it if the state, the mode or the reason changed.
    fn report(&mut self, state: SourceState, mode: &'static str, reason: String) {
        let last = self.health_sender.borrow();
        let is_first = last.mode == SourceMode::Starting;
        let is_other = (last.state, &last.mode, &last.reason) != (state, &mode.into(), &reason);
        let is_same = !is_other && (last.losses, last.resyncs) == (self.losses, self.resyncs);
        drop(last);
        self.is_behind = is_same && self.reported_at.is_some_and(|at| at.elapsed() < REPORT_EVERY);
        if self.is_behind {
            return;
        }
        self.reported_at = Some(Instant::now());
        match state {
            _ if !is_other => {}
            SourceState::Ok => tracing::info!(mode, "following conntrack"),
            _ => tracing::warn!(?state, mode, reason, "conntrack data is incomplete or missing"),
        }
        let losses = self.losses;
        let resyncs = self.resyncs;
        let cpu = thread_cpu_time();
        self.health_sender.send_replace(ConntrackHealth { state, mode: mode.into(), reason, losses, resyncs, cpu });
        if is_first {
            self.shared.nudge.trigger_early_round();
        }
    }
}

const EVENTS: &str = "events";
const DUMPS: &str = "dumps";
