//! The content of a token.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use data_encoding::HEXLOWER;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use crate::Role;

/// Longest time until a token expires. Hosts remember revoked tokens for this time.
pub const TOKEN_DURATION_MAX: Duration = Duration::from_secs(366 * 86_400);

/// The number of a token. People need it to revoke the token. The text form is 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
#[schema(value_type = String)]
pub struct AccessTokenId(pub u64);

impl AccessTokenId {
    /// An ID that begins with its creation time, like a UUID of version 7 (RFC 9562): 48 bits of milliseconds since 1970.
    #[must_use]
    pub fn new(now: Timestamp, random: [u8; 2]) -> Self {
        Self(now.as_millisecond().cast_unsigned() << 16 | u64::from(u16::from_be_bytes(random)))
    }

    /// The creation time.
    #[must_use]
    pub fn created(self) -> Timestamp {
        Timestamp::from_millisecond((self.0 >> 16).cast_signed()).unwrap_or(Timestamp::MAX)
    }
}

/// Permission to act with a role, until a time.
///
/// A field that a later version adds can restrict the token. So a token with an unknown field is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenClaims {
    /// The number of this token.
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
    /// The person or the script that uses the token.
    #[serde(rename = "sub", default, skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// The public half of a [delegated key](crate::Delegation), in Base64 for URLs. Without the private half, the token is worthless.
    #[serde(rename = "cnf", default, skip_serializing_if = "Option::is_none")]
    pub delegate: Option<String>,
    /// For a [read-only copy](crate::VerifiedToken::read_only) of a token of the operator key: the name of that key. The copy is valid
    /// only while the host accepts the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
    /// Whether this is a read-only copy. Anybody can have its link, so it does not count as the owner of the original.
    #[serde(rename = "copy", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
}

impl TokenClaims {
    /// A token without further restrictions.
    #[must_use]
    pub fn new(id: AccessTokenId, role: Role, expires: Timestamp) -> Self {
        Self {
            id,
            role,
            expires,
            hosts: Vec::new(),
            request: None,
            person: None,
            delegate: None,
            operator: None,
            is_copy: false,
        }
    }

    /// A proof for one request to the peer `host`. It needs no time of expiry, because the host accepts the nonce only once and for a
    /// short time. So the clocks of the hosts need not agree.
    #[must_use]
    pub fn proof(id: AccessTokenId, role: Role, host: &str, request: SignedRequest) -> Self {
        Self { hosts: vec![host.to_owned()], request: Some(request), ..Self::new(id, role, Timestamp::MAX) }
    }

    /// Whether the token is meant for the host with this peer ID and these names.
    #[must_use]
    pub fn is_for(&self, names: &[impl AsRef<str>]) -> bool {
        let is_named = |host: &String| names.iter().any(|name| is_host_called(name.as_ref(), host));
        self.hosts.is_empty() || self.hosts.iter().any(is_named)
    }

    /// Whether the token is certainly newer than `id`. An ID with an impossible time counts as older.
    #[must_use]
    pub fn is_newer_than(&self, id: AccessTokenId) -> bool {
        self.id.created() > id.created() && self.id.created() <= self.expires
    }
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
