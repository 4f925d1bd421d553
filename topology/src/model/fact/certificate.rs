//! The certificates of TLS listeners.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::id::Timestamp;

/// A warning begins in the last part of the lifetime, but not earlier than this before the end. ACME clients renew in the last third.
const WARNING_PART: u64 = 8;
const WARNING_MAX: Duration = Duration::from_hours(21 * 24);

/// A certificate that a listener presents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Certificate {
    /// The end of its validity.
    pub not_after: Timestamp,
    /// The beginning of its validity.
    pub not_before: Timestamp,
    /// Its first DNS name, or else its common name.
    pub name: String,
    /// The port of the listener.
    pub port: u16,
    /// Some of its further DNS names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_names: Vec<String>,
}

impl Certificate {
    /// Maximum number of certificates of a workload. Those that end first are kept.
    pub const PER_WORKLOAD_MAX: usize = 32;

    /// From this time on, somebody should have renewed it.
    #[must_use]
    pub fn overdue_at(&self) -> Timestamp {
        let lifetime_ms = self.not_after.0.saturating_sub(self.not_before.0);
        Timestamp(self.not_after.0 - (lifetime_ms / WARNING_PART).min(WARNING_MAX.as_millis() as u64))
    }
}
