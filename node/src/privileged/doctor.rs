//! The checks of `scope doctor`: whether a peer would work on this host, and whether it could form a mesh with others.
//!
//! The checks use the probes, the discovery and the connections of a real peer. They change nothing, and this host does not
//! appear on any map because of them.

mod own_port;
mod peers;
mod service;
mod sources;

pub use own_port::OwnPort;
pub use peers::{check_addresses, check_names};
pub use service::check_service;
pub use sources::{check_sources, check_statuses};

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// Whether a person must act.
    pub verdict: CheckStatus,
    /// The checked thing, in one or two words.
    pub subject: String,
    /// The finding, and the way out of a problem. It can contain text of other hosts.
    pub text: String,
}

/// Whether a check has found a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckStatus {
    /// It works.
    Ok,
    /// It is not in use here, which is normal.
    Unused,
    /// It works in part.
    Warning,
    /// It does not work.
    Failed,
}

impl CheckStatus {
    /// A check with this verdict.
    pub fn of(self, subject: impl Into<String>, text: impl Into<String>) -> Check {
        Check { verdict: self, subject: subject.into(), text: text.into() }
    }
}
