//! The HTTP server of a peer: the JSON API, the WebSockets that keep browsers up to date, metrics, and the embedded page.
//! It contains no rendering rules. [`topology`] renders the views, and [`rpc`] sends the requests to other peers.
//!
//! Each feature is a folder with its own state and a file `routes.rs`. A module imports only modules in the rows below its own, except
//! that `map` and `status` also use `past`, and `status` uses `page` and `map`.
//!
//! | module | purpose |
//! | --- | --- |
//! | [`hosted`] | one server for each tenant of the hosted service |
//! | `app` | connects the features, merges their routes, accepts connections |
//! | `map`, `past`, `queries`, `host_api`, `peer_api`, `status`, `page`, `mcp` | the features |
//! | `outages`, `settings` | the outage tracker and the shared settings, which several features read |
//! | `views` | cached views and live views |
//! | `auth` | tokens, roles and the audit log |
//! | `server` | what all features share: cluster, clock, limits, shutdown |
//! | `http` | building blocks of requests and responses |
//!
//! The cluster arrives through a [`tokio::sync::watch`]. Each reader takes a cheap copy of the cluster. All copies share the
//! facts, and a reader never waits for the writer.
//!
//! Each live view belongs to one task, which updates the view when the cluster changes. The task sends the same message to
//! every socket, and writes it as JSON only once. The task gives a new socket a snapshot and a receiver for all
//! later diffs in one step, so the socket misses no diff and gets none twice.
//!
//! One router responds to requests from the network, from the local socket and from other peers. People need a token to control
//! containers, processes and hosts. The peer of the target host checks the token and acts. All other peers forward the request to it.
//!
//! ```text
//! HTTP, HTTPS ──┐                               ┌─ map
//! local socket ─┼─▶ router ─▶ token and role ──┼─ controls of this host ─▶ HostControls
//! other peers ──┘                               └─ other hosts ─▶ PeerStreams
//! ```
//!
//! On a host, [`serve`] runs in the sandboxed process, which leaves tokens and controls to [`serve_privileged`].
//!
//! Everything that clients can use up has a limit: connections, WebSockets, live views, cached views, concurrent renders,
//! responses and unsent messages. Clients share the limits on connections, WebSockets, live views and responses fairly
//! (`http::fair_limit`). Requests, writes and silent clients have time limits. The constants are next to the code that they
//! limit. Clients share the compressed text of a response, so a client that does not read costs little memory.
#![forbid(unsafe_code)]

mod app;
mod auth;
mod host_api;
pub mod hosted;
mod http;
mod map;
mod mcp;
mod no_controls;
mod outages;
mod page;
mod past;
mod peer_api;
mod queries;
mod server;
mod settings;
mod status;
mod views;

use std::sync::Arc;

use api::sites::CheckResults;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use topology::Cluster;
use topology::cluster::aggregates::AggregatedAddresses;

use server::{MapHosts, ServerLimits};

pub use api::peers::MeshReport;
pub use app::config::Controls;
pub use app::privileged_server::serve_privileged;
pub use app::serve::{Listeners, serve};
pub use auth::audit::AuditLog;
pub use auth::identity_provider::{Fetch, IdentityProvider};
pub use auth::known_tokens::KnownTokens;
pub use auth::revoked::{RevokedToken, RevokedTokens};
pub use auth::single_sign_on::SingleSignOn;
pub use http::certificate::{CertificateError, Tls, VALID_DAYS as CERTIFICATE_DAYS};
pub use http::other_process::ProcessLink;
pub use no_controls::NoControls;
pub use openidconnect::{ClientId, IssuerUrl, RedirectUrl};
pub use outages::ProblemLog;
pub use page::embedding::{EmbedOrigin, EmbedOriginError};
pub use page::has_page;
pub use past::stores::{DemoPast, History};
pub use prometheus_client::registry::Registry;
pub use rpc::clocks::ClockRequests;
pub use rpc::metrics::FetchedMetrics;
pub use server::Https;
pub use server::metrics::{MEDIA_TYPE as METRICS_MEDIA_TYPE, encoded as encoded_metrics};
pub use settings::SharedSettings;
pub use status::Notifications;

/// The peer's description of itself at `/api`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAbout {
    /// The peer ID as text.
    pub id: String,
    /// Name of the host at the start. The name in the facts of the host replaces it.
    pub hostname: String,
    /// Version of `scope`.
    pub version: &'static str,
}

/// The host names under which the server responds, the proxies that it trusts, and the sites that may embed its page.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Access {
    /// Names of this host, without port. The server also responds under `localhost` and all IP addresses. It refuses other
    /// names, so that a page of another site cannot read the map by DNS rebinding.
    pub host_names: Vec<String>,
    /// Networks of reverse proxies that may name the client in `X-Forwarded-For` or `Forwarded`. Proxies on this machine are
    /// always trusted.
    pub trusted_proxies: Vec<IpNet>,
    /// The sites that may show the page in a frame.
    pub embed_origins: Vec<EmbedOrigin>,
    /// The clients that need a token in spite of [`Controls::view_without_login`].
    #[serde(skip)]
    pub untrusted: limits::UntrustedAddresses,
}

