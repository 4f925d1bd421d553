//! Records the facts of real hosts for `bench-merge`. `benches/src/throughput/recorded.rs` explains the file.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use history::recording::{Recording, Replay};
use rustix::process::Signal;
use serde_json::json;
use testkit::hosts::lab::Lab;
use testkit::peers::peer;
use topology::model::graph::HostGraph;
use topology::{Cluster, HostId, Timestamp};

use crate::{load, warm_up};

const CHECKOUT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The period of the load.
const LENGTH_MS: u64 = 60_000;

/// Changes of one host within this time count as one.
const STEP_MS: usize = 250;

/// Reads the changes from the history of one peer.
pub(crate) fn record() {
    let lab = Lab::named("mesh-cost.record-facts");
    let load = load::named("mixed");
    let hosts = load::hosts(&lab, load.hosts);
    let _running = (load.start)(&hosts);
    let mut mesh = load::launch(hosts, &peer::program(), "info");
    thread::sleep(warm_up());
    let start = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    thread::sleep(Duration::from_millis(LENGTH_MS) + Duration::from_secs(5));
    let own = HostId::new(&mesh.peers[0].api().wait_member("host0").id).expect("the id of a peer");
    mesh.peers[0].process().signal(Signal::TERM);
    mesh.peers[0].process().wait_exit();
    // SQLite resolves the links in a path, and would leave the host's file system.
    let copy = tempfile::NamedTempFile::new().expect("a temporary file");
    let file = mesh.hosts[0].namespaces().path(&format!("{}/front/history.sqlite", peer::STATE_DIR));
    fs::copy(file, &copy).expect("the peer has recorded its map");
    let mut replay = Replay::new(Arc::new(Recording::new(copy.path().into(), u64::MAX, own)));

    let mut text = String::new();
    let mut before = Cluster::default();
    for at in (start..start + LENGTH_MS).step_by(STEP_MS) {
        let now = replay.go_to(Timestamp(at)).expect("the history is readable").cluster;
        for (number, (id, host)) in now.hosts().enumerate() {
            let old = before.host(id).map_or_else(|| HostGraph::new(id.clone()).into(), |old| old.graph.clone());
            let changes = host.graph.changed_keys(&old).into_iter().map(|key| (key.to_string(), host.graph.fact(&key)));
            let changes = Vec::from_iter(changes);
            if !changes.is_empty() {
                text += &(json!([number, changes]).to_string() + "\n");
            }
        }
        before = now;
    }
    // The file must not describe this machine.
    let kernel = before.hosts().next().map(|(_, host)| host.graph.host.kernel.clone()).expect("a host");
    let checkout = Path::new(CHECKOUT).canonicalize().expect("the checkout exists");
    let text = text.replace(&*checkout.to_string_lossy(), "/src/scope").replace(&kernel, "Linux");
    println!("{} changes of {} hosts", text.lines().count(), before.hosts().len());
    fs::write(checkout.join("benches/recordings/mixed.jsonl"), text).expect("the checkout is writable");
}
