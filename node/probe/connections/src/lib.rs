//! The connections probe: finds the connections of all processes of this host, over TCP and UDP, IPv4 and IPv6, in every
//! network namespace. The data comes from several sources. If one source is missing, the probe uses the others. The
//! [`Tracker`] turns the connections into flows.
//!
//! ```text
//! sockets of each namespace ─▶ their processes and directions ─▶ snapshots ─┐
//! eBPF, or notifications if eBPF is missing ─▶ ended connections ───────────┼─ Tracker ─▶ listeners, flows, metrics
//! conntrack ─▶ address translation, UDP flows ──────────────────────────────┘
//! ```
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod aggregates;
pub mod conntrack;
pub mod destroyed;
mod dns_names;
pub mod ebpf;
mod flows_to_mark;
pub mod links;
mod loss;
mod mesh_connections;
pub mod netlink;
pub mod netns;
pub mod networks;
pub mod sock_diag;
pub mod sockets;
mod sources;
mod unknown_netns;
mod unlisted_processes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flows::{
    CheckConnections, EndSource, EndedConnections, FLOWS_MAX, NamespaceReport, ProcessTable, RoundInput, Tracker,
};
use probe_base::own_container::host_path;
use probe_base::process::SHORT_PROCESS;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::signals::SignalQueue;
use probe_base::{ProbeUpdate, SourceId, UpdateSender, Viewers, schedule};
use sockets::attempts::ConnectingSockets;
use sockets::snapshot::{LISTENERS_MAX, NetnsClassifiers};
use sockets::socket_owners::SocketOwners;
use sockets::transport::Transport;
use sockets::unix_connections::UnixConnections;
use sockets::{attempts, network_roles, unix_connections};
use sources::conntrack::ConntrackSource;
use sources::destroyed::DestroyedSocketSource;
use sources::ebpf::EbpfSource;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Fact, Namespace, SourceMode, SourceState, SourceStatus};
use topology::model::metrics::MetricBlock;
use topology::{Netns, ProcessId, Timing};

pub use aggregates::AggregateChannels;
use aggregates::Aggregates;
pub use dns_names::DnsNames;
pub use flows_to_mark::FlowsToMark;
use mesh_connections::MeshConnections;
pub use mesh_connections::{MeshProcess, own_pid};
use netns::{
    NetnsProcesses, NetnsScan, NetnsScanFocus, NetnsScanner, NetnsScans, NetnsWithoutProcess, SocketDifference,
};
pub use sockets::network_roles::{NetworkRole, NetworkRoles};
use unknown_netns::UnknownNamespaces;

/// Interval between two scans. The interval grows if the scans take more CPU time than [`BUDGET`] allows.
const SOCKET_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// CPU budget, as a share of one CPU.
const BUDGET: f64 = 0.015;

/// Interval between two metric blocks while no connection opens or ends.
const METRICS_INTERVAL: Duration = Duration::from_secs(5);

/// The minimum time between two metric blocks is this value times the number of flows. Each block contains all flows, so the
/// minimum time limits the traffic. For example, 100 flows take about two kilobytes per second.
const METRICS_GAP_PER_FLOW: Duration = Duration::from_millis(10);
/// If a new flow has no metrics yet, the minimum time between two metric blocks is at most this value.
const METRICS_GAP_MAX: Duration = Duration::from_secs(2);

/// The first scan waits at most this long for the first process table and for conntrack. Without them, the process of a
/// connection cannot be found, nor where it leads.
const START_WAIT: Duration = Duration::from_secs(3);

/// Delay of the scan of the processes that this probe requests for an unknown process. Afterwards that process has ended, or
/// it is old enough for the process table. Start times are rounded to 10 ms.
const PROCESS_SCAN_DELAY: Duration = SHORT_PROCESS.saturating_add(Duration::from_millis(20));

/// Delay of the second round after eBPF has reported something new. The first round misses a connection that ends during that
/// round, and cannot know yet whether a new process is a short one. If the requested scan of the processes finds a new
/// process, both cause only one round.
const SECOND_ROUND_DELAY: Duration = PROCESS_SCAN_DELAY.saturating_add(Duration::from_millis(30));

