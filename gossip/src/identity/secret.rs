//! The secret of a closed mesh. A peer without the secret cannot complete the handshake with other peers, so it cannot
//! join the mesh.
//!
//! Peers never send the secret or use it directly. They derive two values from it with HKDF-SHA256
//! (<https://www.rfc-editor.org/rfc/rfc5869>): the secret Noise prologue and the public cluster label. Each value is
//! derived with a different text (the `info` of HKDF), so the label reveals nothing about the prologue.
//!
//! A secret can contain the public half of an [`OperatorKey`]. Then all hosts accept tokens that this key has signed:
//!
//! ```text
//!  operator.key   private key, shared secret        is on no host, creates tokens
//!  join.secret    public key,  shared secret        is on every host, verifies tokens
//!  operator.pub   public key                        is on every host of a hosted service, verifies tokens
//! ```
//!
//! A **rotation** replaces the secret and the key by those of the next generation. The new secret inherits the cluster label, so the
//! signatures of facts stay valid. During the **overlap**, a host has the secrets of two generations, and accepts both.

mod operator_key;
mod operator_public_key;
pub mod text_form;

use std::fmt;
use std::str::FromStr;

use hkdf::Hkdf;
use rand::TryRng;
use rand::rngs::SysRng;
use sha2::Sha256;

pub use operator_key::{OperatorKey, OperatorKeyError};
pub use operator_public_key::{OperatorPublicKey, OperatorPublicKeyError};
pub use text_form::TextFormError;

/// Length of the shared part of a secret: 256 bits of entropy. One failed handshake gives an attacker enough data to
/// test guesses offline. So the secret must be random. A password that a person can remember could be guessed.
const SECRET_BYTES: usize = 32;

/// Length of an ed25519 key, private or public.
const KEY_BYTES: usize = 32;

/// Start of the text of a secret without an operator key. The digit is the version of the key derivation. If the
/// derivation changes, the digit must change too.
const PREFIX: &str = "scope1-";

/// Start of the text of a secret with an operator key.
const PREFIX_WITH_OPERATOR: &str = "scope2-";

/// Start of the text of a secret that has replaced another one.
const PREFIX_ROTATED: &str = "scope3-";

/// Length of the decoded text of a rotated secret or key: two halves, the generation and the label. Its former keys follow.
const ROTATED_BYTES: usize = 2 * KEY_BYTES + 2 + 16;

/// The Noise prologue of an open mesh, whose peers have no secret.
pub const OPEN_PROLOGUE: &[u8] = b"scope open mesh 1";

/// 32 random bytes that all peers of a closed mesh share, and the public half of the operator key if there is one. The
/// text form is `scope1-` and 52 characters of base32, `scope2-` and 103, or `scope3-` and at least 132. For an overlap, white space separates two
/// such texts. Only [`ClusterSecret::reveal`] returns the text, so the secret does not get into logs by mistake.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterSecret {
    shared: [u8; SECRET_BYTES],
    operator: Option<[u8; KEY_BYTES]>,
    rotation: Option<Rotation>,
    previous: Option<Box<ClusterSecret>>,
}

/// The label and the public half of an operator key.
pub type LabelledKey = ([u8; 16], [u8; KEY_BYTES]);

/// Length of a [`LabelledKey`], and the maximum number of former ones in a secret.
const FORMER_KEY_BYTES: usize = 16 + KEY_BYTES;
const FORMER_KEYS_MAX: usize = 8;

/// Connects a secret with the ones that it has replaced.
#[derive(Clone, PartialEq, Eq)]
struct Rotation {
    generation: u16,
    /// The cluster label of generation 0.
    label: [u8; 16],
    /// The operator keys of the last generations, the newest first.
    former_keys: Vec<LabelledKey>,
}

