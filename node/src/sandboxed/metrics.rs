//! Metrics of the peer for `/metrics`: its process, its sources and the mesh.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use gossip::mesh::{MeshCounters, MessageByteCounts, PeerStatus, ProtocolViolation};
use parking_lot::Mutex;
use procfs::WithCurrentSystemInfo;
use procfs::process::Process;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use topology::model::fact::{ProbeStatus, SourceState};
use topology::model::metrics::HostMetrics;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SourceLabels {
    source: String,
}

/// Metrics of the sources on this host and of the mesh.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerMetrics {
    cpu: Family<SourceLabels, Gauge<f64, AtomicU64>>,
    ok: Family<SourceLabels, Gauge>,
    lost: Family<SourceLabels, Counter>,
    links: Gauge,
    lag: Gauge,
    mesh: MeshCollector,
}

impl PeerMetrics {
    /// Creates the metrics and registers them, together with those of this process.
    pub(crate) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        // The registry adds a full stop to these help texts. It does not do this for collectors, so their help texts
        // contain the full stop.
        registry.register("scope_source_cpu_ratio", "CPU time of a source, as part of one CPU", metrics.cpu.clone());
        registry.register("scope_source_ok", "1 if a source works fully, otherwise 0", metrics.ok.clone());
        registry.register("scope_source_lost", "Events a source missed since its start", metrics.lost.clone());
        registry.register("scope_mesh_links", "Neighbours with an open connection", metrics.links.clone());
        registry.register("scope_mesh_lag_versions", "Versions that have not arrived here yet", metrics.lag.clone());
        registry.register_collector(Box::new(metrics.mesh.clone()));
        registry.register_collector(Box::new(ProcessCollector));
        metrics
    }

    /// Updates the metrics of the mesh.
    pub(crate) fn observe_mesh(&self, peers: &[PeerStatus], counters: &MeshCounters) {
        self.links.set(signed(peers.iter().filter(|peer| peer.link.is_some()).count() as u64));
        self.lag.set(signed(peers.iter().fold(0, |aggregate, peer| aggregate.saturating_add(peer.lag))));
        *self.mesh.0.lock() = counters.clone();
    }

    pub(crate) fn observe_status(&self, status: &ProbeStatus) {
        self.ok.clear();
        for (source, status) in status.sources.clone() {
            self.ok.get_or_create(&SourceLabels { source }).set(i64::from(status.state == SourceState::Ok));
        }
    }

    pub(crate) fn observe_costs(&self, block: &HostMetrics) {
        self.cpu.clear();
        for (source, hundredths) in block.probe_cpu.clone() {
            self.cpu.get_or_create(&SourceLabels { source }).set(f64::from(hundredths) / 10_000.0);
        }
        self.lost.clear();
        for (source, lost) in block.probe_lost.clone() {
            self.lost.get_or_create(&SourceLabels { source }).inc_by(lost);
        }
    }
}

fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Exports the counters of the mesh.
#[derive(Clone, Debug, Default)]
struct MeshCollector(Arc<Mutex<MeshCounters>>);

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MessageClassLabels {
    class: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OffenceLabels {
    kind: &'static str,
}

impl Collector for MeshCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let aggregates = self.0.lock().clone();
        let plain = [
            ("scope_mesh_frames_sent", "Frames sent to neighbours.", aggregates.frames_sent),
            ("scope_mesh_frames_received", "Frames received from neighbours.", aggregates.frames_received),
            (
                "scope_mesh_intervals_applied",
                "Intervals of other peers that contained new versions.",
                aggregates.applied,
            ),
            (
                "scope_mesh_intervals_duplicate",
                "Intervals of other peers that were already known.",
                aggregates.duplicates,
            ),
            (
                "scope_mesh_intervals_refused",
                "Intervals of other peers refused because of a limit.",
                aggregates.refused,
            ),
        ];
        for (name, help, aggregate) in plain {
            let counter = ConstCounter::new(aggregate);
            counter.encode(encoder.encode_descriptor(name, help, None, counter.metric_type())?)?;
        }
        let MessageByteCounts { payload, head, control, beat } = aggregates.sent;
        let sent = [("payload", payload), ("head", head), ("control", control), ("beat", beat)];
        let mut family = encoder.encode_descriptor(
            "scope_mesh_sent_bytes",
            "Bytes of frames sent to neighbours.",
            None,
            MetricType::Counter,
        )?;
        for (class, bytes) in sent {
            ConstCounter::new(bytes as u64).encode(family.encode_family(&MessageClassLabels { class })?)?;
        }
        let mut family = encoder.encode_descriptor(
            "scope_mesh_offences",
            "Neighbours disconnected for violating the protocol.",
            None,
            MetricType::Counter,
        )?;
        for (kind, count) in ProtocolViolation::ALL.iter().zip(aggregates.offences) {
            ConstCounter::new(count).encode(family.encode_family(&OffenceLabels { kind: kind.as_str() })?)?;
        }
        Ok(())
    }
}

