//! Metric rows: the current values and recent samples of a node, with Weave Scope's names and formats.

mod table;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::{Cluster, HostEntry};
use crate::model::id::{ContainerId, Timestamp};
use crate::model::metrics::{ByteRate, MetricHistory, MetricSummary, RequestRates, TimedValue};
use crate::model::rfc3339;
use crate::view::node::NodeSubject;
use crate::view::{ViewKind, ViewMembers};
use table::{Column, METRICS, Max, Metric, Unit, Values};

/// One metric of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricRow {
    /// Identifies the metric.
    pub id: &'static str,
    /// Name that people see.
    pub label: &'static str,
    /// `percent`, `filesize`, `rate` (bytes per second), `latency` (seconds), `integer` or empty for a plain number.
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

/// The things whose metrics are only in the metric blocks of their host, and not in its summary.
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
        self.metric(label).is_some()
    }

    /// The highest value of a metric that the top entries of a host can have left out. `None` if they left out nothing.
    pub(crate) fn omitted_max(self, label: &str, metrics: &MetricHistory) -> Option<f64> {
        let metric = self.metric(label)?;
        let highest = match metric.column {
            Column::Container(Values::Small(column)) => metrics.omitted_container_max(column),
            Column::Container(Values::Large(column)) => metrics.omitted_container_max(column),
            Column::Container(Values::Rates(column)) => metrics.omitted_container_max(column),
            Column::Process(Values::Small(column)) => metrics.omitted_process_max(column),
            Column::Process(Values::Large(column)) => metrics.omitted_process_max(column),
            Column::Process(Values::Rates(column)) => metrics.omitted_process_max(column),
            Column::Host(_) => None,
        };
        highest.map(|highest| metric.unit.shown(highest))
    }

    fn metric(self, label: &str) -> Option<&'static Metric> {
        let is_own = |metric: &Metric| {
            matches!(
                (self, &metric.column),
                (Self::Containers, Column::Container(_)) | (Self::Processes, Column::Process(_))
            )
        };
        METRICS.iter().find(|metric| metric.label == label && is_own(metric))
    }
}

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
        let (format, group) = metric.unit.format_and_group();
        MetricRow {
            id: metric.id,
            label: metric.label,
            format,
            group,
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

/// The metrics of a host, container, process or collection. Groups, services and pseudo nodes have none.
pub(crate) fn rows(subject: &NodeSubject, cluster: &Cluster, keep: SampleSelection) -> Vec<MetricRow> {
    if let NodeSubject::Collection(collection) = subject {
        return collection.containers().map(|container| rows(&container, cluster, keep)).fold(Vec::new(), add_rows);
    }
    let Some(entry) = subject.peer().and_then(|peer| cluster.host(peer)) else { return Vec::new() };
    let series = |metric: &Metric| match subject {
        NodeSubject::Host { .. } => metric.of_host(entry.host_samples(), keep),
        NodeSubject::Container { container, .. } if container.state.is_running() => {
            metric.of_container(&container.id, &entry.metrics, keep)
        }
        NodeSubject::Process { process, .. } => metric.of_process(process.id.pid, &entry.metrics, keep),
        _ => None,
    };
    // Only servers have requests.
    let series = |metric: &Metric| series(metric).filter(|series| series.newest.is_some() || !metric.is_of_requests());
    let row = |metric| Some(series(metric)?.row(metric, max(metric.max, subject, entry, keep)).adjusted_to_host(entry));
    METRICS.iter().filter_map(row).collect()
}

/// Adds the metrics of a further container. The worst share of errors and the worst latency stand for all. A sum has no samples.
fn add_rows(mut all: Vec<MetricRow>, more: Vec<MetricRow>) -> Vec<MetricRow> {
    for row in more.into_iter().filter(|row| !row.value_empty) {
        let Some(sum) = all.iter_mut().find(|sum| sum.id == row.id) else {
            all.push(row);
            continue;
        };
        let is_additive = !["request_errors_percent", "request_latency_seconds"].contains(&row.id);
        sum.value = if is_additive { sum.value + row.value } else { sum.value.max(row.value) };
        sum.max = if row.format == "filesize" { sum.max + row.max } else { sum.max.max(row.max) };
        sum.samples = None;
    }
    all
}

/// The metrics of the requests of an edge. The oldest sample is first.
pub(crate) fn of_requests(samples: &[TimedValue<RequestRates>]) -> Vec<MetricRow> {
    let columns: [fn(&RequestRates) -> ByteRate; 3] = [|rates| rates.rate, |rates| rates.errors, |rates| rates.latency];
    let row = |(metric, column): (&Metric, fn(&RequestRates) -> ByteRate)| {
        let values = known_rates(samples.iter().map(|(at, rates)| (*at, column(rates))));
        metric.series(values, SampleSelection::All).row(metric, None)
    };
    METRICS
        .iter()
        .filter(|metric| metric.is_of_requests())
        .zip(columns)
        .map(row)
        .filter(|row| !row.value_empty)
        .collect()
}

/// `None` stands for the greatest sample.
fn max(max: Max, subject: &NodeSubject, entry: &HostEntry, keep: SampleSelection) -> Option<f64> {
    let host = &entry.graph.host;
    let is_live_view = keep == SampleSelection::Newest;
    let host_memory = Unit::Count.shown(host.memory_bytes);
    match (max, subject) {
        (Max::PercentPerCpu, _) if !is_live_view => Some(100.0 * f64::from(host.cpus.max(1))),
        (Max::Percent | Max::PercentPerCpu, _) => Some(100.0),
        (Max::ContainerMemory, NodeSubject::Container { container, .. }) => {
            let limit = entry.metrics.container(&container.id, |block| &block.memory_max_kib).next_back();
            Some(limit.map_or(host_memory, |(_, limit)| Unit::Kib.shown(limit)))
        }
        (Max::HostMemory | Max::ContainerMemory, _) => Some(host_memory),
        (Max::OpenFiles, NodeSubject::Process { process, .. }) => {
            process.open_files_max.map(|max| Unit::Count.shown(max))
        }
        (Max::GreatestRate, _) => is_live_view.then_some(0.0),
        (Max::OpenFiles | Max::GreatestSample, _) => None,
    }
}

/// Each function returns `None` if the metric is for another kind of node.
impl Metric {
    fn of_host(
        &self,
        samples: impl DoubleEndedIterator<Item = MetricSummary>,
        keep: SampleSelection,
    ) -> Option<Series> {
        let Column::Host(value) = self.column else { return None };
        Some(self.series(samples.map(|sample| (sample.at, value(&sample))), keep))
    }

    fn of_container(&self, id: &ContainerId, metrics: &MetricHistory, keep: SampleSelection) -> Option<Series> {
        Some(match self.column {
            Column::Container(Values::Small(column)) => self.series(metrics.container(id, column), keep),
            Column::Container(Values::Large(column)) => self.series(metrics.container(id, column), keep),
            Column::Container(Values::Rates(column)) => self.series(known_rates(metrics.container(id, column)), keep),
            _ => return None,
        })
    }

    fn of_process(&self, pid: u32, metrics: &MetricHistory, keep: SampleSelection) -> Option<Series> {
        Some(match self.column {
            Column::Process(Values::Small(column)) => self.series(metrics.process(pid, column), keep),
            Column::Process(Values::Large(column)) => self.series(metrics.process(pid, column), keep),
            Column::Process(Values::Rates(column)) => self.series(known_rates(metrics.process(pid, column)), keep),
            _ => return None,
        })
    }

    fn series(
        &self,
        samples: impl DoubleEndedIterator<Item = TimedValue<impl Into<u64>>>,
        keep: SampleSelection,
    ) -> Series {
        Series::new(keep, samples.map(|(at, value)| (at, self.unit.shown(value.into()))))
    }
}

/// Empty if the newest rate is unknown, because older samples must not stand in for it.
fn known_rates(
    mut samples: impl DoubleEndedIterator<Item = TimedValue<ByteRate>>,
) -> impl DoubleEndedIterator<Item = TimedValue<u64>> {
    let known = |(at, rate): TimedValue<ByteRate>| Some((at, rate.bytes_per_second()?));
    let newest = samples.next_back().and_then(known);
    newest.map(|newest| samples.filter_map(known).chain([newest])).into_iter().flatten()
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
    pub fn of_host(summary: MetricSummary) -> Vec<Self> {
        Self::newest(|metric| metric.of_host([summary].into_iter(), SampleSelection::Newest))
    }

    /// The newest values of a container.
    #[must_use]
    pub fn of_container(id: &ContainerId, metrics: &MetricHistory) -> Vec<Self> {
        Self::newest(|metric| metric.of_container(id, metrics, SampleSelection::Newest))
    }

    /// The newest values of a process.
    #[must_use]
    pub fn of_process(pid: u32, metrics: &MetricHistory) -> Vec<Self> {
        Self::newest(|metric| metric.of_process(pid, metrics, SampleSelection::Newest))
    }

    fn newest(series: impl Fn(&Metric) -> Option<Series>) -> Vec<Self> {
        let value = |metric: &Metric| {
            series(metric)?.newest.map(|sample| Self { id: metric.id, at: sample.date, value: sample.value })
        };
        METRICS.iter().filter_map(value).collect()
    }
}
