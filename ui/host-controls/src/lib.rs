//! The actions on the containers and processes of this host. The crate `control` implements [`HostControls`]. The crate `ui` checks the
//! permissions, and transfers input and output.

pub mod log_lines;

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;

use futures_util::Stream;
use logs::QuotedMessage;
use serde::Serialize;
use tokio::io::AsyncWrite;
use topology::{ContainerId, ProcessId};

pub use api::control::Environment;
pub use api::terminal::{Output, OutputChannel, TerminalSize};
pub use log_lines::{LastLines, last_lines};

/// Maximum number of terminal sessions on a host at the same time. Each needs a connection, up to 400 KB of memory, and processes.
pub const SESSIONS_MAX: usize = 16;

/// A future with the result of a control.
pub type ControlFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, ControlError>> + Send + 'a>>;

/// Why a control failed. The texts are for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// This host has no such container or process.
    #[error("{0}")]
    NotFound(String),
    /// The caller needs access to the whole host, see [`HostAccess`].
    #[error("{0}")]
    Forbidden(String),
    /// The action is not possible now, for example because the container does not run.
    #[error("{0}")]
    NotPossible(String),
    /// The container runtime does not respond, or a limit is reached. The action may work later.
    #[error("{0}")]
    Unavailable(String),
    /// The container runtime refused the action.
    #[error("{0}")]
    Failed(String),
}

/// Whether the caller may control the whole host, and not only containers. The error says why not, for people.
pub type HostAccess = Result<(), String>;

/// Acts on the containers and processes of this host. Containers are identified by their full ID. By default, all is refused.
pub trait HostControls: Send + Sync + 'static {
    /// The current state of a container, from its runtime.
    fn container(&self, _id: &str) -> ControlFuture<'_, ContainerState> {
        refuse()
    }

    /// Changes the state of a container. Returns when the runtime has done it. Stopping a stopped container and starting a running
    /// one succeed.
    fn change(&self, _id: &str, _change: ContainerChange) -> ControlFuture<'_, ()> {
        refuse()
    }

    /// Changes an object of Kubernetes, given by its cluster, its namespace and its name. Returns when the API server has accepted the change.
    fn change_object(&self, _object: [String; 3], _change: ObjectChange) -> ControlFuture<'_, ()> {
        Box::pin(std::future::ready(Err(ControlError::NotPossible("this peer is in no Kubernetes cluster".to_owned()))))
    }

    /// Everything that the runtime knows of a container, as JSON, with masked secrets.
    fn inspect(&self, _id: &str) -> ControlFuture<'_, serde_json::Value> {
        refuse()
    }

    /// The environment variables of a container, with masked secrets.
    fn environment(&self, _id: &str) -> ControlFuture<'_, Environment> {
        refuse()
    }

    /// The logs of a container. With [`LogOptions::follow`], the stream ends when the container is removed.
    fn logs(&self, _id: &str, _options: LogOptions) -> ControlFuture<'_, OutputStream> {
        refuse()
    }

    /// An unusual message from the log of a container. It outlasts the container. See [`topology::problem::QuotedLog`].
    fn quote(&self, _id: &str, _number: u64) -> Option<QuotedMessage> {
        None
    }

    /// Starts a terminal session. On the host, and in containers with [`ContainerState::controls_host`], this needs `host_access`.
    fn terminal(&self, _request: TerminalRequest, _host_access: HostAccess) -> ControlFuture<'_, Terminal> {
        refuse()
    }

    /// The running process with this pid.
    fn process(&self, _pid: u32) -> ControlFuture<'_, ProcessState> {
        refuse()
    }

    /// Sends a signal to a process. If it does not run in a container, this needs `host_access`. If another process has its pid now,
    /// the result is [`ControlError::NotFound`].
    fn signal(&self, _process: ProcessId, _signal: Signal, _host_access: HostAccess) -> ControlFuture<'_, ()> {
        refuse()
    }
}

fn refuse<'a, T: Send + 'a>() -> ControlFuture<'a, T> {
    let reason = "this peer does not observe its host, so it cannot control it; start it without --no-probe";
    Box::pin(std::future::ready(Err(ControlError::Unavailable(reason.to_owned()))))
}

/// A running process, with what is needed to decide who may send signals to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessState {
    /// Distinguishes the process from later ones with the same pid.
    pub id: ProcessId,
    /// Whether it runs in a container.
    pub is_contained: bool,
    /// Why this container can control the host, for people. A signal then needs access to the host too.
    pub controls_host: Option<String>,
}

