//! Links that log a browser in on this host.

use std::net::SocketAddr;
use std::time::Duration;

use access::{Level, LoginId};
use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::json;

use crate::client::local_peer::LocalPeer;
use crate::client::map_address::{local_url, remote_url};

/// A code that a browser exchanges once for a login.
#[derive(Debug, Deserialize)]
pub(crate) struct LoginCode {
    pub(crate) code: String,
    /// ID of the login.
    pub(crate) id: LoginId,
    /// SHA-256 fingerprint of the certificate of the web page.
    #[serde(default)]
    fingerprint: Option<String>,
}

impl LoginCode {
    /// Asks the peer on this host for a code. The login ends at the time `valid` from now.
    pub(crate) async fn create(peer: &LocalPeer, level: Level, valid: Duration) -> Result<Self> {
        let valid = SignedDuration::try_from(valid).unwrap_or(SignedDuration::MAX);
        let expires = Timestamp::now().saturating_add(valid)?;
        peer.post("/api/logins", json!({ "level": level, "expires": expires })).await
    }

    /// A link that opens the page at `url` and logs in. Browsers do not send the part after `#` to servers, so the code
    /// is in no log.
    pub(crate) fn link(&self, url: &str) -> String {
        format!("{url}#login={}", self.code)
    }
}

/// Creates a link for browsers on this machine, and a link for browsers on other machines. Leaves out a link if these
/// browsers cannot reach the page. Returns lines to print.
pub(crate) async fn login_links(
    peer: &LocalPeer,
    address: SocketAddr,
    level: Level,
    valid: Duration,
) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    if let Some(url) = local_url(address) {
        let code = LoginCode::create(peer, level, valid).await?;
        lines.push(format!("  on this machine:      {}", code.link(&url)));
    }
    if let Some(url) = remote_url(address) {
        let code = LoginCode::create(peer, level, valid).await?;
        lines.push(format!("  on another machine:   {}", code.link(&url)));
        if let Some(fingerprint) = code.fingerprint {
            lines.push("If the browser warns about the certificate, compare its SHA-256 fingerprint:".to_owned());
            lines.push(format!("  {fingerprint}"));
        }
    }
    Ok(lines)
}
