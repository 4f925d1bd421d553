//! Checks that short connections are counted correctly.

use serde_json::Value;
use testkit::lab;
use testkit::logs::note;
use testkit::wait::{ensure, wait_for};

use super::check::edge_between;
use super::mode::Mode;
use super::row::Row;
use super::rows::one_host::SHORT_LIVED;

/// Largest allowed error of the count, in percent. The count is too low if connections are missed, and too high if some are
/// counted twice.
const OFF_MAX: f64 = 1.0;

#[test]
fn a_thousand_connections_per_second_are_counted_with_one_percent_error_310() {
    let lab = lab!();
    let Row { world, .. } = SHORT_LIVED;
    let world = world(&lab);
    let peers = world.launch(Mode::Full);
    let api = peers[0].api();
    api.wait_source("ebpf", &["ok"]);

    let docker = world.docker();
    let to = format!("{}:80", docker.address("server", "bridge", "IPAddress"));
    docker.run("client", &[], &["traffic", "connect", &to, "1000", "1", "10"]);
    let made = wait_for("the client's count", || {
        let said = docker.docker(&["logs", "client"]);
        said.strip_prefix("made ").and_then(|count| count.parse::<u32>().ok()).ok_or(said)
    });
    assert!(made > 9_000, "the client opened only {made} of 10,000 connections");

    let edge = wait_for("the edge with its count", || {
        let edge = edge_between(&api, &world, "client", "server")?;
        let off = (100.0 * counted(&edge) / f64::from(made) - 100.0).abs();
        ensure(off <= OFF_MAX, || format!("of {made}: {edge}"))?;
        Ok(edge)
    });
    note(&format!("the client opened {made} connections of 1 ms, the map counted {}", counted(&edge)));
    assert!(edge["seenBy"].as_array().is_some_and(|seen| seen.iter().any(|by| by == "eBPF")), "{edge}");
    let source = api.source("ebpf").expect("the source exists");
    // The kernel skips a run of the BPF program if it has interrupted another run on the same CPU. So a busy machine always has
    // a few losses. They include the runs for other test hosts.
    let lost = source["lost"].as_f64().expect("eBPF counts its losses");
    assert!(100.0 * lost / f64::from(made) <= OFF_MAX, "{source}");
}

fn counted(edge: &Value) -> f64 {
    edge["opened"].as_f64().unwrap_or_default()
}
