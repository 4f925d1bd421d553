//! Containers and pods of containerd and CRI-O, through the Container Runtime Interface (CRI) of Kubernetes. Each of the two runtimes
//! is a source of its own: see `runtime_containers.rs`.
//!
//! containerd also runs the containers of Docker. The CRI does not list them, so no container appears twice.
//!
//! ```text
//!   every 5 s ─┐
//!   events ────┴─▶ list pods and containers ─▶ details of new and changed ones ─▶ facts
//! ```
//! - `client.rs`: gRPC. `messages.rs`, `runtime_info.rs`: what the runtimes send.
//! - `runtime.rs`: reads a runtime. `events.rs`: triggers early rounds. `convert.rs`: responses, converted to facts.

mod client;
mod convert;
mod events;
pub mod messages;
mod runtime;
mod runtime_info;
#[cfg(test)]
mod tests;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use probe_base::own_container::{host_path, path_on_host};
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::{ProbeUpdate, SourceId, UpdateSender, schedule};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};

pub use self::client::{RuntimeClient, RuntimeError, RuntimeRequest};
use self::runtime::{CONTAINERS_MAX, CriRuntime, RuntimeState};
pub use self::runtime_info::{RuntimeCapabilities, RuntimeInfo, RuntimeProcess, RuntimeSpec, parse};
use crate::RuntimeContainers;
use crate::container_texts::ShownVariables;

/// Sockets of containerd, in the order in which they are tried. The last one is the usual socket. The others belong to k3s and RKE2,
/// to k0s, and to MicroK8s. They are tried first, because on a host with one of these programs, the usual socket can belong to
/// Docker.
pub const CONTAINERD_SOCKETS: [&str; 4] = [
    "/run/k3s/containerd/containerd.sock",
    "/run/k0s/containerd.sock",
    "/var/snap/microk8s/common/run/containerd.sock",
    "/run/containerd/containerd.sock",
];

/// Socket of CRI-O.
pub const CRI_O_SOCKET: &str = "/run/crio/crio.sock";

/// Time limit of a response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which the containers and pods are listed. A list of a hundred containers costs the runtime less than a millisecond.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// If a runtime does not respond, the map continues to show its stopped containers for this time. So they do not disappear during an
/// upgrade of the runtime, which takes only seconds.
const GRACE: Duration = Duration::from_secs(10);

/// CPU budget of each source, as a share of one CPU.
const BUDGET: f64 = 0.005;

/// Which runtime to read, and what to report.
#[derive(Clone, Debug)]
pub struct Config {
    /// The source.
    pub runtime: SourceId,
    /// Possible sockets of the runtime. The first one that exists is used.
    pub sockets: Vec<PathBuf>,
    /// The part of the environment variables of containers that the map shows.
    pub variables: ShownVariables,
}

impl Config {
    /// All runtimes that offer the CRI, at their usual sockets.
    #[must_use]
    pub fn all(variables: ShownVariables) -> Vec<Self> {
        let path = |socket| PathBuf::from(host_path(socket));
        let containerd = (SourceId::Containerd, CONTAINERD_SOCKETS.map(path).into());
        let runtimes = [containerd, (SourceId::CriO, vec![path(CRI_O_SOCKET)])];
        runtimes.map(|(runtime, sockets)| Self { runtime, sockets, variables }).into()
    }

    /// The first socket that exists. If none exists, the usual one.
    #[must_use]
    pub fn socket(&self) -> &Path {
        let existing = self.sockets.iter().find(|socket| socket.exists());
        existing.or(self.sockets.last()).map_or(Path::new(""), PathBuf::as_path)
    }

    /// The path of [`Self::socket`] on the host, for messages. If this peer runs in a container, it sees the socket at another path.
    #[must_use]
    pub fn shown_socket(&self) -> String {
        path_on_host(&self.socket().to_string_lossy()).to_owned()
    }
}

/// Starts the probe of one runtime. `runtime_containers` receives the first process of each container.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    config: Config,
    updates: UpdateSender,
    runtime_containers: watch::Sender<RuntimeContainers>,
    stop: CancellationToken,
) -> JoinHandle<()> {
    let source = config.runtime;
    let schedule = ProbeSchedule { name: source, other_sources: &[], base: POLL_INTERVAL, budget: BUDGET };
    let trigger = EarlyRoundTrigger::default();
    schedule::spawn(schedule, updates, trigger.clone(), stop.clone(), move || {
        let mut runtime = CriRuntime::new(config.clone());
        let executor = Handle::current();
        let stop = stop.clone();
        let trigger = trigger.clone();
        let runtime_containers = runtime_containers.clone();
        move |now| {
            // A runtime that does not respond must not delay the end of the program.
            executor.block_on(stop.run_until_cancelled(runtime.read(now, &trigger)));
            let is_changed = runtime.take_changed();
            if is_changed {
                let inits = Arc::new(runtime.inits());
                runtime_containers.send_if_modified(|known| known.replace(source, &inits));
            }
            RoundReport {
                updates: is_changed.then(|| ProbeUpdate::Facts(source, runtime.facts())).into_iter().collect(),
                status: status(&runtime, now),
                other_threads_cpu_time: Duration::ZERO,
            }
        }
    })
}

/// The status of the source. Most hosts do not have the runtime, or use it only for Docker. Neither is a problem.
fn status(runtime: &CriRuntime, now: ClockReading) -> SourceStatus {
    let socket = runtime.socket.to_string_lossy();
    let socket = path_on_host(&socket);
    let (state, mode, reason) = match &runtime.state {
        RuntimeState::Absent => (SourceState::Off, SourceMode::Absent, format!("no container runtime at {socket}")),
        RuntimeState::Works => {
            let mode = SourceMode::from(if runtime.has_events() { "events" } else { "polling" });
            match (runtime.left_out, runtime.pods_left_out) {
                (0, 0) => (SourceState::Ok, mode, String::new()),
                (containers, pods) => {
                    let reason = format!(
                        "{pods} pods and {containers} containers are not shown: the limit is {CONTAINERS_MAX} of each"
                    );
                    (SourceState::Degraded, mode, reason)
                }
            }
        }
        RuntimeState::WithoutCri => {
            let reason = "this containerd does not offer the Container Runtime Interface. This is normal if only Docker uses \
                          it. Otherwise remove `cri` from `disabled_plugins` in /etc/containerd/config.toml, or update a \
                          containerd older than 1.6";
            (SourceState::Off, SourceMode::Absent, reason.to_owned())
        }
        RuntimeState::Failed { since, error } => {
            let mut reason = reason(socket, error);
            if !runtime.is_empty() {
                reason += &format!("; containers that still run are shown as they were at {}", since.at);
            }
            let is_short = now.clock.saturating_duration_since(since.clock) < GRACE;
            (if is_short { SourceState::Degraded } else { SourceState::Off }, SourceMode::None, reason)
        }
    };
    SourceStatus { state, mode, reason }
}

/// A text for people: the problem, the socket and what to do.
fn reason(socket: &str, error: &RuntimeError) -> String {
    match error {
        RuntimeError::Connection(error) => match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                format!("the container runtime at {socket} has stopped: start it")
            }
            ErrorKind::PermissionDenied => format!("no permission to use {socket}: run scope as root"),
            _ => format!("the container runtime at {socket} failed: {error}"),
        },
        RuntimeError::Silent(_) => format!("the container runtime at {socket} does not respond: is it stuck?"),
        RuntimeError::Refused { message, .. } => format!("the container runtime at {socket} failed: {message}"),
    }
}
