//! The program on a host. It connects the probes, the mesh, the cluster and the web page.
//!
//! [`run`] runs a peer. It loads the peer's identity and starts the network, the [hub](hub), the configured probes,
//! the history and the web server. The hub publishes the facts of this host and builds the cluster from the facts of all hosts.
//!
//! [`tenant`] runs the peer that a service has in the mesh of one customer.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

pub mod control;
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
pub mod tenant;

pub use control_config::{ControlConfig, PemCertificate};
pub use control_setup::{CONTROL_SOCKET, ControlSetupError};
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
    Access, ClientId, EmbedOrigin, IdentityProvider, IssuerUrl, ProxyLogin, RedirectUrl, RevokedTokens, SingleSignOn,
    has_page,
};

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use futures_util::FutureExt as _;
use gossip::identity::state_dir::StateDir;
use gossip::mesh::Mesh;
use gossip::wire::signing::Ed25519;
use gossip::{Identity, IdentityError, ReplicaLimits};
use gossip_net::service::UplinkStartError;
use gossip_net::swarm::SwarmStartError;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use topology::{Cluster, HostId};

use control_setup::ControlSetup;
use demo::{DemoChannels, DemoTask};
use history_thread::HistoryThread;
use hub::{Hub, HubChannels, MapChannels};
use membership::{Joined, Joiner};
use metrics::PeerMetrics;
use orchestrators::OrchestratorTask;
use probe::{connections, names};
use probes::ProbeChannels;
use shared_identity::SharedIdentity;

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
    /// Shows a synthetic cluster with this number of containers instead of the hosts of the mesh.
    pub demo: Option<u32>,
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
    let stop = stopped_by_user.child_token();
    let peer = host_id(identity.lock().peer());
    let mut registry = Registry::default();
    let metrics = PeerMetrics::new(&mut registry);
    let setup = ControlSetup::open(config, &identity.lock(), &peer)?;
    let keypair = identity.lock().keypair().clone();
    let joiner = Joiner {
        keypair,
        has_new_key: identity.has_new_key(),
        agent: format!("{} (host {})", agent(config.version), hostname(config)),
        state_dir: config.state_dir.clone(),
        revoked_tokens: hub::RevokedTokenSync::new(setup.revoked.clone(), setup.verifier.clone()),
        stop: stop.clone(),
    };
    let network_thread = network::NetworkThread::spawn().map_err(RunError::Thread)?;
    let Joined { hub: hub_network, addresses, opener, incoming, tasks: network } =
        network_thread.run(joiner.join(config.mesh.clone())).await.map_err(RunError::Failed)??;
    let listen = hub_network.status.listen.clone();
    let mesh = mesh(&config.mesh, config.version, &identity.lock(), addresses);
    let (mut hub, HubChannels { updates, map }) = Hub::new(mesh, hub_network, metrics, identity.copied_key());
    let MapChannels { metrics: blocks, clock_requests, cluster, peers } = map;
    hub.first_facts = config.probes.as_ref().map(|it| hub::FirstFacts::of(it.sources())).unwrap_or_default();
    let (flows_to_mark, faults) = (hub.flows_to_mark.clone(), hub.faults.subscribe());
    let mut tasks = JoinSet::new();
    // The hub has its own thread, so that a burst of facts does not delay HTTP requests. It also has its own timers. Otherwise
    // each timer would wake two threads.
    let stopped = (stop.clone(), stopped_by_user.clone());
    tasks.spawn_blocking(move || {
        tokio::runtime::Builder::new_current_thread().enable_time().build()?.block_on(hub.run(stopped.0, stopped.1));
        Ok(())
    });
    for task in network {
        // If a network task panics, the peer ends, because its map would be incomplete without the network.
        tasks.spawn(task.map(|ended| match ended.map_err(JoinError::try_into_panic) {
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            _ => Ok(()),
        }));
    }
    let (runtime_containers, known_containers) = watch::channel(probe::RuntimeContainers::default());
    let (addresses, aggregated_addresses) = watch::channel(Arc::default());
    let aggregates =
        connections::AggregateChannels { cluster: cluster.clone(), names: names::ReceivedNames::default(), addresses };
    let (viewed_at, viewers) = watch::channel(None);
    let usage = connections::UsageQueue::default();
    let stores = history_thread::stores(config, &peer);
    let own_names = [config.mesh.dns_names(), config.notify.dns_names()].concat();
    for task in config.notify.tasks(&peer, &cluster, &setup.silences, &updates) {
        tasks.spawn(stop.clone().run_until_cancelled_owned(task).map(|_| Ok(())));
    }
    let state_dir = config.state_dir.clone();
    let (assignments, assigned) = watch::channel(BTreeSet::new());
    if let Some(probes) = &config.probes {
        let assigned = matches!(config.mesh.role(), gossip::mesh::Role::Publisher).then_some(assigned);
        let task = OrchestratorTask {
            own: peer.clone(),
            cluster: cluster.clone(),
            assigned,
            state_dir: state_dir.clone(),
            updates: updates.clone(),
        };
        probes::start_orchestrators(probes, &hostname(config), task, &stop, &mut tasks);
    }
    let mut threads = if let Some(config) = &config.probes {
        let (viewers, signals) = (probe::Viewers::new(viewers), probe::signals::SignalQueue::default());
        let judge = judge::JudgeTask {
            own: peer.clone(),
            cluster: cluster.clone(),
            signals: signals.clone(),
            faults,
            relations: stores.relations.clone(),
            state_dir,
            updates: updates.clone(),
        };
        tasks.spawn(stop.clone().run_until_cancelled_owned(judge.run()).map(|_| Ok(())));
        let silences = notify::publish_silences(setup.silences.clone(), updates.clone());
        tasks.spawn(stop.clone().run_until_cancelled_owned(silences).map(|_| Ok(())));
        let channels = ProbeChannels {
            updates,
            runtime_containers,
            flows_to_mark,
            aggregates,
            usage: usage.clone(),
            viewers,
            signals,
        };
        probes::start_on_facts(config, peer.clone(), &channels, &stop, &mut tasks);
        probes::start(config, listen, own_names, channels, &stop, &mut tasks).map_err(RunError::Thread)?
    } else {
        Vec::new()
    };
    let this_peer = ui::PeerAbout { id: peer.to_string(), hostname: hostname(config), version: config.version };
    let host_controls =
        config.probes.as_ref().map(|probes| host_controls(probes, config, known_containers, &stop, &mut tasks));
    let (streams, background) = opener.streams(peers.clone());
    tasks.spawn(stop.clone().run_until_cancelled_owned(background).map(|_| Ok(())));
    let (listeners, controls) = setup.finish(config, host_controls, streams, listener, incoming);
    let (cluster, peers) = match config.demo {
        Some(containers) => start_demo(containers, peers, &stop, &mut tasks),
        None => (cluster, peers),
    };
    let history = HistoryThread { stores: stores.clone(), cluster: cluster.clone(), usage };
    threads.extend(history.spawn(stop.clone()).map_err(RunError::Thread)?);
    let app = ui::App::new(this_peer, cluster, peers, registry, config.access.clone()).with_controls(controls);
    // The hosts of a demo have no peers that could send metrics or respond to queries.
    let app = if config.demo.is_some() { app.showing_demo() } else { app.fetching_metrics(blocks) };
    let app = app.reporting_viewers(viewed_at).measuring_clocks(clock_requests).with_history(stores);
    let app = app.with_notify_test(Arc::new(config.notify.clone())).taking_assignments(assignments);
    ready(&peer);
    tasks.spawn(ui::serve(listeners, app.with_aggregated_addresses(aggregated_addresses), stop.clone()));
    let result = until_stopped(&mut tasks, &stop).await;
    stop.cancel();
    let needs_new_key = result.is_ok() && !stopped_by_user.is_cancelled();
    end(tasks, threads, if needs_new_key { NEW_KEY_TIMEOUT } else { STOP_TIMEOUT }).await;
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