/// CPU time and memory of the sandboxed process and the privileged process together, with the usual Prometheus names. Read on each request.
#[derive(Debug)]
struct ProcessCollector;

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        // Without access to /proc, these metrics are omitted.
        let Ok(stat) = Process::myself().and_then(|process| process.stat()) else { return Ok(()) };
        let privileged = Process::new(stat.ppid).and_then(|process| process.stat());
        let both = || [&stat].into_iter().chain(&privileged);
        let cpu = ConstCounter::new(seconds(both().map(|stat| stat.utime + stat.stime).sum()));
        let memory = ConstGauge::new(signed(both().map(|stat| stat.rss_bytes().get()).sum()));
        cpu.encode(encoder.encode_descriptor("process_cpu_seconds", "CPU time.", None, cpu.metric_type())?)?;
        memory.encode(encoder.encode_descriptor(
            "process_resident_memory_bytes",
            "Resident memory.",
            None,
            memory.metric_type(),
        )?)
    }
}

#[expect(clippy::cast_precision_loss, reason = "exact for three million years")]
fn seconds(ticks: u64) -> f64 {
    ticks as f64 / procfs::ticks_per_second() as f64
}

#[cfg(test)]
mod tests {
    use topology::model::fact::{SourceMode, SourceStatus};

    use super::*;

    #[test]
    fn metrics_cover_sources_the_mesh_and_the_process() {
        let mut registry = Registry::default();
        let metrics = PeerMetrics::new(&mut registry);
        let sources = [("docker", SourceState::Off), ("host", SourceState::Ok)].map(|(name, state)| {
            (name.to_owned(), SourceStatus { state, mode: SourceMode::None, reason: String::new() })
        });
        metrics.observe_status(&ProbeStatus::of(sources.into()));
        metrics.observe_costs(&HostMetrics {
            probe_cpu: vec![("process".into(), 25)],
            probe_lost: vec![("ebpf".into(), 12)],
            ..HostMetrics::default()
        });
        let counters = MeshCounters { frames_sent: 7, offences: [0, 3, 0, 0, 0], ..MeshCounters::default() };
        metrics.observe_mesh(&[], &counters);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("writing to a String cannot fail");
        let lines = [
            "scope_source_cpu_ratio{source=\"process\"} 0.0025\n",
            "scope_source_ok{source=\"docker\"} 0\n",
            "scope_source_ok{source=\"host\"} 1\n",
            "# TYPE scope_source_lost counter\n",
            "scope_source_lost_total{source=\"ebpf\"} 12\n",
            "scope_mesh_links 0\n",
            "scope_mesh_frames_sent_total 7\n",
            "scope_mesh_sent_bytes_total{class=\"beat\"} 0\n",
            "scope_mesh_offences_total{kind=\"forged\"} 3\n",
            "process_cpu_seconds_total ",
        ];
        for line in lines {
            assert!(text.contains(line), "{line} in {text}");
        }
        for help in text.lines().filter(|line| line.starts_with("# HELP")) {
            assert!(help.ends_with('.') && !help.ends_with(".."), "{help}");
        }
        let memory = text.lines().find_map(|line| line.strip_prefix("process_resident_memory_bytes "));
        assert!(memory.and_then(|bytes| bytes.parse::<u64>().ok()).is_some_and(|bytes| bytes > 100_000), "{text}");
    }
}
