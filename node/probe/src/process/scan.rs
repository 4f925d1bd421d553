//! Scans a `/proc` tree again and again, and derives facts and metrics. Time is an argument, so tests can scan recorded
//! trees.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flows::ProcessTable;
use probe_base::SourceId;
use probe_base::cgroup::{CgroupCreator, CgroupMembership, UnmeasuredContainers};
use probe_base::process::cpu_clock::CpuClockReading;
use probe_base::process::{ProcessStat, SHORT_PROCESS, host_netns, living_thread};
use probe_base::schedule::ClockReading;
use topology::model::fact::{Fact, SourceMode, SourceState, SourceStatus};
use topology::model::metrics::{ContainerMetrics, ContainerSample, ProcessMetrics};
use topology::{ContainerId, FactKey, Netns, ProcessId, Timestamp};

use super::container_io::ProcessIoFiles;
use super::containers::{CgroupContainers, HostCapacity};
use super::coverage::ProcessScanCoverage;
use super::host_workloads::{HostWorkloads, WorkloadHints};
use super::procfs::Procfs;
use super::scanned_process::ScannedProcess;
use super::users::UserNames;
use super::{PROCESS_SCAN_INTERVAL, PROCESSES_MAX, rate};
use crate::host::HostResources;
use crate::{ContainerInit, RuntimeContainers};

/// Number of regular scans after which the details of a process are read again. 30 scans take one minute.
const DETAIL_SCANS: u32 = 30;

/// Number of regular scans after which the open files of a process are counted again: 5 scans (10 s) if one system call can
/// count them, otherwise 15 scans (30 s).
const OPEN_FILES_SCANS: [u32; 2] = [5, 15];

/// Maximum number of ancestors that are searched for a process's container. Deeper trees are rare. The limit also ends
/// loops, which only recorded trees can have.
const ANCESTORS_MAX: usize = 64;

/// Minimum time between two regular scans. A scan after a shorter time is an early scan and measures nothing. Its CPU rates
/// would be inaccurate, because a clock tick is long.
const REGULAR_SCAN_INTERVAL_MIN: Duration = Duration::from_millis(1500);
const _: () = assert!(REGULAR_SCAN_INTERVAL_MIN.as_millis() < PROCESS_SCAN_INTERVAL.as_millis());

/// The tree to scan, and the units of its numbers.
#[derive(Clone, Debug)]
pub struct Config {
    /// The `/proc` to scan.
    pub proc_root: PathBuf,
    /// Clock ticks per second: the unit of CPU and start times (`USER_HZ`, proc_pid_stat(5)).
    pub ticks_per_second: u64,
    /// Size of a page: the unit of resident sets.
    pub page_bytes: u64,
    /// The owner of the cgroups that the host creates. This is root, except in recorded trees.
    pub host_user: u32,
}

impl Config {
    /// A tree with the units of this machine.
    #[must_use]
    pub fn new(proc_root: PathBuf) -> Self {
        Self {
            proc_root,
            ticks_per_second: rustix::param::clock_ticks_per_second(),
            page_bytes: u64::try_from(rustix::param::page_size()).unwrap_or(4096),
            host_user: 0,
        }
    }
}

/// The result of a scan. Parts that did not change or were not measured are `None`.
#[derive(Debug)]
pub struct ProcessScanResult {
    /// All processes, and the containers found by cgroup names.
    pub facts: Option<BTreeMap<FactKey, Fact>>,
    /// The use of resources, from regular scans.
    pub metrics: Option<(ProcessMetrics, ContainerMetrics)>,
    /// All processes, for other probes.
    pub table: Option<Arc<ProcessTable>>,
    /// Running containers without metrics, because they cannot be measured.
    pub unmeasured: Option<UnmeasuredContainers>,
    /// The status of the probe.
    pub status: SourceStatus,
}

/// The extent of a scan.
#[derive(Clone, Copy, Debug)]
struct ScanPlan {
    /// Whether the scan measures the processes.
    is_regular: bool,
    /// Whether the containers of the runtimes have changed.
    runtime_changed: bool,
    /// The time since the boot. `None` if the scan takes even the youngest processes.
    uptime: Option<Duration>,
}

