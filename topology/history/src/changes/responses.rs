//! The responses of a host to queries about its history. Hosts send them to each other as JSON, and the API returns them in the same
//! form. `ui/api/openapi.json` describes them.

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::rfc3339;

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
