//! The limits of the cgroups of containers and units: CPU, memory and pids. Each round reads the limits again, because they can
//! change while a container runs.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use probe_base::cgroup::{CgroupDirs, CgroupMounts, CgroupPaths, CgroupUsageReader, CpuQuota};
use probe_base::{cgroup, kernel_file};
use topology::ContainerId;
use topology::model::fact::Limit;
use topology::model::signal::Holder;

use super::neighbours::Neighbours;
use super::{Round, percent};

/// Version 1 shows a larger memory limit than this if there is none.
const MEMORY_BYTES_MAX: u64 = 1 << 60;

/// From this share of throttled periods on, the own quota explains why a container waits.
const THROTTLED_PERCENT: u8 = 10;

#[derive(Default)]
pub(super) struct Cgroups {
    mounts: CgroupMounts,
    reader: CgroupUsageReader,
    /// By container and its first process.
    known: BTreeMap<(ContainerId, u32), Cgroup>,
    neighbours: Neighbours,
}

#[derive(Default)]
struct Cgroup {
    dirs: Option<CgroupDirs>,
    quota: Option<(Instant, CpuQuota)>,
}

impl Cgroups {
    pub(super) fn measure(&mut self, proc_root: &Path, now: Instant, round: &mut Round<'_>) {
        if round.is_refresh() {
            self.mounts = CgroupMounts::read(proc_root);
        }
        let graph = round.graph;
        let mut before = std::mem::take(&mut self.known);
        for container in graph.containers.values().filter(|container| container.state.is_running()) {
            let Some(pid) = container.init_pid else { continue };
            let key = (container.id.clone(), pid);
            let mut cgroup = before.remove(&key).unwrap_or_default();
            if round.is_due(Some(&container.id)) {
                if cgroup.dirs.is_none() || round.is_refresh() {
                    let paths = paths(proc_root, &container.id, pid);
                    cgroup.dirs = paths.map(|paths| CgroupDirs::resolve(&self.mounts, &paths));
                }
                cgroup.measure(&container.id, &mut self.reader, now, round);
            }
            self.known.insert(key, cgroup);
        }
        if round.due.is_none() {
            let containers = self.known.iter().filter_map(|((id, _), cgroup)| Some((id, cgroup.dirs.as_ref()?)));
            let is_throttled = |id: &ContainerId| {
                round
                    .usage
                    .get(&(Some(id.clone()), Limit::Cpu, String::new()))
                    .is_some_and(|usage| usage.percent >= THROTTLED_PERCENT)
            };
            let host = (proc_root, graph.host.cpus.max(1).into());
            let starved = self.neighbours.measure(host, now, containers, &mut self.reader, is_throttled);
            round.signals.extend(starved);
        }
    }
}

impl Cgroup {
    fn measure(&mut self, id: &ContainerId, reader: &mut CgroupUsageReader, now: Instant, round: &mut Round<'_>) {
        let Some(dirs) = &self.dirs else { return };
        let holder = || Holder::Container(id.clone());
        if let Some(max) = reader.memory_max(dirs).filter(|max| *max < MEMORY_BYTES_MAX)
            && let Some(used) = reader.unreclaimable_memory(dirs)
        {
            round.add(holder(), Limit::Memory, "", used, max);
        }
        if let Some((used, max)) = reader.pids(dirs) {
            round.add(holder(), Limit::Pids, "", used, max);
        }
        let before = std::mem::replace(&mut self.quota, reader.cpu_quota(dirs).map(|quota| (now, quota)));
        match (before, self.quota) {
            (Some((then, before)), Some((_, quota))) => {
                let percent = throttled_percent(before, quota, now.saturating_duration_since(then));
                round.add(holder(), Limit::Cpu, "", percent.into(), quota.millicores);
            }
            (None, Some(_)) => round.next.extend([Some(id.clone())]),
            (_, None) => {}
        }
    }
}

/// The kernel counts only the periods in which a cgroup runs. An idle container with a health check can be throttled in all of these few
/// periods. So at least half of the elapsed periods count.
fn throttled_percent(before: CpuQuota, now: CpuQuota, elapsed: Duration) -> u8 {
    let elapsed = u64::try_from(elapsed.as_micros() / now.period.as_micros()).unwrap_or(u64::MAX);
    percent(now.throttled.saturating_sub(before.throttled), now.periods.saturating_sub(before.periods).max(elapsed / 2))
}

/// The cgroups of a container. `None` if its process `pid` is not in them.
fn paths(proc_root: &Path, id: &ContainerId, pid: u32) -> Option<CgroupPaths> {
    let text = kernel_file::read(&proc_root.join(format!("{pid}/cgroup"))).ok()?;
    let innermost = cgroup::parse(&text);
    let mut nested = std::iter::successors(innermost.as_ref(), |inner| inner.outer.as_deref());
    nested.find(|named| named.id == *id).map(|named| named.paths.clone()).or_else(|| {
        cgroup::parse_plain(&text, &cgroup::boot_id(proc_root)).filter(|plain| plain.id == *id).map(|plain| plain.paths)
    })
}
