//! Shifts: what a workload does differently than before. Unlike a symptom, a shift need not be bad, and it never opens a problem.

use serde::{Deserialize, Serialize};

use super::ContainerExit;
use crate::model::id::Timestamp;
use crate::model::metrics::ErrorCode;
use crate::model::text;

/// Something that a workload or a host has begun to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shift {
    /// When it began.
    pub at: Timestamp,
    /// The new behaviour, with its values.
    pub kind: ShiftKind,
}

/// The kinds of a [`Shift`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShiftKind {
    /// A workload that did not run on the host has started, with this image. Each run of a job counts.
    Started(String),
    /// Its last container on the host has ended. The exit is unknown if it was removed at once.
    Ended(Option<ContainerExit>),
    /// It connects to a server that it has not used lately.
    NewServer {
        /// The name of the server.
        server: String,
        /// Its port.
        port: u16,
    },
    /// Responses have an error code that they have not had lately.
    NewStatus {
        /// The server outside the cluster that sends them. `None` if the workload does.
        server: Option<String>,
        /// The code. It can be one that clients cause, such as the status 404.
        code: ErrorCode,
    },
    /// Its usage of a resource has left its range.
    Usage {
        /// The resource, which decides the unit.
        resource: Resource,
        /// The end of the range that it has left.
        usual: u64,
        /// The new value.
        now: u64,
    },
}

/// Something that a workload uses up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    /// In thousandths of a core.
    Cpu,
    /// In bytes.
    Memory,
    /// Reads and writes, in bytes per second.
    DiskIo,
}

impl Shift {
    /// Maximum number of shifts of a workload on one host.
    pub const PER_WORKLOAD_MAX: usize = 6;

    /// Limits the texts of another host.
    pub(super) fn limit(&mut self) {
        match &mut self.kind {
            ShiftKind::Started(name)
            | ShiftKind::NewServer { server: name, .. }
            | ShiftKind::NewStatus { server: Some(name), .. } => text::limit(name),
            ShiftKind::Ended(_) | ShiftKind::NewStatus { server: None, .. } | ShiftKind::Usage { .. } => {}
        }
    }
}
