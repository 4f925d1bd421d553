//! The route that writes a [shared setting](shared_settings).

mod monitoring;

use std::sync::Arc;

use access::{Role, SignedRequest, TokenClaims, TokenForm, VerifiedToken};
use api::ErrorCode;
use api::map::NewSetting;
use axum::Json;
use axum::extract::State;
use axum::http::request::Parts;
use diagnosis::{Problem, Silence, diagnose};
use shared_settings::{Decision, Entry, EntryError, Settings, SettingsError, Signature, SiteChoice, Write};
use topology::{Cluster, HostId};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::ProblemLog;
use crate::auth::audit::AuditedAction;
use crate::auth::{AccessError, Auth, Caller, Identity, credentials, guarded};
use crate::http::error::{ApiError, bad_parameter};
use crate::server::clock::now;

/// Why a setting is not written.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("this needs the operator key, because {0}: add `--key operator.key`, or log in with a link from that key")]
    NeedsOperator(&'static str),
    #[error(
        "this needs a mesh with a secret, because {0}: do it on that host, or secure the mesh with `sudo scope init`"
    )]
    NeedsSecret(&'static str),
    /// The reason why it would change nothing.
    #[error("{0}")]
    NoEffect(String),
    #[error("this peer observes no host; ask one that does")]
    NoHost,
    #[error("this host is not on the map")]
    UnknownHost,
    #[error("{0} responds, so it cannot be removed: run `sudo scope stop` or `sudo scope uninstall` on it")]
    HostResponds(String),
}

impl WriteError {
    /// The setting would have to hold on another host.
    fn elsewhere(auth: &Auth, reason: &'static str) -> Self {
        if auth.settings.changes().borrow().is_open() { Self::NeedsSecret(reason) } else { Self::NeedsOperator(reason) }
    }
}

impl From<WriteError> for ApiError {
    fn from(error: WriteError) -> Self {
        Self::new(ErrorCode::NotPossible, &error)
    }
}

pub(crate) fn routes(auth: &Arc<Auth>, problems: &Arc<ProblemLog>) -> OpenApiRouter {
    let state = (auth.clone(), problems.clone());
    guarded(OpenApiRouter::new().routes(routes!(write)).with_state(state), auth, Role::Lifecycle)
}

