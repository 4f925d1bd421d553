//! CPU and memory of containers whose cgroups this peer cannot read. The daemon sends one stream of samples per
//! container. The streams are costly for the daemon, so they run only for containers that the process probe cannot
//! measure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bollard::models::{ContainerCpuStats, ContainerStatsResponse};
use futures_util::StreamExt as _;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use topology::gauges::ContainerGauges;
use topology::{ContainerId, Timestamp};

use super::client::DaemonClient;

/// Maximum number of streams. The daemon sends one sample per second over each stream.
const STREAMS_MAX: usize = 100;

/// Time limit for the start of a stream.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The newest CPU and memory use of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DockerStatsSample {
    /// Share of all CPUs, in hundredths of a percent.
    cpu: u32,
    memory_kib: u64,
    memory_max_kib: u64,
}

/// The streams and the newest sample of each. Dropping this ends the streams.
#[derive(Debug)]
pub(super) struct DockerStatsStreams {
    /// Whether containers have no stream because of [`STREAMS_MAX`].
    is_cut: bool,
    tasks: JoinSet<()>,
    streams: BTreeMap<ContainerId, AbortHandle>,
    sender: mpsc::Sender<(ContainerId, DockerStatsSample)>,
    samples: mpsc::Receiver<(ContainerId, DockerStatsSample)>,
    rows: BTreeMap<ContainerId, DockerStatsSample>,
    /// Whether the last block of gauges had rows. If it had rows, the next block is sent even if it is empty, so that old
    /// values disappear.
    has_shown: bool,
}

impl DockerStatsStreams {
    pub(super) fn new() -> Self {
        let (sender, samples) = mpsc::channel(STREAMS_MAX);
        Self {
            is_cut: false,
            tasks: JoinSet::new(),
            streams: BTreeMap::new(),
            sender,
            samples,
            rows: BTreeMap::new(),
            has_shown: false,
        }
    }

    /// Why some containers have no samples.
    pub(super) fn problem(&self) -> Option<String> {
        self.is_cut.then(|| format!("too many containers without readable cgroups: only {STREAMS_MAX} have metrics"))
    }

    /// Opens streams for `all` containers, at most [`STREAMS_MAX`], and ends all other streams. Reopens streams that
    /// have ended.
    pub(super) fn follow<'a>(&mut self, client: &DaemonClient, mut all: impl Iterator<Item = &'a ContainerId>) {
        let wanted: BTreeSet<&ContainerId> = all.by_ref().take(STREAMS_MAX).collect();
        self.is_cut = all.next().is_some();
        self.streams.retain(|id, stream| {
            let is_wanted = wanted.contains(id);
            if !is_wanted {
                stream.abort();
            }
            is_wanted
        });
        self.forget_ended();
        for id in wanted {
            if !self.streams.contains_key(id) {
                let stream = self.tasks.spawn(follow_one(client.clone(), id.clone(), self.sender.clone()));
                self.streams.insert(id.clone(), stream);
            }
        }
        while self.tasks.try_join_next().is_some() {}
    }

    /// Whether a stream exists or the last block of gauges had rows.
    pub(super) fn is_active(&self) -> bool {
        self.has_shown || !self.streams.is_empty()
    }

    /// Removes streams that have ended, and their outdated samples. [`Self::follow`] reopens the streams.
    fn forget_ended(&mut self) {
        self.streams.retain(|_, stream| !stream.is_finished());
        self.rows.retain(|id, _| self.streams.contains_key(id));
    }

    /// Receives samples and never returns. Cancel safe.
    pub(super) async fn collect(&mut self) {
        while let Some((id, row)) = self.samples.recv().await {
            if self.streams.contains_key(&id) {
                self.rows.insert(id, row);
            }
        }
    }

    /// A block of gauges with the newest samples; `None` if there are no samples and the last block was empty too.
    pub(super) fn block(&mut self, at: Timestamp) -> Option<ContainerGauges> {
        let has_shown = std::mem::replace(&mut self.has_shown, !self.rows.is_empty());
        if !has_shown && self.rows.is_empty() {
            return None;
        }
        let rows: BTreeMap<u64, DockerStatsSample> = self.rows.iter().map(|(id, row)| (id.prefix(), *row)).collect();
        Some(ContainerGauges {
            at,
            containers: rows.keys().copied().collect(),
            cpu: rows.values().map(|row| row.cpu).collect(),
            memory_kib: rows.values().map(|row| row.memory_kib).collect(),
            memory_max_kib: rows.values().map(|row| row.memory_max_kib).collect(),
        })
    }
}