impl Rotation {
    /// Decodes the text of a rotated secret or key into its two halves and its rotation.
    fn decode(characters: &str) -> Result<([u8; 64], Option<Self>), TextFormError> {
        let text_length = |count| text_form::encoded_length(ROTATED_BYTES + count * FORMER_KEY_BYTES);
        let count = (0..FORMER_KEYS_MAX).find(|count| text_length(*count) >= characters.len());
        let length = ROTATED_BYTES + count.unwrap_or(FORMER_KEYS_MAX) * FORMER_KEY_BYTES;
        let bytes = text_form::decode_exactly(characters, length)?;
        let (halves, rest) = bytes.split_first_chunk().expect("the text is longer");
        let (&[high, low, label @ ..], keys) = rest.split_first_chunk::<18>().expect("the text is longer");
        let split = |key: &[u8]| Some((*key.first_chunk()?, *key.last_chunk()?));
        let former_keys = keys.chunks(FORMER_KEY_BYTES).filter_map(split).collect();
        Ok((*halves, Some(Self { generation: u16::from_be_bytes([high, low]), label, former_keys })))
    }

    fn bytes(&self) -> Vec<u8> {
        let keys = self.former_keys.iter().flat_map(|(label, public)| label.iter().chain(public));
        self.generation.to_be_bytes().iter().chain(&self.label).chain(keys).copied().collect()
    }
}

/// Why a text was refused as a secret. The message contains at most one character of the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClusterSecretError {
    /// The text is empty.
    #[error("the secret is empty: create one with `scope secret new`")]
    Empty,
    /// The text is an operator key, which must not be on a host.
    #[error(
        "this is the operator key, which stays with people: who has it can control all hosts. Hosts get the file join.secret, \
         which `scope secret new DIR` has created with the key"
    )]
    OperatorKey,
    /// The prefix is missing. The text is probably a password that a person chose.
    #[error(
        "the secret does not begin with {PREFIX:?} or a later version: passwords are not accepted, because \
         attackers could guess them unnoticed; create a secret with `scope secret new`"
    )]
    Prefix,
    /// The text has several secrets that cannot overlap.
    #[error(
        "a peer accepts two secrets only if one has replaced the other: use the file overlap.secret from `scope secret rotate`"
    )]
    NoOverlap,
    /// The rest of the text is wrong.
    #[error("the secret is invalid")]
    Text(#[from] TextFormError),
}

/// The operating system did not provide random bytes.
#[derive(Debug, thiserror::Error)]
#[error("the operating system provides no random bytes: {0}")]
pub struct NoEntropy(String);

fn random<const BYTES: usize>() -> Result<[u8; BYTES], NoEntropy> {
    let mut bytes = [0; BYTES];
    SysRng.try_fill_bytes(&mut bytes).map_err(|error| NoEntropy(error.to_string()))?;
    Ok(bytes)
}

impl ClusterSecret {
    /// Creates a new random secret without an operator key. [`OperatorKey::generate`] creates one with a key.
    ///
    /// # Errors
    /// [`NoEntropy`] if the operating system's generator fails.
    pub fn generate() -> Result<ClusterSecret, NoEntropy> {
        Ok(Self::new(random()?, None, None))
    }

    fn new(shared: [u8; SECRET_BYTES], operator: Option<[u8; KEY_BYTES]>, rotation: Option<Rotation>) -> Self {
        Self { shared, operator, rotation, previous: None }
    }

    /// The number of rotations that have led to this secret.
    #[must_use]
    pub fn generation(&self) -> u16 {
        self.rotation.as_ref().map_or(0, |rotation| rotation.generation)
    }

    /// The older secret, which the host still accepts during an overlap.
    #[must_use]
    pub fn previous(&self) -> Option<&Self> {
        self.previous.as_deref()
    }

    /// The text of the secret, to configure other peers. This is the only way to see the secret.
    #[must_use]
    pub fn reveal(&self) -> String {
        let prefix = match (&self.rotation, self.operator) {
            (Some(_), _) => PREFIX_ROTATED,
            (None, Some(_)) => PREFIX_WITH_OPERATOR,
            (None, None) => PREFIX,
        };
        let previous = self.previous().map(|previous| format!("\n{}", previous.reveal()));
        format!("{prefix}{}{}", text_form::encode(&self.bytes()), previous.unwrap_or_default())
    }

    /// The [label](Self::operator_label) and the public half of each operator key whose tokens the host accepts.
    pub fn operator_keys(&self) -> impl Iterator<Item = LabelledKey> {
        std::iter::once(self)
            .chain(self.previous())
            .filter_map(|secret| Some((secret.operator_label(), secret.operator?)))
    }

