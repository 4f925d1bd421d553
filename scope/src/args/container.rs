//! The flags of `scope logs`, `scope exec` and `scope container`.

use clap::{Args, Subcommand};
use logs::{BadPattern, Filter, Level, UnknownLevel};

use super::key::KeyArgs;
use super::running_peer::RunningPeerArgs;
use super::time::past;

/// Flags that say how to reach a host.
#[derive(Debug, Args)]
pub(crate) struct ReachArgs {
    #[command(flatten)]
    pub(crate) key: KeyArgs,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// Flags of `scope logs`.
#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// A container, a workload, a project or a namespace, such as `db1/shop-api-1`, `shop/api` or `shop`, or the beginning of an ID
    ///
    /// The reference of a problem means all its workloads. `shop/` means the project also if a container has the same name.
    #[arg(value_name = "NODE")]
    pub(crate) node: String,

    /// Only lines that match this regular expression, in upper or lower case; the hosts search
    #[arg(short, long, value_name = "PATTERN", value_parser = pattern)]
    pub(crate) grep: Option<String>,

    /// Only messages with at least this level, with their stack traces: debug, info, warning, error or fatal
    #[arg(short, long, value_name = "LEVEL", value_parser = level)]
    pub(crate) level: Option<String>,

    /// Only the containers with this name, if NODE is a pod or a workload of Kubernetes
    #[arg(short, long, value_name = "NAME")]
    pub(crate) container: Option<String>,

    /// The logs from before the last restart, in Kubernetes and Swarm
    #[arg(short, long, conflicts_with = "follow")]
    pub(crate) previous: bool,

    /// Wait for new lines, also those of successors and new replicas, until Ctrl-C
    #[arg(short, long)]
    pub(crate) follow: bool,

    /// Only lines after this time, for example `10m` (ten minutes ago) or `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", value_parser = past)]
    pub(crate) since: Option<i64>,

    /// Only this number of lines from the end of each log, before --grep and --level select among them
    #[arg(short = 'n', long, value_name = "LINES")]
    pub(crate) tail: Option<u32>,

    /// Begin each line with its time
    #[arg(short, long)]
    pub(crate) timestamps: bool,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

fn pattern(text: &str) -> Result<String, BadPattern> {
    Filter::new(Some(text), None).map(|_| text.to_owned())
}

fn level(text: &str) -> Result<String, UnknownLevel> {
    text.parse::<Level>().map(|_| text.to_owned())
}

/// Flags of `scope exec`.
#[derive(Debug, Args)]
pub(crate) struct ExecArgs {
    /// Pass on what you type [default: if standard input is a terminal and the command gets a terminal]
    #[arg(short, long)]
    pub(crate) interactive: bool,

    /// Give the command a terminal [default: if standard input and output are terminals]
    #[arg(short, long)]
    pub(crate) tty: bool,

    /// The container with this name, if NODE is a pod or a workload of Kubernetes
    #[arg(short, long, value_name = "NAME")]
    pub(crate) container: Option<String>,

    /// Run the command as this user: a name or a number, optionally with `:GROUP`
    #[arg(short, long, value_name = "USER")]
    pub(crate) user: Option<String>,

    /// Set a variable. Without `=VALUE`, it has the same value as here, if it has one
    #[arg(short, long, value_name = "NAME=VALUE")]
    pub(crate) env: Vec<String>,

    /// Run the command in this directory
    #[arg(short, long, value_name = "PATH")]
    pub(crate) workdir: Option<String>,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,

    /// A container, or one replica of a workload: a name such as `api`, `shop/api` or `db1/shop-api-1`, or the beginning of an ID.
    /// `HOST/` is the host itself
    #[arg(value_name = "NODE")]
    pub(crate) node: String,

    /// Command with its arguments [default: a shell]
    #[arg(value_name = "COMMAND", trailing_var_arg = true, allow_hyphen_values = true)]
    pub(crate) command: Vec<String>,
}

/// Flags of `scope scale`.
#[derive(Debug, Args)]
pub(crate) struct ScaleArgs {
    /// A Deployment or a StatefulSet: `web` or `shop/web`
    #[arg(value_name = "WORKLOAD")]
    pub(crate) workload: String,

    /// The new number of replicas
    #[arg(value_name = "REPLICAS")]
    pub(crate) replicas: u32,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

/// Subcommands of `scope pod`.
#[derive(Debug, Subcommand)]
pub(crate) enum PodCommand {
    /// Delete a pod. Its controller then starts another one
    Delete {
        /// A pod: `web-0` or `shop/web-0`
        #[arg(value_name = "POD")]
        pod: String,

        #[command(flatten)]
        reach: ReachArgs,
    },
}

/// Subcommands of `scope container`.
#[derive(Debug, Subcommand)]
pub(crate) enum ContainerCommand {
    /// Start stopped containers
    Start(ContainerArgs),
    /// Ask containers to end; kill them after their stop timeout. Returns when they have stopped
    Stop(ContainerArgs),
    /// Stop containers and start them again
    Restart(ContainerArgs),
    /// Freeze all processes of containers
    Pause(ContainerArgs),
    /// Let the processes of paused containers run again
    Unpause(ContainerArgs),
    /// Send a signal to the main process of containers
    Kill {
        /// Name or number of the signal
        #[arg(short, long, value_name = "SIGNAL", default_value = "KILL", value_parser = signal)]
        signal: String,

        #[command(flatten)]
        containers: ContainerArgs,
    },
    /// Remove containers with everything that they have written outside of volumes
    ///
    /// Asks before it removes anything.
    Rm {
        /// Kill running containers, accept names that do not exist, and ask only if a name means several replicas
        #[arg(short, long)]
        force: bool,

        #[command(flatten)]
        containers: ContainerArgs,
    },
}

/// The containers to change.
#[derive(Debug, Args)]
pub(crate) struct ContainerArgs {
    /// Containers or workloads: names such as `api`, `shop/api` or `db1/shop-api-1`, or beginnings of IDs
    #[arg(value_name = "NODE", required = true)]
    pub(crate) nodes: Vec<String>,

    /// Do not ask, also if a name means several replicas
    #[arg(short, long)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

/// Longest name of a signal, `SIGRTMIN+15`.
const SIGNAL_BYTES_MAX: usize = 11;

/// Accepts every text that looks like the name or number of a signal. The target host checks whether the signal exists.
fn signal(text: &str) -> Result<String, String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-');
    if (1..=SIGNAL_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed) {
        Ok(text.to_ascii_uppercase())
    } else {
        Err("give a signal, as in `TERM` or `9`".to_owned())
    }
}
