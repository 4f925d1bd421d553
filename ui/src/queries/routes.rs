//! The routes of queries. All need the role `view`.

use std::sync::Arc;

use axum::middleware::from_fn;
use tower_http::compression::CompressionLayer;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{QueryApi, events, own_table};
use crate::auth::refuse_peers;
use crate::server::response_limit::limited;

/// The queries to all hosts. Other peers may not use them.
pub(crate) fn routes(api: &Arc<QueryApi>) -> OpenApiRouter {
    let queries = OpenApiRouter::new().routes(routes!(super::changes)).route_layer(from_fn(refuse_peers));
    // Event streams have their own concurrency limit.
    let events =
        OpenApiRouter::new().routes(routes!(events::events)).route_layer(from_fn(refuse_peers)).with_state(api.clone());
    limited(queries.with_state(api.clone()), &api.server).merge(events).route_layer(CompressionLayer::new())
}

/// The queries to one host.
pub(crate) fn host_routes(api: &Arc<QueryApi>) -> OpenApiRouter {
    OpenApiRouter::new().routes(routes!(own_table::rows)).routes(routes!(own_table::events)).with_state(api.clone())
}