async fn follow_one(client: DaemonClient, id: ContainerId, rows: mpsc::Sender<(ContainerId, DockerStatsSample)>) {
    let mut samples = client.stats(&id, START_TIMEOUT);
    while let Some(Ok(sample)) = samples.next().await {
        let Some(row) = row(&sample) else { continue };
        if rows.send((id.clone(), row)).await.is_err() {
            return;
        }
    }
}

/// Converts a sample; `None` if numbers are missing, as in the first sample of a stream.
fn row(sample: &ContainerStatsResponse) -> Option<DockerStatsSample> {
    let memory = sample.memory_stats.as_ref()?;
    // Like `docker stats`, do not count inactive file pages. Cgroup v1 and v2 have different names for them.
    let stats = memory.stats.as_ref();
    let inactive = stats.and_then(|stats| stats.get("total_inactive_file").or(stats.get("inactive_file")).copied());
    Some(DockerStatsSample {
        cpu: cpu(sample.precpu_stats.as_ref()?, sample.cpu_stats.as_ref()?)?,
        memory_kib: memory.usage?.saturating_sub(inactive.unwrap_or_default()) / 1024,
        memory_max_kib: memory.limit.unwrap_or_default() / 1024,
    })
}

/// CPU time between two samples, in hundredths of a percent of all CPUs.
fn cpu(before: &ContainerCpuStats, now: &ContainerCpuStats) -> Option<u32> {
    let used = |stats: &ContainerCpuStats| stats.cpu_usage.as_ref()?.total_usage;
    let system = now.system_cpu_usage?.checked_sub(before.system_cpu_usage.filter(|system| *system > 0)?)?;
    let hundredths = u128::from(used(now)?.saturating_sub(used(before)?)) * 10_000;
    let share = hundredths.checked_div(u128::from(system))?;
    Some(u32::try_from(share).unwrap_or(u32::MAX).min(10_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_sample_gives_the_numbers_of_docker_stats() {
        let text = include_str!("../../tests/fixtures/docker/stats.json");
        let sample: ContainerStatsResponse = serde_json::from_str(text).expect("recorded");
        let want = DockerStatsSample { cpu: 0, memory_kib: 320, memory_max_kib: 25_276_063_744 / 1024 };
        assert_eq!(row(&sample), Some(want));
    }

    #[test]
    fn cpu_needs_two_measurements_and_memory_works_with_both_cgroup_versions() {
        let sample = |before: &str, now: &str, memory: &str| {
            let text = format!(r#"{{"precpu_stats":{before},"cpu_stats":{now},"memory_stats":{memory}}}"#);
            let sample: ContainerStatsResponse = serde_json::from_str(&text).expect("a sample");
            row(&sample).map(|row| (row.cpu, row.memory_kib))
        };
        let cpu =
            |used: u64, system: u64| format!(r#"{{"cpu_usage":{{"total_usage":{used}}},"system_cpu_usage":{system}}}"#);
        let memory = r#"{"usage":10240,"limit":20480,"stats":{"inactive_file":2048}}"#;
        let v1 = r#"{"usage":10240,"stats":{"inactive_file":0,"total_inactive_file":4096}}"#;
        let cases = [
            (cpu(100, 1000), cpu(350, 2000), memory, Some((2500, 8))),
            (cpu(100, 1000), cpu(350, 2000), v1, Some((2500, 6))),
            (cpu(0, 1000), cpu(9000, 2000), memory, Some((10_000, 8))),
            (cpu(100, 1000), cpu(50, 2000), memory, Some((0, 8))),
            (cpu(100, 2000), cpu(350, 1000), memory, None),
            (cpu(100, 1000), cpu(350, 1000), memory, None),
            (cpu(0, 0), cpu(350, 1000), memory, None),
            ("{}".to_owned(), cpu(350, 1000), memory, None),
            (cpu(100, 1000), cpu(350, 2000), "{}", None),
        ];
        for (before, now, memory, want) in cases {
            assert_eq!(sample(&before, &now, memory), want, "{before} {now} {memory}");
        }
    }
}
