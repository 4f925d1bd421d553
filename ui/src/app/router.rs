//! The routes, and what they share: time limit, headers, compression and metrics.

use std::sync::Arc;
use std::time::Duration;

use access::Level;
use axum::Router;
use axum::extract::{DefaultBodyLimit, MatchedPath, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HeaderName, HeaderValue, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response};
use axum::response::Response;
use axum::routing::{any, get, post};
use tokio::time::{Instant, timeout};
use tower_http::compression::CompressionLayer;

use crate::auth::{RequiredLevel, api, refuse_peers, require};
use crate::host_api::forward::forward_to_host;
use crate::host_api::{self, terminal, weave_scope};
use crate::hosted::InvitationError;
use crate::http::error::{ApiError, quoted};
use crate::map::{self, diagram, unwatched};
use crate::rpc::{clocks, gauges, summed_addresses};
use crate::server::answer_limit::limit_answers;
use crate::server::host_check::check_host;
use crate::server::{ServerState, metrics};
use crate::{page, past, queries};

/// Time limit until an answer begins, including the wait for a render permit. A WebSocket counts as answered when it opens.
const REQUEST_DEADLINE: Duration = Duration::from_secs(30);

/// Allows resources of the same origin and `data:` images. Forbids inline scripts, inline styles and embedding in frames. In current
/// browsers `connect-src 'self'` includes `ws:` to the same origin (CSP 3, §6.7.2.8). The policy has its own file, because the tests of
/// the page read it too. The page itself can allow frames, see [`crate::page::embedding`].
pub(crate) const CSP: &str = include_str!("../page.csp").trim_ascii();

/// Content security policy for the routes of a host. The content of their answers comes from containers and from other hosts. If a browser
/// shows such an answer as a page, `sandbox` gives it an origin of its own, so that it cannot act as the page of this peer.
const DATA_CSP: &str = "default-src 'none'; frame-ancestors 'none'; sandbox";

/// Default headers of every answer. A handler can set other values.
const HEADERS: [(HeaderName, &str); 4] = [
    (CONTENT_SECURITY_POLICY, CSP),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "no-referrer"),
    (CACHE_CONTROL, "no-store"),
];

/// Maximum size of a request's body that this peer reads itself. Logins need a few hundred bytes.
const BODY_BYTES_MAX: usize = 16 * 1024;

/// All routes of a peer.
pub(crate) fn router(server: Arc<ServerState>) -> Router {
    map_routes(&server)
        .merge(host_routes(&server))
        .route("/api/login", get(api::status).post(api::exchange))
        .route("/api/logins", post(api::create))
        .route("/api/logins/revoked", post(api::revoke))
        // These three handlers answer only other peers.
        .route("/api/clock", get(clocks::serve))
        .route("/api/gauges", get(gauges::serve))
        .route("/api/gauges/top", get(gauges::serve_top))
        .route("/healthz", get(map::health))
        .method_not_allowed_fallback(wrong_method)
        .fallback(map::missing)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn(limit))
        .layer(from_fn_with_state(server.clone(), check_host))
        .layer(map_response(add_security_headers))
        .layer(from_fn_with_state(server.clone(), measure))
        .with_state(server)
}

/// The routes of one tenant of the hosted service. It has no route that acts on a host. It answers under any host name, because DNS
/// rebinding does not give a page the login.
pub(crate) fn tenant_router(server: Arc<ServerState>) -> Router {
    let controls = ["/api/hosts/{*path}", "/api/control/{*path}", "/api/pipe/{*path}"];
    let logins = ["/api/logins", "/api/logins/revoked"];
    let routes = controls
        .into_iter()
        .chain(logins)
        .fold(map_routes(&server), |routes, path| routes.route(path, any(only_shows)));
    routes
        .route("/api/login", get(api::hosted_status))
        .route("/healthz", get(map::health))
        .method_not_allowed_fallback(wrong_method)
        .fallback(map::missing)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn(limit))
        .layer(from_fn_with_state(server.clone(), measure))
        .with_state(server)
}

/// The routes of the hosted service for requests without a login. They are the same for all tenants.
pub(crate) fn public_router(server: Arc<ServerState>) -> Router {
    let routes = Router::new().route("/", get(page::page)).route("/{*path}", get(page::asset));
    let closed = ["/api", "/api/{*path}", "/metrics", "/healthz"];
    let routes = closed.into_iter().fold(routes, |routes, path| routes.route(path, any(needs_invitation)));
    routes
        .route("/api/login", get(api::hosted_status))
        .method_not_allowed_fallback(wrong_method)
        .fallback(map::missing)
        .with_state(server)
}

async fn only_shows() -> ApiError {
    InvitationError::OnlyShows.into()
}

async fn needs_invitation() -> ApiError {
    InvitationError::Missing.into()
}

