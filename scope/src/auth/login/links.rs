//! Links that log a browser in on this host.

use std::net::SocketAddr;
use std::time::Duration;

use access::Role;
use anyhow::{Context as _, Result};
use api::auth::{LoginLink, NewLogin};
use api::client::{ApiRequest, LocalPeer};
use jiff::Timestamp;
use node::map_address::{local_url, remote_url};

/// The request for a token that ends at the time `valid` from now.
pub(crate) fn new_login(role: Role, valid: Duration, person: Option<String>) -> Result<NewLogin> {
    Ok(NewLogin { role, expires: Some(end_of_token(valid)?), person })
}

/// The time at which a token ends that is valid from now on.
pub(crate) fn end_of_token(valid: Duration) -> Result<Timestamp> {
    Timestamp::now().checked_add(valid).context("the clock of this machine is wrong")
}

/// Asks the peer on this host for a one-time code.
pub(crate) async fn create_link(peer: &LocalPeer, login: &NewLogin) -> Result<LoginLink> {
    Ok(peer.json(ApiRequest::post("/api/logins", login)).await?)
}

/// A link that opens the page at `url` and logs in. Browsers do not send the part after `#` to servers, so the code is in no log.
pub(crate) fn link_at(url: &str, link: &LoginLink) -> String {
    format!("{url}#login={}", link.code)
}

/// Creates a link for browsers on this machine, and a link for browsers on other machines. Leaves out a link if these
/// browsers cannot reach the page. Returns lines to print.
pub(crate) async fn login_links(
    peer: &LocalPeer,
    address: SocketAddr,
    public_url: Option<String>,
    login: &NewLogin,
) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    if let Some(url) = local_url(address) {
        let code = create_link(peer, login).await?;
        lines.push(format!("  on this machine:      {}", link_at(&url, &code)));
    }
    if let Some(url) = public_url.or_else(|| remote_url(address)) {
        let code = create_link(peer, login).await?;
        lines.push(format!("  on another machine:   {}", link_at(&url, &code)));
        if let Some(fingerprint) = code.fingerprint {
            lines.push("If the browser warns about the certificate, compare its SHA-256 fingerprint:".to_owned());
            lines.push(format!("  {fingerprint}"));
        }
    }
    Ok(lines)
}
