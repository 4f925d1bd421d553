//! Controls: what people can do with the containers and processes of this host, and its shell.
//!
//! [`Controls`] implements the interface of the web server, [`HostControls`]. The web server checks who may do what.
//!
//! - `runtime.rs`: the interface of a container runtime. A new runtime implements it, and is added to `Controls::runtime`.
//! - `docker.rs`: the daemons with Docker's API. `cri.rs`: containerd and CRI-O. `units.rs`: systemd.
//! - `host_reach.rs`: whether a container can control the host.
//! - `host_shell.rs`, `pty.rs`: a login shell on the host.
//! - `processes.rs`: signals to processes. A signal never reaches a newer process with the same pid.
//! - `sessions.rs`: kills the processes that a terminal session leaves behind. If the peer was killed, its next run does this.
//! - `masked_json.rs`: removes secrets from a runtime's description of a container.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod cri;
mod docker;
mod host_reach;
mod host_shell;
mod masked_json;
mod processes;
mod pty;
mod runtime;
mod sessions;
mod units;

use std::path::PathBuf;
use std::sync::Arc;

use diagnosis::Quote;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use host_controls::{
    ContainerChange, ContainerState, ControlError, ControlFuture, Environment, HostAccess, HostControls, LogOptions,
    ObjectChange, OutputStream, ProcessState, Signal, Terminal, TerminalRequest, TerminalTarget,
};
use logs::QuotedMessage;
use probe::orchestrators::kubernetes;
use probe::{RuntimeContainers, SourceId};
use state_dir::StateDir;
use tokio::sync::watch;
use topology::{ContainerId, ProcessId};

pub use self::docker::frames::{OutputDecoder, OutputPiece};
pub use self::units::UnitControls;
pub use host_controls::OutputChannel;

use self::cri::Cri;
use self::docker::Docker;
use self::processes::{HostProcesses, SESSION_VARIABLE};
use self::runtime::{ContainerRuntime, ExecRequest};
use self::sessions::TerminalSessions;

/// Number of digits in the ID of a container. All container runtimes use the same number.
const ID_DIGITS: usize = 64;

/// Why a container of the map cannot be controlled.
const NO_RUNTIME: &str = "this container has no controls, because no container runtime that scope can use manages it";

/// Acts on the containers and processes of this host.
pub struct Controls {
    /// The daemons with Docker's API. `None` if the operator has disabled them.
    docker: Option<probe::docker::Config>,
    /// containerd and CRI-O. Empty if the operator has disabled them.
    cri: Vec<probe::cri::Config>,
    /// `None` if this peer has no credentials for an API server.
    kubernetes: Option<kubernetes::Connection>,
    units: Option<UnitControls>,
    /// The containers of each runtime.
    runtime_containers: watch::Receiver<RuntimeContainers>,
    sessions: TerminalSessions,
    quotes: watch::Receiver<Vec<Quote>>,
}

impl Controls {
    /// Controls for the host whose `/proc` is at `proc_root`, and for the containers of its runtimes. Also ends the terminal sessions
    /// that an earlier run of this peer has left behind. A container that can reach one of `secret_files` needs the role `host`.
    ///
    /// # Panics
    /// Outside of a Tokio runtime.
    #[must_use]
    pub fn new(
        proc_root: PathBuf,
        docker: Option<probe::docker::Config>,
        cri: Vec<probe::cri::Config>,
        runtime_containers: watch::Receiver<RuntimeContainers>,
        state_dir: StateDir,
        secret_files: &[PathBuf],
    ) -> Self {
        let sessions = TerminalSessions::new(Arc::new(HostProcesses::new(proc_root)), state_dir, secret_files);
        let (_, quotes) = watch::channel(Vec::new());
        Self { docker, cri, kubernetes: None, units: None, runtime_containers, sessions, quotes }
    }

    /// The same controls, which also change the objects of a Kubernetes cluster.
    #[must_use]
    pub fn with_kubernetes(self, kubernetes: Option<kubernetes::Connection>) -> Self {
        Self { kubernetes, ..self }
    }

    /// The same controls, which also act on systemd units.
    #[must_use]
    pub fn with_units(self, units: UnitControls) -> Self {
        Self { units: Some(units), ..self }
    }

    /// The same controls, which also know the quotes of the detector.
    #[must_use]
    pub fn with_quotes(self, quotes: watch::Receiver<Vec<Quote>>) -> Self {
        Self { quotes, ..self }
    }

    /// Kills all processes of terminal sessions. Call it when the peer stops. Otherwise, these processes run until the peer starts
    /// again. This returns within a second, unless a process cannot be killed.
    pub async fn end_sessions(&self) {
        self.sessions.end_all().await;
    }

