//! The responses of a host to queries about its history. Hosts send them to each other as JSON, and the API returns them in the same
//! form. `ui/api/openapi.json` describes them.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::fact::Protocol;
use topology::model::rfc3339;
use utoipa::ToSchema;

use super::End;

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

/// The kinds of a [`Change`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    /// A new container runs.
    ContainerCreated,
    /// A new container has taken the place of another one.
    ContainerReplaced,
    /// The same container has started again.
    ContainerRestarted,
    /// A container has stopped. If it has crashed, this change stays after its restart, replacement or removal.
    ContainerStopped,
    /// A container was removed.
    ContainerGone,
    /// The kernel has killed a process of a container for lack of memory, and the container has not ended at once.
    ContainerOomKill,
    /// The health check of a container has begun to fail.
    ContainerUnhealthy,
    /// The health check of an unhealthy container succeeds again.
    ContainerHealthy,
    /// The limits or the networks of a container have changed.
    ContainerUpdated,
    /// The reporting host has lost contact with another host, which is the subject.
    HostLost,
    /// The reporting host has contact with a lost host again.
    HostBack,
    /// The first container of an image has appeared.
    ImageNew,
    /// The last container of an image was removed.
    ImageGone,
    /// A program listens on a new port, or a port was published.
    PortOpened,
    /// A port is not open any more.
    PortClosed,
    /// A relation has had its first connection.
    RelationNew,
    /// A kind that this version does not know.
    #[serde(other)]
    Other,
}

impl ChangeKind {
    /// Whether the subject is another host than the one that reports the change.
    #[must_use]
    pub fn is_about_other_host(self) -> bool {
        matches!(self, Self::HostLost | Self::HostBack)
    }
}
