//! Tests how long an edge stays on the map after its last connection.

use std::time::{Duration, Instant};

use testkit::lab;
use testkit::logs::measured;
use testkit::peers::api::Api;
use testkit::peers::peer;
use testkit::wait::{ensure, holds_for, wait_for};

use super::check::{container_edges, edge_between};
use super::mode::Mode;
use super::world::{World, run_server};

/// Duration of the only connection of an edge, in seconds.
const OPEN_S: u64 = 3;

/// Interval between the connections of a client that reconnects again and again, in seconds.
const RETURN_S: &str = "2";
/// Time for which the edge of the returning client is watched: seven connections.
const WATCHED: Duration = Duration::from_secs(15);

#[test]
fn an_edge_fades_after_its_last_connection_and_does_not_flicker_between_connections() {
    peer::at_double_speed();
    let lab = lab!();
    let world = World::with_docker(&lab, &["alpha"]);
    let docker = world.docker();
    run_server(docker, "server", &[], 80);
    let to = format!("{}:80", docker.address("server", "bridge", "IPAddress"));
    let peers = world.launch(Mode::Full);
    let api = peers[0].api();
    // On a slow machine, loading the eBPF program takes longer than the connection of `passing` lasts.
    api.wait_source("ebpf", &["ok"]);
    docker.run("returning", &[], &["traffic", "every", &to, RETURN_S]);
    docker.run("passing", &[], &["traffic", "once", &to, &OPEN_S.to_string()]);

    let opened = Instant::now();

    let is_fading = |client: &str| {
        let edge = edge_between(&api, &world, client, "server")?;
        edge["fading"].as_bool().ok_or_else(|| edge.to_string())
    };
    wait_for("the edge of an open connection", || {
        ensure(!is_fading("passing")?, || "it fades while the connection is open".to_owned())
    });
    wait_for("the edge of a client that returns", || has_edge(&api, &world, "returning"));
    wait_for("the fading edge", || ensure(is_fading("passing")?, || "it does not fade".to_owned()));
    measured("an edge fades after its connection opened", opened.elapsed());
    has_edge(&api, &world, "passing").expect("a fading edge is still on the map");
    holds_for("the edge of a client that returns", WATCHED, || has_edge(&api, &world, "returning"));
    wait_for("the end of the faded edge", || {
        ensure(has_edge(&api, &world, "passing").is_err(), || "it is still there".to_owned())
    });
}

/// Checks that the map has the edge from a container to `server`.
fn has_edge(api: &Api, world: &World, client: &str) -> Result<(), String> {
    let edges = container_edges(&api.view("containers")?, world);
    ensure(edges.contains(&(client.to_owned(), "server".to_owned())), || format!("{edges:?}"))
}
