//! The kind and the count of an unusual log message. Its text stays on its host, because it needs the role `logs`.

use serde::{Deserialize, Serialize};

use crate::model::id::{ContainerId, Timestamp};
use crate::model::kind::Kind;

/// The log of a container has a message that is new, is much more frequent than usual, or can explain a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogNote {
    /// The container, which can have been removed since.
    pub container: ContainerId,
    /// With the container, it identifies the message on its host. It says nothing about the text.
    #[serde(default)]
    pub number: u64,
    /// When the message first occurred.
    pub since: Timestamp,
    /// Why it matters.
    #[serde(default)]
    pub kind: MessageKind,
    /// The kind of error that its words name.
    pub class: Kind,
    /// It has occurred at least this often. The number is rounded down, so that the fact seldom changes.
    pub count: u32,
    /// The number of its occurrences in an hour before. 0 if it is new.
    #[serde(default)]
    pub usual_per_hour: u32,
    /// Whether it has been repeated too often for chance. Other messages are reported only during a problem.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_repeated: bool,
    /// Whether it is repeated, and has not ceased.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub goes_on: bool,
}

/// Why a log message matters. The most telling kind is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageKind {
    /// The program wrote it just before it crashed.
    LastWords,
    /// It is the output of a health check that fails.
    HealthCheck,
    /// Its level or its words say that something has failed.
    Error,
    /// It is the last line of an init container that does not end.
    LastLine,
    /// It has the level of a warning, and names no failure.
    Warning,
    /// Any other message.
    #[default]
    #[serde(other)]
    Other,
}

impl LogNote {
    /// Maximum number of notes about a workload on one host.
    pub const PER_WORKLOAD_MAX: usize = 4;

    /// Whether it is a new error that goes on.
    #[must_use]
    pub fn is_lasting_error(&self) -> bool {
        self.goes_on && self.kind <= MessageKind::Error
    }
}