/// Adds or removes a check or an alert, silences or dismisses a problem, plans maintenance, or removes a lost host.
///
/// The setting holds for all hosts if the operator key has signed the request, or a login for all hosts. Otherwise it holds for this host.
/// In a mesh without an operator key, any host can remove another one. A check on loopback needs the role `host`.
#[utoipa::path(post, path = "/api/hosts/{host}/settings", responses((status = 200, body = NewSetting)), params(
    ("kind" = String, Query, description = "`add-check`, `remove-check`, `site-off`, `site-path`, `reset-site`, `add-alert`, `remove-alert`, `silence`, `end-silence`, `maintenance`, `dismiss` or `remove-host`."),
    ("subject" = String, Query, description = "The subject of a problem. For `maintenance`: a host, a project, a workload or a URL. For `remove-host`: a peer ID. For a check: its URL. For a found site: its `route`. For an alert: its rule."),
    ("at" = String, Query, description = "The present time, in RFC 3339. The request with the latest one decides."),
    ("cause" = Option<String>, Query, description = "For `silence` and `dismiss`: the `kind` of the problem."),
    ("severity" = Option<String>, Query, description = "For `silence` and `dismiss`: the `severity` of the problem."),
    ("from" = Option<String>, Query, description = "The beginning of `maintenance`. To end it, send the same `from` with an earlier `until`."),
    ("until" = Option<String>, Query, description = "The end, at most 30 days after the beginning. A `silence` without one lasts until its problem recovers."),
    ("reason" = Option<String>, Query, description = "The reason for `maintenance`."),
    ("name" = Option<String>, Query, description = "For `add-check`: the name under which people see it."),
    ("status" = Option<u16>, Query, description = "For `add-check`: the only status that is right."),
    ("text" = Option<String>, Query, description = "For `add-check`: a text that the body must contain."),
    ("maxTimeMs" = Option<u64>, Query, description = "For `add-check`: the longest response time, at most 10,000."),
    ("checkedBy" = Option<String>, Query, description = "For `add-check`: the name of the host that runs it. Without one, two hosts do."),
    ("path" = Option<String>, Query, description = "For `site-path`: the path to call."),
))]
async fn write(
    State((auth, problems)): State<(Arc<Auth>, Arc<ProblemLog>)>,
    caller: Caller,
    request: Parts,
) -> Result<Json<NewSetting>, ApiError> {
    let path = request.uri.path_and_query().map_or("/", |path| path.as_str());
    let (_, write) = Write::parse(path).map_err(|error| ApiError::new(ErrorCode::BadParameter, &error))?;
    if now().seconds_until(write.at) > Settings::CLOCK_SKEW_MAX.as_secs() {
        return Err(bad_parameter("at", &write.at.to_string(), "it is the present time; check the clocks"));
    }
    // The limit of this host is about its shells, and does not apply.
    caller.check_granted(&auth, write.role())?;
    let is_for_all_hosts = |entry: &Entry| auth.settings.changes().borrow().is_for_all_hosts(entry);
    let of_operator = proof(&auth, &caller, &request, path, write.role())?.map(|token| {
        let entry = Entry { request: path.to_owned(), signature: Signature::Operator(token) };
        is_for_all_hosts(&entry).map(|_| entry)
    });
    let entry = match of_operator {
        Some(Ok(entry)) => entry,
        // Root needs no token for this host, so it must learn why its key is wrong.
        Some(Err(EntryError::Token(error))) if caller.identity == Identity::Root => {
            return Err(AccessError::BadToken(error).into());
        }
        // The path can name this host in another way than by its peer ID.
        _ => {
            let own = HostId::new(&auth.server.about.id).map_err(|_| WriteError::NoHost)?;
            auth.settings.sign(write.request(&own), caller.person.clone().unwrap_or_default())
        }
    };
    let reach = is_for_all_hosts(&entry).map_err(|error| WriteError::Settings(error.into()));
    let cluster = auth.server.cluster.borrow().clone();
    let (name, target) = for_audit_log(&cluster, &write, matches!(reach, Ok(true)));
    let action = AuditedAction::new(&auth, &caller, name, &target)?;
    let checked = reach.and_then(|is_for_all_hosts| check_effect(&auth, &problems, &cluster, &write, is_for_all_hosts));
    let is_for_all_hosts = action.record(checked.and_then(|()| Ok(auth.settings.write(entry)?)))?;
    Ok(Json(NewSetting { is_for_all_hosts }))
}

/// A token for only this request, if the caller has sent one or has a key for it.
fn proof(auth: &Auth, caller: &Caller, request: &Parts, path: &str, role: Role) -> Result<Option<String>, ApiError> {
    Ok(match &caller.identity {
        _ if auth.verifier.is_behind_service() => None, // Such hosts do not see each other.
        Identity::Token(VerifiedToken { form: TokenForm::Session(key), claims, .. }) => {
            let signed = SignedRequest::new("setting", "POST", path);
            Some(key.sign(&TokenClaims::proof(claims.id, role, &auth.server.about.id, signed)))
        }
        _ => credentials::token(&request.headers)?,
    })
}

