//! Metric rows: the current values and recent samples of a node, with Weave Scope's names and formats.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::{Container, Host, Process};
use crate::model::gauges::{ByteRate, ContainerGauges, GaugeHistory, GaugeSummary, TimedValue};
use crate::model::id::{ContainerId, Timestamp};
use crate::model::rfc3339;
use crate::view::node::NodeSubject;
use crate::view::{ViewKind, ViewMembers};

/// One metric of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricRow {
    /// Identifies the metric.
    pub id: &'static str,
    /// Name that people see.
    pub label: &'static str,
    /// `percent`, `filesize`, `rate` (bytes per second), `integer` or empty for a plain number.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub format: &'static str,
    /// Metrics of the same group are shown together.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub group: &'static str,
    /// Newest value; 0 if there is none.
    pub value: f64,
    /// Whether there is no current value: nothing was measured yet, or the host is silent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub value_empty: bool,
    /// Metrics are sorted by this number, the lowest first.
    pub priority: f64,
    /// Samples, oldest first. `None` in summaries.
    pub samples: Option<Vec<MetricSample>>,
    /// Smallest value of the samples. 0 if only the newest one was selected.
    pub min: f64,
    /// Greatest possible value. If there is no limit, the greatest value of the samples. It is 0 for a rate if only the newest
    /// sample was selected.
    pub max: f64,
    /// Time of the oldest sample, by this peer's clock.
    #[serde(with = "rfc3339")]
    pub first: Timestamp,
    /// Time of the newest sample.
    #[serde(with = "rfc3339")]
    pub last: Timestamp,
}

/// A value with its time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MetricSample {
    /// When it was read, by this peer's clock.
    #[serde(with = "rfc3339")]
    pub date: Timestamp,
    /// The measured value.
    pub value: f64,
}

/// The samples that a row contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SampleSelection {
    /// Only the newest value, with the range in which values are possible.
    Newest,
    /// The newest value, with the range of Weave Scope. This range depends on the samples of the last [`RECENT_MS`].
    Recent,
    /// All samples that are kept, with the range of Weave Scope.
    All,
}

/// The period in which Weave Scope keeps samples.
const RECENT_MS: u64 = 15_000;

struct Metric {
    id: &'static str,
    label: &'static str,
    format: &'static str,
    group: &'static str,
    priority: f64,
}

const fn metric(id: &'static str, label: &'static str, format: &'static str, priority: f64) -> Metric {
    Metric { id, label, format, group: "", priority }
}

const HOST_CPU: Metric = metric("host_cpu_usage_percent", "CPU", "percent", 1.0);
const HOST_MEMORY: Metric = metric("host_mem_usage_bytes", "Memory", "filesize", 2.0);
const LOAD1: Metric = Metric { group: "load", ..metric("load1", "Load (1m)", "", 11.0) };
const CONTAINER_CPU: Metric = metric("docker_cpu_total_usage", "CPU", "percent", 1.0);
const CONTAINER_MEMORY: Metric = metric("docker_memory_usage", "Memory", "filesize", 2.0);
const NETWORK_RECEIVED: Metric = metric("docker_network_received", "Network in", "rate", 3.0);
const NETWORK_SENT: Metric = metric("docker_network_sent", "Network out", "rate", 4.0);
const DISK_READ: Metric = metric("docker_disk_read", "Disk read", "rate", 5.0);
const DISK_WRITTEN: Metric = metric("docker_disk_written", "Disk written", "rate", 6.0);
const PROCESS_CPU: Metric = metric("process_cpu_usage_percent", "CPU", "percent", 1.0);
const PROCESS_MEMORY: Metric = metric("process_memory_usage_bytes", "Memory", "filesize", 2.0);
const OPEN_FILES: Metric = metric("open_files_count", "Open files", "integer", 3.0);

/// The metrics of a container that are rates, with their columns.
const CONTAINER_RATES: [(Metric, RateColumn); 4] = [
    (NETWORK_RECEIVED, |block| &block.network_received),
    (NETWORK_SENT, |block| &block.network_sent),
    (DISK_READ, |block| &block.disk_read),
    (DISK_WRITTEN, |block| &block.disk_written),
];

