//! A write, which sets or removes one shared setting, and its form as a request.

use std::time::Duration;

use access::Role;
use diagnosis::{Cause, Kind, Severity};
use serde::{Deserialize, Serialize};
use topology::describe::proxy_urls::is_plain_path;
use topology::model::rfc3339;
use topology::model::text::TEXT_BYTES_MAX;
use topology::search::{AlertRule, SearchError};
use topology::{HostId, Timestamp};

use crate::{CheckOptions, GivenCheck, InvalidCheck, SharedCheck, SiteChoice};

/// Longest maintenance, and longest silence with an end.
pub const DURATION_MAX: Duration = Duration::from_hours(30 * 24);

/// Maintenance begins at most this long after it was planned.
const PLANNED_MAX: Duration = Duration::from_hours(90 * 24);

/// Sets one setting, or removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// When the person has decided. Of two writes of one setting, the later one wins.
    pub at: Timestamp,
    /// The subject of a problem, the name of what is under maintenance, or what the decision says.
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
    /// The host with this peer ID does not belong to the mesh any more, unless it has responded since.
    RemoveHost,
    /// Adds a check, or replaces the one with the same URL. The subject is that URL.
    AddCheck(SharedCheck),
    /// Removes the check with this [URL in the table](SharedCheck::site_url).
    RemoveCheck,
    /// Decides about the found site with this [route](topology::model::fact::Site::route). `None` leaves that to its labels again.
    ChooseSite(Option<SiteChoice>),
    /// Adds an alert. The subject is its text.
    AddAlert(AlertRule),
    /// Removes the alert with this text.
    RemoveAlert,
}

/// The setting that a write concerns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Silence(String),
    Maintenance(String, Timestamp),
    Dismissal(String),
    RemovedHost(String),
    Check(String),
    Site(String),
    Alert(String),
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
    /// The URL or an option of a check is wrong.
    #[error(transparent)]
    Check(#[from] InvalidCheck),
    /// A check on loopback names no host.
    #[error("a URL on loopback means another server on each host, so its check must name the host that runs it")]
    NeedsHost,
    /// The path of a found site is wrong.
    #[error("the path must begin with /, and have neither a query nor special characters, such as /health")]
    SitePath,
    /// The rule of an alert is wrong.
    #[error("the alert has an error at character {}: {}", .0.position, .0.problem)]
    Alert(SearchError),
}

/// The parameters of the request. An unknown one could restrict the write, so it is an error.
#[derive(Default, Serialize, Deserialize)]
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
    name: Option<String>,
    status: Option<u16>,
    text: Option<String>,
    #[serde(rename = "maxTimeMs")]
    max_time_ms: Option<u64>,
    #[serde(rename = "checkedBy")]
    checked_by: Option<String>,
    path: Option<String>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum QueryKind {
    #[default]
    Silence,
    EndSilence,
    Maintenance,
    Dismiss,
    RemoveHost,
    AddCheck,
    RemoveCheck,
    SiteOff,
    SitePath,
    ResetSite,
    AddAlert,
    RemoveAlert,
}

impl Write {
    /// The end of the path of its request, after `/api/hosts/{host}/`.
    #[must_use]
    pub fn route(&self) -> String {
        let query = Query { subject: self.subject.clone(), at: self.at, ..Query::of(self.decision.clone()) };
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

    /// The role that it needs. Servers on loopback often trust each client, so a check of one can do as much as a user of the host.
    #[must_use]
    pub fn role(&self) -> Role {
        match &self.decision {
            Decision::AddCheck(shared) if shared.check.is_on_loopback() => Role::Host,
            _ => Role::Lifecycle,
        }
    }

    /// Whether it is about checks or alerts, which hosts carry out.
    #[must_use]
    pub fn is_about_monitoring(&self) -> bool {
        matches!(self.key(), Key::Check(_) | Key::Site(_) | Key::Alert(_))
    }

    pub(crate) fn key(&self) -> Key {
        let subject = self.subject.clone();
        match &self.decision {
            Decision::Silence { .. } | Decision::EndSilence => Key::Silence(subject),
            Decision::Maintenance { from, .. } => Key::Maintenance(subject, *from),
            Decision::Dismiss(_) => Key::Dismissal(subject),
            Decision::RemoveHost => Key::RemovedHost(subject),
            Decision::AddCheck(shared) => Key::Check(shared.site_url()),
            Decision::RemoveCheck => Key::Check(subject),
            Decision::ChooseSite(_) => Key::Site(subject),
            Decision::AddAlert(rule) => Key::Alert(rule.to_string()),
            Decision::RemoveAlert => Key::Alert(subject),
        }
    }

    /// Whether it lasts until somebody removes it.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self.decision, Decision::AddCheck(_) | Decision::ChooseSite(Some(_)) | Decision::AddAlert(_))
    }