/// The name of the action, and its target.
fn for_audit_log(cluster: &Cluster, write: &Write, is_for_all_hosts: bool) -> (&'static str, String) {
    let subject = &write.subject;
    let hosts = if is_for_all_hosts { "all hosts" } else { "this host" };
    match &write.decision {
        Decision::Silence { until: None, .. } => ("silence", format!("{subject} on {hosts} until it recovers")),
        Decision::Silence { until: Some(until), .. } => ("silence", format!("{subject} on {hosts} until {until}")),
        Decision::EndSilence => ("silence", format!("{subject} on {hosts} until {}", write.at)),
        Decision::Maintenance { from, until, .. } => {
            ("silence", format!("{subject} on {hosts} from {from} until {until}"))
        }
        Decision::Dismiss(_) => ("dismiss", format!("{subject} on {hosts}")),
        Decision::AddCheck(shared) => {
            ("add check", format!("{} on {}", shared.site_url(), shared.host.as_deref().unwrap_or(hosts)))
        }
        Decision::RemoveCheck => ("remove check", format!("{subject} on {hosts}")),
        Decision::ChooseSite(choice) => {
            let choice = match choice {
                Some(SiteChoice::Path(path)) => path,
                Some(SiteChoice::Off) => "off",
                None => "its default",
            };
            ("change site", format!("{subject} on {hosts} to {choice}"))
        }
        Decision::AddAlert(_) => ("add alert", format!("{subject} on {hosts}")),
        Decision::RemoveAlert => ("remove alert", format!("{subject} on {hosts}")),
        Decision::RemoveHost => {
            let host = HostId::new(subject).ok().and_then(|peer| cluster.host(&peer));
            ("remove host", format!("{} ({subject})", host.map_or("", |host| host.graph.name())))
        }
    }
}

/// Fails if the setting would have no effect.
fn check_effect(
    auth: &Auth,
    log: &ProblemLog,
    cluster: &Cluster,
    write: &Write,
    is_for_all_hosts: bool,
) -> Result<(), WriteError> {
    if write.decision == Decision::RemoveHost {
        let host =
            HostId::new(&write.subject).ok().and_then(|peer| cluster.host(&peer)).ok_or(WriteError::UnknownHost)?;
        let last_contact = host.life.stale().and_then(|stale| stale.since);
        let last_contact = last_contact.ok_or_else(|| WriteError::HostResponds(host.graph.name().to_owned()))?;
        return if last_contact <= write.at { Ok(()) } else { Err(SettingsError::Outdated.into()) };
    }
    let own = auth.server.about.id.as_str();
    let only_on = match cluster.hosts().find(|(peer, _)| peer.as_str() == own) {
        _ if is_for_all_hosts => None,
        Some((_, host)) => Some(host),
        None => return Err(WriteError::NoHost),
    };
    if write.is_about_monitoring() {
        return monitoring::Change { auth, cluster, only_on, watched: auth.settings.watched() }.check_effect(write);
    }
    if is_for_all_hosts {
        return Ok(());
    }
    let is_end = match write.decision {
        Decision::Maintenance { from, until, .. } => until <= from.max(write.at),
        ref other => *other == Decision::EndSilence,
    };
    // Only the log has the outages that nobody can see any more.
    let problems = [diagnose(cluster), log.tracker().current()].concat();
    let is_elsewhere = |it: &Problem| it.subject == write.subject && it.hosts().all(|host| host.as_str() != own);
    let mut listed = auth.settings.silences(cluster).listed(cluster, &problems, now());
    listed.retain(|silence| silence.subject == write.subject);
    let is_of_other_host = |silence: &Silence| silence.host.as_ref().is_some_and(|host| host.as_str() != own);
    let elsewhere = |reason| WriteError::elsewhere(auth, reason);
    match is_end {
        true if listed.iter().any(|silence| silence.host.is_none()) => Err(elsewhere("the silence covers all hosts")),
        true if !listed.is_empty() && listed.iter().all(is_of_other_host) => {
            Err(elsewhere("another host has written the silence"))
        }
        false if problems.iter().any(is_elsewhere) => {
            Err(elsewhere("the problem is on another host, which `sudo scope host rm NAME` removes if it is lost"))
        }
        _ => Ok(()),
    }
}
