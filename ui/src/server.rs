//! The state that all handlers and the accept loop share.

pub(crate) mod answer_limit;
pub(crate) mod clock;
pub(crate) mod connection;
pub(crate) mod host_check;
pub(crate) mod metrics;
pub(crate) mod random;
pub(crate) mod render_limiter;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use access::LoginKey;
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use topology::{Cluster, HostId, Timestamp};

use crate::app::config::Controls;
use crate::app::serve::Https;
use crate::auth::Logins;
use crate::auth::audit::AuditLog;
use crate::auth::failed_logins::FailedLogins;
use crate::auth::nonces::Nonces;
use crate::auth::one_time_codes::OneTimeCodes;
use crate::control::HostControls;
use crate::host_api::terminal::TerminalPlaces;
use crate::host_api::weave_scope::Pipes;
use crate::host_api::{ContainerStates, RunningChanges};
use crate::http::client::TrustedProxies;
use crate::http::fair_limit::FairLimit;
use crate::past::store_metrics::StoreMetrics;
use crate::past::{Past, PastError};
use crate::queries::Questions;
use crate::rpc::gauges::GaugeDemand;
use crate::rpc::streams::PeerStreams;
use crate::rpc::summed_addresses::SummedAddressLists;
use crate::server::clock::{ViewClock, now};
use crate::server::connection::HEADERS_DEADLINE;
use crate::server::host_check::HostNames;
use crate::server::metrics::HttpMetrics;
use crate::server::render_limiter::RenderLimiter;
use crate::views::cache::{VIEWS_MAX, ViewCache};
use crate::views::live::{LiveViews, SOCKETS_MAX};
use crate::{App, EmbedOrigin, History, MeshReport, PeerAbout};

/// Maximum number of open connections, without WebSockets. A browser uses up to six.
const CONNECTIONS_MAX: usize = 1024;

/// Maximum number of requests that render at the same time.
const RENDERS_MAX: usize = 4;

/// Maximum number of API requests that are being answered. Each needs up to 400 KB of memory, most of it for compression.
const ANSWERS_MAX: usize = 64;

/// Maximum number of logs that clients read at the same time. Each needs about 200 KB of memory.
const LOGS_MAX: usize = 64;

/// Maximum number of logs that the clients of one other peer read at the same time. That peer can open 64 streams to this one, and needs
/// some for terminals and short requests.
pub(crate) const LOGS_PER_PEER_MAX: usize = 32;

/// Maximum number of other peers that get the gauges of this host. Each needs about 400 KB of memory, most of it for compression.
/// This is half of the connections that the peers in one network can open, so that terminals and controls always get one.
const GAUGE_READERS_MAX: usize = 32;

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

/// State that all handlers share.
pub(crate) struct ServerState {
    pub(crate) about: PeerAbout,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) peers: watch::Receiver<Arc<MeshReport>>,
    pub(crate) started: Timestamp,
    /// The time of `cluster`. It stands still if the server shows a file.
    pub(crate) clock: ViewClock,
    pub(crate) history: History,
    /// See [`History::file_period`].
    pub(crate) file_period: Option<(Timestamp, Timestamp)>,
    /// `None` if there is no recording.
    pub(crate) past: Option<Arc<Past>>,
    pub(crate) store_metrics: StoreMetrics,
    pub(crate) questions: Questions,
    pub(crate) views: ViewCache,
    pub(crate) summed_addresses: SummedAddressLists,
    pub(crate) live: Arc<LiveViews>,
    pub(crate) metrics: Arc<HttpMetrics>,
    pub(crate) renders: RenderLimiter,
    /// Open WebSockets.
    pub(crate) sockets: Arc<FairLimit>,
    /// Open connections without WebSockets.
    pub(crate) connections: Arc<FairLimit>,
    /// See [`ServerLimits::headers_deadline`].
    pub(crate) headers_deadline: Duration,
    /// API requests that are being answered (`answer_limit`).
    pub(crate) answers: Arc<FairLimit>,
    /// Logs that clients are reading.
    pub(crate) logs: Arc<FairLimit>,
    /// Other peers that get the gauges of this host.
    pub(crate) gauge_readers: Arc<FairLimit>,
    /// `None` if this peer fetches no gauges from other hosts.
    pub(crate) gauge_demand: Option<GaugeDemand>,
    pub(crate) container_states: ContainerStates,
    /// See [`App::reporting_viewers`].
    pub(crate) viewed_at: watch::Sender<Option<std::time::Instant>>,
    /// Changes of containers that have not ended.
    pub(crate) changes: Arc<RunningChanges>,
    pub(crate) terminals: Arc<TerminalPlaces>,
    pub(crate) pipes: Arc<Pipes>,
    pub(crate) logins: Logins,
    /// Acts on the containers and processes of this host.
    pub(crate) host: Arc<dyn HostControls>,
    /// Opens streams to other peers.
    pub(crate) peer_streams: Arc<dyn PeerStreams>,
    /// Signs the requests to other hosts, see [`Controls::operator`].
    pub(crate) operator: Option<LoginKey>,
    pub(crate) audit: Option<AuditLog>,
    /// `None` if the peer has no certificate.
    pub(crate) https: Option<Https>,
    pub(crate) proxies: TrustedProxies,
    pub(crate) host_names: HostNames,
    pub(crate) embed_origins: Vec<EmbedOrigin>,
    /// Connections, WebSockets and tasks of live views. The server waits for them at shutdown.
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
}

