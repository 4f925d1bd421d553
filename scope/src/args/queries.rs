//! The flags of the commands that ask about the past: `scope changes`, `ports`, `unused`, `events`, `policy` and `export`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::running_peer::RunningPeerArgs;
use super::time::{PastTime, past_time};
use crate::output::json::JsonFlag;

/// The flags of all queries.
#[derive(Debug, Args)]
pub(crate) struct AskArgs {
    /// Ask only this host, by its name or its peer ID. It can then send more rows
    #[arg(long, value_name = "HOST")]
    pub(crate) host: Option<String>,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// Flags of `scope changes`.
#[derive(Debug, Args)]
pub(crate) struct ChangesArgs {
    /// The beginning of the period: a duration before now, such as `2h` or `7d`, or a time, such as `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = past_time)]
    pub(crate) since: PastTime,

    /// The end of the period, in the same form [default: now]
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub(crate) until: Option<PastTime>,

    /// List only new destinations outside the cluster, with the program that has connected to them
    #[arg(long)]
    pub(crate) new_outside: bool,

    /// List connections that are usually there, but not now
    ///
    /// These were seen in at least 90 % of the hours of the last 7 days, but not in the last 10 minutes, although both ends run.
    #[arg(long, conflicts_with_all = ["since", "until", "new_outside"])]
    pub(crate) missing: bool,

    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Flags of `scope ports`.
#[derive(Debug, Args)]
pub(crate) struct PortsArgs {
    /// List the clients since this time: a duration before now, such as `2h`, or a time, such as `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = past_time)]
    pub(crate) since: PastTime,

    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Flags of `scope unused`.
#[derive(Debug, Args)]
pub(crate) struct UnusedArgs {
    /// Number of days without an incoming connection, at most 30
    #[arg(long, value_name = "DAYS", default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..=30))]
    pub(crate) days: u32,

    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Flags of `scope events`.
#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    /// Print new events as they happen, until Ctrl-C
    #[arg(short, long)]
    pub(crate) follow: bool,

    /// Begin at this time, such as `2h` or `2026-11-22T09:30:00Z` [default: 10m, or now with --follow]
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub(crate) since: Option<PastTime>,

    /// Print each event as one JSON object on its own line
    #[arg(long)]
    pub(crate) json: bool,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// Flags of `scope policy`.
#[derive(Debug, Args)]
pub(crate) struct PolicyArgs {
    /// The kind of output
    #[arg(long, value_enum, default_value_t = PolicyFormat::Compose)]
    pub(crate) format: PolicyFormat,

    /// Use the connections since this time: a duration before now, such as `30d`, or a time, such as `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = past_time)]
    pub(crate) since: PastTime,

    /// Only for this host, by its name or its peer ID [default: all hosts for compose, this host for nftables]
    #[arg(long, value_name = "HOST")]
    pub(crate) host: Option<String>,

    /// Only for this project of Compose
    #[arg(long, value_name = "NAME")]
    pub(crate) project: Option<String>,

    /// Make the rules of nftables drop other packets. Without this flag, they only count and log them
    #[arg(long)]
    pub(crate) enforce: bool,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// The formats of `scope policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PolicyFormat {
    /// An override file for each Compose project. It only removes networks and published ports that were not needed
    Compose,
    /// A file for `nft -f`, for one host. It allows only the clients, ports and destinations that were seen
    Nftables,
}

/// Flags of `scope export`.
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The beginning of the period: a duration before now, such as `2h`, or a time, such as `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = past_time)]
    pub(crate) from: PastTime,

    /// The end of the period, in the same form [default: now]
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub(crate) to: Option<PastTime>,

    /// The file to create [default: a name with the time, in the current directory]
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,

    /// Leave out environment variables, arguments and labels
    ///
    /// Names of containers, images, programs, users and hosts stay in the file, and so do addresses and the paths of mounts.
    #[arg(long)]
    pub(crate) redact: bool,

    /// Replace the file if it exists
    #[arg(long)]
    pub(crate) force: bool,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}
