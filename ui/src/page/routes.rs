//! The routes of the page. They need no token.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;

use crate::page::embedding::EmbedOrigin;

pub(crate) fn routes(embed_origins: &Arc<[EmbedOrigin]>) -> Router {
    Router::new().route("/", get(super::page)).route("/{*path}", get(super::asset)).with_state(embed_origins.clone())
}
