//! The eBPF source: loads the tracer, reads it in each round, reports its state, and loads it again after a failure.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flows::{ClosedUdpSocket, EndedConnections};
use limits::Backoff;
use parking_lot::Mutex;
use probe_base::schedule::share;
use probe_base::{ProbeUpdate, SourceId};
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::{Netns, ProcessId};

use crate::ebpf::{ConnectAttempts, Drained, Tracer, TracerNews, Watcher};
use crate::loss::LOSS_SHOWN;
use crate::netns::{HeldSocket, NAMESPACES_MAX, NetnsScanFocus};
use crate::{ConnectionProbeChannels, ebpf};

/// Interval between two reports of the CPU time.
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Explains what is missing on the map without eBPF.
const MISSING_WITHOUT_EBPF: &str = "connections shorter than a second can be missed, and their process is mostly unknown; refused connections are not seen";

/// Reads ended connections from the eBPF program.
#[derive(Debug)]
pub(crate) struct EbpfSource {
    proc_root: PathBuf,
    is_wanted: bool,
    tracer: Option<(Tracer, Watcher)>,
    /// Namespaces in which the tracer found something new since the last call of [`EbpfSource::scan_focus`].
    changed_namespaces: Arc<Mutex<HashSet<Netns>>>,
    /// Namespaces in which the tracer found something new between the last two calls of [`EbpfSource::scan_focus`].
    changed_before: HashSet<Netns>,
    backoff: Backoff,
    published_status: Option<SourceStatus>,
    published_losses: Option<u64>,
    /// Number of losses of earlier tracers, which have failed.
    losses_before: u64,
    /// The counters of the current tracer.
    drained: Drained,
    lost_at: Option<Instant>,
    /// The problem with the last list of socket holders.
    holders_problem: Option<String>,
    cpu_time: Duration,
    reported_at: Option<Instant>,
}

