//! The state of one process between two scans.

use std::sync::Arc;

use flows::ProcessRow;
use probe_base::cgroup::{CgroupCreator, CgroupMembership, PlainContainer};
use probe_base::process::ProcessStat;
use probe_base::process::cpu_clock::CpuClockReading;
use topology::model::fact::Process;
use topology::{ContainerId, ProcessId};

use super::details::{CgroupParser, ProcessDetails};
use super::display_name;
use super::procfs::Procfs;

/// After a process has started or called exec, this number of regular scans read its details again. A process that was just
/// forked still has the arguments of its parent. A daemon may replace its arguments with a title shortly after its start.
const YOUNG_SCANS: u8 = 2;

/// A small change of the number of threads is published only if it has lasted for this number of regular scans.
const THREADS_SCANS: u8 = 5;

/// A process, as the last scan found it.
#[derive(Debug)]
pub(super) struct ScannedProcess {
    /// The published fact. Its container and user are set by [`super::scan`].
    pub(super) fact: Process,
    /// The thread whose files are read. This is the main thread, unless it has ended.
    pub(super) thread: u32,
    /// The name of the process, shared with other probes.
    pub(super) name: Arc<str>,
    /// The container that the names of the process's cgroups show.
    pub(super) membership: Option<Box<CgroupMembership>>,
    /// The plain container that the names of the process's cgroups show.
    pub(super) plain_container: Option<Box<PlainContainer>>,
    /// Whether `membership` or `plain_container` changed since the last scan.
    pub(super) has_moved: bool,
    /// The container in `membership` that can be trusted. Set by [`super::scan`].
    pub(super) cgroup: Option<ContainerId>,
    /// The id of `plain_container`, unless `cgroup` is set or there are too many containers. Set by [`super::scan`].
    pub(super) plain: Option<ContainerId>,
    /// Effective user id.
    pub(super) uid: Option<u32>,
    /// Whether permission to read some details is missing.
    pub(super) denied: bool,
    /// CPU time, in clock ticks.
    pub(super) cpu_ticks: u64,
    /// CPU time at the last regular scan, in clock ticks. `None` if the process was not measured yet and its earlier CPU
    /// time is unknown.
    pub(super) cpu_ticks_before: Option<u64>,
    /// Resident set, in pages.
    pub(super) resident_pages: u64,
    /// Open files at the last count.
    pub(super) open_files: u32,
    /// Number of the last scan that found the process.
    pub(super) seen: u64,
    /// The CPU clock just before the last stat was read.
    pub(super) cpu_clock: Option<CpuClockReading>,
    /// Whether the process may have run since its open files were counted.
    may_have_other_files: bool,
    /// Number of threads in the last stat.
    threads: u32,
    /// Number of regular scans in a row in which `threads` differed from the published number.
    other_threads_scans: u8,
    is_kernel_thread: bool,
    young_scans: u8,
    comm: Vec<u8>,
    stack_start: u64,
}

impl ScannedProcess {
    /// Creates the record of a new process; `None` if it has already ended. The first measurement counts only the CPU time
    /// after `cpu_ticks_before`.
    pub(super) fn first_seen(
        pid: u32,
        thread: u32,
        stat: &ProcessStat<'_>,
        cpu_ticks_before: Option<u64>,
        procfs: &mut Procfs,
        containers: &impl CgroupParser,
    ) -> Option<Self> {
        let mut known = Self {
            fact: Process::new(ProcessId { pid, start: stat.start }),
            thread,
            name: Arc::from(""),
            membership: None,
            plain_container: None,
            has_moved: false,
            cgroup: None,
            plain: None,
            uid: None,
            denied: false,
            cpu_ticks: 0,
            cpu_ticks_before,
            resident_pages: 0,
            open_files: 0,
            seen: 0,
            cpu_clock: None,
            may_have_other_files: true,
            threads: stat.threads,
            other_threads_scans: 0,
            is_kernel_thread: stat.is_kernel_thread,
            young_scans: if stat.is_kernel_thread { 0 } else { YOUNG_SCANS },
            comm: stat.comm.to_vec(),
            stack_start: stat.stack_start,
        };
        if stat.is_kernel_thread {
            known.fact.name = display_name::kernel_thread(stat.comm);
            known.name = known.fact.name.as_str().into();
            known.uid = Some(0);
        } else {
            known.refresh_details(procfs, containers)?;
            known.count_open_files(procfs);
        }
        known.fact.threads = stat.threads;
        known.take(stat, true);
        Some(known)
    }

