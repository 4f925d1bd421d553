//! Containers found by the cgroups of processes, and the resources that they use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use probe_base::cgroup;
use probe_base::cgroup::{
    CgroupCreator, CgroupDirs, CgroupMembership, CgroupMemory, CgroupMounts, CgroupPaths, CgroupUsageReader,
    PlainContainer,
};
use probe_base::io_counters::DiskLayers;
use topology::model::fact::Container;
use topology::model::metrics::{ContainerMetrics, ContainerSample};
use topology::{ContainerId, ProcessId, Timestamp};

use super::container_io::{ContainerIo, ProcessIoFiles};
use super::details::CgroupParser;
use super::rate;

/// Maximum number of containers. A host runs at most a few hundred. Processes of further containers are shown without a
/// container, and the status says so.
pub(super) const CONTAINERS_MAX: usize = 4096;

/// A container that was created by a user or inside another container is added only if fewer containers than this are known.
/// The remaining places are reserved for containers that the host created.
const CONTAINERS_OF_OTHERS_MAX: usize = CONTAINERS_MAX / 2;

/// Number of measurements after which the memory limit is read again, and the memory use of an idle container. Limits hardly
/// ever change. An idle container can only lose memory to the kernel.
const MEMORY_MEASUREMENTS: u32 = 10;

/// While nobody watches, a container is measured once in this number of regular scans. That is every ten seconds.
const UNWATCHED_SCANS: u32 = 5;

/// Containers that were found by the names of their cgroups.
#[derive(Debug)]
pub(super) struct CgroupContainers {
    mounts: CgroupMounts,
    /// See [`CgroupMounts::lacks_memory_controller`].
    pub(super) lacks_memory_controller: bool,
    /// The owner of the cgroups that the host creates.
    host_user: u32,
    reader: CgroupUsageReader,
    disks: DiskLayers,
    tracked: BTreeMap<ContainerId, CgroupContainer>,
    /// Distinguishes the plain containers of this host from the plain containers of other hosts. Empty if unknown.
    pub(super) boot_id: String,
    /// Whether containers were left out because of a limit.
    is_full: bool,
    /// Whether somebody looks at the metrics.
    pub(super) is_watched: bool,
}

#[derive(Debug)]
struct CgroupContainer {
    /// Name of a plain container. Empty for all others, because their cgroups only show the container's id.
    name: String,
    runtime: &'static str,
    creator: CgroupCreator,
    paths: CgroupPaths,
    dirs: CgroupDirs,
    /// Time and result of the last CPU measurement.
    cpu: Option<(Instant, Duration)>,
    /// The last known memory use.
    memory: Option<CgroupMemory>,
    /// Memory limit in bytes.
    memory_max: Option<u64>,
    io: ContainerIo,
    /// Number of measurements so far.
    measurements: u32,
    /// The result of the last measurement, if it has a CPU usage. The first measurement has none.
    usage: Option<ContainerSample>,
    /// Number of scans that have repeated `usage`.
    repetitions: u32,
    /// The process that started first.
    init: Option<ProcessId>,
}

/// CPUs and memory of the host. CPU use is measured as a share of all CPUs. The memory is the limit of containers that have
/// no limit of their own.
#[derive(Clone, Copy, Debug)]
pub(super) struct HostCapacity {
    pub(super) cpus: u32,
    pub(super) memory_bytes: u64,
}

impl CgroupContainers {
    /// Starts without containers. Reads the mounts of cgroups in the mount namespace of this peer. `host_user` is the owner
    /// of the cgroups that the host creates.
    pub(super) fn new(proc_root: &Path, host_user: u32) -> Self {
        let mut containers = Self {
            mounts: CgroupMounts::default(),
            lacks_memory_controller: false,
            host_user,
            reader: CgroupUsageReader::default(),
            disks: DiskLayers::default(),
            tracked: BTreeMap::new(),
            boot_id: cgroup::boot_id(proc_root),
            is_full: false,
            is_watched: true,
        };
        containers.find_mounts(proc_root);
        containers
    }

    /// Reads the mounts of cgroups and the layers of disks again. If the mounts changed, finds the directories of all containers again.
    pub(super) fn find_mounts(&mut self, proc_root: &Path) {
        self.disks.forget();
        let mounts = CgroupMounts::read(proc_root);
        self.lacks_memory_controller = mounts.lacks_memory_controller();
        if mounts != self.mounts {
            self.mounts = mounts;
            for container in self.tracked.values_mut() {
                container.dirs = CgroupDirs::resolve(&self.mounts, &container.paths);
            }
        }
    }

