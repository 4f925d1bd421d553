//! The server of the core. It has only the routes that need privileges or keys, and no port.
//!
//! ```text
//! network, other peers ──▶ front ── logins, controls, checks of tokens ──▶ core ◀── local socket
//!                            ▲                                              │
//!                            └──────────── root's other requests ───────────┘
//! ```

use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state, map_request, map_response};
use axum::response::Response;
use axum::{Extension, Router};
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;

use super::features::Features;
use super::router::{add_security_headers, with_limits};
use super::serve::{accept_local, accept_process, finish};
use crate::auth::refusals::record_refusals;
use crate::host_api::routes::{core_routes, is_for_host};
use crate::http::error::{ApiError, RequestError, quoted};
use crate::http::other_process::{OtherProcess, ProcessLink};
use crate::http::source::Source;
use crate::server::connection::Connections;
use crate::server::relay::{adopt_source, relay};
use crate::server::{Https, Server};
use crate::{App, auth};

/// The source of a request for which the front has named none.
const UNKNOWN: Source = Source::Network { address: std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), is_encrypted: false };

/// Serves the front and the local socket until `stop` is cancelled. `https` describes the port of the front.
///
/// Anyone who can open `local` may do everything on this host, so its file must belong to root and have the mode 0600.
pub async fn serve_core(
    app: App,
    https: Option<Https>,
    local: UnixListener,
    front: ProcessLink,
    stop: CancellationToken,
) {
    let features = Features::new(app, https, stop.clone());
    let state = Front { server: features.server.clone(), process: OtherProcess(front.opened) };
    let connections = Connections::new(features.server.clone(), router(&features, state.clone()));
    let of_front =
        router(&features, state).merge(auth::core_calls::routes(&features.auth)).layer(map_request(adopt_source));
    let of_front = Connections::new(features.server.clone(), of_front);
    tokio::select! {
        () = stop.cancelled() => {}
        () = accept_local(&local, &connections) => {}
        () = accept_process(Some(front.accepted), UNKNOWN, &of_front) => {}
        () = features.sweep() => {}
    }
    drop(local);
    finish(&features.server).await;
}

#[derive(Clone)]
struct Front {
    server: Arc<Server>,
    process: OtherProcess,
}

fn router(features: &Features, front: Front) -> Router {
    let routes = core_routes(&features.host_api)
        .route_layer(from_fn_with_state(front.clone(), only_own_host))
        .merge(auth::routes::routes(&features.auth));
    with_limits(routes.into())
        .fallback(async move |request: Request| front.pass_on(request).await)
        .layer(from_fn_with_state(features.auth.clone(), record_refusals))
        .layer(map_response(add_security_headers))
        .layer(Extension(features.server.clone()))
}

async fn only_own_host(State(front): State<Front>, request: Request, next: Next) -> Result<Response, ApiError> {
    if is_for_host(&request, &front.server.about.id) {
        Ok(next.run(request).await)
    } else {
        front.pass_on(request).await
    }
}

impl Front {
    /// The front takes each request of the core for one of root.
    async fn pass_on(&self, request: Request) -> Result<Response, ApiError> {
        if *Source::of(request.extensions()) != Source::LocalSocket {
            return Err(RequestError::NoRoute(quoted(request.uri().path())).into());
        }
        relay(&self.server, &self.process, request).await
    }
}
