//! The top entries of a host: its containers and processes with the highest values. A peer cannot fetch all metrics of a thousand
//! hosts. But their top entries are enough to find the busiest node, or all nodes with `cpu > 50%`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{ContainerMetrics, DiskMetrics, MetricBlock, MetricHistory, ProcessMetrics, TimedValue};

/// Number of rows that are selected for each metric. Readers rely on this number, so all peers must use the same. The CPU usage
/// of all rows adds up to at most 100 %, so each row above 3.2 % is selected.
pub const TOP_ROWS: usize = 32;

/// The newest values of the containers and processes that are among the [`TOP_ROWS`] highest of at least one metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopMetrics {
    containers: ContainerMetrics,
    processes: ProcessMetrics,
    disks: Option<TimedValue<DiskMetrics>>,
}

impl MetricHistory {
    /// A history with only the top entries of a host. They are selected again, because that host may have sent too many.
    #[must_use]
    pub fn of_top(top: &TopMetrics) -> Self {
        let mut history = Self { is_top: true, top_disks: top.disks, ..Self::default() };
        history.push(MetricBlock::Containers(top_containers(&top.containers)));
        history.push(MetricBlock::Processes(top_processes(&top.processes)));
        history
    }

    /// Whether this history has only the top entries of its host.
    #[must_use]
    pub fn is_top(&self) -> bool {
        self.is_top
    }

    /// The top entries of the newest blocks.
    #[must_use]
    pub fn top(&self) -> TopMetrics {
        TopMetrics {
            containers: self.containers.iter().next_back().map_or_default(top_containers),
            processes: self.processes.iter().next_back().map_or_default(top_processes),
            disks: self.disks().next_back(),
        }
    }

    /// The highest value that a container outside the top entries can have in a column. `None` if no container was left out.
    pub(crate) fn omitted_container_max<V: Copy + Into<u64>>(
        &self,
        column: fn(&ContainerMetrics) -> &[V],
    ) -> Option<u64> {
        omitted_max(column(self.containers.iter().next_back().filter(|_| self.is_top)?))
    }

    /// The highest value that a process outside the top entries can have in a column. `None` if no process was left out.
    pub(crate) fn omitted_process_max<V: Copy + Into<u64>>(&self, column: fn(&ProcessMetrics) -> &[V]) -> Option<u64> {
        omitted_max(column(self.processes.iter().next_back().filter(|_| self.is_top)?))
    }
}

fn top_containers(block: &ContainerMetrics) -> ContainerMetrics {
    let rankings = [ranking(&block.cpu), ranking(&block.memory_kib)].into_iter().chain(block.rates().map(ranking));
    let rows = top_rows(&Vec::from_iter(rankings));
    ContainerMetrics {
        at: block.at,
        containers: pick(&block.containers, &rows),
        cpu: pick(&block.cpu, &rows),
        memory_kib: pick(&block.memory_kib, &rows),
        memory_max_kib: pick(&block.memory_max_kib, &rows),
        network_received: pick(&block.network_received, &rows),
        network_sent: pick(&block.network_sent, &rows),
        disk_read: pick(&block.disk_read, &rows),
        disk_written: pick(&block.disk_written, &rows),
        request_rate: pick(&block.request_rate, &rows),
        request_errors: pick(&block.request_errors, &rows),
        request_latency: pick(&block.request_latency, &rows),
    }
}

fn top_processes(block: &ProcessMetrics) -> ProcessMetrics {
    let rows = top_rows(&[ranking(&block.cpu), ranking(&block.memory_kib), ranking(&block.open_files)]);
    ProcessMetrics {
        at: block.at,
        pids: pick(&block.pids, &rows),
        cpu: pick(&block.cpu, &rows),
        memory_kib: pick(&block.memory_kib, &rows),
        open_files: pick(&block.open_files, &rows),
    }
}

/// The values of a column with their rows, the highest first.
type Ranking = Vec<(Reverse<u64>, usize)>;

fn ranking<V: Copy + Into<u64>>(column: &[V]) -> Ranking {
    let mut ranking: Ranking = column.iter().map(|value| Reverse((*value).into())).zip(0..).collect();
    ranking.sort_unstable();
    ranking
}

fn top_rows(rankings: &[Ranking]) -> BTreeSet<usize> {
    rankings.iter().flat_map(|ranking| ranking.iter().take(TOP_ROWS)).map(|(_, row)| *row).collect()
}

fn pick<V: Copy>(column: &[V], rows: &BTreeSet<usize>) -> Vec<V> {
    rows.iter().filter_map(|row| column.get(*row).copied()).collect()
}

/// No row that was left out has a higher value than the last row that was selected for this column.
fn omitted_max<V: Copy + Into<u64>>(column: &[V]) -> Option<u64> {
    ranking(column).get(TOP_ROWS - 1).map(|(Reverse(value), _)| *value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::Timestamp;
    use crate::model::metrics::{ContainerSample, IoRates, Quantized};

    #[test]
    fn a_container_that_only_writes_much_is_a_top_entry() {
        let disk = |number| IoRates { output: Quantized::new(number), ..IoRates::default() };
        let rows =
            (0..100).map(|number| (number, ContainerSample { disk: disk(number), ..ContainerSample::default() }));
        let containers = ContainerMetrics::of_rows(Timestamp(0), rows);
        let history = MetricHistory::of_top(&TopMetrics { containers, ..TopMetrics::default() });
        let (prefix, busiest) = history.top().containers.rows().last().expect("rows");
        assert_eq!((prefix, busiest.disk), (99, disk(99)));
        assert_eq!(history.omitted_container_max(|block| &block.disk_written), Some(68));
    }

    #[test]
    fn the_highest_rows_of_each_column_are_kept_however_many_rows_a_host_sends() {
        let processes = ProcessMetrics {
            pids: (0..100).collect(),
            cpu: (0..100).collect(),
            memory_kib: (0..100).rev().collect(),
            open_files: vec![7], // malformed
            ..ProcessMetrics::default()
        };
        let history = MetricHistory::of_top(&TopMetrics { processes, ..TopMetrics::default() });
        let cpu: Vec<_> =
            (0..100).flat_map(|pid| history.process(pid, |block| &block.cpu)).map(|sample| sample.1).collect();
        assert_eq!(cpu, (0..32).chain(68..100).collect::<Vec<_>>());
        assert_eq!(history.omitted_process_max(|block| &block.cpu), Some(68));
        assert_eq!(history.omitted_container_max(|block| &block.cpu), None);
    }
}