    /// The runtime behind a source.
    ///
    /// # Errors
    /// [`ControlError::NotPossible`] if the operator has disabled this runtime.
    fn runtime(&self, source: SourceId) -> Result<Box<dyn ContainerRuntime>, ControlError> {
        if let Some(config) = self.cri.iter().find(|config| config.runtime == source) {
            return Ok(Box::new(Cri::new(config.clone(), self.sessions.clone())));
        }
        let docker = self.docker.as_ref().ok_or_else(no_runtime)?;
        Ok(Box::new(Docker::new(docker, source, self.sessions.clone())?))
    }

    /// The runtime of a container, and the container's full ID. `id` must be the full ID. A runtime would also accept a name or the
    /// start of an ID, but these can mean another container a moment later.
    async fn container(&self, id: &str) -> Result<(Box<dyn ContainerRuntime>, ContainerId), ControlError> {
        let is_full = id.len() == ID_DIGITS && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let not_an_id = || {
            let reason = format!(
                "this is not the ID of a container, which has {ID_DIGITS} hexadecimal digits; /api/containers?name=NAME finds the ID of a container or unit"
            );
            ControlError::NotFound(reason)
        };
        let id = ContainerId::new(id).map_err(|_| not_an_id())?;
        if let Some(units) = self.units.clone().filter(|_| id.is_host_workload()) {
            return Ok((Box::new(units), id));
        }
        let known = self.runtime_containers.borrow().find(&id).map(|(source, _)| source);
        if let Some(runtime) = known.filter(|source| source.is_runtime()) {
            return Ok((self.runtime(runtime)?, id));
        }
        let asked = if is_full { self.ask_for(&id).await } else { Err(not_an_id()) };
        match asked {
            Ok(runtime) => Ok((runtime, id)),
            Err(error) if known.is_none() => Err(error),
            // Only the process probe knows the container, from its cgroup.
            Err(_) => Err(ControlError::NotPossible(NO_RUNTIME.to_owned())),
        }
    }

    /// Finds the runtime of a container that no runtime has reported yet, for example because it has just been created. Asks only the
    /// runtimes that root runs, because a runtime of another user could claim any container. A runtime that hangs does not delay the
    /// others.
    async fn ask_for(&self, id: &ContainerId) -> Result<Box<dyn ContainerRuntime>, ControlError> {
        let mut responses = FuturesUnordered::new();
        let docker = self.docker.iter().flat_map(|_| probe::docker::DAEMONS);
        for source in docker.chain(self.cri.iter().map(|config| config.runtime)) {
            let runtime = self.runtime(source)?;
            responses.push(async move {
                let known = runtime.container(id.clone()).await;
                known.map(|_| runtime)
            });
        }
        let mut refusal = None;
        while let Some(response) = responses.next().await {
            match response {
                Ok(runtime) => return Ok(runtime),
                // This error is more useful than the others: it says that the container does not exist, not that a runtime is
                // missing.
                Err(error @ ControlError::NotFound(_)) => refusal = Some(error),
                Err(error) => refusal = refusal.or(Some(error)),
            }
        }
        Err(refusal.unwrap_or_else(no_runtime))
    }
}

fn no_runtime() -> ControlError {
    let reason = "scope runs with --no-docker and --no-cri, so it cannot control containers";
    ControlError::NotPossible(reason.to_owned())
}

