//! The lines of a chart that reaches back up to a year.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The values of one metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TrendLine {
    /// The ID of the metric, such as `host_cpu_usage_percent`.
    pub metric: String,
    /// The disk, sensor, workload or host, if the metric has several lines. Otherwise empty.
    pub object: String,
    /// The mean and the highest reading of each step, the oldest first. `null` for a step without readings.
    pub points: Vec<Option<[f32; 2]>>,
}

impl TrendLine {
    /// Adds the values of further replicas, or of another workload.
    pub fn combine(&mut self, other: &Self) {
        let combined =
            |own: f32, more: f32| crate::replica_metrics::combined(&other.metric, own.into(), more.into()) as f32;
        for (own, more) in self.points.iter_mut().zip(&other.points) {
            *own =
                own.iter().chain(more).copied().reduce(|own, more| [0, 1].map(|part| combined(own[part], more[part])));
        }
    }

    /// The highest mean of all steps, or 0.
    pub fn highest_mean(&self) -> f32 {
        self.points.iter().flatten().map(|[mean, _]| *mean).fold(0.0, f32::max)
    }
}
