//! Metrics: all current metric values of a host, rounded, in a few blocks of columns. Metrics are not facts. A host sends
//! them only to peers on which somebody looks at the map. All other peers have only its [`MetricSummary`].
//!
//! A block always contains all values, and not only those that changed since the previous block. So a reader can start
//! with any block. A malformed block can have columns of different lengths. Missing values in such a block count as
//! unknown. Only missing values of flows count as 0.
//!
//! Columns of ascending numbers are encoded as differences. This saves a quarter of the compressed size on a busy host.

mod containers;
mod error_names;
mod flows;
mod limits;
mod quantized;
mod request_errors;
mod requests;
mod top;

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::id::{ContainerId, Timestamp};
pub use containers::{ContainerMetrics, ContainerSample, IoRates, RequestRates};
pub(crate) use flows::KnownCounters;
pub use flows::{COUNTERS, CounterName, Counters, FlowMetrics, FlowSample};
pub use limits::LimitUsage;
pub use quantized::Quantized;
pub use request_errors::{ErrorCode, RequestDetails};
pub use requests::{Histogram, RequestCounts, RequestMetrics, RequestProtocol, RequestSample};
pub use top::{TOP_ROWS, TopMetrics};

/// Maximum number of blocks of each kind, except flows. With one block every two seconds, this is two minutes.
pub const SAMPLES_MAX: usize = 60;

/// Memory limit for the blocks of one kind from one host, in bytes. This is enough for two minutes of a host with 5,000
/// processes. If the blocks are larger, fewer are kept, but at least [`SAMPLES_MIN`]. The limit is needed because a
/// peer can send blocks of up to [`VALUE_BYTES_MAX`](crate::model::codec::VALUE_BYTES_MAX) bytes.
pub const HISTORY_BYTES_MAX: usize = 6 * 1024 * 1024;

/// Number of blocks that are kept even if they exceed [`HISTORY_BYTES_MAX`]: a line in a chart needs two points.
pub const SAMPLES_MIN: usize = 2;

/// One block of metric values, all read at the same time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MetricBlock {
    /// Values of the host itself.
    Host(HostMetrics),
    /// Values of its containers.
    Containers(ContainerMetrics),
    /// Values of its processes.
    Processes(ProcessMetrics),
    /// Values of its flows.
    Flows(FlowMetrics),
    /// Usage against the limits of the host and its containers.
    Limits(Vec<LimitUsage>),
}

/// The main values of a host. This is a fact, so all peers have it. It is encoded as an array, so that it needs at most 32
/// bytes on a host with up to 4 TiB of memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SummaryArray", into = "SummaryArray")]
pub struct MetricSummary {
    /// When the values were read, by the host's clock.
    pub at: Timestamp,
    /// See [`HostMetrics::cpu`].
    pub cpu: u32,
    /// See [`HostMetrics::memory_kib`].
    pub memory_kib: u64,
    /// See [`HostMetrics::load1`].
    pub load1: u32,
}

type SummaryArray = (Timestamp, u32, u64, u32);

impl From<SummaryArray> for MetricSummary {
    fn from((at, cpu, memory_kib, load1): SummaryArray) -> Self {
        Self { at, cpu, memory_kib, load1 }
    }
}

impl From<MetricSummary> for SummaryArray {
    fn from(MetricSummary { at, cpu, memory_kib, load1 }: MetricSummary) -> Self {
        (at, cpu, memory_kib, load1)
    }
}

/// Values of the host itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostMetrics {
    /// When the values were read, by the host's clock.
    pub at: Timestamp,
    /// CPU usage in hundredths of a percent of all CPUs: 10,000 means that all CPUs are busy.
    pub cpu: u32,
    /// Memory in use (total minus available), in KiB.
    pub memory_kib: u64,
    /// Load average over one minute, in hundredths.
    pub load1: u32,
    /// Its disks.
    pub disks: DiskMetrics,
    /// The used and the total swap space, in KiB. `None` if it has none.
    pub swap_kib: Option<[u64; 2]>,
    /// The received and the sent traffic of its network cards.
    pub network: [Quantized; 2],
    /// The hottest sensor of each chip, in degrees Celsius.
    pub temperatures: Vec<(String, u8)>,
    /// CPU usage of each source of the probe, in hundredths of a percent of one CPU.
    pub probe_cpu: Vec<(String, u32)>,
    /// Number of events, messages or connections that each source of the probe has missed since its start. Losses that
    /// the source did not notice are not included.
    pub probe_lost: Vec<(String, u64)>,
}

