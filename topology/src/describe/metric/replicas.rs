//! Combines the metrics of the replicas of a workload.

use std::collections::{BTreeMap, BTreeSet};

use super::table::METRICS;
use super::{MetricRow, MetricSample, SampleSelection};
use crate::cluster::Cluster;
use crate::view::collection::Collection;

/// The ID of the metric with the number of restarts of the current replicas.
pub const RESTARTS: &str = "restarts";

/// Time between two samples that a host sends, in milliseconds.
const LIVE_STEP_MS: u64 = 2000;

/// The value of two replicas together. This is their sum, but the worst percentage or latency stands for all.
#[must_use]
pub fn combined(id: &str, one: f64, other: f64) -> f64 {
    if ["request_errors_percent", "request_latency_seconds", "disk_space_percent"].contains(&id) {
        one.max(other)
    } else {
        one + other
    }
}

/// Combines the samples that several replicas or hosts have of one metric. Each series is ordered by time, and has a sample about every
/// `step_ms`. The series need not have the same times.
#[must_use]
pub fn combined_samples(id: &str, all: &[Vec<MetricSample>], step_ms: u64) -> Vec<MetricSample> {
    if let [only] = all {
        return only.clone();
    }
    let mut combined_samples = Vec::<MetricSample>::new();
    for date in BTreeSet::from_iter(all.iter().flatten().map(|sample| sample.date)) {
        if combined_samples.last().is_some_and(|last| date.0 - last.date.0 < step_ms * 9 / 10) {
            continue;
        }
        let distance = |sample: &MetricSample| sample.date.0.abs_diff(date.0);
        let nearest = |series: &Vec<MetricSample>| {
            let later = series.partition_point(|sample| sample.date < date);
            let nearest = series.iter().skip(later.saturating_sub(1)).take(2).min_by_key(|sample| distance(sample))?;
            (distance(nearest) <= step_ms * 5 / 4).then_some(nearest.value)
        };
        let value = all.iter().filter_map(nearest).reduce(|one, other| combined(id, one, other));
        combined_samples.extend(value.map(|value| MetricSample { date, value }));
    }
    combined_samples
}

/// The rows of a pod, a workload or a Service. Only its details have the restarts.
pub(super) fn rows(collection: &Collection, cluster: &Cluster, keep: SampleSelection) -> Vec<MetricRow> {
    let mut by_id = BTreeMap::<&str, Vec<MetricRow>>::new();
    for row in collection.containers().flat_map(|container| super::rows(&container, cluster, keep)) {
        if !row.value_empty {
            by_id.entry(row.id).or_default().push(row);
        }
    }
    let mut rows: Vec<MetricRow> = METRICS.iter().filter_map(|metric| combined_row(by_id.remove(metric.id)?)).collect();
    let restarts = rows.first().filter(|_| keep == SampleSelection::All).map(|first| restarts(collection, first));
    rows.extend(restarts);
    rows
}

fn combined_row(mut rows: Vec<MetricRow>) -> Option<MetricRow> {
    let series: Option<Vec<_>> = rows.iter_mut().map(|row| row.samples.take()).collect();
    let sum = rows.into_iter().reduce(|sum, row| MetricRow {
        value: combined(row.id, sum.value, row.value),
        max: if row.format == "filesize" { sum.max + row.max } else { sum.max.max(row.max) },
        unlimited: sum.unlimited || row.unlimited,
        ..sum
    })?;
    Some(MetricRow { samples: series.map(|series| combined_samples(sum.id, &series, LIVE_STEP_MS)), ..sum })
}

/// The facts have only the present number, so the row has one sample, at the time of the newest one of `other`.
fn restarts(collection: &Collection, other: &MetricRow) -> MetricRow {
    let active = collection.replicas.iter().filter(|replica| replica.is_active());
    let value = active.flat_map(|replica| &replica.containers).map(|container| container.restart_count as f64).sum();
    MetricRow {
        id: RESTARTS,
        label: "Restarts",
        format: "integer",
        group: "",
        value,
        value_empty: false,
        priority: 2.4,
        samples: Some(vec![MetricSample { date: other.last, value }]),
        min: value,
        max: value,
        unlimited: false,
        first: other.last,
        last: other.last,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;

    #[test]
    fn samples_of_hosts_with_different_times_are_combined_without_dips() {
        let series = |times: &[u64], value| {
            times.iter().map(|second| MetricSample { date: Timestamp(1000 * second), value }).collect()
        };
        let hosts = [series(&[0, 15, 30, 45, 60], 1.0), series(&[7, 22], 2.0)];
        let values = |id| Vec::from_iter(combined_samples(id, &hosts, 15_000).iter().map(|sample| sample.value));
        assert_eq!(values("docker_memory_usage"), [3.0, 3.0, 3.0, 1.0, 1.0]);
        assert_eq!(values("request_latency_seconds"), [2.0, 2.0, 2.0, 1.0, 1.0]);
    }
}
