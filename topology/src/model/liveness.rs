//! Liveness of hosts. The nodes of a silent host stay on the map and are marked as stale until the host is forgotten.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::id::Timestamp;
use crate::model::rfc3339;

/// Whether a host still reports. `since` is the time of the last contact with the host, by this peer's clock, because
/// the host's clock can be wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostLiveness {
    /// We receive its liveness messages.
    #[default]
    Live,
    /// Some liveness messages are missing. The host or a link to it may have failed.
    Suspect {
        /// Time of the last contact.
        since: Timestamp,
    },
    /// The host was silent for so long that it is considered dead or disconnected.
    Gone {
        /// Time of the last contact.
        since: Timestamp,
    },
    /// Only in the map of a past moment: the recording has no facts of the host at that moment.
    Unknown,
}

/// Marks a node or an edge that no live host reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StaleSince {
    /// `suspect`, `gone` or `unknown`.
    pub state: &'static str,
    /// Time of the last contact with a host that reports the node or edge, by this peer's clock. `None` if the state is
    /// `unknown`.
    #[serde(default, with = "rfc3339::option", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
}

impl HostLiveness {
    /// Whether the host is live.
    #[must_use]
    pub fn is_live(self) -> bool {
        self == Self::Live
    }

    /// The mark for nodes and edges of a silent host. `None` if the host is live.
    #[must_use]
    pub fn stale(self) -> Option<StaleSince> {
        match self {
            Self::Live => None,
            Self::Suspect { since } => Some(StaleSince { state: "suspect", since: Some(since) }),
            Self::Gone { since } => Some(StaleSince { state: "gone", since: Some(since) }),
            Self::Unknown => Some(StaleSince { state: "unknown", since: None }),
        }
    }

    /// The time until which the host's facts are known to be true. This is `now` for a live host, and the time of the
    /// last contact for a silent one. The machine of a silent host may be off, so its uptime must not grow.
    #[must_use]
    pub fn until(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Live | Self::Unknown => now,
            Self::Suspect { since } | Self::Gone { since } => since,
        }
    }

    /// Sort key for the trust in a host's facts. Live hosts have the greatest key, then suspect ones, then gone ones.
    /// Of two hosts in the same state, the one with the later contact has the greater key.
    pub(crate) fn precedence(self) -> (u8, Timestamp) {
        match self {
            Self::Live => (2, Timestamp(u64::MAX)),
            Self::Suspect { since } => (1, since),
            Self::Gone { since } => (0, since),
            Self::Unknown => (0, Timestamp(0)),
        }
    }
}
