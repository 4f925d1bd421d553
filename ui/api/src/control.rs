//! Actions on containers, processes and hosts.

use std::collections::BTreeMap;

use access::Role;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The role of the caller on a host.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HostRole {
    /// The role of the caller there.
    pub role: Option<Role>,
    /// The highest role that the host allows (`--controls`).
    pub limit: Role,
}

/// The number for one signed request.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Nonce {
    /// Valid for 60 s.
    pub nonce: String,
}

/// An action that is possible in the current state.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Action {
    /// The last part of its route.
    pub id: &'static str,
    /// Its name for people.
    pub label: &'static str,
    /// Whether the caller may do it.
    pub is_allowed: bool,
    /// Why the caller may not do it. Empty if they may.
    pub reason: String,
    /// Whether people have to confirm it.
    pub needs_confirmation: bool,
    /// For a process: its start time in clock ticks since boot. A signal needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<u64>,
}

/// The environment variables of a container.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Environment {
    /// The values by name, with `***` in place of secrets.
    pub variables: BTreeMap<String, String>,
}

/// The response to a change that continues after 15 s.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StillWorking {
    /// A sentence for people.
    pub message: String,
    /// With the parameter `wait`: the result of the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succeeded: Option<bool>,
}

/// Media type of logs that keep standard output and standard error apart. Each piece has a header of eight bytes: the channel, three
/// zeros, and the length. <https://docs.docker.com/reference/api/engine/version/v1.47/#tag/Container/operation/ContainerAttach>
pub const MULTIPLEXED: &str = "application/vnd.docker.multiplexed-stream";

/// With the parameter `outline`, pieces of this channel say how far a search is: the time of the last line, a space, and the bytes so far.
pub const PROGRESS_CHANNEL: u8 = 4;