/// The map, and the page. Only the page needs no login.
fn map_routes(server: &Arc<ServerState>) -> Router<Arc<ServerState>> {
    let history = Router::new()
        .route("/api/history", get(past::overview::serve))
        .route("/api/history/map", get(past::map::serve))
        .route("/api/history/metrics/{t}/{*id}", get(past::stored_metrics::of_node))
        .route("/api/changes", get(queries::changes))
        .route("/api/ports", get(queries::ports))
        .route("/api/unused", get(queries::unused))
        .route("/api/policy", get(queries::policy::policy));
    Router::new()
        .route("/api", get(map::about))
        .route("/api/topology", get(map::list))
        .route("/api/topology/{t}", get(map::topology))
        .route("/api/topology/{t}/ws", get(map::socket))
        .route("/api/topology/{t}/edges", get(map::edges))
        .route("/api/topology/{t}/{*id}", get(map::node))
        .route("/api/edge/{source}/{target}", get(map::edge))
        .route("/api/search/{t}", get(map::search))
        .route("/api/search/{t}/fields", get(map::search_fields))
        .route("/api/map.svg", get(diagram::svg))
        .route("/api/map.mmd", get(diagram::mermaid))
        .route("/api/map.d2", get(diagram::d2))
        .route("/api/screen", get(gauges::screen))
        .route("/api/report", get(map::report).post(map::missing))
        .route("/api/sharing", get(map::sharing))
        .route("/api/unwatched", get(unwatched::serve))
        .route("/api/probes", get(map::probes))
        .route("/api/peers", get(map::peers))
        .merge(history.route_layer(from_fn(refuse_peers)))
        .route("/api/{*path}", any(map::missing))
        .route_layer(from_fn_with_state(server.clone(), limit_answers))
        // The number of these streams has its own limit.
        .route("/api/live", get(map::live))
        .route("/api/events", get(queries::events::events).route_layer(from_fn(refuse_peers)))
        .route("/metrics", get(map::metrics))
        .route_layer(CompressionLayer::new())
        // There is one export at a time, and most of the file is compressed already.
        .route("/api/history/export", get(past::export::serve).route_layer(from_fn(refuse_peers)))
        .route_layer(from_fn_with_state(RequiredLevel::new(server, Level::View), require))
        .route("/", get(page::page))
        .route("/{*path}", get(page::asset))
}

/// Everything that concerns one host. The peer of this host answers. The answers are not compressed, because compression would delay the
/// lines of logs.
fn host_routes(server: &Arc<ServerState>) -> Router<Arc<ServerState>> {
    let needs = |level| from_fn_with_state(RequiredLevel::new(server, level), require);
    let view = Router::new()
        .route("/api/hosts/{host}/access", get(host_api::access))
        .route("/api/hosts/{host}/nonce", get(host_api::nonce))
        .route("/api/hosts/{host}/summed-addresses", get(summed_addresses::of_this_host))
        .route("/api/hosts/{host}/history/metrics", get(past::stored_metrics::of_this_host))
        .route("/api/hosts/{host}/history/answer", get(queries::own_table::answer))
        .route("/api/hosts/{host}/history/events", get(queries::own_table::events))
        .route("/api/hosts/{host}/actions", get(host_api::of_host))
        .route("/api/hosts/{host}/processes/{pid}/actions", get(host_api::of_process))
        .route("/api/hosts/{host}/containers/{id}/actions", get(host_api::of_container))
        .route_layer(from_fn_with_state(server.clone(), limit_answers))
        .route_layer(needs(Level::View));
    let logs = Router::new()
        .route("/api/hosts/{host}/containers/{id}/logs", get(host_api::logs))
        .route_layer(needs(Level::Logs));
    let lifecycle = Router::new()
        .route("/api/hosts/{host}/containers/{id}/{change}", post(host_api::change))
        .route_layer(needs(Level::Lifecycle));
    let exec = Router::new()
        .route("/api/hosts/{host}/containers/{id}", get(host_api::inspect))
        .route("/api/hosts/{host}/containers/{id}/exec", get(terminal::exec))
        .route("/api/hosts/{host}/containers/{id}/attach", get(terminal::attach))
        .route("/api/hosts/{host}/processes/{pid}/signal", post(host_api::signal))
        .route_layer(needs(Level::Exec));
    let host = Router::new().route("/api/hosts/{host}/shell", get(terminal::shell)).route_layer(needs(Level::Host));
    // The level depends on the control, so the handler checks it.
    let weave_scope = Router::new()
        .route("/api/control/{host}/{node}/{control}", post(weave_scope::control))
        .route(
            "/api/pipe/{pipe}",
            get(weave_scope::open_pipe).delete(weave_scope::close_pipe).post(weave_scope::close_pipe),
        )
        .route("/api/pipe/{pipe}/check", get(weave_scope::check_pipe))
        .route_layer(needs(Level::View));
    let all = [logs, lifecycle, exec, host, weave_scope].into_iter().fold(view, Router::merge);
    all.route_layer(from_fn_with_state(server.clone(), forward_to_host)).route_layer(map_response(isolate))
}

async fn isolate(mut response: Response) -> Response {
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(DATA_CSP));
    response
}

async fn wrong_method(method: Method) -> ApiError {
    ApiError::Method(quoted(method.as_str()))
}

async fn limit(request: Request, next: Next) -> Result<Response, ApiError> {
    let answer = timeout(REQUEST_DEADLINE, next.run(request)).await;
    answer.map_err(|_| ApiError::TimedOut(REQUEST_DEADLINE.as_secs()))
}

pub(crate) async fn add_security_headers(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

async fn measure(State(server): State<Arc<ServerState>>, request: Request, next: Next) -> Response {
    let started = Instant::now();
    let method = known(request.method());
    let route = request.extensions().get::<MatchedPath>().map_or("other", MatchedPath::as_str).to_owned();
    let response = next.run(request).await;
    let status = response.status();
    let ws = if status == StatusCode::SWITCHING_PROTOCOLS { "true" } else { "false" };
    let request = metrics::RequestLabels { method, route, status_code: status.as_u16().into(), ws };
    server.metrics.answered(&request, started.elapsed());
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
