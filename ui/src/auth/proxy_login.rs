//! Lets a reverse proxy log people in.

use access::Role;
use axum::http::{HeaderMap, HeaderName};
use sha2::{Digest as _, Sha256};

use crate::http::client::TrustedProxies;
use crate::http::error::quoted;
use crate::http::source::Source;

/// The header in which a proxy sends its secret.
const SECRET_HEADER: HeaderName = HeaderName::from_static("x-scope-proxy-secret");

/// A login at a proxy. It is valid on this host only, because other hosts cannot verify it.
#[derive(Clone, Debug)]
pub struct ProxyLogin {
    header: HeaderName,
    pub(super) role: Role,
    /// A hash, so that the time of a comparison says nothing about the secret.
    secret: Option<[u8; 32]>,
}

impl ProxyLogin {
    /// Gives `role` to the users that a [trusted proxy](crate::Access) names in `header`. The proxy must send `secret`. Without a secret,
    /// it must be trusted by its single address, because a network also contains other machines and containers.
    #[must_use]
    pub fn new(header: HeaderName, role: Role, secret: Option<&str>) -> Self {
        Self { header, role, secret: secret.map(|secret| Sha256::digest(secret).into()) }
    }

    /// The user of a request. Proxies on this machine count only if they are configured, because other programs could send the header too.
    pub(super) fn user(&self, proxies: &TrustedProxies, source: &Source, headers: &HeaderMap) -> Option<String> {
        let Source::Network { address, .. } = *source else { return None };
        let is_proxy = match self.secret {
            Some(secret) => proxies.is_configured(address) && Sha256::digest(headers.get(SECRET_HEADER)?)[..] == secret,
            None => proxies.0.contains(&address.to_canonical().into()),
        };
        let mut users = headers.get_all(&self.header).into_iter();
        // A second header may come from the client.
        let (Some(user), None) = (users.next(), users.next()) else { return None };
        user.to_str().ok().filter(|user| is_proxy && !user.is_empty()).map(quoted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_header_needs_a_single_address_or_the_secret() {
        let proxies =
            TrustedProxies(["10.0.0.5/32", "172.17.0.0/16"].map(|network| network.parse().expect("a network")).into());
        let cases = [
            // Columns: the secret of the peer; the sender; its secret; whether the user counts.
            (None, "10.0.0.5", "", true),
            (None, "::ffff:10.0.0.5", "", true),
            (None, "172.17.0.9", "", false),
            (None, "127.0.0.1", "", false),
            (Some("s"), "172.17.0.9", "s", true),
            (Some("s"), "172.17.0.9", "t", false),
            (Some("s"), "10.0.0.5", "", false),
            (Some("s"), "10.0.0.6", "s", false),
        ];
        for (secret, from, sent, want) in cases {
            let header = HeaderName::from_static("x-user");
            let headers = [(header.clone(), "eve"), (SECRET_HEADER, sent)]
                .map(|(name, value)| (name, value.parse().expect("ASCII")));
            let source = Source::Network { address: from.parse().expect("an address"), is_encrypted: false };
            let user =
                ProxyLogin::new(header, Role::Exec, secret).user(&proxies, &source, &HeaderMap::from_iter(headers));
            assert_eq!(user.is_some(), want, "{secret:?} {from} {sent}");
        }
    }
}
