//! A change as the history stores it and the API returns it.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ChangeKind, End, EndKind};
use crate::Timestamp;
use crate::model::fact::Protocol;
use crate::model::rfc3339;

/// Something that has changed on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// When it happened.
    #[serde(with = "rfc3339")]
    pub at: Timestamp,
    /// The kind of change.
    pub kind: ChangeKind,
    /// The container, image, program or host that has changed. For a connection, its end on the reporting host.
    pub subject: End,
    /// A short text for people, for example `image nginx:1.26 → nginx:1.27`. Can be empty.
    #[serde(default)]
    pub detail: String,
    /// Present if the kind is `connection-new`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection: Option<NewConnection>,
}

impl Change {
    /// Whether a client has connected to a new server outside the cluster.
    #[must_use]
    pub fn is_new_destination(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.server.kind == EndKind::Outside)
    }
}

/// A client has connected to a port of a server for the first time.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewConnection {
    /// The end that has opened the connection.
    pub client: End,
    /// The end that has accepted it.
    pub server: End,
    /// The protocol of the connection.
    pub protocol: Protocol,
    /// The port of the server. For a published port, this is the port inside the container.
    pub port: u16,
    /// The program on the reporting host, for example `curl`. Empty if it is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub program: String,
    /// The address of the other end. `None` for a Unix socket, and if that end stands for many addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
}

impl NewConnection {
    /// Whether the host of the server has reported it. It does so only for clients outside the cluster.
    #[must_use]
    pub fn is_incoming(&self) -> bool {
        self.client.kind == EndKind::Outside
    }
}