type RateColumn = fn(&ContainerGauges) -> &[ByteRate];

/// The things whose metrics are only in the gauges of their host, and not in its summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Measured {
    Containers,
    Processes,
}

impl Measured {
    /// The kind of the nodes of a view, or of the members of its groups.
    pub(crate) fn in_view(kind: ViewKind) -> Option<Self> {
        match kind.members() {
            ViewMembers::Containers => Some(Self::Containers),
            ViewMembers::Processes => Some(Self::Processes),
            ViewMembers::Hosts => None,
        }
    }

    pub(crate) fn runs_on(self, entry: &HostEntry) -> bool {
        match self {
            Self::Containers => entry.graph.containers.values().any(|container| container.state.is_running()),
            Self::Processes => !entry.graph.processes.is_empty(),
        }
    }

    pub(crate) fn has_metric(self, label: &str) -> bool {
        self.metrics().iter().any(|(metric, _)| metric.label == label)
    }

    /// The highest value of a metric that the top entries of a host can have left out. `None` if they left out nothing.
    pub(crate) fn omitted_max(self, label: &str, gauges: &GaugeHistory) -> Option<f64> {
        self.metrics().iter().find(|(metric, _)| metric.label == label).and_then(|(_, omitted)| omitted(gauges))
    }

    fn metrics(self) -> &'static [(Metric, OmittedMax)] {
        match self {
            Self::Containers => &[
                (CONTAINER_CPU, |gauges| Some(number(gauges.omitted_container_max(|block| &block.cpu)?) / 100.0)),
                (CONTAINER_MEMORY, |gauges| {
                    Some(number(gauges.omitted_container_max(|block| &block.memory_kib)?) * 1024.0)
                }),
                (NETWORK_RECEIVED, |gauges| gauges.omitted_container_max(|block| &block.network_received).map(number)),
                (NETWORK_SENT, |gauges| gauges.omitted_container_max(|block| &block.network_sent).map(number)),
                (DISK_READ, |gauges| gauges.omitted_container_max(|block| &block.disk_read).map(number)),
                (DISK_WRITTEN, |gauges| gauges.omitted_container_max(|block| &block.disk_written).map(number)),
            ],
            Self::Processes => &[
                (PROCESS_CPU, |gauges| Some(number(gauges.omitted_process_max(|block| &block.cpu)?) / 100.0)),
                (PROCESS_MEMORY, |gauges| {
                    Some(number(gauges.omitted_process_max(|block| &block.memory_kib)?) * 1024.0)
                }),
                (OPEN_FILES, |gauges| gauges.omitted_process_max(|block| &block.open_files).map(number)),
            ],
        }
    }
}

/// [`Measured::omitted_max`] for one metric.
type OmittedMax = fn(&GaugeHistory) -> Option<f64>;

/// Samples for one row.
struct Series {
    newest: Option<MetricSample>,
    /// All samples with the oldest first, if they were selected.
    all: Option<Vec<MetricSample>>,
    /// The smallest and the greatest value.
    range: (f64, f64),
}

impl Series {
    fn new(keep: SampleSelection, samples: impl DoubleEndedIterator<Item = (Timestamp, f64)>) -> Self {
        let mut samples = samples.map(|(date, value)| MetricSample { date, value });
        let newest = samples.next_back();
        let (at, value) = newest.as_ref().map_or((0, 0.0), |sample| (sample.date.0, sample.value));
        let widen = |(min, max): (f64, f64), sample: &MetricSample| (min.min(sample.value), max.max(sample.value));
        match keep {
            SampleSelection::Newest => Self { newest, all: None, range: (0.0, value) },
            SampleSelection::Recent => {
                let recent = samples.rev().take_while(|sample| at.saturating_sub(sample.date.0) <= RECENT_MS);
                Self { newest, all: None, range: recent.fold((value, value), |range, sample| widen(range, &sample)) }
            }
            SampleSelection::All => {
                let all: Vec<MetricSample> = samples.chain(newest.clone()).collect();
                Self { newest, range: all.iter().fold((value, value), widen), all: Some(all) }
            }
        }
    }

