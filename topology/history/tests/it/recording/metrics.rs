//! Stored metrics and summaries.

use history::recording::{Measured, POINTS_MAX};
use topology::demo::synthetic::SyntheticHost;
use topology::describe::summary::Summary;
use topology::model::metrics::{ContainerMetrics, FlowMetrics, HostMetrics, MetricBlock, ProcessMetrics, Quantized};
use topology::{ClockOffset, View, ViewKind, ViewOptions};

use super::*;

/// Blocks whose values depend on the number of the sample.
fn blocks(at: Timestamp, number: u32) -> Vec<MetricBlock> {
    let containers = vec![ContainerId::new("web").unwrap().prefix()];
    let pids = vec![7, 100 + number];
    vec![
        MetricBlock::Host(HostMetrics { at, cpu: number, memory_kib: 2, load1: 300, ..HostMetrics::default() }),
        MetricBlock::Containers(ContainerMetrics {
            at,
            containers,
            cpu: vec![50],
            memory_kib: vec![number.into()],
            memory_max_kib: vec![9],
            network_received: vec![Quantized::default()],
            network_sent: vec![Quantized::new(1000 * u64::from(number))],
            disk_read: vec![Quantized::new(0)],
            disk_written: vec![Quantized::new(7)],
            ..ContainerMetrics::default()
        }),
        MetricBlock::Processes(ProcessMetrics {
            at,
            pids,
            cpu: vec![1, 2],
            memory_kib: vec![3, 4],
            open_files: vec![],
        }),
        MetricBlock::Flows(FlowMetrics { at, serials: vec![5], sent: vec![number.into()], ..FlowMetrics::default() }),
    ]
}

/// A peer with a sample every 15 seconds from one minute after the start. The clock of `b` is an hour ahead.
fn with_samples(samples: u32) -> Peer {
    let mut peer = Peer::with_hosts(&["a", "b"], 64 * MIB);
    peer.writer.set_clock(&id("b"), ClockOffset { ahead_ms: 3_600_000 });
    for number in 0..samples {
        peer.writer.add_metrics(&id("a"), blocks(peer.now, number));
        let summary =
            MetricSummary { at: Timestamp(peer.now.0 + 3_600_000), cpu: 100 * number, memory_kib: 1, load1: 0 };
        peer.put("b", (number % 2 == 0).then_some(Fact::Summary(summary)));
        peer.wait(15 * SECOND);
    }
    peer
}

fn time_of(sample: u64) -> Timestamp {
    Timestamp(START.0 + MINUTE + sample * 15 * SECOND)
}

#[test]
fn charts_have_the_values_of_their_period() {
    let peer = with_samples(30);
    let chart = |host, of| {
        let series = peer.recording.metrics(&id(host), &of, time_of(20), time_of(22)).unwrap();
        let number = |at: Timestamp| (at.0 - time_of(0).0) / (15 * SECOND);
        let text = |samples: &[(Timestamp, f64)]| {
            samples.iter().map(|sample| format!(" {}={}", number(sample.0), sample.1)).collect::<String>()
        };
        series.iter().map(|series| series.id.to_owned() + &text(&series.samples)).collect::<Vec<_>>()
    };
    let web = || Measured::Container(ContainerId::new("web").unwrap());
    assert_eq!(
        chart("a", Measured::Host),
        [
            "host_cpu_usage_percent 20=0.2 21=0.21 22=0.22",
            "host_mem_usage_bytes 20=2048 21=2048 22=2048",
            "load1 20=3 21=3 22=3"
        ]
    );
    assert_eq!(
        chart("a", web())[1..],
        [
            "docker_memory_usage 20=20480 21=21504 22=22528",
            "docker_network_sent 20=20000 21=21000 22=22000",
            "docker_disk_read 20=0 21=0 22=0",
            "docker_disk_written 20=7 21=7 22=7"
        ]
    );
    assert_eq!(
        chart("a", Measured::Process(121)),
        ["process_cpu_usage_percent 21=0.02", "process_memory_usage_bytes 21=4096"]
    );
    assert_eq!(chart("b", Measured::Host)[0], "host_cpu_usage_percent 20=20 22=22");
    assert!(chart("b", web()).is_empty() && chart("c", Measured::Host).is_empty());
}

#[test]
fn a_long_chart_has_a_limited_number_of_points_over_the_whole_recording() {
    let peer = with_samples(700);
    let series = peer.recording.metrics(&id("a"), &Measured::Host, Timestamp(0), Timestamp(u64::MAX)).unwrap();
    let samples = &series[0].samples;
    assert!((POINTS_MAX - 10..=POINTS_MAX).contains(&samples.len()), "{} points", samples.len());
    assert!(samples[0].0 == time_of(0) && samples[samples.len() - 1].0 >= time_of(698));
}

#[test]
fn a_moment_has_the_metrics_of_its_last_two_minutes() {
    let peer = with_samples(30);
    let mut replay = Replay::new(peer.recording.clone());
    for sample in [25, 8, 9] {
        let moment = replay.go_to(Timestamp(time_of(sample).0 + SECOND)).unwrap();
        let metrics = &moment.cluster.host(&id("a")).unwrap().metrics;
        assert!(metrics.host().map(|block| block.at).eq((sample - 8..=sample).map(time_of)));
        assert_eq!(metrics.flow(5).map(|flow| flow.sent), Some(sample));
    }
    assert!(!replay.go_to(Timestamp(0)).unwrap().cluster.host(&id("a")).unwrap().has_metrics());
}

#[test]
fn the_nodes_of_a_moment_have_the_metrics_that_they_had_then() {
    let mut peer = Peer::with_file("map.db", MIB);
    let host = SyntheticHost::new(0, 1);
    peer.writer.add_metrics(&id("a"), host.metrics(Timestamp(START.0 - SECOND)));
    peer.put("a", host.facts());
    let live = peer.writer.cluster();
    let past = peer.moment(START).cluster;
    for kind in [ViewKind::Hosts, ViewKind::Containers, ViewKind::Processes] {
        for node in View::of(&live, kind, ViewOptions::defaults(kind)).nodes() {
            assert_eq!(Summary::metrics_of(node, &past), Summary::metrics_of(node, &live));
        }
    }
}
