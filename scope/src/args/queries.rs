//! The flags of `scope changes`.

use clap::Args;

use super::ReachArgs;
use super::time::{PastTime, past_time};
use crate::output::json::JsonFlag;

/// The flags that say whom to ask, and how to print the response.
#[derive(Debug, Args)]
pub(crate) struct AskArgs {
    /// Ask only this host, by its name or its peer ID. It can then send more rows
    #[arg(long, value_name = "HOST")]
    pub(crate) host: Option<String>,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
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

    /// Print each change as one line, the oldest first, and then new changes until Ctrl-C. With --json, each line is a JSON object
    #[arg(short, long, conflicts_with_all = ["until", "host"])]
    pub(crate) follow: bool,

    #[command(flatten)]
    pub(crate) ask: AskArgs,
}
