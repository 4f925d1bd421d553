//! The configuration of a peer. The privileged process gets all of it, and passes a part on to the sandboxed one.

mod control;
mod membership;
mod mesh;
pub(crate) mod notify;
mod probes;
pub(crate) mod secret_text;

use serde::{Deserialize, Serialize};
use state_dir::StateDir;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use ui::Access;

use super::own_hostname;
pub use control::{ControlConfig, PemCertificate};
pub use membership::{Membership, ServiceConfig};
pub use mesh::MeshConfig;
pub use notify::{InvalidNotifyTarget, NotifyConfig, NotifyTarget, PageAddress};
pub use probes::ProbeConfig;

/// Configuration of a peer.
#[derive(Clone, Debug)]
pub struct Config {
    /// Directory with the peer's key, epoch and lock file.
    pub state_dir: StateDir,
    /// How to probe this host. `None`: the peer only shows what other peers report.
    pub probes: Option<ProbeConfig>,
    /// Name to show instead of the machine's host name.
    pub hostname: Option<String>,
    /// Under which names the web server responds, and which proxies it trusts. Its untrusted addresses are those of the mesh.
    pub access: Access,
    /// The limits of what people can do on this host, and the ways to log in.
    pub control: ControlConfig,
    /// How the peer reaches other peers.
    pub mesh: Membership,
    /// The size limits of the history.
    pub history: HistoryConfig,
    /// The targets of notifications.
    pub notify: NotifyConfig,
    /// Shows a synthetic cluster instead of the hosts of the mesh.
    pub demo: Option<DemoConfig>,
    /// With these arguments, this program runs a [`SandboxedProcess`](crate::SandboxedProcess).
    pub sandboxed_arguments: Vec<String>,
    /// Tells why the peer stops, and whether it works.
    pub supervision: Supervision,
}

impl Config {
    pub(crate) fn shows_map_without_login(&self) -> bool {
        self.control.view_without_login || (self.mesh.is_open() && self.control.single_sign_on.is_none())
    }
}

/// Size limits of the files, in bytes. Zero switches a file off.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct HistoryConfig {
    /// For the changes of this host.
    pub changes_bytes_max: u64,
    /// For the recording of the map, and the trends.
    pub recording_bytes_max: u64,
}

/// The settings of a demo.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DemoConfig {
    /// Number of containers.
    pub containers: u32,
    /// The seconds of its story that have passed at its start.
    pub skipped_s: u32,
}

/// Connects a peer with the program that runs it.
#[derive(Clone, Debug, Default)]
pub struct Supervision {
    /// Cancel this before the peer is stopped, if its host leaves the mesh. Otherwise the other peers wait for its return.
    pub leave: CancellationToken,
    /// Changes every few seconds while both processes work.
    pub progress: watch::Sender<()>,
}

pub(crate) fn hostname(config: &Config) -> String {
    config.hostname.clone().unwrap_or_else(own_hostname)
}
