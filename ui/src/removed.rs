//! Routes of earlier releases. They respond with the status 410 and name their replacement. The OpenAPI document leaves them out.

use api::ErrorCode;
use axum::routing::any;
use utoipa_axum::router::OpenApiRouter;

use crate::http::error::ApiError;

/// The path of each removed route, and the message for its clients.
const REMOVED: &[(&str, &str)] = &[
    (
        "/api/map.svg",
        "SVG diagrams were removed; use /api/map.mmd for Mermaid, or save an SVG from the menu Share of the page",
    ),
    ("/api/map.d2", "D2 diagrams were removed; use /api/map.mmd for Mermaid"),
];

pub(crate) fn routes() -> OpenApiRouter {
    let mut routes = OpenApiRouter::new();
    for &(path, message) in REMOVED {
        routes = routes.route(path, any(move || async move { ApiError::new(ErrorCode::Removed, &message) }));
    }
    routes
}
