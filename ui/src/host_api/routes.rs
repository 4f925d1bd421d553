//! The routes that concern one host, and the level that each needs.

use std::sync::Arc;

use access::Level;
use axum::Router;
use axum::http::header::{CONTENT_SECURITY_POLICY, HeaderValue};
use axum::middleware::{from_fn_with_state, map_response};
use axum::response::Response;
use axum::routing::{get, post};

use super::{HostApi, forward, logs, terminal, weave_scope};
use crate::auth::guarded;
use crate::server::answer_limit::limited;

/// Content security policy for the routes of a host. The content of their answers comes from containers and from other hosts. If a browser
/// shows such an answer as a page, `sandbox` gives it an origin of its own, so that it cannot act as the page of this peer.
const DATA_CSP: &str = "default-src 'none'; frame-ancestors 'none'; sandbox";

/// The routes below `/api/hosts/{host}`. `reading` are those of other features; they need the level `view`. The peer of the host responds.
/// The responses are not compressed, because compression would delay the lines of logs.
pub(crate) fn routes(api: &Arc<HostApi>, reading: Router) -> Router {
    let needs = |level, routes: Router<_>| guarded(routes.with_state(api.clone()), &api.auth, level);
    let actions = Router::new()
        .route("/api/hosts/{host}/access", get(super::access))
        .route("/api/hosts/{host}/nonce", get(super::nonce))
        .route("/api/hosts/{host}/actions", get(super::of_host))
        .route("/api/hosts/{host}/processes/{pid}/actions", get(super::of_process))
        .route("/api/hosts/{host}/containers/{id}/actions", get(super::of_container))
        .with_state(api.clone());
    let exec = Router::new()
        .route("/api/hosts/{host}/containers/{id}", get(super::inspect))
        .route("/api/hosts/{host}/containers/{id}/exec", get(terminal::exec))
        .route("/api/hosts/{host}/containers/{id}/attach", get(terminal::attach))
        .route("/api/hosts/{host}/processes/{pid}/signal", post(super::signal));
    let pipe = get(weave_scope::open_pipe).delete(weave_scope::close_pipe).post(weave_scope::close_pipe);
    let weave_scope = Router::new()
        .route("/api/control/{host}/{node}/{control}", post(weave_scope::control))
        .route("/api/pipe/{pipe}", pipe)
        .route("/api/pipe/{pipe}/check", get(weave_scope::check_pipe));
    guarded(limited(actions.merge(reading), &api.server), &api.auth, Level::View)
        .merge(needs(Level::Logs, Router::new().route("/api/hosts/{host}/containers/{id}/logs", get(logs::logs))))
        .merge(needs(
            Level::Lifecycle,
            Router::new().route("/api/hosts/{host}/containers/{id}/{change}", post(super::change)),
        ))
        .merge(needs(Level::Exec, exec))
        .merge(needs(Level::Host, Router::new().route("/api/hosts/{host}/shell", get(terminal::shell))))
        // The level depends on the control, so the handler checks it.
        .merge(needs(Level::View, weave_scope))
        .route_layer(from_fn_with_state(api.clone(), forward::forward_to_host))
        .route_layer(map_response(isolate))
}

async fn isolate(mut response: Response) -> Response {
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(DATA_CSP));
    response
}
