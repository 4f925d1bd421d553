//! The roles of a token.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The actions that a token allows. Each role includes all roles before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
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

/// A text that names no role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a role; the roles are view, logs, lifecycle, exec and host")]
pub struct UnknownRole(String);

impl Role {
    /// All roles, the lowest first.
    pub const ALL: [Self; 5] = [Self::View, Self::Logs, Self::Lifecycle, Self::Exec, Self::Host];

    /// The name of the role, as in `--role`.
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

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        Self::ALL
            .into_iter()
            .find(|role| role.name() == text)
            .ok_or_else(|| UnknownRole(text.chars().take(40).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_ordered_and_have_names() {
        assert!(Role::ALL.is_sorted());
        for role in Role::ALL {
            assert_eq!(role.to_string().parse(), Ok(role));
            assert_eq!(serde_json::to_string(&role).unwrap(), format!("\"{role}\""));
        }
        assert!("root".parse::<Role>().is_err());
    }
}