    /// Applies a newer stat of the same process. Returns whether the fact changed.
    ///
    /// If the number of threads changed by more than half, it is updated at once. A smaller change is ignored until
    /// `are_due` is true, and until it has lasted for [`THREADS_SCANS`] or the process is young. Without this rule, a thread
    /// pool that grows and shrinks would cause a new fact in every scan.
    pub(super) fn take(&mut self, stat: &ProcessStat<'_>, are_due: bool) -> bool {
        self.cpu_ticks = stat.cpu_ticks;
        self.resident_pages = stat.resident_pages;
        self.threads = stat.threads;
        self.may_have_other_files = true;
        let are_due = are_due && (self.is_young() || self.other_threads_scans >= THREADS_SCANS);
        let is_other_number =
            stat.threads.abs_diff(self.fact.threads) > if are_due { 0 } else { self.fact.threads / 2 };
        let threads = if is_other_number { stat.threads } else { self.fact.threads };
        let changed = self.fact.parent != stat.parent || self.fact.threads != threads;
        self.fact.parent = stat.parent;
        self.fact.threads = threads;
        changed
    }

    /// Returns whether the process has called exec since the last stat.
    pub(super) fn note_exec(&mut self, stat: &ProcessStat<'_>) -> bool {
        if self.is_kernel_thread || (self.comm == stat.comm && self.stack_start == stat.stack_start) {
            return false;
        }
        stat.comm.clone_into(&mut self.comm);
        self.stack_start = stat.stack_start;
        self.young_scans = YOUNG_SCANS;
        true
    }

    /// Whether the process has started or called exec so recently that its details must be read again.
    pub(super) fn is_young(&self) -> bool {
        self.young_scans > 0
    }

    /// Counts a regular scan that has visited the process.
    pub(super) fn count_regular_scan(&mut self) {
        self.young_scans = self.young_scans.saturating_sub(1);
        let has_other_threads = self.threads != self.fact.threads;
        self.other_threads_scans = if has_other_threads { self.other_threads_scans.saturating_add(1) } else { 0 };
    }

    /// Reads the details again. Returns whether they changed; `None` if the process has ended.
    pub(super) fn refresh_details(&mut self, procfs: &mut Procfs, containers: &impl CgroupParser) -> Option<bool> {
        if self.is_kernel_thread {
            return Some(false);
        }
        let details = ProcessDetails::read(procfs, containers, self.thread, &self.comm)?;
        let membership = details.membership.map(Box::new);
        let plain_container = details.plain_container.map(Box::new);
        let has_moved = self.membership != membership || self.plain_container != plain_container;
        let changed = self.fact.name != details.name
            || self.fact.command_line != details.command_line
            || self.fact.netns != details.netns
            || self.fact.open_files_max != details.open_files_max
            || self.uid != details.uid
            || has_moved;
        if self.fact.name != details.name {
            self.name = details.name.as_str().into();
            self.fact.name = details.name;
        }
        self.fact.command_line = details.command_line;
        self.fact.netns = details.netns;
        self.fact.open_files_max = details.open_files_max;
        self.uid = details.uid;
        self.has_moved |= has_moved;
        self.membership = membership;
        self.plain_container = plain_container;
        self.denied = details.denied;
        Some(changed)
    }

    /// Counts the open files, if permitted and if their number may have changed.
    pub(super) fn count_open_files(&mut self, procfs: &mut Procfs) {
        if self.is_kernel_thread || !std::mem::take(&mut self.may_have_other_files) {
            return;
        }
        if let Ok(count) = procfs.open_files(self.thread) {
            self.open_files = count;
        }
    }

    /// Whether this process is the monitor that a container runtime of `user` or of root started for `container`. A monitor
    /// is the parent of the container's first process, and has the container's id as an argument.
    ///
    /// Every user can start a program that looks like a monitor. So a monitor proves only that the container does not belong
    /// to another user. It does not prove that a runtime knows the container.
    pub(super) fn is_monitor(&self, user: u32, container: &ContainerId) -> bool {
        let is_monitor = self.name.starts_with("conmon") || self.name.starts_with("containerd-shim");
        let is_of_user = self.uid.is_some_and(|uid| uid == user || uid == 0);
        let mut arguments = self.fact.command_line.split(' ');
        is_monitor && is_of_user && arguments.any(|argument| argument == container.as_str())
    }

    /// The creator of the cgroup of `container`, if this process is in that container or in a container inside it.
    pub(super) fn creator_of(&self, container: &ContainerId) -> Option<&CgroupCreator> {
        let mut named = std::iter::successors(self.membership.as_deref(), |inner| inner.outer.as_deref());
        named.find(|named| named.id == *container).map(|named| &named.creator)
    }

    /// Whether the process runs in user space. Kernel threads do not.
    pub(super) fn is_in_user_space(&self) -> bool {
        !self.is_kernel_thread
    }

    /// The row for other probes.
    pub(super) fn row(&self, is_application: impl Fn(&ContainerId) -> bool) -> ProcessRow {
        ProcessRow {
            id: self.fact.id,
            name: self.name.clone(),
            parent: self.fact.parent,
            netns: self.fact.netns,
            // For the other probes, a host workload is a part of the host.
            container: self.fact.container.clone().filter(|container| !container.is_host_workload()),
            application: self.fact.container.clone().filter(is_application),
        }
    }
}
