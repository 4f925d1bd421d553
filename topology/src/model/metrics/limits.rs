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
}
