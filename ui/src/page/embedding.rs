//! The sites that may show the page in a frame. By default, no site may.

use std::fmt;
use std::str::FromStr;

use axum::http::HeaderValue;
use openidconnect::IssuerUrl;
use serde::{Deserialize, Serialize};

use crate::page::CSP;

/// The part of [`CSP`] that forbids frames.
const NO_FRAMES: &str = "frame-ancestors 'none'";

/// The origin of a site that may embed the page, such as `https://wiki.example.org`. It contains no wildcard, and no character with a
/// meaning in a content security policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmbedOrigin(String);

/// Why a text is not an [`EmbedOrigin`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EmbedOriginError {
    /// It has a `*`.
    #[error("wildcards are not allowed: name each site that may show the map")]
    Wildcard,
    /// A content security policy has no syntax for IPv6 addresses.
    #[error("browsers do not accept an IPv6 address here: use a name of the site")]
    Ipv6,
    /// Any other mistake.
    #[error("give http:// or https://, a host and an optional port, without a path, as in `https://wiki.example.org`")]
    Malformed,
}

impl FromStr for EmbedOrigin {
    type Err = EmbedOriginError;

    /// Returns the form that browsers use: lower case, without the usual port and without a final `/`.
    fn from_str(text: &str) -> Result<Self, EmbedOriginError> {
        let text = text.strip_suffix('/').unwrap_or(text).to_ascii_lowercase();
        let (scheme, authority, usual_port) = match text.split_once("://") {
            _ if text.contains('*') => return Err(EmbedOriginError::Wildcard),
            Some((_, authority)) if authority.starts_with('[') => return Err(EmbedOriginError::Ipv6),
            Some((scheme @ "http", authority)) => (scheme, authority, 80),
            Some((scheme @ "https", authority)) => (scheme, authority, 443),
            _ => return Err(EmbedOriginError::Malformed),
        };
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse::<u16>().map_err(|_| EmbedOriginError::Malformed)?),
            None => (authority, usual_port),
        };
        let is_part =
            |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if port == 0 || !host.split('.').all(is_part) {
            return Err(EmbedOriginError::Malformed);
        }
        Ok(Self(if port == usual_port { format!("{scheme}://{host}") } else { format!("{scheme}://{host}:{port}") }))
    }
}

impl fmt::Display for EmbedOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The content security policy of the page, with which only `origins` can embed it.
///
/// With single sign-on, the page renews a session in a frame, which visits the provider and then returns to the page. The provider may
/// redirect to other sites, so the frame can have any address with the scheme of `issuer`.
pub(crate) fn page_policy(origins: &[EmbedOrigin], issuer: Option<&IssuerUrl>) -> HeaderValue {
    let mut policy = CSP.to_owned();
    let mut ancestors: Vec<&str> = origins.iter().map(|origin| origin.0.as_str()).collect();
    if let Some(issuer) = issuer {
        ancestors.push("'self'");
        policy = format!("{policy}; frame-src 'self' {}:", issuer.url().scheme());
    }
    if !ancestors.is_empty() {
        policy = policy.replace(NO_FRAMES, &format!("frame-ancestors {}", ancestors.join(" ")));
    }
    HeaderValue::try_from(policy).expect("the policy and the origins are printable ASCII")
}

#[cfg(test)]
mod tests {
    use super::EmbedOriginError::{Ipv6, Malformed, Wildcard};
    use super::*;

    #[test]
    fn only_plain_origins_may_embed_the_page() {
        let cases = [
            ("https://wiki.example.org", Ok("https://wiki.example.org")),
            ("HTTPS://Wiki.Example.org:443/", Ok("https://wiki.example.org")),
            ("http://10.0.0.1:8099", Ok("http://10.0.0.1:8099")),
            ("http://localhost:443", Ok("http://localhost:443")),
            ("*", Err(Wildcard)),
            ("https://*.example.org", Err(Wildcard)),
            ("https://a:*", Err(Wildcard)),
            ("http://[fd00::1]", Err(Ipv6)),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse::<EmbedOrigin>().map(|origin| origin.to_string()), want.map(str::to_owned), "{text}");
        }
        let hosts =
            ["", "a/b", "a;script-src", "a https:", "a,b", "a\r\nx", "u@a", "a:0", "a:65536", "a:", "a..b", "ä"];
        let others = ["", "'self'", "https:", "a.example", "ftp://a", "data://a"].map(str::to_owned);
        for text in hosts.map(|host| format!("https://{host}")).into_iter().chain(others) {
            assert_eq!(text.parse::<EmbedOrigin>(), Err(Malformed), "{text:?}");
        }
    }
}
