//! Measures what the objects of a large cluster cost three peers. The objects are in a real API server, and no pod runs.
//!
//! | variable | default | meaning |
//! | --- | --- | --- |
//! | `WORKLOADS` | 1000 | number of Deployments. Each has a Service, an `EndpointSlice` and five pods |
//! | `STORM_SECONDS` | 60 | duration of the storm, in which the pods get Warning events as fast as the API server takes them |
//! | `UNSCHEDULED` | 0 | 1 if no pod has a node, so that the watcher publishes all. Otherwise each peer has a third of them |
//! | `MEASURED_PROGRAM` | | absolute path of another build of scope |

use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use costs::setting;
use costs::usage::Usage;
use serde_json::{Value, json};
use testkit::hosts::lab::Lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::Peer;
use testkit::peers::service::FEW_SOURCES;
use testkit::runtimes::kubernetes::{ControlPlane, KUBECONFIG};
use testkit::wait::{ensure, wait_for};
use topology::Timestamp;

const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

/// A peer returns freed memory to the kernel within this time. By then, the watcher has also reported that the workloads have no pods.
const MEMORY_SETTLES: Duration = Duration::from_secs(75);

fn main() {
    let lab = Lab::named("kubernetes-cost");
    let master = lab.host("master");
    let hosts = NODES.map(|name| lab.host(name));
    let plane = ControlPlane::start(&master);
    hosts.iter().for_each(|host| plane.admit(host));
    plane.kubectl("create serviceaccount default");
    let without_peers = watches(&plane);
    let mut peers = Mesh::launch_on(&hosts, &[&FEW_SOURCES[..], &["--kubeconfig", KUBECONFIG]].concat());
    let before = memory(&mut peers);
    println!("watches of {} peers: {}", NODES.len(), watches(&plane) - without_peers);

    let count = setting("WORKLOADS", 1000);
    for numbers in Vec::from_iter(0..count).chunks(50) {
        plane.apply(&Vec::from_iter(numbers.iter().flat_map(|number| objects(*number))));
        eprintln!("created {} of {count} workloads", numbers[numbers.len() - 1] + 1);
    }
    let after = memory(&mut peers);
    let api = peers[0].api();
    let is_watcher =
        |node: &&str| api.source_of(node, "kubernetes").is_ok_and(|source| source["mode"] == "whole cluster");
    let watcher = NODES.iter().position(is_watcher).expect("a watcher");
    for (index, (before, after)) in before.iter().zip(after).enumerate() {
        let (role, target) = if index == watcher { ("the watcher", 60) } else { ("another peer", 20) };
        println!(
            "memory of {role}: {before:.1} MB, and {:+.1} MB with the objects (target: +{target} MB)",
            after - before
        );
    }

    wait_services(&peers[(watcher + 1) % NODES.len()].api(), count);
    storm(&plane, &mut peers, watcher, count);
    drop(peers.remove(watcher));
    let killed_at = Instant::now();
    plane.apply(&objects(count + 1));
    peers.iter().for_each(|peer| wait_services(&peer.api(), count + 2));
    println!("takeover after SIGKILL: {:.1} s (target: 30 s)", killed_at.elapsed().as_secs_f64());
}

/// Ends with one more workload.
fn storm(plane: &ControlPlane, peers: &mut [Peer], watcher: usize, count: u64) {
    let other = (watcher + 1) % NODES.len();
    let pids = [watcher, other].map(|index| peers[index].process().pid().expect("it runs"));
    let before = pids.map(Usage::of);
    let bytes_before = received_bytes(pids[1]);
    let began = Instant::now();
    let mut events = 0;
    while began.elapsed().as_secs() < setting("STORM_SECONDS", 60) {
        plane.apply(&Vec::from_iter((events..events + 500).map(|serial| event(serial, serial % count))));
        events += 500;
    }
    let seconds = began.elapsed().as_secs_f64();
    println!("storm: {events} events in {seconds:.0} s");
    for ((role, pid), before) in ["the watcher", "another peer"].into_iter().zip(pids).zip(before) {
        let after = Usage::of(pid);
        let percent = 100.0 * after.cpu.saturating_sub(before.cpu).as_secs_f64() / seconds;
        let growth = (after.resident_bytes as f64 - before.resident_bytes as f64) / 1e6;
        println!("  {role}: {percent:.1} % of a core, {growth:+.1} MB");
    }
    let rate = (received_bytes(pids[1]) - bytes_before) as f64 / seconds / 1e3;
    println!("  all traffic to another peer: {rate:.1} KB/s (budget of the objects: 4 KB/s)");
    let created_at = Instant::now();
    plane.apply(&objects(count));
    wait_services(&peers[other].api(), count + 1);
    println!("  a new Service right after it: {:.1} s", created_at.elapsed().as_secs_f64());
}

