//! The levels of a login.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The actions that a login allows. Each level includes all levels before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// See the map and all details.
    View,
    /// Read the logs of containers.
    Logs,
    /// Start, stop, restart, pause, kill and remove containers.
    Lifecycle,
    /// Run commands in containers, and send signals to their processes.
    Exec,
    /// Open a shell on the host, and send signals to all processes.
    Host,
}

/// A text that names no level.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a level; the levels are view, logs, lifecycle, exec and host")]
pub struct UnknownLevel(String);

impl Level {
    /// All levels, the lowest first.
    pub const ALL: [Self; 5] = [Self::View, Self::Logs, Self::Lifecycle, Self::Exec, Self::Host];

    /// The name of the level, as in `--level`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::View => "view",
            Self::Logs => "logs",
            Self::Lifecycle => "lifecycle",
            Self::Exec => "exec",
            Self::Host => "host",
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Level {
    type Err = UnknownLevel;

    fn from_str(text: &str) -> Result<Self, UnknownLevel> {
        Self::ALL
            .into_iter()
            .find(|level| level.name() == text)
            .ok_or_else(|| UnknownLevel(text.chars().take(40).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_ordered_and_have_names() {
        assert!(Level::ALL.is_sorted());
        for level in Level::ALL {
            assert_eq!(level.to_string().parse(), Ok(level));
            assert_eq!(serde_json::to_string(&level).unwrap(), format!("\"{level}\""));
        }
        assert!("root".parse::<Level>().is_err());
    }
}
