//! Metric rows: the current values and recent samples of a node, with Weave Scope's names and formats.

pub mod replicas;
mod table;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::{Cluster, HostEntry};
use crate::model::id::Timestamp;
use crate::model::metrics::{MetricHistory, MetricSummary, Quantized, RequestRates, TimedValue};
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
    /// Whether `max` is the memory of the host, because the container or process has no limit. Only rows with samples have this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unlimited: bool,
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
    Disks,
}

impl Measured {
    /// The kind of the nodes of a view, or of the members of its groups.
    pub(crate) fn in_view(kind: ViewKind) -> Self {
        match kind.members() {
            ViewMembers::Containers => Self::Containers,
            ViewMembers::Processes => Self::Processes,
            ViewMembers::Hosts => Self::Disks,
        }
    }

    pub(crate) fn runs_on(self, entry: &HostEntry) -> bool {
        match self {
            Self::Containers => entry.graph.containers.values().any(|container| container.state.is_running()),
            Self::Processes => !entry.graph.processes.is_empty(),
            Self::Disks => true,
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
            Column::Host(_) | Column::Disks(_) => None,
        };
        highest.map(|highest| metric.unit.shown(highest))
    }

    fn metric(self, label: &str) -> Option<&'static Metric> {
        let is_own = |metric: &Metric| {
            matches!(
                (self, &metric.column),
                (Self::Containers, Column::Container(_))
                    | (Self::Processes, Column::Process(_))
                    | (Self::Disks, Column::Disks(_))
            )
        };
        METRICS.iter().find(|metric| metric.label == label && is_own(metric))
    }
}

/// Whether the nodes of a view have the metric with this label.
pub(crate) fn is_shown_in(kind: ViewKind, label: &str) -> bool {
    let is_in_summary = |metric: &Metric| metric.label == label && matches!(metric.column, Column::Host(_));
    Measured::in_view(kind).has_metric(label) || (kind == ViewKind::Hosts && METRICS.iter().any(is_in_summary))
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
            unlimited: false,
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
        return replicas::rows(collection, cluster, keep);
    }
    let Some(entry) = subject.peer().and_then(|peer| cluster.host(peer)) else { return Vec::new() };
    let prefix = match subject {
        NodeSubject::Container { container, .. } if container.state.is_running() => Some(container.id.prefix()),
        _ => None,
    };
    let series = |metric: &Metric| match subject {
        NodeSubject::Host { .. } => {
            metric.of_host(entry.host_samples(), keep).or_else(|| metric.of_disks(&entry.metrics, keep))
        }
        NodeSubject::Process { process, .. } => metric.of_process(process.id.pid, &entry.metrics, keep),
        _ => metric.of_container(prefix?, &entry.metrics, keep),
    };
    // Only servers have requests.
    let series = |metric: &Metric| series(metric).filter(|series| series.newest.is_some() || !metric.is_of_requests());
    let has_own_limit = |row: &MetricRow| {
        matches!(subject, NodeSubject::Host { .. }) || row.max < Unit::Kib.shown(entry.graph.host.memory_bytes / 1024)
    };
    let row = |metric: &Metric| {
        let row = series(metric)?.row(metric, max(metric.max, subject, entry, keep));
        let is_memory = matches!(metric.max, Max::HostMemory | Max::ContainerMemory);
        let unlimited = keep == SampleSelection::All && is_memory && !has_own_limit(&row);
        Some(MetricRow { unlimited, ..row }.adjusted_to_host(entry))
    };
    METRICS.iter().filter_map(row).collect()
}

/// The metrics of the requests of an edge. The oldest sample is first.
pub(crate) fn of_requests(samples: &[TimedValue<RequestRates>]) -> Vec<MetricRow> {
    let columns: [fn(&RequestRates) -> Quantized; 3] =
        [|rates| rates.rate, |rates| rates.errors, |rates| rates.latency];
    let row = |(metric, column): (&Metric, fn(&RequestRates) -> Quantized)| {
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

    /// Also `None` if the host does not report this value.
    fn of_disks(&self, metrics: &MetricHistory, keep: SampleSelection) -> Option<Series> {
        let Column::Disks(value) = self.column else { return None };
        let samples = metrics.disks().filter_map(|(at, disks)| Some((at, value(&disks)?)));
        Some(self.series(samples, keep)).filter(|series| series.newest.is_some())
    }

    fn of_container(&self, prefix: u64, metrics: &MetricHistory, keep: SampleSelection) -> Option<Series> {
        Some(match self.column {
            Column::Container(Values::Small(column)) => {
                self.series(metrics.container_with_prefix(prefix, column), keep)
            }
            Column::Container(Values::Large(column)) => {
                self.series(metrics.container_with_prefix(prefix, column), keep)
            }
            Column::Container(Values::Rates(column)) => {
                self.series(known_rates(metrics.container_with_prefix(prefix, column)), keep)
            }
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
    mut samples: impl DoubleEndedIterator<Item = TimedValue<Quantized>>,
) -> impl DoubleEndedIterator<Item = TimedValue<u64>> {
    let known = |(at, rate): TimedValue<Quantized>| Some((at, rate.value()?));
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

    /// The newest values of the disks of a host.
    #[must_use]
    pub fn of_disks(metrics: &MetricHistory) -> Vec<Self> {
        Self::newest(|metric| metric.of_disks(metrics, SampleSelection::Newest))
    }

    /// The newest values of the containers with these [prefixes](crate::ContainerId::prefix), combined as those of replicas.
    #[must_use]
    pub fn of_containers(prefixes: &[u64], metrics: &MetricHistory) -> Vec<Self> {
        let of = |prefix: &u64| Self::newest(|metric| metric.of_container(*prefix, metrics, SampleSelection::Newest));
        let mut all = Vec::<Self>::new();
        for more in prefixes.iter().flat_map(of) {
            match all.iter_mut().find(|known| known.id == more.id) {
                Some(known) => known.value = replicas::combined(more.id, known.value, more.value),
                None => all.push(more),
            }
        }
        all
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
