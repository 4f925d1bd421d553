//! `scope login`: creates tokens for the web page and for scripts, and revokes them.

mod links;

use std::io::{self, Write as _};
use std::time::Duration;

use access::{AccessTokenId, MAX_TOKEN_BYTES, TokenClaims};
use anyhow::{Context, Result, ensure};
use api::auth::{LoginLink, NewToken, OneTimeCode, Revocation};
use api::client::{ApiRequest, LocalPeer};
use jiff::Timestamp;
use node::RevokedTokens;
use node::secret::OperatorKey;

use crate::args::{HTTP_PORT, LoginArgs, LoginCommand, NewLoginArgs, RevokeArgs, TOKEN_DURATION_MAX};
use crate::client::host_requests::{new_token_id, token_key};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;

pub(crate) use links::{create_link, link_at, login_links};

/// The route that revokes tokens.
const REVOKE_ROUTE: &str = "/api/logins/revoked";

/// Creates or revokes a token.
pub(crate) fn login(args: &LoginArgs) -> Result<()> {
    match &args.command {
        Some(LoginCommand::Revoke(args)) => revoke(args),
        None => new(&args.new),
    }
}

fn new(args: &NewLoginArgs) -> Result<()> {
    if let Some(key) = args.key.read()? {
        return signed_by_operator(args, &key);
    }
    let address = args.running.find()?.http_addr.context(
        "this host has no web page, because it reports to a hosted service: `scope tenant invite` on the service creates a link \
         to the map, and `scope open` controls hosts",
    )?;
    let peer = local_peer::in_state_dir(&args.running.state_dir()?);
    if args.token {
        return token_of_this_host(args, &peer);
    }
    let lines = block_on(login_links(&peer, address, args.role, args.expires))?;
    print_line("Open one of these links in a browser to log in. Each works once, within 24 hours:")?;
    lines.iter().try_for_each(print_line)
}

/// Prints a token that the operator key signs. This needs no peer.
fn signed_by_operator(args: &NewLoginArgs, key: &OperatorKey) -> Result<()> {
    let login = TokenClaims {
        id: new_token_id()?,
        role: args.role,
        expires: end_of_token(args.expires)?,
        hosts: args.host.clone(),
        request: None,
    };
    let token = token_key(key).sign(&login);
    ensure!(token.len() <= MAX_TOKEN_BYTES, "too many hosts for one token: create several");
    if args.token {
        print_id(login.id);
        return print_line(token);
    }
    let placeholder = ["HOST".to_owned()];
    let hosts = if args.host.is_empty() { &placeholder } else { &args.host[..] };
    print_line(match args.host.len() {
        0 => "This link logs in on every host. Replace HOST by the name or address of one that you can reach:",
        1 => "This link logs in on the host:",
        _ => "These links log in on the hosts:",
    })?;
    hosts.iter().try_for_each(|host| print_line(format_args!("  https://{host}:{HTTP_PORT}/#token={token}")))?;
    print_line(format_args!(
        "Everyone who has the link can use the token until {:.0}, so send it only in private. To revoke it, run this \
         while `scope open` runs:",
        login.expires
    ))?;
    print_line(format_args!("  scope login revoke {} --key FILE", login.id))
}

/// Prints a token that only this host accepts.
fn token_of_this_host(args: &NewLoginArgs, peer: &LocalPeer) -> Result<()> {
    let (id, NewToken { token }) = block_on(async {
        let LoginLink { code, id, .. } = create_link(peer, args.role, args.expires).await?;
        Ok((id, peer.json(ApiRequest::post("/api/login", &OneTimeCode { code })).await?))
    })?;
    print_id(id);
    print_line(token)
}

/// Prints the ID of a token to standard error, because standard output contains only the token.
fn print_id(id: AccessTokenId) {
    // An error here is ignored, because the user still needs the token.
    let _ = writeln!(io::stderr(), "Token {id}. `scope login revoke {id}` revokes it.");
}

fn revoke(args: &RevokeArgs) -> Result<()> {
    let key = args.key.read()?;
    let peer = local_peer::find(&args.running)?;
    // This command does not know when the token expires, so it gives the latest possible time.
    let expires = end_of_token(TOKEN_DURATION_MAX)?;
    let statement = key.as_ref().map(|key| token_key(key).sign(&RevokedTokens::statement(args.id, expires)));
    let place = if statement.is_some() { "all hosts" } else { "this host" };
    let body = Revocation { id: args.id, expires: Some(expires) };
    let request = ApiRequest { token: statement, ..ApiRequest::post(REVOKE_ROUTE, &body) };
    block_on(async { Ok(peer.send(request).await?) })?;
    print_line(format_args!("Token {} is no longer valid on {place}.", args.id))
}

/// The time at which a token ends that is valid from now on.
pub(crate) fn end_of_token(valid: Duration) -> Result<Timestamp> {
    Timestamp::now().checked_add(valid).context("the clock of this machine is wrong")
}