impl EbpfSource {
    pub(crate) fn new(proc_root: &Path, is_wanted: bool) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            is_wanted,
            tracer: None,
            changed_namespaces: Arc::default(),
            changed_before: HashSet::new(),
            backoff: Backoff::default(),
            published_status: None,
            published_losses: None,
            losses_before: 0,
            drained: Drained::default(),
            lost_at: None,
            holders_problem: None,
            cpu_time: Duration::ZERO,
            reported_at: None,
        }
    }

    /// Whether this source reports ended connections.
    pub(crate) fn is_active(&self) -> bool {
        self.tracer.is_some()
    }

    /// The namespaces that the next scan must read: those in which the tracer found something new, in this round or in the
    /// previous round. Two scans are needed, because a new connection appears in the kernel's socket tables a moment after
    /// the tracer reports it. The second value says whether the tracer has triggered this round.
    pub(crate) fn scan_focus(&mut self) -> (NetnsScanFocus, bool) {
        let mut changed = std::mem::take(&mut *self.changed_namespaces.lock());
        let is_triggered = !changed.is_empty();
        changed.extend(self.tracer.iter_mut().flat_map(|(tracer, _)| tracer.take_series()));
        let before = std::mem::replace(&mut self.changed_before, changed.clone());
        let focus =
            if self.is_active() { NetnsScanFocus::Only(&changed | &before) } else { NetnsScanFocus::Everywhere };
        (focus, is_triggered)
    }

    /// The inode and the process of each open socket of this host. `None` if the program does not run or the list failed.
    pub(crate) fn holders(&mut self) -> Option<Vec<(u64, ProcessId)>> {
        let (tracer, _) = self.tracer.as_mut()?;
        let mut holders = Vec::new();
        let response = tracer.holders(&mut holders).map_err(|error| error.to_string());
        self.holders_problem = holders_problem(&response);
        // After an error, the caller reads /proc instead. That is slower and has the same result.
        response.is_ok().then_some(holders)
    }

    /// Takes the attempts to connect since the last call.
    pub(crate) fn take_attempts(&mut self) -> Vec<ConnectAttempts> {
        self.tracer.as_mut().map_or_default(|(tracer, _)| tracer.take_attempts())
    }

    /// Takes the UDP sockets that were closed since the last call.
    pub(crate) fn take_closed_udp(&mut self) -> Vec<ClosedUdpSocket> {
        self.tracer.as_mut().map_or_default(|(tracer, _)| tracer.take_closed_udp())
    }

    /// Takes one socket of each network namespace from the last list of [`holders`](Self::holders).
    pub(crate) fn take_oldest_sockets(&mut self) -> BTreeMap<Netns, HeldSocket> {
        self.tracer.as_mut().map_or_default(|(tracer, _)| tracer.take_oldest_sockets())
    }

    /// The connections that ended since the last call. Adds the state of the source to `updates` if it changed. Loads the
    /// program if it does not run and a new attempt is due. The running program triggers early rounds through `channels`.
    pub(crate) fn take(
        &mut self,
        now: Instant,
        channels: &ConnectionProbeChannels,
        updates: &mut Vec<ProbeUpdate>,
    ) -> Vec<EndedConnections> {
        let mut source = SourceStatus { state: SourceState::Ok, mode: "tp_btf".into(), reason: String::new() };
        if !self.is_wanted {
            source = off(SourceMode::Disabled, format!("switched off by --no-ebpf: {MISSING_WITHOUT_EBPF}"));
        } else if self.tracer.is_none() && self.backoff.is_due(now) {
            if let Err(reason) = self.load(now, channels) {
                source = off(SourceMode::None, format!("{reason}; {MISSING_WITHOUT_EBPF}"));
            }
        } else if self.tracer.is_none() {
            source =
                self.published_status.clone().unwrap_or_else(|| off(SourceMode::None, MISSING_WITHOUT_EBPF.to_owned()));
        }
        let mut ended = Vec::new();
        if self.tracer.as_ref().is_some_and(|(_, watcher)| watcher.has_ended()) {
            self.fail(now);
            source = off(
                SourceMode::None,
                format!("the thread that waits for its events has ended; {MISSING_WITHOUT_EBPF}"),
            );
        }
        if let Some((tracer, _)) = &mut self.tracer {
            match tracer.drain(&mut ended) {
                Ok(drained) => {
                    if drained.has_lost_since(&self.drained) {
                        self.lost_at = Some(now);
                    }
                    self.drained = drained;
                    self.cpu_time += drained.cpu_time.unwrap_or_default();
                }
                Err(error) => {
                    self.fail(now);
                    source = off(SourceMode::None, format!("{error}; {MISSING_WITHOUT_EBPF}"));
                }
            }
        }
        if source.state == SourceState::Ok {
            self.degrade(now, &mut source);
        }
        self.report(now, source, updates);
        ended
    }

    fn load(&mut self, now: Instant, channels: &ConnectionProbeChannels) -> Result<(), String> {
        let nudge = channels.nudge.clone();
        let nudge_processes = channels.nudge_processes.clone();
        let changed = Arc::clone(&self.changed_namespaces);
        let loaded = Tracer::load(&self.proc_root).map_err(|error| error.to_string());
        let watched = loaded.and_then(|(tracer, reports)| {
            let watched = ebpf::watch(reports, move |TracerNews { namespaces, has_new_process }| {
                let mut changed = changed.lock();
                // A scan reads at most `NAMESPACES_MAX` namespaces, so more are not needed here.
                let room = NAMESPACES_MAX.saturating_sub(changed.len());
                changed.extend(namespaces.iter().take(room));
                drop(changed);
                nudge.trigger_early_round();
                if has_new_process {
                    nudge_processes.trigger_early_round();
                }
            });
            let watcher = watched.map_err(|error| error.to_string())?;
            Ok((tracer, watcher))
        });
        match watched {
            Ok(tracer) => {
                self.tracer = Some(tracer);
                self.backoff.succeeded(now);
                Ok(())
            }
            Err(reason) => {
                self.backoff.failed(now);
                Err(reason)
            }
        }
    }

    /// Adds the problems of a running program to the status. The text contains no count, because each new count would be a
    /// new fact (invariant I3 in ARCHITECTURE.md).
    fn degrade(&self, now: Instant, source: &mut SourceStatus) {
        let has_lost = self.lost_at.is_some_and(|at| now.saturating_duration_since(at) < LOSS_SHOWN);
        let lost = has_lost.then_some("it has missed some events of sockets: counts of connections may be too low");
        let reasons: Vec<&str> = lost.into_iter().chain(self.holders_problem.as_deref()).collect();
        if !reasons.is_empty() {
            source.state = SourceState::Degraded;
            source.reason = reasons.join("; ");
        }
    }

    fn fail(&mut self, now: Instant) {
        self.tracer = None;
        self.holders_problem = None;
        self.losses_before += std::mem::take(&mut self.drained).losses;
        self.backoff.failed(now);
    }

    fn report(&mut self, now: Instant, source: SourceStatus, updates: &mut Vec<ProbeUpdate>) {
        if self.published_status.as_ref() != Some(&source) {
            if source.state == SourceState::Off && self.is_wanted {
                tracing::warn!(source = %SourceId::Ebpf, reason = source.reason, "off; next attempt later");
            }
            self.published_status = Some(source.clone());
            updates.push(ProbeUpdate::Status(SourceId::Ebpf, source));
        }
        let losses = self.losses_before + self.drained.losses;
        if Some(losses) != self.published_losses {
            self.published_losses = Some(losses);
            updates.push(ProbeUpdate::Lost(SourceId::Ebpf, losses));
        }
        let reported_at = *self.reported_at.get_or_insert(now);
        let elapsed = now.saturating_duration_since(reported_at);
        if elapsed >= REPORT_EVERY {
            self.reported_at = Some(now);
            updates.push(ProbeUpdate::Cost(SourceId::Ebpf, share(std::mem::take(&mut self.cpu_time), elapsed)));
        }
    }
}

