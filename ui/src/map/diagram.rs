//! `GET /api/map.mmd`: a topology as a diagram. See [`topology::export::diagram`].

use api::map::DIAGRAM_NODES_HEADER;
use axum::Extension;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use topology::ViewOptions;
use topology::export::diagram::Grouping;

use crate::http::PLAIN_TEXT;
use crate::http::encoding::shared_json::StoredBytes;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;
use crate::http::shared_params::{At, Filters, Grouped, Matching, OfView};
use crate::map::shown::Shown;
use crate::views::params::{kind_in_query, take_search};

/// The names in a diagram come from containers. So a browser that opens it must not load or run anything.
const CSP: &str = "default-src 'none'; frame-ancestors 'none'; sandbox";

#[derive(Hash)]
struct DiagramText {
    text: String,
    node_count: usize,
}

/// A view as a diagram for Mermaid.
#[utoipa::path(get, path = "/api/map.mmd", responses((status = 200, body = String, content_type = "text/plain")),
    params(OfView, Filters, Matching, Grouped, At))]
pub(crate) async fn mermaid(shown: Shown, Params(mut query): Params, headers: HeaderMap) -> Result<Response, ApiError> {
    let kind = kind_in_query(&mut query)?;
    let search = take_search(&mut query)?;
    let options = ViewOptions::from_query(kind, &query);
    let grouping = match query.get("group").map_or("project", String::as_str) {
        "project" => Grouping::Project,
        "host" => Grouping::Host,
        "none" => Grouping::None,
        other => return Err(bad_parameter("group", other, "it is project, host or none")),
    };
    // A diagram depends on metrics only through a search.
    if search.is_some() {
        shown.fetch_metrics_for_search(search.as_ref(), &[kind]).await;
    }
    let render = || {
        let diagram = shown.views().diagram(kind, options, search.as_ref(), grouping, shown.now())?;
        Ok::<_, ApiError>(DiagramText { text: diagram.text(), node_count: diagram.node_count() })
    };
    let response = shown.server().if_changed(&headers, shown.server().renders.run(render).await?);
    Ok(([(CONTENT_SECURITY_POLICY, CSP)], response).into_response())
}

impl IntoResponse for DiagramText {
    fn into_response(self) -> Response {
        let node_count = [(DIAGRAM_NODES_HEADER, self.node_count)];
        ([(CONTENT_TYPE, PLAIN_TEXT)], node_count, Extension(StoredBytes(self.text.len())), self.text).into_response()
    }
}
