//! The process probe. It scans `/proc` at a regular interval, and earlier if another probe notices that processes have
//! started or ended. A regular scan reads one small file of each process that has run since the last scan. An early scan reads
//! only new processes. Details that rarely change are read when a process is new or has called exec. After that, they are
//! read once a minute: each regular scan reads the details of a few processes.
//!
//! The probe publishes the processes and containers of the host, and the resources that they use. It finds containers by the
//! names of cgroups, so it needs no container runtime. It also describes the units and programs of the host as containers.

mod container_io;
mod containers;
mod coverage;
mod details;
mod display_name;
mod host_workloads;
mod open_stats;
pub(crate) mod procfs;
mod scan;
mod scanned_process;
mod users;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use connections::NetworkRoles;
use flows::ProcessTable;
use probe_base::cgroup::UnmeasuredContainers;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::{ProbeUpdate, SourceId, UpdateSender, Viewers, schedule};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Container, Fact};
use topology::model::metrics::MetricBlock;
use topology::{ContainerId, FactKey};

pub use display_name::COMMAND_LINE_BYTES_MAX;
pub use host_workloads::WorkloadHints;
pub use probe_base::process::ProcessStat;
pub use probe_base::process::living_thread;
pub use scan::{Config, ProcessScanResult, ProcessScanner};

use crate::systemd::Units;
use crate::{ContainerInit, ContainerInits, RuntimeContainers};

/// Maximum number of processes per host. If there are more, the processes with the highest pids are left out, and the status
/// gives their number.
pub const PROCESSES_MAX: usize = 20_000;

/// Interval of regular scans, and of the metrics.
pub const PROCESS_SCAN_INTERVAL: Duration = Duration::from_secs(2);
const _: () =
    assert!(PROCESS_SCAN_INTERVAL.as_secs() * (schedule::STRETCH_MAX as u64) < flows::PROCESS_WAIT_MAX.as_secs());

/// CPU budget of the probe, as a share of one CPU. Scans of 110 processes need about a twentieth of the budget, so scans of
/// up to two thousand processes are not delayed.
const BUDGET: f64 = 0.005;

/// Channels between the probe and the rest of the program.
#[derive(Debug)]
pub struct ProcessProbeChannels {
    /// Updates to the hub.
    pub updates: UpdateSender,
    /// Processes of the last scan, for probes that know only pids. Sent when a process has changed.
    pub table: watch::Sender<Arc<ProcessTable>>,
    /// Containers that this probe cannot measure. Their runtimes measure them instead.
    pub unmeasured: watch::Sender<UnmeasuredContainers>,
    /// The containers that the container runtimes report. A started or ended container triggers an early scan. The probe adds the
    /// containers that it finds by their cgroups.
    pub runtime_containers: watch::Sender<RuntimeContainers>,
    /// Without viewers, containers are measured less often.
    pub viewers: Viewers,
    /// The processes that serve or use something. The next scan follows a change.
    pub roles: watch::Receiver<Arc<NetworkRoles>>,
    /// The states of the systemd units. A change triggers an early scan.
    pub units: watch::Receiver<Units>,
}

/// Starts the probe, which scans every `interval`: see [`PROCESS_SCAN_INTERVAL`]. `nudge` triggers an early scan.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: PathBuf,
    interval: Duration,
    channels: ProcessProbeChannels,
    nudge: EarlyRoundTrigger,
    stop: CancellationToken,
) -> JoinHandle<()> {
    let ProcessProbeChannels { updates, table, unmeasured, runtime_containers, viewers, roles, units } = channels;
    tokio::spawn(nudge_on_new_units(units.clone(), nudge.clone()));
    tokio::spawn(nudge_on_change(runtime_containers.subscribe(), nudge.clone(), stop.clone()));
    let schedule = ProbeSchedule { name: SourceId::Process, other_sources: &[], base: interval, budget: BUDGET };
    schedule::spawn(schedule, updates, nudge, stop, move || {
        let mut scan = ProcessScanner::new(Config::new(proc_root.clone()));
        let runtime_containers = runtime_containers.clone();
        let table = table.clone();
        let unmeasured = unmeasured.clone();
        let viewers = viewers.clone();
        let roles = roles.clone();
        let units = units.clone();
        move |now: ClockReading| {
            scan.set_hints(WorkloadHints { roles: roles.borrow().clone(), units: units.borrow().clone() });
            scan.set_watched(viewers.are_present(now.clock));
            let containers = runtime_containers.borrow().clone();
            let scanned = scan.scan_once(now, &containers);
            if let Some(rows) = &scanned.table {
                table.send_replace(Arc::clone(rows));
            }
            if let Some(missing) = &scanned.unmeasured {
                unmeasured.send_replace(Arc::clone(missing));
            }
            if let Some(facts) = &scanned.facts {
                let found = Arc::new(containers_in(facts));
                runtime_containers.send_if_modified(|known| known.replace(SourceId::Process, &found));
            }
            round(scanned)
        }
    })
}

