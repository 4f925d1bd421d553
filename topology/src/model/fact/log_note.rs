//! The class and the count of a log message that explains a problem. Its text stays on its host, because it needs the role `logs`.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::id::{ContainerId, Timestamp};

/// The log of a container has a message that can explain a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogNote {
    /// The container, which can have been removed since.
    pub container: ContainerId,
    /// The beginning of the problem, by the clock of its host. With the container, it identifies the message there.
    pub since: Timestamp,
    /// The kind of error.
    pub class: LogClass,
    /// How often the message is in the lines that the host has read.
    pub count: u32,
    /// Whether the container has crashed during the problem.
    #[serde(default)]
    pub is_before_crash: bool,
    /// Whether the message is the output of its health check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_health_check: bool,
}

impl LogNote {
    /// Maximum number of notes about a workload on one host.
    pub const PER_WORKLOAD_MAX: usize = 2;
}

/// The kind of an error in a log. Later versions add classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the texts below say what each one means")]
pub enum LogClass {
    AddressInUse,
    BadCertificate,
    ConnectionFailed,
    DiskFull,
    IncompatibleData,
    InvalidConfiguration,
    LoginRefused,
    MissingFile,
    MissingModule,
    NameNotResolved,
    OutOfMemory,
    PermissionDenied,
    ProgramError,
    ReadOnly,
    Timeout,
    TooManyConnections,
    TooManyFiles,
    #[serde(other)]
    Other,
}

impl LogClass {
    /// Whether it is a fault of the program itself. Other errors can come from a server that it uses.
    #[must_use]
    pub fn is_own_fault(self) -> bool {
        matches!(self, Self::InvalidConfiguration | Self::MissingFile | Self::MissingModule | Self::ProgramError)
    }
}

/// Writes the object of "its log reports …".
impl fmt::Display for LogClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AddressInUse => "a port that is already in use",
            Self::BadCertificate => "a bad certificate",
            Self::ConnectionFailed => "a failed connection",
            Self::DiskFull => "a full disk",
            Self::IncompatibleData => "incompatible data",
            Self::InvalidConfiguration => "an invalid configuration",
            Self::LoginRefused => "a refused login",
            Self::MissingFile => "a missing file",
            Self::MissingModule => "a missing module",
            Self::NameNotResolved => "a name that cannot be resolved",
            Self::OutOfMemory => "a lack of memory",
            Self::PermissionDenied => "a denied permission",
            Self::ProgramError => "a programming error",
            Self::ReadOnly => "read-only storage",
            Self::Timeout => "a timeout",
            Self::TooManyConnections => "too many connections",
            Self::TooManyFiles => "too many open files",
            Self::Other => "an error",
        })
    }
}
