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

/// An empty view of each kind, with the default options.
#[must_use]
pub fn views() -> Vec<View> {
    ViewKind::ALL.into_iter().map(|kind| View::new(kind, ViewOptions::defaults(kind))).collect()
}