/// The data that the server shows: the peer, its cluster and the mesh.
#[derive(Debug)]
pub struct App {
    about: PeerAbout,
    cluster: watch::Receiver<Cluster>,
    peers: watch::Receiver<Arc<MeshReport>>,
    registry: Registry,
    access: Access,
    controls: Controls,
    privileged: Option<http::other_process::OtherProcess>,
    sign_in_issuer: Option<IssuerUrl>,
    assignments: watch::Sender<std::collections::BTreeSet<topology::ClusterId>>,
    aggregated_addresses: watch::Receiver<Arc<AggregatedAddresses>>,
    check_results: watch::Receiver<Arc<CheckResults>>,
    fetched_metrics: Option<mpsc::Sender<FetchedMetrics>>,
    viewed_at: watch::Sender<Option<std::time::Instant>>,
    leave_asked_at: watch::Sender<Option<std::time::Instant>>,
    clock_requests: Option<ClockRequests>,
    problems: Arc<ProblemLog>,
    notifications: Option<Arc<dyn Notifications>>,
    history: History,
    demo_past: DemoPast,
    is_tenant: bool,
    map_hosts: MapHosts,
    limits: ServerLimits,
}

impl App {
    /// Creates an app that always shows the newest values of `cluster` and `peers`. `registry` holds the metrics of the
    /// other parts of the peer. `/metrics` returns them together with the metrics of this crate.
    #[must_use]
    pub fn new(
        about: PeerAbout,
        cluster: watch::Receiver<Cluster>,
        peers: watch::Receiver<Arc<MeshReport>>,
        registry: Registry,
        access: Access,
    ) -> Self {
        let controls = Controls::none(&about);
        let aggregated_addresses = watch::channel(Arc::default()).1;
        Self {
            about,
            cluster,
            peers,
            registry,
            access,
            assignments: watch::Sender::default(),
            controls,
            aggregated_addresses,
            check_results: watch::channel(Arc::default()).1,
            fetched_metrics: None,
            privileged: None,
            sign_in_issuer: None,
            viewed_at: watch::Sender::default(),
            leave_asked_at: watch::Sender::default(),
            clock_requests: None,
            problems: Arc::default(),
            notifications: None,
            history: History::default(),
            demo_past: DemoPast::default(),
            is_tenant: false,
            map_hosts: MapHosts::Peers,
            limits: ServerLimits::default(),
        }
    }

    /// Creates the app for [`serve_privileged`]. It has no map.
    #[must_use]
    pub fn of_privileged(about: PeerAbout, access: Access, controls: Controls) -> Self {
        Self::new(
            about,
            watch::Sender::default().subscribe(),
            watch::Sender::default().subscribe(),
            Registry::default(),
            access,
        )
        .with_controls(controls)
    }

    /// Lets details show the single addresses in the aggregates of this host.
    #[must_use]
    pub fn with_aggregated_addresses(self, aggregated_addresses: watch::Receiver<Arc<AggregatedAddresses>>) -> Self {
        Self { aggregated_addresses, ..self }
    }

    /// Gives the sites of this host their uptimes and response times.
    #[must_use]
    pub fn with_check_results(self, check_results: watch::Receiver<Arc<CheckResults>>) -> Self {
        Self { check_results, ..self }
    }

    /// Sends the current time to `viewed_at` at least once a second while a client or a peer looks at the metrics of this host.
    #[must_use]
    pub fn reporting_viewers(self, viewed_at: watch::Sender<Option<std::time::Instant>>) -> Self {
        Self { viewed_at, ..self }
    }

    /// Sends the current time to `leave_asked_at` when root says that this host is about to leave the mesh.
    #[must_use]
    pub fn reporting_leave(self, leave_asked_at: watch::Sender<Option<std::time::Instant>>) -> Self {
        Self { leave_asked_at, ..self }
    }

    /// Fetches the metrics of other hosts while somebody looks at the map. The receiver of `fetched` must put them into the cluster.
    #[must_use]
    pub fn fetching_metrics(self, fetched: mpsc::Sender<FetchedMetrics>) -> Self {
        Self { fetched_metrics: Some(fetched), ..self }
    }

    /// Measures the clocks of other hosts on request.
    #[must_use]
    pub fn measuring_clocks(self, requests: ClockRequests) -> Self {
        Self { clock_requests: Some(requests), ..self }
    }

    /// Lets root test the notifications, and feeds the log of problems that they read.
    #[must_use]
    pub fn with_notifications(self, notifications: Arc<dyn Notifications>, problems: Arc<ProblemLog>) -> Self {
        Self { notifications: Some(notifications), problems, ..self }
    }

    /// Passes on the clusters that a hosted service tells this host to watch.
    #[must_use]
    pub fn taking_assignments(
        self,
        assignments: watch::Sender<std::collections::BTreeSet<topology::ClusterId>>,
    ) -> Self {
        Self { assignments, ..self }
    }

    /// Shows the past, and responds to queries about it.
    #[must_use]
    pub fn with_history(self, history: History) -> Self {
        Self { history, ..self }
    }

    /// Says that the hosts on the map are made up, so that the server does not ask them about their history.
    #[must_use]
    pub fn showing_demo(self, demo_past: DemoPast) -> Self {
        Self { map_hosts: MapHosts::Demo, demo_past, ..self }
    }

    /// For a sandboxed process: names the provider at which its privileged process signs people in, so that the page may renew a session in a frame.
    #[must_use]
    pub fn signing_in_at(self, sign_in_issuer: Option<IssuerUrl>) -> Self {
        Self { sign_in_issuer, ..self }
    }

    /// Lets people log in and control hosts. Without this, everybody can see the map, and nobody can do more.
    #[must_use]
    pub fn with_controls(self, controls: Controls) -> Self {
        Self { controls, ..self }
    }
}
