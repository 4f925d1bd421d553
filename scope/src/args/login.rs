//! The flags of `scope login` and `scope open`.

use std::net::IpAddr;
use std::time::Duration;

use access::{AccessTokenId, Role};
use clap::{Args, Subcommand};
use node::discovery::PeerAddress;

use super::hosted::service::{self, ServiceArgs};
use super::key::KeyArgs;
use super::launch::host_name;
use super::role::role;
use super::running_peer::RunningPeerArgs;
use super::time::duration;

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
    /// The page shows the ID of the token. `scope login --key` prints the ID too. With --key, this revokes a token
    /// that the operator key has signed. All hosts then refuse the token. This needs a running peer on this machine,
    /// for example from `scope open`. Without --key, this revokes a token that this host has created.
    ///
    /// Example: `sudo scope login revoke 4f5e6a7b8c9d0e1f`.
    Revoke(RevokeArgs),
}

/// Flags of `scope login` that describe the new token.
#[derive(Debug, Args)]
pub(crate) struct NewLoginArgs {
    /// The role of the token
    ///
    /// Each host has its own limit too: see `scope launch --controls`.
    #[arg(long, alias = "level", value_name = "ROLE", default_value_t = Role::Exec, value_parser = role())]
    pub(crate) role: Role,

    /// Time until the token ends, for example `90d` or `12h`
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = token_duration)]
    pub(crate) expires: Duration,

    /// Print only the token, for scripts, which send it in the header `Authorization: Bearer TOKEN`
    #[arg(long)]
    pub(crate) token: bool,

    /// Host on which the token is valid, by its name on the map; can be given several times [default: all hosts]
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
    #[arg(value_name = "ID")]
    pub(crate) id: AccessTokenId,

    #[command(flatten)]
    pub(crate) key: KeyArgs,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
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

/// Longest time until a token expires. Hosts remember revoked tokens for this time.
pub(crate) const TOKEN_DURATION_MAX: Duration = Duration::from_secs(366 * 86_400);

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
