//! The source `requests`: the rate, the errors and the latency of the requests on TCP connections, and of DNS queries.
//!
//! ```text
//! packets ─ requests.bpf.c ─▶ rows ─ facts of this host ─▶ flows and servers ─┬─▶ recent counts ─▶ hub ─▶ metrics
//!                                                                             └─▶ signals ─▶ detector
//! ```
//!
//! The programs cost CPU time for each packet. On a busy host, they count only a sample of the requests of busy connections: see
//! `sampling.h`.

mod namespaces;
mod owners;
mod tally;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use connections::ebpf::{RequestCounter, root_cgroup};
use flows::{CERTIFICATE_CLIENT, CheckConnections};
use limits::Backoff;
use probe_base::cgroup::CgroupMounts;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::signals::SignalQueue;
use probe_base::{OwnFacts, ProbeUpdate, RequestReport, SourceId, UpdateSender, schedule};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::ProcessId;
use topology::model::fact::{Direction, SourceState, SourceStatus};
use topology::model::graph::HostGraph;
use topology::model::metrics::{RequestProtocol, RequestSample};
use topology::model::signal::Signal;

use crate::certificates::{TlsNews, TlsPorts};
use namespaces::NamespaceFinder;
use tally::Tally;

/// The costs of this source include those in the kernel, which a longer interval would not lower. So the budget is never reached. The
/// number of rows limits the cost of a round.
const SCHEDULE: ProbeSchedule =
    ProbeSchedule { name: SourceId::Requests, other_sources: &[], base: Duration::from_secs(2), budget: 1024.0 };

/// A DNS query has no response after this time. The C library waits as long.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// For this time after a sample or a loss, the status says so.
const REPORTED_FOR: Duration = Duration::from_secs(60);

/// The cgroups of processes are read again after this time, because a process can move.
const CGROUPS_KEPT: Duration = Duration::from_secs(60);

/// Starts the probe.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: PathBuf,
    facts: OwnFacts,
    checks: watch::Receiver<CheckConnections>,
    tls_ports: TlsPorts,
    signals: SignalQueue,
    updates: UpdateSender,
    stop: CancellationToken,
) -> JoinHandle<()> {
    schedule::spawn(SCHEDULE, updates, EarlyRoundTrigger::default(), stop, move || {
        let proc_root = proc_root.clone();
        let facts = facts.clone();
        let checks = checks.clone();
        let signals = signals.clone();
        let tls_ports = tls_ports.clone();
        let mut probe = Err(String::new());
        let mut backoff = Backoff::default();
        move |now: ClockReading| {
            if probe.is_err() && backoff.is_due(now.clock) {
                backoff.failed(now.clock);
                probe = RequestProbe::load(&proc_root, tls_ports.clone());
            }
            let graph = facts.borrow().clone();
            let checks = checks.borrow().clone();
            match probe.as_mut().map(|probe| probe.round(&graph, &checks, now.clock)) {
                Ok((found, report)) => {
                    signals.send(found);
                    report
                }
                Err(reason) => {
                    let reason = format!("{reason}; edges have no requests, errors and latency");
                    let status = SourceStatus { state: SourceState::Off, mode: "cgroup_skb".into(), reason };
                    let updates = vec![ProbeUpdate::Requests(RequestReport::default())];
                    RoundReport { updates, status, other_threads_cpu_time: Duration::ZERO }
                }
            }
        }
    })
}

struct RequestProbe {
    counter: RequestCounter,
    namespaces: NamespaceFinder,
    tally: Tally,
    proc_root: PathBuf,
    mounts: CgroupMounts,
    /// The cgroups of the processes for which a row has needed them.
    cgroups: HashMap<ProcessId, Option<u32>>,
    cgroups_since: Instant,
    tls_ports: TlsPorts,
    read_at: Instant,
    /// When the programs have last counted only a sample.
    sampled_at: Option<Instant>,
    /// Number of lost events, and the time of the last one.
    lost: (u64, Option<Instant>),
}

