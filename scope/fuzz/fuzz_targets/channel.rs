//! Decodes any bytes as a message from the sandboxed process to the privileged process, and runs the privileged code that processes its
//! content.
//!
//! A fuzzer can hardly guess the names of fields, so the first byte chooses a sample message, or none. The rest are edits: a position and
//! its new byte. Without a sample, the rest is the message.
#![no_main]

use std::sync::LazyLock;
use std::time::Duration;

use diagnosis::{LogDetector, LogReading, LogRequest, Moment};
use libfuzzer_sys::fuzz_target;
use node::channel::{ToPrivileged, Wanted, decode, encode};
use serde_json::json;
use topology::model::fact::{Container, ContainerState, Fact};
use topology::model::graph::{FactChange, HostGraph};
use topology::{ContainerId, HostId, Timestamp, Timing};

const NOW: Moment = Moment { uptime: Duration::from_secs(100), at: Timestamp(1 << 40) };

static SAMPLES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let inquiry =
        json!({ "workload": "a/db", "since": NOW.at, "is_suspect": true, "is_waiting": true, "containers": ["db"] });
    let logs = json!({ "inquiries": [inquiry] });
    let samples = [
        json!({ "Wanted": { "closed_ports": [80], "logs": logs } }),
        json!({ "Internet": { "networks": [["8.8.8.0", 24], ["2001:db9::", 32]], "rules": [] } }),
        json!({ "Hints": { "public_names": ["a.test"], "has_other_hosts": true, "offers": { "main": ["b", "watches"] } } }),
        json!({ "Checks": { "servers": [[1, 80, "10.0.0.1"]], "destinations": [[1, "10.0.0.1:80"]] } }),
        json!({ "Started": { "mesh": { "pid": 7, "listen": ["[::]:4030"] }, "sandbox_gaps": ["none"] } }),
        json!({ "Revocations": ["v4.public.a"] }),
    ];
    samples
        .map(|sample| encode(&serde_json::from_value::<ToPrivileged>(sample).expect("a message")).split_off(4))
        .into()
});

fuzz_target!(|input: &[u8]| {
    let [number, rest @ ..] = input else { return };
    let sample = SAMPLES.get(usize::from(*number) % (SAMPLES.len() + 1));
    match decode(&sample.map_or_else(|| rest.to_vec(), |sample| edited(sample, rest))) {
        Ok(ToPrivileged::Wanted(wanted)) => evaluate_logs(&wanted),
        Ok(ToPrivileged::Internet(internet)) => {
            for address in ["8.8.8.8", "2001:db9::1"] {
                let _ = internet.contains(address.parse().expect("an address"), &["a.test"]);
            }
        }
        _ => {}
    }
});

fn edited(sample: &[u8], edits: &[u8]) -> Vec<u8> {
    let mut bytes = sample.to_vec();
    for &[position, byte] in edits.as_chunks().0 {
        bytes[usize::from(position) % sample.len()] = byte;
    }
    bytes
}

fn evaluate_logs(wanted: &Wanted) {
    let id = ContainerId::new("db").expect("an ID");
    let mut graph = HostGraph::new(HostId::new("a").expect("an ID"));
    graph.apply([FactChange::put(Fact::Container(Container {
        name: "db".into(),
        state: ContainerState::Running,
        ..Container::new(id.clone())
    }))]);
    let mut detector = LogDetector::default();
    detector.plan(NOW, &Timing::REAL, &graph, &wanted.logs);
    assert!(detector.requests().iter().all(|LogRequest { container, .. }| *container == id));
    let line = logs::Line { time: NOW.at.exact(), text: "ERROR secret".to_owned(), ..logs::Line::default() };
    let findings = detector.take(NOW, &[LogReading { lines: vec![line], has_start: true, ..LogReading::empty(id) }]);
    assert!(!format!("{findings:?}").contains("secret"));
}
