//! The alert rules, and the hosts that send notifications.

use serde::{Deserialize, Serialize};
use topology::model::rfc3339;
use topology::{HostId, Timestamp};
use utoipa::ToSchema;

/// The response of `/api/alerts`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Alerts {
    /// Ordered by their texts.
    pub rules: Vec<AlertRow>,
    /// Each target of each host.
    pub notifiers: Vec<NotifierRow>,
    /// Says if nobody would be told about a problem, or if only one host could tell.
    pub advice: Option<String>,
}

/// One rule, with what matches it now.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertRow {
    /// Its text, such as `disk > 85% for 10m`.
    pub rule: String,
    /// Where it is set. There is at least one.
    pub origins: Vec<Origin>,
    /// The first 20 matches. Those that fire are first.
    pub matches: Vec<MatchRow>,
    /// The number of all matches.
    pub match_count: usize,
    /// Sentences about the hosts on which it cannot fire, and about matches that this list can lack.
    pub notes: Vec<String>,
    /// Whether each live host that it covers has confirmed it. Otherwise a note names the others.
    pub has_reached_all: bool,
}

/// A host or a workload that matches a rule.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MatchRow {
    /// Its name.
    pub subject: String,
    /// For example `Disk / on app1 is 91% full`.
    pub text: String,
    /// Whether it has matched for the duration of the rule, and so is a problem.
    pub is_firing: bool,
}

/// Where a check or an alert is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// Whether it is a flag of its host. Then only that host's settings can change it.
    pub is_flag: bool,
    /// The peer ID of the only host for which it holds. `null` for all hosts.
    pub host: Option<HostId>,
    /// The name of this host, or empty.
    pub host_name: String,
}

/// Writes `all hosts`, `web1` or `a flag of web1`.
impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.host, self.is_flag) {
            (None, _) => f.write_str("all hosts"),
            (Some(_), false) => f.write_str(&self.host_name),
            (Some(_), true) => write!(f, "a flag of {}", self.host_name),
        }
    }
}

/// One target of `--notify` on one host. Its URL is a secret of that host.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NotifierRow {
    /// The peer ID of the host.
    pub host: HostId,
    /// Its name.
    pub host_name: String,
    /// Whether the host responds.
    pub is_live: bool,
    /// The name of the target in the status of the host, such as `notify-5d41402a`. The same URL has the same name on all hosts.
    pub target: String,
    /// Its format, such as `ntfy` or `e-mail`.
    pub kind: String,
    /// Whether a message is due that the target has not accepted.
    pub is_failing: bool,
    /// The time of the last message. `null` if the peer has sent none since its start.
    #[serde(with = "rfc3339::option")]
    pub last_at: Option<Timestamp>,
    /// Why the target has not accepted that message.
    pub last_error: Option<String>,
}
