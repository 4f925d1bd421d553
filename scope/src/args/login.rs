//! The flags of `scope login` and `scope open`.

use std::net::IpAddr;
use std::time::Duration;

use access::{AccessTokenId, Role, TOKEN_DURATION_MAX};
use api::auth::PERSON_CHARS_MAX;
use clap::{Args, Subcommand};
use node::discovery::PeerAddress;

use super::container::ReachArgs;
use super::hosted::service::{self, ServiceArgs};
use super::key::KeyArgs;
use super::launch::host_name;
use super::role::role;
use super::running_peer::RunningPeerArgs;
use super::time::duration;
use crate::output::json::JsonFlag;

/// Flags of `scope login`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct LoginArgs {
    #[command(subcommand)]
    pub(crate) command: Option<LoginCommand>,

    #[command(flatten)]
    pub(crate) new: NewLoginArgs,
}

/// Subcommands of `scope login`.
#[derive(Debug, Subcommand)]
pub(crate) enum LoginCommand {
    /// Revoke a token before it expires
    ///
    /// `scope login list` and the page show the IDs. Without --key, only this host refuses the token afterwards. With --key,
    /// this waits for all live hosts, and fails unless they confirm. Other hosts learn it when they return. This needs a
    /// running peer on this machine, for example from `scope open`.
    ///
    /// Examples: `sudo scope login revoke 4f5e6a7b8c9d0e1f`; `scope login revoke --all --key operator.key`.
    Revoke(RevokeArgs),
    /// List the tokens that this host has issued or seen; with --key, those of all hosts
    ///
    /// A token of the operator key appears after its first use. This needs a running peer on this machine, for example
    /// from `scope open`.
    ///
    /// Example: `scope login list --key operator.key`.
    List {
        #[command(flatten)]
        json: JsonFlag,

        #[command(flatten)]
        reach: ReachArgs,
    },
}

/// Flags of `scope login` that describe the new token.
#[derive(Debug, Args)]
pub(crate) struct NewLoginArgs {
    /// The role of the token
    ///
    /// Each host has its own limit too: see `scope launch --controls`.
    #[arg(long, value_name = "ROLE", default_value_t = Role::Exec, value_parser = role())]
    pub(crate) role: Role,

    /// Time until the token ends, for example `90d` or `12h`
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = token_duration)]
    pub(crate) expires: Duration,

    /// Print only the token, for scripts, which send it in the header `Authorization: Bearer TOKEN`
    ///
    /// Above the role view, such a token is valid on one host only. With --key, name this host with --host.
    #[arg(long)]
    pub(crate) token: bool,

    /// The person or the script that gets the token, for the audit log and `scope login list`
    #[arg(long = "for", value_name = "NAME", value_parser = person)]
    pub(crate) person: Option<String>,

    /// Host on which the token is valid, by its full name or its peer ID; can be given several times [default: all hosts]
    #[arg(long, value_name = "HOST", requires = "key", value_parser = login_host)]
    pub(crate) host: Vec<String>,

    #[command(flatten)]
    pub(crate) key: KeyArgs,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// Flags of `scope login revoke`.
#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    /// ID of the token, 16 hexadecimal digits
    #[arg(value_name = "ID", required_unless_present = "all")]
    pub(crate) id: Option<AccessTokenId>,

    /// Revoke all tokens that exist now
    #[arg(long, conflicts_with = "id")]
    pub(crate) all: bool,

    #[command(flatten)]
    pub(crate) reach: ReachArgs,
}

/// Flags of `scope open`.
#[derive(Debug, Args)]
pub(crate) struct OpenArgs {
    /// A host of the mesh: name or address, with or without a port [default port: 4030]
    #[arg(value_name = "HOST", required_unless_present = service::TOKEN)]
    pub(crate) hosts: Vec<PeerAddress>,

    /// Do not open a browser, only print the link
    #[arg(long)]
    pub(crate) no_browser: bool,

    #[command(flatten)]
    pub(crate) key: KeyArgs,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,

    #[command(flatten)]
    pub(crate) service: ServiceArgs,
}

/// Default time until a token expires, as in `--expires`.
pub(crate) const TOKEN_DURATION: Duration = Duration::from_secs(30 * 86_400);

fn person(text: &str) -> Result<String, String> {
    let is_valid = (1..=PERSON_CHARS_MAX).contains(&text.chars().count()) && !text.contains(char::is_control);
    if is_valid { Ok(text.to_owned()) } else { Err(format!("give a name of at most {PERSON_CHARS_MAX} characters")) }
}

/// Parses the name of a host. A host looks for its own name or peer ID in the token, not for its address.
fn login_host(text: &str) -> Result<String, String> {
    if text.parse::<IpAddr>().is_ok() {
        return Err("give the name that the map shows, not an address".to_owned());
    }
    host_name(text)
}

pub(super) fn token_duration(text: &str) -> Result<Duration, String> {
    let duration = duration(text)?;
    if duration > TOKEN_DURATION_MAX {
        return Err("a token can last at most 366 days".to_owned());
    }
    Ok(duration)
}
