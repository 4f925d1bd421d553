//! The recorded history of a peer.

use serde::{Deserialize, Serialize};
use topology::model::rfc3339;
use topology::model::trend::TrendLine;
use topology::{MetricSample, Timestamp};
use utoipa::ToSchema;

/// A period of time.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Period {
    /// Its start.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// Its end.
    #[serde(with = "rfc3339")]
    pub to: Timestamp,
}

/// Which times are recorded, and the state of both files.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The size of the recording of the map.
    pub bytes: u64,
    /// Its limit. 0 if the peer records no map; then only `changeStore` follows.
    pub bytes_max: u64,
    /// The file for queries.
    pub change_store: Option<FileState>,
    /// The content of the recording.
    #[serde(flatten)]
    #[schema(value_type = Recorded)]
    pub recording: Option<Recorded>,
}

/// The content of the recording of the map.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Recorded {
    /// The oldest moment.
    #[serde(with = "rfc3339::option")]
    pub from: Option<Timestamp>,
    /// The newest moment.
    #[serde(with = "rfc3339::option")]
    pub to: Option<Timestamp>,
    /// The time of the response.
    #[serde(with = "rfc3339")]
    #[schema(required = false)]
    pub now: Timestamp,
    /// Why the file cannot be written or read.
    pub problem: Option<String>,
    /// The amount of change over time.
    #[schema(required = false)]
    pub activity: Activity,
    /// The periods in which the peer did not record.
    #[schema(required = false)]
    pub gaps: Vec<Period>,
}

/// The number of changes in steps of equal length.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    /// The start of the first step.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// The length of a step.
    pub step_seconds: u64,
    /// One number for each step.
    pub changes: Vec<u32>,
}

/// The state of a file of the history.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileState {
    /// The start of its data.
    #[serde(with = "rfc3339::option")]
    pub known_since: Option<Timestamp>,
    /// Its size.
    pub bytes: u64,
    /// Its limit.
    pub bytes_max: u64,
    /// Why it cannot be written or read.
    pub problem: Option<String>,
}

/// The stored metrics of a node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StoredMetrics {
    /// The start of the period.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// Its end.
    #[serde(with = "rfc3339")]
    pub to: Timestamp,
    /// Empty for groups and pseudo nodes.
    pub metrics: Vec<Series>,
    /// The deployments, restarts and problems of the node's workload, the oldest first. At most 100.
    #[serde(default)]
    pub marks: Vec<Mark>,
    /// Why metrics can be missing.
    pub problem: Option<String>,
}

/// The metrics of a host, a workload or a site, in steps of equal length.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Trend {
    /// The start of the first step.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// The length of a step.
    pub step_seconds: u32,
    /// A host also has the CPU and the memory of its largest workloads. Their line without an object is the sum of the others.
    pub lines: Vec<TrendLine>,
    /// Its deployments, restarts and problems, the oldest first. At most 100.
    pub marks: Vec<Mark>,
    /// Why values can be missing.
    pub problem: Option<String>,
}

/// An event that a chart shows.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Mark {
    /// When it happened or began.
    #[serde(with = "rfc3339")]
    pub at: Timestamp,
    /// Its kind.
    pub kind: MarkKind,
    /// A short text for people, such as `image api:1.0 → api:1.1`. Can be empty.
    pub text: String,
}

/// The kinds of a [`Mark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MarkKind {
    /// A replica was replaced, or has got other limits or networks.
    Deployment,
    /// A replica has started again.
    Restart,
    /// A problem has begun, of which the workload is the cause or an effect.
    Problem,
    /// A kind of a later version.
    #[serde(other)]
    Other,
}

/// The samples of one metric.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Series {
    /// The ID of the metric.
    pub id: String,
    /// At most 500, the oldest first.
    pub samples: Vec<MetricSample>,
}
