//! The operator key of a closed mesh. Everyone who has this key can control all hosts.

use std::fmt;
use std::str::FromStr;

use libp2p_identity::ed25519;

use super::text_form::{self, TextFormError};
use super::{ClusterSecret, FORMER_KEYS_MAX, KEY_BYTES, NoEntropy, OperatorPublicKey, Rotation, SECRET_BYTES, random};

/// Start of an operator key's text. The operator key contains the join secret, so the digit is the same as in the text
/// of the join secret.
const OPERATOR_PREFIX: &str = "scope-operator2-";

/// Start of the text of a key that has replaced another one. The rotation follows the usual bytes.
const ROTATED_PREFIX: &str = "scope-operator3-";

/// Length of the decoded text: the seed of the private key, then the shared part of the join secret.
const TEXT_BYTES: usize = KEY_BYTES + SECRET_BYTES;

/// The private key that signs tokens for all hosts of a mesh, and the join secret of this mesh. No host needs this key,
/// so only people should have it. The text form is `scope-operator2-` and 103 characters of base32. Only
/// [`OperatorKey::reveal`] returns this text.
#[derive(Clone, PartialEq, Eq)]
pub struct OperatorKey {
    seed: [u8; KEY_BYTES],
    join: ClusterSecret,
}

/// Why a text was refused as an operator key. The message contains at most one character of the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OperatorKeyError {
    /// The text is the secret for hosts.
    #[error(
        "this is the secret for hosts: the operator key is the file operator.key, which `scope secret new DIR` has created with \
         the secret"
    )]
    JoinSecret,
    /// The text is the secret of a mesh that has no operator key.
    #[error(
        "this is a secret without an operator key: create new files with `scope secret new DIR`, and start all peers with the \
         new join.secret"
    )]
    NoOperator,
    /// The text is the public half of a key.
    #[error("this is the public half of the operator key, for hosts: people need the file operator.key")]
    PublicKey,
    /// The prefix is missing.
    #[error("this is no operator key: `scope secret new DIR` creates one in the file operator.key")]
    Prefix,
    /// The rest of the text is wrong.
    #[error("the operator key is invalid: {0}")]
    Text(#[from] TextFormError),
}

impl OperatorKey {
    /// Creates a new random key, and a new join secret that contains the public half of this key.
    ///
    /// # Errors
    /// [`NoEntropy`] if the operating system's generator fails.
    pub fn generate() -> Result<Self, NoEntropy> {
        Ok(Self::new(random()?, random()?, None))
    }

    /// Like [`Self::generate`], for the next generation of the mesh that uses `old`.
    ///
    /// # Errors
    /// [`NoEntropy`] if the operating system's generator fails.
    pub fn replacing(old: &ClusterSecret) -> Result<Self, NoEntropy> {
        let former_keys = old.operator_keys().take(1).chain(old.former_operator_keys()).take(FORMER_KEYS_MAX).collect();
        let rotation =
            Rotation { generation: old.generation().saturating_add(1), label: old.cluster_label(), former_keys };
        Ok(Self::new(random()?, random()?, Some(rotation)))
    }

    fn new(seed: [u8; KEY_BYTES], shared: [u8; SECRET_BYTES], rotation: Option<Rotation>) -> Self {
        let private = ed25519::SecretKey::try_from_bytes(seed).expect("every seed is a private key");
        let public = ed25519::Keypair::from(private).public().to_bytes();
        Self { seed, join: ClusterSecret::new(shared, Some(public), rotation) }
    }

    /// The text of the key.
    #[must_use]
    pub fn reveal(&self) -> String {
        let (prefix, rotation) = self
            .join
            .rotation
            .as_ref()
            .map_or((OPERATOR_PREFIX, Vec::new()), |rotation| (ROTATED_PREFIX, rotation.bytes()));
        format!("{prefix}{}", text_form::encode(&[&self.seed[..], &self.join.shared, &rotation].concat()))
    }

