//! The routes of the past. All need the role `view`.

use std::sync::Arc;

use axum::middleware::from_fn;
use tower_http::compression::CompressionLayer;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{PastApi, map, overview, stored_metrics, trends};
use crate::auth::refuse_peers;
use crate::server::response_limit::limited;

/// The routes that read the recording of this peer. Other peers may not use them.
pub(crate) fn routes(api: &Arc<PastApi>) -> OpenApiRouter {
    let reading = OpenApiRouter::new()
        .routes(routes!(overview::serve))
        .routes(routes!(map::serve))
        .routes(routes!(stored_metrics::of_node))
        .routes(routes!(trends::of_cluster))
        .route_layer(from_fn(refuse_peers));
    limited(reading.with_state(api.clone()), &api.server).route_layer(CompressionLayer::new())
}

/// The routes that read the metrics of one host.
pub(crate) fn host_routes(api: &Arc<PastApi>) -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(stored_metrics::of_this_host))
        .routes(routes!(trends::of_this_host))
        .with_state(api.clone())
}
