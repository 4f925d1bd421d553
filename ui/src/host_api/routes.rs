//! The routes that concern one host, and the role that each needs.

use std::sync::Arc;

use access::Role;
use axum::http::header::{CONTENT_SECURITY_POLICY, HeaderValue};
use axum::middleware::{from_fn_with_state, map_response};
use axum::response::Response;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{HostApi, forward, logs, terminal, weave_scope};
use crate::auth::guarded;
use crate::server::response_limit::limited;

/// Content security policy for the routes of a host. The content of their responses comes from containers and from other hosts. If a browser
/// shows such a response as a page, `sandbox` gives it an origin of its own, so that it cannot act as the page of this peer.
const DATA_CSP: &str = "default-src 'none'; frame-ancestors 'none'; sandbox";

/// The routes below `/api/hosts/{host}`. `reading` are those of other features; they need the role `view`. The peer of the host responds.
/// The responses are not compressed, because compression would delay the lines of logs.
pub(crate) fn routes(api: &Arc<HostApi>, reading: OpenApiRouter) -> OpenApiRouter {
    let needs = |role, routes: OpenApiRouter<_>| guarded(routes.with_state(api.clone()), &api.auth, role);
    let actions = OpenApiRouter::new()
        .routes(routes!(super::access))
        .routes(routes!(super::nonce))
        .routes(routes!(super::of_host))
        .routes(routes!(super::of_process))
        .routes(routes!(super::of_container))
        .with_state(api.clone());
    let exec = OpenApiRouter::new()
        .routes(routes!(super::inspect))
        .routes(routes!(terminal::exec))
        .routes(routes!(terminal::attach))
        .routes(routes!(super::signal));
    let weave_scope = OpenApiRouter::new()
        .routes(routes!(weave_scope::control))
        .routes(routes!(weave_scope::open_pipe, weave_scope::close_pipe))
        .routes(routes!(weave_scope::check_pipe));
    guarded(limited(actions.merge(reading), &api.server), &api.auth, Role::View)
        .merge(needs(Role::Logs, OpenApiRouter::new().routes(routes!(logs::logs))))
        .merge(needs(Role::Lifecycle, OpenApiRouter::new().routes(routes!(super::change))))
        .merge(needs(Role::Exec, exec))
        .merge(needs(Role::Host, OpenApiRouter::new().routes(routes!(terminal::shell))))
        // The role depends on the control, so the handler checks it.
        .merge(needs(Role::View, weave_scope))
        .route_layer(from_fn_with_state(api.clone(), forward::forward_to_host))
        .route_layer(map_response(isolate))
}

async fn isolate(mut response: Response) -> Response {
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(DATA_CSP));
    response
}
