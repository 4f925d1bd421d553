//! The routes of queries. All need the level `view`.

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn;
use axum::routing::get;
use tower_http::compression::CompressionLayer;

use super::{QueryApi, events, own_table, policy};
use crate::auth::refuse_peers;
use crate::server::answer_limit::limited;

/// The queries to all hosts. Other peers may not use them.
pub(crate) fn routes(api: &Arc<QueryApi>) -> Router {
    let queries = Router::new()
        .route("/api/changes", get(super::changes))
        .route("/api/ports", get(super::ports))
        .route("/api/unused", get(super::unused))
        .route("/api/policy", get(policy::policy))
        .route_layer(from_fn(refuse_peers));
    // The number of these streams has its own limit.
    let events = get(events::events).route_layer(from_fn(refuse_peers)).with_state(api.clone());
    limited(queries.with_state(api.clone()), &api.server)
        .route("/api/events", events)
        .route_layer(CompressionLayer::new())
}

/// The queries to one host.
pub(crate) fn host_routes(api: &Arc<QueryApi>) -> Router {
    Router::new()
        .route("/api/hosts/{host}/history/answer", get(own_table::answer))
        .route("/api/hosts/{host}/history/events", get(own_table::events))
        .with_state(api.clone())
}