/// State of a container, with what is needed to decide which controls are possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerState {
    /// The full ID.
    pub id: String,
    /// The name, without a slash at the start.
    pub name: String,
    /// The phase of its life.
    pub phase: ContainerPhase,
    /// Whether the main process has a terminal.
    pub tty: bool,
    /// Whether the main process reads input, so that attaching is useful.
    pub open_stdin: bool,
    /// Why a terminal in this container can control the host, for people. `None` if it cannot. For a systemd unit, this is the
    /// reason why all its controls need access to the host.
    pub controls_host: Option<String>,
}

/// Whether the ID of a container is that of a systemd unit or a program.
pub fn is_host_workload(id: &str) -> bool {
    id.starts_with(ContainerId::HOST_WORKLOAD)
}

/// Phase in the life of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ContainerPhase {
    /// It has never run.
    Created,
    /// It runs.
    Running,
    /// All its processes are frozen.
    Paused,
    /// The runtime is about to start it again.
    Restarting,
    /// It has ended.
    Exited,
    /// The runtime could not remove it completely.
    Dead,
}

/// A change of a container's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerChange {
    /// Start it.
    Start,
    /// Ask it to end, and kill it after the container's stop timeout.
    Stop,
    /// Stop it and start it again.
    Restart,
    /// Freeze all its processes.
    Pause,
    /// Let its processes run again.
    Unpause,
    /// Send a signal to its main process.
    Kill(Signal),
    /// Remove it. A running container is killed first.
    Remove,
}

/// A change of an object of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectChange {
    /// Set the desired number of replicas.
    Scale {
        /// `deployments` or `statefulsets`.
        resource: &'static str,
        /// The new number.
        replicas: u32,
    },
    /// Delete a pod. Its controller then starts another one.
    DeletePod,
}

/// A signal by its number, from 1 to 64.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal(pub u8);

/// Which part of the logs to read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogOptions {
    /// Wait for new lines after the existing ones.
    pub follow: bool,
    /// Only lines after this time, in seconds since 1970. 0: all.
    pub since: i64,
    /// Only this number of lines from the end. `None`: all.
    pub tail: Option<u32>,
    /// Whether each line begins with its time.
    pub timestamps: bool,
}

/// Output of a container or a terminal. It ends with an error if the source fails.
pub type OutputStream = Pin<Box<dyn Stream<Item = io::Result<Output>> + Send>>;

/// Which terminal session to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TerminalRequest {
    /// The program to run.
    pub target: TerminalTarget,
    /// Whether the program gets a terminal. Without one, standard output and standard error stay separate.
    pub tty: bool,
    /// Size of the terminal at the start.
    pub size: TerminalSize,
}

/// The program of a terminal session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TerminalTarget {
    /// A new command in a container.
    Exec {
        /// The container's full ID.
        container: String,
        /// The command with its arguments. Empty: the shell of the container's user.
        command: Vec<String>,
        /// How the command differs from the container's main process.
        options: ExecOptions,
    },
    /// The main process of the container with this full ID.
    Attach(String),
    /// A shell of the user who runs this peer, on the host.
    HostShell,
}

/// The user, the directory and further variables of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecOptions {
    /// `USER` or `USER:GROUP`, each a name or a number.
    pub user: Option<String>,
    /// An absolute path.
    pub workdir: Option<String>,
    /// The values by name.
    pub variables: BTreeMap<String, String>,
}

/// A running terminal session. When [`Terminal::session`] is dropped, all processes that the session has started are killed.
pub struct Terminal {
    /// Bytes that the user types. Closing it closes the program's standard input.
    pub input: Pin<Box<dyn AsyncWrite + Send>>,
    /// Output of the program. If it is read slowly, the program has to wait.
    pub output: OutputStream,
    /// Controls the session.
    pub session: Box<dyn TerminalSession>,
}

/// Controls a terminal session. Dropping it ends the session.
pub trait TerminalSession: Send {
    /// Changes the size of the terminal.
    fn resize(&mut self, size: TerminalSize) -> ControlFuture<'_, ()>;

    /// Waits until the program has ended. Returns its exit code, or `None` if the runtime does not know it.
    fn exit_code(&mut self) -> ControlFuture<'_, Option<i32>>;
}
