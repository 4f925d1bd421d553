//! Controls of containers that containerd and CRI-O run for Kubernetes.
//!
//! Kubernetes decides which of these containers run, so only a few controls are useful:
//! - `logs.rs`, `log_text.rs`: logs, from the files that the runtime writes.
//! - Stop. Kubernetes usually starts a new container then.
//! - `exec.rs`, `tasks.rs`: terminals, in containers of containerd.

mod exec;
mod log_text;
mod logs;
mod tasks;

use std::io;
use std::time::Duration;

use host_controls::{
    ContainerChange, ContainerPhase, ContainerState, ControlError, ControlFuture, Environment, HostAccess, LogOptions,
    OutputStream, Terminal, TerminalSize,
};
use probe::SourceId;
use probe::cri::messages::{
    ContainerState as State, ContainerStatus, ContainerStatusRequest, PodSandboxStatusRequest, StopContainerRequest,
};
use probe::cri::{Config, RESPONSE_TIMEOUT, RuntimeClient, RuntimeError, RuntimeInfo, RuntimeSpec, parse};
use secrets::masked;
use serde_json::{Value, json};
use topology::ContainerId;

use self::logs::ContainerEnd;
use super::host_reach::HostReach;
use super::masked_json::{masked_environment, masked_inspection};
use super::processes::HostProcesses;
use super::runtime::{ContainerRuntime, ExecRequest};
use super::sessions::TerminalSessions;

/// Annotation with the stop timeout of a container, in seconds. Kubernetes sets it on its containers.
const GRACE_PERIOD: &str = "io.kubernetes.pod.terminationGracePeriod";

/// Stop timeout of a container without the annotation [`GRACE_PERIOD`], in seconds. Docker has the same default.
const GRACE_PERIOD_DEFAULT: u32 = 10;

/// The containers of one runtime.
pub(super) struct Cri {
    config: Config,
    sessions: TerminalSessions,
}

/// A container, as its runtime describes it.
struct CriContainer {
    client: RuntimeClient,
    status: ContainerStatus,
    /// 0 if the container does not run.
    pid: u32,
    spec: RuntimeSpec,
    /// The complete JSON from which `spec` was read.
    raw_spec: Value,
}

impl Cri {
    pub(super) fn new(config: Config, sessions: TerminalSessions) -> Self {
        Self { config, sessions }
    }

    async fn find(&self, id: &ContainerId) -> Result<CriContainer, ControlError> {
        let client = RuntimeClient::connect(self.config.socket(), RESPONSE_TIMEOUT).await;
        let client = client.map_err(|error| self.failed(error))?;
        let request = ContainerStatusRequest { container_id: id.to_string(), verbose: true };
        let response = match client.call(&request).await {
            Ok(response) => response,
            Err(error) => {
                let request = PodSandboxStatusRequest { pod_sandbox_id: id.to_string(), verbose: false };
                if error.is_not_found() && client.call(&request).await.is_ok() {
                    let reason = "this container only keeps the network of its pod: use the pod's other containers";
                    return Err(ControlError::NotPossible(reason.to_owned()));
                }
                return Err(self.failed(error));
            }
        };
        let RuntimeInfo { pid, spec, .. } = RuntimeInfo::of(&response.info);
        let raw_spec = parse::<Value>(&response.info).and_then(|mut info| info.get_mut("runtimeSpec").map(Value::take));
        let status = response.status.unwrap_or_default();
        Ok(CriContainer { client, status, pid, spec: spec.unwrap_or_default(), raw_spec: raw_spec.unwrap_or_default() })
    }

    /// Converts an error of the runtime into an error of a control.
    fn failed(&self, error: RuntimeError) -> ControlError {
        let runtime = self.config.runtime;
        let socket = self.config.shown_socket();
        match error {
            RuntimeError::Connection(error) if error.kind() == io::ErrorKind::NotFound => {
                ControlError::NotFound(format!("this host has no such container, and no {runtime}"))
            }
            RuntimeError::Connection(error) => {
                ControlError::Unavailable(format!("{runtime} at {socket} failed: {error}"))
            }
            RuntimeError::Silent(_) => ControlError::Unavailable(format!("{runtime} at {socket} does not respond")),
            error if error.is_not_found() || error.is_unimplemented() => {
                ControlError::NotFound(format!("{runtime} has no such container"))
            }
            // The message can contain a part of a command line.
            RuntimeError::Refused { message, .. } => {
                ControlError::Failed(format!("{runtime} refused it: {}", masked(&message)))
            }
        }
    }

    /// Refuses a control that scope does not offer for this runtime. `instead` names an alternative.
    fn impossible<T: Send + 'static>(&self, what: &str, instead: &str) -> ControlFuture<'_, T> {
        let reason = format!("scope cannot {what} containers of {}: {instead}", self.config.runtime);
        let refused: Result<T, ControlError> = Err(ControlError::NotPossible(reason));
        Box::pin(std::future::ready(refused))
    }
}