impl HostControls for Controls {
    fn container(&self, id: &str) -> ControlFuture<'_, ContainerState> {
        let id = id.to_owned();
        Box::pin(async move {
            let (runtime, id) = self.container(&id).await?;
            runtime.container(id).await
        })
    }

    fn change(&self, id: &str, change: ContainerChange) -> ControlFuture<'_, ()> {
        let id = id.to_owned();
        Box::pin(async move {
            let (runtime, id) = self.container(&id).await?;
            runtime.change(id, change).await
        })
    }

    fn change_object(&self, [cluster, namespace, name]: [String; 3], change: ObjectChange) -> ControlFuture<'_, ()> {
        Box::pin(async move {
            let missing = || {
                ControlError::NotPossible("this peer has no credentials for the API server of Kubernetes".to_owned())
            };
            let api = self.kubernetes.as_ref().ok_or_else(missing)?;
            let changed = match change {
                ObjectChange::Scale { resource, replicas } => {
                    api.scale(&cluster, resource, &namespace, &name, replicas).await
                }
                ObjectChange::DeletePod => api.delete_pod(&cluster, &namespace, &name).await,
            };
            changed.map_err(|error| match error {
                kubernetes::ControlError::NotFound(reason) => ControlError::NotFound(reason),
                kubernetes::ControlError::Refused(reason) => ControlError::NotPossible(reason),
                kubernetes::ControlError::Unavailable(reason) => ControlError::Unavailable(reason),
            })
        })
    }

    fn inspect(&self, id: &str) -> ControlFuture<'_, serde_json::Value> {
        let id = id.to_owned();
        Box::pin(async move {
            let (runtime, id) = self.container(&id).await?;
            runtime.inspect(id).await
        })
    }

    fn environment(&self, id: &str) -> ControlFuture<'_, Environment> {
        let id = id.to_owned();
        Box::pin(async move {
            let (runtime, id) = self.container(&id).await?;
            runtime.environment(id).await
        })
    }

    fn logs(&self, id: &str, options: LogOptions) -> ControlFuture<'_, OutputStream> {
        let id = id.to_owned();
        Box::pin(async move {
            let (runtime, id) = self.container(&id).await?;
            runtime.logs(id, options).await
        })
    }

    fn quote(&self, id: &str, number: u64) -> Option<QuotedMessage> {
        self.quotes.borrow().iter().find(|quote| quote.is_called(id, number)).map(|quote| quote.message.clone())
    }

    fn terminal(&self, request: TerminalRequest, host_access: HostAccess) -> ControlFuture<'_, Terminal> {
        let TerminalRequest { target, tty, size } = request;
        Box::pin(async move {
            match target {
                TerminalTarget::Exec { container, command, options } => {
                    if options.variables.contains_key(SESSION_VARIABLE) {
                        let reason = format!("scope needs the variable {SESSION_VARIABLE} to end the command");
                        return Err(ControlError::NotPossible(reason));
                    }
                    let (runtime, id) = self.container(&container).await?;
                    runtime.exec(id, ExecRequest { command, options, tty, size, host_access }).await
                }
                TerminalTarget::Attach(container) => {
                    let (runtime, id) = self.container(&container).await?;
                    runtime.attach(id, size, host_access).await
                }
                TerminalTarget::HostShell => {
                    host_access.map_err(ControlError::Forbidden)?;
                    host_shell::start(&self.sessions, size)
                }
            }
        })
    }

    fn process(&self, pid: u32) -> ControlFuture<'_, ProcessState> {
        Box::pin(async move {
            let mut state = self.sessions.processes().state(pid)?;
            if state.is_contained {
                state.controls_host = self.sessions.processes().reach(pid).reason(&self.sessions).await;
            }
            Ok(state)
        })
    }

    fn signal(&self, process: ProcessId, signal: Signal, host_access: HostAccess) -> ControlFuture<'_, ()> {
        Box::pin(async move {
            let processes = self.sessions.processes();
            if processes.state(process.pid)?.is_contained {
                processes.reach(process.pid).check(&self.sessions, host_access.clone()).await?;
            }
            processes.signal(process, signal, host_access)
        })
    }
}

#[cfg(test)]
mod tests {
    use probe::ContainerInit;

    use super::*;

    /// Controls of a host whose container runtimes do not run. `known` contains the containers that were found earlier.
    fn controls(known: &[(SourceId, &str)]) -> (Controls, tempfile::TempDir) {
        let docker = probe::docker::Config::new(Some("unix:///missing/docker.sock")).unwrap();
        let state_dir = tempfile::tempdir().unwrap();
        let mut containers = RuntimeContainers::default();
        for (source, id) in known {
            let init = (ContainerId::new(id).unwrap(), ContainerInit::Unknown);
            containers.replace(*source, &Arc::new([init].into()));
        }
        let (_, containers) = watch::channel(containers);
        let directory = StateDir::create(state_dir.path()).unwrap();
        (Controls::new("/proc".into(), Some(docker), Vec::new(), containers, directory, &[]), state_dir)
    }

    #[tokio::test]
    async fn only_full_ids_mean_a_container() {
        let (controls, _state_dir) = controls(&[]);
        let id = "0123456789abcdef".repeat(4);
        for wrong in ["web", "", "../images", &id[..12], &id[1..], &id.to_uppercase(), &format!("{id}0")] {
            let refused = HostControls::container(&controls, wrong).await;
            assert!(matches!(refused, Err(ControlError::NotFound(_))), "{wrong}: {refused:?}");
        }
        let asked = HostControls::container(&controls, &id).await;
        assert!(matches!(asked, Err(ControlError::Unavailable(_))), "{asked:?}");
    }

    #[tokio::test]
    async fn a_container_is_controlled_through_its_own_runtime() {
        let [of_docker, of_user, plain] = ["a", "b", "c"].map(|digit| digit.repeat(64));
        let user = SourceId::UserPodman(4_294_967_294);
        let (controls, _state_dir) =
            controls(&[(SourceId::Docker, &of_docker), (user, &of_user), (SourceId::Process, &plain)]);
        let cases = [
            (&of_docker, "/missing/docker.sock"),
            (&of_user, "/run/user/4294967294/podman/podman.sock"),
            (&plain, "this container has no controls"),
        ];
        for (id, want) in cases {
            let error = HostControls::container(&controls, id).await.unwrap_err().to_string();
            assert!(error.contains(want), "{id}: {error}");
        }
    }
}
