//! The routes that describe this peer.

use std::sync::Arc;

use access::Role;
use tower_http::compression::CompressionLayer;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

use super::StatusApi;
use crate::auth::guarded;
use crate::server::response_limit::limited;

/// The routes that need the role `view`.
pub(crate) fn routes(api: &Arc<StatusApi>) -> OpenApiRouter {
    let documents = OpenApiRouter::new()
        .routes(routes!(super::about))
        .routes(routes!(super::peers))
        .routes(routes!(super::openapi));
    limited(documents.with_state(api.clone()), &api.server)
        .routes(routes!(super::metrics).with_state(api.clone()))
        .route_layer(CompressionLayer::new())
}

/// The route that needs no token.
pub(crate) fn open_routes(api: &Arc<StatusApi>) -> OpenApiRouter {
    OpenApiRouter::new().routes(routes!(super::health)).with_state(api.clone())
}

/// The route that concerns one host. It needs the role `lifecycle`.
pub(crate) fn host_routes(api: &Arc<StatusApi>) -> OpenApiRouter {
    guarded(
        OpenApiRouter::new().routes(routes!(super::notify_test_of_host)).with_state(api.clone()),
        &api.auth,
        Role::Lifecycle,
    )
}

/// The routes for root on this host. Their handlers check the caller.
pub(crate) fn local_routes(api: &Arc<StatusApi>) -> OpenApiRouter {
    OpenApiRouter::new().routes(routes!(super::notify_test)).routes(routes!(super::leave)).with_state(api.clone())
}