/// Waits until `stop` is cancelled or a task fails.
async fn until_stopped(tasks: &mut JoinSet<io::Result<()>>, stop: &CancellationToken) -> Result<(), RunError> {
    loop {
        let ended = tokio::select! {
            () = stop.cancelled() => return Ok(()),
            Some(ended) = tasks.join_next() => ended,
        };
        ended.map_err(RunError::Failed)?.map_err(RunError::Http)?;
    }
}

/// Waits until all tasks and threads have ended, but not longer than `timeout`.
async fn end(mut tasks: JoinSet<io::Result<()>>, threads: Vec<thread::JoinHandle<()>>, timeout: Duration) {
    let all_ended = async {
        while tasks.join_next().await.is_some() {}
        // The panic of a thread is already in the log.
        let joined = tokio::task::spawn_blocking(|| threads.into_iter().for_each(|thread| drop(thread.join())));
        let _ = joined.await;
    };
    if tokio::time::timeout(timeout, all_ended).await.is_err() {
        tracing::warn!("some tasks or threads did not end in time");
    }
}

/// Starts a demo of `containers` containers. Returns what the page shows: its cluster, and the state of its peers.
fn start_demo(
    containers: u32,
    mesh: watch::Receiver<Arc<api::peers::MeshReport>>,
    stop: &CancellationToken,
    tasks: &mut JoinSet<io::Result<()>>,
) -> (watch::Receiver<Cluster>, watch::Receiver<Arc<api::peers::MeshReport>>) {
    let (demo, DemoChannels { cluster, peers }) = DemoTask::new(containers, mesh);
    let (runtime, stop) = (Handle::current(), stop.clone());
    tasks.spawn_blocking(move || {
        runtime.block_on(stop.run_until_cancelled(demo.run()));
        Ok(())
    });
    (cluster, peers)
}

