//! Runs a command in a container of containerd.
//!
//! containerd does not end a command when nobody reads its output any more. So a task waits for the end of the terminal session, and
//! then kills the processes of the command, as for Docker. Input and output are FIFOs (fifo(7)), which containerd opens when it starts
//! the command.

use std::io;
use std::path::{Path, PathBuf, absolute};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use host_controls::{
    ControlError, ControlFuture, Output, OutputChannel, OutputStream, Terminal, TerminalSession, TerminalSize,
};
use probe::cri::messages::ContainerState;
use probe::cri::{RuntimeClient, RuntimeError};
use rustix::fs::{CWD, Mode, mkfifoat, unlink};
use secrets::masked;
use serde_json::{Value, json};
use tokio::io::AsyncWrite;
use tokio::net::unix::pipe;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use tokio_util::io::ReaderStream;
use tokio_util::sync::CancellationToken;
use topology::ContainerId;

use super::CriContainer;
use super::tasks::{
    Any, CloseIoRequest, DeleteProcessRequest, ExecProcessRequest, ResizePtyRequest, StartRequest, WaitRequest,
};
use crate::processes::SessionStart;
use crate::pty::END_OF_INPUT;
use crate::runtime::{ExecRequest, default_shell};
use crate::sessions::{OpenSession, TerminalSessions};

/// Name of the type that describes a process, in containerd's API.
const PROCESS_TYPE: &str = "types.containerd.io/opencontainers/runtime-spec/1/Process";

/// Time limit for the start of a command. containerd prepares the process first, which takes long on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(15);

/// Maximum number of bytes in a piece of output.
const PIECE_BYTES: usize = 64 * 1024;

/// Starts a command.
pub(super) async fn start(
    container: CriContainer,
    sessions: &TerminalSessions,
    id: ContainerId,
    request: ExecRequest,
) -> Result<Terminal, ControlError> {
    let slot = sessions.admit()?;
    if container.status.state() != ContainerState::Running {
        return Err(ControlError::NotPossible("this container does not run".to_owned()));
    }
    container.reach(sessions.processes()).check(sessions, request.host_access.clone()).await?;
    if !sessions.processes().open(container.pid)?.is_in(&id, None) {
        let reason = "scope does not see the processes of this container, so it could not end the command";
        return Err(ControlError::NotPossible(reason.to_owned()));
    }
    let start = SessionStart::now(Some(id.clone()));
    let process = process(container.raw_spec, &request, &start.mark)?;
    let container_id = id.to_string();
    let exec_id = format!("scope-{}", start.mark);
    let size = request.tty.then_some(request.size);
    let command = Command { client: container.client, container_id, exec_id, size };
    let (reply, response) = oneshot::channel();
    sessions.spawn(command.run(sessions.clone(), start, process, slot, reply));
    response.await.unwrap_or_else(|_| Err(ControlError::Unavailable("this peer stops".to_owned())))
}

/// Describes the command for containerd. This is the description of the container's main process, with other arguments. So the command
/// has the same user, permissions and variables, unless the request has other ones.
fn process(mut spec: Value, request: &ExecRequest, mark: &str) -> Result<Vec<u8>, ControlError> {
    let process = spec.get_mut("process").and_then(Value::as_object_mut);
    let Some(process) = process else {
        return Err(ControlError::Failed("containerd does not describe the main process of this container".to_owned()));
    };
    let ExecRequest { command, options, tty, .. } = request;
    let command = if command.is_empty() { default_shell() } else { command.clone() };
    let mut variables = process.get_mut("env").and_then(Value::as_array_mut).map_or_default(std::mem::take);
    for (name, value) in request.variables(mark) {
        variables.retain(|old| old.as_str().and_then(|old| old.split('=').next()) != Some(name));
        variables.push(format!("{name}={value}").into());
    }
    if let Some(user) = &options.user {
        process.insert("user".to_owned(), numeric_user(user)?);
    }
    if let Some(workdir) = &options.workdir {
        process.insert("cwd".to_owned(), workdir.as_str().into());
    }
    process.insert("args".to_owned(), command.into());
    process.insert("env".to_owned(), variables.into());
    process.insert("terminal".to_owned(), (*tty).into());
    Ok(Value::Object(std::mem::take(process)).to_string().into_bytes())
}

/// Describes a user for containerd, which knows no names, and does not look up the group of a user.
fn numeric_user(user: &str) -> Result<Value, ControlError> {
    let number = |text: &str| if text == "root" { Some(0) } else { text.parse::<u32>().ok() };
    let ids = match user.split_once(':') {
        Some((user, group)) => number(user).zip(number(group)),
        None => (number(user) == Some(0)).then_some((0, 0)),
    };
    let refused =
        || ControlError::NotPossible("containerd needs the user as UID:GID, such as 1000:1000, or root".into());
    ids.map(|(uid, gid)| json!({ "uid": uid, "gid": gid })).ok_or_else(refused)
}

