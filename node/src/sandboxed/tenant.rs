//! The peer that a service has in the mesh of one tenant. It consists of tasks on the caller's runtime. It has no thread and no
//! file, so one process can run thousands of these peers.
//!
//! ```text
//! hosts, viewers ══ TenantAcceptor ══ network ── TenantHub: Mesh ┄┄ while a MapGuard exists ┄┄ MeshMap ── ui::App
//! ```
//!
//! While nobody looks at the map, the peer only stores the encoded facts and relays them to viewers.

mod assignments;
mod hub;
mod problem_watch;
mod summary;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use gossip::mesh::{Mesh, Role};
use gossip::wire::signing::Ed25519;
use gossip::{Epoch, OriginId, PeerId, ReplicaLimits};
use gossip_net::service::{
    Keypair, StreamOpener, TenantAcceptor, TenantId, TenantNetwork, TenantNetworkConfig, start_tenant,
};
use rpc::streams::PeerStreams;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::task::AbortOnDropHandle;
use tracing::{Instrument as _, error_span};

use crate::sandboxed::hub::MapChannels;
use crate::sandboxed::network::Links;
use crate::sandboxed::requests::ServiceStreams;
use crate::sandboxed::roster::SharedRoster;
use crate::shared::identity::MESH_TIME_AT_START;
use hub::{MapRequest, TenantHub};
pub use problem_watch::{ProblemWatch, TenantTarget};
pub use summary::TenantSummary;

/// Bytes per second that each tenant may send. This is enough for the terminals and logs of its operators.
const BYTES_PER_SECOND_BASE: usize = 1 << 20;

/// Further bytes per second for each host that a tenant may have. A snapshot of an ordinary host has about 25 KB. So all hosts of a
/// full tenant can send their facts again within three seconds. Their changes need less than a tenth of this rate.
const BYTES_PER_SECOND_PER_HOST: usize = 8 << 10;

/// Separates the seed of the mesh from other secrets that are derived from the peer's key.
const SEED_DOMAIN: &[u8] = b"scope tenant run 1";

/// Configuration of a [`TenantPeer`].
#[derive(Clone, Debug)]
pub struct TenantConfig {
    /// The tenant.
    pub id: TenantId,
    /// An ed25519 key. It must be new for each start, because the peer stores no epoch.
    pub keypair: Keypair,
    /// Maximum number of connected hosts.
    pub hosts_max: usize,
    /// Maximum number of connected viewers, which are peers of `scope open`.
    pub viewers_max: usize,
    /// Maximum size of the facts of all hosts, before compression.
    pub fact_bytes_max: usize,
    /// Version of this program.
    pub version: &'static str,
}

/// The service's peer in the mesh of one tenant. Dropping it ends its tasks and connections.
pub struct TenantPeer {
    peer: PeerId,
    version: &'static str,
    acceptor: TenantAcceptor,
    opener: StreamOpener,
    map_requests: mpsc::Sender<MapRequest>,
    /// Whether the mesh has a live peer, or a silent host that a map would show.
    has_peers: Arc<AtomicBool>,
    summary: watch::Receiver<TenantSummary>,
    roster: SharedRoster,
    hub: AbortOnDropHandle<()>,
}

/// The map of a tenant.
pub struct TenantMap {
    /// Shows the cluster, fetches metrics and measures clocks.
    pub app: ui::App,
    /// Opens streams to the hosts. The hosts grant them only the role `view`.
    pub streams: Arc<dyn PeerStreams>,
    /// Keeps the cluster of `app` up to date.
    pub guard: MapGuard,
}

/// The hub keeps a map up to date until this value is dropped.
#[derive(Debug)]
pub struct MapGuard {
    _open: oneshot::Receiver<()>,
}

impl TenantPeer {
    /// Starts the tasks of the peer on the current runtime.
    ///
    /// # Panics
    /// If the key is no ed25519 key.
    #[must_use]
    pub fn start(config: TenantConfig) -> TenantPeer {
        // With this level, warnings name the tenant even if the log leaves out information.
        let span = error_span!("tenant", id = %config.id);
        let _entered = span.enter();
        let mesh = mesh(&config);
        let peer = mesh.origin().peer;
        let TenantConfig { keypair, hosts_max, viewers_max, version, .. } = config;
        let bytes_per_second_max =
            hosts_max.saturating_mul(BYTES_PER_SECOND_PER_HOST).saturating_add(BYTES_PER_SECOND_BASE);
        let TenantNetwork { commands, events, acceptor, opener } =
            start_tenant(TenantNetworkConfig { keypair, hosts_max, viewers_max, bytes_per_second_max });
        let (map_requests, requests) = mpsc::channel(1);
        let has_peers = Arc::<AtomicBool>::default();
        let roster = SharedRoster::new(topology::Timing::REAL, ui::SharedSettings::default());
        let hub = TenantHub::new(
            mesh,
            Links::new(events, commands),
            (acceptor.clone(), opener.clone()),
            requests,
            has_peers.clone(),
            roster.clone(),
        );
        let summary = hub.summary();
        let hub = AbortOnDropHandle::new(tokio::spawn(hub.run().instrument(span.clone())));
        TenantPeer { peer, version, acceptor, opener, map_requests, has_peers, summary, roster, hub }
    }

