//! Silences: requests that the problems of a subject cause no notifications. The crate `diagnosis` applies them.

use serde::{Deserialize, Serialize};

use crate::model::id::Timestamp;
use crate::model::text::stable_hash;

/// Without a proof, a silence covers only the host that states it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The subject of problems. The name of a host also stands for everything on it.
    pub subject: String,
    /// Its beginning. It replaces a silence with the same key and an earlier beginning.
    pub from: Timestamp,
    /// Its end. `None` if a container has [`Self::LABEL`].
    pub until: Option<Timestamp>,
    /// Who has asked for it. Empty if this is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub person: String,
    /// Lets it cover all hosts. A reader must verify it, and must take the other fields from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<SilenceProof>,
}

/// The request with which the operator has asked one host for a silence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilenceProof {
    /// Its path and query.
    pub request: String,
    /// A token that is valid only for this request, so it is no secret.
    pub token: String,
}

impl Silence {
    /// A workload is silenced on a host if all its containers there have this label, with the value `true`.
    pub const LABEL: &str = "works.weave.scope.silence";

    /// Maximum number of silences of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 256;

    /// Identifies it on its host. A subject can have one silence from a label, one for the host, and one for all hosts.
    #[must_use]
    pub fn key(&self) -> u64 {
        stable_hash(&format!("{} {} {}", self.until.is_some(), self.proof.is_some(), self.subject))
    }

    /// Whether it lasts at a time. The clock that gave its beginning can be ahead, so only its end counts.
    #[must_use]
    pub fn lasts_at(&self, now: Timestamp) -> bool {
        self.until.is_none_or(|until| until > now.max(self.from))
    }
}