/// A command in a container.
#[derive(Clone, Debug)]
struct Command {
    client: RuntimeClient,
    container_id: String,
    exec_id: String,
    /// Size of the terminal at the start. `None` if the command has no terminal.
    size: Option<TerminalSize>,
}

/// Tells the task of a command that the input has ended, or that nobody needs the output any more.
#[derive(Clone, Debug, Default)]
struct ClientSignals {
    /// The user has ended the input.
    input_ended: CancellationToken,
    /// The output has ended, or nobody reads it.
    output_closed: CancellationToken,
}

impl Command {
    /// Starts the command, and ends it when its terminal is dropped or closed.
    async fn run(
        self,
        sessions: TerminalSessions,
        start: SessionStart,
        process: Vec<u8>,
        _slot: OwnedSemaphorePermit,
        reply: oneshot::Sender<Result<Terminal, ControlError>>,
    ) {
        sessions.store(OpenSession::Starting(start.clone())).await;
        let signals = ClientSignals::default();
        let (exit_code, watched) = watch::channel(None);
        let directory = sessions.state_dir().path();
        let (leader, input, output) = match sessions.before_stop(self.start(directory, process, &signals)).await {
            Some(Ok(started)) => started,
            Some(Err(error)) => {
                let is_refused = matches!(error, RuntimeError::Refused { .. });
                drop(reply.send(Err(refusal(error))));
                if is_refused {
                    self.forget().await;
                    return sessions.forget(&start).await;
                }
                // containerd may still start the command.
                sessions.clone().end_left(OpenSession::Starting(start)).await;
                sessions.before_stop(self.forget_late()).await;
                return;
            }
            // The peer stops. Its next run ends the command.
            None => return,
        };
        let session = Box::new(ExecSession { command: self.clone(), exit_code: watched });
        // If nobody waits for the terminal any more, it is dropped here, and the command ends.
        drop(reply.send(Ok(Terminal { input, output, session })));
        let session = sessions.processes().session(start, leader);
        sessions.store(OpenSession::Running(session.clone())).await;
        let leader = sessions.processes().open(leader).ok();
        let is_over = async {
            tokio::select! {
                () = async { if let Some(leader) = leader { leader.ended().await } } => {}
                () = exit_code.closed() => {}
                () = signals.output_closed.cancelled() => {}
                () = self.end_input(&signals.input_ended) => {}
            }
        };
        let patience = sessions.wait_until(is_over).await;
        let code = async {
            let code = sessions.before_stop(self.wait()).await;
            exit_code.send_replace(Some(code.and_then(Result::ok)));
        };
        tokio::join!(sessions.end(session, patience), code);
        // Waits until the output has been read. `forget` would discard the rest.
        sessions.before_stop(signals.output_closed.cancelled()).await;
        self.forget().await;
    }

    /// Starts the command. Returns the pid of its process, and its input and output.
    async fn start(
        &self,
        directory: &Path,
        process: Vec<u8>,
        signals: &ClientSignals,
    ) -> Result<(u32, Pin<Box<dyn AsyncWrite + Send>>, OutputStream), RuntimeError> {
        let fifo = |name: &str| Fifo::create(absolute(directory)?.join(format!("{}-{name}", self.exec_id)));
        let stdin = fifo("in")?;
        let stdout = fifo("out")?;
        let stderr = if self.size.is_some() { None } else { Some(fifo("err")?) };
        // A FIFO without a reader can be opened for reading and writing, but not for writing only.
        let input = pipe::OpenOptions::new().read_write(true).open_sender(&stdin.0)?;
        let open = |fifo: &Fifo| pipe::OpenOptions::new().open_receiver(&fifo.0);
        let outputs = (open(&stdout)?, stderr.as_ref().map(open).transpose()?);
        let request = ExecProcessRequest {
            container_id: self.container_id.clone(),
            stdin: stdin.path(),
            stdout: stdout.path(),
            stderr: stderr.as_ref().map_or_default(Fifo::path),
            terminal: self.size.is_some(),
            spec: Some(Any { type_url: PROCESS_TYPE.to_owned(), value: process }),
            exec_id: self.exec_id.clone(),
        };
        self.client.call(&request).await?;
        let (container_id, exec_id) = self.ids();
        let started = self.client.with_limit(START_LIMIT).call(&StartRequest { container_id, exec_id }).await?;
        // containerd can change the size only after the command has started.
        if let Some(size) = self.size
            && let Err(error) = self.resize(size).await
        {
            tracing::debug!(%error, "a terminal has no size");
        }
        // Now containerd has opened the FIFOs. An earlier read would have found the end of the output.
        let input = CommandInput { pipe: Some(input), tty: self.size.is_some(), ended: signals.input_ended.clone() };
        Ok((started.pid, Box::pin(input), output(outputs, signals.output_closed.clone())))
    }

    async fn resize(&self, TerminalSize { columns, rows }: TerminalSize) -> Result<(), RuntimeError> {
        let (container_id, exec_id) = self.ids();
        let request = ResizePtyRequest { container_id, exec_id, width: columns.into(), height: rows.into() };
        self.client.call(&request).await.map(drop)
    }

