//! One decision of a person, and the request that asks for it.

use std::time::Duration;

use diagnosis::{Cause, Kind, Severity};
use serde::{Deserialize, Serialize};
use topology::model::rfc3339;
use topology::model::text::TEXT_BYTES_MAX;
use topology::{HostId, Timestamp};

/// Longest maintenance, and longest silence with an end.
pub const DURATION_MAX: Duration = Duration::from_hours(30 * 24);

/// Maintenance begins at most this long after it was planned.
const PLANNED_MAX: Duration = Duration::from_hours(90 * 24);

/// Sets one setting, or removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// When the person has decided. Of two writes of one setting, the later one wins.
    pub at: Timestamp,
    /// The subject of a problem, the name of what is under maintenance, or the peer ID of a removed host.
    pub subject: String,
    /// What was decided.
    pub decision: Decision,
}

/// The kinds of a [`Write`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The present problem of the subject causes no notification.
    Silence {
        /// The problem as the person has seen it.
        cause: Cause,
        /// Its latest end. `None`: until the problem recovers.
        until: Option<Timestamp>,
    },
    /// Removes the silence of a problem.
    EndSilence,
    /// No problem of the subject causes a notification in this period. To end or cancel it, write it again with an earlier end.
    Maintenance {
        /// Its beginning. A subject can have several periods.
        from: Timestamp,
        /// Its end.
        until: Timestamp,
        /// Why. Can be empty.
        reason: String,
    },
    /// The present problem of the subject ends.
    Dismiss(Cause),
    /// The host does not belong to the mesh any more, unless it has responded since.
    RemoveHost,
}

/// The setting that a write concerns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Silence(String),
    Maintenance(String, Timestamp),
    Dismissal(String),
    RemovedHost(String),
}

/// Why a request is no [`Write`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidWrite {
    /// It is another route.
    #[error("the path is not /api/hosts/HOST/settings")]
    Path,
    /// A parameter is unknown or malformed.
    #[error("invalid parameters: {0}")]
    Query(String),
    /// Its kind needs this parameter.
    #[error("the parameter {0} is missing")]
    Missing(&'static str),
    /// This text is empty or too long.
    #[error("the {0} must have 1 to {TEXT_BYTES_MAX} bytes")]
    Length(&'static str),
    /// It would last too long.
    #[error("a silence with an end lasts at most 30 days")]
    TooLong,
    /// It would begin too late.
    #[error("maintenance can be planned at most 90 days ahead")]
    TooLate,
}

/// The parameters of the request. An unknown one could restrict the write, so it is an error.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Query {
    kind: QueryKind,
    subject: String,
    #[serde(with = "rfc3339")]
    at: Timestamp,
    cause: Option<Kind>,
    severity: Option<Severity>,
    #[serde(default, with = "rfc3339::option")]
    from: Option<Timestamp>,
    #[serde(default, with = "rfc3339::option")]
    until: Option<Timestamp>,
    reason: Option<String>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum QueryKind {
    Silence,
    EndSilence,
    Maintenance,
    Dismiss,
    RemoveHost,
}

impl Write {
    /// The end of the path of its request, after `/api/hosts/{host}/`.
    #[must_use]
    pub fn route(&self) -> String {
        let (kind, cause, from, until, reason) = match self.decision.clone() {
            Decision::Silence { cause, until } => (QueryKind::Silence, Some(cause), None, until, None),
            Decision::EndSilence => (QueryKind::EndSilence, None, None, None, None),
            Decision::Maintenance { from, until, reason } => {
                (QueryKind::Maintenance, None, Some(from), Some(until), Some(reason))
            }
            Decision::Dismiss(cause) => (QueryKind::Dismiss, Some(cause), None, None, None),
            Decision::RemoveHost => (QueryKind::RemoveHost, None, None, None, None),
        };
        let (cause, severity) = cause.map(|cause| (cause.kind, cause.severity)).unzip();
        let query = Query { kind, subject: self.subject.clone(), at: self.at, cause, severity, from, until, reason };
        format!("settings?{}", serde_urlencoded::to_string(query).expect("plain data"))
    }

    /// The path and the query of its request to a host.
    #[must_use]
    pub fn request(&self, host: &HostId) -> String {
        format!("/api/hosts/{host}/{}", self.route())
    }

    /// Reverses [`Self::request`].
    ///
    /// # Errors
    /// [`InvalidWrite`]
    pub fn parse(request: &str) -> Result<(HostId, Self), InvalidWrite> {
        let (path, query) = request.split_once('?').unwrap_or((request, ""));
        let host = path.strip_prefix("/api/hosts/").and_then(|rest| rest.strip_suffix("/settings"));
        let host = host.and_then(|host| HostId::new(host).ok()).ok_or(InvalidWrite::Path)?;
        let query: Query = serde_urlencoded::from_str(query).map_err(|error| InvalidWrite::Query(error.to_string()))?;
        if !(1..=TEXT_BYTES_MAX).contains(&query.subject.len()) {
            return Err(InvalidWrite::Length("subject"));
        }
        let decision = query.decision()?;
        Ok((host, Self { at: query.at, subject: query.subject, decision }))
    }

    pub(crate) fn key(&self) -> Key {
        let subject = self.subject.clone();
        match self.decision {
            Decision::Silence { .. } | Decision::EndSilence => Key::Silence(subject),
            Decision::Maintenance { from, .. } => Key::Maintenance(subject, from),
            Decision::Dismiss(_) => Key::Dismissal(subject),
            Decision::RemoveHost => Key::RemovedHost(subject),
        }
    }

    /// The last time that it names.
    pub(crate) fn last_time(&self) -> Timestamp {
        match self.decision {
            Decision::Silence { until: Some(until), .. } => until.max(self.at),
            Decision::Maintenance { from, until, .. } => until.max(from).max(self.at),
            _ => self.at,
        }
    }
}

impl Query {
    fn decision(&self) -> Result<Decision, InvalidWrite> {
        let cause = || {
            let kind = self.cause.ok_or(InvalidWrite::Missing("cause"))?;
            Ok(Cause { kind, severity: self.severity.ok_or(InvalidWrite::Missing("severity"))? })
        };
        let start = self.from.unwrap_or(self.at);
        if self.until.is_some_and(|until| start.seconds_until(until) > DURATION_MAX.as_secs()) {
            return Err(InvalidWrite::TooLong);
        }
        if self.at.seconds_until(start) > PLANNED_MAX.as_secs() {
            return Err(InvalidWrite::TooLate);
        }
        let reason = self.reason.clone().unwrap_or_default();
        if reason.len() > TEXT_BYTES_MAX {
            return Err(InvalidWrite::Length("reason"));
        }
        Ok(match self.kind {
            QueryKind::Silence => Decision::Silence { cause: cause()?, until: self.until },
            QueryKind::EndSilence => Decision::EndSilence,
            QueryKind::Maintenance => {
                Decision::Maintenance { from: start, until: self.until.ok_or(InvalidWrite::Missing("until"))?, reason }
            }
            QueryKind::Dismiss => Decision::Dismiss(cause()?),
            QueryKind::RemoveHost => Decision::RemoveHost,
        })
    }
}
