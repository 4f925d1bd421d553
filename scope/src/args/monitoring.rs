//! The flags of `scope check` and `scope alert`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::ReachArgs;
use super::running_peer::RunningPeerArgs;
use crate::output::json::JsonFlag;

#[derive(Debug, Subcommand)]
pub(crate) enum CheckCommand {
    /// Call a URL once a minute, or replace its check
    ///
    /// With the operator key, two hosts of the mesh run the check, and others take over if they are lost. Otherwise this host runs it.
    /// If URL is a site that scope has found, `--path` chooses what to call there, and without options this turns the site on again.
    ///
    /// Examples: `scope check add https://example.org --name shop --max-time 2s`; `scope check add tcp://nas:445 --host web1`.
    Add(AddCheckArgs),
    /// Remove a check, or turn off a site that scope has found
    Rm(RemoveCheckArgs),
    /// List the sites of all hosts, with their states and uptimes
    Ls(ListArgs),
}

/// Flags of `scope check add`.
#[derive(Debug, Args)]
pub(crate) struct AddCheckArgs {
    /// http://, https:// or tcp://HOST:PORT. Everybody who sees the map sees it
    #[arg(value_name = "URL")]
    pub(crate) url: String,

    /// The name under which the table shows it
    #[arg(long)]
    pub(crate) name: Option<String>,

    /// The only HTTP status that is right [default: successes, redirects, 401 and 429]
    #[arg(long, value_name = "NUMBER")]
    pub(crate) status: Option<u16>,

    /// A text that the first 256 KB of the response must contain, in UTF-8
    #[arg(long)]
    pub(crate) text: Option<String>,

    /// The longest response time, such as `500ms` or `2s` [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = response_time)]
    pub(crate) max_time: Option<Duration>,

    /// The host that runs it. In a mesh, a URL on loopback needs this [default: two hosts]
    #[arg(long, value_name = "NAME")]
    pub(crate) host: Option<String>,

    /// For a site that scope has found: call this path, such as /health
    #[arg(long, conflicts_with_all = ["name", "status", "text", "max_time", "host"])]
    pub(crate) path: Option<String>,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

/// Flags of `scope check rm`.
#[derive(Debug, Args)]
pub(crate) struct RemoveCheckArgs {
    /// Its URL or its name, as in `scope check ls`
    #[arg(value_name = "URL")]
    pub(crate) url: String,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    /// Report a critical problem while a host or a container matches a search
    ///
    /// With the operator key, the rule covers all hosts, also those that join later. Otherwise it covers this host.
    ///
    /// Examples: `scope alert add 'disk > 85% for 10m'`; `scope alert add 'host:db project:shop memory > 90% for 5m'`.
    Add(RuleArgs),
    /// Remove an alert rule
    Rm(RuleArgs),
    /// List the rules with what matches them now, and who would be told
    Ls(ListArgs),
}

/// Flags of `scope alert add` and `scope alert rm`.
#[derive(Debug, Args)]
pub(crate) struct RuleArgs {
    /// A search with a comparison or a state, and a duration, in quotes: 'disk > 85% for 10m'
    #[arg(value_name = "RULE", allow_hyphen_values = true)]
    pub(crate) rule: String,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

/// Flags of `scope check ls` and `scope alert ls`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only the rows that contain all these words
    #[arg(value_name = "WORDS")]
    pub(crate) words: Vec<String>,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

fn response_time(text: &str) -> Result<Duration, &'static str> {
    topology::model::units::parse_duration(text).ok_or("a duration with its unit is needed, such as 500ms or 2s")
}
