//! The program on a host. It connects the probes, the mesh, the cluster and the web page.
//!
//! A peer has two processes. [`run`] runs the core, which has the privileges: the probes, the controls and the keys for tokens. It starts
//! the [`Front`], which has the network, the hub, the history and the web server. The hub publishes the facts of this host and builds the
//! cluster from the facts of all hosts. A [`channel`] connects both processes.
//!
//! [`tenant`] runs the peer that a service has in the mesh of one customer.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

pub mod channel;
mod control_config;
mod core_process;
mod demo;
pub mod doctor;
mod duty;
mod front;
mod history_thread;
mod hub;
mod judge;
mod label_silences;
mod local_facts;
pub mod map_address;
mod membership;
mod metrics;
mod network;
pub mod notify;
mod orchestrators;
mod probes;
mod redaction;
mod requests;
mod roster;
pub mod services_file;
mod sites;
mod state_files;
mod tasks;
pub mod tenant;

pub use checks;
pub use control;
pub use control_config::{ControlConfig, PemCertificate};
pub use core_process::{CONTROL_SOCKET, ControlSetupError, Supervision, run};
pub use demo::DemoConfig;
pub use front::{Front, NO_LANDLOCK};
pub use gossip::identity::secret;
pub use gossip_net::{discovery, service};
pub use history_thread::HistoryConfig;
pub use limits::Strangers;
pub use membership::{Membership, ServiceConfig};
pub use network::MeshConfig;
pub use probe;
pub use probes::ProbeConfig;
pub use sandbox;
pub use state_dir;
pub use topology::demo::CONTAINERS_MAX as DEMO_CONTAINERS_MAX;
pub use topology::model::redaction::Redaction;
pub use ui::{
    Access, ClientId, EmbedOrigin, IdentityProvider, IssuerUrl, RedirectUrl, RevokedTokens, SingleSignOn, has_page,
};

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use gossip::{IdentityError, ReplicaLimits};
use gossip_net::service::UplinkStartError;
use gossip_net::swarm::SwarmStartError;
use state_dir::StateDir;
use topology::HostId;

/// Maximum time for the whole shutdown. A probe may have to finish its round, and browsers may close connections slowly.
const STOP_TIMEOUT: Duration = Duration::from_millis(1500);

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Only a program with a capability may listen on these ports.
pub const RESERVED_PORTS: RangeInclusive<u16> = 1..=1023;

/// Maximum number of tombstones that are kept per origin. A peer that needs older tombstones gets a snapshot.
const TOMBSTONES_MAX: usize = 4096;

/// Silence after which the mesh forgets a peer. Its host stays on the map only if the [roster] expects it.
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
    /// Under which names the web server responds, and which proxies it trusts. Its strangers are those of the mesh.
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
    /// With these arguments, this program runs a [`Front`].
    pub front_arguments: Vec<String>,
    /// Tells why the peer stops, and whether it works.
    pub supervision: Supervision,
}

impl Config {
    fn shows_map_without_login(&self) -> bool {
        self.control.view_without_login || (self.mesh.is_open() && self.control.single_sign_on.is_none())
    }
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
    /// The front has failed before it has served anything, for this reason.
    #[error("{0}")]
    Front(String),
    /// One process cannot start or reach the other one.
    #[error("cannot connect the core and the front process: {0}")]
    Channel(io::Error),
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

/// An error with all its causes, as one text.
fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    Vec::from_iter(causes.map(ToString::to_string)).join(": ")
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
