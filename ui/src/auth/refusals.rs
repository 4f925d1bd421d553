//! Writes refused requests to the audit log, whichever check has refused them.

use std::sync::Arc;

use api::ErrorCode;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;

use super::audit::AuditedAction;
use super::{Auth, Caller, Identity, credentials};

const REFUSALS: [StatusCode; 3] = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN, StatusCode::TOO_MANY_REQUESTS];

/// A layer for all routes.
pub(crate) async fn record_refusals(State(auth): State<Arc<Auth>>, request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let response = next.run(Request::from_parts(parts.clone(), body)).await;
    // An action reports the lack of the role `host` itself.
    let is_refusal =
        |error: &&api::Error| REFUSALS.contains(&response.status()) && error.code != ErrorCode::HostRoleRequired;
    if let Some(error) = response.extensions().get().filter(is_refusal).cloned() {
        // An expired or revoked token still names its owner.
        let verified = match credentials::token(&parts.headers) {
            Ok(Some(token)) => auth.identify(&token).await,
            _ => None,
        };
        let identity = verified.map_or_else(|| Identity::without_token(&parts), Identity::Token);
        // The query can contain the arguments of a command.
        let target = format!("{} {}", parts.method, parts.uri.path());
        AuditedAction::unlimited(&auth, &Caller::new(&auth, &parts, identity), "refuse", &target)
            .end(Err(&error.message));
    }
    auth.submit_audit_lines().await;
    response
}
