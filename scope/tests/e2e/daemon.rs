//! Tests a peer while the Docker daemon stops and starts.

use testkit::hosts::chain;
use testkit::lab;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::ensure;

#[test]
fn a_killed_daemon_is_reported_and_its_containers_return_after_its_restart() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut docker = Dockerd::start(&host);
    chain::start(&docker);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    api.wait_view("containers", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));

    docker.kill();
    let source = api.wait_source("docker", &["degraded", "off"]);
    assert_has_reason(&source);
    api.view("containers").expect("the peer serves the map without the daemon");
    api.wait_view("hosts", |view| view.has(&["alpha"]));

    docker.serve();
    api.wait_source("docker", &["ok"]);
    api.wait_view("containers", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));
    docker.run("new", &["--network", "shop"], &["sleep", "100000"]);
    api.wait_view("containers", |view| view.has(&["new"]));
    docker.docker(&["rm", "--force", "new"]);
    api.wait_view("containers", |view| {
        ensure(view.find("new").is_err(), || "the removed container is still on the map".to_owned())
    });
}

#[test]
fn a_daemon_that_starts_after_the_peer_is_found() {
    let lab = lab!();
    let host = lab.host("alpha");
    let peer = Peer::launch(&host, &[]);
    let source = peer.api().wait_source("docker", &["degraded", "off"]);
    assert_has_reason(&source);

    let docker = Dockerd::start(&host);
    docker.run("db1", &[], &["sleep", "100000"]);
    peer.api().wait_view("containers", |view| view.has(&["db1"]));
    peer.api().wait_source("docker", &["ok"]);
}

#[test]
fn with_no_docker_the_map_shows_processes_and_container_ids() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let id = docker.run("db1", &[], &["sleep", "100000"]);
    let peer = Peer::launch(&host, &["--no-docker"]);

    peer.api().wait_view("processes?unconnected=show", |view| view.has(&["dockerd", "sleep"]));
    let source = peer.api().wait_source("docker", &["off"]);
    assert_has_reason(&source);
    // The cgroup contains the container's id, but not its name.
    let containers = peer.api().wait_view("containers", |view| view.has(&[&id[..12]]));
    assert!(containers.find("db1").is_err(), "the name is unknown without Docker's API: {:?}", containers.labels());
}

#[track_caller]
fn assert_has_reason(source: &serde_json::Value) {
    let reason = source["reason"].as_str().unwrap_or_default();
    assert!(!reason.is_empty(), "a source that is not ok gives a reason: {source}");
}
