//! The program on a host. It connects the probes, the mesh, the cluster and the web page.
//!
//! A peer has two processes. [`run`] runs the privileged process, which has the privileges: the probes, the controls and the keys for
//! tokens. It starts the [`SandboxedProcess`], which has the network, the hub, the history and the web server. The hub publishes the facts
//! of this host and builds the cluster from the facts of all hosts. A [`channel`] connects both processes.
//!
//! Each process has a folder whose modules are private, so neither can import the code of the other. `shared` has what both use.
//!
//! [`tenant`] runs the peer that a service has in the mesh of one customer.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod privileged;
mod sandboxed;
mod shared;

pub use checks;
pub use control;
pub use gossip::identity::secret;
pub use gossip_net::{discovery, service};
pub use limits::UntrustedAddresses;
pub use privileged::{CONTROL_SOCKET, ControlSetupError, doctor, run};
pub use probe;
pub use sandbox;
pub use sandboxed::{NO_LANDLOCK, SandboxedProcess, tenant};
pub use shared::config::{
    Config, ControlConfig, DemoConfig, HistoryConfig, InvalidNotifyTarget, Membership, MeshConfig, NotifyConfig,
    NotifyTarget, PageAddress, PemCertificate, ProbeConfig, ServiceConfig, Supervision,
};
pub use shared::{channel, map_address, own_hostname, services_file};
pub use state_dir;
pub use topology::demo::CONTAINERS_MAX as DEMO_CONTAINERS_MAX;
pub use topology::model::redaction::Redaction;
pub use ui::{
    Access, ClientId, EmbedOrigin, IdentityProvider, IssuerUrl, Notifications, RedirectUrl, RevokedTokens,
    SingleSignOn, has_page,
};

use std::io;
use std::ops::RangeInclusive;

use gossip::IdentityError;
use gossip_net::service::UplinkStartError;
use gossip_net::swarm::SwarmStartError;

/// Only a program with a capability may listen on these ports.
pub const RESERVED_PORTS: RangeInclusive<u16> = 1..=1023;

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
    /// The sandboxed process has failed before it has served anything, for this reason.
    #[error("{0}")]
    SandboxedProcess(String),
    /// One process cannot start or reach the other one.
    #[error("cannot connect the privileged and the sandboxed process: {0}")]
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