/// Which sources are used besides the socket tables.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionSources {
    /// The eBPF program, which reports ended connections.
    pub ebpf: bool,
    /// The kernel's connection tracking, which knows translated addresses and UDP flows.
    pub conntrack: bool,
}

impl Default for ConnectionSources {
    fn default() -> Self {
        Self { ebpf: true, conntrack: true }
    }
}

/// The channels of the probe.
#[derive(Clone, Debug)]
pub struct ConnectionProbeChannels {
    /// Receives everything that the probe finds.
    pub updates: UpdateSender,
    /// The translations and the UDP flows.
    pub conntrack: watch::Receiver<conntrack::LatestSnapshot>,
    /// The processes whose namespaces are scanned.
    pub processes: watch::Receiver<Arc<ProcessTable>>,
    /// Triggers an early scan.
    pub nudge: EarlyRoundTrigger,
    /// Triggers an early scan of the processes, for connections whose process is not in `processes` yet.
    pub nudge_processes: EarlyRoundTrigger,
    /// Receives all remote addresses of flows, except those of this host. The names probe finds the names of these
    /// addresses.
    pub remotes: watch::Sender<Arc<RemoteAddresses>>,
    /// Receives the processes that serve or use something.
    pub roles: watch::Sender<Arc<NetworkRoles>>,
    /// The flows whose remote endpoint has left.
    pub flows_to_mark: FlowsToMark,
    /// The channels for aggregates of Internet addresses.
    pub aggregates: AggregateChannels,
    /// Shows whether a server is a known service.
    pub names: Arc<dyn DnsNames>,
    /// Without viewers, a host with many connections reads their byte counts less often.
    pub viewers: Viewers,
    /// Receives the failed attempts to connect.
    pub signals: SignalQueue,
    /// The connections that are left out because they check sites.
    pub checks: watch::Receiver<CheckConnections>,
}

/// Remote addresses of the host's flows, without the host's own addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteAddresses {
    /// The addresses, each with the network namespaces of its flows.
    pub namespaces: BTreeMap<IpAddr, BTreeSet<Netns>>,
    /// Some processes in each of these namespaces. If all processes of a namespace are new, the namespace is probably new
    /// too.
    pub processes: NetnsProcesses,
}

/// Maximum number of processes per namespace in [`RemoteAddresses`]. Those with the lowest pids are used, because the first
/// process of a container lives as long as the container.
const REMOTES_PROCESSES_MAX: usize = 4;

/// Starts the probe for the host that `proc_root` belongs to, usually `/proc`. The connections of `mesh` are left out.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: &Path,
    sources: ConnectionSources,
    timing: Timing,
    mesh: MeshProcess,
    channels: ConnectionProbeChannels,
    stop: CancellationToken,
) -> JoinHandle<()> {
    let schedule = ProbeSchedule {
        name: SourceId::Connections,
        other_sources: &[SourceId::Ebpf],
        base: SOCKET_SCAN_INTERVAL,
        budget: BUDGET,
    };
    let updates = channels.updates.clone();
    let nudge = channels.nudge.clone();
    let mesh = MeshConnections::new(proc_root, mesh);
    let proc_root = proc_root.to_owned();
    schedule::spawn(schedule, updates, nudge, stop, move || {
        let mut probe = ConnectionProbe::new(&proc_root, sources, timing, mesh.clone(), channels.clone());
        move |now| probe.round(now)
    })
}

