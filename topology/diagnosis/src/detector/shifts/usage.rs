//! Notices when the CPU usage, the memory or the disk IO of a workload or of the host leaves its range.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use topology::cluster::HostEntry;
use topology::model::fact::{Resource, Shift, ShiftKind, SymptomEndpoint};
use topology::model::metrics::{ContainerMetrics, Quantized};
use topology::{Moment, Timestamp};

use crate::detector::round::{RECENT, Round, STABLE, has_run_for};

/// Values become a part of the usual range after at most this time. So a workload has no range in its first five minutes.
const LEARNED_AFTER: Duration = Duration::from_mins(5);

/// Both ends of the range move inwards by this part each time, so a peak halves in about a day.
const SHRINKAGE: u64 = 400;

/// The samples of a workload or a host, in the units of [`Resource`].
type Values = [(Resource, u64); 3];

#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The time of the last sample.
    sampled_at: Timestamp,
    /// By the name of the subject, which is kept while it has samples.
    ranges: BTreeMap<(String, Resource), Range>,
}

#[derive(Debug)]
struct Range {
    /// The lowest and the highest value.
    usual: Option<[u64; 2]>,
    recent: [u64; 2],
    recent_since: Duration,
    sampled_at: Duration,
    /// Since when the values have been outside of the usual range, and whether that has been reported.
    outside: Option<(Moment, bool)>,
}

impl Usage {
    pub(super) fn round(&mut self, round: Round<'_>) -> Vec<(SymptomEndpoint, Shift)> {
        let now = round.now;
        let Some(newest) = round.host.metrics.host().next_back().filter(|_| self.is_due(round)) else {
            return Vec::new();
        };
        self.sampled_at = now.at;
        let disks = [newest.disks.read, newest.disks.written];
        let of_host =
            (SymptomEndpoint::of_host(&round.host.graph), values(round.host, newest.cpu, newest.memory_kib, disks));
        let mut shifts = Vec::new();
        for (subject, values) in of_workloads(round).into_values().chain([of_host]) {
            for (resource, value) in values {
                let range = self.ranges.entry((subject.name.clone(), resource)).or_insert(Range::new(value, now));
                shifts.extend(range.take(resource, value, round).map(|shift| (subject.clone(), shift)));
            }
        }
        self.ranges.retain(|_, range| now.since(range.sampled_at) < RECENT);
        shifts
    }

    fn is_due(&self, round: Round<'_>) -> bool {
        self.sampled_at.0.abs_diff(round.now.at.0) / 1000 >= round.timing.burst.as_secs()
    }
}

/// The highest values among the replicas of each workload. A container that is starting does not count.
fn of_workloads(round: Round<'_>) -> BTreeMap<String, (SymptomEndpoint, Values)> {
    let graph = &round.host.graph;
    let samples: HashMap<_, _> = round.host.metrics.newest().0.into_iter().flat_map(ContainerMetrics::rows).collect();
    let mut all = BTreeMap::new();
    for container in graph.containers.values().filter(|it| has_run_for(it, round.now.at, STABLE)) {
        let Some(sample) = samples.get(&container.id.prefix()) else { continue };
        let own = values(round.host, sample.cpu, sample.memory_kib, [sample.disk.input, sample.disk.output]);
        let subject = SymptomEndpoint::of_container(graph, container);
        let (_, highest) = all.entry(subject.name.clone()).or_insert((subject, own));
        highest.iter_mut().zip(own).for_each(|(highest, own)| *highest = own.max(*highest));
    }
    all
}

/// `cpu` is in hundredths of a percent of all CPUs.
fn values(host: &HostEntry, cpu: u32, memory_kib: u64, disk: [Quantized; 2]) -> Values {
    [
        (Resource::Cpu, u64::from(cpu) * u64::from(host.graph.host.cpus) / 10),
        (Resource::Memory, memory_kib.saturating_mul(1024)),
        (Resource::DiskIo, disk.into_iter().filter_map(Quantized::value).fold(0, u64::saturating_add)),
    ]
}

/// Whether a value is clearly higher than another one: by a factor, and by an amount that matters.
fn is_far_above(resource: Resource, high: u64, low: u64) -> bool {
    let (percent, amount) = match resource {
        Resource::Cpu => (200, 200),
        Resource::Memory => (150, 64 << 20),
        Resource::DiskIo => (200, 5 << 20),
    };
    high >= (low.saturating_mul(percent) / 100).max(low.saturating_add(amount))
}

impl Range {
    fn new(value: u64, now: Moment) -> Self {
        Self { usual: None, recent: [value; 2], recent_since: now.uptime, sampled_at: now.uptime, outside: None }
    }

    /// Returns a shift once the values have been outside for two bursts.
    fn take(&mut self, resource: Resource, value: u64, Round { now, timing, .. }: Round<'_>) -> Option<Shift> {
        self.sampled_at = now.uptime;
        // A shift that has just begun must not become usual before it is reported.
        if now.since(self.recent_since) >= LEARNED_AFTER && !matches!(self.outside, Some((_, false))) {
            let [low, high] = self.usual.unwrap_or(self.recent);
            let shrunk = [low.saturating_add(low / SHRINKAGE), high - high / SHRINKAGE];
            self.usual = Some([shrunk[0].min(self.recent[0]), shrunk[1].max(self.recent[1])]);
            (self.recent, self.recent_since) = ([value; 2], now.uptime);
        }
        self.recent = [self.recent[0].min(value), self.recent[1].max(value)];

        let [low, high] = self.usual?;
        let left = [(high, is_far_above(resource, value, high)), (low, is_far_above(resource, low, value))];
        let Some((usual, _)) = left.into_iter().find(|(_, is_left)| *is_left) else {
            self.outside = None;
            return None;
        };
        let (since, is_reported) = self.outside.get_or_insert((now, false));
        let is_due = now.since(since.uptime) >= 2 * timing.burst && !std::mem::replace(is_reported, true);
        is_due.then_some(Shift { at: since.at, kind: ShiftKind::Usage { resource, usual, now: value } })
    }
}
