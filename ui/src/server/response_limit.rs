//! Limits the number and the bytes of the responses in progress. A response counts from the start of the request until the client has
//! read it. A short response counts only until the handler has returned it.

use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use futures_util::StreamExt as _;
use utoipa_axum::router::OpenApiRouter;

use crate::http::client::Client;
use crate::http::encoding::shared_json::StoredBytes;
use crate::http::error::{ApiError, RequestError};
use crate::http::source::RequestConnection;
use crate::server::Server;

/// Maximum size of a short response. It fits into the buffers of the connection.
const SHORT_BYTES: u64 = 64 * 1024;

/// A response takes one more permit for each time that its stored document has this size. Clients can ask for different documents, for
/// example with different searches. Then they share no memory.
const PERMIT_BYTES: usize = 256 * 1024;

/// Applies the limit to these routes.
pub(crate) fn limited(routes: OpenApiRouter, server: &Arc<Server>) -> OpenApiRouter {
    routes.route_layer(from_fn_with_state(server.clone(), limit_responses))
}

/// Responds to a request if a permit is free. If another client needs the permit before the response is sent, the connection is closed.
async fn limit_responses(
    State(server): State<Arc<Server>>,
    client: Client,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let end = RequestConnection::of(request.extensions()).end.clone();
    let take_permit = || server.responses.take_until(client, end.clone()).ok_or(RequestError::TooManyResponses);
    let mut permits = vec![take_permit()?];
    let response = next.run(request).await;
    if response.body().size_hint().upper().is_some_and(|bytes| bytes <= SHORT_BYTES) {
        return Ok(response);
    }
    let bytes = response.extensions().get().map_or(0, |StoredBytes(bytes)| *bytes);
    // Even the largest document must fit into the fair share of one client.
    for _ in 0..(bytes / PERMIT_BYTES).min(server.responses.max() / 4) {
        permits.push(take_permit()?);
    }
    Ok(response.map(|body| {
        Body::from_stream(body.into_data_stream().inspect(move |_| {
            let _ = &permits; // moves the permits into the body, so that they end together
        }))
    }))
}
