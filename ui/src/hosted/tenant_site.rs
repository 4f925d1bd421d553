//! The page and the API of one tenant. It has no port: the gateway passes requests to it.

use std::sync::Arc;

use access::{AccessTokenId, Role, TokenKey};
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use jiff::Timestamp;
use rpc::streams::PeerStreams;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{Instrument as _, warn};

use super::{invitation, routes};
use crate::app::features::Features;
use crate::server::clock::token_time;
use crate::server::{MapHosts, ServerLimits};
use crate::{App, Controls, RevokedToken};

/// Number of requests of a tenant that render at the same time, and number of live views that do. So a tenant renders on at most two
/// threads.
const RENDERS_MAX: usize = 1;

/// The settings of a [`TenantSite`] that are not in its [`App`].
pub struct TenantSiteConfig {
    /// The key that has signed the invitations.
    pub key: TokenKey,
    /// Opens streams to the hosts, for their metrics and details.
    pub hosts: Arc<dyn PeerStreams>,
    /// Maximum number of open live views. A browser tab has one.
    pub browsers_max: usize,
    /// Has the ended problems. The site only reads it.
    pub problems: Arc<crate::ProblemLog>,
    /// The settings of the tenant. An invitation with the role `lifecycle` can write them, and they stay in the service.
    pub settings: crate::SharedSettings,
}

/// The page and the API of one tenant. Dropping it closes its WebSockets.
pub struct TenantSite {
    features: Features,
    routes: Router,
    _running: DropGuard,
}

impl TenantSite {
    /// Starts to serve `app`. The site also ends when `stop` is cancelled.
    #[must_use]
    pub fn start(mut app: App, config: TenantSiteConfig, stop: &CancellationToken) -> Self {
        let TenantSiteConfig { key, hosts, browsers_max, problems, settings } = config;
        app.problems = problems;
        app.is_tenant = true;
        app.controls = Controls {
            verifier: Arc::new(invitation::verifier(&key)),
            key,
            peers: hosts,
            limit: Role::Lifecycle,
            settings,
            view_without_login: false,
            ..Controls::none(&app.about)
        };
        app.limits =
            ServerLimits { sockets: browsers_max, renders: RENDERS_MAX, live_renders: RENDERS_MAX, ..app.limits };
        app.map_hosts = MapHosts::OfTenant;
        let clock_requests = app.clock_requests.take();
        let stop = stop.child_token();
        let features = Features::new(app, None, stop.clone());
        let maintained = features.clone();
        let maintenance = async move { maintained.maintain(clock_requests).await };
        tokio::spawn(stop.clone().run_until_cancelled_owned(maintenance).in_current_span());
        Self { routes: routes::of_tenant(&features), features, _running: stop.drop_guard() }
    }

    /// Responds to a request that [`Gateway::admit`](super::Gateway::admit) has returned.
    pub async fn respond(&self, request: Request) -> Response {
        super::respond(&self.routes, request).await
    }

    /// The current cluster.
    #[must_use]
    pub fn cluster(&self) -> topology::Cluster {
        self.features.server.cluster.borrow().clone()
    }

    /// Number of open live views.
    #[must_use]
    pub fn viewers(&self) -> usize {
        self.features.server.sockets.taken()
    }

    /// Closes the live views of revoked invitations. Each has its number and its end.
    pub fn revoke(&self, invitations: &[(AccessTokenId, Timestamp)]) {
        let revoked = &self.features.auth.revoked;
        let now = token_time();
        let known = revoked.changes();
        for &(id, expires) in
            invitations.iter().filter(|(id, expires)| *expires > now && !known.borrow().contains_key(id))
        {
            if let Err(error) = revoked.add(RevokedToken { id, expires, statement: None, all: false }, now) {
                warn!(%error, "the open pages of a revoked invitation stay open");
            }
        }
    }
}
