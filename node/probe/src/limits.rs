//! The source `limits`: it measures usage against limits, and finds stopped servers. Its results are [signals](probe_base::signals),
//! and a block of metrics for the details.
//!
//! The facts of this host say which containers, processes and listeners exist. Every second round measures all of them. The rounds in
//! between measure only the containers that are near a limit, and the rest of the host if a part of it is.

mod cgroups;
mod file_systems;
mod growth;
mod mounts;
mod neighbours;
mod processes;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use connections::netns::run_in_each_netns;
use connections::sock_diag::accept_queues;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::signals::SignalQueue;
use probe_base::{OwnFacts, ProbeUpdate, SourceId, UpdateSender, kernel_file, schedule};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::ContainerId;
use topology::model::fact::{Limit, Process, Protocol, SourceState, SourceStatus};
use topology::model::graph::HostGraph;
use topology::model::metrics::{LimitUsage, MetricBlock};
use topology::model::signal::{Holder, Signal};

use cgroups::Cgroups;
use file_systems::FileSystems;
use growth::Growth;
use mounts::Mounts;
use processes::Processes;

/// The detector needs a signal every few seconds. So the budget is large, and delays rounds only on hosts with thousands of containers.
const SCHEDULE: ProbeSchedule =
    ProbeSchedule { name: SourceId::Limits, other_sources: &[], base: Duration::from_secs(5), budget: 0.01 };

/// Number of rounds after which the cgroups and mounts of containers are read again. This is two minutes.
const REFRESH_ROUNDS: u64 = 24;

/// Starts the probe.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: PathBuf,
    facts: OwnFacts,
    signals: SignalQueue,
    updates: UpdateSender,
    stop: CancellationToken,
) -> JoinHandle<()> {
    schedule::spawn(SCHEDULE, updates, EarlyRoundTrigger::default(), stop, move || {
        let mut probe = SaturationProbe::new(&proc_root);
        let facts = facts.clone();
        let signals = signals.clone();
        move |now: ClockReading| {
            let graph = facts.borrow().clone();
            let (found, report) = probe.round(&graph, now);
            signals.send(found);
            report
        }
    })
}

/// The usage of one limit.
#[derive(Clone, Debug)]
struct Usage {
    holder: Holder,
    percent: u8,
    used: u64,
    max: u64,
}

/// The part of the host that has a limit: a container, or with `None` all the rest.
type Part = Option<ContainerId>;

/// The input and the results of one round.
struct Round<'a> {
    graph: &'a HostGraph,
    number: u64,
    /// `None` if the round measures everything.
    due: Option<BTreeSet<Part>>,
    /// By part, limit and object. Of several workers or sockets, only the fullest counts.
    usage: BTreeMap<(Part, Limit, String), Usage>,
    /// Further rows of the host, which cause no signals: see [`mounts::FileSystem::is_lent`].
    lent: Vec<LimitUsage>,
    /// Those that are no usage.
    signals: Vec<Signal>,
    /// The parts that the next round must measure.
    next: BTreeSet<Part>,
}

impl Round<'_> {
    fn is_due(&self, container: Option<&ContainerId>) -> bool {
        self.due.as_ref().is_none_or(|due| due.contains(&container.cloned()))
    }

    fn is_refresh(&self) -> bool {
        self.number.is_multiple_of(REFRESH_ROUNDS)
    }

    /// For [`Limit::Cpu`], `used` is the percentage of throttled periods.
    fn add(&mut self, holder: Holder, limit: Limit, object: &str, used: u64, max: u64) {
        let usage = Usage { holder, percent: percent(used, if limit == Limit::Cpu { 100 } else { max }), used, max };
        let part = match &usage.holder {
            Holder::Host => None,
            Holder::Container(id) => Some(id.clone()),
            Holder::Process(id) => self.graph.processes.get(id).and_then(|process| process.container.clone()),
        };
        if usage.is_signal(limit) {
            self.next.insert(part.clone());
        }
        let key = (part, limit, object.to_owned());
        if self.usage.get(&key).is_none_or(|other| other.percent < usage.percent) {
            self.usage.insert(key, usage);
        }
    }

    /// The rows for the details. Of the programs, ports and inodes that are far from their limits, a part has only the fullest one each.
    fn rows(&self) -> Vec<LimitUsage> {
        let mut all: Vec<_> = self.usage.iter().collect();
        all.sort_by_key(|&((part, limit, _), usage)| (part, limit, Reverse(usage.percent)));
        all.dedup_by(|((part, limit, _), usage), (first, _)| {
            (part, limit) == (&first.0, &first.1) && *limit != Limit::Space && !usage.is_signal(*limit)
        });
        let rows = all.into_iter().map(|((part, limit, object), usage)| LimitUsage {
            container: part.as_ref().map(ContainerId::prefix),
            limit: *limit,
            object: object.clone(),
            used: usage.used,
            max: usage.max,
        });
        self.lent.iter().cloned().chain(rows).take(LimitUsage::PER_HOST_MAX).collect()
    }
}

impl Usage {
    fn is_signal(&self, limit: Limit) -> bool {
        self.percent >= if limit == Limit::Cpu { 1 } else { 50 }
    }
}

/// From 0 to 100, rounded down.
fn percent(used: u64, max: u64) -> u8 {
    u8::try_from(u128::from(used) * 100 / u128::from(max.max(1))).map_or(100, |percent| percent.min(100))
}

