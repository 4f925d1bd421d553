//! How a source of facts works at the moment.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The method that a source uses, or why it has none. Its encoding and its `Display` are one short text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SourceMode {
    /// It has no method that works, or only one that needs no name.
    #[default]
    #[serde(rename = "")]
    None,
    /// It has not made its first attempt.
    Starting,
    /// Its runtime is not installed or not started. This is a problem only if the process probe finds containers of this runtime.
    Absent,
    /// A flag has switched it off.
    Disabled,
    /// The name of a method, such as `events` or `sock_diag`. It is only for people.
    #[serde(untagged)]
    Method(String),
}

impl SourceMode {
    /// The text for people.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::None => "",
            Self::Starting => "starting",
            Self::Absent => "absent",
            Self::Disabled => "disabled",
            Self::Method(name) => name,
        }
    }
}

/// Takes the name of a method. An empty name is [`SourceMode::None`].
impl From<String> for SourceMode {
    fn from(method: String) -> Self {
        if method.is_empty() { Self::None } else { Self::Method(method) }
    }
}

impl From<&str> for SourceMode {
    fn from(method: &str) -> Self {
        method.to_owned().into()
    }
}

impl fmt::Display for SourceMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::codec::{decode, encode};
    use crate::model::fact::{Fact, ProbeStatus, SourceState, SourceStatus};

    /// The page and the API compare the texts. `bridge` is a word of the codec's dictionary.
    #[test]
    fn each_mode_is_encoded_as_its_text_and_is_read_again() {
        use SourceMode::{Absent, Disabled, None, Starting};
        for mode in [None, Starting, Absent, Disabled, "events".into(), "bridge".into()] {
            assert_eq!(serde_json::json!(mode), mode.as_str());
            let status = SourceStatus { state: SourceState::Off, mode, reason: String::new() };
            let fact = Fact::Status(ProbeStatus::of([("docker".to_owned(), status)].into()));
            assert_eq!(decode(&fact.key(), &encode(&fact)), Ok(fact));
        }
    }
}