/// The state of the probe between two rounds.
struct ConnectionProbe {
    proc_root: PathBuf,
    /// The namespace whose addresses are in the fact of the host. The peer itself can run in another one.
    host_netns: Option<Netns>,
    mesh: MeshConnections,
    channels: ConnectionProbeChannels,
    scanner: NetnsScanner,
    without_process: NetnsWithoutProcess,
    unknown: UnknownNamespaces,
    owners: SocketOwners,
    classifiers: NetnsClassifiers,
    unix: UnixConnections,
    connecting: ConnectingSockets,
    transport: Transport,
    ebpf: EbpfSource,
    destroyed: DestroyedSocketSource,
    conntrack: ConntrackSource,
    tracker: Tracker,
    aggregates: Aggregates,
    table: Arc<ProcessTable>,
    table_version: u64,
    /// The processes of the table, by network namespace.
    namespaces: NetnsProcesses,
    /// Whether the last round searched for the holders of sockets.
    has_searched: bool,
    /// Whether the next search must renew all snapshots, even if it finds the same holders. This is the case after the
    /// processes have changed, and after a limit has left something out.
    needs_snapshots: bool,
    started_at: Option<Instant>,
    metrics_at: Option<Instant>,
    /// Whether flows were published since the last metrics. New flows have no metrics yet.
    needs_metrics: bool,
    /// Whether connections opened or ended since the last metrics.
    had_activity: bool,
    remotes: BTreeMap<IpAddr, BTreeSet<Netns>>,
}

