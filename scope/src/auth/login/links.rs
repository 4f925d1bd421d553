//! Links that log a browser in on this host.

use std::net::SocketAddr;
use std::time::Duration;

use access::Role;
use anyhow::Result;
use api::auth::{LoginLink, NewLogin};
use api::client::{ApiRequest, LocalPeer};
use jiff::{SignedDuration, Timestamp};

use crate::client::map_address::{local_url, remote_url};

/// Asks the peer on this host for a one-time code. The token ends at the time `valid` from now.
pub(crate) async fn create_link(peer: &LocalPeer, role: Role, valid: Duration) -> Result<LoginLink> {
    let valid = SignedDuration::try_from(valid).unwrap_or(SignedDuration::MAX);
    let expires = Some(Timestamp::now().saturating_add(valid)?);
    Ok(peer.json(ApiRequest::post("/api/logins", &NewLogin { role, expires })).await?)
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
    role: Role,
    valid: Duration,
) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    if let Some(url) = local_url(address) {
        let code = create_link(peer, role, valid).await?;
        lines.push(format!("  on this machine:      {}", link_at(&url, &code)));
    }
    if let Some(url) = remote_url(address) {
        let code = create_link(peer, role, valid).await?;
        lines.push(format!("  on another machine:   {}", link_at(&url, &code)));
        if let Some(fingerprint) = code.fingerprint {
            lines.push("If the browser warns about the certificate, compare its SHA-256 fingerprint:".to_owned());
            lines.push(format!("  {fingerprint}"));
        }
    }
    Ok(lines)
}
