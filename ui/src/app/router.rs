//! Merges the routes of the features, and adds what they share: time limit, headers, compression and metrics.

use std::sync::Arc;
use std::time::Duration;

use access::Role;
use axum::extract::{DefaultBodyLimit, MatchedPath, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HeaderName, HeaderValue, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response};
use axum::response::Response;
use axum::{Extension, Router};
use tokio::time::{Instant, timeout};
use utoipa_axum::router::OpenApiRouter;

use crate::app::features::Features;
use crate::auth::refusals::record_refusals;
use crate::auth::{self, guarded};
use crate::http::error::{ApiError, RequestError, missing, quoted};
use crate::page::{self, CSP};
use crate::server::host_check::check_host;
use crate::server::{Server, metrics};
use crate::{host_api, map, mcp, past, peer_api, queries, status};

/// Time limit until a response begins, including the wait for a render permit. A WebSocket counts as served when it opens.
const REQUEST_DEADLINE: Duration = Duration::from_secs(30);

/// Default headers of every response. A handler can set other values.
const HEADERS: [(HeaderName, &str); 4] = [
    (CONTENT_SECURITY_POLICY, CSP),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "no-referrer"),
    (CACHE_CONTROL, "no-store"),
];

/// Maximum size of a request's body that this peer reads itself. Tokens need a few hundred bytes.
const BODY_BYTES_MAX: usize = 16 * 1024;

/// The router of a peer.
pub(crate) fn router(features: &Features) -> Router {
    let api = routes(features);
    let mcp = mcp::routes(checked(api.clone(), features), &features.auth);
    checked(api.merge(mcp), features)
}

/// Adds the limits and the checks that apply to each request.
fn checked(routes: OpenApiRouter, features: &Features) -> Router {
    let routes = with_limits(routes.into())
        .layer(from_fn_with_state(features.auth.clone(), record_refusals))
        .layer(from_fn_with_state(features.server.clone(), check_host))
        .layer(map_response(add_security_headers));
    measured(routes, &features.server)
}

/// All routes of a peer, with their descriptions.
pub(super) fn routes(features: &Features) -> OpenApiRouter {
    let of_host = peer_api::routes::host_routes(&features.peer_api)
        .merge(past::routes::host_routes(&features.map.past))
        .merge(queries::routes::host_routes(&features.queries));
    let acting = host_api::settings::routes(&features.auth, &features.map.problems)
        .merge(status::routes::host_routes(&features.status));
    reading_routes(features)
        .merge(host_api::routes::routes(&features.host_api, of_host, acting))
        .merge(auth::routes::routes(&features.auth))
        .merge(auth::devices::routes(&features.auth, features.status.notifications.clone()))
        .merge(status::routes::local_routes(&features.status))
        .merge(peer_api::routes::routes(&features.peer_api))
}

/// The routes that a peer and a tenant of the hosted service both have. Only the page and the health check need no token.
pub(crate) fn reading_routes(features: &Features) -> OpenApiRouter {
    let mut routes = map::routes::routes(&features.map).merge(past::routes::routes(&features.map.past));
    if features.status.has_remote_past {
        routes = host_api::routes::with_remote_past(routes, &features.host_api);
    }
    let routes =
        routes.merge(queries::routes::routes(&features.queries)).merge(status::routes::routes(&features.status));
    guarded(routes, &features.auth, Role::View)
        .merge(status::routes::open_routes(&features.status))
        .merge(page::routes::routes(features.page_policy()).into())
}

/// Adds the responses to unknown paths and methods.
pub(crate) fn with_fallbacks(routes: Router) -> Router {
    routes.method_not_allowed_fallback(wrong_method).fallback(missing)
}

/// Adds the fallbacks, and the limits on the size and the time of a request.
pub(crate) fn with_limits(routes: Router) -> Router {
    with_fallbacks(routes).layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).layer(from_fn(limit))
}

/// Adds the outermost layers: the metrics, and the server for [`Server::of`].
pub(crate) fn measured(routes: Router, server: &Arc<Server>) -> Router {
    routes.layer(from_fn_with_state(server.clone(), measure)).layer(Extension(server.clone()))
}

async fn wrong_method(method: Method) -> ApiError {
    RequestError::Method(quoted(method.as_str())).into()
}

async fn limit(request: Request, next: Next) -> Result<Response, ApiError> {
    let response = timeout(REQUEST_DEADLINE, next.run(request)).await;
    response.map_err(|_| RequestError::TimedOut(REQUEST_DEADLINE.as_secs()).into())
}

pub(crate) async fn add_security_headers(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

async fn measure(State(server): State<Arc<Server>>, request: Request, next: Next) -> Response {
    let started = Instant::now();
    let method = known(request.method());
    let route = request.extensions().get::<MatchedPath>().map_or("other", MatchedPath::as_str).to_owned();
    let response = next.run(request).await;
    let status = response.status();
    let ws = if status == StatusCode::SWITCHING_PROTOCOLS { "true" } else { "false" };
    let request = metrics::RequestLabels { method, route, status_code: status.as_u16().into(), ws };
    server.metrics.responded(&request, started.elapsed());
    response
}

/// The method as a metric label. Unknown methods become `other`, so that clients cannot create new labels.
fn known(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        Method::PATCH => "PATCH",
        _ => "other",
    }
}
