//! The routes to log in. Each handler checks its caller.

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post};

use super::{Auth, api};

/// The routes of a peer.
pub(crate) fn routes(auth: &Arc<Auth>) -> Router {
    Router::new()
        .route("/api/login", get(api::status).post(api::exchange))
        .route("/api/logins", post(api::create))
        .route("/api/logins/revoked", post(api::revoke))
        .with_state(auth.clone())
}

/// The routes of the hosted service, which creates no tokens.
pub(crate) fn hosted_routes(auth: &Arc<Auth>) -> Router {
    Router::new().route("/api/login", get(api::hosted_status)).with_state(auth.clone())
}
