//! `scope login revoke`.

use access::TOKEN_DURATION_MAX;
use anyhow::{Context as _, Result, bail};
use api::auth::{REVOKE_ROUTE, Revocation};
use api::client::ApiRequest;
use api::peers::PeerReport;
use node::RevokedTokens;

use super::all_hosts::ask_all;
use super::links::end_of_token;
use super::list::tokens_of;
use crate::args::RevokeArgs;
use crate::client::host_requests::{HostRequests, new_token_id, token_key};
use crate::client::local_peer;
use crate::output::stdout::print_line;

/// Revokes tokens on this host or, with the operator key, on all hosts.
pub(super) async fn revoke(args: &RevokeArgs) -> Result<()> {
    // The revocation is the first request, because the privileged process responds to it even if the sandboxed process hangs.
    let peer = &local_peer::find(&args.reach.running)?;
    let id = args.id.map_or_else(new_token_id, Ok)?;
    // This command does not know when the token expires, so it gives the latest possible time.
    let expires = end_of_token(TOKEN_DURATION_MAX)?;
    let request = ApiRequest::post(REVOKE_ROUTE, &Revocation { id, expires: Some(expires), all: args.all });
    let done = if args.all { "All tokens are revoked".to_owned() } else { format!("Token {id} is revoked") };
    let Some(key) = args.reach.key.read()? else {
        peer.send(request).await?;
        let requests = HostRequests::new(&args.reach).await?;
        let known = tokens_of(&requests, &requests.about.id).await.context("cannot confirm the revocation")?;
        print_line(format_args!("{done} on this host."))?;
        return match known.iter().find(|token| token.id == id) {
            Some(token) if !token.by_operator => Ok(()),
            None if !args.all => {
                bail!("this host has never seen this token: check the ID, and add --key to reach all hosts")
            }
            _ => print_line("Other hosts have not confirmed it: add --key to reach them."),
        };
    };
    let statement = if args.all { RevokedTokens::statement_for_all(id) } else { RevokedTokens::statement(id, expires) };
    let request = ApiRequest { token: Some(token_key(&key).sign(&statement)), ..request };
    peer.send(request.clone()).await?;
    let requests = HostRequests::new(&args.reach).await?;
    let hosts = ask_all(peer, async |host: &PeerReport| {
        if !host.is_self {
            peer.send(ApiRequest { path: format!("{REVOKE_ROUTE}/{}", host.id), ..request.clone() }).await?;
        }
        if args.all {
            return check_none_is_left(args, host).await.map(|()| true);
        }
        // A host that does not send its list may have seen the token.
        Ok(tokens_of(&requests, host.id.as_str()).await.map_or(true, |known| known.iter().any(|token| token.id == id)))
    })
    .await?;
    print_line(format_args!("{done} on {}.", hosts.share()))?;
    hosts.check().context("the revocation is not complete, so repeat this command later")?;
    if hosts.responses().any(|(_, has_seen)| *has_seen) {
        Ok(())
    } else {
        print_line("No host has seen this token: check the ID.")
    }
}

/// Fails if a token has survived `--all`, because it was created with another clock.
async fn check_none_is_left(args: &RevokeArgs, host: &PeerReport) -> Result<()> {
    // The ID in the earlier proofs of this command is revoked too.
    let known = tokens_of(&HostRequests::new(&args.reach).await?, host.id.as_str()).await?;
    let Some(token) = known.iter().find(|token| !token.is_revoked) else { return Ok(()) };
    bail!("the token {} is newer than the clock of this machine: correct the clocks, or revoke it by its ID", token.id)
}
