//! Lets the connections probe read the names from recent DNS answers, and tell the names probe about the namespaces.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use connections::DnsNames;
use connections::netns::{NetnsProcesses, NetnsScan};
use rustix::param::clock_ticks_per_second;
use rustix::time::{ClockId, clock_gettime};
use topology::{Netns, ProcessId};

use super::askers::Asker;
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
            // eBPF also sees the namespaces of other hosts on this kernel, such as system containers.
            let is_foreign =
                |asker: &Asker| matches!(asker, Asker::Socket(netns) if !known.namespaces.contains_key(netns));
            let askers = known.cache.askers().filter(|asker| !is_foreign(asker));
            askers.flat_map(|asker| known.cache.names(now, asker, address)).cloned().collect()
        })
    }

    fn set_namespaces(&self, scans: &[NetnsScan], processes: &NetnsProcesses) {
        let describe = |scan: &NetnsScan| {
            let oldest = processes.get(&scan.netns)?.iter().min_by_key(|process| process.start)?;
            Some((scan.netns, DnsNamespace::of(scan, *oldest)))
        };
        let namespaces: BTreeMap<_, _> = scans.iter().filter_map(describe).collect();
        self.0.with(|known| {
            if known.namespaces != namespaces {
                let start = |(netns, namespace): (&Netns, &DnsNamespace)| {
                    Some((Asker::Socket(*netns), started_at(namespace.process)?))
                };
                known.cache.set_starts(namespaces.iter().filter_map(start).collect());
                known.namespaces = namespaces;
            }
        });
    }
}

/// The start of a process, up to one tick too early.
fn started_at(process: ProcessId) -> Option<Instant> {
    let now = Instant::now();
    let uptime = Duration::try_from(clock_gettime(ClockId::Boottime)).ok()?;
    let start = Duration::from_millis(process.start.saturating_mul(1000) / clock_ticks_per_second());
    now.checked_sub(uptime.saturating_sub(start))
}