impl RequestProbe {
    fn load(proc_root: &Path, tls_ports: TlsPorts) -> Result<Self, String> {
        let cgroup = root_cgroup(proc_root).map_err(|error| error.to_string())?;
        let counter = RequestCounter::load(&cgroup).map_err(|error| error.to_string())?;
        Ok(Self {
            counter,
            namespaces: NamespaceFinder::default(),
            tally: Tally::default(),
            proc_root: proc_root.to_owned(),
            mounts: CgroupMounts::read(proc_root),
            cgroups: HashMap::new(),
            cgroups_since: Instant::now(),
            tls_ports,
            read_at: Instant::now(),
            sampled_at: None,
            lost: (0, None),
        })
    }

    fn round(&mut self, graph: &HostGraph, checks: &CheckConnections, now: Instant) -> (Vec<Signal>, RoundReport) {
        let period = now.saturating_duration_since(self.read_at);
        self.read_at = self.read_at.max(now);
        let (cpu_time, lost) = self.counter.take_costs();
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| now.saturating_duration_since(at) < REPORTED_FOR);
        let mut rows =
            [self.counter.take_rows(), self.counter.take_unanswered(QUERY_TIMEOUT), self.counter.waiting()].concat();
        rows.retain(|row| row.key.remote != CERTIFICATE_CLIENT);
        if now.saturating_duration_since(self.cgroups_since) >= CGROUPS_KEPT {
            self.cgroups.clear();
            self.cgroups_since = now;
        }
        let mut cgroup_of = |process: ProcessId| {
            *self.cgroups.entry(process).or_insert_with(|| self.mounts.inode_of(&self.proc_root, process.pid))
        };
        if self.counter.basic_because().is_some() {
            rows = self.namespaces.assign(graph, &mut cgroup_of, rows);
        }
        rows.retain(|row| !checks.contains(row.key.netns, row.key.direction, row.key.port, row.key.remote));
        for row in rows.iter().filter(|row| row.shows_tls && row.key.direction == Direction::Incoming) {
            self.tls_ports.note((row.key.netns, row.key.port), TlsNews::Succeeded);
        }
        rows.retain(|row| !(row.shows_tls && row.key.protocol == RequestProtocol::Tls));
        self.sampled_at = rows.iter().any(|row| row.is_sampled).then_some(now).or(self.sampled_at);
        let signals = self.tally.take(graph, &mut cgroup_of, rows, period);
        for signal in &signals {
            if let Signal::Requests { netns, port, direction: Direction::Incoming, counts, .. } = signal
                && counts.details.failed_handshakes > 0
            {
                self.tls_ports.note((*netns, *port), TlsNews::Failed);
            }
        }
        let mut report = self.tally.report();
        self.lost.1 = RequestSample::keep_busiest(&mut report.flows).then_some(now).or(self.lost.1);
        let mut updates = vec![ProbeUpdate::Requests(report)];
        if lost > self.lost.0 {
            self.lost = (lost, Some(now));
            updates.push(ProbeUpdate::Lost(SourceId::Requests, lost));
        }
        let overload =
            is_recent(self.lost.1).then(|| "too many clients and servers: some edges lack requests".to_owned());
        let refusal =
            |error| format!("{error}; requests are counted, but HTTP/2, gRPC, FastCGI and MongoDB are not recognized");
        let reason = overload.or_else(|| self.counter.basic_because().map(refusal));
        let status = SourceStatus {
            state: if reason.is_some() { SourceState::Degraded } else { SourceState::Ok },
            mode: if is_recent(self.sampled_at) { "cgroup_skb, sampled" } else { "cgroup_skb" }.into(),
            reason: reason.unwrap_or_default(),
        };
        (signals, RoundReport { updates, status, other_threads_cpu_time: cpu_time })
    }
}
