//! The routes with which `scope login list` and `scope login revoke` reach each host.

use std::sync::Arc;

use access::Role;
use api::auth::{KnownToken, REVOKE_ROUTE};
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::Uri;
use axum::http::request::Parts;
use axum::response::Response;
use topology::HostId;

use super::HostApi;
use super::error::HostApiError;
use super::forward::{Credential, forward};
use crate::auth::revoked::read_statement;
use crate::auth::{AccessError, Caller, Identity, credentials};
use crate::http::error::{ApiError, quoted};
use crate::http::params::path_parameters;

/// The tokens that a host has issued or seen. Needs the role `host`, whatever the limit of the host is.
#[utoipa::path(get, path = "/api/hosts/{host}/logins", responses((status = 200, body = Vec<KnownToken>)))]
pub(super) async fn list(State(api): State<Arc<HostApi>>, caller: Caller) -> Result<Json<Vec<KnownToken>>, ApiError> {
    caller.check_granted(&api.auth, Role::Host)?;
    Ok(Json(api.auth.known.list(&api.auth.revoked)))
}

/// Sends the operator's statement of a revocation to another host. Only over the socket in the state directory.
#[utoipa::path(post, path = "/api/logins/revoked/{host}", responses((status = 204)))]
pub(super) async fn pass_revocation(
    State(api): State<Arc<HostApi>>,
    path: Result<Path<String>, PathRejection>,
    mut request: Parts,
) -> Result<Response, ApiError> {
    let caller = Caller::of(&api.auth, &request).await?;
    if caller.identity != Identity::Root {
        return Err(AccessError::OnlyLocal.into());
    }
    let host = path_parameters(path)?;
    let host = HostId::new(&host).map_err(|_| HostApiError::NoHost(quoted(&host)))?;
    let statement = credentials::token(&request.headers)?.unwrap_or_default();
    read_statement(&statement, &api.auth.verifier).map_err(AccessError::BadToken)?;
    request.uri = Uri::from_static(REVOKE_ROUTE);
    forward(&api, &host, &caller, Credential::Proof(statement), Request::from_parts(request, Body::empty())).await
}
