//! The routes by which other peers read the table of this host.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use rpc::queries::TableRoute;

use super::QueryApi;
use crate::http::error::ApiError;
use crate::http::params::Params;

/// For peers: the rows of one host for a query.
#[utoipa::path(get, path = "/api/hosts/{host}/history/changes", responses((status = 200, body = Object)))]
pub(crate) async fn rows(State(api): State<Arc<QueryApi>>, Params(query): Params) -> Result<Response, ApiError> {
    Ok(json(TableRoute::Changes.read(&api.tables, &api.server.about.id, &query).await?))
}

/// For peers: the recent changes of one host.
#[utoipa::path(get, path = "/api/hosts/{host}/history/events", responses((status = 200, body = Object)))]
pub(crate) async fn events(State(api): State<Arc<QueryApi>>, Params(query): Params) -> Result<Response, ApiError> {
    Ok(json(TableRoute::Events.read(&api.tables, &api.server.about.id, &query).await?))
}

fn json(body: Vec<u8>) -> Response {
    ([(CONTENT_TYPE, "application/json")], body).into_response()
}