    fn row(self, metric: &Metric, max: Option<f64>) -> MetricRow {
        let newest = self.newest.as_ref();
        let samples = self.all.as_deref().unwrap_or(self.newest.as_slice());
        MetricRow {
            id: metric.id,
            label: metric.label,
            format: metric.format,
            group: metric.group,
            value: newest.map_or(0.0, |sample| sample.value),
            value_empty: newest.is_none(),
            priority: metric.priority,
            min: self.range.0,
            max: max.unwrap_or(self.range.1),
            first: samples.first().map_or(Timestamp(0), |sample| sample.date),
            last: newest.map_or(Timestamp(0), |sample| sample.date),
            samples: self.all,
        }
    }
}

/// Converts a value from hundredths, the unit of many gauges.
fn hundredths((at, value): (Timestamp, u32)) -> (Timestamp, f64) {
    (at, f64::from(value) / 100.0)
}

fn kib((at, value): (Timestamp, u64)) -> (Timestamp, f64) {
    (at, number(value.saturating_mul(1024)))
}

fn count((at, value): (Timestamp, u32)) -> (Timestamp, f64) {
    (at, f64::from(value))
}

/// `None` if the rate is unknown.
fn rate((at, rate): TimedValue<ByteRate>) -> Option<TimedValue<f64>> {
    Some((at, number(rate.bytes_per_second()?)))
}

/// A number for JSON. Exact below 2⁵³.
#[expect(clippy::cast_precision_loss, reason = "8 PiB and more are shown to three digits")]
fn number(value: u64) -> f64 {
    value as f64
}

impl MetricRow {
    /// Converts the times to this peer's clock. If the host is silent, the current value is removed and the samples
    /// stay.
    fn adjusted_to_host(mut self, entry: &HostEntry) -> Self {
        let samples = self.samples.iter_mut().flatten().map(|sample| &mut sample.date);
        for time in samples.chain([&mut self.first, &mut self.last]).filter(|time| time.0 > 0) {
            *time = entry.clock.ours(*time);
        }
        if !entry.life.is_live() {
            (self.value, self.value_empty) = (0.0, true);
        }
        self
    }
}

/// The metrics of a host, container or process. Groups, services and pseudo nodes have none.
pub(crate) fn rows(subject: &NodeSubject, cluster: &Cluster, keep: SampleSelection) -> Vec<MetricRow> {
    let Some(entry) = subject.peer().and_then(|peer| cluster.host(peer)) else { return Vec::new() };
    let rows = match subject {
        NodeSubject::Host { host, .. } => of_host(host, entry, keep),
        NodeSubject::Container { container, .. } => of_container(container, entry, keep),
        NodeSubject::Process { process, host, .. } => of_process(process, host, &entry.gauges, keep),
        NodeSubject::Group { .. } | NodeSubject::Service { .. } | NodeSubject::Pseudo { .. } => Vec::new(),
    };
    rows.into_iter().map(|row| row.adjusted_to_host(entry)).collect()
}

fn of_host(host: &Host, entry: &HostEntry, keep: SampleSelection) -> Vec<MetricRow> {
    let cpu = entry.host_samples().map(|block| hundredths((block.at, block.cpu)));
    let memory = entry.host_samples().map(|block| kib((block.at, block.memory_kib)));
    let load = entry.host_samples().map(|block| hundredths((block.at, block.load1)));
    vec![
        Series::new(keep, cpu).row(&HOST_CPU, Some(100.0)),
        Series::new(keep, memory).row(&HOST_MEMORY, Some(number(host.memory_bytes))),
        Series::new(keep, load).row(&LOAD1, None),
    ]
}

