//! Tokens and login links.

use access::{AccessTokenId, Role};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The route that accepts revocations.
pub const REVOKE_ROUTE: &str = "/api/logins/revoked";

/// Maximum length of the name of a person, in characters.
pub const PERSON_CHARS_MAX: usize = 64;

/// The header that names the user of the local socket, for the audit log.
pub const PERSON_HEADER: &str = "x-scope-person";

/// The identity of the caller.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoginStatus {
    /// The role. `null` if the caller may not even see the map. Each host can have a lower limit.
    pub role: Option<Role>,
    /// The ID of the token.
    pub id: Option<AccessTokenId>,
    /// The end of the token.
    pub expires: Option<Timestamp>,
    /// The seconds until then, on a page with single sign-on. The clock of a client can be wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<i64>,
    /// Whether this connection accepts roles above `view`.
    pub is_encrypted: bool,
    /// The port for HTTPS.
    pub https_port: Option<u16>,
    /// Whether this is a hosted service, which has no controls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hosted: bool,
    /// Whether this host accepts the login links of an operator key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_operator: bool,
    /// The owner of the token, if it names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// The origin of the page on which people can use single sign-on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign_in_origin: Option<String>,
}

/// The start of a single sign-on.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignInStart {
    /// The page of the identity provider.
    pub url: String,
    /// A secret. The browser keeps it until it returns from the provider.
    pub key: String,
}

/// The end of a single sign-on.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignInCode {
    /// The authorization code of the provider.
    pub code: String,
    /// The parameter `state` of the provider.
    pub state: String,
    /// The key from the start.
    pub key: String,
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

/// The offer to log in another device.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeviceOffer {
    /// The text after `#device=` in the link for that device.
    pub code: String,
    /// The seconds until it ends.
    pub expires_in: u64,
    /// The page that notifications link to, if this host sends any. A login is valid only at its own address.
    pub notification_link: Option<String>,
}

/// The request of the device that has opened an offer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeviceRequest {
    /// The code of the offer.
    pub code: String,
    /// A random text that only this device knows. It is the same in each repetition.
    pub key: String,
}

/// The response to that device.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeviceState {
    /// The digits that the person must enter on the first device.
    pub number: String,
    /// The token, once the person has done so.
    pub token: Option<String>,
}

/// The confirmation of the first device.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeviceConfirmation {
    /// The digits that the other device shows.
    pub number: String,
}

/// A request for a login link.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NewLogin {
    /// The role.
    pub role: Role,
    /// The end of the token. The default is in 30 days, the limit in 366 days.
    pub expires: Option<Timestamp>,
    /// The person or the script that gets the token, in at most 64 characters.
    pub person: Option<String>,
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
    /// Revokes all tokens that exist now instead.
    #[serde(default)]
    pub all: bool,
}

/// A token that a host has issued or seen.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KnownToken {
    /// Its ID.
    pub id: AccessTokenId,
    /// The name from `--for`.
    pub person: Option<String>,
    /// Its role.
    pub role: Role,
    /// Its end.
    pub expires: Timestamp,
    /// Whether the operator key has signed it. Otherwise the host has issued it.
    pub by_operator: bool,
    /// Its last use on the host. After a restart of the peer, this can be up to an hour too early.
    pub last_used: Option<Timestamp>,
    /// Whether the host refuses it.
    pub is_revoked: bool,
}
