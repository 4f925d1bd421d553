//! Detects noisy neighbours from pressure stall information (PSI): containers that use so much CPU time that others must wait.
//!
//! A quota causes pressure too, and so does the own work of a busy container. So a neighbour is named only if the host or a common parent
//! cgroup is saturated, and if it uses much more of it than its victim.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use probe_base::cgroup::{CgroupDirs, CgroupUsageReader, parse_stall};
use probe_base::kernel_file;
use topology::ContainerId;
use topology::model::signal::Signal;

/// Containers are measured only while threads of the host wait for this share of the time.
const HOST_STALL_MIN: f64 = 0.05;

/// A victim waits for this share of the time.
const STALL_MIN: f64 = 0.25;

/// A host or a cgroup is saturated if its containers use this share of its cores.
const SATURATED: f64 = 0.8;

/// A neighbour uses at least this share of these cores, and this many times as much as its victim.
const NEIGHBOUR_SHARE_MIN: f64 = 0.3;
const NEIGHBOUR_FACTOR_MIN: f64 = 2.0;

/// Number of ancestors whose quota is read. A pod of Kubernetes has three.
const ANCESTORS_MAX: usize = 3;

/// Maximum number of victims of one round.
const VICTIMS_MAX: usize = 16;

/// What a container has done since the last round.
struct Load<'a> {
    id: &'a ContainerId,
    dirs: &'a CgroupDirs,
    cores: f64,
    /// The share of the time in which it has waited.
    stall: f64,
}

#[derive(Default)]
pub(super) struct Neighbours {
    /// The time of the last round, and how long threads of the host had waited by then.
    last: Option<(Instant, Duration)>,
    /// The CPU time and the waiting time of each container in the last round.
    totals: BTreeMap<ContainerId, [Duration; 2]>,
}

impl Neighbours {
    /// `is_throttled` says whether a container exhausts its own quota.
    pub(super) fn measure<'a>(
        &mut self,
        (proc_root, cores): (&Path, f64),
        now: Instant,
        containers: impl Iterator<Item = (&'a ContainerId, &'a CgroupDirs)>,
        reader: &mut CgroupUsageReader,
        is_throttled: impl Fn(&ContainerId) -> bool,
    ) -> Vec<Signal> {
        let before = std::mem::take(&mut self.totals);
        let Some(elapsed) = self.time_under_pressure(proc_root, now) else { return Vec::new() };
        let mut loads = Vec::new();
        for (id, dirs) in containers {
            let Some((used, waited)) = reader.cpu(dirs).zip(reader.cpu_stall(dirs)) else { continue };
            self.totals.insert(id.clone(), [used, waited]);
            let Some([used_before, waited_before]) = before.get(id) else { continue };
            let share = |total: Duration, old| total.saturating_sub(old).div_duration_f64(elapsed);
            loads.push(Load { id, dirs, cores: share(used, *used_before), stall: share(waited, *waited_before) });
        }
        let victims = loads.iter().filter(|load| load.stall >= STALL_MIN && !is_throttled(load.id)).take(VICTIMS_MAX);
        let starved = |victim: &Load<'_>| {
            let in_cgroup = ancestors(victim.dirs).find_map(|parent| {
                let quota = reader.cpu_quota(&parent)?.millicores as f64 / 1000.0;
                let siblings = loads.iter().filter(|load| ancestors(load.dirs).any(|other| other == parent));
                neighbour(victim, &Vec::from_iter(siblings), quota)
            });
            let neighbour = in_cgroup.or_else(|| neighbour(victim, &Vec::from_iter(&loads), cores))?;
            Some(Signal::Starved { victim: victim.id.clone(), neighbour })
        };
        victims.filter_map(starved).collect()
    }

    /// The time since the last round. `None` if threads have hardly waited in it.
    fn time_under_pressure(&mut self, proc_root: &Path, now: Instant) -> Option<Duration> {
        let waited = parse_stall(&kernel_file::read(&proc_root.join("pressure/cpu")).ok()?)?;
        let (then, waited_before) = self.last.replace((now, waited))?;
        Some(now - then).filter(|elapsed| waited.saturating_sub(waited_before) > elapsed.mul_f64(HOST_STALL_MIN))
    }
}

fn ancestors(dirs: &CgroupDirs) -> impl Iterator<Item = CgroupDirs> {
    std::iter::successors(dirs.quota_parent(), CgroupDirs::quota_parent).take(ANCESTORS_MAX)
}

/// The one that takes the CPU from a victim, among containers that share some cores.
fn neighbour(victim: &Load<'_>, sharing: &[&Load<'_>], cores: f64) -> Option<ContainerId> {
    let is_saturated = sharing.iter().map(|load| load.cores).sum::<f64>() >= SATURATED * cores;
    let busiest = sharing.iter().max_by(|one, other| one.cores.total_cmp(&other.cores))?;
    let stands_out =
        busiest.cores >= NEIGHBOUR_SHARE_MIN * cores && busiest.cores > NEIGHBOUR_FACTOR_MIN * victim.cores;
    (is_saturated && stands_out).then(|| busiest.id.clone())
}
