//! The routes of the map. All need the level `view`.

use std::sync::Arc;

use axum::Router;
use axum::routing::{any, get};
use tower_http::compression::CompressionLayer;

use super::{MapApi, diagram, documents, probes, screen, streams, unwatched};
use crate::http::error::missing;
use crate::server::answer_limit::limited;

pub(crate) fn routes(api: &Arc<MapApi>) -> Router {
    let documents = Router::new()
        .route("/api/topology", get(documents::list))
        .route("/api/topology/{t}", get(documents::topology))
        .route("/api/topology/{t}/ws", get(streams::socket))
        .route("/api/topology/{t}/edges", get(documents::edges))
        .route("/api/topology/{t}/{*id}", get(documents::node))
        .route("/api/edge/{source}/{target}", get(documents::edge))
        .route("/api/search/{t}", get(documents::search))
        .route("/api/search/{t}/fields", get(documents::search_fields))
        .route("/api/map.svg", get(diagram::svg))
        .route("/api/map.mmd", get(diagram::mermaid))
        .route("/api/map.d2", get(diagram::d2))
        .route("/api/screen", get(screen::screen))
        .route("/api/report", get(documents::report).post(missing))
        .route("/api/sharing", get(documents::sharing))
        .route("/api/unwatched", get(unwatched::serve))
        .route("/api/probes", get(probes::probes))
        .route("/api/{*path}", any(missing));
    limited(documents.with_state(api.clone()), &api.server)
        // The number of these streams has its own limit.
        .route("/api/live", get(streams::live).with_state(api.clone()))
        .route_layer(CompressionLayer::new())
}