impl ContainerRuntime for Cri {
    fn container(&self, id: ContainerId) -> ControlFuture<'_, ContainerState> {
        Box::pin(async move {
            let container = self.find(&id).await?;
            Ok(ContainerState {
                id: id.to_string(),
                name: container.status.metadata.as_ref().map_or_default(|metadata| metadata.name.clone()),
                phase: container.phase(),
                tty: container.spec.process.terminal,
                open_stdin: false, // because `attach` is not possible
                controls_host: container.reach(self.sessions.processes()).reason(&self.sessions).await,
            })
        })
    }

    fn change(&self, id: ContainerId, change: ContainerChange) -> ControlFuture<'_, ()> {
        match change {
            ContainerChange::Stop => {}
            ContainerChange::Restart => {
                return self.impossible("restart", "stop the container, and Kubernetes starts a new one");
            }
            _ => return self.impossible("start, pause, kill or remove", "use kubectl"),
        }
        Box::pin(async move {
            let CriContainer { client, status, .. } = self.find(&id).await?;
            if status.state() != State::Running {
                return Ok(());
            }
            let grace_period = status.annotations.get(GRACE_PERIOD).and_then(|seconds| seconds.parse().ok());
            let grace_period: u32 = grace_period.unwrap_or(GRACE_PERIOD_DEFAULT);
            let client = client.with_limit(Duration::from_secs(grace_period.into()) + RESPONSE_TIMEOUT * 2);
            let request = StopContainerRequest { container_id: id.to_string(), timeout: grace_period.into() };
            client.call(&request).await.map(drop).map_err(|error| self.failed(error))
        })
    }

    fn inspect(&self, id: ContainerId) -> ControlFuture<'_, Value> {
        Box::pin(async move {
            let CriContainer { status, pid, raw_spec, .. } = self.find(&id).await?;
            let time = |nanoseconds: i64| {
                jiff::Timestamp::from_nanosecond(nanoseconds.into()).ok().filter(|_| nanoseconds > 0)
            };
            let description = json!({
                "id": status.id,
                "name": status.metadata.as_ref().map(|metadata| &metadata.name),
                "state": format!("{:?}", status.state()),
                "reason": status.reason,
                "message": status.message,
                "pid": pid,
                "createdAt": time(status.created_at),
                "startedAt": time(status.started_at),
                "finishedAt": time(status.finished_at),
                "exitCode": status.exit_code,
                "image": status.image.as_ref().map(|image| &image.image),
                "imageRef": status.image_ref,
                "logPath": status.log_path,
                "labels": status.labels,
                "annotations": status.annotations,
                "runtimeSpec": raw_spec,
            });
            Ok(masked_inspection(description, self.config.variables))
        })
    }

    fn environment(&self, id: ContainerId) -> ControlFuture<'_, Environment> {
        Box::pin(async move {
            let spec = self.find(&id).await?.raw_spec;
            masked_environment(&spec["process"]["env"], self.config.variables)
        })
    }

    fn logs(&self, id: ContainerId, options: LogOptions) -> ControlFuture<'_, OutputStream> {
        Box::pin(async move {
            let container = self.find(&id).await?;
            let processes = self.sessions.processes();
            let path = container.status.log_path.trim_start_matches('/');
            if path.is_empty() {
                return Err(ControlError::NotPossible("the runtime stores no logs of this container".to_owned()));
            }
            let ended: ContainerEnd =
                if options.follow { container.ended(processes)? } else { Box::pin(std::future::ready(())) };
            // This peer may run in a container, so it opens the host's file through process 1.
            let logs = logs::read(processes.proc_root().join("1/root").join(path), options, ended).await;
            logs.map_err(|error| ControlError::Failed(format!("cannot read the log /{path}: {error}")))
        })
    }

    fn exec(&self, id: ContainerId, request: ExecRequest) -> ControlFuture<'_, Terminal> {
        if self.config.runtime != SourceId::Containerd {
            return self.impossible("run commands in", "use `kubectl exec` or `crictl exec`");
        }
        Box::pin(async move { exec::start(self.find(&id).await?, &self.sessions, id, request).await })
    }

    fn attach(&self, _: ContainerId, _: TerminalSize, _: HostAccess) -> ControlFuture<'_, Terminal> {
        self.impossible("attach to", "read their logs, or start a shell in them")
    }
}

impl CriContainer {
    fn phase(&self) -> ContainerPhase {
        match self.status.state() {
            State::Created => ContainerPhase::Created,
            State::Running => ContainerPhase::Running,
            State::Exited => ContainerPhase::Exited,
            State::Unknown => ContainerPhase::Dead,
        }
    }

    fn reach(&self, processes: &HostProcesses) -> HostReach {
        let rules = self.raw_spec["linux"]["resources"]["devices"].as_array().into_iter().flatten();
        let text = |rule: &Value| {
            format!("{} *:* {}", rule["type"].as_str().unwrap_or("a"), rule["access"].as_str().unwrap_or("rwm"))
        };
        HostReach {
            pid: self.pid,
            is_privileged: false, // `capabilities` is enough: a privileged container has all of them
            has_host_pids: processes.has_host_pids(self.pid),
            capabilities: self.spec.process.capabilities.bounding.clone(),
            mounts: self.status.mounts.iter().map(|mount| (mount.host_path.clone().into(), !mount.readonly)).collect(),
            devices: Vec::new(), // each device has a rule
            device_rules: rules.filter(|rule| rule["allow"] == true).map(text).collect(),
        }
    }

    /// Completes when the container has ended.
    fn ended(&self, processes: &HostProcesses) -> Result<ContainerEnd, ControlError> {
        match processes.open(self.pid) {
            Ok(process) => Ok(Box::pin(process.ended())),
            Err(ControlError::NotFound(_)) => Ok(Box::pin(std::future::ready(()))),
            Err(error) => Err(error),
        }
    }
}
