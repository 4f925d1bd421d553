//! Merge throughput: how fast a peer takes in what other hosts send. `make bench-merge` prints the results, and
//! `docs/design/benchmarks.md` explains them.
//!
//! ```text
//!  Workload ── frames ──▶ Receiver: Mesh ─▶ decode facts ─▶ ClusterWriter ─▶ Cluster
//!     │
//!     └── the same keys and values ──▶ Alternative: the Replica alone, crdts::Map, HashMap, SHA-256, BLAKE3, memcpy
//! ```
//!
//! The receiver runs the mesh and the cluster of a real peer, with real signatures. It has no network, no probes and no timers.

mod alternatives;
mod heap;
mod receiver;
mod recorded;
mod stages;
mod workload;

pub mod chart;
pub mod report;

pub use alternatives::Alternative;
pub use heap::configure_allocator;
pub use receiver::Receiver;
pub use stages::{Stage, StageTimes, time_stages};
pub use workload::{Scenario, Workload};

use std::time::{Duration, Instant};

/// A measurement repeats its workload for this long, and tries to make at least [`PASSES_MIN`] passes.
const MEASURE_FOR: Duration = Duration::from_millis(150);

const PASSES_MIN: usize = 3;

/// No pass begins after this time, so that the whole table takes less than a minute also on a slow machine.
const REPEAT_FOR_MAX: Duration = Duration::from_secs(2);

/// The cost of one round of a workload.
#[derive(Debug, Clone, Copy, Default)]
pub struct Measurement {
    /// Mean time of a round.
    pub time: Duration,
    /// CPU time of a round, of all threads. Only a peer has it.
    pub cpu_time: Option<Duration>,
    /// The parts of `time`. Only a peer has them.
    pub stages: Option<StageTimes>,
    /// Heap memory per host after the last round. `None` if nothing is stored.
    pub bytes_per_host: Option<usize>,
}

/// Repeats a measurement, and returns the one with the median time.
pub fn median_of(mut pass: impl FnMut() -> Measurement) -> Measurement {
    let start = Instant::now();
    let mut passes = vec![pass()];
    while start.elapsed() < MEASURE_FOR || (passes.len() < PASSES_MIN && start.elapsed() < REPEAT_FOR_MAX) {
        passes.push(pass());
    }
    passes.sort_by_key(|pass| pass.time);
    passes[passes.len() / 2]
}

#[cfg(test)]
mod tests {
    use topology::demo::synthetic::SyntheticHost;

    use super::*;

    #[test]
    fn the_recorded_hosts_have_edges() {
        for (scenario, hosts) in [(Scenario::Recorded, 4), (Scenario::Labs, 8)] {
            let workload = Workload::of(scenario);
            let mut receiver = Receiver::before(&workload);
            receiver.receive(&workload);
            assert_eq!(receiver.cluster().hosts().filter(|(_, host)| !host.edges.is_empty()).count(), hosts);
        }
    }

    #[test]
    fn the_receiver_gets_all_facts_and_spends_time_in_each_stage() {
        let scenarios =
            [Scenario::Change { hosts: 3 }, Scenario::Burst { hosts: 3 }, Scenario::Join { hosts: 3, reports: 2 }];
        for scenario in scenarios {
            let workload = Workload::of(scenario);
            let mut receiver = Receiver::before(&workload);
            let stages = time_stages(|| receiver.receive(&workload));
            assert!(!stages.contains(&Duration::ZERO), "{scenario:?}: {stages:?}");

            // The last change has started six processes.
            let facts = SyntheticHost::new(0, 3).facts();
            let processes =
                facts.iter().filter(|fact| matches!(fact, topology::model::fact::Fact::Process(_))).count() + 6;
            let hosts =
                receiver.cluster().hosts().map(|(_, host)| (host.graph.processes.len(), host.edges.len() > 300));
            assert_eq!(hosts.collect::<Vec<_>>(), [(processes, true); 3], "{scenario:?}");
        }
    }
}
