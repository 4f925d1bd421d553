//! Tests that metrics travel between hosts only while somebody looks at them.

use std::time::Duration;

use serde_json::Value;

use crate::harness::api::{Api, parent};
use crate::harness::lab::lab;
use crate::harness::mesh::{MEET_BOUND, Mesh};
use crate::harness::wait::{ensure, holds_for, wait_for};

/// Time in which a host reads its gauges several times.
const SEVERAL_ROUNDS: Duration = Duration::from_secs(5);

#[test]
fn gauges_cross_the_mesh_only_for_a_viewer() {
    let lab = lab!();
    let mesh = Mesh::launch(&lab, &["alpha", "beta"], &["--no-docker"]);
    let [alpha, beta] = [0, 1].map(|peer| mesh.peers[peer].api());
    // The cost of a source is part of the gauges, and `/api/probes` does not count as a viewer.
    let has_gauges = |api: &Api, host| Ok::<_, String>(api.source_of(host, "process")?["cpuPercent"].is_number());
    wait_for("both hosts to know each other, and to have measured their sources", MEET_BOUND, || {
        has_gauges(&alpha, "beta").and(has_gauges(&beta, "alpha"))?;
        ensure(has_gauges(&alpha, "alpha")? && has_gauges(&beta, "beta")?, || "no costs".to_owned())
    });
    holds_for("no gauges without a viewer", SEVERAL_ROUNDS, || {
        for path in ["/healthz", "/metrics", "/api", "/api/peers", "/api/topology"] {
            alpha.get(path)?;
        }
        ensure(!has_gauges(&alpha, "beta")? && !has_gauges(&beta, "alpha")?, || "gauges arrived".to_owned())
    });

    alpha.wait_view("processes?unconnected=show", |view| {
        let mut of_beta = view.nodes.values().filter(|node| parent(node, "hosts") == Some("beta"));
        ensure(of_beta.any(has_memory), || "no process of beta has metrics".to_owned())
    });
    assert_eq!(
        (has_gauges(&alpha, "beta"), has_gauges(&beta, "alpha")),
        (Ok(true), Ok(false)),
        "only alpha has a viewer"
    );
}

fn has_memory(node: &Value) -> bool {
    let mut metrics = node["metrics"].as_array().into_iter().flatten();
    metrics.any(|metric| metric["label"] == "Memory" && metric["value"].as_f64() > Some(0.0))
}
