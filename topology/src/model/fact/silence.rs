//! The silences that come from labels. Those that people write are shared settings.

use serde::{Deserialize, Serialize};

use crate::model::id::Timestamp;
use crate::model::text::stable_hash;

/// The problems of a workload on this host cause no notifications, because of the [label](Self::LABEL) of its containers. The fact outlasts
/// these containers, because their removal can cause a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelSilence {
    /// The name of the workload.
    pub subject: String,
    /// When the host has first seen the label.
    pub from: Timestamp,
}

impl LabelSilence {
    /// A workload is silenced on a host if all its containers there have this label, with the value `true`.
    pub const LABEL: &str = "works.weave.scope.silence";

    /// Maximum number of such silences of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 128;

    /// Identifies it on its host.
    #[must_use]
    pub fn key(&self) -> u64 {
        stable_hash(&self.subject)
    }
}