    /// Whether containers were left out since the last call, because there are too many.
    pub(super) fn take_is_full(&mut self) -> bool {
        std::mem::take(&mut self.is_full)
    }

    /// Adds the container of a process. `named` contains all containers in the cgroup names of the process. The innermost container
    /// that can be trusted is added. [`Self::innermost_trusted`] explains which containers can be trusted, and how `is_confirmed`
    /// is used. `has_moved` says whether the process has other cgroups than in the last scan. Returns the container's id; `None` if
    /// no container can be trusted, or if there are too many containers.
    pub(super) fn add_process_cgroups(
        &mut self,
        named: &CgroupMembership,
        has_moved: bool,
        is_confirmed: &impl Fn(&CgroupMembership) -> bool,
    ) -> Option<ContainerId> {
        let CgroupMembership { id, runtime, paths, creator, .. } = self.innermost_trusted(named, is_confirmed)?;
        self.track(id, "", runtime, creator, paths, has_moved)
    }

    /// Adds the plain container of a process for which [`Self::add_process_cgroups`] has found no container. Returns its id; `None`
    /// if there are too many containers.
    pub(super) fn add_plain(&mut self, container: &PlainContainer, has_moved: bool) -> Option<ContainerId> {
        let PlainContainer { id, name, runtime, paths } = container;
        self.track(id, name, runtime, &CgroupCreator::Host, paths, has_moved)
    }

    fn track(
        &mut self,
        id: &ContainerId,
        name: &str,
        runtime: &'static str,
        creator: &CgroupCreator,
        paths: &CgroupPaths,
        has_moved: bool,
    ) -> Option<ContainerId> {
        let known = self.tracked.get(id);
        let max = if *creator == CgroupCreator::Host { CONTAINERS_MAX } else { CONTAINERS_OF_OTHERS_MAX };
        if known.is_none() && self.tracked.len() >= max {
            self.is_full = true;
            return None;
        }
        // A scan may find a process while the container runtime moves it into one cgroup hierarchy after another, so the
        // newest paths are used. Each cgroup has its own counters, so measurements of the old cgroups are dropped.
        if known.is_none_or(|known| known.creator != *creator || (has_moved && known.paths != *paths)) {
            let tracked = CgroupContainer {
                name: name.to_owned(),
                runtime,
                creator: creator.clone(),
                paths: paths.clone(),
                dirs: CgroupDirs::resolve(&self.mounts, paths),
                cpu: None,
                memory: None,
                memory_max: None,
                io: ContainerIo::default(),
                measurements: 0,
                usage: None,
                repetitions: 0,
                init: None,
            };
            self.tracked.insert(id.clone(), tracked);
        }
        Some(id.clone())
    }

