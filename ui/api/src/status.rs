//! The state of a peer and of the sources of all hosts.

use serde::{Deserialize, Serialize};
use topology::HostId;
use topology::StaleSince;
use topology::Timestamp;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::model::rfc3339;
use utoipa::ToSchema;

use crate::peers::LivenessCounts;

/// The peer that responds.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct About {
    /// Its peer ID.
    pub id: String,
    /// The version of `scope`.
    pub version: String,
    /// The name of its host.
    pub hostname: String,
    /// Always empty. Clients of Weave Scope need the field.
    pub plugins: Vec<String>,
    /// The optional features that the peer has.
    pub capabilities: Capabilities,
    /// The time by its clock.
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    /// The size of the mesh.
    pub peers: LivenessCounts,
    /// Whether the mesh has no secret.
    pub open_mesh: bool,
    /// The sites that may show the page in a frame.
    pub embed_origins: Vec<String>,
    /// The number of problems in `/api/peers`.
    pub mesh_problems: usize,
}

/// The optional features of a peer.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Capabilities {
    /// Past moments.
    pub historic_reports: bool,
    /// Queries of the history of all hosts.
    pub changes: bool,
}

/// The response of a peer that works.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// Always `ok`.
    pub status: String,
    /// The number of changes of the map since the peer started. Missing for an untrusted client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_version: Option<u64>,
    /// The number of hosts on the map. Missing for an untrusted client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts: Option<usize>,
}

/// A host and its sources.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", bound(deserialize = "'de: 'static"))]
pub struct Probe {
    /// Its peer ID.
    pub id: HostId,
    /// Its name.
    pub hostname: String,
    /// Its version of `scope`.
    pub version: String,
    /// The time of the last contact, if it is known.
    #[serde(with = "rfc3339::option")]
    pub last_seen: Option<Timestamp>,
    /// Present if the host is silent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<StaleSince>,
    /// Its sources of facts.
    pub sources: Vec<ProbeSource>,
}

/// A source of facts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProbeSource {
    /// For example `docker`.
    pub name: String,
    /// Whether it works.
    pub state: SourceState,
    /// Its current method, such as `events`. A source that is off can be `absent`, `disabled` or `starting`.
    #[schema(value_type = String)]
    pub mode: SourceMode,
    /// Why it does not work completely, and what to do about it.
    pub reason: String,
    /// Percent of one CPU. `null` while this peer does not fetch the metrics of the host.
    pub cpu_percent: Option<f64>,
    /// The number of events that it has missed. `null` if it does not count them.
    pub lost: Option<u64>,
}

impl ProbeSource {
    /// The fact that the host has published.
    #[must_use]
    pub fn status(&self) -> SourceStatus {
        SourceStatus { state: self.state, mode: self.mode.clone(), reason: self.reason.clone() }
    }
}

/// The result of a sample notification.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NotifyResult {
    /// The name of its URL in the status of the host, and its format: `notify-5d41402a, ntfy`.
    pub target: String,
    /// Why it has failed. `null` if the target has accepted it.
    pub error: Option<String>,
}