/// Scans one `/proc` and remembers its processes.
#[derive(Debug)]
pub struct ProcessScanner {
    config: Config,
    known: BTreeMap<u32, ScannedProcess>,
    containers: CgroupContainers,
    workloads: HostWorkloads,
    /// Whether the states of the units have changed since the last scan.
    has_new_units: bool,
    users: UserNames,
    kernel: HostResources,
    host_netns: Option<Netns>,
    runtime_containers: RuntimeContainers,
    /// The running containers in `runtime_containers`, by the pid of their first process and the runtime that reports it.
    inits: BTreeMap<(u32, SourceId), ContainerId>,
    unmeasured: UnmeasuredContainers,
    pids: Vec<u32>,
    procfs: Option<Procfs>,
    scans: u64,
    regular_scans: u32,
    last_regular_scan: Option<Instant>,
    left_out: usize,
    too_many_containers: bool,
}

impl ProcessScanner {
    /// A scanner that knows no processes yet.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let containers = CgroupContainers::new(&config.proc_root, config.host_user);
        Self {
            known: BTreeMap::new(),
            workloads: HostWorkloads::new(containers.boot_id.clone()),
            has_new_units: false,
            containers,
            users: UserNames::of(&config.proc_root),
            kernel: HostResources::read(&config.proc_root),
            host_netns: host_netns(&config.proc_root),
            runtime_containers: RuntimeContainers::default(),
            inits: BTreeMap::new(),
            unmeasured: UnmeasuredContainers::default(),
            pids: Vec::new(),
            procfs: None,
            scans: 0,
            regular_scans: 0,
            last_regular_scan: None,
            left_out: 0,
            too_many_containers: false,
            config,
        }
    }

    /// Sets whether somebody looks at the metrics, which is the default. If not, only every fifth regular scan measures a
    /// container. The other scans repeat its last values.
    pub fn set_watched(&mut self, is_watched: bool) {
        self.containers.is_watched = is_watched;
    }

    /// Sets what other probes know about the units and programs of the host. The next scan uses it.
    pub fn set_hints(&mut self, hints: WorkloadHints) {
        self.has_new_units |= hints.units != self.workloads.hints.units;
        self.workloads.hints = hints;
    }

    /// Scans once. An early scan, between two regular ones, finds new processes but measures nothing.
    pub fn scan_once(&mut self, now: ClockReading, runtime_containers: &RuntimeContainers) -> ProcessScanResult {
        let mut procfs = match self.procfs.take().map_or_else(|| Procfs::open(&self.config.proc_root), Ok) {
            Ok(procfs) => procfs,
            Err(error) => return self.off(error),
        };
        if let Err(error) = procfs.pids(&mut self.pids) {
            return self.off(error);
        }
        self.left_out = self.pids.len().saturating_sub(PROCESSES_MAX);
        self.pids.truncate(PROCESSES_MAX);
        let elapsed = self.last_regular_scan.map(|last| now.clock.saturating_duration_since(last));
        let is_regular = elapsed.is_none_or(|elapsed| elapsed >= REGULAR_SCAN_INTERVAL_MIN);
        let users_changed = is_regular && self.begin_regular_scan();
        let runtime_changed = self.take_runtime_containers(runtime_containers);
        let uptime = (self.scans > 0 && !runtime_changed).then(|| procfs.uptime()).flatten();
        let mut changed = self.visit_all(&mut procfs, ScanPlan { is_regular, runtime_changed, uptime });
        if is_regular {
            procfs.close_unused_stats();
        }
        if changed || users_changed || runtime_changed || self.scans == 1 {
            changed |= self.assign_containers_and_users() | (self.scans == 1);
        }
        let booted_at = self.kernel.booted_at;
        let ticks_per_second = self.config.ticks_per_second.max(1);
        let started_at =
            |id: ProcessId| Timestamp(booted_at.0.saturating_add(id.start.saturating_mul(1000) / ticks_per_second));
        if self.workloads.update(&self.known, now.clock, |id| started_at(id).seconds_until(now.at)) {
            self.assign_containers_and_users();
            changed = true;
        }
        changed |= std::mem::take(&mut self.has_new_units);
        let metrics = is_regular.then(|| self.measure(&mut procfs, now, elapsed.unwrap_or_default()));
        self.procfs = Some(procfs);
        let unmeasured = metrics.as_ref().and_then(|(_, _, missing)| self.note_unmeasured(missing));
        ProcessScanResult {
            facts: changed.then(|| self.facts(now.clock, started_at)),
            metrics: metrics.map(|(processes, containers, _)| (processes, containers)),
            table: changed.then(|| Arc::new(self.table())),
            unmeasured,
            status: self.coverage().source(),
        }
    }

    /// Starts a regular scan. Reads the host's user names again if their file changed and, once a minute, the cgroup mounts,
    /// the boot time, the number of CPUs and the memory size. Returns whether the user names changed.
    fn begin_regular_scan(&mut self) -> bool {
        self.regular_scans = self.regular_scans.wrapping_add(1);
        if self.regular_scans.is_multiple_of(DETAIL_SCANS) {
            self.containers.find_mounts(&self.config.proc_root);
            self.kernel.refresh(&self.config.proc_root);
        }
        self.users.refresh()
    }

    /// Stores the containers of the runtimes. Returns whether they changed.
    fn take_runtime_containers(&mut self, containers: &RuntimeContainers) -> bool {
        if self.runtime_containers == *containers {
            return false;
        }
        let has_changed = self.runtime_containers.of_runtimes() != containers.of_runtimes();
        self.runtime_containers.clone_from(containers);
        let running = containers.of_runtimes().into_iter().filter_map(|(id, (runtime, init))| match init {
            ContainerInit::Pid(pid) | ContainerInit::Sandbox(pid) => Some(((pid, runtime), id.clone())),
            ContainerInit::Stopped | ContainerInit::Unknown => None,
        });
        self.inits = running.collect();
        has_changed
    }

    /// Visits every process. Returns whether a fact changed.
    fn visit_all(&mut self, procfs: &mut Procfs, plan: ScanPlan) -> bool {
        self.scans += 1;
        let mut changed = false;
        for at in 0..self.pids.len() {
            changed |= self.visit(procfs, self.pids[at], plan);
        }
        let before = self.known.len();
        let scans = self.scans;
        self.known.retain(|_, known| known.seen == scans);
        changed |= before != self.known.len();
        if !changed && !plan.runtime_changed {
            return false;
        }
        self.find_cgroup_containers();
        let members = self.known.values().filter_map(|known| {
            let container = known.cgroup.as_ref().or(known.plain.as_ref())?;
            Some((container.clone(), known.fact.id))
        });
        let containers_changed = self.containers.retain_populated(members);
        changed || containers_changed
    }

    /// Finds the container of each process by its cgroups.
    fn find_cgroup_containers(&mut self) {
        let known = &self.known;
        let containers = &mut self.containers;
        let named = |by_host: bool| {
            let named = known.iter().filter_map(|(pid, process)| Some((*pid, process, process.membership.as_deref()?)));
            named.filter(move |(_, _, membership)| (membership.creator == CgroupCreator::Host) == by_host)
        };
        // The creator of the cgroup of each container that a runtime knows. `None` if the container is stopped.
        let of_runtimes =
            self.runtime_containers.of_runtimes().into_iter().filter_map(|(id, (runtime, init))| match init {
                ContainerInit::Pid(pid) | ContainerInit::Sandbox(pid) => {
                    Some((id, (runtime, known.get(&pid).and_then(|init| init.creator_of(id)))))
                }
                ContainerInit::Stopped => Some((id, (runtime, None))),
                ContainerInit::Unknown => None,
            });
        let creators: BTreeMap<&ContainerId, (SourceId, Option<&CgroupCreator>)> = of_runtimes.collect();
        // Whether the cgroup has the same creator as the container that the runtime reports. Without this check, a user
        // could add processes to a stopped container of a runtime. Reports of a user's runtime do not count for cgroups that
        // others have created.
        let has_right_creator = |named: &CgroupMembership| {
            creators.get(&named.id).is_none_or(|(runtime, creator)| {
                runtime.user().is_some_and(|user| named.creator != CgroupCreator::User(user))
                    || *creator == Some(&named.creator)
            })
        };
        let mut found: BTreeMap<u32, ContainerId> = BTreeMap::new();
        // First add the containers that the host created. Then cgroups of users with the same container id are ignored.
        for (pid, process, membership) in named(true).chain(named(false)) {
            let is_confirmed = |named: &CgroupMembership| {
                let has_runtime = match named.creator {
                    CgroupCreator::User(user) => has_monitor(known, pid, user, &named.id),
                    CgroupCreator::Host | CgroupCreator::Container(_) => true,
                };
                has_runtime && has_right_creator(named)
            };
            found.extend(
                containers.add_process_cgroups(membership, process.has_moved, &is_confirmed).map(|id| (pid, id)),
            );
        }
        for (pid, process) in &mut self.known {
            process.cgroup = found.remove(pid);
            let plain = process.plain_container.as_deref().filter(|_| process.cgroup.is_none());
            process.plain = plain.and_then(|plain| containers.add_plain(plain, process.has_moved));
            process.has_moved = false;
        }
        self.too_many_containers = containers.take_is_full();
    }

    /// Visits one process, and reads it if it may have changed. Returns whether its fact changed.
    fn visit(&mut self, procfs: &mut Procfs, pid: u32, plan: ScanPlan) -> bool {
        let is_young = self.known.get(&pid).is_some_and(ScannedProcess::is_young);
        let is_due = plan.is_regular && (is_young || is_turn_of(pid, self.regular_scans, DETAIL_SCANS));
        let is_old = !is_young && self.known.contains_key(&pid);
        let can_wait = is_old && !plan.is_regular && !plan.runtime_changed;
        let cpu_clock = if can_wait { None } else { procfs.cpu_clock(pid) };
        let can_skip = can_wait || is_old && !is_due && self.is_idle(pid, cpu_clock);
        let changed = !can_skip && self.read(procfs, pid, cpu_clock, is_due, plan);
        // A process that has ended is not marked as seen, so `visit_all` removes it.
        let Some(known) = self.known.get_mut(&pid).filter(|known| can_skip || known.seen == self.scans) else {
            return changed;
        };
        known.seen = self.scans;
        if plan.is_regular && (is_young || is_old) {
            // The scan that notices an exec does not count, because it has just made the process young.
            if is_young || !known.is_young() {
                known.count_regular_scan();
            }
            let interval = OPEN_FILES_SCANS[usize::from(!procfs.counts_open_files_cheaply())];
            if is_turn_of(pid, self.regular_scans, interval) {
                known.count_open_files(procfs);
            }
        }
        changed
    }

    /// Whether the stat of a known process is still the same. A process that has not run can only have got a new parent, or
    /// have lost memory to the kernel. The latter is noticed within a minute.
    fn is_idle(&self, pid: u32, cpu_clock: Option<CpuClockReading>) -> bool {
        let has_parent = |parent: u32| {
            // The pids are visited in ascending order, so a parent with a lower pid is already marked if it still runs.
            parent == 0 || self.known.get(&parent).is_some_and(|known| parent > pid || known.seen == self.scans)
        };
        self.known.get(&pid).is_some_and(|known| {
            has_parent(known.fact.parent) && known.cpu_clock.is_some() && known.cpu_clock == cpu_clock
        })
    }

    /// Reads the stat of one process, and its details if they are due. Marks the process as seen if it still runs. Returns
    /// whether its fact changed. `cpu_clock` must be older than the stat.
    fn read(
        &mut self,
        procfs: &mut Procfs,
        pid: u32,
        cpu_clock: Option<CpuClockReading>,
        is_due: bool,
        plan: ScanPlan,
    ) -> bool {
        let mut buffer = [0; ProcessStat::BYTES_MAX];
        let Ok(line) = procfs.stat(pid, &mut buffer) else { return false };
        let Some(stat) = ProcessStat::parse(line).filter(|stat| !stat.has_ended()) else { return false };
        let Some((thread, stat)) = self.of_living_thread(procfs, pid, stat) else { return false };
        let known = match self.known.get_mut(&pid) {
            Some(known) if known.fact.id.start == stat.start => known,
            _ => return !self.is_too_young(&stat, plan) && self.add_process(procfs, pid, thread, &stat),
        };
        (known.seen, known.cpu_clock, known.thread) = (self.scans, cpu_clock, thread);
        let is_due = known.note_exec(&stat) | is_due;
        let changed = known.take(&stat, is_due);
        changed | (is_due && known.refresh_details(procfs, &self.containers).unwrap_or(false))
    }

    /// The thread whose files show the process, and the stat with the memory that this thread shows. `None` if all threads are
    /// ending.
    fn of_living_thread<'a>(
        &self,
        procfs: &mut Procfs,
        pid: u32,
        stat: ProcessStat<'a>,
    ) -> Option<(u32, ProcessStat<'a>)> {
        if !stat.has_main_thread_ended() {
            return Some((pid, stat));
        }
        let thread = living_thread(&self.config.proc_root, pid)?;
        let mut buffer = [0; ProcessStat::BYTES_MAX];
        let ProcessStat { resident_pages, stack_start, .. } =
            ProcessStat::parse(procfs.read(thread, "stat", &mut buffer).ok()?)?;
        Some((thread, ProcessStat { resident_pages, stack_start, ..stat }))
    }

    /// Whether the scan leaves out a new process, because it may be a [`SHORT_PROCESS`].
    fn is_too_young(&self, stat: &ProcessStat<'_>, plan: ScanPlan) -> bool {
        let started = Duration::from_millis(stat.start.saturating_mul(1000) / self.config.ticks_per_second.max(1));
        // A process can start after the scan has read the uptime. A much later start means that the uptime is wrong, as with
        // LXCFS.
        plan.uptime.is_some_and(|uptime| uptime.abs_diff(started) < SHORT_PROCESS)
    }

    /// Adds a new process. Returns false if it has already ended.
    fn add_process(&mut self, procfs: &mut Procfs, pid: u32, thread: u32, stat: &ProcessStat<'_>) -> bool {
        // After the first scan, a new process has started at about the time of the previous scan or later, so it has used its
        // CPU time since then. The first scan also finds old processes. It is unknown when these have used their CPU time.
        let used_before = (self.scans > 1).then_some(0);
        let Some(mut known) = ScannedProcess::first_seen(pid, thread, stat, used_before, procfs, &self.containers)
        else {
            return false;
        };
        known.seen = self.scans;
        self.known.insert(pid, known);
        true
    }

    /// Sets the container and the user of every process. Returns whether any of them changed.
    fn assign_containers_and_users(&mut self) -> bool {
        let by_ancestor: BTreeMap<u32, ContainerId> = match self.inits.is_empty() {
            true => BTreeMap::new(),
            false => self.known.keys().filter_map(|pid| Some((*pid, self.container_of_ancestor(*pid)?))).collect(),
        };
        self.workloads.follow(&self.known);
        let program = |(pid, known): (&u32, _)| Some((*pid, self.workloads.program_of(known, &self.known)?));
        let programs: BTreeMap<u32, &ContainerId> = self.known.iter().filter_map(program).collect();
        let mut changed = false;
        for (pid, known) in &mut self.known {
            let on_host = || programs.get(pid).copied().or(known.plain.as_ref());
            let container = known.cgroup.as_ref().or_else(|| by_ancestor.get(pid)).or_else(on_host);
            if known.fact.container.as_ref() != container {
                known.fact.container = container.cloned();
                changed = true;
            }
            // A container has its own passwd file, so the host's user names do not apply.
            let user =
                match (known.uid, known.fact.container.as_ref().filter(|container| !container.is_host_workload())) {
                    (None, _) => String::new(),
                    (Some(uid), Some(_)) => uid.to_string(),
                    (Some(uid), None) => self.users.name(uid),
                };
            changed |= known.fact.user != user;
            known.fact.user = user;
        }
        changed
    }

    /// The container whose first process is this process or one of its ancestors. Used if cgroups do not show the container.
    fn container_of_ancestor(&self, pid: u32) -> Option<ContainerId> {
        let mut pid = pid;
        for _ in 0..ANCESTORS_MAX {
            if let Some(container) = self.container_with_init(pid) {
                return Some(container.clone());
            }
            let known = self.known.get(&pid).filter(|known| known.cgroup.is_none())?;
            pid = known.fact.parent;
        }
        None
    }

    /// The container whose first process has this pid. A user's runtime could name any process. So its report counts only if
    /// a monitor of this user, such as `conmon`, has started the process.
    fn container_with_init(&self, pid: u32) -> Option<&ContainerId> {
        let claims = self.inits.range((pid, SourceId::Host)..=(pid, SourceId::Docker)).rev();
        let is_true = |runtime: SourceId, id| runtime.user().is_none_or(|user| has_monitor(&self.known, pid, user, id));
        claims.filter(|((_, runtime), id)| is_true(*runtime, *id)).map(|(_, id)| id).next()
    }

    fn facts(&mut self, now: Instant, started_at: impl Fn(ProcessId) -> Timestamp + Copy) -> BTreeMap<FactKey, Fact> {
        let processes = self.known.values().map(|known| Fact::Process(known.fact.clone()));
        let containers = self.workloads.describe(self.containers.facts(started_at), now, started_at);
        processes.chain(containers.into_iter().map(Fact::Container)).map(|fact| (fact.key(), fact)).collect()
    }

    fn table(&self) -> ProcessTable {
        ProcessTable {
            rows: self
                .known
                .iter()
                .map(|(pid, known)| (*pid, known.row(|id| self.workloads.is_application(id))))
                .collect(),
        }
    }

    /// Metrics of processes and containers since the last regular scan, and the containers that could not be measured.
    fn measure(
        &mut self,
        procfs: &mut Procfs,
        now: ClockReading,
        elapsed: Duration,
    ) -> (ProcessMetrics, ContainerMetrics, BTreeSet<ContainerId>) {
        self.last_regular_scan = Some(now.clock);
        let mut metrics = ProcessMetrics { at: now.at, ..ProcessMetrics::default() };
        for (pid, known) in &mut self.known {
            let before = known.cpu_ticks_before.replace(known.cpu_ticks).unwrap_or(known.cpu_ticks);
            let ticks = known.cpu_ticks.saturating_sub(before);
            let ms = ticks.saturating_mul(1000) / self.config.ticks_per_second.max(1);
            metrics.pids.push(*pid);
            metrics.cpu.push(rate(Duration::from_millis(ms), elapsed, self.kernel.cpus));
            metrics.memory_kib.push(known.resident_pages.saturating_mul(self.config.page_bytes) / 1024);
            metrics.open_files.push(known.open_files);
        }
        let capacity = HostCapacity { cpus: self.kernel.cpus, memory_bytes: self.kernel.memory_bytes };
        let mut files = ProcessIoFiles::new(procfs, &self.known, &self.runtime_containers, self.host_netns);
        let (containers, missing) =
            self.containers.measure(now.clock, now.at, capacity, self.inits.values(), &mut files);
        let containers = ContainerMetrics::of_rows(now.at, containers.rows().chain(self.measure_programs(&metrics)));
        (metrics, containers, missing)
    }

    /// A program has no cgroup of its own, so its values are the sums of its processes. Memory that they share counts several times.
    fn measure_programs(&self, processes: &ProcessMetrics) -> BTreeMap<u64, ContainerSample> {
        let idle = ContainerSample { memory_max_kib: self.kernel.memory_bytes / 1024, ..ContainerSample::default() };
        let mut sums = BTreeMap::new();
        for (row, known) in self.known.values().enumerate() {
            let is_program = |id: &&ContainerId| id.is_host_workload() && known.plain.as_ref() != Some(*id);
            if let Some(program) = known.fact.container.as_ref().filter(is_program) {
                let sum = sums.entry(program.prefix()).or_insert(idle);
                sum.cpu = sum.cpu.saturating_add(processes.cpu[row]);
                sum.memory_kib = sum.memory_kib.saturating_add(processes.memory_kib[row]);
            }
        }
        sums
    }

    fn note_unmeasured(&mut self, missing: &BTreeSet<ContainerId>) -> Option<UnmeasuredContainers> {
        if *self.unmeasured == *missing {
            return None;
        }
        self.unmeasured = Arc::new(missing.clone());
        Some(self.unmeasured.clone())
    }

    fn coverage(&self) -> ProcessScanCoverage {
        let programs = self.known.values().filter(|known| known.is_in_user_space());
        let (programs, denied) =
            programs.fold((0, 0), |(all, denied), known| (all + 1, denied + u32::from(known.denied)));
        ProcessScanCoverage {
            left_out: self.left_out,
            too_many_containers: self.too_many_containers || self.workloads.is_full,
            too_many_users: self.users.is_cut,
            lacks_memory_controller: self.containers.lacks_memory_controller,
            hidden: !self.known.is_empty() && !self.known.contains_key(&1),
            programs,
            denied,
            is_root: rustix::process::geteuid().is_root(),
        }
    }

    /// The result if `/proc` cannot be read. All processes are removed.
    fn off(&mut self, error: rustix::io::Errno) -> ProcessScanResult {
        let had_some = !std::mem::take(&mut self.known).is_empty();
        (self.scans, self.last_regular_scan) = (0, None);
        let reason = format!("cannot read {}: {error}", self.config.proc_root.display());
        ProcessScanResult {
            facts: had_some.then(BTreeMap::new),
            metrics: None,
            table: had_some.then(Arc::default),
            unmeasured: None,
            status: SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason },
        }
    }
}

/// Whether an ancestor of process `pid` is the monitor that a container runtime of `user` started for `container`.
fn has_monitor(known: &BTreeMap<u32, ScannedProcess>, pid: u32, user: u32, container: &ContainerId) -> bool {
    let parent = |process: &&ScannedProcess| known.get(&process.fact.parent);
    let ancestors = std::iter::successors(known.get(&pid), parent).skip(1).take(ANCESTORS_MAX);
    ancestors.into_iter().any(|ancestor| ancestor.is_monitor(user, container))
}

/// Whether process `pid` is due in regular scan number `scan`, if every process is due once in `interval` scans. The kernel
/// assigns pids in sequence, so about the same number of processes is due in each scan.
fn is_turn_of(pid: u32, scan: u32, interval: u32) -> bool {
    pid % interval == scan % interval
}
