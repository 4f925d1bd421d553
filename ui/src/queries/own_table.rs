//! The routes by which other peers read the table of this host.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use rpc::queries::TableRoute;

use super::QueryApi;
use crate::http::error::ApiError;
use crate::http::params::Params;

/// `GET /api/hosts/{host}/history/answer`.
pub(crate) async fn answer(State(api): State<Arc<QueryApi>>, Params(query): Params) -> Result<Response, ApiError> {
    Ok(json(TableRoute::Answer.read(&api.tables, &query).await?))
}

/// `GET /api/hosts/{host}/history/events`.
pub(crate) async fn events(State(api): State<Arc<QueryApi>>, Params(query): Params) -> Result<Response, ApiError> {
    Ok(json(TableRoute::Events.read(&api.tables, &query).await?))
}

fn json(body: Vec<u8>) -> Response {
    ([(CONTENT_TYPE, "application/json")], body).into_response()
}
