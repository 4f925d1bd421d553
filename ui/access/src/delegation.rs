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

use crate::{Issuer, TokenClaims, TokenError, TokenKey};

/// Separates a certificate from the evidence. Tokens do not contain it, and it is allowed in URLs and in bearer tokens (RFC 6750).
pub(crate) const SEPARATOR: char = '~';

/// A private key, and the certificate that says what it may do.
#[derive(Clone, PartialEq, Eq)]
pub struct Delegation {
    certificate: String,
    seed: [u8; 32],
}

impl Delegation {
    /// Gives the rights in `claims` to the key with this random seed.
    #[must_use]
    pub fn new(operator: &TokenKey, claims: TokenClaims, seed: [u8; 32]) -> Self {
        Self { certificate: operator.sign(&TokenClaims { delegate: Some(public_half(&seed)), ..claims }), seed }
    }

    /// The code for a login link. It contains the private key.
    #[must_use]
    pub fn reveal(&self) -> String {
        self.with(&BASE64URL_NOPAD.encode(&self.seed))
    }

    /// Reverses [`Self::reveal`], without verifying the certificate.
    #[must_use]
    pub fn parse(code: &str) -> Option<Self> {
        let (certificate, seed) = code.split_once(SEPARATOR)?;
        let seed = BASE64URL_NOPAD.decode(seed.as_bytes()).ok()?.try_into().ok()?;
        // The library of ed25519 panics for this seed.
        (seed != [0; 32]).then(|| Self { certificate: certificate.to_owned(), seed })
    }

    /// A bearer token that only the owner of the key `host` accepts.
    #[must_use]
    pub fn session(&self, host: &TokenKey) -> String {
        let sealed =
            LocalToken::encrypt(&host.sealing_key(), BASE64URL_NOPAD.encode(&self.seed).as_bytes(), None, None);
        self.with(&sealed.expect("the system has random numbers"))
    }

    /// Signs a [proof](TokenClaims::proof). Its ID and its person are ignored, and the certificate limits its role.
    #[must_use]
    pub fn sign(&self, proof: &TokenClaims) -> String {
        self.with(&TokenKey::new(&self.seed, Issuer::Delegate).sign(proof))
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

fn public_half(seed: &[u8; 32]) -> String {
    BASE64URL_NOPAD.encode(&TokenKey::new(seed, Issuer::Delegate).public())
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
    delegation.filter(|it| public_half(&it.seed) == delegate).ok_or(TokenError::Invalid)
}
