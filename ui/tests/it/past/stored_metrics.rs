//! `/api/history/metrics`.

use topology::model::clock_offset::ClockOffset;
use topology::model::metrics::{MetricBlock, ProcessMetrics};

use super::*;
use crate::hosts::{HostOptions, TestHost, TestMesh};

async fn host(id: &str, mesh: &TestMesh, history: History) -> TestHost {
    TestHost::start(id, mesh, HostOptions { view_without_login: true, history, ..HostOptions::default() }).await
}

/// The stored metrics of process 3 of host a, as host b shows them. The clock of a is a minute ahead.
async fn shown_by_b(mesh: &TestMesh) -> Value {
    let stores = Stores::new("peer-b");
    let mut viewer = host("peer-b", mesh, stores.history()).await;
    viewer.served.write(|writer| writer.set_clock(&peer(), ClockOffset::between(at(60), at(0))));
    let path = format!("/api/history/metrics/processes/peer-a%3B3?from={}&to={}", at(0), at(40));
    viewer.served.get(&path).await.json()
}

#[tokio::test]
async fn the_metrics_of_a_node_come_from_its_host_with_converted_times() {
    let mesh = TestMesh::default();
    let stores = Stores::new("peer-a");
    let mut owner = host("peer-a", &mesh, stores.history()).await;
    for second in (45..=120).step_by(15) {
        owner.served.measure(MetricBlock::Processes(ProcessMetrics {
            at: at(second),
            pids: vec![3],
            cpu: vec![100],
            memory_kib: vec![1],
            open_files: vec![1],
        }));
        stores.record(second, &owner.served);
    }
    let response = shown_by_b(&mesh).await;
    let metrics = response["metrics"].as_array().unwrap_or_else(|| panic!("{response}"));
    let cpu = metrics.iter().find(|series| series["id"] == "process_cpu_usage_percent").expect("the CPU usage");
    assert_eq!(
        cpu["samples"],
        json!([0, 15, 30].map(|second| json!({ "date": at(second).to_string(), "value": 1.0 })))
    );
    assert_eq!(response["problem"], Value::Null);
}

#[tokio::test]
async fn the_period_of_a_removed_container_includes_the_time_of_its_predecessors() {
    let (served, _stores) = recorded().await;
    let response = served.get(&format!("{}?timestamp={}", container_path("/api/history/metrics", 'e'), at(15))).await;
    assert_eq!(response.json()["from"], at(0).to_string());
}

#[tokio::test]
async fn if_the_host_has_no_response_the_reason_is_named() {
    let mesh = TestMesh::default();
    let unreachable = shown_by_b(&mesh).await;
    assert!(unreachable["problem"].is_string() && unreachable["metrics"].is_array(), "{unreachable}");
    let _owner = host("peer-a", &mesh, History::default()).await;
    let response = shown_by_b(&mesh).await;
    assert!(response["problem"].as_str().is_some_and(|problem| problem.contains("--history 0")), "{response}");
}