    /// Ends the input of the command when the user has ended it. Never returns.
    async fn end_input(&self, has_ended: &CancellationToken) {
        has_ended.cancelled().await;
        let (container_id, exec_id) = self.ids();
        if let Err(error) = self.client.call(&CloseIoRequest { container_id, exec_id, stdin: true }).await {
            tracing::debug!(%error, "cannot end the input of a command");
        }
        std::future::pending::<()>().await;
    }

    /// Waits for the exit code.
    async fn wait(&self) -> Result<i32, RuntimeError> {
        let (container_id, exec_id) = self.ids();
        let response = self.client.with_limit(START_LIMIT).call(&WaitRequest { container_id, exec_id }).await?;
        Ok(i32::try_from(response.exit_status).unwrap_or(i32::MAX))
    }

    /// Lets containerd forget the command, which has ended.
    async fn forget(&self) {
        if let Err(error) = self.delete().await {
            tracing::debug!(%error, "containerd still remembers an ended command");
        }
    }

    /// Like [`Self::forget`], if it is unknown whether containerd has started the command.
    async fn forget_late(&self) {
        // Waiting for a command that was never started would take forever, so the first attempt does not wait.
        if matches!(self.delete().await, Err(error) if !error.is_not_found()) {
            // The processes have ended, but containerd has not noticed it yet. If `wait` fails, `forget` also fails and logs the
            // error.
            let _ = self.wait().await;
            self.forget().await;
        }
    }

    async fn delete(&self) -> Result<(), RuntimeError> {
        let (container_id, exec_id) = self.ids();
        self.client.call(&DeleteProcessRequest { container_id, exec_id }).await.map(drop)
    }

    fn ids(&self) -> (String, String) {
        (self.container_id.clone(), self.exec_id.clone())
    }
}

fn refusal(error: RuntimeError) -> ControlError {
    match error {
        RuntimeError::Refused { message, .. } => {
            ControlError::Failed(format!("containerd refused it: {}", masked(&message)))
        }
        error => ControlError::Unavailable(format!("containerd failed: {error}")),
    }
}

/// A FIFO in the file system. Dropping it removes its name. Programs that have opened it can still use it.
struct Fifo(PathBuf);

impl Fifo {
    fn create(path: PathBuf) -> io::Result<Self> {
        mkfifoat(CWD, path.as_path(), Mode::RUSR | Mode::WUSR)?;
        Ok(Self(path))
    }

    fn path(&self) -> String {
        self.0.to_string_lossy().into_owned()
    }
}

impl Drop for Fifo {
    fn drop(&mut self) {
        if let Err(error) = unlink(self.0.as_path()) {
            tracing::debug!(%error, "cannot remove a FIFO");
        }
    }
}

/// Joins standard output and standard error. `is_closed` is cancelled when both have ended, or when the stream is dropped.
fn output(pipes: (pipe::Receiver, Option<pipe::Receiver>), is_closed: CancellationToken) -> OutputStream {
    let read = |pipe, channel| {
        let pieces = ReaderStream::with_capacity(pipe, PIECE_BYTES);
        pieces.map(move |piece| piece.map(|bytes| Output { channel, bytes }))
    };
    let errors = pipes.1.map(|pipe| read(pipe, OutputChannel::Stderr));
    let pieces = stream::select(read(pipes.0, OutputChannel::Stdout), stream::iter(errors).flatten());
    Box::pin(stream::unfold((pieces, is_closed.drop_guard()), |(mut pieces, guard)| async move {
        let piece = pieces.next().await?;
        Some((piece, (pieces, guard)))
    }))
}

/// The standard input of a command.
struct CommandInput {
    /// `None` after the end of the input.
    pipe: Option<pipe::Sender>,
    tty: bool,
    ended: CancellationToken,
}

impl AsyncWrite for CommandInput {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.pipe {
            Some(pipe) => Pin::new(pipe).poll_write(cx, bytes),
            None => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// The input of a terminal cannot be closed, so a terminal gets Ctrl-D instead.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.tty {
            return self.poll_write(cx, END_OF_INPUT).map_ok(drop);
        }
        self.pipe = None;
        self.ended.cancel();
        Poll::Ready(Ok(()))
    }
}

/// Controls a command. Dropping it ends the command.
struct ExecSession {
    command: Command,
    /// `None` while the command runs. `Some(None)` if its exit code is unknown.
    exit_code: watch::Receiver<Option<Option<i32>>>,
}

impl TerminalSession for ExecSession {
    fn resize(&mut self, size: TerminalSize) -> ControlFuture<'_, ()> {
        Box::pin(async move {
            if self.command.size.is_none() {
                return Ok(());
            }
            self.command.resize(size).await.map_err(refusal)
        })
    }

    fn exit_code(&mut self) -> ControlFuture<'_, Option<i32>> {
        Box::pin(async move {
            let ended = self.exit_code.wait_for(Option::is_some).await;
            Ok(ended.ok().and_then(|code| code.flatten()))
        })
    }
}
