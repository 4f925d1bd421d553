//! The flags of `scope ps`, `scope edges`, `scope problems` and `scope silence`.

use clap::{Args, ValueEnum};

use super::running_peer::RunningPeerArgs;
use super::time::{PastTime, past_time};
use crate::output::json::JsonFlag;

/// Flags of `scope ps` and `scope top`.
#[derive(Debug, Args)]
#[command(override_usage = "scope ps [OPTIONS] [containers|workloads|pods|services|hosts|processes|images] [WORDS]...")]
pub(crate) struct PsArgs {
    /// The kind of nodes to list, `containers` if omitted. The other words are a search, such as `nginx port:80`
    ///
    /// The page has the same search. Quote characters that have a meaning in your shell: `scope ps 'cpu > 50%'`.
    #[arg(value_name = "WORDS")]
    words: Vec<String>,

    /// Also list containers that do not run, and services of systemd
    #[arg(short, long)]
    pub(crate) all: bool,

    /// The order of the rows; the largest value comes first [default: name, and cpu for `scope top`]
    #[arg(long, value_name = "KEY")]
    pub(crate) sort: Option<SortKey>,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// The order of `scope ps`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SortKey {
    Name,
    Cpu,
    Memory,
    Restarts,
}

/// What `scope ps` lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listed {
    Containers,
    Workloads,
    Pods,
    Services,
    Hosts,
    Processes,
    Images,
}

impl PsArgs {
    /// Whether it asks for the sites, which `scope check ls` lists now.
    pub(crate) fn asks_for_sites(&self) -> bool {
        self.words.first().is_some_and(|first| first == "sites")
    }

    /// The kind of nodes to list, and the words of the search.
    pub(crate) fn wanted(&self) -> (Listed, &[String]) {
        let kind = match self.words.first().map(String::as_str) {
            Some("containers") => Listed::Containers,
            Some("workloads") => Listed::Workloads,
            Some("pods") => Listed::Pods,
            Some("services") => Listed::Services,
            Some("hosts") => Listed::Hosts,
            Some("processes") => Listed::Processes,
            Some("images") => Listed::Images,
            _ => return (Listed::Containers, &self.words),
        };
        (kind, &self.words[1..])
    }
}

/// Flags of `scope edges`.
#[derive(Debug, Args)]
pub(crate) struct EdgesArgs {
    /// List only the connections of this container or workload, with their ports [default: the connections of all containers]
    ///
    /// A name such as `api`, `shop/api` or `db1/shop-api-1`, or the beginning of an ID.
    #[arg(value_name = "NODE")]
    pub(crate) node: Option<String>,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// Flags of `scope problems`.
#[derive(Debug, Args)]
pub(crate) struct ProblemsArgs {
    /// Show only this outage, also if it has ended: the `reference` from a notification or from --since, on any host
    ///
    /// An ID or a subject means its last outage.
    #[arg(value_name = "REFERENCE", conflicts_with = "since")]
    pub(crate) reference: Option<String>,

    /// Also list the problems that have ended since this time, such as `1d` or `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub(crate) since: Option<PastTime>,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) reach: super::ReachArgs,
}

/// Flags of `scope silence`.
#[derive(Debug, Args)]
#[command(mut_arg("json", |flag| flag.conflicts_with("name")))]
pub(crate) struct SilenceArgs {
    /// The subject, the ID or the reference of a problem, or a container, a workload, a project, a site or a host
    #[arg(value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,

    /// The longest time, at most 30 days [default: until the problem recovers, and 2h for maintenance]
    #[arg(long = "for", value_name = "DURATION", value_parser = super::time::duration, requires = "name")]
    pub(crate) duration: Option<std::time::Duration>,

    /// Plan maintenance that begins at a time such as `2027-01-31T22:00:00+01:00`, or after a duration such as `3h`
    #[arg(long, value_name = "TIME", value_parser = super::time::future_time, requires = "name")]
    pub(crate) from: Option<super::time::FutureTime>,

    /// Begin maintenance for this reason, also if NAME has a problem
    #[arg(long, value_name = "TEXT", requires = "name")]
    pub(crate) reason: Option<String>,

    /// End the silence or the maintenance now, also a planned one
    #[arg(long, requires = "name", conflicts_with_all = ["duration", "from", "reason"])]
    pub(crate) end: bool,

    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) reach: super::ReachArgs,
}

/// Flags of `scope dismiss`.
#[derive(Debug, Args)]
pub(crate) struct DismissArgs {
    /// The subject, the ID or the reference of a problem
    #[arg(value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) name: String,

    #[command(flatten)]
    pub(crate) reach: super::ReachArgs,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum HostCommand {
    /// Remove a lost host from the maps of all hosts, and end its problem
    ///
    /// A mesh with a secret needs the operator key for this. A removed host that responds again is back.
    Rm(RemoveHostArgs),
}

/// Flags of `scope host rm`.
#[derive(Debug, Args)]
pub(crate) struct RemoveHostArgs {
    /// The name or the peer ID of the host
    #[arg(value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) name: String,

    #[command(flatten)]
    pub(crate) reach: super::ReachArgs,
}