    /// The operator keys that rotations have replaced. Their tokens are invalid, but the settings that they have signed stay.
    pub fn former_operator_keys(&self) -> impl Iterator<Item = LabelledKey> {
        self.rotation.iter().flat_map(|rotation| rotation.former_keys.iter().copied())
    }

    /// The secret Noise prologue. A handshake succeeds only if both sides use the same prologue.
    #[must_use]
    pub fn noise_prologue(&self) -> [u8; 32] {
        self.derive(b"scope noise prologue 1")
    }

    /// The public label of the cluster. Peers include it in the data that they sign, so that signed messages of one
    /// cluster cannot be replayed in another.
    #[must_use]
    pub fn cluster_label(&self) -> [u8; 16] {
        self.rotation.as_ref().map_or_else(|| self.operator_label(), |rotation| rotation.label)
    }

    /// The public label that names the operator key in tokens. Each generation has its own.
    #[must_use]
    pub fn operator_label(&self) -> [u8; 16] {
        self.derive(b"scope cluster label 1")
    }

    /// The operator key is part of the derivation, so peers with different operator keys cannot connect. This ensures
    /// that all peers of a mesh accept the same tokens.
    fn derive<const N: usize>(&self, label: &[u8]) -> [u8; N] {
        let mut derived = [0; N];
        Hkdf::<Sha256>::new(None, &self.bytes())
            .expand(label, &mut derived)
            .expect("HKDF-SHA256 derives up to 8,160 bytes");
        derived
    }

    /// The shared part, then the operator key and the rotation if they exist.
    fn bytes(&self) -> Vec<u8> {
        let rotation = self.rotation.iter().flat_map(Rotation::bytes);
        self.shared.into_iter().chain(self.operator.into_iter().flatten()).chain(rotation).collect()
    }

    fn parse_one(text: &str) -> Result<Self, ClusterSecretError> {
        if text.is_empty() {
            return Err(ClusterSecretError::Empty);
        }
        if operator_key::is_operator_key(text) {
            return Err(ClusterSecretError::OperatorKey);
        }
        let (bytes, rotation) = if let Some(characters) = text.strip_prefix(PREFIX_ROTATED) {
            Rotation::decode(characters)?
        } else if let Some(characters) = text.strip_prefix(PREFIX_WITH_OPERATOR) {
            (text_form::decode(characters)?, None)
        } else {
            let characters = text.strip_prefix(PREFIX).ok_or(ClusterSecretError::Prefix)?;
            return Ok(Self::new(text_form::decode(characters)?, None, None));
        };
        let (shared, operator) = operator_key::halves(&bytes);
        Ok(Self::new(shared, Some(operator), rotation))
    }
}

impl FromStr for ClusterSecret {
    type Err = ClusterSecretError;

    /// Ignores white space around the text, because files often end with a line feed. The secrets of an overlap can have any order.
    fn from_str(text: &str) -> Result<ClusterSecret, ClusterSecretError> {
        let words: Vec<_> = text.split_whitespace().collect();
        let mut pair = match words[..] {
            [one, other] if other.starts_with("scope") => [Self::parse_one(one)?, Self::parse_one(other)?],
            [_, _, third, ..] if third.starts_with("scope") => return Err(ClusterSecretError::NoOverlap),
            _ => return Self::parse_one(text.trim()),
        };
        pair.sort_by_key(Self::generation);
        let [older, newer] = pair;
        if older.cluster_label() != newer.cluster_label() || older.generation() == newer.generation() {
            return Err(ClusterSecretError::NoOverlap);
        }
        Ok(Self { previous: Some(Box::new(older)), ..newer })
    }
}

