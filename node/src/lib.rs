//! The program on a host. It connects the probes, the mesh, the cluster and the web page.
//!
//! [`run`] runs a peer. It loads the peer's identity and starts the network, the hub, the configured probes,
//! the history and the web server. The hub publishes the facts of this host and builds the cluster from the facts of all hosts.
//!
//! [`tenant`] runs the peer that a service has in the mesh of one customer.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod control_config;
mod control_setup;
mod demo;
pub mod doctor;
mod duty;
mod exported_history;
mod history_thread;
mod hub;
mod judge;
mod membership;
mod metrics;
mod network;
pub mod notify;
mod orchestrators;
mod probes;
mod redaction;
mod requests;
pub mod services_file;
mod shared_identity;
mod sites;
mod start;
mod state_files;
mod tasks;
pub mod tenant;

pub use checks;
pub use control;
pub use control_config::{ControlConfig, PemCertificate};
pub use control_setup::{CONTROL_SOCKET, ControlSetupError};
pub use demo::DemoConfig;
pub use exported_history::{ExportedHistory, ExportedHistoryError};
pub use gossip::identity::{secret, state_dir};
pub use gossip_net::{discovery, service};
pub use history_thread::HistoryConfig;
pub use limits::Strangers;
pub use membership::{Membership, ServiceConfig};
pub use network::MeshConfig;
pub use probe;
pub use probes::ProbeConfig;
pub use topology::demo::CONTAINERS_MAX as DEMO_CONTAINERS_MAX;
pub use topology::model::redaction::Redaction;
pub use ui::{
    Access, ClientId, EmbedOrigin, IdentityProvider, IssuerUrl, RedirectUrl, RevokedTokens, SingleSignOn, has_page,
};

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossip::identity::state_dir::StateDir;
use gossip::mesh::Mesh;
use gossip::wire::signing::Ed25519;
use gossip::{Identity, IdentityError, ReplicaLimits};
use gossip_net::service::UplinkStartError;
use gossip_net::swarm::SwarmStartError;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use topology::HostId;

use network::NetworkThread;
use shared_identity::SharedIdentity;
use start::Peer;

/// Maximum time for the whole shutdown. A probe may have to finish its round, and browsers may close connections slowly.
const STOP_TIMEOUT: Duration = Duration::from_millis(1500);

/// Like [`STOP_TIMEOUT`], before the peer starts again with a new key. It is longer, because the mesh port must be free by then.
const NEW_KEY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of tombstones that are kept per origin. A peer that needs older tombstones gets a snapshot.
const TOMBSTONES_MAX: usize = 4096;

/// Silence after which a host is removed from the map.
const FORGET_AFTER: Duration = Duration::from_secs(600);

/// Maximum size of the encoded facts of one host. Ten thousand facts about containers, processes and flows need at most a
/// third of this size. The graph that is built from the facts needs several times as much memory.
const ORIGIN_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum size of the encoded facts of all hosts. Enough for a thousand hosts of ordinary size.
const REPLICA_BYTES_MAX: usize = 512 * 1024 * 1024;

/// Configuration of a peer.
#[derive(Clone, Debug)]
pub struct Config {
    /// Directory with the peer's key, epoch and lock file.
    pub state_dir: StateDir,
    /// How to probe this host. `None`: the peer only shows what other peers report.
    pub probes: Option<ProbeConfig>,
    /// Name to show instead of the machine's host name.
    pub hostname: Option<String>,
    /// Under which names the web server responds, and which proxies it trusts.
    pub access: Access,
    /// The limits of what people can do on this host, and the ways to log in.
    pub control: ControlConfig,
    /// How the peer reaches other peers.
    pub mesh: Membership,
    /// The size limits of the history.
    pub history: HistoryConfig,
    /// The targets of notifications.
    pub notify: notify::NotifyConfig,
    /// Shows a synthetic cluster instead of the hosts of the mesh.
    pub demo: Option<DemoConfig>,
    /// Version of this program.
    pub version: &'static str,
}