fn off(mode: SourceMode, reason: String) -> SourceStatus {
    SourceStatus { state: SourceState::Off, mode, reason }
}

/// The problem with a list of socket holders. `response` says whether the list was complete, or contains the error.
fn holders_problem(response: &Result<bool, String>) -> Option<String> {
    match response {
        Ok(true) => None,
        Ok(false) => {
            Some("there are more open sockets than it lists: the process of some connections is unknown".to_owned())
        }
        Err(error) => Some(format!("{error}: the processes of connections are read from /proc, which takes longer")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_skipped_runs_are_no_problem() {
        let before = Drained { losses: 7, skipped: 5, events: 1000, cpu_time: None };
        // columns: further losses, skipped runs among them, further events, whether they matter
        for (losses, skipped, events, want) in
            [(0, 0, 0, false), (8, 8, 9000, false), (8, 8, 90, true), (9, 8, 9000, true)]
        {
            let now = Drained { losses: 7 + losses, skipped: 5 + skipped, events: 1000 + events, cpu_time: None };
            assert_eq!(now.has_lost_since(&before), want, "{now:?}");
        }
    }

    #[test]
    fn the_status_names_a_problem_for_as_long_as_it_lasts() {
        let start = Instant::now();
        let refused = || Err("refused".to_owned());
        let cases = [
            // columns: seconds since a loss, result of the last list of holders, expected words in the reason
            (None, Ok(true), vec![]),
            (Some(29), Ok(true), vec!["counts"]),
            (Some(30), Ok(true), vec![]),
            (None, Ok(false), vec!["more open sockets"]),
            (None, refused(), vec!["refused: the processes"]),
            (Some(0), refused(), vec!["counts", "refused: the processes"]),
        ];
        for (lost, response, want) in cases {
            let mut ebpf_source = EbpfSource::new(Path::new("/proc"), true);
            ebpf_source.lost_at = lost.map(|_| start);
            ebpf_source.holders_problem = holders_problem(&response);
            let mut source = SourceStatus { state: SourceState::Ok, mode: SourceMode::None, reason: String::new() };
            ebpf_source.degrade(start + Duration::from_secs(lost.unwrap_or(0)), &mut source);
            let state = if want.is_empty() { SourceState::Ok } else { SourceState::Degraded };
            assert_eq!(source.state, state, "{lost:?} {response:?}");
            assert!(want.iter().all(|words| source.reason.contains(words)), "{lost:?} {response:?}: {}", source.reason);
        }
    }
}