/// Converts the result of a scan to updates for the hub.
fn round(scanned: ProcessScanResult) -> RoundReport {
    let facts = scanned.facts.map(|facts| ProbeUpdate::Facts(SourceId::Process, facts));
    let metrics = scanned.metrics.into_iter().flat_map(|(processes, containers)| {
        let blocks = [MetricBlock::Processes(processes), MetricBlock::Containers(containers)];
        blocks.map(|block| ProbeUpdate::MetricBlock(SourceId::Process, block))
    });
    RoundReport {
        updates: facts.into_iter().chain(metrics).collect(),
        status: scanned.status,
        other_threads_cpu_time: Duration::ZERO,
    }
}

/// The containers in the facts of a scan, with their first processes.
fn containers_in(facts: &BTreeMap<FactKey, Fact>) -> ContainerInits {
    let container = |fact: &Fact| match fact {
        Fact::Container(Container { id, init_pid, .. }) => {
            Some((id.clone(), init_pid.map_or(ContainerInit::Unknown, ContainerInit::Pid)))
        }
        _ => None,
    };
    facts.values().filter_map(container).collect()
}

/// Triggers an early scan when a container has started or ended. Other changes can wait for the next regular scan.
async fn nudge_on_change(
    mut containers: watch::Receiver<RuntimeContainers>,
    nudge: EarlyRoundTrigger,
    stop: CancellationToken,
) {
    let mut known = containers.borrow().clone();
    while let Some(Ok(())) = stop.run_until_cancelled(containers.changed()).await {
        let current = containers.borrow_and_update().clone();
        if running(&known) != running(&current) {
            nudge.trigger_early_round();
        }
        known = current;
    }
}

/// Ends with the source `systemd`.
async fn nudge_on_new_units(mut units: watch::Receiver<Units>, nudge: EarlyRoundTrigger) {
    while units.changed().await.is_ok() {
        nudge.trigger_early_round();
    }
}

/// The running containers, with the pid of their first process.
fn running(containers: &RuntimeContainers) -> BTreeMap<&ContainerId, u32> {
    let running = containers.of_runtimes().into_iter().filter_map(|(id, (_, init))| match init {
        ContainerInit::Pid(pid) | ContainerInit::Sandbox(pid) => Some((id, pid)),
        ContainerInit::Stopped | ContainerInit::Unknown => None,
    });
    running.collect()
}

/// CPU time used during `elapsed`, as a share of all CPUs, in hundredths of a percent. At most 10,000.
fn rate(used: Duration, elapsed: Duration, cpus: u32) -> u32 {
    let available = elapsed.as_nanos().saturating_mul(u128::from(cpus.max(1)));
    let share = used.as_nanos().saturating_mul(10_000).checked_div(available).unwrap_or(0);
    u32::try_from(share).unwrap_or(u32::MAX).min(10_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_share_of_all_cpus() {
        let s = Duration::from_secs;
        let cases = [
            // columns: CPU time used, elapsed time, number of CPUs, expected rate in hundredths of a percent
            (s(1), s(2), 1, 5000),
            (s(1), s(2), 4, 1250),
            (s(3), s(2), 1, 10_000),
            (s(1), s(0), 1, 0),
            (s(1), s(1), 0, 10_000),
            (Duration::MAX, Duration::MAX, u32::MAX, 0),
        ];
        for (used, elapsed, cpus, want) in cases {
            assert_eq!(rate(used, elapsed, cpus), want, "{used:?} of {elapsed:?} on {cpus}");
        }
    }
}
