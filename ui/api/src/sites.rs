//! The sites that the hosts check.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use topology::model::fact::SymptomEndpoint;
use topology::model::rfc3339;
use topology::{HostId, Timestamp};
use utoipa::ToSchema;

use crate::alerts::Origin;

/// The response of `/api/sites`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Sites {
    /// The worst one is first.
    pub sites: Vec<SiteRow>,
}

/// One URL, with the results of all hosts that check it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SiteRow {
    /// The checked URL, such as `https://shop.example.org` or `tcp://db1:5432`.
    pub url: String,
    /// The name that a person has given to its check.
    pub name: Option<String>,
    /// Whether it works.
    pub state: Availability,
    /// Why it is not up, or empty.
    pub reason: String,
    /// The HTTP status of the last check.
    pub status: Option<u16>,
    /// The duration of the last check, if it got a response. Of several hosts, the fastest one counts.
    pub response_micros: Option<u64>,
    /// The part of the last 24 hours in which it was up, from 0 to 1. Time without checks does not count.
    pub uptime_day: Option<f64>,
    /// The same for 30 days.
    pub uptime_month: Option<f64>,
    /// 30 periods of 24 hours. The last one ends now.
    pub days: Vec<SiteDay>,
    /// When its certificate expires.
    #[serde(with = "rfc3339::option")]
    pub certificate_end: Option<Timestamp>,
    /// The workload that serves it, if this is known.
    pub workload: Option<SymptomEndpoint>,
    /// The names of the hosts that check it, or that have found it.
    pub hosts: Vec<String>,
    /// Where its check is set. Empty for a site that scope has only found.
    pub origins: Vec<Origin>,
    /// The options of its check, if that is a shared setting.
    pub options: Option<SiteOptions>,
    /// Set if a host has found it.
    pub found: Option<FoundSite>,
}

/// What a shared check expects, and who runs it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SiteOptions {
    /// The only status that is right.
    pub status: Option<u16>,
    /// A text that the body must contain.
    pub text: Option<String>,
    /// The longest response time, in milliseconds.
    pub max_time_ms: Option<u64>,
    /// The name of the host that runs it. `null` if the hosts choose two.
    pub checked_by: Option<String>,
}

/// What people need to turn a found site off, or to give it a path.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FoundSite {
    /// The subject of its settings: the host name and the path at which it was found.
    pub route: String,
    /// The peer IDs of the hosts that have found it.
    pub hosts: Vec<HostId>,
    /// Whether a person has turned it off.
    pub is_off: bool,
    /// The path that a person has given to it.
    pub path: Option<String>,
}

/// The state of a site. The worst is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Availability {
    /// Its checks keep failing.
    Down,
    /// It is down for some hosts, and up for others.
    Partial,
    /// No host has a verdict.
    Unknown,
    /// It responds as usual.
    Up,
    /// scope has found it, but does not call it. The reason says why, and how to turn its check on.
    #[serde(rename = "not checked")]
    NotChecked,
    /// Somebody has stopped its workload.
    Paused,
}

/// Writes its name in the API.
impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// 24 hours of a site. In the remaining seconds, no host has checked it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SiteDay {
    /// The time in which it was up for at least one host.
    pub up_seconds: u64,
    /// The time in which it was down for all hosts that checked it.
    pub down_seconds: u64,
}

/// The results that stay on one host, by the [keys](topology::model::fact::Site::key) of its sites.
pub type CheckResults = BTreeMap<u64, CheckHistory>;

/// The checks of one site from one host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckHistory {
    /// See [`SiteRow::status`].
    pub status: Option<u16>,
    /// See [`SiteRow::response_micros`].
    pub response_micros: Option<u64>,
    /// The oldest is first.
    pub periods: Vec<CheckedPeriod>,
}

impl CheckHistory {
    /// The number of days that a host keeps.
    pub const DAYS: u64 = 30;
}

/// A time without a gap in the checks or a change of their verdict, by the clock of their host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedPeriod {
    /// Its beginning.
    pub from: Timestamp,
    /// Its end.
    pub until: Timestamp,
    /// Whether the site was up or down.
    pub is_up: bool,
}
