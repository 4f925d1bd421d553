//! Why somebody may not do something.

use std::net::IpAddr;

use access::{Role, TokenError};
use api::ErrorCode;

use crate::http::error::ApiError;

/// Why a request is refused. Each text says what to do about it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AccessError {
    #[error("this needs a token: run `sudo scope login` on {host} and open the link")]
    NeedsToken { host: String },
    #[error("this needs a token that allows it on {host}: {}", how_to_log_in(.host, Role::Exec.max(*.needed), *.has_operator))]
    NeedsRole { host: String, needed: Role, has_operator: bool },
    #[error(
        "this token is valid on several hosts, so it allows only viewing; run `scope login --key operator.key --role {needed}` for a \
         link, or add `--token --host PEER_ID` for a script"
    )]
    Reduced { needed: Role },
    #[error("a token can last at most 366 days; run `scope login` for a new one, or correct the clock of this host")]
    TooLong,
    #[error("this token has done too many actions on this host; try again in {seconds} s")]
    RateLimited { seconds: u64 },
    #[error("this needs a token, because {}; or run `sudo scope login` on the host and open the link", why_untrusted(*.0))]
    Untrusted(IpAddr),
    #[error(transparent)]
    BadToken(TokenError),
    #[error("this token was revoked; run `scope login` for a new one")]
    Revoked,
    #[error(
        "this signed request was sent before, or its number is older than a minute; send it again with a new number"
    )]
    Replayed,
    #[error("this login link was used before, or is older than a day; run `sudo scope login` for a new one")]
    UnknownCode,
    #[error(
        "this needs a token with the role {needed}, and yours has the role {role}; {}", how_to_log_in(.host, *.needed, *.has_operator)
    )]
    RoleTooLow { host: String, needed: Role, role: Role, has_operator: bool },
    #[error("{host} limits everybody to the role {limit}; to change this, start its peer with `--controls {needed}`")]
    SwitchedOff { host: String, limit: Role, needed: Role },
    #[error(
        "others could read this token on the way, because the connection is not encrypted; use it {}",
        .https.as_ref().map_or("through a proxy with HTTPS".to_owned(), |address| format!("at {address}"))
    )]
    NotEncrypted {
        /// The address of this peer with HTTPS. `None` if it has no certificate.
        https: Option<String>,
    },
    #[error(
        "others could read this login link on the way, because the connection is not encrypted, so it is now invalid; run \
         `sudo scope login` for a new one, and open its address with https"
    )]
    CodeExposed,
    #[error("only root can do this, on the host itself, through the socket in the state directory")]
    OnlyLocal,
    #[error("without a token, peers may ask only for the history of one host, below /api/hosts/{{host}}/history/")]
    NotForPeers,
    #[error("too many invalid tokens from your address; try again in a minute")]
    TooManyFailures,
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> Self {
        let code = match error {
            // The caller's token is valid on the peer that has signed the request. With 401, a page would ask for another one.
            AccessError::BadToken(TokenError::NoOperator | TokenError::OtherOperator | TokenError::NotSigned) => {
                ErrorCode::OperatorRefused
            }
            AccessError::BadToken(TokenError::OtherProvider | TokenError::NoRole(..) | TokenError::TooManyGroups) => {
                ErrorCode::SignInRefused
            }
            AccessError::BadToken(TokenError::NoProviderKeys) => ErrorCode::Unavailable,
            AccessError::RateLimited { .. } => ErrorCode::RateLimited,
            AccessError::NeedsToken { .. } | AccessError::NeedsRole { .. } | AccessError::Untrusted(_) => {
                ErrorCode::TokenRequired
            }
            AccessError::BadToken(TokenError::Expired(_) | TokenError::SignInEnded) => ErrorCode::TokenExpired,
            AccessError::BadToken(_) | AccessError::Replayed | AccessError::UnknownCode | AccessError::TooLong => {
                ErrorCode::TokenInvalid
            }
            AccessError::Revoked => ErrorCode::TokenRevoked,
            AccessError::RoleTooLow { .. } | AccessError::Reduced { .. } => ErrorCode::RoleTooLow,
            AccessError::SwitchedOff { .. } => ErrorCode::ControlsDisabled,
            AccessError::NotEncrypted { .. } | AccessError::CodeExposed => ErrorCode::NotEncrypted,
            AccessError::NotForPeers | AccessError::OnlyLocal => ErrorCode::NotAvailableHere,
            AccessError::TooManyFailures => ErrorCode::TooManyFailures,
        };
        Self::new(code, &format_args!("{error}{}", for_scripts(&error)))
    }
}

/// The reason and the way out. They reveal nothing about this host.
fn why_untrusted(address: IpAddr) -> String {
    if address.is_unspecified() {
        return "the proxy hides the address of the client: let it set X-Forwarded-For".to_owned();
    }
    format!("{address} is a public address: to admit it, start the peer with `scope launch --allow-from {address}`")
}

/// The commands that give a role on a host. `exec` is their default.
fn how_to_log_in(host: &str, role: Role, has_operator: bool) -> String {
    let flag = if role == Role::Exec { String::new() } else { format!(" --role {role}") };
    let here = format!("`sudo scope login{flag}` on {host}");
    if has_operator {
        format!("open a link from `scope login --key operator.key{flag}`, or from {here}")
    } else {
        format!("open a link from {here}; `scope secret new DIR` sets up one login for all hosts")
    }
}

/// A solution for scripts, because they cannot open a link.
fn for_scripts(error: &AccessError) -> &'static str {
    match error {
        AccessError::NeedsToken { .. } | AccessError::NeedsRole { .. } | AccessError::Untrusted(_) => {
            "; scripts send the header `Authorization: Bearer TOKEN`, with a token from `sudo scope login --token --role ROLE`"
        }
        _ => "",
    }
}