    /// Takes the connections of hosts and viewers.
    #[must_use]
    pub fn acceptor(&self) -> TenantAcceptor {
        self.acceptor.clone()
    }

    /// Whether no link is open and no silent host is remembered. A host that has announced a leave does not count.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.acceptor.links() == 0 && !self.has_peers.load(Ordering::Relaxed)
    }

    /// Whether the hub has panicked. The caller must drop the peer then.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.hub.is_finished()
    }

    /// Decodes the facts, and returns when the cluster is complete. The cluster stays up to date while its [`MapGuard`] exists. Its
    /// memory is freed when the guard and the app are dropped. Cancel safe.
    ///
    /// A tenant has one map at a time: an earlier map gets no further changes. `None` if the hub has ended, or if a later call has
    /// replaced the map before it was complete.
    pub async fn open_map(&self, about_hostname: String, access: ui::Access) -> Option<TenantMap> {
        let (MapChannels { metrics, clock_requests, cluster, peers }, guard) = self.request_map().await?;
        let streams = Arc::new(ServiceStreams::new(self.opener.clone(), peers.clone()));
        let about = ui::PeerAbout { id: self.peer.to_string(), hostname: about_hostname, version: self.version };
        let app = ui::App::new(about, cluster, peers, ui::Registry::default(), access);
        let app = app.fetching_metrics(metrics).measuring_clocks(clock_requests);
        Some(TenantMap { app, streams, guard })
    }

    /// The settings of the hosts, and those that people have written in the service.
    #[must_use]
    pub fn settings(&self) -> ui::SharedSettings {
        self.roster.settings.clone()
    }

    /// The current state in brief.
    #[must_use]
    pub fn summary(&self) -> TenantSummary {
        self.summary.borrow().clone()
    }

    /// Like [`Self::open_map`], but returns only the current cluster.
    pub async fn cluster(&self) -> Option<topology::Cluster> {
        self.request_map().await.map(|(channels, _guard)| channels.cluster.borrow().clone())
    }

    async fn request_map(&self) -> Option<(MapChannels, MapGuard)> {
        let (response, responded) = oneshot::channel();
        let (open, guard) = oneshot::channel();
        self.map_requests.send(MapRequest { response, open }).await.ok()?;
        Some((responded.await.ok()?, MapGuard { _open: guard }))
    }
}

impl std::fmt::Debug for TenantPeer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TenantPeer").field("peer", &self.peer).finish_non_exhaustive()
    }
}

impl std::fmt::Debug for TenantMap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TenantMap").field("app", &self.app).finish_non_exhaustive()
    }
}

fn mesh(config: &TenantConfig) -> Mesh {
    let connected_max = config.hosts_max.saturating_add(config.viewers_max);
    let limits = ReplicaLimits {
        // Each connected peer can have a silent predecessor. If the table is full, the mesh forgets silent peers first.
        origins_max: connected_max.saturating_mul(2).saturating_add(1),
        bytes_max: config.fact_bytes_max,
        ..crate::shared::replica_limits()
    };
    let settings = gossip::mesh::Config {
        cluster: config.id.cluster(),
        agent: crate::shared::agent(config.version),
        addresses: Vec::new(),
        limits,
        forget_after: crate::shared::FORGET_AFTER,
        role: Role::Service,
    };
    let key = &config.keypair;
    let origin = OriginId { peer: PeerId::try_from(key.public()).expect("the key is an ed25519 key"), epoch: Epoch(1) };
    let signatures = Ed25519::try_from(key).expect("the key is an ed25519 key");
    let seed = key.derive_secret(SEED_DOMAIN).expect("an ed25519 key can derive secrets");
    Mesh::new(settings, origin, Arc::new(signatures), seed, MESH_TIME_AT_START)
}