fn of_container(container: &Container, entry: &HostEntry, keep: SampleSelection) -> Vec<MetricRow> {
    if !container.state.is_running() {
        return Vec::new();
    }
    let gauges = &entry.gauges;
    let cpu = gauges.container(&container.id, |block| &block.cpu).map(hundredths);
    let memory = gauges.container(&container.id, |block| &block.memory_kib).map(kib);
    let limit = gauges.container(&container.id, |block| &block.memory_max_kib).next_back().map(kib);
    let limit = limit.map_or(number(entry.graph.host.memory_bytes), |(_, limit)| limit);
    let usage = [
        Series::new(keep, cpu).row(&CONTAINER_CPU, Some(100.0)),
        Series::new(keep, memory).row(&CONTAINER_MEMORY, Some(limit)),
    ];
    let rates = CONTAINER_RATES.map(|(metric, column)| {
        let samples = || gauges.container(&container.id, column);
        // Older samples must not stand in for a rate that is unknown now.
        let known = samples().next_back().and_then(rate).map(|_| samples().filter_map(rate));
        // A maximum that follows the value would double the size of the live stream's columns.
        let max = (keep == SampleSelection::Newest).then_some(0.0);
        Series::new(keep, known.into_iter().flatten()).row(&metric, max)
    });
    usage.into_iter().chain(rates).collect()
}

fn of_process(process: &Process, host: &Host, gauges: &GaugeHistory, keep: SampleSelection) -> Vec<MetricRow> {
    let pid = process.id.pid;
    let cpu = gauges.process(pid, |block| &block.cpu).map(hundredths);
    let memory = gauges.process(pid, |block| &block.memory_kib).map(kib);
    let files = gauges.process(pid, |block| &block.open_files).map(count);
    // Weave Scope's maximum grows with the number of CPUs, although its values are shares of all CPUs too.
    let cpus = if keep == SampleSelection::Newest { 1 } else { host.cpus.max(1) };
    vec![
        Series::new(keep, cpu).row(&PROCESS_CPU, Some(100.0 * f64::from(cpus))),
        Series::new(keep, memory).row(&PROCESS_MEMORY, Some(number(host.memory_bytes))),
        Series::new(keep, files).row(&OPEN_FILES, process.open_files_max.map(number)),
    ]
}

/// One value of a metric, without a node. Charts of the past consist of these.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MetricValue {
    /// The [`MetricRow::id`].
    pub id: &'static str,
    /// When it was read, by the clock of its host.
    pub at: Timestamp,
    /// In the unit of the [`MetricRow`].
    pub value: f64,
}

impl MetricValue {
    /// The values of a host.
    #[must_use]
    pub fn of_host(GaugeSummary { at, cpu, memory_kib, load1 }: GaugeSummary) -> Vec<Self> {
        Self::known([
            (HOST_CPU, Some(hundredths((at, cpu)))),
            (HOST_MEMORY, Some(kib((at, memory_kib)))),
            (LOAD1, Some(hundredths((at, load1)))),
        ])
    }

    /// The newest values of a container.
    #[must_use]
    pub fn of_container(id: &ContainerId, gauges: &GaugeHistory) -> Vec<Self> {
        let usage = [
            (CONTAINER_CPU, gauges.container(id, |block| &block.cpu).next_back().map(hundredths)),
            (CONTAINER_MEMORY, gauges.container(id, |block| &block.memory_kib).next_back().map(kib)),
        ];
        let rates =
            CONTAINER_RATES.map(|(metric, column)| (metric, gauges.container(id, column).next_back().and_then(rate)));
        Self::known(usage.into_iter().chain(rates))
    }

    /// The newest values of a process.
    #[must_use]
    pub fn of_process(pid: u32, gauges: &GaugeHistory) -> Vec<Self> {
        Self::known([
            (PROCESS_CPU, gauges.process(pid, |block| &block.cpu).next_back().map(hundredths)),
            (PROCESS_MEMORY, gauges.process(pid, |block| &block.memory_kib).next_back().map(kib)),
            (OPEN_FILES, gauges.process(pid, |block| &block.open_files).next_back().map(count)),
        ])
    }

    fn known(values: impl IntoIterator<Item = (Metric, Option<TimedValue<f64>>)>) -> Vec<Self> {
        let known = |(metric, value): (Metric, Option<_>)| value.map(|(at, value)| Self { id: metric.id, at, value });
        values.into_iter().filter_map(known).collect()
    }
}
