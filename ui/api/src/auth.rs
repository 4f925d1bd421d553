//! Tokens and login links.

use access::AccessTokenId;
use access::Role;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The identity of the caller.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoginStatus {
    /// The role. `null` if the caller may not even see the map. Each host can have a lower limit.
    #[serde(rename = "level")]
    pub role: Option<Role>,
    /// The ID of the token.
    pub id: Option<AccessTokenId>,
    /// The end of the token.
    pub expires: Option<Timestamp>,
    /// Whether this connection accepts roles above `view`.
    pub is_encrypted: bool,
    /// The port for HTTPS.
    pub https_port: Option<u16>,
    /// Whether this is a hosted service, which has no controls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hosted: bool,
}

/// The code of a login link.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OneTimeCode {
    /// The text after `#login=`.
    pub code: String,
}

/// The token for a code.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NewToken {
    /// For the header `Authorization: Bearer`.
    pub token: String,
}

/// A request for a login link.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NewLogin {
    /// The role.
    #[serde(rename = "level")]
    pub role: Role,
    /// The end of the token. The default is in 30 days.
    pub expires: Option<Timestamp>,
}

/// A login link for this host, without the address of the page.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoginLink {
    /// Can be exchanged once for a token.
    pub code: String,
    /// The ID of the token.
    pub id: AccessTokenId,
    /// Its role.
    #[serde(rename = "level")]
    pub role: Role,
    /// Its end.
    pub expires: Timestamp,
    /// The port for HTTPS.
    pub https_port: Option<u16>,
    /// SHA-256 of the certificate, as browsers show it.
    pub fingerprint: Option<String>,
}

/// A token to revoke.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Revocation {
    /// The ID of the token.
    pub id: AccessTokenId,
    /// Its end, if the caller knows it.
    pub expires: Option<Timestamp>,
}
