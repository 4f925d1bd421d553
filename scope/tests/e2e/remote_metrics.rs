//! Tests that metrics travel between hosts only while somebody looks at them, and also through a one-way firewall.

use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::lab;
use testkit::logs::measured;
use testkit::peers::api::{Api, parent};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::Peer;
use testkit::wait::{ensure, holds_for, wait_for};

/// Time in which a host reads its metrics several times.
const SEVERAL_ROUNDS: Duration = Duration::from_secs(5);

#[test]
fn metrics_cross_the_mesh_only_for_a_viewer() {
    let lab = lab!();
    let mesh = Mesh::launch(&lab, &["alpha", "beta"], &["--no-docker"]);
    let [alpha, beta] = [0, 1].map(|peer| mesh.peers[peer].api());
    // The cost of a source is part of the metrics, and `/api/probes` does not count as a viewer.
    let has_metrics = |api: &Api, host| Ok::<_, String>(api.source_of(host, "process")?["cpuPercent"].is_number());
    wait_for("both hosts to know each other, and to have measured their sources", || {
        has_metrics(&alpha, "beta").and(has_metrics(&beta, "alpha"))?;
        ensure(has_metrics(&alpha, "alpha")? && has_metrics(&beta, "beta")?, || "no costs".to_owned())
    });
    holds_for("no metrics without a viewer", SEVERAL_ROUNDS, || {
        for path in ["/healthz", "/metrics", "/api", "/api/peers", "/api/topology"] {
            alpha.get(path)?;
        }
        ensure(!has_metrics(&alpha, "beta")? && !has_metrics(&beta, "alpha")?, || "metrics arrived".to_owned())
    });

    wait_metrics(&alpha, "beta");
    assert_eq!(
        (has_metrics(&alpha, "beta"), has_metrics(&beta, "alpha")),
        (Ok(true), Ok(false)),
        "only alpha has a viewer"
    );
}

#[test]
fn a_host_behind_a_one_way_firewall_shows_its_metrics_on_neighbours_and_on_other_hosts() {
    let lab = lab!();
    // On the rings of nine peers, each one has at most four neighbours.
    let hosts = ["a", "b", "c", "d", "e", "f", "g", "h", "hidden"].map(|name| lab.host(name));
    hosts[8].drop_incoming_mesh_connections();
    let mesh = Mesh::on(hosts.into(), &["--no-docker"]);
    let viewers: Vec<Api> = mesh.peers[..8].iter().map(Peer::api).collect();
    for is_neighbour in [true, false] {
        let viewer = wait_for("a viewer", || {
            let viewer = viewers.iter().find(|api| has_link(api, "hidden") == Some(is_neighbour));
            viewer.ok_or_else(|| format!("no peer with is_neighbour = {is_neighbour}"))
        });
        let asked = Instant::now();
        wait_metrics(viewer, "hidden");
        measured("the first metrics of a host behind a firewall", asked.elapsed());
    }
}

/// Whether a peer has a link to the peer on `host`. `None` if it does not know that peer.
fn has_link(api: &Api, host: &str) -> Option<bool> {
    let response = api.json("/api/peers").ok()?;
    let peer = response["peers"].as_array()?.iter().find(|peer| peer["host"] == host)?;
    Some(peer["link"].is_object())
}

/// Looks at the map of a peer until a process of `host` has metrics.
#[track_caller]
fn wait_metrics(viewer: &Api, host: &str) {
    viewer.wait_view("processes?unconnected=show", |view| {
        let mut of_host = view.nodes.values().filter(|node| parent(node, "hosts") == Some(host));
        ensure(of_host.any(has_memory), || format!("no process of {host} has metrics"))
    });
}

fn has_memory(node: &Value) -> bool {
    let mut metrics = node["metrics"].as_array().into_iter().flatten();
    metrics.any(|metric| metric["label"] == "Memory" && metric["value"].as_f64() > Some(0.0))
}
