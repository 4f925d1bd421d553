//! ID tokens of an identity provider (OpenID Connect Core 1.0, section 3.1.3.7).
//!
//! The nonce of an ID token is the public half of a [delegated key](crate::Delegation). So the token takes the place of a certificate of
//! the operator: it is worthless without the private half, and a host that sees it cannot use it on another one.
//!
//! A renewal is a new ID token for the same key. Its nonce also has the time of the first sign-in, so all tokens of a session have one ID,
//! and a revocation covers them all. It does not prevent a new sign-in: only the provider can do that.

use std::time::SystemTime;

use data_encoding::BASE64URL_NOPAD;
use jiff::Timestamp;
use openidconnect::core::{
    CoreGenderClaim, CoreIdTokenVerifier, CoreJsonWebKeySet, CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm as Algorithm,
};
use openidconnect::{AdditionalClaims, ClaimsVerificationError, ClientId, IssuerUrl, JsonWebKey as _, Nonce};
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use crate::{AccessTokenId, TokenError};

/// Start of each JSON Web Token: `{"` in Base64.
pub const ID_TOKEN_START: &str = "eyJ";

/// Maximum length of an ID token, in bytes. It has room for the 200 groups that Entra lists at most.
const ID_TOKEN_BYTES_MAX: usize = 14_000;

/// Only algorithms with a public key. With a client secret as the key, the host of the page could forge tokens.
const ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RsaSsaPkcs1V15Sha256,
    Algorithm::RsaSsaPkcs1V15Sha384,
    Algorithm::RsaSsaPkcs1V15Sha512,
    Algorithm::RsaSsaPssSha256,
    Algorithm::RsaSsaPssSha384,
    Algorithm::RsaSsaPssSha512,
    Algorithm::EcdsaP256Sha256,
    Algorithm::EcdsaP384Sha384,
    Algorithm::EdDsa,
];

/// The registration of scope at a provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderSettings {
    /// The claim `iss` of its tokens.
    pub issuer: IssuerUrl,
    /// The ID of the client.
    pub client_id: ClientId,
    /// The claim that lists the groups of a person.
    pub groups_claim: String,
    /// The scopes besides `openid`. `None`: `email`, `profile`, and `groups` if the provider has it.
    pub scopes: Option<Vec<String>>,
}

/// The content of a verified ID token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdToken {
    /// All hosts derive the same ID, so it can be revoked.
    pub id: AccessTokenId,
    /// The name for logs: the verified address, or else the subject.
    pub person: String,
    /// Its end. [`IdTokenVerifier::verify`] does not check it.
    pub expires: Timestamp,
    /// The public half of the key for which it was issued.
    pub(crate) delegate: String,
    pub(crate) verified_address: Option<String>,
    pub(crate) groups: Vec<String>,
}

impl IdToken {
    /// The end of a refusal that says which claims are missing. Providers often leave them out by default.
    #[must_use]
    pub fn missing_claims(&self) -> &'static str {
        match (self.groups.is_empty(), self.verified_address.is_none()) {
            (true, true) => "; the ID token has no groups and no verified address, see docs/guides/single-sign-on.md",
            (true, false) => "; the ID token has no groups",
            (false, true) => "; the ID token has no verified address",
            (false, false) => "",
        }
    }
}

/// Verifies the ID tokens of one provider. It has no keys until the caller has fetched them.
#[derive(Debug)]
pub struct IdTokenVerifier {
    settings: ProviderSettings,
    keys: RwLock<CoreJsonWebKeySet>,
}

#[derive(Debug, Serialize, Deserialize)]
struct OtherClaims(Map<String, Value>);

impl AdditionalClaims for OtherClaims {}

type SignedToken = openidconnect::IdToken<OtherClaims, CoreGenderClaim, CoreJweContentEncryptionAlgorithm, Algorithm>;

impl IdTokenVerifier {
    /// A verifier without keys.
    #[must_use]
    pub fn new(settings: ProviderSettings) -> Self {
        Self { settings, keys: RwLock::default() }
    }