/// The disks of a host. They are not part of its summary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskMetrics {
    /// The used space of its fullest file system, in hundredths of a percent. `None` if it is unknown.
    pub used: Option<u32>,
    /// Reads from all block devices.
    pub read: Quantized,
    /// Writes to them.
    pub written: Quantized,
}

impl HostMetrics {
    /// The main values of this block.
    #[must_use]
    pub fn summary(&self) -> MetricSummary {
        MetricSummary { at: self.at, cpu: self.cpu, memory_kib: self.memory_kib, load1: self.load1 }
    }

    /// CPU usage of a source of the probe, in percent of one CPU. `None` if it was not measured yet.
    #[must_use]
    pub fn cost(&self, source: &str) -> Option<f64> {
        let (_, hundredths) = self.probe_cpu.iter().find(|(name, _)| name == source)?;
        Some(f64::from(*hundredths) / 100.0)
    }

    /// Number of items that a source of the probe has missed. `None` if the source does not count them.
    #[must_use]
    pub fn lost(&self, source: &str) -> Option<u64> {
        self.probe_lost.iter().find(|(name, _)| name == source).map(|(_, lost)| *lost)
    }
}

/// Values of the processes, one row each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessMetrics {
    /// When the values were read.
    pub at: Timestamp,
    /// Pids, ascending.
    #[serde(with = "gaps")]
    pub pids: Vec<u32>,
    /// CPU usage, in hundredths of a percent of all CPUs of the host.
    pub cpu: Vec<u32>,
    /// Resident set, in KiB.
    pub memory_kib: Vec<u64>,
    /// Number of open file descriptors. Counted less often than the other values.
    pub open_files: Vec<u32>,
}

/// Encodes a column as its first number, followed by the differences between neighbouring numbers. Differences wrap
/// around at 2³². So a column that is not ascending is decoded correctly too.
mod gaps {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(column: &[u32], serializer: S) -> Result<S::Ok, S::Error> {
        let mut last = 0;
        serializer.collect_seq(column.iter().map(|&number| number.wrapping_sub(std::mem::replace(&mut last, number))))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u32>, D::Error> {
        let mut column = Vec::<u32>::deserialize(deserializer)?;
        let mut last = 0_u32;
        for number in &mut column {
            last = last.wrapping_add(*number);
            *number = last;
        }
        Ok(column)
    }
}

/// The newest blocks of one host. Charts are drawn from these blocks. Of flows and limits, only the newest blocks are kept,
/// and some older requests.
#[derive(Clone, Debug, Default)]
pub struct MetricHistory {
    host: Blocks<HostMetrics>,
    containers: Blocks<ContainerMetrics>,
    processes: Blocks<ProcessMetrics>,
    flows: Option<Arc<FlowMetrics>>,
    /// At most [`REQUEST_STEPS`], oldest first.
    requests: VecDeque<TimedValue<Arc<RequestRows>>>,
    limits: Option<Arc<[LimitUsage]>>,
    problem: Option<Arc<str>>,
    is_top: bool,
    /// The disks of a host that has sent only its top entries.
    top_disks: Option<TimedValue<DiskMetrics>>,
}

/// See [`FlowMetrics::requests`].
type RequestRows = [(u32, RequestSample)];

/// The charts of an edge have this number of steps, each of this length.
pub(crate) const REQUEST_STEPS: usize = 12;
pub(crate) const REQUEST_STEP_MS: u64 = 10_000;

/// A value with the time when it was read.
pub type TimedValue<T> = (Timestamp, T);

/// The newest blocks of one kind, oldest first. [`SAMPLES_MAX`] and [`HISTORY_BYTES_MAX`] limit them.
#[derive(Clone, Debug, Default)]
struct Blocks<T> {
    blocks: VecDeque<Arc<T>>,
    bytes: usize,
}

impl<T: Columns> Blocks<T> {
    fn push(&mut self, block: T) {
        self.bytes += block.bytes();
        self.blocks.push_back(Arc::new(block));
        while self.blocks.len() > SAMPLES_MAX || (self.bytes > HISTORY_BYTES_MAX && self.blocks.len() > SAMPLES_MIN) {
            let Some(oldest) = self.blocks.pop_front() else { break };
            self.bytes -= oldest.bytes();
        }
    }

    fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.blocks.iter().map(|block| &**block)
    }

    /// The blocks that were added since `earlier` was cloned from these blocks.
    fn added_since(&self, earlier: &Self) -> impl Iterator<Item = &T> {
        let last =
            earlier.blocks.back().and_then(|last| self.blocks.iter().rposition(|block| Arc::ptr_eq(block, last)));
        self.iter().skip(last.map_or(0, |last| last + 1))
    }
}

/// Memory that the columns of a block use, in bytes. Each column counts with its own length, because a malformed block can
/// have columns of different lengths.
trait Columns {
    fn bytes(&self) -> usize;
}

impl Columns for HostMetrics {
    fn bytes(&self) -> usize {
        let names = self.probe_cpu.iter().map(|(source, _)| source);
        let names = names.chain(self.probe_lost.iter().map(|(source, _)| source));
        let names = names.chain(self.temperatures.iter().map(|(chip, _)| chip));
        size_of_val(&*self.temperatures)
            + size_of_val(&*self.probe_cpu)
            + size_of_val(&*self.probe_lost)
            + names.map(String::len).sum::<usize>()
    }
}

impl Columns for ContainerMetrics {
    fn bytes(&self) -> usize {
        size_of_val(&*self.containers)
            + size_of_val(&*self.cpu)
            + size_of_val(&*self.memory_kib)
            + size_of_val(&*self.memory_max_kib)
            + self.rates().into_iter().map(size_of_val).sum::<usize>()
    }
}

impl Columns for ProcessMetrics {
    fn bytes(&self) -> usize {
        size_of_val(&*self.pids)
            + size_of_val(&*self.cpu)
            + size_of_val(&*self.memory_kib)
            + size_of_val(&*self.open_files)
    }
}

fn row<K: Ord, V: Copy>(keys: &[K], key: &K, column: &[V]) -> Option<V> {
    keys.binary_search(key).ok().and_then(|row| column.get(row)).copied()
}

impl MetricHistory {
    /// An empty history of a host whose metrics cannot be fetched. `problem` is the reason, as text for people.
    #[must_use]
    pub fn unavailable(problem: &str) -> Self {
        Self { problem: Some(problem.into()), ..Self::default() }
    }

    /// Why the metrics cannot be fetched.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Copies of the blocks that were added since `earlier` was cloned from this history. The blocks of each kind are in
    /// their order. If `earlier` is empty, these are all blocks.
    pub fn added_since(&self, earlier: &Self) -> impl Iterator<Item = MetricBlock> {
        let host = self.host.added_since(&earlier.host).cloned().map(MetricBlock::Host);
        let containers = self.containers.added_since(&earlier.containers).cloned().map(MetricBlock::Containers);
        let processes = self.processes.added_since(&earlier.processes).cloned().map(MetricBlock::Processes);
        let flows = self.flows.as_ref().filter(|new| earlier.flows.as_ref().is_none_or(|old| !Arc::ptr_eq(old, new)));
        let flows = flows.map(|block| MetricBlock::Flows(FlowMetrics::clone(block)));
        let limits = self.limits.as_ref().filter(|new| earlier.limits.as_ref() != Some(*new));
        host.chain(containers)
            .chain(processes)
            .chain(flows)
            .chain(limits.map(|rows| MetricBlock::Limits(rows.to_vec())))
    }

    /// Adds a block. Removes the oldest blocks of the same kind that exceed [`SAMPLES_MAX`] or [`HISTORY_BYTES_MAX`]. A
    /// block of flows or limits replaces the previous one.
    pub fn push(&mut self, metrics: MetricBlock) {
        match metrics {
            MetricBlock::Host(block) => self.host.push(block),
            MetricBlock::Containers(block) => self.containers.push(block),
            MetricBlock::Processes(block) => self.processes.push(block),
            MetricBlock::Flows(block) => {
                let block = block.received();
                if self.requests.back().is_none_or(|(at, _)| at.0.abs_diff(block.at.0) >= REQUEST_STEP_MS) {
                    self.requests.drain(..(self.requests.len() + 1).saturating_sub(REQUEST_STEPS));
                    self.requests.extend((!block.requests.is_empty()).then(|| (block.at, block.requests[..].into())));
                }
                self.flows = Some(Arc::new(block));
            }
            MetricBlock::Limits(rows) => self.limits = Some(rows.into_iter().take(LimitUsage::PER_HOST_MAX).collect()),
        }
    }

