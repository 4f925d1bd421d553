//! The class and the count of a log message that explains a problem. Its text stays on its host, because it needs the role `logs`.

use serde::{Deserialize, Serialize};

use crate::model::id::{ContainerId, Timestamp};
use crate::model::kind::Kind;

/// The log of a container has a message that can explain a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogNote {
    /// The container, which can have been removed since.
    pub container: ContainerId,
    /// The beginning of the problem, by the clock of its host. With the container, it identifies the message there.
    pub since: Timestamp,
    /// The kind of error.
    pub class: Kind,
    /// How often the message is in the lines that the host has read.
    pub count: u32,
    /// Whether the container has crashed during the problem.
    #[serde(default)]
    pub is_before_crash: bool,
    /// Whether the message is the output of its health check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_health_check: bool,
}

impl LogNote {
    /// Maximum number of notes about a workload on one host.
    pub const PER_WORKLOAD_MAX: usize = 2;
}
