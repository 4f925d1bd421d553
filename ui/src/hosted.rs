//! The web server of the hosted service, which shows the maps of many tenants on one port.
//!
//! ```text
//! port ─▶ Gateway ─▶ the caller's router ─▶ Gateway::admit ─┬─ no token ──────────────▶ the files of the page
//!                    finds the tenant                       └─ token of this tenant ──▶ TenantSite: the routes of a peer
//! ```
//!
//! Each [`TenantSite`] has the whole state of a server for itself: cluster, caches, live views and limits. The [`Gateway`] has no
//! cluster. So no handler can reach the data of a second tenant.

mod invitation;
mod request_limit;
mod routes;
mod tenant_site;

use std::net::{IpAddr, Ipv4Addr};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use access::{AccessTokenId, TokenKey};
use axum::Router;
use axum::extract::Request;
use axum::http::Extensions;
use axum::middleware::{from_fn_with_state, map_response};
use axum::response::{IntoResponse as _, Response};
use hyper::service::Service as _;
use hyper::upgrade::OnUpgrade;
use hyper_util::service::TowerToHyperService;
use ipnet::IpNet;
use rpc::streams::ByteStream;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

pub use crate::auth::single_sign_on::{MEMBER_SESSION_MAX, TenantMembers};
pub use request_limit::RequestPermit;
use request_limit::{RequestLimit, limit_requests};
pub use tenant_site::{TenantSite, TenantSiteConfig};

use crate::app::features::Features;
use crate::app::{router, serve};
use crate::auth::credentials;
use crate::http::client::Client;
use crate::http::error::ApiError;
use crate::http::fair_limit::FairLimit;
use crate::http::source::{RequestConnection, Source};
use crate::server::connection::Connections;
use crate::{Access, App, CertificateError, PeerAbout, Registry, Tls};

/// Maximum number of open connections of all tenants, without WebSockets.
const CONNECTIONS_MAX: usize = 8192;

/// Time after which an idle connection is closed. Load balancers use idle connections for up to a minute, and respond with 502 if the server
/// closes one at the wrong moment.
const IDLE_MAX: Duration = Duration::from_secs(75);

/// Delay of the response to a client that keeps sending refused tokens. Together with the limit of requests in progress, it limits the
/// signatures that are checked for this client.
const GUESSING_PAUSE: Duration = Duration::from_secs(1);

/// Accepts the connections of all tenants, and responds to everything that needs no tenant.
pub struct Gateway {
    /// A server without hosts, which accepts no token.
    public: Features,
    public_routes: Router,
    tls: Option<TlsAcceptor>,
    requests: RequestLimit,
}

/// The sender of a request, after the headers of trusted proxies were considered.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    /// Its address, or the first address of its IPv6 network.
    pub address: IpAddr,
    /// Whether it has used HTTPS.
    pub is_https: bool,
    /// Whether it has used HTTPS, or runs on this machine.
    pub is_private: bool,
}

impl Gateway {
    /// Creates a gateway that ends when `stop` is cancelled.
    ///
    /// # Errors
    /// If the certificate cannot be used.
    pub fn new(
        tls: Option<&Tls>,
        trusted_proxies: Vec<IpNet>,
        single_sign_on: Option<crate::SingleSignOn>,
        stop: CancellationToken,
    ) -> Result<Self, CertificateError> {
        let about = PeerAbout { id: String::new(), hostname: String::new(), version: env!("CARGO_PKG_VERSION") };
        let cluster = watch::channel(Default::default()).1;
        let peers = watch::channel(Arc::default()).1;
        let access = Access { trusted_proxies, ..Access::default() };
        let mut app = App::new(about, cluster, peers, Registry::default(), access);
        (app.controls.view_without_login, app.controls.single_sign_on) = (false, single_sign_on);
        (app.limits.connections, app.limits.headers_deadline) = (CONNECTIONS_MAX, IDLE_MAX);
        let public = Features::new(app, None, stop);
        let tls = tls.map(serve::acceptor).transpose()?;
        let public_routes = routes::public(&public);
        let requests = RequestLimit::new(public.server.clone());
        Ok(Self { public, public_routes, tls, requests })
    }

