//! Lets the connections probe read the names from recent DNS answers, and tell the names probe about the namespaces.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use connections::DnsNames;
use connections::netns::{NetnsProcesses, NetnsScan};

use super::lookup_signals::DnsNamespace;
use super::worker_state::NameWorkerState;

/// The names in the DNS answers that the names probe has seen. Clones share them. Empty if that probe does not run.
#[derive(Clone, Debug)]
pub struct ReceivedNames(pub(super) Arc<NameWorkerState>);

impl Default for ReceivedNames {
    fn default() -> Self {
        Self(Arc::new(NameWorkerState::new()))
    }
}

impl DnsNames for ReceivedNames {
    fn of(&self, address: IpAddr, now: Instant) -> Vec<Arc<str>> {
        self.0.with(|known| {
            known.cache.askers().flat_map(|asker| known.cache.names(now, asker, address)).cloned().collect()
        })
    }

    fn set_namespaces(&self, scans: &[NetnsScan], processes: &NetnsProcesses) {
        let describe =
            |scan: &NetnsScan| Some((scan.netns, DnsNamespace::of(scan, *processes.get(&scan.netns)?.first()?)));
        let namespaces = scans.iter().filter_map(describe).collect();
        self.0.with(|known| known.namespaces = namespaces);
    }
}