/// Creates the controls of this host. They end their terminal sessions when the peer stops.
fn host_controls(
    probes: &ProbeConfig,
    config: &Config,
    runtime_containers: watch::Receiver<probe::RuntimeContainers>,
    stop: &CancellationToken,
    tasks: &mut JoinSet<io::Result<()>>,
) -> Arc<control::Controls> {
    let controls = Arc::new(
        control::Controls::new(
            probes.proc_root.clone(),
            probes.docker.clone(),
            probes.cri.clone(),
            runtime_containers,
            config.state_dir.clone(),
            &config.control.secret_files,
        )
        .with_kubernetes(probes.kubernetes.clone()),
    );
    let (ending, stopping) = (controls.clone(), stop.clone());
    tasks.spawn(async move {
        stopping.cancelled().await;
        ending.end_sessions().await;
        Ok(())
    });
    controls
}

fn hostname(config: &Config) -> String {
    config.hostname.clone().unwrap_or_else(own_hostname)
}

/// The host name of this machine.
#[must_use]
pub fn own_hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_task_or_thread_that_does_not_end_in_time_does_not_keep_the_peer_alive() {
        let mut stuck_task = JoinSet::new();
        stuck_task.spawn(std::future::pending());
        let (_keeps_thread, blocked) = mpsc::channel::<()>();
        let stuck_thread = thread::spawn(move || {
            let _ = blocked.recv(); // until the test drops the sender
        });
        for (tasks, threads) in [(stuck_task, Vec::new()), (JoinSet::new(), vec![stuck_thread])] {
            let ending = tokio::spawn(end(tasks, threads, STOP_TIMEOUT));
            tokio::task::yield_now().await; // starts the timeout
            tokio::time::advance(STOP_TIMEOUT - Duration::from_millis(1)).await;
            tokio::task::yield_now().await;
            assert!(!ending.is_finished(), "tasks and threads have some time to end");
            tokio::time::advance(Duration::from_millis(1)).await;
            tokio::task::yield_now().await;
            assert!(ending.is_finished());
        }
    }
}