/// Does not show the secret.
impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ones() -> ClusterSecret {
        ClusterSecret::new([0xff; SECRET_BYTES], None, None)
    }

    #[test]
    fn a_printed_secret_can_be_parsed_with_white_space_around_it() {
        let with_operator = OperatorKey::generate().unwrap().join_secret().clone();
        for (secret, length) in [(ClusterSecret::generate().unwrap(), 52), (with_operator, 103)] {
            let text = secret.reveal();
            assert_eq!(text.len(), PREFIX.len() + length);
            for around in [
                text.clone(),
                format!("{text}\n"),
                format!("  {text}\r\n"),
                text.to_ascii_uppercase().replacen("SCOPE", "scope", 1),
            ] {
                assert_eq!(around.parse(), Ok(secret.clone()), "{around:?}");
            }
        }
        assert_ne!(ClusterSecret::generate().unwrap(), ClusterSecret::generate().unwrap());
    }

    #[test]
    fn an_invalid_secret_is_refused_with_the_reason() {
        let text = ones().reveal();
        let length = |count, expected| ClusterSecretError::Text(TextFormError::Length { count, expected });
        let digit = |at| ClusterSecretError::Text(TextFormError::Character { character: '1', at });
        let cases = [
            ("", ClusterSecretError::Empty),
            (" \n", ClusterSecretError::Empty),
            ("correct horse battery staple", ClusterSecretError::Prefix),
            ("scope4-aaaa", ClusterSecretError::Prefix),
            ("scope1-", length(0, 52)),
            ("scope2-aaaa", length(4, 103)),
            (&text.replace("scope1", "scope2"), length(52, 103)),
            (&format!("{text}{text}"), digit(58)), // in the second prefix
            (&OperatorKey::generate().unwrap().reveal(), ClusterSecretError::OperatorKey),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse::<ClusterSecret>(), Err(want), "{text:?}");
        }
    }

    #[test]
    fn errors_contain_the_solution_and_debug_hides_the_secret() {
        assert!(ClusterSecretError::Prefix.to_string().contains("scope secret new"));
        assert!(ClusterSecretError::Empty.to_string().contains("scope secret new"));
        assert!(ClusterSecretError::OperatorKey.to_string().contains("join.secret"));
        assert_eq!(format!("{:?}", ones()), "ClusterSecret(…)");
    }

    #[test]
    fn derived_values_differ_by_purpose_by_secret_and_by_operator_key() {
        let other = ClusterSecret::new([0; SECRET_BYTES], None, None);
        let with_operator = ClusterSecret { operator: Some([1; KEY_BYTES]), ..ones() };
        assert_eq!(ones().noise_prologue(), ones().noise_prologue());
        for other in [other, with_operator] {
            assert_ne!(ones().noise_prologue(), other.noise_prologue());
            assert_ne!(ones().cluster_label(), other.cluster_label());
        }
        assert_ne!(ones().noise_prologue()[..16], ones().cluster_label());
        assert_ne!(ones().noise_prologue(), ones().shared);
    }

    /// If a release derives other values, its peers cannot join existing closed meshes. The expected values were
    /// computed with an implementation of HKDF in another language.
    #[test]
    fn derived_values_do_not_change_between_releases() {
        let hex = |bytes: &[u8]| data_encoding::HEXLOWER.encode(bytes);
        let with_operator = ClusterSecret { operator: Some([1; KEY_BYTES]), ..ones() };
        let cases = [
            (
                ones(),
                "7ddbf492da70031f39f0e82ebf81f49f1e5c9cfe6e7408b3edb017178b2f4d48",
                "10fd1dd17745e3a28d9b345374c860ea",
            ),
            (
                with_operator,
                "5b52bf58a5e85accb0e6ec1239777f4ee0ebb007c3f53125c8466782865af2a7",
                "52517a28cfacc34bf983ccbabe530ca8",
            ),
        ];
        for (secret, prologue, label) in cases {
            assert_eq!((hex(&secret.noise_prologue()), hex(&secret.cluster_label())), (prologue.into(), label.into()));
        }
    }

    #[test]
    fn only_two_generations_of_one_mesh_overlap() {
        let old = ClusterSecret::generate().unwrap();
        let key = OperatorKey::replacing(&old).unwrap();
        assert_eq!(key.reveal().parse().as_ref(), Ok(&key));
        let new = key.join_secret();
        let other = ClusterSecret::generate().unwrap();
        let parse = |secrets: &[&ClusterSecret]| {
            secrets.iter().map(|secret| secret.reveal() + "\n").collect::<String>().parse::<ClusterSecret>()
        };
        let both = parse(&[&old, new]).unwrap();
        assert_eq!((both.generation(), both.previous(), both.cluster_label()), (1, Some(&old), old.cluster_label()));
        assert_eq!(parse(&[&both]), Ok(both));
        for secrets in [&[new, &other][..], &[new, new], &[&old, new, &old]] {
            assert_eq!(parse(secrets), Err(ClusterSecretError::NoOverlap));
        }
    }
}
