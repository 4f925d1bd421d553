//! The interface to the names probe. It is a trait, because that probe depends on this crate.

use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::netns::{NetnsProcesses, NetnsScan};

/// The names in recent DNS answers.
pub trait DnsNames: Debug + Send + Sync {
    /// The names that any namespace received for an address. Starts no lookup.
    fn of(&self, address: IpAddr, now: Instant) -> Vec<Arc<str>>;

    /// Sets the namespaces whose failed look-ups are reported: those of `scans` that have a process.
    fn set_namespaces(&self, scans: &[NetnsScan], processes: &NetnsProcesses);
}