    /// The provider and the client.
    #[must_use]
    pub fn settings(&self) -> &ProviderSettings {
        &self.settings
    }

    /// Replaces all keys.
    pub fn set_keys(&self, keys: CoreJsonWebKeySet) {
        *self.keys.write() = keys;
    }

    /// Whether a key has the ID that the header of a token names. If the header names none, whether the signature is valid.
    #[must_use]
    pub fn has_key_of(&self, token: &str) -> bool {
        let header = token.split('.').next().and_then(|header| BASE64URL_NOPAD.decode(header.as_bytes()).ok());
        match header.and_then(|header| serde_json::from_slice::<Value>(&header).ok()).unwrap_or_default()["kid"]
            .as_str()
        {
            Some(id) => self.keys.read().keys().iter().any(|key| key.key_id().is_some_and(|own| **own == id)),
            None => self.verify(token).is_ok(),
        }
    }

    /// Checks the signature, the issuer and the audience.
    ///
    /// # Errors
    /// If one of them is wrong, or if the token has no nonce.
    pub fn verify(&self, token: &str) -> Result<IdToken, TokenError> {
        if token.len() > ID_TOKEN_BYTES_MAX {
            return Err(TokenError::TooManyGroups);
        }
        let ProviderSettings { issuer, client_id, groups_claim, .. } = &self.settings;
        let verifier =
            CoreIdTokenVerifier::new_public_client(client_id.clone(), issuer.clone(), self.keys.read().clone())
                .set_allowed_algs(ALGORITHMS)
                .set_other_audience_verifier_fn(|_| true)
                .set_time_fn(|| SystemTime::UNIX_EPOCH.into());
        let signed: SignedToken = token.parse().map_err(|_| TokenError::Invalid)?;
        let claims = signed.into_claims(&verifier, |_: Option<&Nonce>| Ok(())).map_err(|error| match error {
            ClaimsVerificationError::InvalidIssuer(_) | ClaimsVerificationError::InvalidAudience(_) => {
                TokenError::OtherProvider
            }
            _ if self.keys.read().keys().is_empty() => TokenError::NoProviderKeys,
            _ => TokenError::Invalid,
        })?;
        // A token for several audiences counts only if our client has asked for it.
        if claims.authorized_party().map_or(claims.audiences().len() > 1, |party| party != client_id) {
            return Err(TokenError::OtherProvider);
        }
        let time = |seconds| Timestamp::from_second(seconds).map_err(|_| TokenError::Invalid);
        let nonce = claims.nonce().ok_or(TokenError::Invalid)?.secret();
        let issued = claims.issue_time().timestamp();
        let (delegate, signed_in) = match nonce.split_once('.') {
            // A later time would escape a revocation of all tokens.
            Some((delegate, first)) => {
                (delegate, issued.min(first.parse::<u32>().map_err(|_| TokenError::Invalid)?.into()))
            }
            None => (nonce.as_str(), issued),
        };
        let hash = Sha256::digest(delegate);
        let subject = claims.subject().as_str();
        // Entra has a claim of its own, "e-mail domain owner verified".
        let is_true = |claim: &Value| claim == true || claim == "true" || claim == "1";
        let is_verified = claims.email_verified().or_else(|| claims.additional_claims().0.get("xms_edov").map(is_true));
        let verified_address = claims.email().filter(|_| is_verified == Some(true)).map(|email| email.to_string());
        let with_name =
            || claims.preferred_username().map_or(subject.to_owned(), |name| format!("{subject} ({})", **name));
        let groups = match claims.additional_claims().0.get(groups_claim) {
            Some(Value::Array(groups)) => groups.as_slice(),
            single => single.map_or_default(std::slice::from_ref),
        };
        Ok(IdToken {
            id: AccessTokenId::new(time(signed_in)?, [hash[0], hash[1]]),
            person: verified_address.clone().unwrap_or_else(with_name),
            expires: time(claims.expiration().timestamp())?,
            delegate: delegate.to_owned(),
            verified_address,
            groups: groups.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        })
    }
}

#[cfg(test)]
mod tests;
