//! The routes of the map. All need the role `view`.

use std::sync::Arc;

use axum::routing::{any, post};
use tower_http::compression::CompressionLayer;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

use super::{MapApi, alerts, documents, probes, problems, screen, sites, streams, unwatched};
use crate::http::error::missing;
use crate::server::response_limit::limited;

pub(crate) fn routes(api: &Arc<MapApi>) -> OpenApiRouter {
    let documents = OpenApiRouter::new()
        .routes(routes!(documents::list))
        .routes(routes!(documents::topology))
        .routes(routes!(streams::socket))
        .routes(routes!(documents::edges))
        .routes(routes!(documents::node))
        .routes(routes!(documents::edge))
        .routes(routes!(documents::search))
        .routes(routes!(documents::search_fields))
        .routes(routes!(documents::containers))
        .routes(routes!(problems::problems))
        .routes(routes!(sites::sites))
        .routes(routes!(alerts::alerts))
        .routes(routes!(screen::screen))
        .routes(routes!(documents::report))
        .route("/api/report", post(missing))
        .routes(routes!(unwatched::serve))
        .routes(routes!(probes::probes))
        .route("/api/{*path}", any(missing));
    limited(documents.with_state(api.clone()), &api.server)
        // The number of these streams has its own limit.
        .routes(routes!(streams::live).with_state(api.clone()))
        .route_layer(CompressionLayer::new())
}