fn event(serial: u64, workload: u64) -> Value {
    let now = Timestamp(UNIX_EPOCH.elapsed().expect("a clock").as_secs() * 1000).to_string();
    json!({
        "apiVersion": "v1", "kind": "Event", "metadata": { "name": format!("storm-{serial}") },
        "involvedObject": { "kind": "Pod", "namespace": "default", "name": format!("app-{workload}-7d4b9c8f6d-bbbbb") },
        "type": "Warning", "reason": "Unhealthy", "message": "Readiness probe failed: HTTP probe failed with statuscode: 503",
        "firstTimestamp": now, "lastTimestamp": now,
    })
}

/// The bytes that the host of a process has received from others.
fn received_bytes(pid: u32) -> u64 {
    let table = std::fs::read_to_string(format!("/proc/{pid}/net/dev")).expect("it runs");
    let interfaces = table.lines().filter_map(|line| line.split_once(':')).filter(|(name, _)| name.trim() != "lo");
    interfaces.filter_map(|(_, counters)| counters.split_whitespace().next()?.parse::<u64>().ok()).sum()
}

fn wait_services(api: &Api, count: u64) {
    wait_for("the Services", || {
        let found = api.view("services?system=application")?.labels().len();
        ensure(found as u64 == count, || found.to_string())
    });
}

/// The resident memory of each peer, in MB.
fn memory(peers: &mut [Peer]) -> Vec<f64> {
    sleep(MEMORY_SETTLES);
    peers.iter_mut().map(|peer| Usage::of(peer.process().pid().expect("it runs")).resident_bytes as f64 / 1e6).collect()
}

/// The number of open watches, from the metrics of the API server.
fn watches(plane: &ControlPlane) -> i64 {
    let metrics = plane.kubectl("get --raw /metrics");
    let lines = metrics
        .lines()
        .filter(|line| line.starts_with("apiserver_longrunning_requests{") && line.contains(r#"verb="WATCH""#));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<i64>().ok()).sum()
}

fn objects(number: u64) -> Vec<Value> {
    let name = format!("app-{number}");
    let labels = json!({ "app": name, "pod-template-hash": "7d4b9c8f6d" });
    let containers = json!([{ "name": "main", "image": "app:1" }]);
    let pod_name = |replica: u64| format!("{name}-7d4b9c8f6d-bbbb{}", ["b", "c", "d", "f", "g"][replica as usize]);
    let pod = |replica: u64| {
        let node = if setting("UNSCHEDULED", 0) == 1 { "" } else { NODES[(number + replica) as usize % NODES.len()] };
        let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-7d4b9c8f6d"), "uid": name, "controller": true });
        json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": pod_name(replica), "labels": labels, "ownerReferences": [owner] },
            "spec": { "nodeName": node, "containers": containers },
        })
    };
    let endpoint = |replica| {
        let address = format!("10.{replica}.{}.{}", number / 250, 1 + number % 250);
        json!({ "addresses": [address], "targetRef": { "kind": "Pod", "name": pod_name(replica) } })
    };
    let template = json!({ "metadata": { "labels": labels }, "spec": { "containers": containers } });
    let others = [
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name },
            "spec": { "replicas": 5, "selector": { "matchLabels": labels }, "template": template },
        }),
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": name }, "spec": { "selector": labels, "ports": [{ "port": 80 }] } }),
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": { "name": name, "labels": { "kubernetes.io/service-name": name } },
            "endpoints": Vec::from_iter((0..5).map(endpoint)), "ports": [{ "port": 80 }],
        }),
    ];
    others.into_iter().chain((0..5).map(pod)).collect()
}
