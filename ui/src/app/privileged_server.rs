//! The server of the privileged process. It has only the routes that need privileges or keys, and no port.
//!
//! ```text
//! network, other peers ──▶ sandboxed ── logins, controls, checks of tokens ──▶ privileged ◀── local socket
//!                            ▲                                                    │
//!                            └─────────────── root's other requests ──────────────┘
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
use crate::host_api::routes::{is_for_host, privileged_routes};
use crate::http::error::{ApiError, RequestError, quoted};
use crate::http::other_process::{OtherProcess, ProcessLink};
use crate::http::source::Source;
use crate::server::connection::Connections;
use crate::server::relay::{adopt_source, relay};
use crate::server::{Https, Server};
use crate::{App, auth};

/// The source of a request for which the sandboxed process has named none.
const UNKNOWN: Source = Source::Network { address: std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), is_encrypted: false };

/// Serves the sandboxed process and the local socket until `stop` is cancelled. `https` describes the port of the sandboxed process.
///
/// Anyone who can open `local` may do everything on this host, so its file must belong to root and have the mode 0600.
pub async fn serve_privileged(
    app: App,
    https: Option<Https>,
    local: UnixListener,
    sandboxed: ProcessLink,
    stop: CancellationToken,
) {
    let features = Features::new(app, https, stop.clone());
    let state = SandboxedClient { server: features.server.clone(), process: OtherProcess(sandboxed.opened) };
    let connections = Connections::new(features.server.clone(), router(&features, state.clone()));
    let of_sandboxed =
        router(&features, state).merge(auth::privileged_calls::routes(&features.auth)).layer(map_request(adopt_source));
    let of_sandboxed = Connections::new(features.server.clone(), of_sandboxed);
    tokio::select! {
        () = stop.cancelled() => {}
        () = accept_local(&local, &connections) => {}
        () = accept_process(Some(sandboxed.accepted), UNKNOWN, &of_sandboxed) => {}
        () = features.sweep() => {}
    }
    drop(local);
    finish(&features.server).await;
}

#[derive(Clone)]
struct SandboxedClient {
    server: Arc<Server>,
    process: OtherProcess,
}

fn router(features: &Features, sandboxed: SandboxedClient) -> Router {
    let routes = privileged_routes(&features.host_api)
        .route_layer(from_fn_with_state(sandboxed.clone(), only_own_host))
        .merge(auth::routes::routes(&features.auth));
    with_limits(routes.into())
        .fallback(async move |request: Request| sandboxed.pass_on(request).await)
        .layer(from_fn_with_state(features.auth.clone(), record_refusals))
        .layer(map_response(add_security_headers))
        .layer(Extension(features.server.clone()))
}

async fn only_own_host(
    State(sandboxed): State<SandboxedClient>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if is_for_host(&request, &sandboxed.server.about.id) {
        Ok(next.run(request).await)
    } else {
        sandboxed.pass_on(request).await
    }
}

impl SandboxedClient {
    /// The sandboxed process takes each request of the privileged process for one of root.
    async fn pass_on(&self, request: Request) -> Result<Response, ApiError> {
        if *Source::of(request.extensions()) != Source::LocalSocket {
            return Err(RequestError::NoRoute(quoted(request.uri().path())).into());
        }
        relay(&self.server, &self.process, request).await
    }
}
