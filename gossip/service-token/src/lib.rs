//! The service token: everything that a host needs to join the mesh of a tenant.
//!
//! A host sends the two ids in its HTTP request, so proxies can read them. It never sends the secret. Both sides derive the
//! Noise prologue from the secret, so the handshake succeeds only if both have it.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

use std::fmt;
use std::str::FromStr;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use gossip::identity::secret::{TextFormError, text_form};
use gossip::wire::signing::ClusterId;
use hkdf::Hkdf;
pub use outbound::ServiceUrl;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Start of the text of a token. The digit is the version of the format.
const PREFIX: &str = "scope-service1-";

/// Length of the checksum. It detects tokens that were copied incompletely, and is no protection against forgery.
const CHECKSUM_BYTES: usize = 4;

/// The random id of a tenant. It is not secret, and stays the same if the tenant is renamed. The text form is hexadecimal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(pub [u8; 16]);

/// The random id of a service token. It is not secret. The text form is hexadecimal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenId(pub [u8; 8]);

/// The random secret of a service token. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenSecret(pub [u8; 32]);

/// A service token. Only [`ServiceToken::reveal`] returns its text, so the secret does not get into logs by mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceToken {
    /// The address of the service.
    pub url: ServiceUrl,
    /// The tenant whose mesh the token admits to.
    pub tenant: TenantId,
    /// A tenant can have several tokens. This id says which one it is.
    pub id: TokenId,
    /// The secret that the host shares with the service.
    pub secret: TokenSecret,
}

/// The role of a peer in the mesh of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UplinkRole {
    /// A host. It sends its own facts, and accepts streams.
    Publisher = 1,
    /// It receives the facts of all hosts, and opens circuits to them.
    Viewer = 2,
}

/// Why a text is not a [`ServiceToken`]. The message contains at most one character of the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ServiceTokenError {
    /// The text is empty.
    #[error("the service token is empty: `scope tenant token NAME` prints it on the service's machine")]
    Empty,
    /// The text is something else, for example a join secret or an invitation.
    #[error(
        "this is not a service token, because it does not begin with {PREFIX:?}: `scope tenant token NAME` prints the \
         token on the service's machine"
    )]
    Prefix,
    /// The text contains a character that is not allowed.
    #[error("the service token is invalid: {0}")]
    Character(TextFormError),
    /// The checksum is wrong.
    #[error("the service token is incomplete or was changed: copy it again")]
    Damaged,
}

/// A text is not a [`TenantId`] or a [`TokenId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an id has {digits} hexadecimal digits")]
pub struct InvalidId {
    digits: usize,
}

impl TenantId {
    /// The label that the peers of this tenant include in their signatures.
    #[must_use]
    pub fn cluster(self) -> ClusterId {
        ClusterId(self.0)
    }

    /// The label of the mesh in the tokens that an operator key signs for this tenant.
    ///
    /// The service chooses the id. If the id itself were the label, the service could choose the label of a normal mesh that
    /// has the same operator key. A token for this tenant would then be valid in that mesh.
    #[must_use]
    pub fn operator_label(self) -> [u8; 16] {
        derive(&self.0, b"scope tenant operator label 1")
    }
}

impl ServiceToken {
    /// The text of the token: a prefix, then base32 of both ids, the secret, the URL and a checksum.
    #[must_use]
    pub fn reveal(&self) -> String {
        let mut bytes = [&self.tenant.0[..], &self.id.0, &self.secret.0, self.url.to_string().as_bytes()].concat();
        bytes.extend(checksum(&bytes));
        format!("{PREFIX}{}", text_form::encode(&bytes))
    }

    fn from_bytes(bytes: &[u8]) -> Option<ServiceToken> {
        let (content, _) = bytes.split_last_chunk().filter(|(content, sum)| checksum(content) == **sum)?;
        let (tenant, rest) = content.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (secret, url) = rest.split_first_chunk()?;
        let url = str::from_utf8(url).ok()?.parse().ok()?;
        Some(ServiceToken { url, tenant: TenantId(*tenant), id: TokenId(*id), secret: TokenSecret(*secret) })
    }
}

