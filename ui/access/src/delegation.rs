//! A delegated key acts for one person on several hosts (compare RFC 9449).
//!
//! The operator key signs a **certificate**: a token that names the public half of a new key. A host accepts the certificate only
//! together with evidence of the private half:
//!
//! | text | who has it | use |
//! | --- | --- | --- |
//! | `CERTIFICATE~SEED` | the person, in a login link | the host that serves the page exchanges it for a session |
//! | `CERTIFICATE~v4.local.…` | the browser | a session: the seed, encrypted for that host. Other hosts cannot read it |
//! | `CERTIFICATE~v4.public.…` | the host that acts | a proof for one request, which the host of the page has signed |

use std::fmt;

use data_encoding::BASE64URL_NOPAD;
use pasetors::keys::{AsymmetricPublicKey, SymmetricKey};
use pasetors::token::{Local, Public, UntrustedToken};
use pasetors::version4::{LocalToken, PublicToken, V4};
use serde::{Deserialize, Serialize};

use crate::{AccessTokenId, IdToken, Issuer, TokenClaims, TokenError, TokenKey};

/// Separates a certificate from the evidence. Tokens do not contain it, and it is allowed in URLs and in bearer tokens (RFC 6750).
pub(crate) const SEPARATOR: char = '~';

/// The random seed of a delegated key. It must not be zero.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegatedKey(pub [u8; 32]);

impl DelegatedKey {
    /// The public key, in Base64 for URLs.
    #[must_use]
    pub fn public_half(&self) -> String {
        BASE64URL_NOPAD.encode(&TokenKey::new(&self.0, Issuer::Delegate).public())
    }

    /// The seed, in Base64 for URLs.
    #[must_use]
    pub fn reveal(&self) -> String {
        BASE64URL_NOPAD.encode(&self.0)
    }

    /// Reverses [`Self::reveal`].
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let seed = BASE64URL_NOPAD.decode(text.as_bytes()).ok()?.try_into().ok()?;
        // The library of ed25519 panics for this seed.
        (seed != [0; 32]).then_some(Self(seed))
    }

    /// Whether an ID token was issued for this key.
    #[must_use]
    pub fn is_named_by(&self, token: &IdToken) -> bool {
        self.public_half() == token.delegate
    }

    /// The nonce for an ID token that continues the session with this ID.
    #[must_use]
    pub fn renewal_nonce(&self, session: AccessTokenId) -> String {
        format!("{}.{}", self.public_half(), session.created().as_second())
    }
}

/// Does not show the key.
impl fmt::Debug for DelegatedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DelegatedKey(…)")
    }
}

/// A private key, and the certificate that says what it may do.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegation {
    certificate: String,
    key: DelegatedKey,
}

impl Delegation {
    /// Gives the rights in `claims` to the key with this random seed.
    #[must_use]
    pub fn new(operator: &TokenKey, claims: TokenClaims, seed: [u8; 32]) -> Self {
        let key = DelegatedKey(seed);
        Self { certificate: operator.sign(&TokenClaims { delegate: Some(key.public_half()), ..claims }), key }
    }

    /// Uses an ID token whose nonce is the public half of `key` as the certificate.
    #[must_use]
    pub fn of_id_token(id_token: String, key: DelegatedKey) -> Self {
        Self { certificate: id_token, key }
    }

    /// The private key.
    #[must_use]
    pub fn key(&self) -> DelegatedKey {
        self.key
    }

    /// The code for a login link. It contains the private key.
    #[must_use]
    pub fn reveal(&self) -> String {
        self.with(&self.key.reveal())
    }

    /// Reverses [`Self::reveal`], without verifying the certificate.
    #[must_use]
    pub fn parse(code: &str) -> Option<Self> {
        let (certificate, seed) = code.split_once(SEPARATOR)?;
        Some(Self { certificate: certificate.to_owned(), key: DelegatedKey::parse(seed)? })
    }

    /// A bearer token that only the owner of the key `host` accepts.
    #[must_use]
    pub fn session(&self, host: &TokenKey) -> String {
        let sealed = LocalToken::encrypt(&host.sealing_key(), self.key.reveal().as_bytes(), None, None);
        self.with(&sealed.expect("the system has random numbers"))
    }

    /// Signs a [proof](TokenClaims::proof). Its ID and its person are ignored, and the certificate limits its role.
    #[must_use]
    pub fn sign(&self, proof: &TokenClaims) -> String {
        self.with(&TokenKey::new(&self.key.0, Issuer::Delegate).sign(proof))
    }

    fn with(&self, evidence: &str) -> String {
        format!("{}{SEPARATOR}{evidence}", self.certificate)
    }
}

/// Does not show the key.
impl fmt::Debug for Delegation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Delegation(…)")
    }
}

/// The claims of a proof, if the key `delegate` has signed it.
pub(crate) fn read_proof(evidence: &str, delegate: &str) -> Option<TokenClaims> {
    let key = AsymmetricPublicKey::from(&BASE64URL_NOPAD.decode(delegate.as_bytes()).ok()?).ok()?;
    let proof = PublicToken::verify(&key, &UntrustedToken::<Public, V4>::try_from(evidence).ok()?, None, None).ok()?;
    serde_json::from_str::<TokenClaims>(proof.payload()).ok().filter(|proof| proof.request.is_some())
}

/// The key in a session, if it is the key `delegate`.
pub(crate) fn read_session(
    certificate: &str,
    evidence: &str,
    delegate: &str,
    sealing_key: &SymmetricKey<V4>,
) -> Result<Delegation, TokenError> {
    let sealed = UntrustedToken::<Local, V4>::try_from(evidence).map_err(|_| TokenError::Invalid)?;
    let seed = LocalToken::decrypt(sealing_key, &sealed, None, None).map_err(|_| TokenError::OtherHost)?;
    let delegation = Delegation::parse(&format!("{certificate}{SEPARATOR}{}", seed.payload()));
    delegation.filter(|delegation| delegation.key.public_half() == delegate).ok_or(TokenError::Invalid)
}
