//! The public half of an operator key on its own. A host of a hosted service has no join secret, so it gets this text instead.

use std::fmt;
use std::str::FromStr;

use super::operator_key::is_operator_key;
use super::text_form::{self, TextFormError};
use super::{KEY_BYTES, PREFIX, PREFIX_ROTATED, PREFIX_WITH_OPERATOR};

/// Start of the text of a public key.
const PUBLIC_PREFIX: &str = "scope-operator-public1-";

/// The public half of an [`OperatorKey`](super::OperatorKey). It verifies tokens, and is not secret. The text form is
/// `scope-operator-public1-` and 52 characters of base32.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OperatorPublicKey(pub [u8; KEY_BYTES]);

/// Why a text was refused as a public key. The text may be a secret, so the message contains at most one character of it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OperatorPublicKeyError {
    /// The text is the private key.
    #[error(
        "this is the private operator key, which must never be on a host, because it can control all hosts. Hosts get its public \
         half: the file operator.pub, or the output of `scope secret public operator.key`"
    )]
    PrivateKey,
    /// The text is the secret of a mesh.
    #[error(
        "this is the secret of a mesh: the public key is the file operator.pub, or the output of `scope secret public operator.key`"
    )]
    JoinSecret,
    /// The prefix is missing.
    #[error("a public key begins with {PUBLIC_PREFIX:?}: `scope secret new DIR` creates one in the file operator.pub")]
    Prefix,
    /// The rest of the text is wrong.
    #[error("the public key is invalid")]
    Text(#[from] TextFormError),
}

impl FromStr for OperatorPublicKey {
    type Err = OperatorPublicKeyError;

    /// Ignores white space around the text, because files often end with a line feed.
    fn from_str(text: &str) -> Result<Self, OperatorPublicKeyError> {
        let text = text.trim();
        if is_operator_key(text) {
            return Err(OperatorPublicKeyError::PrivateKey);
        }
        if [PREFIX, PREFIX_WITH_OPERATOR, PREFIX_ROTATED].iter().any(|prefix| text.starts_with(prefix)) {
            return Err(OperatorPublicKeyError::JoinSecret);
        }
        let characters = text.strip_prefix(PUBLIC_PREFIX).ok_or(OperatorPublicKeyError::Prefix)?;
        Ok(Self(text_form::decode(characters)?))
    }
}

impl fmt::Display for OperatorPublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PUBLIC_PREFIX}{}", text_form::encode(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::secret::{ClusterSecret, OperatorKey, OperatorKeyError};

    #[test]
    fn only_the_public_half_is_accepted_and_it_is_no_private_key() {
        let key = OperatorKey::generate().unwrap();
        let text = key.public().to_string();
        let short = TextFormError::Length { count: 51, expected: 52 };
        let cases = [
            (format!(" {text}\n"), Ok(OperatorPublicKey(key.join_secret().operator.unwrap()))),
            (key.reveal(), Err(OperatorPublicKeyError::PrivateKey)),
            (key.join_secret().reveal(), Err(OperatorPublicKeyError::JoinSecret)),
            (ClusterSecret::generate().unwrap().reveal(), Err(OperatorPublicKeyError::JoinSecret)),
            ("operator.pub".to_owned(), Err(OperatorPublicKeyError::Prefix)),
            (text[..text.len() - 1].to_owned(), Err(OperatorPublicKeyError::Text(short))),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse(), want, "{text:?}");
        }
        assert_eq!(text.parse::<OperatorKey>(), Err(OperatorKeyError::PublicKey));
    }
}
