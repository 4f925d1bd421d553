//! Runs a command in a container.
//!
//! Docker has no request that ends a command, and closing the connection does not end it either. So a task waits for the end of
//! the terminal session, and then kills the processes of the command. The task starts before the command does. It continues if
//! the HTTP request for the command is cancelled, or if Docker fails. If the peer itself is killed, its next run kills these
//! processes.

use std::future::pending;
use std::time::Duration;

use bollard::models::ExecConfig;
use bollard::query_parameters::ResizeExecOptions;
use host_controls::{ContainerPhase, ControlError, ControlFuture, Terminal, TerminalSession, TerminalSize};
use limits::Backoff;
use probe::docker::DockerEndpoint;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use topology::ContainerId;

use super::client::{DockerClient, DockerRequest, RESPONSE_TIMEOUT};
use super::no_such_container;
use super::terminal::{DETACH_KEYS, connect};
use crate::processes::{ProcessSession, SessionStart};
use crate::runtime::{ExecRequest, default_shell};
use crate::sessions::{OpenSession, START_TIMEOUT, TerminalSessions};

/// Time limit for Docker to report an exit code.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for Docker's responses while a command starts. After it, this peer searches for the processes itself.
const STUCK_AFTER: Duration = Duration::from_millis(200);

/// First backoff between two requests for the state of a command. The backoff doubles each time.
const POLL_BACKOFF_MIN: Duration = Duration::from_millis(5);

/// Longest backoff between two requests for the state of a command.
const POLL_BACKOFF_MAX: Duration = Duration::from_millis(200);

/// Starts a command.
pub(super) async fn start(
    client: DockerClient,
    sessions: &TerminalSessions,
    id: ContainerId,
    request: ExecRequest,
) -> Result<Terminal, ControlError> {
    if let DockerEndpoint::Tcp(_) = client.endpoint {
        let reason =
            format!("scope cannot end commands that it starts through {}: use Docker's socket", client.endpoint);
        return Err(ControlError::NotPossible(reason));
    }
    let slot = sessions.admit()?;
    let container = client.container(&id).await?;
    if container.phase() != ContainerPhase::Running {
        return Err(ControlError::NotPossible("this container does not run".to_owned()));
    }
    container.reach(sessions.processes()).check(sessions, request.host_access.clone()).await?;
    if !sessions.processes().open(container.state.pid)?.is_in(&id, client.user) {
        let reason = "scope does not see the processes of this container, so it could not end the command";
        return Err(ControlError::NotPossible(reason.to_owned()));
    }
    let (reply, response) = oneshot::channel();
    let command = Command { client, container: id, size: request.size, tty: request.tty, id: String::new() };
    sessions.spawn(command.run(sessions.clone(), request, slot, reply));
    response.await.unwrap_or_else(|_| Err(ControlError::Unavailable("this peer stops".to_owned())))
}

/// A command in a container.
#[derive(Clone)]
struct Command {
    client: DockerClient,
    container: ContainerId,
    size: TerminalSize,
    tty: bool,
    /// Docker's ID of the command.
    id: String,
}

/// The state of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Starting,
    Running,
    /// It has ended with this exit code, if Docker knows it.
    Ended(Option<i32>),
}

/// Docker's description of a command.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedCommand {
    /// 0 until the command has started.
    #[serde(default)]
    pid: u32,
    running: bool,
    exit_code: Option<i32>,
}

