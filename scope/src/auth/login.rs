//! `scope login`: creates tokens for the web page and for scripts, lists them, and revokes them.

mod all_hosts;
mod links;
mod list;
mod revoke;

use std::io::{self, Write as _};

use access::{AccessTokenId, Delegation, MAX_TOKEN_BYTES, Role, TokenClaims};
use anyhow::{Context, Result, ensure};
use api::auth::{LoginLink, NewLogin, NewToken, OneTimeCode};
use api::client::{ApiRequest, LocalPeer};
use node::secret::OperatorKey;

use crate::args::{HTTP_PORT, LoginArgs, LoginCommand, NewLoginArgs, TOKEN_DURATION};
use crate::client::host_requests::{new_token_id, random_bytes, token_key};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;

pub(crate) use links::{create_link, end_of_token, link_at, login_links, new_login};

/// Room in a token for the proof of a delegated key.
const PROOF_BYTES_MAX: usize = 1024;

/// Creates, lists or revokes tokens.
pub(crate) fn login(args: &LoginArgs) -> Result<()> {
    match &args.command {
        Some(LoginCommand::Revoke(args)) => block_on(revoke::revoke(args)),
        Some(LoginCommand::List { json, reach }) => block_on(list::list(reach, *json)),
        None => new(&args.new),
    }
}

fn new(args: &NewLoginArgs) -> Result<()> {
    if let Some(key) = args.key.read()? {
        return signed_by_operator(args, &key);
    }
    let run = args.running.find()?;
    let address = run.http_addr.context(
        "this host has no web page, because it reports to a hosted service: `scope tenant invite` on the service creates a link \
         to the map, and `scope open` controls hosts",
    )?;
    let peer = local_peer::in_state_dir(&args.running.state_dir()?);
    let login = new_login(args.role, args.expires, args.person.clone())?;
    if args.token {
        return token_of_this_host(&login, &peer);
    }
    let lines = block_on(login_links(&peer, address, run.settings.public_url, &login))?;
    print_line("Open one of these links in a browser to log in. Each works once, within 24 hours:")?;
    lines.iter().try_for_each(print_line)
}

/// Prints a token that the operator key signs. This needs no peer.
fn signed_by_operator(args: &NewLoginArgs, key: &OperatorKey) -> Result<()> {
    ensure!(
        !args.token || args.role == Role::View || args.host.len() == 1,
        "a token with the role {} is valid on one host only, because each host could use it on the others: name one with --host, \
         or use --role view. For all hosts, people use a link (without --token), and scripts use commands with --key",
        args.role
    );
    let login = TokenClaims::new(new_token_id()?, args.role, end_of_token(args.expires)?);
    let login = TokenClaims { hosts: args.host.clone(), person: args.person.clone(), ..login };
    let (parameter, token) = if args.token || args.role == Role::View {
        ("token", token_key(key).sign(&login))
    } else {
        ("login", Delegation::new(&token_key(key), login.clone(), random_bytes()?).reveal())
    };
    ensure!(token.len() + PROOF_BYTES_MAX <= MAX_TOKEN_BYTES, "too many hosts for one token: create several");
    if args.token {
        print_id(login.id, " --key FILE");
        return print_line(token);
    }
    let placeholder = ["HOST".to_owned()];
    let hosts = if args.host.is_empty() { &placeholder } else { &args.host[..] };
    print_line(match args.host.len() {
        0 => "This link logs in on every host. Replace HOST by the name or address of one that you trust:",
        1 => "This link logs in on the host:",
        _ => "These links log in on the hosts:",
    })?;
    hosts.iter().try_for_each(|host| print_line(format_args!("  https://{host}:{HTTP_PORT}/#{parameter}={token}")))?;
    print_line(format_args!(
        "Everyone who has the link can use the token until {:.0}, so send it only in private. To revoke it, run this \
         while `scope open` runs:",
        login.expires
    ))?;
    print_line(format_args!("  scope login revoke {} --key FILE", login.id))
}

/// The code of a link that logs in on all hosts, with the usual role and duration.
pub(crate) fn code_for_all_hosts(key: &OperatorKey) -> Result<String> {
    let login = TokenClaims::new(new_token_id()?, Role::Exec, end_of_token(TOKEN_DURATION)?);
    Ok(Delegation::new(&token_key(key), login, random_bytes()?).reveal())
}

/// Prints a token that only this host accepts.
fn token_of_this_host(login: &NewLogin, peer: &LocalPeer) -> Result<()> {
    let (id, NewToken { token }) = block_on(async {
        let LoginLink { code, id, .. } = create_link(peer, login).await?;
        Ok((id, peer.json(ApiRequest::post("/api/login", &OneTimeCode { code })).await?))
    })?;
    print_id(id, "");
    print_line(token)
}

/// Prints the ID of a token to standard error, because standard output contains only the token.
fn print_id(id: AccessTokenId, flags: &str) {
    // An error here is ignored, because the user still needs the token.
    let _ = writeln!(io::stderr(), "Token {id}. `scope login revoke {id}{flags}` revokes it.");
}