impl ServerState {
    /// The name of this host, as the map shows it now.
    pub(crate) fn hostname(&self) -> String {
        let cluster = self.cluster.borrow();
        let own = HostId::new(&self.about.id).ok().and_then(|id| cluster.host(&id));
        let name = own.map(|entry| &entry.graph.host.name).filter(|name| !name.is_empty());
        name.unwrap_or(&self.about.hostname).clone()
    }

    /// The recording, or the error for requests that need one.
    pub(crate) fn past(&self) -> Result<&Arc<Past>, PastError> {
        self.past.as_ref().ok_or(PastError::NotStored)
    }

    /// Reports that a client or a peer looks at the gauges of this host.
    pub(crate) fn note_viewer(&self) {
        self.viewed_at.send_replace(Some(std::time::Instant::now()));
    }

    pub(crate) fn new(app: App, https: Option<Https>, stop: CancellationToken) -> Self {
        let App {
            about,
            cluster,
            peers,
            mut registry,
            access,
            controls,
            summed_addresses,
            fetched_gauges,
            viewed_at,
            history,
            map_hosts,
            limits,
            ..
        } = app;
        let Controls { host, peers: peer_streams, operator, audit, .. } = controls;
        let logins = Logins {
            verifier: controls.verifier,
            key: controls.key,
            limit: controls.limit,
            view_without_login: controls.view_without_login,
            proxy_login: controls.proxy_login,
            revoked: controls.revoked,
            codes: OneTimeCodes::default(),
            nonces: Nonces::default(),
            failed: FailedLogins::default(),
        };
        let file_period = history.file_period();
        let clock = file_period.map_or(ViewClock::Wall, |(_, end)| ViewClock::stopped(end));
        let store_metrics = StoreMetrics::new(&mut registry);
        let metrics = Arc::new(HttpMetrics::new(registry, &about));
        let tasks = TaskTracker::new();
        Self {
            about,
            started: now(),
            clock,
            file_period,
            past: Past::new(&history, metrics.clone()).map(Arc::new),
            history,
            store_metrics,
            questions: Questions::new(map_hosts),
            views: ViewCache::new(cluster.clone(), metrics.clone(), VIEWS_MAX),
            live: Arc::new(LiveViews::new(cluster.clone(), clock, tasks.clone(), metrics.clone(), limits.live_renders)),
            summed_addresses: SummedAddressLists::new(summed_addresses),
            cluster,
            peers,
            metrics,
            renders: RenderLimiter::new(limits.renders),
            sockets: FairLimit::new(limits.sockets),
            connections: FairLimit::new(within_file_limit(limits.connections)),
            headers_deadline: limits.headers_deadline,
            answers: FairLimit::new(ANSWERS_MAX),
            logs: FairLimit::new(LOGS_MAX),
            gauge_readers: FairLimit::new(GAUGE_READERS_MAX),
            gauge_demand: fetched_gauges.map(GaugeDemand::new),
            container_states: ContainerStates::default(),
            changes: Arc::default(),
            viewed_at,
            terminals: Arc::default(),
            pipes: Arc::default(),
            logins,
            host,
            peer_streams,
            operator,
            audit,
            https,
            host_names: HostNames::new(&access.host_names),
            embed_origins: access.embed_origins,
            proxies: TrustedProxies(access.trusted_proxies),
            tasks,
            stop,
        }
    }
}

/// Connections may use a quarter of the files that this process can open. Otherwise one client could use up the files before it
/// reaches the limit of connections.
fn within_file_limit(connections: usize) -> usize {
    let files = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok());
    files.map_or(connections, |files| connections.min(files / 4))
}

impl fmt::Debug for ServerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerState").field("about", &self.about).finish_non_exhaustive()
    }
}
