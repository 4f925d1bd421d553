//! Queries of the history of all hosts.

use serde::{Deserialize, Serialize};
use topology::changes::Change;
use topology::model::rfc3339;
use topology::problem::Difference;
use topology::{HostId, Timestamp};
use utoipa::ToSchema;

/// The merged changes of all hosts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueryResponse {
    /// The time of the response.
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    /// The five most telling differences between the period and the time before it, the best first. They cover the last day. Empty
    /// with the parameter `only`.
    #[serde(default)]
    pub differences: Vec<Difference>,
    /// The changes, the newest first.
    pub changes: Vec<Located<Change>>,
    /// Which hosts the rows cover.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// A row with its nodes on the map.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Located<R> {
    /// The row.
    #[serde(flatten)]
    pub row: R,
    /// Present if the query has the parameter `topology`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<RowNodes>,
}

/// The IDs of the nodes of a row.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RowNodes {
    /// The nodes that the row is about.
    pub subject: Vec<String>,
    /// The clients of its connections.
    pub client: Vec<String>,
    /// Their servers.
    pub server: Vec<String>,
}

/// How complete the responses of several hosts are.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    /// The number of rows that did not fit into the share of their host.
    pub omitted: u64,
    /// From this time on, all hosts that responded have a history.
    #[serde(with = "rfc3339::option")]
    pub known_since: Option<Timestamp>,
    /// The number of hosts that responded.
    pub hosts: usize,
    /// The hosts that did not respond.
    pub silent_hosts: Vec<HostNote>,
    /// The hosts whose responses are incomplete.
    pub problems: Vec<HostNote>,
}

/// A host, and what is wrong with its response.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HostNote {
    /// Its peer ID.
    pub id: HostId,
    /// Its name.
    pub name: String,
    /// A sentence for people.
    pub reason: String,
}

/// The event `host` of `/api/events`: a host has fallen silent, or responds again.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HostEvent {
    /// Its peer ID.
    pub id: HostId,
    /// Its name.
    pub name: String,
    /// `silent` or `responding`.
    pub state: String,
    /// Why it is silent.
    pub reason: Option<String>,
}

/// The event `gap` of `/api/events`: the client has missed events.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct GapEvent {
    /// The peer ID, if all events are from one host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<HostId>,
    /// The name of this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The number of events, if it is known.
    pub missed: Option<u64>,
}
