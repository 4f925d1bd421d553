//! Routes of earlier releases. They respond with the status 410 and name their replacement. The OpenAPI document leaves them out.

use api::ErrorCode;
use axum::routing::any;
use utoipa_axum::router::OpenApiRouter;

use crate::http::error::ApiError;

/// The path of each removed route, and the message for its clients.
const REMOVED: &[(&str, &str)] = &[
    ("/api/policy", "policies were removed; /api/map.mmd shows which workloads connect to each other"),
    ("/api/ports", "the list of ports was removed; the details of a node, /api/topology/{t}/{id}, have its open ports"),
    (
        "/api/unused",
        "the list of unused containers was removed; /api/topology/containers has their current connections",
    ),
];

pub(crate) fn routes() -> OpenApiRouter {
    let mut routes = OpenApiRouter::new();
    for &(path, message) in REMOVED {
        routes = routes.route(path, any(move || async move { ApiError::new(ErrorCode::Removed, &message) }));
    }
    routes
}