impl Command {
    /// Starts the command, and ends it when its terminal is dropped or closed.
    async fn run(
        mut self,
        sessions: TerminalSessions,
        request: ExecRequest,
        _slot: OwnedSemaphorePermit,
        reply: oneshot::Sender<Result<Terminal, ControlError>>,
    ) {
        let start = SessionStart::now(Some(self.container.clone())).of_user(self.client.user);
        match sessions.before_stop(self.create(&request, &start.mark)).await {
            Some(Ok(id)) => self.id = id,
            Some(Err(error)) => return drop(reply.send(Err(no_such_container(&self.container, error)))),
            None => return,
        }
        sessions.store(OpenSession::Starting(start.clone())).await;
        let (progress, watched) = watch::channel(Progress::Starting);
        let is_closed = CancellationToken::new();
        let terminal = sessions.before_stop(self.connect(watched, is_closed.clone())).await;
        let terminal = terminal.unwrap_or_else(|| Err(ControlError::Unavailable("this peer stops".to_owned())));
        // After the error `Unavailable`, it is unknown whether Docker has started the command.
        let is_refused = terminal.as_ref().is_err_and(|error| !matches!(error, ControlError::Unavailable(_)));
        // If nobody waits for the terminal any more, it is dropped here, and the command ends.
        drop(reply.send(terminal));
        if is_refused {
            return sessions.forget(&start).await;
        }
        let is_left = || async {
            tokio::select! {
                () = progress.closed() => {}
                () = is_closed.cancelled() => {}
            }
        };
        let session = async {
            tokio::select! {
                session = self.session(&sessions, &start) => session,
                () = async { is_left().await; sleep(START_TIMEOUT).await } => None,
            }
        };
        let Some(session) = sessions.before_stop(session).await.flatten() else {
            self.report_end(&sessions, &progress).await;
            return sessions.forget(&start).await;
        };
        sessions.store(OpenSession::Running(session.clone())).await;
        let process = sessions.processes().open(session.leader).ok();
        let resized = async {
            self.resize(self.size).await.unwrap_or_else(|error| tracing::debug!(%error, "a terminal has no size"));
            progress.send_replace(Progress::Running);
            pending::<()>().await;
        };
        let is_over = async {
            tokio::select! {
                () = async { if let Some(process) = process { process.ended().await } } => {}
                () = is_left() => {}
                () = resized => {}
            }
        };
        let patience = sessions.wait_until(is_over).await;
        tokio::join!(sessions.end(session, patience), self.report_end(&sessions, &progress));
    }

    /// Reports that the command has ended, with its exit code if Docker knows it.
    async fn report_end(&self, sessions: &TerminalSessions, progress: &watch::Sender<Progress>) {
        let code = sessions.before_stop(timeout(REPORT_TIMEOUT, self.exit_code())).await;
        progress.send_replace(Progress::Ended(code.and_then(Result::ok).flatten()));
    }

    /// Tells Docker what to run. `mark` identifies the session. Returns Docker's ID of the command.
    async fn create(&self, request: &ExecRequest, mark: &str) -> Result<String, ControlError> {
        let arguments = if request.command.is_empty() { default_shell() } else { request.command.clone() };
        let variables = Vec::from_iter(request.variables(mark).iter().map(|(name, value)| format!("{name}={value}")));
        let config = ExecConfig {
            attach_stdin: Some(true),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            tty: Some(self.tty),
            // Docker 23 and newer use the size when the command starts. Older ones ignore it.
            console_size: self.tty.then(|| vec![self.size.rows.into(), self.size.columns.into()]),
            cmd: Some(arguments),
            detach_keys: Some(DETACH_KEYS.to_owned()),
            env: Some(variables),
            user: request.options.user.clone(),
            working_dir: request.options.workdir.clone(),
            privileged: None,
        };
        let docker = self.client.bollard();
        let id = self.client.call(RESPONSE_TIMEOUT, docker.create_exec(self.container.as_str(), config)).await?.id;
        let is_plain = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if is_plain { Ok(id) } else { Err(ControlError::Failed("Docker's response has no valid ID".to_owned())) }
    }

    /// Starts the command and connects to its input and output.
    async fn connect(
        &self,
        progress: watch::Receiver<Progress>,
        is_closed: CancellationToken,
    ) -> Result<Terminal, ControlError> {
        let mut body = json!({ "Detach": false, "Tty": self.tty });
        if self.tty {
            body["ConsoleSize"] = json!([self.size.rows, self.size.columns]);
        }
        let request = DockerRequest::post(format!("/exec/{}/start", self.id)).body(body);
        let connection = self.client.upgrade(request).await?;
        let (input, output) = connect(connection, self.tty, is_closed);
        Ok(Terminal { input, output, session: Box::new(ExecSession { command: self.clone(), progress }) })
    }

