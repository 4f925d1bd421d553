//! `GET /api/problems`: what is broken, and why. See [`topology::problems`].

use api::map::Problems;
use axum::http::HeaderMap;
use axum::response::Response;

use crate::http::encoding::shared_json::SharedJson;
use crate::http::shared_params::At;
use crate::map::shown::Shown;

/// The problems of all hosts, the worst first.
#[utoipa::path(get, path = "/api/problems", params(At), responses((status = 200, body = Problems)))]
pub(crate) async fn problems(shown: Shown, headers: HeaderMap) -> Response {
    let response = || SharedJson::new(&Problems { problems: topology::problems::of(&shown.cluster()) });
    shown.server().if_changed(&headers, shown.server().renders.run(response).await)
}
