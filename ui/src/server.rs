//! The shared state of all features: the cluster, the clock, the common limits and the shutdown.

pub(crate) mod clock;
pub(crate) mod connection;
pub(crate) mod host_check;
pub(crate) mod metrics;
pub(crate) mod random;
pub(crate) mod relay;
pub(crate) mod render_limiter;
pub(crate) mod response_limit;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::peers::ReportedLiveness;
use axum::extract::FromRequestParts;
use axum::http::header::ETAG;
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use topology::{Cluster, HostId, Timestamp};

use crate::http::client::{Client, TrustedProxies};
use crate::http::encoding::etag;
use crate::http::error::RequestError;
use crate::http::fair_limit::{FairLimit, Permit};
use crate::http::source::{Relayed, Source};
use crate::past::stores::History;
use crate::server::connection::HEADERS_DEADLINE;
use crate::server::host_check::HostNames;
use crate::server::metrics::HttpMetrics;
use crate::server::render_limiter::RenderLimiter;
use crate::{CertificateError, MeshReport, PeerAbout, Tls};

/// Maximum number of open connections, without WebSockets. A browser uses up to six.
const CONNECTIONS_MAX: usize = 1024;

/// Maximum number of open WebSockets and event streams.
pub(crate) const SOCKETS_MAX: usize = 256;

/// Maximum number of requests that render at the same time.
const RENDERS_MAX: usize = 4;

/// Maximum number of API requests that are being served. Each needs up to 400 KB of memory, most of it for compression.
pub(crate) const RESPONSES_MAX: usize = 64;

/// The limits that differ between a peer and the parts of the [hosted service](crate::hosted).
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerLimits {
    /// Open connections, without WebSockets.
    pub(crate) connections: usize,
    /// Time until the headers of the next request must have arrived. It also closes idle connections.
    pub(crate) headers_deadline: Duration,
    /// Open WebSockets and event streams.
    pub(crate) sockets: usize,
    /// Requests that render at the same time.
    pub(crate) renders: usize,
    /// Live views that render at the same time.
    pub(crate) live_renders: usize,
}

impl Default for ServerLimits {
    fn default() -> Self {
        Self {
            connections: CONNECTIONS_MAX,
            headers_deadline: HEADERS_DEADLINE,
            sockets: SOCKETS_MAX,
            renders: RENDERS_MAX,
            live_renders: SOCKETS_MAX,
        }
    }
}

/// The data that people need to use the HTTPS server.
#[derive(Clone, Debug)]
pub struct Https {
    pub(crate) port: u16,
    /// See [`Tls::fingerprint`].
    pub(crate) fingerprint: String,
}

impl Https {
    /// Describes a server on this port.
    ///
    /// # Errors
    /// If its certificate cannot be used.
    pub fn new(port: u16, tls: &Tls) -> Result<Self, CertificateError> {
        Ok(Self { port, fingerprint: tls.fingerprint()? })
    }
}

/// The kind of hosts that the map of a server shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MapHosts {
    /// Peers, which respond to queries.
    Peers,
    /// The hosts of a tenant. They do not respond to the hosted service.
    OfTenant,
    /// Made-up hosts.
    Demo,
}

/// The state that all features share.
pub(crate) struct Server {
    pub(crate) about: PeerAbout,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) hosts: MapHosts,
    /// See [`DemoPast::hosts`](crate::DemoPast::hosts).
    pub(crate) demo_hosts: BTreeMap<HostId, History>,
    pub(crate) peers: watch::Receiver<Arc<MeshReport>>,
    pub(crate) started: Timestamp,
    pub(crate) metrics: Arc<HttpMetrics>,
    pub(crate) renders: RenderLimiter,
    /// Open WebSockets.
    pub(crate) sockets: FairLimit,
    /// Open connections without WebSockets.
    pub(crate) connections: FairLimit,
    /// See [`ServerLimits::headers_deadline`].
    pub(crate) headers_deadline: Duration,
    /// API requests that are being served (`response_limit`).
    pub(crate) responses: FairLimit,
    /// `None` if the peer has no certificate.
    pub(crate) https: Option<Https>,
    pub(crate) proxies: TrustedProxies,
    pub(crate) untrusted: limits::UntrustedAddresses,
    /// Connections, WebSockets and tasks of live views. The server waits for them at shutdown.
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    pub(crate) host_names: HostNames,
}

impl Server {
    /// The server that has received the request with these extensions.
    pub(crate) fn of(extensions: &Extensions) -> &Self {
        extensions.get::<Arc<Self>>().expect("the router adds it to each request")
    }

    /// The name of this host, as the map shows it now.
    pub(crate) fn hostname(&self) -> String {
        let cluster = self.cluster.borrow();
        let own = HostId::new(&self.about.id).ok().and_then(|id| cluster.host(&id));
        let name = own.map(|entry| &entry.graph.host.name).filter(|name| !name.is_empty());
        name.unwrap_or(&self.about.hostname).clone()
    }

    /// The address of the client of a request, if it is untrusted. The mesh has already checked the address of a peer.
    pub(crate) fn untrusted_address(&self, request: &Parts) -> Option<IpAddr> {
        if let Some(Relayed { untrusted_address, .. }) = request.extensions.get() {
            return *untrusted_address;
        }
        let Source::Network { address, .. } = Source::of(&request.extensions) else { return None };
        let client = self.proxies.client_address(*address, &request.headers);
        self.untrusted.contains(client).then_some(client)
    }

    /// Whether another host has the name of this one.
    pub(crate) fn has_namesake(&self, request: &Parts) -> bool {
        if let Some(Relayed { has_namesake, .. }) = request.extensions.get() {
            return *has_namesake;
        }
        let mesh = self.peers.borrow();
        let mut others = mesh.peers.iter().filter(|peer| !peer.is_self && peer.life != ReportedLiveness::Gone);
        others.any(|peer| peer.host.eq_ignore_ascii_case(&self.about.hostname))
    }

    /// Counts a WebSocket or an event stream of this client.
    pub(crate) fn admit_socket(&self, client: Client) -> Result<Permit, RequestError> {
        self.sockets.take(client).ok_or_else(|| RequestError::TooManySockets(self.sockets.max()))
    }

    /// Responds with 304 if the client has the same document. The ETag is a hash of the document. This is for documents that have no version,
    /// or that change less often than the cluster.
    pub(crate) fn if_changed(&self, headers: &HeaderMap, document: impl Hash + IntoResponse) -> Response {
        let mut hasher = DefaultHasher::new();
        document.hash(&mut hasher);
        let tag = format!("W/\"{:x}-{:x}\"", self.started.0, hasher.finish());
        if etag::is_known(headers, &tag) {
            return (StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response();
        }
        ([(ETAG, tag)], document).into_response()
    }
}

impl<S: Sync> FromRequestParts<S> for Client {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Source::of(&parts.extensions).client(&Server::of(&parts.extensions).proxies, &parts.headers))
    }
}

/// Connections may use a quarter of the files that this process can open. Otherwise one client could use up the files before it
/// reaches the limit of connections.
pub(crate) fn within_file_limit(connections: usize) -> usize {
    let files = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok());
    files.map_or(connections, |files| connections.min(files / 4))
}