    /// Passes all requests to `routes` until the gateway is stopped. `from_processes` are authenticated connections of other processes
    /// of the service. They count as a trusted proxy.
    pub async fn serve(
        &self,
        listener: TcpListener,
        mut from_processes: mpsc::Receiver<Box<dyn ByteStream>>,
        routes: Router,
    ) {
        let routes = routes.layer(from_fn_with_state(self.requests.clone(), limit_requests));
        let connections =
            Connections::new(self.public.server.clone(), routes.layer(map_response(router::add_security_headers)));
        let accept_processes = async {
            // The other processes limit their own clients. So no client can use up the connections between processes.
            let address = IpAddr::from(Ipv4Addr::LOCALHOST);
            let unlimited = FairLimit::new(usize::MAX);
            while let Some(stream) = from_processes.recv().await
                && let Some(permit) = unlimited.take(Client::at(address))
            {
                connections.serve(stream, Source::Network { address, is_encrypted: false }, permit);
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = self.public.server.stop.cancelled() => {}
            () = serve::accept_network(&listener, self.tls.as_ref(), &connections) => {}
            () = accept_processes => {}
        }
        drop(listener);
        serve::finish(&self.public.server).await;
    }

    /// A permit for work that an untrusted client at this address has started without a request. `None` if the limit is reached.
    #[must_use]
    pub fn permit(&self, address: IpAddr) -> Option<RequestPermit> {
        self.requests.take(Client::at(address))
    }

    /// The sender of a request that [`Gateway::serve`] has accepted.
    #[must_use]
    pub fn sender(&self, request: &Request) -> Sender {
        let source = Source::of(request.extensions());
        let proxies = &self.public.server.proxies;
        let headers = request.headers();
        Sender {
            address: source.client(proxies, headers).address(),
            is_https: source.is_https(proxies, headers),
            is_private: source.is_private(proxies, headers),
        }
    }

    /// Whether a path below a tenant is one of those for [`Gateway::sign_in`].
    #[must_use]
    pub fn is_sign_in(path: &str) -> bool {
        path.starts_with("/api/sign-in")
    }

    /// Responds to a step of single sign-on. Each process of the service can do this.
    pub async fn sign_in(&self, mut request: Request, tenant: TenantMembers) -> Response {
        request.extensions_mut().insert(Arc::new(tenant));
        respond(&self.public_routes, request).await
    }

    /// Returns the request if it has a valid invitation of the tenant whose key is `key`. Responds to all other requests: with a file of
    /// the page, or with an error. The path of the request must be relative to the tenant, such as `/api/topology`.
    pub async fn admit(
        &self,
        mut request: Request,
        key: impl FnOnce() -> TokenKey,
        is_revoked: impl FnOnce(AccessTokenId) -> bool,
    ) -> ControlFlow<Response, Request> {
        // The site of a tenant knows no provider, but must tell the page that it can renew a session.
        if let Some(sign_on) = &self.public.auth.single_sign_on {
            request.extensions_mut().insert(sign_on.clone());
        }
        let error = match credentials::token(request.headers()) {
            Ok(None) => return ControlFlow::Break(respond(&self.public_routes, request).await),
            Ok(Some(token)) => match invitation::verify(&token, &key(), is_revoked) {
                Ok(()) => return ControlFlow::Continue(request),
                Err(error) => ApiError::from(error),
            },
            Err(error) => error,
        };
        let client = Client::at(self.sender(&request).address);
        let failed = &self.public.auth.failed;
        failed.count(client);
        if failed.must_wait(client) {
            tokio::time::sleep(GUESSING_PAUSE).await;
        }
        ControlFlow::Break(error.into_response())
    }
}

/// Lets `routes` response a request that another router has received.
async fn respond(routes: &Router, mut request: Request) -> Response {
    // The other router has stored its route and its parameters in the extensions. They would be mixed with those of `routes`.
    let mut outer = std::mem::take(request.extensions_mut());
    let inner: &mut Extensions = request.extensions_mut();
    inner.insert(RequestConnection::of(&outer).clone());
    if let Some(upgrade) = outer.remove::<OnUpgrade>() {
        inner.insert(upgrade);
    }
    if let Some(tenant) = outer.remove::<Arc<TenantMembers>>() {
        inner.insert(tenant);
    }
    if let Some(sign_on) = outer.remove::<crate::SingleSignOn>() {
        inner.insert(sign_on);
    }
    let Ok(response) = TowerToHyperService::new(routes.clone()).call(request).await;
    response
}