    /// Blocks of the host itself, oldest first.
    pub fn host(&self) -> impl DoubleEndedIterator<Item = &HostMetrics> {
        self.host.iter()
    }

    /// The values of the host's disks, oldest first.
    pub fn disks(&self) -> impl DoubleEndedIterator<Item = TimedValue<DiskMetrics>> {
        self.host().map(|block| (block.at, block.disks)).chain(self.top_disks)
    }

    /// The newest blocks of containers, processes and flows.
    #[must_use]
    pub fn newest(&self) -> (Option<&ContainerMetrics>, Option<&ProcessMetrics>, Option<&FlowMetrics>) {
        (self.containers.iter().next_back(), self.processes.iter().next_back(), self.flows.as_deref())
    }

    /// Values of a container in one column, oldest first.
    pub fn container<'a, V: Copy>(
        &'a self,
        id: &ContainerId,
        column: impl Fn(&ContainerMetrics) -> &[V] + 'a,
    ) -> impl DoubleEndedIterator<Item = TimedValue<V>> + 'a {
        // Most hosts have no blocks, because nobody looks at their metrics.
        self.container_with_prefix(if self.containers.blocks.is_empty() { 0 } else { id.prefix() }, column)
    }

    /// Like [`Self::container`], by the [prefix](ContainerId::prefix) of its ID.
    pub(crate) fn container_with_prefix<'a, V: Copy>(
        &'a self,
        prefix: u64,
        column: impl Fn(&ContainerMetrics) -> &[V] + 'a,
    ) -> impl DoubleEndedIterator<Item = TimedValue<V>> + 'a {
        self.containers
            .iter()
            .filter_map(move |block| Some((block.at, row(&block.containers, &prefix, column(block))?)))
    }

    /// Values of a process in one column, oldest first.
    pub fn process<'a, V: Copy>(
        &'a self,
        pid: u32,
        column: impl Fn(&ProcessMetrics) -> &[V] + 'a,
    ) -> impl DoubleEndedIterator<Item = TimedValue<V>> + 'a {
        self.processes.iter().filter_map(move |block| Some((block.at, row(&block.pids, &pid, column(block))?)))
    }

    /// The newest usage of the limits of a container, or with `None` of the rest of the host.
    pub fn limits(&self, container: Option<&ContainerId>) -> impl Iterator<Item = &LimitUsage> {
        let container = container.map(ContainerId::prefix);
        self.limits.iter().flat_map(|rows| rows.iter()).filter(move |row| row.container == container)
    }

    /// The file system that [`DiskMetrics::used`] is about.
    #[must_use]
    pub fn fullest_disk(&self) -> Option<&LimitUsage> {
        LimitUsage::fullest_disk(self.limits.as_deref()?)
    }

    /// The requests of a flow, as they were this time before the newest block.
    #[must_use]
    pub fn requests(&self, serial: u32, ago_ms: u64) -> Option<&RequestSample> {
        let newest = self.flows.as_ref()?;
        let is_near = |at: &Timestamp| at.0.abs_diff(newest.at.0.saturating_sub(ago_ms)) <= REQUEST_STEP_MS;
        let rows =
            if ago_ms == 0 { &newest.requests[..] } else { &self.requests.iter().find(|(at, _)| is_near(at))?.1 };
        rows.binary_search_by_key(&serial, |(serial, _)| *serial).ok().map(|row| &rows[row].1)
    }

    /// Newest values of a flow. `None` if the newest block does not contain the flow.
    #[must_use]
    pub fn flow(&self, serial: u32) -> Option<FlowSample> {
        self.flows.as_ref().and_then(|block| block.of_flow(serial))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_encoded_as_differences_and_decoded_unchanged() {
        let columns: [(&[u32], Option<&[u32]>); 5] = [
            // column, encoded column
            (&[], Some(&[])),
            (&[7], Some(&[7])),
            (&[7, 8, 11], Some(&[7, 1, 3])),
            (&[0, u32::MAX], Some(&[0, u32::MAX])),
            (&[9, 3, 3, 0], None), // not ascending: only the decoded column is checked
        ];
        for (column, want) in columns {
            let block = FlowMetrics { serials: column.to_vec(), ..FlowMetrics::default() };
            let json = serde_json::to_value(&block).expect("plain data");
            if let Some(want) = want {
                assert_eq!(json["serials"], serde_json::json!(want));
            }
            assert_eq!(serde_json::from_value::<FlowMetrics>(json).expect("just made"), block);
        }
    }

    #[test]
    fn a_history_is_limited_and_finds_values_by_row() {
        let mut history = MetricHistory::default();
        for beat in 0..100 {
            history.push(MetricBlock::Processes(ProcessMetrics {
                at: Timestamp(beat),
                pids: vec![1, 7],
                cpu: vec![0, u32::try_from(beat).expect("small")],
                ..ProcessMetrics::default()
            }));
        }
        let cpu: Vec<_> = history.process(7, |block| &block.cpu).collect();
        assert_eq!((cpu.len(), cpu.last()), (SAMPLES_MAX, Some(&(Timestamp(99), 99))));
        assert_eq!(history.process(8, |block| &block.cpu).count(), 0, "unknown pid");
        assert_eq!(history.process(7, |block| &block.memory_kib).count(), 0, "column shorter than the keys");
    }

    #[test]
    fn a_history_finds_the_blocks_that_an_earlier_clone_lacks() {
        let host = |at| MetricBlock::Host(HostMetrics { at: Timestamp(at), ..HostMetrics::default() });
        let flows = MetricBlock::Flows(FlowMetrics::default());
        let added = |new: &MetricHistory, old: &MetricHistory| new.added_since(old).collect::<Vec<_>>();
        let mut history = MetricHistory::default();
        history.push(host(9));
        history.push(flows.clone());
        assert_eq!(added(&history, &MetricHistory::default()), [host(9), flows]);
        let earlier = history.clone();
        assert_eq!(added(&history, &earlier), []);
        history.push(host(2));
        assert_eq!(added(&history, &earlier), [host(2)], "the clock was set back");
        (0..100).for_each(|at| history.push(host(at)));
        assert_eq!(added(&history, &earlier).len(), SAMPLES_MAX, "all earlier blocks were removed");
    }

    #[test]
    fn fewer_blocks_are_kept_if_they_are_large() {
        let processes = |rows: u32| {
            let len = rows as usize;
            MetricBlock::Processes(ProcessMetrics {
                pids: (0..rows).collect(),
                cpu: vec![1; len],
                memory_kib: vec![1; len],
                open_files: vec![1; len],
                ..ProcessMetrics::default()
            })
        };
        let containers = |limits| {
            MetricBlock::Containers(ContainerMetrics { memory_max_kib: vec![0; limits], ..ContainerMetrics::default() })
        };
        let host =
            |name| MetricBlock::Host(HostMetrics { probe_cpu: vec![("x".repeat(name), 1)], ..HostMetrics::default() });
        let mib = 1024 * 1024;
        let cases = [
            // case, block, number of blocks that are kept
            ("a desktop", processes(400), SAMPLES_MAX),
            ("a busy host", processes(5_000), SAMPLES_MAX),
            ("a huge host", processes(20_000), 15),
            ("far too large", processes(1_000_000), SAMPLES_MIN),
            ("only one column", containers(mib / 8), 6),
            ("one long name", host(mib), 5),
        ];
        for (case, block, want) in cases {
            let mut history = MetricHistory::default();
            for _ in 0..SAMPLES_MAX + 10 {
                history.push(block.clone());
            }
            let MetricHistory { host, containers, processes, .. } = &history;
            assert_eq!(host.blocks.len() + containers.blocks.len() + processes.blocks.len(), want, "{case}");
            for _ in 0..SAMPLES_MAX {
                history.push(MetricBlock::Processes(ProcessMetrics::default()));
            }
            assert_eq!((history.processes.blocks.len(), history.processes.bytes), (SAMPLES_MAX, 0), "{case}: replaced");
        }
    }
}
