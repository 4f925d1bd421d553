//! A silence: a user's decision to suppress the notifications of some problems. The crate `diagnosis` finds the problems that it applies
//! to.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Severity;
use crate::model::kind::Kind;
use crate::model::rfc3339;
use crate::{HostId, Timestamp};

/// A decision that some problems begin no notification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Silence {
    /// What it covers, and for how long.
    #[serde(default)]
    pub kind: SilenceKind,
    /// The subject of a problem. For maintenance: a host, a project, a workload, or the URL of a site.
    pub subject: String,
    /// The peer ID of the only host that it covers. `null` if it covers all hosts.
    pub host: Option<HostId>,
    /// The name of this host, or empty.
    pub host_name: String,
    /// Its beginning. That of planned maintenance is in the future.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// Its latest end. `null` if it lasts as long as its problem or its label.
    #[serde(with = "rfc3339::option")]
    pub until: Option<Timestamp>,
    /// The problem as the person has seen it. Absent for maintenance and for a label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Who has asked for it. Empty if this is unknown.
    pub person: String,
    /// Why. Can be empty.
    #[serde(default)]
    pub reason: String,
}

/// The kinds of a [`Silence`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SilenceKind {
    /// It covers one problem, until that recovers or gets another cause.
    Problem,
    /// It covers everything about its subject, for a period.
    #[default]
    Maintenance,
    /// It covers a workload whose containers have the label `works.weave.scope.silence`.
    Label,
    /// Like `problem`, but the problem ends.
    Dismissal,
}

/// Tells a problem from a later one with the same subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cause {
    /// See `kind` of a problem.
    #[schema(value_type = String)]
    pub kind: Kind,
    /// A warning that becomes critical is no longer covered.
    pub severity: Severity,
}