    /// The last time that it names.
    pub(crate) fn last_time(&self) -> Timestamp {
        match self.decision {
            _ if self.is_permanent() => Timestamp(u64::MAX),
            Decision::Silence { until: Some(until), .. } => until.max(self.at),
            Decision::Maintenance { from, until, .. } => until.max(from).max(self.at),
            _ => self.at,
        }
    }
}

impl Query {
    /// It lacks the subject and the time.
    fn of(decision: Decision) -> Self {
        let with_kind = |kind| Self { kind, ..Self::default() };
        let with_cause =
            |kind, cause: Cause| Self { cause: Some(cause.kind), severity: Some(cause.severity), ..with_kind(kind) };
        match decision {
            Decision::Silence { cause, until } => Self { until, ..with_cause(QueryKind::Silence, cause) },
            Decision::EndSilence => with_kind(QueryKind::EndSilence),
            Decision::Maintenance { from, until, reason } => {
                Self { from: Some(from), until: Some(until), reason: Some(reason), ..with_kind(QueryKind::Maintenance) }
            }
            Decision::Dismiss(cause) => with_cause(QueryKind::Dismiss, cause),
            Decision::RemoveHost => with_kind(QueryKind::RemoveHost),
            Decision::AddCheck(SharedCheck { check, host }) => {
                let CheckOptions { name, status, text, max_time } = check.options().clone();
                let max_time_ms = max_time.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
                Self { name, status, text, max_time_ms, checked_by: host, ..with_kind(QueryKind::AddCheck) }
            }
            Decision::RemoveCheck => with_kind(QueryKind::RemoveCheck),
            Decision::ChooseSite(Some(SiteChoice::Off)) => with_kind(QueryKind::SiteOff),
            Decision::ChooseSite(Some(SiteChoice::Path(path))) => {
                Self { path: Some(path), ..with_kind(QueryKind::SitePath) }
            }
            Decision::ChooseSite(None) => with_kind(QueryKind::ResetSite),
            Decision::AddAlert(_) => with_kind(QueryKind::AddAlert),
            Decision::RemoveAlert => with_kind(QueryKind::RemoveAlert),
        }
    }

    fn check(&self) -> Result<SharedCheck, InvalidWrite> {
        let options = CheckOptions {
            name: self.name.clone(),
            status: self.status,
            text: self.text.clone(),
            max_time: self.max_time_ms.map(Duration::from_millis),
        };
        let check = GivenCheck::new(&self.subject, options)?;
        match &self.checked_by {
            None if check.is_on_loopback() => Err(InvalidWrite::NeedsHost),
            Some(host) if !(1..=TEXT_BYTES_MAX).contains(&host.len()) => Err(InvalidWrite::Length("name of the host")),
            host => Ok(SharedCheck { check, host: host.clone() }),
        }
    }

    fn decision(&self) -> Result<Decision, InvalidWrite> {
        let cause = || {
            let kind = self.cause.ok_or(InvalidWrite::Missing("cause"))?;
            Ok::<_, InvalidWrite>(Cause { kind, severity: self.severity.ok_or(InvalidWrite::Missing("severity"))? })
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
            QueryKind::AddCheck => Decision::AddCheck(self.check()?),
            QueryKind::RemoveCheck => Decision::RemoveCheck,
            QueryKind::SiteOff => Decision::ChooseSite(Some(SiteChoice::Off)),
            QueryKind::SitePath => {
                let path = self.path.clone().filter(|path| is_plain_path(path)).ok_or(InvalidWrite::SitePath)?;
                Decision::ChooseSite(Some(SiteChoice::Path(path)))
            }
            QueryKind::ResetSite => Decision::ChooseSite(None),
            QueryKind::AddAlert => Decision::AddAlert(self.subject.parse().map_err(InvalidWrite::Alert)?),
            QueryKind::RemoveAlert => Decision::RemoveAlert,
        })
    }
}
