//! The responses of a host to queries about its history. Hosts send them to each other as JSON, and the API returns them in the same
//! form. `ui/api/openapi.json` describes them.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::fact::Protocol;
use topology::model::rfc3339;
use utoipa::ToSchema;

use super::{ChangeKind, End};

/// The response of one host. Its times are by the clock of this host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HostResponse<Row> {
    /// The table knows nothing before this time.
    #[serde(with = "rfc3339")]
    pub known_since: Timestamp,
    /// The most important row comes first.
    pub rows: Vec<Row>,
    /// Number of further rows that did not fit into the response.
    #[serde(default)]
    pub omitted: u64,
    /// Why the table is incomplete, as text for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Identifies a relation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RelationKey {
    /// The end that opens the connections.
    pub client: End,
    /// The end that accepts them.
    pub server: End,
    /// Protocol of the connections.
    pub protocol: Protocol,
    /// Port of the server. For a published port, this is the port inside the container.
    pub port: u16,
}

/// A relation, and how much it was used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SeenRelation {
    /// Its ends and its port.
    #[serde(flatten)]
    pub key: RelationKey,
    /// Whether the server's host has reported it. Otherwise the client's host has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_server: bool,
    /// The programs at the reporting host's end, for example `curl`. At most a few.
    pub programs: Vec<String>,
    /// The newest addresses of the other end. At most a few.
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<IpAddr>,
    /// The port of the server's host that the client has connected to, if the server's port is published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published_port: Option<u16>,
    /// When the first connection was seen.
    #[serde(with = "rfc3339")]
    pub first_seen: Timestamp,
    /// When a connection was last open.
    #[serde(with = "rfc3339")]
    pub last_seen: Timestamp,
    /// Number of connections since `first_seen`.
    pub connections: u64,
    /// Bytes from the client to the server since `first_seen`.
    pub bytes_sent: u64,
    /// Bytes from the server to the client since `first_seen`.
    pub bytes_received: u64,
    /// Number of hours with a connection, in the period of the query. The table knows the last 30 days.
    pub hours_seen: u32,
}

/// Something that has changed on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// When it happened.
    #[serde(with = "rfc3339")]
    pub at: Timestamp,
    /// The kind of change.
    pub kind: ChangeKind,
    /// The container, image, program or host that has changed. For a relation, its end on the reporting host.
    pub subject: End,
    /// A short text for people, for example `image nginx:1.26 → nginx:1.27`. Can be empty.
    #[serde(default)]
    pub detail: String,
    /// The relation, if the change is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relation: Option<SeenRelation>,
}
