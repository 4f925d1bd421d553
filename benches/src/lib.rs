//! Inputs of the benchmarks: a synthetic cluster of 50 hosts. Each host has 511 facts, as many as a busy Docker host.

pub mod origins;
pub mod randomized_facts;
pub mod throughput;
pub mod whole_state;

use topology::cluster::ClusterWriter;
use topology::demo::synthetic::SyntheticHost;
use topology::{Timestamp, View, ViewKind, ViewOptions};

/// Number of hosts in most benchmarks.
pub const HOSTS: u32 = 50;

/// The views that are measured. The synthetic hosts have no orchestrator, so its views are left out.
pub const VIEW_KINDS: [ViewKind; 6] = [
    ViewKind::Containers,
    ViewKind::ContainersByHostname,
    ViewKind::ContainersByImage,
    ViewKind::Hosts,
    ViewKind::Processes,
    ViewKind::ProcessesByName,
];

/// A cluster with this number of hosts, with their facts and metrics.
#[must_use]
pub fn writer(hosts: u32) -> ClusterWriter {
    let mut writer = ClusterWriter::default();
    for number in 0..hosts {
        let host = SyntheticHost::new(number, hosts);
        writer.apply(&host.peer(), host.changes());
        writer.add_metrics(&host.peer(), host.metrics(Timestamp(1_800_000_000_000)));
    }
    writer
}

/// An empty view of each of the [`VIEW_KINDS`], with the default options.
#[must_use]
pub fn views() -> Vec<View> {
    VIEW_KINDS.into_iter().map(|kind| View::new(kind, ViewOptions::defaults(kind))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_measured_view_has_edges() {
        let cluster = writer(3).cluster();
        for kind in VIEW_KINDS {
            assert!(View::of(&cluster, kind, ViewOptions::defaults(kind)).stats().edges > 0, "{kind:?}");
        }
    }
}