    /// The secret for the hosts of this mesh.
    #[must_use]
    pub fn join_secret(&self) -> &ClusterSecret {
        &self.join
    }

    /// The public half, for the hosts of a hosted service.
    #[must_use]
    pub fn public(&self) -> OperatorPublicKey {
        OperatorPublicKey(self.join.operator.expect("`new` stores the public half"))
    }

    /// The seed of the ed25519 key pair (RFC 8032, section 5.1.5). It is secret.
    #[must_use]
    pub fn seed(&self) -> &[u8; KEY_BYTES] {
        &self.seed
    }
}

impl FromStr for OperatorKey {
    type Err = OperatorKeyError;

    /// Ignores white space around the text, because files often end with a line feed.
    fn from_str(text: &str) -> Result<Self, OperatorKeyError> {
        let text = text.trim();
        let (bytes, rotation) = if let Some(characters) = text.strip_prefix(ROTATED_PREFIX) {
            Rotation::decode(characters)?
        } else if let Some(characters) = text.strip_prefix(OPERATOR_PREFIX) {
            (text_form::decode::<TEXT_BYTES>(characters)?, None)
        } else {
            return Err(match text.parse::<ClusterSecret>() {
                Ok(secret) if secret.operator.is_none() => OperatorKeyError::NoOperator,
                Ok(_) => OperatorKeyError::JoinSecret,
                Err(_) if text.parse::<OperatorPublicKey>().is_ok() => OperatorKeyError::PublicKey,
                Err(_) => OperatorKeyError::Prefix,
            });
        };
        let (seed, shared) = halves(&bytes);
        Ok(Self::new(seed, shared, rotation))
    }
}

/// Whether the text begins like an operator key.
pub(super) fn is_operator_key(text: &str) -> bool {
    [OPERATOR_PREFIX, ROTATED_PREFIX].iter().any(|prefix| text.starts_with(prefix))
}

/// The first and the last 32 bytes.
pub(super) fn halves(bytes: &[u8; 64]) -> ([u8; 32], [u8; 32]) {
    let half = |start: usize| std::array::from_fn(|at| bytes[start + at]);
    (half(0), half(32))
}

/// Does not show the key.
impl fmt::Debug for OperatorKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OperatorKey(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_key_contains_the_join_secret_of_its_mesh() {
        let key = OperatorKey::generate().unwrap();
        let text = key.reveal();
        assert_eq!(text.len(), OPERATOR_PREFIX.len() + 103);
        assert_eq!(format!(" {text}\n").parse(), Ok(key.clone()));
        let join: ClusterSecret = key.join_secret().reveal().parse().unwrap();
        assert_eq!(&join, key.join_secret());
        assert_ne!(key.join_secret(), OperatorKey::generate().unwrap().join_secret());
        assert_eq!(format!("{key:?}"), "OperatorKey(…)");
    }

    /// The first test vector of RFC 8032, section 7.1.
    #[test]
    fn the_public_half_is_that_of_rfc_8032() {
        let hex = |text: &str| data_encoding::HEXLOWER.decode(text.as_bytes()).unwrap().try_into().unwrap();
        let seed = hex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60");
        let public = hex("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");
        assert_eq!(OperatorKey::new(seed, [0; 32], None).join_secret().operator, Some(public));
    }

    #[test]
    fn other_texts_are_refused_with_the_reason() {
        let key = OperatorKey::generate().unwrap();
        let text = key.reveal();
        let short = TextFormError::Length { count: 102, expected: 103 };
        let cases = [
            (key.join_secret().reveal(), OperatorKeyError::JoinSecret),
            (ClusterSecret::generate().unwrap().reveal(), OperatorKeyError::NoOperator),
            (String::new(), OperatorKeyError::Prefix),
            ("hunter2".to_owned(), OperatorKeyError::Prefix),
            (text[..text.len() - 1].to_owned(), OperatorKeyError::Text(short)),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse::<OperatorKey>(), Err(want), "{text:?}");
        }
    }
}