struct SaturationProbe {
    proc_root: PathBuf,
    rounds: u64,
    last_round_at: Option<Instant>,
    next: BTreeSet<Part>,
    /// The limits that were signals in the last round.
    near: BTreeSet<(Part, Limit, String)>,
    /// By the part and the name of the file system.
    growth: BTreeMap<(Part, String), Growth>,
    cgroups: Cgroups,
    processes: Processes,
    mounts: Mounts,
    file_systems: FileSystems,
}

impl SaturationProbe {
    fn new(proc_root: &Path) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            rounds: 0,
            last_round_at: None,
            next: BTreeSet::new(),
            near: BTreeSet::new(),
            growth: BTreeMap::new(),
            cgroups: Cgroups::default(),
            processes: Processes::default(),
            mounts: Mounts::default(),
            file_systems: FileSystems::default(),
        }
    }

    fn round(&mut self, graph: &HostGraph, now: ClockReading) -> (Vec<Signal>, RoundReport) {
        let root = self.proc_root.as_path();
        let number = self.rounds;
        self.rounds += 1;
        let next = std::mem::take(&mut self.next);
        let due = (number % 2 == 1).then_some(next);
        let mut round = Round {
            graph,
            number,
            due,
            usage: BTreeMap::new(),
            lent: Vec::new(),
            signals: Vec::new(),
            next: BTreeSet::new(),
        };
        let mut other_threads_cpu_time = Duration::ZERO;
        if round.due.as_ref().is_none_or(|due| !due.is_empty()) {
            self.cgroups.measure(root, now.clock, &mut round);
            self.processes.measure(root, &mut round);
            measure_conntrack(root, &mut round);
            other_threads_cpu_time += measure_accept_queues(root, &mut round);
            other_threads_cpu_time += self.file_systems.measure(self.mounts.due(root, &round), &mut round);
        }
        let block = round.due.is_none().then(|| MetricBlock::Limits(round.rows()));
        let updates = block.map(|block| ProbeUpdate::MetricBlock(SourceId::Limits, block)).into_iter().collect();
        let filling = if round.due.is_none() { self.follow_growth(&round, now.clock) } else { Vec::new() };
        self.next = round.next;
        // The first good sample tells the detector that the bad ones were only a peak.
        let before = std::mem::take(&mut self.near);
        let near = round.usage.into_iter().filter(|(key, usage)| {
            let is_near = usage.is_signal(key.1);
            self.near.extend(is_near.then(|| key.clone()));
            is_near || before.contains(key)
        });
        let signals = near.map(|((_, limit, object), Usage { holder, percent, max, .. })| Signal::Usage {
            holder,
            limit,
            object,
            percent,
            max,
        });
        let reason = self.file_systems.problem().unwrap_or_default();
        let state = if reason.is_empty() { SourceState::Ok } else { SourceState::Degraded };
        let status = SourceStatus { state, mode: "polling".into(), reason };
        let interval = self.last_round_at.replace(now.clock).map(|last| now.clock - last);
        let delay = interval.filter(|interval| *interval > SCHEDULE.base * 6 / 5).map(Signal::SamplesDelayed);
        (
            signals.chain(filling).chain(round.signals).chain(delay).collect(),
            RoundReport { updates, status, other_threads_cpu_time },
        )
    }

    /// The signals of the file systems that will soon be full. The round must have measured all of them.
    fn follow_growth(&mut self, round: &Round<'_>, now: Instant) -> Vec<Signal> {
        let mut before = std::mem::take(&mut self.growth);
        let mut signals = Vec::new();
        for ((part, _, object), usage) in round.usage.iter().filter(|((_, limit, _), _)| *limit == Limit::Space) {
            let key = (part.clone(), object.clone());
            let mut growth = before.remove(&key).unwrap_or_default();
            if growth.is_filling(now, usage.used, usage.max) {
                signals.push(Signal::Filling { holder: usage.holder.clone(), object: object.clone(), max: usage.max });
            }
            self.growth.insert(key, growth);
        }
        signals
    }
}

/// Measures the table of our own network namespace.
fn measure_conntrack(proc_root: &Path, round: &mut Round<'_>) {
    let read = |name| kernel_file::read(&proc_root.join("sys/net/netfilter").join(name)).ok()?.trim().parse().ok();
    if round.is_due(None)
        && let (Some(used), Some(max @ 1..)) = (read("nf_conntrack_count"), read("nf_conntrack_max"))
    {
        round.add(Holder::Host, Limit::Conntrack, "", used, max);
    }
}

/// Returns the CPU time of other threads.
fn measure_accept_queues(proc_root: &Path, round: &mut Round<'_>) -> Duration {
    let graph = round.graph;
    let mut servers = BTreeMap::new();
    let mut namespaces = BTreeMap::new();
    for listener in graph.listeners.values().filter(|listener| listener.key.protocol == Protocol::Tcp) {
        // With socket activation, the first owner is systemd.
        let owner: Option<&Process> = listener.owners.iter().rev().find_map(|id| Some(&**graph.processes.get(id)?));
        let Some(owner) = owner.filter(|owner| round.is_due(owner.container.as_ref())) else { continue };
        let key = &listener.key;
        servers.insert((key.netns, SocketAddr::new(key.address, key.port)), owner.id);
        if owner.netns == Some(key.netns) {
            namespaces.insert(key.netns, owner.id.pid);
        }
    }
    run_in_each_netns(proc_root, namespaces, |netns| {
        for queue in accept_queues::dump().unwrap_or_default() {
            if let Some(server) = servers.get(&(netns, queue.local)) {
                let port = queue.local.port().to_string();
                let max = queue.backlog.max(1);
                round.add(Holder::Process(*server), Limit::AcceptQueue, &port, queue.waiting.into(), max.into());
            }
        }
    })
}
