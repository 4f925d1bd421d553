//! Lets the connections probe read the names from recent DNS answers, and tell the names probe about the namespaces.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use super::lookup_signals::DnsNamespace;
use super::worker_state::NameWorkerState;
use crate::connections::netns::{NetnsProcesses, NetnsScan};

/// The names in the DNS answers that the names probe has seen. Clones share them. Empty if that probe does not run.
#[derive(Clone, Debug)]
pub struct ReceivedNames(pub(super) Arc<NameWorkerState>);

impl Default for ReceivedNames {
    fn default() -> Self {
        Self(Arc::new(NameWorkerState::new()))
    }
}

impl ReceivedNames {
    /// The names that any namespace received for an address. Starts no lookup.
    pub(crate) fn of(&self, address: IpAddr, now: Instant) -> Vec<Arc<str>> {
        self.0.with(|known| {
            known.cache.askers().flat_map(|asker| known.cache.names(now, asker, address)).cloned().collect()
        })
    }

    /// Sets the namespaces whose failed look-ups are reported: those of `scans` that have a process.
    pub(crate) fn set_namespaces(&self, scans: &[NetnsScan], processes: &NetnsProcesses) {
        let describe =
            |scan: &NetnsScan| Some((scan.netns, DnsNamespace::of(scan, *processes.get(&scan.netns)?.first()?)));
        let namespaces = scans.iter().filter_map(describe).collect();
        self.0.with(|known| known.namespaces = namespaces);
    }

    /// Adds an answer for a test.
    #[cfg(test)]
    pub(crate) fn add(&self, name: &str, address: IpAddr, now: Instant) {
        let addresses = [(address, std::time::Duration::ZERO)].into_iter().collect();
        let answer = super::dns_message::DnsAnswer { name: name.into(), addresses };
        self.0.with(|known| known.cache.add(now, super::askers::Asker::Interface(7), &answer));
    }
}
