//! Controls of the containers of a daemon with Docker's API: Docker, podman, or the rootless daemon of a user.
//!
//! - `client.rs`: requests to the daemon. `container.rs`: its description of a container.
//! - `exec.rs`, `attach.rs`: terminals. `terminal.rs`, `frames.rs`: the bytes that they exchange with the daemon.
//! - `logs.rs`, `log_text.rs`: logs.

mod attach;
mod client;
mod container;
mod exec;
pub(super) mod frames;
mod log_text;
mod logs;
mod terminal;

use std::time::Duration;

use bollard::query_parameters::{KillContainerOptions, RemoveContainerOptions};
use host_controls::{
    ContainerChange, ContainerState, ControlError, ControlFuture, Environment, HostAccess, LogOptions, OutputStream,
    Signal, Terminal, TerminalSize,
};
use probe::SourceId;
use probe::docker::{Config, ShownVariables};
use serde_json::Value;
use topology::ContainerId;

use self::client::{DockerClient, DockerRequest};
use self::container::InspectedContainer;
use super::masked_json::{masked_environment, masked_inspection};
use super::runtime::{ContainerRuntime, ExecRequest};
use super::sessions::TerminalSessions;

/// Time limit of a change, in addition to the stop timeout of the container. Docker responds only when the container has stopped.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(600);

/// The containers of one daemon.
pub(super) struct Docker {
    client: DockerClient,
    variables: ShownVariables,
    sessions: TerminalSessions,
}

impl Docker {
    /// Controls for the containers of the source `daemon`.
    ///
    /// # Errors
    /// [`ControlError::NotPossible`] if `$DOCKER_HOST` is invalid.
    pub(super) fn new(config: &Config, daemon: SourceId, sessions: TerminalSessions) -> Result<Self, ControlError> {
        let endpoint = config.endpoint(daemon).map_err(|error| ControlError::NotPossible(error.to_string()))?;
        let client = DockerClient { endpoint, user: daemon.user() };
        Ok(Self { client, variables: config.variables, sessions })
    }
}

impl ContainerRuntime for Docker {
    fn container(&self, id: ContainerId) -> ControlFuture<'_, ContainerState> {
        Box::pin(async move {
            let container = self.client.container(&id).await?;
            let controls_host = container.reach(self.sessions.processes()).reason(&self.sessions).await;
            Ok(container.into_state(controls_host))
        })
    }

    fn change(&self, id: ContainerId, change: ContainerChange) -> ControlFuture<'_, ()> {
        Box::pin(async move {
            let stop_timeout = match change {
                ContainerChange::Stop | ContainerChange::Restart => self.client.container(&id).await?.stop_timeout(),
                _ => Duration::ZERO,
            };
            let docker = self.client.bollard();
            let result = self
                .client
                .call(CHANGE_TIMEOUT.saturating_add(stop_timeout), apply(&docker, id.as_str(), change))
                .await;
            result.map_err(|error| no_such_container(&id, error))
        })
    }

    fn inspect(&self, id: ContainerId) -> ControlFuture<'_, Value> {
        Box::pin(async move {
            let response: Value = self.client.inspect(&id).await?;
            Ok(masked_inspection(response, self.variables))
        })
    }

    fn environment(&self, id: ContainerId) -> ControlFuture<'_, Environment> {
        Box::pin(async move {
            let response: Value = self.client.inspect(&id).await?;
            masked_environment(&response["Config"]["Env"], self.variables)
        })
    }

    fn logs(&self, id: ContainerId, options: LogOptions) -> ControlFuture<'_, OutputStream> {
        Box::pin(async move { logs::read(self.client.clone(), id, options).await })
    }

    fn exec(&self, id: ContainerId, request: ExecRequest) -> ControlFuture<'_, Terminal> {
        Box::pin(async move { exec::start(self.client.clone(), &self.sessions, id, request).await })
    }

    fn attach(&self, id: ContainerId, size: TerminalSize, host_access: HostAccess) -> ControlFuture<'_, Terminal> {
        Box::pin(async move { attach::start(self.client.clone(), &self.sessions, id, size, host_access).await })
    }
}

impl DockerClient {
    async fn container(&self, id: &ContainerId) -> Result<InspectedContainer, ControlError> {
        self.inspect(id).await
    }

    async fn inspect<T: serde::de::DeserializeOwned>(&self, id: &ContainerId) -> Result<T, ControlError> {
        let response = self.json(DockerRequest::get(format!("/containers/{id}/json"))).await;
        response.map_err(|error| no_such_container(id, error))
    }
}

async fn apply(docker: &bollard::Docker, id: &str, change: ContainerChange) -> Result<(), bollard::errors::Error> {
    match change {
        ContainerChange::Start => docker.start_container(id, None).await.map(drop),
        ContainerChange::Stop => docker.stop_container(id, None).await.map(drop),
        ContainerChange::Restart => docker.restart_container(id, None).await,
        ContainerChange::Pause => docker.pause_container(id).await,
        ContainerChange::Unpause => docker.unpause_container(id).await,
        ContainerChange::Kill(Signal(number)) => {
            docker.kill_container(id, Some(KillContainerOptions { signal: number.to_string() })).await
        }
        // The container's volumes stay, because they may contain data that people need.
        ContainerChange::Remove => {
            let options = RemoveContainerOptions { force: true, ..RemoveContainerOptions::default() };
            docker.remove_container(id, Some(options)).await
        }
    }
}

/// Gives the error a clear text if the daemon does not know the container.
fn no_such_container(id: &ContainerId, error: ControlError) -> ControlError {
    match error {
        ControlError::NotFound(_) => ControlError::NotFound(format!("this host has no container {id}")),
        error => error,
    }
}
