//! Hosts that have sent only the summary of their metrics.

use std::sync::Arc;

use topology::cluster::ClusterWriter;
use topology::describe::detail::Detail;
use topology::model::fact::{Fact, Host};
use topology::model::graph::FactChange;
use topology::model::metrics::{HostMetrics, MetricBlock, MetricHistory, MetricSummary};
use topology::{NodeId, Timestamp, ViewKind};

use crate::fixture::{NOW, peer};

fn summary(at_ms: u64) -> [FactChange; 1] {
    [FactChange::put(Fact::Summary(MetricSummary { at: Timestamp(at_ms), cpu: 1200, ..MetricSummary::default() }))]
}

fn writer() -> ClusterWriter {
    let mut writer = ClusterWriter::default();
    writer.apply(&peer("a"), [FactChange::put(Fact::Host(Host::default()))]);
    writer
}

#[test]
fn a_host_without_metrics_shows_its_summary_with_the_age_and_the_reason() {
    let shown = |writer: &mut ClusterWriter| {
        let host = Detail::of(&writer.cluster(), ViewKind::Hosts, &NodeId::Host(peer("a")), NOW).expect("a host");
        let rows = host.summary.metadata.iter().filter(|row| row.id.starts_with("metrics_"));
        let rows: Vec<_> = rows.map(|row| row.value.as_str()).collect();
        format!("{} {rows:?}", host.summary.metrics[0].value)
    };
    let mut writer = writer();
    writer.apply(&peer("a"), summary(NOW.0 - 20_000));
    assert_eq!(shown(&mut writer), r#"12 ["20"]"#);
    writer.add_metrics(&peer("a"), [MetricBlock::Host(HostMetrics { at: NOW, cpu: 5000, ..HostMetrics::default() })]);
    assert_eq!(shown(&mut writer), "50 []");
    writer.set_metrics(&peer("a"), Arc::new(MetricHistory::unavailable("cannot reach a")));
    assert_eq!(shown(&mut writer), r#"12 ["20", "cannot reach a"]"#);
}

#[test]
fn a_summary_changes_no_view_and_late_metrics_add_no_host() {
    let mut writer = writer();
    let before = writer.cluster();
    writer.apply(&peer("a"), summary(NOW.0));
    writer.set_metrics(&peer("forgotten"), Arc::default());
    let after = writer.cluster();
    let versions = [&before, &after].map(|cluster| cluster.hosts().map(|(_, host)| host.version).collect::<Vec<_>>());
    assert_eq!(versions[0], versions[1]);
    assert!(after.version() > before.version());
}
