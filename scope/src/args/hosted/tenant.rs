//! The flags of `scope tenant`.

use std::path::PathBuf;
use std::time::Duration;

use access::Role;
use accounts::{TenantLimits, check_name};
use clap::builder::RangedU64ValueParser;
use clap::{Args, Subcommand};
use node::service::ServiceUrl;
use topology::model::units::parse_size;

use super::database::DatabaseArgs;
use crate::args::login::token_duration;
use crate::output::json::JsonFlag;

/// Largest value of a limit that counts something.
const COUNT_MAX: u64 = 1_000_000;

/// Flags of `scope tenant`.
#[derive(Debug, Args)]
pub(crate) struct TenantArgs {
    #[command(subcommand)]
    pub(crate) command: TenantCommand,

    #[command(flatten, next_help_heading = "Database")]
    pub(crate) database: DatabaseArgs,
}

/// Subcommands of `scope tenant`.
#[derive(Debug, Subcommand)]
pub(crate) enum TenantCommand {
    /// Add a tenant
    ///
    /// A new tenant can have 500 hosts, 256 MB of facts, 32 browsers and 100 requests a second, unless flags set other
    /// limits.
    ///
    /// Example: `sudo scope tenant add acme --max-hosts 20`.
    Add {
        /// 1 to 63 lower-case letters, digits and `-`. The map of the tenant is at /t/NAME/
        #[arg(value_parser = new_name)]
        name: String,

        #[command(flatten)]
        limits: LimitArgs,
    },
    /// List all tenants, with their usage and their limits
    ///
    /// Example: `sudo scope tenant list`.
    List {
        /// Show only this tenant, as `scope tenant show` does
        name: Option<String>,

        #[command(flatten)]
        json: JsonFlag,
    },
    /// Show the limits of a tenant, and the IDs of its service tokens and invitations
    ///
    /// Example: `sudo scope tenant show acme`.
    Show {
        /// Name of the tenant
        name: String,

        #[command(flatten)]
        json: JsonFlag,
    },
    /// Print the service token, with which hosts join a tenant
    ///
    /// This prints the same token each time, until you revoke it or create a newer one. To replace a token, create one with
    /// --new, give it to all hosts, and then revoke the old one.
    ///
    /// Example: `sudo scope tenant token acme > acme.token`, and on each host `sudo scope launch --service-token-file
    /// acme.token`.
    Token(TokenArgs),
    /// Print a link with which a person can see the map of a tenant
    ///
    /// Everyone who has the link can use it until it expires, so send it only in private. The service does not store it.
    ///
    /// Examples: `sudo scope tenant invite acme --for alice@example.org`; `sudo scope tenant invite acme --token --expires 7d`
    /// for a script.
    Invite(InviteArgs),
    /// Decide who sees a tenant after single sign-on
    ///
    /// This needs `scope serve --oidc-issuer`. Example: `sudo scope tenant member add acme group:acme-ops`.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Decide who gets messages about the problems of a tenant
    ///
    /// Example: `sudo scope tenant notify add acme https://ntfy.sh/TOPIC`.
    #[command(subcommand)]
    Notify(TargetCommand),
    /// End a service token or an invitation
    ///
    /// Hosts and browsers that use it lose their connections. Example: `sudo scope tenant revoke acme 4f5e6a7b8c9d0e1f`.
    Revoke {
        /// Name of the tenant
        name: String,

        /// The ID that `scope tenant show` prints, or the token or link itself
        #[arg(value_name = "ID|TOKEN|LINK")]
        credential: String,
    },
    /// Change the limits of a tenant, and print them
    ///
    /// Example: `sudo scope tenant limit acme --max-hosts 1000 --max-bytes 1GB`.
    Limit {
        /// Name of the tenant
        name: String,

        #[command(flatten)]
        limits: LimitArgs,
    },
    /// Give a tenant another name
    ///
    /// Service tokens stay valid. Invitations stay valid too, but their links need the new name.
    ///
    /// Example: `sudo scope tenant rename acme apex`.
    Rename {
        /// The current name
        old: String,

        /// 1 to 63 lower-case letters, digits and `-`
        #[arg(value_parser = new_name)]
        new: String,
    },
    /// Delete a tenant with its service tokens and invitations
    ///
    /// Example: `sudo scope tenant remove acme`.
    Remove {
        /// Name of the tenant
        name: String,

        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
    /// Print everything that the database holds about a tenant, as JSON, without secrets
    ///
    /// Example: `sudo scope tenant export acme > acme.json`.
    Export {
        /// Name of the tenant
        name: String,
    },
    /// Copy the SQLite database to a file, also while the service runs
    ///
    /// The file contains the secrets of all tenants. For PostgreSQL, use `pg_dump`.
    ///
    /// Example: `sudo scope tenant backup /var/backups/scope-service.db`.
    Backup {
        /// A file that does not exist yet
        file: PathBuf,
    },
    /// Replace all tenants by those of a backup, also while the service runs
    ///
    /// Tokens and invitations that were revoked after the backup are valid again. For PostgreSQL, use `pg_restore`.
    ///
    /// Example: `sudo scope tenant restore /var/backups/scope-service.db`.
    Restore {
        /// A file that `scope tenant backup` has written
        file: PathBuf,

        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
}

/// Subcommands of `scope tenant member`.
#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// Let a person or a group sign in
    ///
    /// Example: `sudo scope tenant member add acme alice@example.org`.
    Add(MemberArgs),
    /// List the members of a tenant
    ///
    /// Example: `sudo scope tenant member list acme`.
    List {
        /// Name of the tenant
        name: String,

        #[command(flatten)]
        json: JsonFlag,
    },
    /// Remove a member, and close its open pages
    ///
    /// Example: `sudo scope tenant member remove acme alice@example.org`.
    Remove(MemberArgs),
}

/// A member of a tenant.
#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    /// Name of the tenant
    pub(crate) name: String,
    /// An e-mail address that the provider has verified, or `group:NAME`
    pub(crate) member: access::Member,
}