impl ConnectionProbe {
    fn new(
        proc_root: &Path,
        sources: ConnectionSources,
        timing: Timing,
        mesh: MeshConnections,
        channels: ConnectionProbeChannels,
    ) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            host_netns: probe_base::process::host_netns(proc_root),
            owners: SocketOwners::new(proc_root).with_mesh_process(mesh.process.pid),
            mesh,
            scanner: NetnsScanner::new(proc_root),
            without_process: NetnsWithoutProcess::new(proc_root, host_path("/run/netns").into()),
            unknown: UnknownNamespaces::default(),
            classifiers: NetnsClassifiers::default(),
            unix: UnixConnections::default(),
            connecting: ConnectingSockets::default(),
            transport: Transport::default(),
            ebpf: EbpfSource::new(proc_root, sources.ebpf),
            destroyed: DestroyedSocketSource::new(proc_root),
            conntrack: ConntrackSource::new(channels.conntrack.clone()),
            tracker: Tracker::new(timing),
            aggregates: Aggregates::default(),
            table: Arc::default(),
            table_version: 0,
            namespaces: NetnsProcesses::new(),
            has_searched: false,
            needs_snapshots: false,
            started_at: None,
            metrics_at: None,
            needs_metrics: false,
            had_activity: false,
            remotes: BTreeMap::new(),
            channels,
        }
    }

    fn round(&mut self, now: ClockReading) -> RoundReport {
        let has_new_table = self.take_processes();
        if has_new_table {
            self.send_remotes();
        }
        let mut updates = Vec::new();
        let started_at = *self.started_at.get_or_insert(now.clock);
        let is_ready = !self.table.rows.is_empty() && self.conntrack.has_started();
        if !is_ready && now.clock.saturating_duration_since(started_at) < START_WAIT {
            // Both will trigger an early round.
            let status = SourceStatus {
                state: SourceState::Off,
                mode: SourceMode::Starting,
                reason: "not started yet: waits for the first lists of processes and of tracked connections".to_owned(),
            };
            return RoundReport { updates, status, other_threads_cpu_time: Duration::ZERO };
        }
        // The eBPF reports are taken before the scan. In the opposite order, the scan could list a connection as open
        // although its end is reported in the same round.
        let mut ended = self.ebpf.take(now.clock, &self.channels, &mut updates);
        let has_ebpf = self.ebpf.is_active();
        let (focus, is_triggered) = self.ebpf.scan_focus();
        if is_triggered {
            self.channels.nudge.trigger_round_after(SECOND_ROUND_DELAY);
        }
        self.find_namespaces_without_process(&focus, now.clock);
        self.scanner.set_focus(focus);
        self.scanner.set_watched(self.channels.viewers.are_present(now.clock));
        let tracked = self.conntrack.update();
        self.scanner.expect_udp_sockets(&tracked.udp_addresses);
        self.scanner.include_closed(!has_ebpf && !self.destroyed.is_active());
        let scans = self.scanner.scan(&self.namespaces, now.clock);
        let walked = self.owners.update_with(&scans.namespaces, &self.namespaces, || self.ebpf.holders());
        let has_searched = walked.is_from_kernel || walked.processes > 0;
        // A holder that the last round found may have been too new for the old table.
        let had_searched = std::mem::replace(&mut self.has_searched, has_searched);
        self.needs_snapshots |= has_new_table || self.owners.have_changed();
        let has_new_owners =
            (has_searched || had_searched && has_new_table) && std::mem::take(&mut self.needs_snapshots);
        let has_new_unix = self.update_unix(&scans, has_new_table || has_new_owners);
        let renews_all = has_new_owners || has_new_unix || tracked.has_translations;
        let (namespaces, is_cut) = self.snapshots(&scans, renews_all, now.clock);
        // The directions of destroyed sockets need the listeners of these snapshots.
        let (destroyed, listener_cpu_time) =
            self.destroyed.take(now.clock, !has_ebpf, &self.namespaces, &scans, &self.classifiers, &mut updates);
        ended.extend(destroyed);
        ended.retain(|ended| Some(ended.netns) != scans.own || !self.mesh.has_ended(ended));
        ended.retain(|ended| !self.channels.checks.borrow().has_ended(ended));
        for ended in &mut ended {
            self.mesh.disown_closed(ended);
            self.scanner.note_use(ended.netns, ended.local, now.clock);
        }
        self.send_attempts(now.clock, &scans, &ended);
        self.channels.signals.send(self.transport.take(&scans.namespaces));
        self.channels.names.set_namespaces(&scans.namespaces, &self.namespaces);
        self.aggregates.before_round(&self.channels.aggregates, &self.channels.names, &mut self.tracker);
        self.tracker.note_closed_udp(self.ebpf.take_closed_udp(), now.clock);
        self.tracker.mark_remote_left(&self.channels.flows_to_mark.take(), now);
        let tasks = ended.iter().filter_map(|ended| ended.task.as_deref()).chain(self.tracker.awaited_tasks());
        let unlisted = unlisted_processes::find(&self.proc_root, &self.table, tasks);
        self.track(now, &scans, namespaces, ended, &unlisted);
        self.channels.aggregates.send_addresses(&mut self.tracker, now);
        if self.tracker.waits_for_processes() || self.owners.found_unlisted_process() {
            self.channels.nudge_processes.trigger_round_after(PROCESS_SCAN_DELAY);
        }
        updates.extend(self.publish(now));
        // If we are root, only the kernel's own sockets have no known process. That is no problem to report.
        let has_orphans = !rustix::process::geteuid().is_root() && self.has_orphans(&scans);
        let is_cut = is_cut || self.tracker.is_cut();
        self.needs_snapshots |= is_cut;
        let status = self.status(now.clock, &scans, is_cut, has_orphans);
        RoundReport { updates, status, other_threads_cpu_time: scans.cpu_time + listener_cpu_time }
    }

    /// Reports the failed attempts to connect, and the successes at the same destinations.
    fn send_attempts(&mut self, now: Instant, scans: &NetnsScans, ended: &[EndedConnections]) {
        let has_ebpf = self.ebpf.is_active();
        let signals = &self.channels.signals;
        signals.send(self.ebpf.take_attempts().into_iter().map(|attempt| attempts::of_tracer(attempt, &self.table)));
        let owner = |inode| self.owners.of(inode).first().copied();
        signals.send(self.connecting.timed_out(now, &scans.namespaces, has_ebpf, owner));
        if !has_ebpf {
            signals.send(self.connecting.succeeded(ended));
        }
    }

    /// Finds the connections over Unix sockets again, if they may have changed. Returns whether they have.
    fn update_unix(&mut self, scans: &NetnsScans, has_new_owners: bool) -> bool {
        if !has_new_owners && scans.namespaces.iter().all(|scan| scan.freshness != SocketDifference::Sockets) {
            return false;
        }
        let unix = UnixConnections::find(&scans.namespaces, &self.owners, &self.table);
        let has_changed = std::mem::replace(&mut self.unix, unix) != self.unix;
        if has_changed {
            self.tracker.note_change();
        }
        has_changed
    }

    /// Gives the scanner the namespaces that only a mount or a socket keeps alive.
    fn find_namespaces_without_process(&mut self, focus: &NetnsScanFocus, now: Instant) {
        let is_unknown =
            |netns: Netns| !self.namespaces.contains_key(&netns) && !self.scanner.has_without_process(netns);
        let unknown: Vec<Netns> = match focus {
            NetnsScanFocus::Only(reported) => reported.iter().copied().filter(|netns| is_unknown(*netns)).collect(),
            NetnsScanFocus::Everywhere => Vec::new(),
        };
        let has_unknown = !unknown.is_empty();
        let has_new_unknown = self.unknown.note(&unknown, is_unknown, now);
        let of_kernel = self.ebpf.take_oldest_sockets().into_iter().filter(|(netns, _)| is_unknown(*netns));
        let candidates = of_kernel.map(|(_, socket)| socket).chain(self.owners.take_unlisted());
        self.without_process.add_candidates(candidates, now);
        let is_listed = |inode| self.owners.is_listed(inode);
        let found = self.without_process.update(&self.table, &self.namespaces, has_unknown, is_listed, now);
        // After its mount or its socket is gone, another socket can still keep a namespace alive.
        if found.is_some_and(|found| self.scanner.set_without_process(found)) || has_new_unknown {
            self.owners.ask_soon();
        }
    }

    /// Passes the results of all sources to the tracker.
    fn track(
        &mut self,
        now: ClockReading,
        scans: &NetnsScans,
        namespaces: Vec<NamespaceReport>,
        ended: Vec<EndedConnections>,
        unlisted: &BTreeSet<ProcessId>,
    ) {
        let end_source = |is_notified: bool| match (self.ebpf.is_active(), is_notified) {
            (true, _) => EndSource::Ebpf,
            (false, true) => EndSource::Notifications,
            (false, false) => EndSource::ScansOnly,
        };
        let end_source_here = end_source(self.destroyed.is_active());
        let end_source_elsewhere = end_source(self.destroyed.is_active_everywhere());
        let scanned = scans.namespaces.iter().map(|scan| scan.netns);
        let alive: BTreeSet<Netns> = self.namespaces.keys().copied().chain(scanned).collect();
        let udp_flows = self.conntrack.udp_flows_if_due(now.clock);
        self.tracker.take(RoundInput {
            now,
            host: scans.own,
            processes: &self.table,
            unlisted,
            processes_version: self.table_version,
            alive: &alive,
            namespaces,
            reading_interval: scans.reading_interval,
            end_source: end_source_here,
            end_source_elsewhere,
            ended,
            udp_flows,
            translations: self.conntrack.translations(),
        });
    }

    /// Takes the newest process table. Returns whether it differs from the previous one.
    fn take_processes(&mut self) -> bool {
        let table = self.channels.processes.borrow().clone();
        // The process probe also sends a table after changes that no row shows, such as another number of threads.
        let is_new = table != self.table;
        if is_new {
            let namespaces = namespaces(&table);
            // After a namespace has ended, the kernel can give its number to a new namespace, often at once.
            for netns in replaced(&self.table, &self.namespaces, &table, &namespaces) {
                self.scanner.forget(netns);
                self.tracker.forget(netns);
            }
            self.namespaces = namespaces;
            self.owners.take_processes(&self.namespaces);
            self.without_process.take_processes(&table);
            self.scanner.include_unix(unix_connections::has_workloads(&table));
            self.table_version += 1;
        }
        self.table = table;
        is_new
    }

    /// Returns a report for each scanned namespace, with a snapshot if its sockets or their owners may have changed. The
    /// second value says whether listeners were left out because of [`LISTENERS_MAX`].
    fn snapshots(&mut self, scans: &NetnsScans, renews_all: bool, now: Instant) -> (Vec<NamespaceReport>, bool) {
        self.classifiers.retain(&scans.namespaces);
        let mut room = LISTENERS_MAX;
        let mut is_cut = false;
        let mut report = |scan: &NetnsScan| {
            let may_have_changed = renews_all || scan.freshness != SocketDifference::Unchanged;
            let tracked = |socket: &_| self.conntrack.direction(socket);
            let mut snapshot = may_have_changed.then(|| self.classifiers.snapshot(scan, &self.owners, room, tracked));
            if let Some(snapshot) = snapshot.as_mut().filter(|_| Some(scan.netns) == scans.own) {
                snapshot.sockets.retain(|socket| !self.mesh.has_socket(socket));
            }
            if let Some(snapshot) = &mut snapshot {
                let checks = self.channels.checks.borrow();
                snapshot.sockets.retain(|socket| !checks.has_socket(scan.netns, socket));
                snapshot.sockets.extend(self.unix.clients_in(scan.netns));
            }
            let listeners = self.classifiers.listeners(scan.netns);
            is_cut |= listeners > room;
            room = room.saturating_sub(listeners);
            // A scan through /proc does not deliver the addresses of network interfaces.
            let networks = (scan.source == netns::SocketSource::SockDiag).then(|| Arc::clone(&scan.networks));
            NamespaceReport { netns: scan.netns, networks, scanned_at: scan.looked_at.unwrap_or(now), snapshot }
        };
        let namespaces = scans.namespaces.iter().map(&mut report).collect();
        (namespaces, is_cut)
    }

    /// Returns the facts if they changed, and the metrics if they changed and are due.
    fn publish(&mut self, now: ClockReading) -> Vec<ProbeUpdate> {
        let host = self.host_netns;
        let facts = self.tracker.facts_if_changed(host);
        let age = self.metrics_at.map(|at| now.clock.saturating_duration_since(at));
        self.needs_metrics |= facts.is_some();
        self.had_activity |= self.tracker.take_activity();
        let gap = METRICS_GAP_PER_FLOW.saturating_mul(u32::try_from(self.tracker.len()).unwrap_or(u32::MAX));
        let pause = match (self.needs_metrics, self.had_activity) {
            (true, _) => gap.min(METRICS_GAP_MAX),
            (false, true) => gap.min(METRICS_INTERVAL),
            (false, false) => METRICS_INTERVAL,
        };
        let mut updates = Vec::new();
        if age.is_none_or(|age| age >= pause) {
            (self.metrics_at, self.needs_metrics, self.had_activity) = (Some(now.clock), false, false);
            let block = self.tracker.metrics_if_changed(now);
            updates
                .extend(block.map(|block| ProbeUpdate::MetricBlock(SourceId::Connections, MetricBlock::Flows(block))));
        }
        if let Some(mut facts) = facts {
            // The fact of the host has all other addresses of its namespace.
            let own = host.map(|netns| Namespace { netns, networks: self.scanner.further_addresses(netns) });
            facts
                .extend(own.filter(|own| !own.networks.is_empty()).map(Fact::Namespace).map(|fact| (fact.key(), fact)));
            self.unix.add_listeners(&mut facts);
            let roles = Arc::new(network_roles::of(&facts, &self.unix, &self.table));
            self.channels.roles.send_if_modified(|sent| std::mem::replace(sent, roles.clone()) != roles);
            self.remotes = self.tracker.external_addresses();
            self.send_remotes();
            updates.insert(0, ProbeUpdate::Facts(SourceId::Connections, facts));
        }
        updates
    }

    /// Sends the remote addresses to the names probe, if they or the processes in their namespaces changed.
    fn send_remotes(&self) {
        let namespaces: BTreeSet<Netns> = self.remotes.values().flatten().copied().collect();
        let processes = |netns: Netns| {
            let all = self.namespaces.get(&netns)?;
            Some((netns, all.iter().copied().take(REMOTES_PROCESSES_MAX).collect()))
        };
        let processes = namespaces.into_iter().filter_map(processes).collect();
        let remotes = RemoteAddresses { namespaces: self.remotes.clone(), processes };
        self.channels.remotes.send_if_modified(|sent| {
            let differ = **sent != remotes;
            if differ {
                *sent = Arc::new(remotes);
            }
            differ
        });
    }

    /// Whether there is a socket that has an inode, but whose process is unknown. The usual reason is a missing permission.
    fn has_orphans(&self, scans: &NetnsScans) -> bool {
        let mut sockets = scans.namespaces.iter().flat_map(|scan| scan.listeners.iter().chain(scan.connections.iter()));
        sockets.any(|socket| socket.inode != 0 && self.owners.of(socket.inode).is_empty())
    }

    /// The status of the connections source. The status is a fact, and each change of a fact is sent to all peers. So its
    /// texts contain no numbers that change (invariant I3 in ARCHITECTURE.md).
    fn status(&self, now: Instant, scans: &NetnsScans, is_cut: bool, has_orphans: bool) -> SourceStatus {
        let mut reasons: Vec<String> = scans.problems.iter().map(|(problem, _)| problem.to_string()).collect();
        reasons.extend(self.destroyed.problem(now));
        if is_cut {
            reasons
                .push(format!("too many connections: only {FLOWS_MAX} flows and {LISTENERS_MAX} listeners are kept"));
        }
        if has_orphans {
            reasons.push("not root: connections of other users' processes are missing; run as root".to_owned());
        }
        let state = match (scans.namespaces.is_empty(), reasons.is_empty()) {
            (true, _) => SourceState::Off,
            (false, false) => SourceState::Degraded,
            (false, true) => SourceState::Ok,
        };
        // A server with many workers is normal, and none of its edges is missing. So the state does not change.
        reasons.extend(self.classifiers.omitted_owners());
        let mode = scans.namespaces.iter().map(|scan| scan.source).min().map_or("", netns::SocketSource::as_str);
        SourceStatus { state, mode: mode.into(), reason: reasons.join("; ") }
    }
}

