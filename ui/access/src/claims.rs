//! The content of a token.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use crate::Role;

/// The number of a token. People need it to revoke the token. The text form is 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
#[schema(value_type = String)]
pub struct AccessTokenId(pub u64);

/// Permission to act with a role, until a time.
///
/// A field that a later version adds can restrict the token. So a token with an unknown field is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenClaims {
    /// The number of this token. It must be random.
    #[serde(rename = "jti")]
    pub id: AccessTokenId,
    /// The actions that the token allows.
    #[serde(rename = "level")]
    pub role: Role,
    /// End of the token.
    #[serde(rename = "exp")]
    pub expires: Timestamp,
    /// The hosts that accept the token, by peer ID or by a name as in [`is_host_called`]. If empty, all hosts
    /// that know the public key of the signature accept the token.
    #[serde(rename = "aud", default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// The only request for which the token can be used. `None`: any request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<SignedRequest>,
}

/// Binds a token to one request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRequest {
    /// A number that the target host of the request has created. This host accepts each number only once.
    pub nonce: String,
    /// SHA-256 of the method, a space, and the path with its query, in hexadecimal digits.
    pub digest: String,
}

impl SignedRequest {
    /// The request with this method, and this path with its query. `nonce` comes from the target host.
    #[must_use]
    pub fn new(nonce: &str, method: &str, path_and_query: &str) -> Self {
        let digest = Sha256::new().chain_update(method).chain_update(" ").chain_update(path_and_query).finalize();
        Self { nonce: nonce.to_owned(), digest: HEXLOWER.encode(&digest) }
    }
}

/// Whether `name` means the host with the name `own`. `name` can be the full name, or the name without the domain, in upper or
/// lower case.
#[must_use]
pub fn is_host_called(own: &str, name: &str) -> bool {
    let short = own.split('.').next().unwrap_or_default();
    [own, short].iter().any(|own| own.eq_ignore_ascii_case(name))
}

impl fmt::Display for AccessTokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for AccessTokenId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = is_hex.then(|| u64::from_str_radix(text, 16).ok()).flatten();
        id.map(Self).ok_or_else(|| "a token ID has 16 hexadecimal digits".to_owned())
    }
}

impl Serialize for AccessTokenId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for AccessTokenId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}