/// Subcommands of `scope tenant notify`.
#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Send a message to a URL when a critical problem begins or ends
    ///
    /// The service sends the messages from its own network, and follows no redirect.
    ///
    /// Example: `sudo scope tenant notify add acme - < url.txt`.
    Add {
        /// Name of the tenant
        name: String,
        /// It can begin with its format: `ntfy+`, `slack+`, `alertmanager+` or `webhook+`. `-` reads it from standard input
        url: String,
        /// Also send messages about warnings
        #[arg(long)]
        warnings: bool,
    },
    /// List the targets of a tenant, without the secret parts of their URLs
    ///
    /// Example: `sudo scope tenant notify list acme`.
    List {
        /// Name of the tenant
        name: String,

        #[command(flatten)]
        json: JsonFlag,
    },
    /// Remove a target
    ///
    /// Example: `sudo scope tenant notify remove acme 4f5e6a7b`.
    Remove {
        /// Name of the tenant
        name: String,
        /// The ID that `scope tenant notify list` prints
        id: String,
    },
    /// Send a sample message from this machine to each target
    ///
    /// Example: `sudo scope tenant notify test acme`.
    Test {
        /// Name of the tenant
        name: String,
    },
}

/// Flags that set limits.
#[derive(Debug, Args)]
pub(crate) struct LimitArgs {
    /// Maximum number of hosts
    #[arg(long, value_name = "N", value_parser = count::<usize>())]
    max_hosts: Option<usize>,

    /// Maximum size of the facts of all hosts, for example `64MB` or `1GB`
    #[arg(long, value_name = "SIZE", value_parser = fact_bytes)]
    max_bytes: Option<usize>,

    /// Maximum number of browsers that watch the map at the same time
    #[arg(long, value_name = "N", value_parser = count::<usize>())]
    max_browsers: Option<usize>,

    /// Maximum number of HTTP requests per second
    #[arg(long, value_name = "N", value_parser = count::<u32>())]
    max_requests: Option<u32>,
}

/// Flags of `scope tenant token`.
#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    /// Name of the tenant
    pub(crate) name: String,

    /// Create a further token. The others stay valid
    #[arg(long)]
    pub(crate) new: bool,
    /// Print the token for `scope open`. It reads the whole tenant, which the token of the hosts cannot
    #[arg(long)]
    pub(crate) viewer: bool,

    /// Address at which the hosts reach the service [default: that of the last `scope serve`]
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<ServiceUrl>,
}

/// Flags of `scope tenant invite`.
#[derive(Debug, Args)]
pub(crate) struct InviteArgs {
    /// Name of the tenant
    pub(crate) name: String,

    /// Role of the invitation. With `lifecycle`, it can also silence and dismiss problems, and remove lost hosts
    #[arg(long, value_name = "ROLE", default_value_t = Role::View, value_parser = role_of_invitation)]
    pub(crate) role: Role,

    /// Time until the invitation ends, for example `12h` or `366d`
    #[arg(long, value_name = "DURATION", default_value = "90d", value_parser = token_duration)]
    pub(crate) expires: Duration,

    /// Recipient of the invitation. `scope tenant show` prints this note
    #[arg(long = "for", value_name = "TEXT")]
    pub(crate) note: Option<String>,

    /// Print only the token, for scripts, which send it in the header `Authorization: Bearer TOKEN`
    #[arg(long)]
    pub(crate) token: bool,

    /// Address at which the person reaches the service [default: that of the last `scope serve`]
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<ServiceUrl>,
}

impl LimitArgs {
    /// Replaces the limits for which a flag is given.
    pub(crate) fn apply_to(&self, limits: TenantLimits) -> TenantLimits {
        TenantLimits {
            hosts: self.max_hosts.unwrap_or(limits.hosts),
            bytes: self.max_bytes.unwrap_or(limits.bytes),
            browsers: self.max_browsers.unwrap_or(limits.browsers),
            requests_per_second: self.max_requests.unwrap_or(limits.requests_per_second),
        }
    }
}

fn count<Count: TryFrom<u64>>() -> RangedU64ValueParser<Count> {
    RangedU64ValueParser::new().range(1..=COUNT_MAX)
}

fn fact_bytes(text: &str) -> Result<usize, &'static str> {
    let is_enough = |bytes: &usize| *bytes >= 1 << 20;
    Some(parse_size(text)?).filter(is_enough).ok_or("give at least `1MB`; a busy host needs about 220 KB")
}

fn new_name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned()).map_err(|error| error.to_string())
}

fn role_of_invitation(text: &str) -> Result<Role, &'static str> {
    text.parse().ok().filter(|role| [Role::View, Role::Lifecycle].contains(role)).ok_or(
        "the roles are `view` and `lifecycle`, because the service cannot act on hosts; operators use `scope open \
         --service-token-file FILE --key operator.key`",
    )
}