/// Why a peer could not run.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The identity cannot be loaded or created.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The network cannot be started, for example because the port is in use.
    #[error(transparent)]
    Network(#[from] SwarmStartError),
    /// The settings for the service cannot be used.
    #[error(transparent)]
    Service(#[from] UplinkStartError),
    /// Tokens or controls cannot be set up.
    #[error(transparent)]
    Controls(#[from] ControlSetupError),
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The HTTP server failed.
    #[error("the HTTP server failed: {0}")]
    Http(io::Error),
    /// An essential task panicked.
    #[error("internal error: {0}; see the log")]
    Failed(tokio::task::JoinError),
}

/// Runs a peer until `stop` is cancelled. Its web server uses `listener`. Without one, it responds only on the local socket and
/// on the streams of other peers. `ready` is called once, when the server listens, but before it responds to the first request.
///
/// # Errors
/// [`RunError`] if the peer cannot start, or if an essential task fails. A missing source of facts is no error. The map then
/// shows fewer facts, and the status of the source gives the reason.
pub async fn run(
    config: Config,
    listener: Option<TcpListener>,
    stop: CancellationToken,
    ready: impl FnOnce(&HostId),
) -> Result<(), RunError> {
    let identity = SharedIdentity::new(Identity::open(config.state_dir.clone())?);
    // The port stays open while the peer changes its key.
    let listener = listener.map(TcpListener::into_std).transpose().map_err(RunError::Http)?;
    let mut ready = Some(ready);
    loop {
        let copy = listener.as_ref().map(|listener| listener.try_clone().and_then(TcpListener::from_std));
        let listener = copy.transpose().map_err(RunError::Http)?;
        let ready = |peer: &HostId| ready.take().map_or((), |ready| ready(peer));
        run_with_key(&config, &identity, listener, &stop, ready).await?;
        if stop.is_cancelled() {
            return Ok(());
        }
        identity.replace_key(&config.state_dir);
    }
}

/// Runs a peer until `stopped_by_user` is cancelled, or until it needs a new key.
async fn run_with_key(
    config: &Config,
    identity: &SharedIdentity,
    listener: Option<TcpListener>,
    stopped_by_user: &CancellationToken,
    ready: impl FnOnce(&HostId),
) -> Result<(), RunError> {
    let network = NetworkThread::spawn().map_err(RunError::Thread)?;
    let mut peer = Peer::new(config, identity, stopped_by_user.child_token());
    let web_server = peer.start(identity, &network, listener, stopped_by_user.clone()).await?;
    ready(&peer.id);
    peer.tasks.spawn_fallible(web_server);
    let result = peer.tasks.until_stopped().await;
    let needs_new_key = result.is_ok() && !stopped_by_user.is_cancelled();
    peer.tasks.end(if needs_new_key { NEW_KEY_TIMEOUT } else { STOP_TIMEOUT }).await;
    result
}

/// Creates the mesh. `addresses` are those at which other peers reach this peer.
fn mesh(membership: &Membership, version: &str, identity: &Identity, addresses: Vec<SocketAddr>) -> Mesh {
    let settings = gossip::mesh::Config {
        cluster: membership.cluster(),
        agent: agent(version),
        addresses,
        limits: replica_limits(),
        forget_after: FORGET_AFTER,
        role: membership.role(),
    };
    let signatures = Ed25519::try_from(identity.keypair()).expect("an identity is an ed25519 key");
    Mesh::new(settings, identity.origin(), Arc::new(signatures), identity.run_secret(), hub::MESH_TIME_AT_START)
}

fn replica_limits() -> ReplicaLimits {
    ReplicaLimits {
        tombstones_per_origin_max: TOMBSTONES_MAX,
        bytes_per_origin_max: ORIGIN_BYTES_MAX,
        bytes_max: REPLICA_BYTES_MAX,
        ..ReplicaLimits::default()
    }
}

/// The name and the version of this program, as other peers show them.
fn agent(version: &str) -> String {
    format!("scope/{version}")
}

fn host_id(peer: gossip::PeerId) -> HostId {
    HostId::new(&peer.to_string()).expect("a peer id is base58")
}

fn hostname(config: &Config) -> String {
    config.hostname.clone().unwrap_or_else(own_hostname)
}

/// The host name of this machine.
#[must_use]
pub fn own_hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
