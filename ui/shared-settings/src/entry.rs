//! A signed write of a setting, and the rules for who may sign what.

use access::{Issuer, TokenClaims, TokenError, TokenKey, TokenVerifier};
use data_encoding::BASE64URL_NOPAD;
use libp2p_identity::{Keypair, PeerId, PublicKey};
use serde::{Deserialize, Serialize};
use topology::HostId;

use crate::write::{Decision, InvalidWrite, Write};

/// Separates these signatures from all others that the key of a peer makes.
const DOMAIN: &str = "scope shared setting 1";

/// Maximum length of the request and the signature of an entry together. The usual one has less than a kilobyte.
const ENTRY_BYTES_MAX: usize = 6144;

/// A [`Write`] as peers exchange and store it. It has no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Entry {
    /// See [`Write::request`].
    pub request: String,
    /// Who vouches for it.
    pub signature: Signature,
}

/// The ways to sign an [`Entry`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Signature {
    /// The proof with which the operator key, or a login from it, has sent the request.
    Operator(String),
    /// The host that has got the request has signed it with the key of its peer.
    Host {
        /// Who has asked for it. Can be empty.
        person: String,
        /// In Base64 for URLs.
        signature: String,
    },
    /// A hosted service has got the request from this person. It stays in the service, so no peer accepts it from another.
    Service(String),
}

/// Why an entry is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// Its request is malformed.
    #[error(transparent)]
    Write(#[from] InvalidWrite),
    /// Its token is wrong.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// Its signature is wrong, or it is too long.
    #[error("the signature of the setting is invalid")]
    Forged,
    /// Its signer may not write it.
    #[error(
        "this concerns another host, so it needs the operator key: add `--key operator.key`, or log in with a link from that key"
    )]
    NeedsOperator,
    /// A hosted service has got a check or an alert.
    #[error(
        "the hosted service sends no settings to hosts: run `sudo scope check add` or `sudo scope alert add` on a host"
    )]
    NeedsHost,
}

/// An entry whose signature is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Verified {
    pub(crate) entry: Entry,
    pub(crate) write: Write,
    /// The only host that it concerns. `None` for all hosts.
    pub(crate) host: Option<HostId>,
    pub(crate) person: String,
    pub(crate) signer: Signer,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Signer {
    Host,
    Service,
    /// With the token, which can have been revoked.
    Operator(Box<TokenClaims>),
    FormerOperator,
}

/// The keys that may write for all hosts. The default knows none.
#[derive(Debug, Default)]
pub struct Trust {
    operator: Option<TokenVerifier>,
    former_operator: Option<TokenVerifier>,
    /// Whether any host may remove another one, because nobody has a key for that.
    pub(crate) is_open: bool,
    /// The host of this peer. Nothing displaces its own entries.
    pub(crate) own: Option<HostId>,
    /// Tells its mesh from others, also after a rotation of the secret.
    pub(crate) mesh: [u8; 16],
}

impl Entry {
    /// An entry for the host whose peer has `key`.
    #[must_use]
    pub fn signed_by_host(request: String, person: String, key: &Keypair) -> Self {
        let signature = key.sign(&signed_bytes(&request, &person)).expect("an ed25519 key can always sign");
        Self { request, signature: Signature::Host { person, signature: BASE64URL_NOPAD.encode(&signature) } }
    }
}

impl Trust {
    /// For a mesh of equal peers with these operator keys, each with its label. `former` are those that rotations have replaced.
    #[must_use]
    pub fn of_mesh(current: Vec<([u8; 16], [u8; 32])>, former: Vec<([u8; 16], [u8; 32])>) -> Self {
        // A verifier needs the key of a host, but no token of that key speaks for all hosts.
        let unused = TokenKey::new(&[1; 32], Issuer::Delegate);
        let verifier = |keys| TokenVerifier::new(&unused, keys, Vec::new()).ok();
        Self {
            is_open: current.is_empty(),
            operator: verifier(current),
            former_operator: verifier(former),
            ..Self::default()
        }
    }

    /// For the peer with this ID, in this mesh.
    #[must_use]
    pub fn on_host(self, own: HostId, mesh: [u8; 16]) -> Self {
        Self { own: Some(own), mesh, ..self }
    }

    /// The host of an entry about the checks or the alerts of one other host.
    pub(crate) fn other_owner<'a>(&self, setting: &'a Verified) -> Option<&'a HostId> {
        setting.host.as_ref().filter(|_| setting.write.is_about_monitoring() && setting.host != self.own)
    }

    pub(crate) fn verify(&self, entry: Entry) -> Result<Verified, EntryError> {
        let (asked, write) = Write::parse(&entry.request)?;
        let (host, person, signer) = match &entry.signature {
            Signature::Operator(token) if token.len() + entry.request.len() <= ENTRY_BYTES_MAX => {
                let (person, signer) = self.verify_proof(token, &entry.request, &asked, &write)?;
                (None, person, signer)
            }
            Signature::Host { person, signature } if person.len() + entry.request.len() <= ENTRY_BYTES_MAX => {
                verify_host(&asked, &signed_bytes(&entry.request, person), signature).ok_or(EntryError::Forged)?;
                let removes_other = write.decision == Decision::RemoveHost && write.subject != asked.as_str();
                if removes_other && !self.is_open {
                    return Err(EntryError::NeedsOperator);
                }
                ((!removes_other).then_some(asked), person.clone(), Signer::Host)
            }
            Signature::Service(_) if write.is_about_monitoring() => return Err(EntryError::NeedsHost),
            Signature::Service(person) => (None, person.clone(), Signer::Service),
            _ => return Err(EntryError::Forged),
        };
        Ok(Verified { entry, write, host, person, signer })
    }

    /// A setting outlives its token, so that only needs to have been valid at the time of the write.
    fn verify_proof(
        &self,
        token: &str,
        request: &str,
        asked: &HostId,
        write: &Write,
    ) -> Result<(String, Signer), EntryError> {
        let at = i64::try_from(write.at.0).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let verify = |verifier: &Option<TokenVerifier>| {
            let verifier = verifier.as_ref().ok_or(TokenError::OtherMesh)?;
            verifier.verify_for(&[asked.as_str()], token, at.ok_or(TokenError::FromFuture)?)
        };
        let (verified, is_former) = match verify(&self.operator) {
            Err(TokenError::OtherMesh) => (verify(&self.former_operator)?, true),
            current => (current?, false),
        };
        let is_bound = verified.nonce_for("POST", request)?.is_some();
        if !(is_bound && verified.speaks_for_all_hosts() && verified.claims.role >= write.role()) {
            return Err(EntryError::NeedsOperator);
        }
        let person = verified.claims.person.clone().unwrap_or_default();
        Ok((person, if is_former { Signer::FormerOperator } else { Signer::Operator(Box::new(verified.claims)) }))
    }
}

fn signed_bytes(request: &str, person: &str) -> Vec<u8> {
    format!("{DOMAIN} {} {request}{person}", request.len()).into_bytes()
}

/// The ID of a peer contains its public key.
fn verify_host(host: &HostId, signed: &[u8], signature: &str) -> Option<()> {
    let peer: PeerId = host.as_str().parse().ok()?;
    let key = PublicKey::try_decode_protobuf(peer.as_ref().digest()).ok()?;
    key.verify(signed, &BASE64URL_NOPAD.decode(signature.as_bytes()).ok()?).then_some(())
}
