//! The routes of the hosted service.

use axum::Router;
use axum::routing::any;

use super::invitation::InvitationError;
use crate::app::features::Features;
use crate::app::router::{measured, reading_routes, with_fallbacks, with_limits};
use crate::http::error::ApiError;
use crate::{auth, host_api, page};

/// The routes of one tenant. It has no route that acts on a host. It responds under any host name, because DNS rebinding does not give a
/// page the token.
pub(super) fn of_tenant(features: &Features) -> Router {
    let refused = ["/api/hosts/{host}/{*path}", "/api/logins", "/api/logins/revoked"];
    let routes = reading_routes(features)
        .merge(auth::routes::hosted_routes(&features.auth))
        .merge(host_api::settings::routes(&features.auth, &features.map.problems));
    let routes = refused.into_iter().fold(routes, |routes, path| routes.route(path, any(only_shows)));
    measured(with_limits(routes.into()), &features.server)
}

/// The routes for requests without a token. They are the same for all tenants.
pub(super) fn public(features: &Features) -> Router {
    let closed = ["/api", "/api/{*path}", "/metrics", "/healthz"];
    let routes = page::routes::routes(features.page_policy()).merge(Router::from(
        auth::routes::hosted_routes(&features.auth).merge(auth::routes::sign_in_routes(&features.auth)),
    ));
    with_fallbacks(closed.into_iter().fold(routes, |routes, path| routes.route(path, any(needs_invitation))))
}

async fn only_shows() -> ApiError {
    InvitationError::OnlyShows.into()
}

async fn needs_invitation() -> ApiError {
    InvitationError::Missing.into()
}
