//! The routes that describe this peer.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use tower_http::compression::CompressionLayer;

use super::StatusApi;
use crate::server::answer_limit::limited;

/// The routes that need the level `view`.
pub(crate) fn routes(api: &Arc<StatusApi>) -> Router {
    let documents = Router::new().route("/api", get(super::about)).route("/api/peers", get(super::peers));
    limited(documents.with_state(api.clone()), &api.server)
        .route("/metrics", get(super::metrics).with_state(api.clone()))
        .route_layer(CompressionLayer::new())
}

/// The route that needs no token.
pub(crate) fn open_routes(api: &Arc<StatusApi>) -> Router {
    Router::new().route("/healthz", get(super::health)).with_state(api.clone())
}
