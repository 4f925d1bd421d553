//! Network traffic and disk IO of containers.
//!
//! The traffic is that of a network namespace, so only one container of each namespace shows it. The disk IO is that of the
//! container's cgroup. If the kernel does not count it there, it is the sum of the container's processes.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::time::Instant;

use probe_base::io_counters::{IoCounters, IoMeter};
use topology::model::fact::Process;
use topology::model::metrics::IoRates;
use topology::{ContainerId, Netns};

use super::procfs::Procfs;
use super::scanned_process::ScannedProcess;
use crate::{ContainerInit, RuntimeContainers};

/// The counters are read in one of this many measurements of a container. That is every 4 s with a viewer, and every 20 s without.
const BUSY_MEASUREMENTS: u32 = 2;

/// The same for a container that has used no CPU time and has transferred nothing. Such a container can still receive packets, and
/// other containers can use its namespace.
const IDLE_MEASUREMENTS: u32 = 6;

/// Maximum size of `net/dev`, which is enough for about 250 interfaces. A namespace with more has no value.
const NET_DEV_BYTES_MAX: usize = 32 * 1024;

/// Maximum number of processes whose disk IO is added. A container with more has a value only if its cgroup has one.
const AGGREGATED_PROCESSES_MAX: usize = 256;

/// The meters of one container.
#[derive(Debug, Default)]
pub(super) struct ContainerIo {
    network: IoMeter<Netns>,
    disk: IoMeter<DiskSource>,
    readings: u32,
    /// Number of measurements of the container since the last reading.
    waited: u32,
    /// Whether the container has used CPU time since the last reading.
    has_run: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskSource {
    Cgroup,
    Processes,
}

impl ContainerIo {
    /// Counts a measurement of the container's CPU time. `has_run` says whether this time has grown.
    pub(super) fn count_measurement(&mut self, has_run: bool) {
        self.waited += 1;
        self.has_run |= has_run;
    }

    /// Whether the counters should be read now.
    pub(super) fn is_due(&self) -> bool {
        let has_transferred =
            self.rates().iter().flat_map(|rates| [rates.input, rates.output]).any(|rate| u64::from(rate) > 0);
        let interval = if self.has_run || has_transferred { BUSY_MEASUREMENTS } else { IDLE_MEASUREMENTS };
        // The first rates need two readings.
        self.readings < 2 || self.waited >= interval
    }

    /// Reads the counters of a container. `of_cgroup` is the disk IO of its cgroup.
    pub(super) fn read(
        &mut self,
        id: &ContainerId,
        of_cgroup: Option<IoCounters>,
        files: &mut ProcessIoFiles<'_>,
        now: Instant,
    ) {
        (self.readings, self.waited, self.has_run) = (self.readings.saturating_add(1), 0, false);
        self.network.record(now, files.network(id));
        let of_cgroup = of_cgroup.map(|counters| (DiskSource::Cgroup, counters));
        self.disk.record(now, of_cgroup.or_else(|| Some((DiskSource::Processes, files.disk(id)?))));
    }

    /// The rates of the network and of the disks.
    pub(super) fn rates(&self) -> [IoRates; 2] {
        [self.network.rates(), self.disk.rates()]
    }
}

/// Reads the counters of containers from the files of their processes, during one scan.
pub(super) struct ProcessIoFiles<'a> {
    procfs: &'a mut Procfs,
    processes: &'a BTreeMap<u32, ScannedProcess>,
    containers: &'a RuntimeContainers,
    host_netns: Option<Netns>,
    /// Most scans read no counters, so they do not need this.
    members: OnceCell<Members<'a>>,
    buffer: Vec<u8>,
}

struct Members<'a> {
    /// The processes of each container, the oldest first.
    of_container: BTreeMap<&'a ContainerId, Vec<&'a Process>>,
    /// The container that shows the traffic of each namespace.
    owners: BTreeMap<Netns, &'a ContainerId>,
}

impl<'a> Members<'a> {
    /// The owner of a namespace is its oldest container, because the others have joined it. In a pod, it is the oldest container
    /// after the sandbox.
    fn of(processes: &'a BTreeMap<u32, ScannedProcess>, containers: &RuntimeContainers) -> Self {
        let facts = processes.values().map(|known| &known.fact);
        let mut all: Vec<_> = facts.filter_map(|process| Some((process.container.as_ref()?, process))).collect();
        let is_sandbox = |id| matches!(containers.find(id), Some((_, ContainerInit::Sandbox(_))));
        all.sort_by_cached_key(|(id, process)| (is_sandbox(id), process.id.start, process.id.pid));
        let mut members = Self { of_container: BTreeMap::new(), owners: BTreeMap::new() };
        for (id, process) in all {
            let processes = members.of_container.entry(id).or_default();
            if let Some(netns) = process.netns.filter(|_| processes.is_empty()) {
                members.owners.entry(netns).or_insert(id);
            }
            processes.push(process);
        }
        members
    }
}

impl<'a> ProcessIoFiles<'a> {
    /// Without `host_netns`, no container has network traffic, because any namespace could be that of the host.
    pub(super) fn new(
        procfs: &'a mut Procfs,
        processes: &'a BTreeMap<u32, ScannedProcess>,
        containers: &'a RuntimeContainers,
        host_netns: Option<Netns>,
    ) -> Self {
        Self { procfs, processes, containers, host_netns, members: OnceCell::new(), buffer: Vec::new() }
    }

    /// The traffic of a container's namespace. `None` if the namespace belongs to the host or to another container.
    fn network(&mut self, id: &ContainerId) -> Option<(Netns, IoCounters)> {
        let members = self.members.get_or_init(|| Members::of(self.processes, self.containers));
        let init = members.of_container.get(id)?.first()?;
        let netns = init.netns?;
        if netns == self.host_netns? || members.owners.get(&netns) != Some(&id) {
            return None;
        }
        self.buffer.resize(NET_DEV_BYTES_MAX, 0);
        let bytes = self.procfs.read(init.id.pid, "net/dev", &mut self.buffer).ok()?;
        let whole = Some(bytes).filter(|bytes| bytes.len() < NET_DEV_BYTES_MAX)?;
        Some((netns, IoCounters::parse_net_dev(&String::from_utf8_lossy(whole))?))
    }

    /// The disk IO of a container's processes. The kernel adds the counters of an ended process to those of its parent.
    fn disk(&mut self, id: &ContainerId) -> Option<IoCounters> {
        let members = self.members.get_or_init(|| Members::of(self.processes, self.containers));
        let processes = members.of_container.get(id).filter(|all| all.len() <= AGGREGATED_PROCESSES_MAX)?;
        let mut buffer = [0; 512];
        let read = |process: &&Process| {
            let bytes = self.procfs.read(process.id.pid, "io", &mut buffer).ok()?;
            IoCounters::parse_process_io(std::str::from_utf8(bytes).ok()?)
        };
        processes.iter().filter_map(read).reduce(|sum, counters| sum + counters)
    }
}
