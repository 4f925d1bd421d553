//! The route that sets and ends a [silence](crate::map::silences).

use std::sync::Arc;

use access::{Role, SignedRequest, TokenClaims, TokenForm, VerifiedToken};
use api::map::NewSilence;
use axum::Json;
use axum::extract::State;
use axum::http::request::Parts;
use diagnosis::{Problem, diagnose};
use topology::model::fact::{Silence, SilenceProof};

use super::HostApi;
use crate::auth::audit::AuditedAction;
use crate::auth::{Auth, Caller, Identity, credentials};
use crate::http::error::ApiError;
use crate::map::silences::{SilenceError, requested, verify};
use crate::server::clock::now;

/// Silences the problems of a subject, or ends its silence.
///
/// The silence covers all hosts if the operator key has signed the request, or a login for all hosts. Otherwise it covers this host.
#[utoipa::path(post, path = "/api/hosts/{host}/silences", responses((status = 200, body = NewSilence)), params(
    ("subject" = String, Query, description = "The subject of a problem. The name of a host also stands for everything on it."),
    ("from" = String, Query, description = "The present time, in RFC 3339. The request with the latest one decides."),
    ("until" = String, Query, description = "The end, at most 30 days later. If it equals `from`, the request ends the silence."),
))]
pub(super) async fn set(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    request: Parts,
) -> Result<Json<NewSilence>, ApiError> {
    let auth = &api.auth;
    let for_host = requested(&request.uri, caller.person.clone())?;
    let silence = match proof(auth, &caller, &request)?.map(|proof| verify(auth, proof)) {
        Some(Ok(for_all)) => for_all,
        // Root needs no token for this host, so it must learn why its key is wrong.
        Some(Err(error)) if caller.identity == Identity::Root => return Err(error.into()),
        _ => for_host,
    };
    let is_for_all_hosts = silence.proof.is_some();
    let hosts = if is_for_all_hosts { "all hosts" } else { "this host" };
    let until = silence.until.unwrap_or(silence.from);
    let action =
        AuditedAction::new(auth, &caller, "silence", &format!("{} on {hosts} until {until}", silence.subject))?;
    action.record(check_reach(auth, &silence).and_then(|()| auth.silences.set(silence, now())))?;
    Ok(Json(NewSilence { is_for_all_hosts }))
}

/// A token for only this request, if the caller has sent one or has a key for it.
fn proof(auth: &Auth, caller: &Caller, request: &Parts) -> Result<Option<SilenceProof>, ApiError> {
    let path = request.uri.path_and_query().map_or("/", |path| path.as_str());
    let token = match &caller.identity {
        _ if auth.verifier.is_behind_service() => None, // Such hosts do not see each other.
        Identity::Token(VerifiedToken { form: TokenForm::Session(key), claims, .. }) => {
            let signed = SignedRequest::new("silence", "POST", path);
            Some(key.sign(&TokenClaims::proof(claims.id, Role::Lifecycle, &auth.server.about.id, signed)))
        }
        _ => credentials::token(&request.headers)?,
    };
    Ok(token.map(|token| SilenceProof { request: path.to_owned(), token }))
}

/// Fails if the silence would have no effect.
fn check_reach(auth: &Auth, silence: &Silence) -> Result<(), SilenceError> {
    let cluster = auth.server.cluster.borrow().clone();
    let own = auth.server.about.id.as_str();
    if !cluster.hosts().any(|(peer, _)| peer.as_str() == own) {
        return Err(SilenceError::NoHost);
    }
    let is_elsewhere =
        |problem: &Problem| problem.subject == silence.subject && problem.hosts().all(|host| host.as_str() != own);
    if silence.proof.is_none() && silence.lasts_at(now()) && diagnose(&cluster).iter().any(is_elsewhere) {
        return Err(SilenceError::NeedsOperator("the problem is on another host"));
    }
    Ok(())
}
