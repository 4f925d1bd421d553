//! The metrics of containers whose cgroups this peer cannot read. The daemon sends one stream of samples per
//! container. The streams are costly for the daemon, so they run only for containers that the process probe cannot
//! measure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bollard::models::{ContainerBlkioStatEntry, ContainerCpuStats, ContainerStatsResponse};
use futures_util::StreamExt as _;
use probe_base::io_counters::{BlockDevice, DiskLayers, IoCounters, IoMeter};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use topology::model::metrics::{ContainerMetrics, ContainerSample};
use topology::{ContainerId, Timestamp};

use super::client::DaemonClient;

/// Maximum number of streams. The daemon sends one sample per second over each stream.
const STREAMS_MAX: usize = 100;

/// Time limit for the start of a stream.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Minimum time between two readings of network traffic and disk IO. The daemon reads the counters some time before a sample
/// arrives, so the rates of a shorter time would be inaccurate.
const IO_INTERVAL_MIN: Duration = Duration::from_millis(3500);

/// The streams and the newest sample of each. Dropping this ends the streams.
#[derive(Debug)]
pub(super) struct DockerStatsStreams {
    /// Whether containers have no stream because of [`STREAMS_MAX`].
    is_cut: bool,
    tasks: JoinSet<()>,
    streams: BTreeMap<ContainerId, AbortHandle>,
    sender: mpsc::Sender<(ContainerId, ContainerSample)>,
    samples: mpsc::Receiver<(ContainerId, ContainerSample)>,
    rows: BTreeMap<ContainerId, ContainerSample>,
    /// Whether the last block of metrics had rows. If it had rows, the next block is sent even if it is empty, so that old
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
    /// have ended. `owns_network` says whether a container has its own network namespace.
    pub(super) fn follow<'a>(
        &mut self,
        client: &DaemonClient,
        mut all: impl Iterator<Item = &'a ContainerId>,
        owns_network: impl Fn(&ContainerId) -> bool,
    ) {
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
                let meters = StreamMeters { owns_network: owns_network(id), ..StreamMeters::default() };
                let stream = self.tasks.spawn(follow_one(client.clone(), id.clone(), meters, self.sender.clone()));
                self.streams.insert(id.clone(), stream);
            }
        }
        while self.tasks.try_join_next().is_some() {}
    }

    /// Whether a stream exists or the last block of metrics had rows.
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

    /// A block of metrics with the newest samples; `None` if there are no samples and the last block was empty too.
    pub(super) fn block(&mut self, at: Timestamp) -> Option<ContainerMetrics> {
        let has_shown = std::mem::replace(&mut self.has_shown, !self.rows.is_empty());
        if !has_shown && self.rows.is_empty() {
            return None;
        }
        Some(ContainerMetrics::of_rows(at, self.rows.iter().map(|(id, row)| (id.prefix(), *row))))
    }
}

async fn follow_one(
    client: DaemonClient,
    id: ContainerId,
    mut meters: StreamMeters,
    rows: mpsc::Sender<(ContainerId, ContainerSample)>,
) {
    let mut samples = client.stats(&id, START_TIMEOUT);
    while let Some(Ok(sample)) = samples.next().await {
        meters.record(Instant::now(), &sample);
        let Some(row) = row(&sample) else { continue };
        let row = ContainerSample { network: meters.network.rates(), disk: meters.disk.rates(), ..row };
        if rows.send((id.clone(), row)).await.is_err() {
            return;
        }
    }
}

/// The network traffic and the disk IO in the samples of one stream.
#[derive(Debug, Default)]
struct StreamMeters {
    /// The daemon also reports the traffic of a namespace for the containers that have joined it.
    owns_network: bool,
    read_at: Option<Instant>,
    network: IoMeter<()>,
    disk: IoMeter<()>,
    layers: DiskLayers,
}

impl StreamMeters {
    fn record(&mut self, now: Instant, sample: &ContainerStatsResponse) {
        if self.read_at.is_some_and(|at| now.saturating_duration_since(at) < IO_INTERVAL_MIN) {
            return;
        }
        self.read_at = Some(now);
        self.network.record(now, Some(()).filter(|()| self.owns_network).zip(network(sample)));
        let entries = sample.blkio_stats.iter().flat_map(|stats| stats.io_service_bytes_recursive.iter().flatten());
        self.disk.record(now, Some(()).zip(self.layers.total(entries.filter_map(disk))));
    }
}

/// The sum of all interfaces. The daemon leaves out loopback.
fn network(sample: &ContainerStatsResponse) -> Option<IoCounters> {
    let interfaces = sample.networks.as_ref()?.values();
    let counters =
        interfaces.filter_map(|interface| Some(IoCounters { input: interface.rx_bytes?, output: interface.tx_bytes? }));
    counters.reduce(|sum, counters| sum + counters)
}

fn disk(entry: &ContainerBlkioStatEntry) -> Option<(BlockDevice, IoCounters)> {
    Some((BlockDevice(entry.major?, entry.minor?), IoCounters::of_operation(entry.op.as_ref()?, entry.value?)?))
}

/// The CPU and memory use in a sample; `None` if numbers are missing, as in the first sample of a stream.
fn row(sample: &ContainerStatsResponse) -> Option<ContainerSample> {
    let memory = sample.memory_stats.as_ref()?;
    // Like `docker stats`, do not count inactive file pages. Cgroup v1 and v2 have different names for them.
    let stats = memory.stats.as_ref();
    let inactive = stats.and_then(|stats| stats.get("total_inactive_file").or(stats.get("inactive_file")).copied());
    Some(ContainerSample {
        cpu: cpu(sample.precpu_stats.as_ref()?, sample.cpu_stats.as_ref()?)?,
        memory_kib: memory.usage?.saturating_sub(inactive.unwrap_or_default()) / 1024,
        memory_max_kib: memory.limit.unwrap_or_default() / 1024,
        ..ContainerSample::default()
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
        let want = ContainerSample {
            cpu: 0,
            memory_kib: 320,
            memory_max_kib: 25_276_063_744 / 1024,
            ..ContainerSample::default()
        };
        assert_eq!(row(&sample), Some(want));
    }

    #[test]
    fn rates_follow_from_two_samples_and_a_borrowed_network_has_none() {
        let sample = |bytes: u64| {
            let entry = |op| serde_json::json!({"major": 8, "minor": 0, "op": op, "value": bytes});
            let interface = serde_json::json!({"rx_bytes": bytes, "tx_bytes": 9});
            let sample = serde_json::json!({
                "networks": {"eth0": interface, "eth1": interface},
                "blkio_stats": {"io_service_bytes_recursive": [entry("write"), entry("Total")]},
            });
            serde_json::from_value::<ContainerStatsResponse>(sample).expect("a sample")
        };
        for (owns_network, received) in [(true, Some(2000)), (false, None)] {
            let mut meters = StreamMeters { owns_network, ..StreamMeters::default() };
            let start = Instant::now();
            for (second, bytes) in [(0, 500), (3, 500), (4, 4500)] {
                meters.record(start + Duration::from_secs(second), &sample(bytes));
            }
            assert_eq!(meters.network.rates().input.value(), received);
            assert_eq!(meters.disk.rates().output.value(), Some(1000));
        }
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
