//! Containers, edges and problems in `/metrics`.

use topology::Timestamp;
use topology::model::metrics::{ContainerMetrics, ContainerSample, FlowMetrics, MetricBlock};

use crate::harness::{Served, peer};
use crate::problems::{paused, wait_problems};

#[tokio::test]
async fn the_metrics_have_containers_edges_and_problems() {
    let mut served = Served::start().await;
    let cluster = served.cluster();
    let host = cluster.host(&peer()).expect("the host");
    let sample = ContainerSample { memory_kib: 2, ..ContainerSample::default() };
    let rows = host.graph.containers.keys().map(|id| (id.prefix(), sample));
    served.measure(MetricBlock::Containers(ContainerMetrics::of_rows(Timestamp(1), rows)));
    let serials = vec![host.edges.values().next().expect("an edge").serial];
    served.measure(MetricBlock::Flows(FlowMetrics { serials, open: vec![3], ..FlowMetrics::default() }));
    served.put(paused(1, "a\"# HELP b"));
    wait_problems(&served, 1).await;
    let text = String::from_utf8(served.get("/metrics").await.body.to_vec()).expect("a text");
    let wanted = [
        ("scope_container_memory_bytes{container=", " 2048.0"),
        ("scope_edge_open_connections{client=", " 3.0"),
        (r#"scope_problems{severity="critical"}"#, " 0.0"),
        (r#"scope_problem{subject="a\"_ HELP b",kind="paused",severity="warning",silenced="false"}"#, " 1.0"),
    ];
    for (start, end) in wanted {
        assert!(text.lines().any(|line| line.starts_with(start) && line.ends_with(end)), "{start} in {text}");
    }
}
