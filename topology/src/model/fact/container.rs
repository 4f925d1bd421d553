//! Parts of the fact of a [`Container`](super::Container): its limits, its last exit, and its settings.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::id::Timestamp;

/// The limits that the runtime sets for a container. `None` means that it sets no such limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResourceLimits {
    /// Memory, without swap.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Swap, in addition to the memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub swap_bytes: Option<u64>,
    /// CPU quota, in thousandths of a core.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_millicores: Option<u64>,
    /// The CPUs that it may use, such as `0-2,4`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpuset: Option<String>,
    /// Number of processes and threads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pids: Option<u64>,
    /// Soft limit of open files of each process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_files: Option<u64>,
}

/// The end of a container's first process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerExit {
    /// When the process ended.
    pub at: Timestamp,
    /// Its exit code. Runtimes report a signal as 128 plus its number.
    pub code: i64,
    /// Why it ended. A runtime can report the cause a moment after the exit.
    pub cause: ExitCause,
}

/// Why a container has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExitCause {
    /// The kernel has killed it for lack of memory.
    OutOfMemory,
    /// Somebody has asked the runtime to stop it.
    Requested,
    /// Somebody has asked the runtime to kill it at once.
    Killed,
    /// A unit has failed before it was ready. Its exit code can be unknown.
    FailedStart,
    /// A unit has failed so often that systemd does not start it again.
    StartLimit,
    /// The runtime has reported no cause, or one that this version does not know.
    #[serde(other)]
    Unknown,
}

impl ContainerExit {
    /// The exit code after `SIGKILL`.
    pub const KILLED: i64 = 137;
    /// The exit code after `SIGTERM`.
    pub const TERMINATED: i64 = 143;

    /// Whether the container has crashed. `SIGTERM` counts as a request, because some runtimes do not report requests.
    #[must_use]
    pub fn is_failure(self) -> bool {
        match self.cause {
            ExitCause::OutOfMemory | ExitCause::FailedStart | ExitCause::StartLimit => true,
            ExitCause::Requested | ExitCause::Killed => false,
            ExitCause::Unknown => ![0, Self::TERMINATED].contains(&self.code),
        }
    }
}

/// Writes the code and the cause: `exit code 3`, `exit code 139 (SIGSEGV)`, `exit code 137, out of memory`.
impl fmt::Display for ContainerExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = match (self.cause, self.code) {
            (ExitCause::FailedStart, _) => return f.write_str("failed to start"),
            (ExitCause::StartLimit, _) => ", start limit reached",
            (ExitCause::OutOfMemory, _) => ", out of memory",
            (ExitCause::Killed, _) => ", killed on request",
            (ExitCause::Requested, _) => ", stopped on request",
            (_, 132) => " (SIGILL)",
            (_, 134) => " (SIGABRT)",
            (_, Self::KILLED) => " (SIGKILL)",
            (_, 139) => " (SIGSEGV)",
            (_, Self::TERMINATED) => " (SIGTERM)",
            _ => "",
        };
        write!(f, "exit code {}{cause}", self.code)
    }
}

/// Hashes of the settings of a container, including secret ones. They show which settings of two containers differ.
///
/// They must stay in the memory of their peer, so this type cannot be serialized. Each run of a peer has another hash key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingHashes {
    /// The program with its arguments.
    pub command: u64,
    /// The command and the times of the health check.
    pub health_check: u64,
    /// The labels that route traffic, by their names.
    pub labels: BTreeMap<String, u64>,
    /// By the name of the variable. `None` if the names are hidden, or if there are too many.
    pub variables: Option<BTreeMap<String, u64>>,
    /// By the path in the container. `None` if there are too many.
    pub mounts: Option<BTreeMap<String, u64>>,
}

/// Keeps the hashes out of logs.
impl fmt::Debug for SettingHashes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SettingHashes").finish_non_exhaustive()
    }
}
