//! The routes that concern one host, and the role that each needs.

use std::sync::Arc;

use access::Role;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state, map_response};
use axum::response::Response;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{HostApi, forward, logs, objects, remote_past, terminal, tokens};
use crate::auth::guarded;
use crate::auth::privileged_calls::leave_to_privileged;
use crate::http::error::ApiError;
use crate::server::response_limit::limited;

/// The routes below `/api/hosts/{host}`. The peer of the host responds. `reading` and `acting` are those of other features: the first need
/// the role `view`, and the others have their own guards. The responses are not compressed, because compression would delay the lines of logs.
pub(crate) fn routes(api: &Arc<HostApi>, reading: OpenApiRouter, acting: OpenApiRouter) -> OpenApiRouter {
    privileged_routes(api)
        .route_layer(from_fn_with_state(api.clone(), leave_own_host_to_privileged))
        .merge(guarded(limited(reading, &api.server), &api.auth, Role::View))
        .merge(acting)
        .route_layer(from_fn_with_state(api.clone(), forward::forward_to_host))
        .merge(OpenApiRouter::new().routes(routes!(tokens::pass_revocation)).with_state(api.clone()))
        .route_layer(map_response(async |response| forward::isolated(response)))
}

/// Those of the routes that need privileges or keys. They act on this host, whatever their path says.
pub(crate) fn privileged_routes(api: &Arc<HostApi>) -> OpenApiRouter {
    let needs = |role, routes: OpenApiRouter<_>| guarded(routes.with_state(api.clone()), &api.auth, role);
    let actions = OpenApiRouter::new()
        .routes(routes!(super::access))
        .routes(routes!(super::nonce))
        .routes(routes!(tokens::list))
        .routes(routes!(super::of_host))
        .routes(routes!(super::of_process))
        .routes(routes!(super::of_container))
        .routes(routes!(objects::actions))
        .with_state(api.clone());
    let exec = OpenApiRouter::new()
        .routes(routes!(super::inspect))
        .routes(routes!(terminal::exec))
        .routes(routes!(terminal::attach))
        .routes(routes!(super::signal));
    guarded(limited(actions, &api.server), &api.auth, Role::View)
        .merge(needs(
            if api.is_demo() { Role::View } else { Role::Logs },
            OpenApiRouter::new().routes(routes!(logs::logs)).routes(routes!(logs::quote)),
        ))
        .merge(needs(Role::Logs, OpenApiRouter::new().routes(routes!(super::environment))))
        .merge(needs(
            Role::Lifecycle,
            OpenApiRouter::new()
                .routes(routes!(super::change))
                .routes(routes!(objects::scale))
                .routes(routes!(objects::delete)),
        ))
        .merge(needs(Role::Exec, exec))
        .merge(needs(Role::Host, OpenApiRouter::new().routes(routes!(terminal::shell))))
}

/// The sandboxed process of a demo responds for its invented hosts.
async fn leave_own_host_to_privileged(
    api: State<Arc<HostApi>>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if api.is_demo() && !is_for_host(&request, &api.server.about.id) {
        return Ok(next.run(request).await);
    }
    leave_to_privileged(State(api.auth.clone()), request, next).await
}

/// Whether the path of a request is below `/api/hosts/{host}/` for this peer ID.
pub(crate) fn is_for_host(request: &Request, id: &str) -> bool {
    request.uri().path().split('/').nth(3) == Some(id)
}

/// Lets another host respond to the requests of these routes that need a recording. The caller must guard the result.
pub(crate) fn with_remote_past(routes: OpenApiRouter, api: &Arc<HostApi>) -> OpenApiRouter {
    routes.route_layer(from_fn_with_state((api.clone(), Arc::default()), remote_past::forward_past))
}