    /// The innermost container that can be trusted, out of `named` and the containers around it. A container inside an
    /// untrusted container cannot be trusted either. The rules are:
    /// - A container that the host created can always be trusted.
    /// - Users and programs in containers can create cgroups with any name. So their containers count only if `is_confirmed`
    ///   returns true.
    /// - A container belongs to the creator whose cgroup was found first. Cgroups of other creators with the same container
    ///   id are ignored, except cgroups of the host. So neither a user nor a program in a container can add processes to the
    ///   containers of other creators.
    fn innermost_trusted<'a>(
        &self,
        named: &'a CgroupMembership,
        is_confirmed: &impl Fn(&CgroupMembership) -> bool,
    ) -> Option<&'a CgroupMembership> {
        let outer = named.outer.as_deref().and_then(|outer| self.innermost_trusted(outer, is_confirmed));
        let is_inside_trusted = outer.map(|outer| &outer.id) == named.outer.as_ref().map(|outer| &outer.id);
        let is_own = || self.tracked.get(&named.id).is_none_or(|known| known.creator == named.creator);
        let is_trusted = named.creator == CgroupCreator::Host || (is_own() && is_confirmed(named));
        if is_inside_trusted && is_trusted { Some(named) } else { outer }
    }

    /// Removes containers that have no process in `members`, and finds the first process of each remaining one. Returns
    /// whether a container was added, removed, or has another first process.
    pub(super) fn retain_populated(&mut self, members: impl Iterator<Item = (ContainerId, ProcessId)>) -> bool {
        let mut inits: BTreeMap<ContainerId, ProcessId> = BTreeMap::new();
        for (id, process) in members {
            let init = inits.entry(id).or_insert(process);
            if (process.start, process.pid) < (init.start, init.pid) {
                *init = process;
            }
        }
        let mut changed = false;
        self.tracked.retain(|id, container| {
            let init = inits.get(id).copied();
            changed |= init != container.init;
            container.init = init;
            init.is_some()
        });
        changed
    }

    /// The facts of all containers, as far as they are known without a container runtime.
    pub(super) fn facts(&self, started_at: impl Fn(ProcessId) -> Timestamp) -> impl Iterator<Item = Container> {
        self.tracked.iter().map(move |(id, tracked)| Container {
            name: tracked.name.clone(),
            runtime: tracked.runtime.to_owned(),
            user: match tracked.creator {
                CgroupCreator::User(user) if user != 0 => Some(user),
                _ => None,
            },
            init_pid: tracked.init.map(|init| init.pid),
            started_at: tracked.init.map(&started_at),
            ..Container::new(id.clone())
        })
    }

    /// Measures all containers. The metrics have a row for each container whose CPU time can be read. The set has the ids of
    /// the containers without a row. This includes `expected` containers that have no known cgroup.
    pub(super) fn measure<'a>(
        &mut self,
        now: Instant,
        at: Timestamp,
        capacity: HostCapacity,
        expected: impl Iterator<Item = &'a ContainerId>,
        files: &mut ProcessIoFiles<'_>,
    ) -> (ContainerMetrics, BTreeSet<ContainerId>) {
        let mut unmeasured: BTreeSet<ContainerId> = expected.cloned().collect();
        let mut rows = Vec::with_capacity(self.tracked.len());
        for (id, container) in &mut self.tracked {
            let repeated = if self.is_watched { None } else { container.repeat() };
            match repeated.or_else(|| container.measure(&mut self.reader, now, capacity)) {
                Some(row) => {
                    if container.io.is_due() {
                        container.io.read(id, self.reader.disk(&container.dirs, &mut self.disks), files, now);
                    }
                    let [network, disk] = container.io.rates();
                    unmeasured.remove(id);
                    rows.push((id.prefix(), ContainerSample { network, disk, ..row }));
                }
                // A container with a name is a plain container, so no container runtime can measure it.
                None if !container.name.is_empty() => {}
                None => {
                    unmeasured.insert(id.clone());
                }
            }
        }
        (ContainerMetrics::of_rows(at, rows), unmeasured)
    }
}

impl CgroupParser for CgroupContainers {
    fn membership(&self, text: &str) -> Option<CgroupMembership> {
        Some(cgroup::parse(text)?.with_owner(&self.mounts, self.host_user))
    }

    fn plain_container(&self, text: &str) -> Option<PlainContainer> {
        cgroup::parse_plain(text, &self.boot_id)
    }
}

impl CgroupContainer {
    /// The last result, unless it has been used for [`UNWATCHED_SCANS`].
    fn repeat(&mut self) -> Option<ContainerSample> {
        self.repetitions = self.repetitions.saturating_add(1);
        self.usage.filter(|_| self.repetitions < UNWATCHED_SCANS)
    }

    fn measure(
        &mut self,
        reader: &mut CgroupUsageReader,
        now: Instant,
        capacity: HostCapacity,
    ) -> Option<ContainerSample> {
        (self.usage, self.repetitions) = (None, 0);
        let used = reader.cpu(&self.dirs)?;
        let before = self.cpu.replace((now, used));
        let has_run = before.is_none_or(|(_, before)| before != used);
        self.io.count_measurement(has_run);
        if self.measurements.is_multiple_of(MEMORY_MEASUREMENTS) {
            (self.memory, self.memory_max) = (reader.memory(&self.dirs, None), reader.memory_max(&self.dirs));
        } else if has_run {
            self.memory = reader.memory(&self.dirs, self.memory);
        }
        self.measurements = self.measurements.wrapping_add(1);
        // Some kernels have no memory controller, and Raspberry Pi OS disables it. Then the container daemon cannot read the
        // memory use either, so the container still counts as measured.
        let memory = self.memory.map_or(0, CgroupMemory::working_set);
        let cpu = before.map_or(0, |(then, before)| {
            rate(used.saturating_sub(before), now.saturating_duration_since(then), capacity.cpus)
        });
        let max = self.memory_max.map_or(capacity.memory_bytes, |max| max.min(capacity.memory_bytes));
        let usage = ContainerSample {
            cpu,
            memory_kib: memory / 1024,
            memory_max_kib: max / 1024,
            ..ContainerSample::default()
        };
        self.usage = before.map(|_| usage);
        Some(usage)
    }
}
