//! The routes of the page. They need no token.

use axum::Router;
use axum::http::HeaderValue;
use axum::routing::get;

/// `policy` is the content security policy of the page.
pub(crate) fn routes(policy: HeaderValue) -> Router {
    Router::new().route("/", get(super::page)).route("/{*path}", get(super::asset)).with_state(policy)
}
