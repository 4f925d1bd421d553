//! The routes to log in. Each handler checks its caller.

use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use axum::routing::get;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::privileged_calls::leave_to_privileged;
use super::{Auth, handlers};
use crate::auth::single_sign_on;

/// The routes of a peer.
pub(crate) fn routes(auth: &Arc<Auth>) -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(handlers::status, handlers::exchange))
        .routes(routes!(handlers::share))
        .routes(routes!(handlers::create))
        .routes(routes!(handlers::revoke))
        .with_state(auth.clone())
        .merge(sign_in_routes(auth))
        .route_layer(from_fn_with_state(auth.clone(), leave_to_privileged))
}

/// The routes of the hosted service, which creates no tokens.
pub(crate) fn hosted_routes(auth: &Arc<Auth>) -> OpenApiRouter {
    OpenApiRouter::new().route("/api/login", get(handlers::hosted_status)).with_state(auth.clone())
}

/// The routes with which people sign in, on a peer or at a tenant of the hosted service.
pub(crate) fn sign_in_routes(auth: &Arc<Auth>) -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(single_sign_on::begin))
        .routes(routes!(single_sign_on::begin_renewal))
        .routes(routes!(single_sign_on::finish))
        .with_state(auth.clone())
}