/// Returns the new namespaces that have the number of an earlier namespace. A namespace counts as new if all its processes
/// are new and belong to another container than the earlier processes. New processes alone do not prove that the namespace
/// is new. For example, `ip netns` keeps a namespace alive while processes without a container start and end in it.
fn replaced(
    table_before: &ProcessTable,
    before: &NetnsProcesses,
    table: &ProcessTable,
    now: &NetnsProcesses,
) -> Vec<Netns> {
    let container = |table: &ProcessTable, processes: &[ProcessId]| {
        let mut rows = processes.iter().filter_map(|process| table.rows.get(&process.pid));
        rows.find_map(|row| row.container.clone())
    };
    let is_another = |(netns, processes): &(&Netns, &Vec<ProcessId>)| {
        before.get(netns).is_some_and(|before| {
            !processes.iter().any(|process| before.contains(process))
                && container(table_before, before) != container(table, processes)
        })
    };
    now.iter().filter(is_another).map(|(netns, _)| *netns).collect()
}

/// Processes by network namespace.
fn namespaces(table: &ProcessTable) -> NetnsProcesses {
    let mut namespaces: NetnsProcesses = BTreeMap::new();
    for row in table.rows.values() {
        if let Some(netns) = row.netns {
            namespaces.entry(netns).or_default().push(row.id);
        }
    }
    namespaces
}

#[cfg(test)]
mod tests {
    use super::*;
    use flows::ProcessRow;

    #[test]
    fn a_namespace_is_new_if_all_its_processes_are_new_and_in_another_container() {
        let table = |rows: &[(u32, u64, &str)]| {
            let row = |&(pid, netns, container): &(u32, u64, &str)| {
                let container = topology::ContainerId::new(container).ok();
                let id = ProcessId { pid, start: 1 };
                (
                    pid,
                    ProcessRow {
                        id,
                        name: "x".into(),
                        parent: 1,
                        netns: Some(Netns(netns)),
                        container,
                        application: None,
                    },
                )
            };
            ProcessTable { rows: rows.iter().map(row).collect() }
        };
        // columns: pid, network namespace, container
        let before = table(&[(1, 1, ""), (2, 1, ""), (3, 2, "job1"), (4, 3, ""), (5, 4, "pod"), (6, 5, "job2")]);
        let now =
            table(&[(2, 1, ""), (7, 1, ""), (8, 2, "job3"), (9, 3, ""), (5, 4, "pod"), (10, 4, "x"), (11, 6, "y")]);
        assert_eq!(replaced(&before, &namespaces(&before), &now, &namespaces(&now)), [Netns(2)]);
    }
}
