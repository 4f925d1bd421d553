//! The routes for other peers.

use std::sync::Arc;

use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::PeerApi;

/// The routes that exist only for other peers. They need no token.
pub(crate) fn routes(api: &Arc<PeerApi>) -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(super::assignment))
        .routes(routes!(super::clock))
        .routes(routes!(super::metric_stream))
        .routes(routes!(super::top_entries))
        .with_state(api.clone())
}

/// The routes that concern one host. They need the role `view`.
pub(crate) fn host_routes(api: &Arc<PeerApi>) -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(super::aggregated_addresses))
        .routes(routes!(super::check_results))
        .with_state(api.clone())
}
