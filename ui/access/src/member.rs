//! The people that a host or a tenant admits after single sign-on.

use std::fmt;
use std::str::FromStr;

use crate::IdToken;

/// Maximum length of the text of a [`Member`], in bytes. It is that of an e-mail address (RFC 5321, section 4.5.3.1.3).
const MEMBER_BYTES_MAX: usize = 254;

/// A person or a group of the identity provider. The text form is `alice@example.org` or `group:NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Member {
    /// The person whose provider has verified this e-mail address. ASCII letters are in lower case.
    Address(String),
    /// Everybody in this group. Upper and lower case differ.
    Group(String),
}

/// A text is not a [`Member`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("give one e-mail address, as in `alice@example.org`, or a group, as in `group:ops`")]
pub struct InvalidMember;

impl Member {
    /// Whether the owner of a token is this person, or is in this group.
    #[must_use]
    pub fn includes(&self, token: &IdToken) -> bool {
        match self {
            Self::Address(address) => {
                token.verified_address.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(address))
            }
            Self::Group(group) => token.groups.contains(group),
        }
    }
}

impl FromStr for Member {
    type Err = InvalidMember;

    fn from_str(text: &str) -> Result<Self, InvalidMember> {
        let is_word = |part: &str| !part.is_empty() && !part.contains([' ', '*', ',']);
        match (text.strip_prefix("group:"), text.rsplit_once('@')) {
            _ if text.len() > MEMBER_BYTES_MAX || text.contains(char::is_control) => Err(InvalidMember),
            (Some(group), _) if !group.is_empty() => Ok(Self::Group(group.to_owned())),
            (None, Some((name, domain))) if is_word(name) && is_word(domain) => {
                Ok(Self::Address(text.to_ascii_lowercase()))
            }
            _ => Err(InvalidMember),
        }
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => f.write_str(address),
            Self::Group(group) => write!(f, "group:{group}"),
        }
    }
}
