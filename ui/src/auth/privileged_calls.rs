//! The checks that need the keys and files of this host. A sandboxed process asks its privileged process for them, and all other servers
//! make them themselves.

use std::net::IpAddr;
use std::sync::Arc;

use access::{TokenForm, VerifiedToken};
use api::auth::NewToken;
use axum::body::to_bytes;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use axum::routing::post;
use axum::{Json, Router};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::audit::{AuditLine, AuditLog};
use super::{AccessError, Auth};
use crate::http::client::Client;
use crate::http::error::ApiError;
use crate::http::other_process::{CALL_BYTES_MAX, unavailable};
use crate::http::source::Source;
use crate::server::clock::token_time;
use crate::server::relay::relay_to_privileged;

const VERIFY: &str = "/privileged/verify";
const IDENTIFY: &str = "/privileged/identify";
const SPEND: &str = "/privileged/spend";
const AUDIT: &str = "/privileged/audit";

/// A token, and the circumstances of its use.
#[derive(Serialize, Deserialize)]
pub(super) struct ShownToken {
    pub(super) token: String,
    pub(super) client: IpAddr,
    /// Whether another host has the name of this one.
    pub(super) has_namesake: bool,
}

impl Auth {
    /// The claims in the token of a request.
    ///
    /// # Errors
    /// If this host does not accept the token. Forged tokens count as failures of the client.
    pub(crate) async fn verify(&self, token: &str, request: &Parts) -> Result<VerifiedToken, ApiError> {
        let client: Client = Source::of(&request.extensions).client(&self.server.proxies, &request.headers);
        let shown = ShownToken {
            token: token.to_owned(),
            client: client.address(),
            has_namesake: self.server.has_namesake(request),
        };
        let Some(privileged) = &self.privileged else { return Ok(self.verify_here(shown).await?) };
        let verified = privileged.call(VERIFY, &shown).await?;
        self.renewals.note(&verified, token_time());
        Ok(verified)
    }

    /// The owner of a token, even if it has expired or was revoked. The result lacks the key of a session.
    pub(super) async fn identify(&self, token: &str) -> Option<VerifiedToken> {
        match &self.privileged {
            Some(privileged) => privileged.call(IDENTIFY, &token).await.ok()?,
            None => {
                Some(VerifiedToken { form: TokenForm::Direct, ..self.verifier.verify(token, Timestamp::MIN).ok()? })
            }
        }
    }

    /// Accepts a nonce of this host once.
    pub(super) async fn spend(&self, nonce: &str) -> Result<(), ApiError> {
        match &self.privileged {
            Some(privileged) => privileged.call(SPEND, &nonce).await,
            None if self.nonces.spend(nonce) => Ok(()),
            None => Err(AccessError::Replayed.into()),
        }
    }

    /// In the sandboxed process: gives the privileged process the new lines for the audit log.
    pub(crate) async fn submit_audit_lines(&self) {
        let Some(privileged) = self.privileged.clone() else { return };
        let Some(lines) = self.audit.as_ref().map(AuditLog::take_waiting).filter(|lines| !lines.is_empty()) else {
            return;
        };
        // A client that leaves must not cancel this.
        let submitted = self.server.tasks.spawn(async move {
            for line in lines {
                if let Err(error) = privileged.call::<()>(AUDIT, &(&line, line.has_failed)).await {
                    warn!(%error, "a line is missing in the audit log");
                }
            }
        });
        drop(submitted.await);
    }
}

/// The routes of the privileged process for these calls.
pub(crate) fn routes(auth: &Arc<Auth>) -> Router {
    type PrivilegedProcess = State<Arc<Auth>>;
    let verify =
        async |auth: PrivilegedProcess, Json(shown)| auth.verify_here(shown).await.map(Json).map_err(ApiError::from);
    let identify = async |auth: PrivilegedProcess, token: Json<String>| Json(auth.identify(&token).await);
    let spend = async |auth: PrivilegedProcess, nonce: Json<String>| auth.spend(&nonce).await.map(Json);
    let audit = async |auth: PrivilegedProcess, Json((line, has_failed)): Json<(AuditLine, bool)>| {
        if let Some(log) = &auth.audit {
            log.record_for_sandboxed(line, has_failed);
        }
        Json(())
    };
    Router::new()
        .route(VERIFY, post(verify))
        .route(IDENTIFY, post(identify))
        .route(SPEND, post(spend))
        .route(AUDIT, post(audit))
        .layer(DefaultBodyLimit::max(CALL_BYTES_MAX))
        .with_state(auth.clone())
}

/// A layer for the routes of the privileged process. In a sandboxed process, it passes their requests on.
pub(crate) async fn leave_to_privileged(
    State(auth): State<Arc<Auth>>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let Some(privileged) = &auth.privileged else { return Ok(next.run(request).await) };
    let (request, body) = request.into_parts();
    let response = relay_to_privileged(&auth.server, privileged, Request::from_parts(request.clone(), body)).await?;
    if request.uri.path() != "/api/sign-in/code" {
        return Ok(response);
    }
    // The live maps of a session, and its terminals on other hosts, end unless the sandboxed process learns of its renewal.
    let (head, body) = response.into_parts();
    let body = to_bytes(body, CALL_BYTES_MAX).await.map_err(unavailable)?;
    if let Ok(NewToken { token }) = serde_json::from_slice(&body) {
        auth.verify(&token, &request).await?;
    }
    Ok(Response::from_parts(head, body.into()))
}
