//! The routes for other peers.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;

use super::PeerApi;

/// The routes that exist only for other peers. They need no token.
pub(crate) fn routes(api: &Arc<PeerApi>) -> Router {
    Router::new()
        .route("/api/clock", get(super::clock))
        .route("/api/gauges", get(super::gauge_stream))
        .route("/api/gauges/top", get(super::top_entries))
        .with_state(api.clone())
}

/// The routes that concern one host. They need the level `view`.
pub(crate) fn host_routes(api: &Arc<PeerApi>) -> Router {
    Router::new().route("/api/hosts/{host}/summed-addresses", get(super::summed_addresses)).with_state(api.clone())
}
