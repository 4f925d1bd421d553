//! Usage against limits. Only the newest values are kept, and the history does not record them.

use serde::{Deserialize, Serialize};

use crate::model::fact::Limit;

/// The usage of one limit of a container, or of its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitUsage {
    /// [`ContainerId::prefix`](crate::ContainerId::prefix) of the container. `None` for the rest of the host.
    pub container: Option<u64>,
    /// The kind of limit.
    pub limit: Limit,
    /// The volume, path, port or program with the limit. Empty if it is a limit of the whole container or host.
    pub object: String,
    /// In the unit of the limit. For [`Limit::Cpu`], this is the percentage of the recent periods that were throttled.
    pub used: u64,
    /// The value of the limit.
    pub max: u64,
}

impl LimitUsage {
    /// Maximum number of rows of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 4096;

    /// The fullest file system among the rows of a host. One that only one workload uses is listed under its containers.
    #[must_use]
    pub fn fullest_disk(rows: &[Self]) -> Option<&Self> {
        rows.iter().filter(|row| row.limit == Limit::Space).max_by_key(|row| row.hundredths_of_percent())
    }

    /// The part of the limit that is used.
    #[must_use]
    pub fn hundredths_of_percent(&self) -> u32 {
        u32::try_from(10_000 * u128::from(self.used) / u128::from(self.max.max(1))).unwrap_or(u32::MAX)
    }
}
