//! The workloads whose containers ask for no notifications.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use topology::Cluster;
use topology::model::fact::Party;
use topology::problems::Problem;

/// With the value `true` on one container, its workload causes no notifications.
pub(super) const LABEL: &str = "works.weave.scope.silence";

/// A workload stays silenced for this time after its last container, because the removal can cause a problem.
const REMEMBERED: Duration = Duration::from_secs(120);

/// Maximum number of silenced workloads.
const WORKLOADS_MAX: usize = 4096;

/// By name, the last time at which a workload had the label.
#[derive(Debug, Default)]
pub(super) struct SilencedWorkloads(BTreeMap<String, Instant>);

impl SilencedWorkloads {
    /// Removes the problems whose subject is silenced.
    pub(super) fn remove_from(&mut self, problems: &mut Vec<Problem>, cluster: &Cluster, now: Instant) {
        self.0.retain(|_, seen| now < *seen + REMEMBERED);
        for (_, host) in cluster.hosts() {
            for container in host.graph.containers.values() {
                if container.labels.get(LABEL).is_some_and(|value| value == "true") && self.0.len() < WORKLOADS_MAX {
                    self.0.insert(Party::of_container(&host.graph, container).name, now);
                }
            }
        }
        problems.retain(|problem| {
            let Some(seen) = self.0.get_mut(&problem.subject) else { return true };
            if problem.kind == "removed" {
                *seen = now;
            }
            false
        });
    }
}
