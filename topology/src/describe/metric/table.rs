//! The table of the metrics of nodes. A new metric needs a column in a block and a row here. The counters of edges are in
//! [`COUNTERS`](crate::model::metrics::COUNTERS).

use Column::{Container, Disks, Host, Process};
use Values::{Large, Rates, Small};

use crate::model::metrics::{ContainerMetrics, DiskMetrics, MetricSummary, ProcessMetrics, Quantized};

/// All metrics. The columns are the ID, the label, the priority, the unit, the maximum and the source.
#[rustfmt::skip]
pub(super) const METRICS: &[Metric] = &[
    metric("host_cpu_usage_percent", "CPU", 1.0, Unit::Percent, Max::Percent, Host(|host| host.cpu.into())),
    metric("host_mem_usage_bytes", "Memory", 2.0, Unit::Kib, Max::HostMemory, Host(|host| host.memory_kib)),
    metric("host_disk_usage_percent", "Disk", 3.0, Unit::Percent, Max::Percent, Disks(|disks| disks.used.map(u64::from))),
    metric("host_disk_read", "Disk read", 5.0, Unit::Rate, Max::GreatestRate, Disks(|disks| disks.read.value())),
    metric("host_disk_written", "Disk written", 6.0, Unit::Rate, Max::GreatestRate, Disks(|disks| disks.written.value())),
    metric("load1", "Load (1m)", 11.0, Unit::Load, Max::GreatestSample, Host(|host| host.load1.into())),
    metric("docker_cpu_total_usage", "CPU", 1.0, Unit::Percent, Max::Percent, Container(Small(|block| &block.cpu))),
    metric("docker_memory_usage", "Memory", 2.0, Unit::Kib, Max::ContainerMemory, Container(Large(|block| &block.memory_kib))),
    metric("docker_network_received", "Network in", 3.0, Unit::Rate, Max::GreatestRate, Container(Rates(|block| &block.network_received))),
    metric("docker_network_sent", "Network out", 4.0, Unit::Rate, Max::GreatestRate, Container(Rates(|block| &block.network_sent))),
    metric("docker_disk_read", "Disk read", 5.0, Unit::Rate, Max::GreatestRate, Container(Rates(|block| &block.disk_read))),
    metric("docker_disk_written", "Disk written", 6.0, Unit::Rate, Max::GreatestRate, Container(Rates(|block| &block.disk_written))),
    metric("requests_per_second", "Requests/s", 2.1, Unit::Hundredths, Max::GreatestRate, Container(Rates(|block| &block.request_rate))),
    metric("request_errors_percent", "Errors", 2.2, Unit::Percent, Max::Percent, Container(Rates(|block| &block.request_errors))),
    metric("request_latency_seconds", "Latency (p95)", 2.3, Unit::Micros, Max::GreatestRate, Container(Rates(|block| &block.request_latency))),
    metric("process_cpu_usage_percent", "CPU", 1.0, Unit::Percent, Max::PercentPerCpu, Process(Small(|block| &block.cpu))),
    metric("process_memory_usage_bytes", "Memory", 2.0, Unit::Kib, Max::HostMemory, Process(Large(|block| &block.memory_kib))),
    metric("open_files_count", "Open files", 3.0, Unit::Count, Max::OpenFiles, Process(Small(|block| &block.open_files))),
];

pub(super) struct Metric {
    pub(super) id: &'static str,
    /// The name for people. The search finds metrics by it.
    pub(super) label: &'static str,
    pub(super) priority: f64,
    pub(super) unit: Unit,
    pub(super) max: Max,
    pub(super) column: Column,
}

impl Metric {
    pub(super) fn is_of_requests(&self) -> bool {
        self.id.starts_with("request")
    }
}

const fn metric(id: &'static str, label: &'static str, priority: f64, unit: Unit, max: Max, column: Column) -> Metric {
    Metric { id, label, priority, unit, max, column }
}

/// The unit of the values in a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// Hundredths of a percent.
    Percent,
    /// Hundredths of the load average.
    Load,
    Kib,
    /// Bytes per second.
    Rate,
    Count,
    Hundredths,
    Micros,
}

/// The greatest possible value of a metric.
#[derive(Clone, Copy)]
pub(super) enum Max {
    Percent,
    /// 100 for each CPU as in Weave Scope, although the values are shares of all CPUs. Live views have 100.
    PercentPerCpu,
    HostMemory,
    /// The limit of the container, or the memory of its host.
    ContainerMemory,
    /// The limit of the process.
    OpenFiles,
    GreatestSample,
    /// The greatest sample. Live views have 0, because a maximum that follows the value would double the size of their columns.
    GreatestRate,
}

/// Where the values of a metric are.
pub(super) enum Column {
    Host(fn(&MetricSummary) -> u64),
    Disks(fn(&DiskMetrics) -> Option<u64>),
    Container(Values<ContainerMetrics>),
    Process(Values<ProcessMetrics>),
}

/// A column of a block.
pub(super) enum Values<Block> {
    Small(fn(&Block) -> &[u32]),
    Large(fn(&Block) -> &[u64]),
    Rates(fn(&Block) -> &[Quantized]),
}

impl Unit {
    /// Converts a value of a column into the unit of the API.
    #[expect(clippy::cast_precision_loss, reason = "8 PiB and more are shown to three digits")]
    pub(super) fn shown(self, value: u64) -> f64 {
        match self {
            Self::Micros => value as f64 / 1e6,
            Self::Percent | Self::Load | Self::Hundredths => value as f64 / 100.0,
            Self::Kib => value.saturating_mul(1024) as f64,
            Self::Rate | Self::Count => value as f64,
        }
    }

    /// The fields `format` and `group` of a [`MetricRow`](super::MetricRow).
    pub(super) fn format_and_group(self) -> (&'static str, &'static str) {
        match self {
            Self::Percent => ("percent", ""),
            Self::Load => ("", "load"),
            Self::Kib => ("filesize", ""),
            Self::Rate => ("rate", ""),
            Self::Count => ("integer", ""),
            Self::Hundredths => ("", ""),
            Self::Micros => ("latency", ""),
        }
    }
}