    /// Finds the processes of the command. `None` if the command has ended and left no process behind.
    async fn session(&self, sessions: &TerminalSessions, start: &SessionStart) -> Option<ProcessSession> {
        let mut backoff = Backoff::new(POLL_BACKOFF_MIN, POLL_BACKOFF_MAX);
        loop {
            match self.inspect(STUCK_AFTER).await {
                Ok(InspectedCommand { pid: leader @ 1.., .. }) => {
                    return Some(sessions.processes().session(start.clone(), leader));
                }
                Ok(InspectedCommand { running: false, exit_code: Some(_), .. }) => return sessions.find(start).await,
                // Docker is about to start the command.
                Ok(_) => {}
                // Docker is stuck, or it was restarted and has forgotten the command.
                Err(_) => {
                    if let Some(session) = sessions.find(start).await {
                        return Some(session);
                    }
                }
            }
            sleep(backoff.failed(std::time::Instant::now())).await;
        }
    }

    /// Waits for the exit code. `None` if Docker does not know it.
    async fn exit_code(&self) -> Option<i32> {
        let mut backoff = Backoff::new(POLL_BACKOFF_MIN, POLL_BACKOFF_MAX);
        loop {
            match self.inspect(RESPONSE_TIMEOUT).await {
                Ok(InspectedCommand { running: false, exit_code, .. }) => return exit_code,
                Err(ControlError::NotFound(_)) => return None,
                Ok(_) | Err(_) => {} // After an error, Docker may be restarting.
            }
            sleep(backoff.failed(std::time::Instant::now())).await;
        }
    }

    /// Asks Docker about the command.
    async fn inspect(&self, limit: Duration) -> Result<InspectedCommand, ControlError> {
        self.client.json(DockerRequest::get(format!("/exec/{}/json", self.id)).limit(limit)).await
    }

    async fn resize(&self, TerminalSize { columns, rows }: TerminalSize) -> Result<(), ControlError> {
        if !self.tty {
            return Ok(());
        }
        let size = ResizeExecOptions { h: rows.into(), w: columns.into() };
        self.client.call(RESPONSE_TIMEOUT, self.client.bollard().resize_exec(&self.id, size)).await
    }
}

/// Controls a command in a container. Dropping it ends the command.
struct ExecSession {
    command: Command,
    progress: watch::Receiver<Progress>,
}

impl TerminalSession for ExecSession {
    fn resize(&mut self, size: TerminalSize) -> ControlFuture<'_, ()> {
        Box::pin(async move {
            // Docker can change the size only after the command has started.
            match self.progress.wait_for(|progress| *progress != Progress::Starting).await.map(|progress| *progress) {
                Ok(Progress::Running) => self.command.resize(size).await,
                _ => Ok(()),
            }
        })
    }

    fn exit_code(&mut self) -> ControlFuture<'_, Option<i32>> {
        Box::pin(async move {
            let ended = self.progress.wait_for(|progress| matches!(progress, Progress::Ended(_))).await;
            Ok(ended.ok().and_then(|progress| if let Progress::Ended(code) = *progress { code } else { None }))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use state_dir::StateDir;

    use super::*;
    use crate::processes::HostProcesses;

    #[tokio::test]
    async fn a_command_cannot_be_started_through_a_remote_daemon() {
        let client = DockerClient { endpoint: "tcp://127.0.0.1:1".parse().unwrap(), user: None };
        let state_dir = tempfile::tempdir().unwrap();
        let processes = Arc::new(HostProcesses::new("/proc".into()));
        let sessions = TerminalSessions::new(processes, StateDir::create(state_dir.path()).unwrap(), &[]);
        let size = TerminalSize { columns: 80, rows: 24 };
        let request =
            ExecRequest { command: Vec::new(), options: Default::default(), tty: true, size, host_access: Ok(()) };
        let refused = start(client, &sessions, ContainerId::new("a").unwrap(), request).await.map(drop);
        assert!(matches!(&refused, Err(ControlError::NotPossible(reason)) if reason.contains("tcp://")), "{refused:?}");
    }
}
