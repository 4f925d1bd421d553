//! The metrics of containers, as columns and as rows.

use serde::{Deserialize, Serialize};

use super::Quantized;
use crate::model::id::Timestamp;

/// Values of the running containers, one row each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerMetrics {
    /// When the values were read.
    pub at: Timestamp,
    /// [`ContainerId::prefix`](crate::ContainerId::prefix) of each container, ascending.
    pub containers: Vec<u64>,
    /// CPU usage, in hundredths of a percent of all CPUs of the host.
    pub cpu: Vec<u32>,
    /// Working set as `docker stats` shows it: memory of the cgroup minus inactive file pages, in KiB.
    pub memory_kib: Vec<u64>,
    /// Memory limit in KiB. The host's memory if the cgroup has no limit.
    pub memory_max_kib: Vec<u64>,
    /// Traffic that the container's network namespace received, without loopback. Only one container of a namespace has a
    /// value. Containers in the namespace of the host have none.
    pub network_received: Vec<Quantized>,
    /// Traffic that this namespace sent.
    pub network_sent: Vec<Quantized>,
    /// Reads from block devices.
    pub disk_read: Vec<Quantized>,
    /// Writes to block devices.
    pub disk_written: Vec<Quantized>,
    /// See [`RequestRates::rate`].
    pub request_rate: Vec<Quantized>,
    /// See [`RequestRates::errors`].
    pub request_errors: Vec<Quantized>,
    /// See [`RequestRates::latency`].
    pub request_latency: Vec<Quantized>,
}

/// Values of one container at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContainerSample {
    /// See [`ContainerMetrics::cpu`].
    pub cpu: u32,
    /// See [`ContainerMetrics::memory_kib`].
    pub memory_kib: u64,
    /// See [`ContainerMetrics::memory_max_kib`].
    pub memory_max_kib: u64,
    /// See [`ContainerMetrics::network_received`] and [`ContainerMetrics::network_sent`].
    pub network: IoRates,
    /// See [`ContainerMetrics::disk_read`] and [`ContainerMetrics::disk_written`].
    pub disk: IoRates,
    /// The requests that it serves.
    pub requests: RequestRates,
}

/// The requests that a server has recently received, on all its ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestRates {
    /// Hundredths of a request per second.
    pub rate: Quantized,
    /// The share of errors, in hundredths of a percent.
    pub errors: Quantized,
    /// The 95th percentile of the time to the first byte, in microseconds.
    pub latency: Quantized,
}

/// The rates of both directions of a network or a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IoRates {
    /// Received or read.
    pub input: Quantized,
    /// Sent or written.
    pub output: Quantized,
}

impl ContainerMetrics {
    /// A block with these rows. Their keys are the prefixes of the container ids. Of rows with the same key, the first one counts.
    #[must_use]
    pub fn of_rows(at: Timestamp, rows: impl IntoIterator<Item = (u64, ContainerSample)>) -> Self {
        fn column<V>(rows: &[(u64, ContainerSample)], value: impl Fn(&ContainerSample) -> V) -> Vec<V> {
            rows.iter().map(|(_, sample)| value(sample)).collect()
        }
        let mut rows: Vec<_> = rows.into_iter().collect();
        rows.sort_by_key(|(prefix, _)| *prefix);
        rows.dedup_by_key(|(prefix, _)| *prefix);
        Self {
            at,
            containers: rows.iter().map(|(prefix, _)| *prefix).collect(),
            cpu: column(&rows, |sample| sample.cpu),
            memory_kib: column(&rows, |sample| sample.memory_kib),
            memory_max_kib: column(&rows, |sample| sample.memory_max_kib),
            network_received: column(&rows, |sample| sample.network.input),
            network_sent: column(&rows, |sample| sample.network.output),
            disk_read: column(&rows, |sample| sample.disk.input),
            disk_written: column(&rows, |sample| sample.disk.output),
            request_rate: column(&rows, |sample| sample.requests.rate),
            request_errors: column(&rows, |sample| sample.requests.errors),
            request_latency: column(&rows, |sample| sample.requests.latency),
        }
    }

    /// Reverses [`Self::of_rows`]. A missing rate is unknown, and any other missing value is 0.
    pub fn rows(&self) -> impl Iterator<Item = (u64, ContainerSample)> {
        fn at<V: Copy + Default>(column: &[V], row: usize) -> V {
            column.get(row).copied().unwrap_or_default()
        }
        let sample = |row| ContainerSample {
            cpu: at(&self.cpu, row),
            memory_kib: at(&self.memory_kib, row),
            memory_max_kib: at(&self.memory_max_kib, row),
            network: IoRates { input: at(&self.network_received, row), output: at(&self.network_sent, row) },
            disk: IoRates { input: at(&self.disk_read, row), output: at(&self.disk_written, row) },
            requests: RequestRates {
                rate: at(&self.request_rate, row),
                errors: at(&self.request_errors, row),
                latency: at(&self.request_latency, row),
            },
        };
        self.containers.iter().copied().zip((0..).map(sample))
    }

    /// The columns with rates, in the order of the fields.
    #[must_use]
    pub fn rates(&self) -> [&[Quantized]; 7] {
        [
            &self.network_received,
            &self.network_sent,
            &self.disk_read,
            &self.disk_written,
            &self.request_rate,
            &self.request_errors,
            &self.request_latency,
        ]
    }
}
