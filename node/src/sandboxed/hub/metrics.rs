//! Puts metrics into the cluster. Metrics do not travel through the mesh: the web server fetches those of other hosts while
//! somebody looks at the map. Only a summary of this host's metrics is published as a fact.

use std::time::Duration;

use gossip::mesh::Time;
use topology::model::metrics::{HostMetrics, MetricBlock, MetricSummary};

use super::Hub;

/// Interval of the summaries. Each summary goes to all peers, so this interval determines the traffic of a mesh at rest.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(30);

impl Hub {
    /// Stores the new metrics of this host, and creates a summary if one is due.
    pub(super) fn store_local_metrics(&mut self, blocks: Vec<MetricBlock>) {
        if blocks.is_empty() {
            return;
        }
        let now = self.now();
        for block in &blocks {
            let MetricBlock::Host(block) = block else { continue };
            self.metrics.observe_costs(block);
            if let Some(summary) = self.summaries.observe(now, block) {
                self.local_facts.set_summary(summary);
            }
        }
        let host = self.map.host_id(self.mesh.origin().peer);
        self.map.add_metrics(&host, blocks);
    }
}

/// Decides when a summary is due, and computes the mean CPU usage since the previous summary.
#[derive(Debug, Default)]
pub(super) struct SummarySchedule {
    /// `None` before the first summary.
    due: Option<Time>,
    cpu_sum: u32,
    blocks: u32,
}

impl SummarySchedule {
    /// Counts a block. Returns a summary if one is due. The first two blocks both give a summary, because the probe needs two
    /// readings to measure the CPU usage.
    fn observe(&mut self, now: Time, block: &HostMetrics) -> Option<MetricSummary> {
        self.cpu_sum = self.cpu_sum.saturating_add(block.cpu);
        self.blocks += 1;
        let due = match self.due {
            None => now,
            Some(due) if now >= due => now + SUMMARY_INTERVAL,
            Some(_) => return None,
        };
        let cpu = self.cpu_sum / self.blocks;
        *self = Self { due: Some(due), ..Self::default() };
        Some(MetricSummary { cpu, ..block.summary() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summaries_come_at_the_start_and_then_twice_a_minute_with_the_mean_cpu_usage() {
        let mut schedule = SummarySchedule::default();
        let summaries: Vec<_> = (0..70_u32)
            .step_by(2)
            .filter_map(|second| {
                let block = HostMetrics { cpu: second, ..HostMetrics::default() };
                Some((second, schedule.observe(Time::from_secs(second.into()), &block)?.cpu))
            })
            .collect();
        assert_eq!(summaries, [(0, 0), (2, 2), (32, 18), (62, 48)]);
    }
}