impl FromStr for ServiceToken {
    type Err = ServiceTokenError;

    /// Ignores white space around the text, because files often end with a line feed.
    fn from_str(text: &str) -> Result<ServiceToken, ServiceTokenError> {
        let text = text.trim();
        if text.is_empty() {
            return Err(ServiceTokenError::Empty);
        }
        match text_form::decode_any_length(text.strip_prefix(PREFIX).ok_or(ServiceTokenError::Prefix)?) {
            Ok(bytes) => ServiceToken::from_bytes(&bytes).ok_or(ServiceTokenError::Damaged),
            Err(error @ TextFormError::Character { .. }) => Err(ServiceTokenError::Character(error)),
            Err(_) => Err(ServiceTokenError::Damaged),
        }
    }
}

impl fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenSecret(…)")
    }
}

/// Implements the hexadecimal text form of an id.
macro_rules! hexadecimal {
    ($id:ident) => {
        impl FromStr for $id {
            type Err = InvalidId;

            fn from_str(text: &str) -> Result<$id, InvalidId> {
                let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
                bytes.map($id).ok_or(InvalidId { digits: 2 * size_of::<$id>() })
            }
        }

        impl fmt::Display for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&HEXLOWER.encode(&self.0))
            }
        }

        impl fmt::Debug for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    };
}

hexadecimal!(TenantId);
hexadecimal!(TokenId);

/// Derives a value with HKDF-SHA256. Values with different labels reveal nothing about each other.
#[must_use]
pub fn derive<const N: usize>(input: &[u8], label: &[u8]) -> [u8; N] {
    let mut derived = [0; N];
    Hkdf::<Sha256>::new(None, input).expand(label, &mut derived).expect("HKDF-SHA256 derives up to 8,160 bytes");
    derived
}

fn checksum(content: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let hash = Sha256::digest(content);
    std::array::from_fn(|index| hash[index])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> ServiceToken {
        let url = "https://scope.example.com".parse().unwrap();
        ServiceToken { url, tenant: TenantId([0xab; 16]), id: TokenId([2; 8]), secret: TokenSecret([77; 32]) }
    }

    #[test]
    fn a_token_is_read_from_its_text_or_refused_with_the_reason() {
        let text = token().reveal();
        let character = TextFormError::Character { character: '"', at: text.len() - PREFIX.len() + 1 };
        let cases = [
            (format!(" {text}\n"), Ok(token())),
            ("\n".to_owned(), Err(ServiceTokenError::Empty)),
            ("scope1-abc".to_owned(), Err(ServiceTokenError::Prefix)),
            (format!("{text}\""), Err(ServiceTokenError::Character(character))),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse(), want, "{text}");
        }
    }

    #[test]
    fn a_token_that_is_cut_or_changed_anywhere_is_refused() {
        let text = token().reveal();
        for at in PREFIX.len()..text.len() {
            let other = if &text[at..=at] == "a" { "b" } else { "a" };
            for damaged in [text[..at].to_owned(), format!("{}{other}{}", &text[..at], &text[at + 1..])] {
                assert_eq!(damaged.parse::<ServiceToken>(), Err(ServiceTokenError::Damaged), "{damaged}");
            }
        }
    }

    #[test]
    fn debug_does_not_show_the_secret() {
        let text = format!("{:?}", token());
        assert!(text.contains("abab") && !text.contains("77"), "{text}");
    }

    #[test]
    fn an_id_is_read_from_its_text() {
        assert_eq!(token().tenant.to_string().parse(), Ok(token().tenant));
        assert_eq!("0202020202020202".parse(), Ok(token().id));
        assert_eq!("0202".parse::<TokenId>(), Err(InvalidId { digits: 16 }));
    }
}
