//! The routes of the past. All need the level `view`.

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn;
use axum::routing::get;
use tower_http::compression::CompressionLayer;

use super::{PastApi, export, map, overview, stored_metrics};
use crate::auth::refuse_peers;
use crate::server::answer_limit::limited;

/// The routes that read the recording of this peer. Other peers may not use them.
pub(crate) fn routes(api: &Arc<PastApi>) -> Router {
    let reading = Router::new()
        .route("/api/history", get(overview::serve))
        .route("/api/history/map", get(map::serve))
        .route("/api/history/metrics/{t}/{*id}", get(stored_metrics::of_node))
        .route_layer(from_fn(refuse_peers));
    // There is one export at a time, and most of the file is compressed already.
    let export = get(export::serve).route_layer(from_fn(refuse_peers)).with_state(api.clone());
    limited(reading.with_state(api.clone()), &api.server)
        .route_layer(CompressionLayer::new())
        .route("/api/history/export", export)
}

/// The routes that read the metrics of one host.
pub(crate) fn host_routes(api: &Arc<PastApi>) -> Router {
    Router::new().route("/api/hosts/{host}/history/metrics", get(stored_metrics::of_this_host)).with_state(api.clone())
}
