//! Tests of a host with several container runtimes.

use testkit::lab;
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::podman::Podman;
use testkit::wait::ensure;

#[test]
fn a_stopped_docker_hides_neither_its_own_running_containers_nor_those_of_podman() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut docker = Dockerd::start(&host);
    let podman = Podman::start(&host);
    docker.run("by-docker", &[], &["sleep", "100000"]);
    podman.run("by-podman", &["sh", "-c", "busybox seq 3; exec sleep 100000"]);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    api.wait_view("containers", |view| view.has(&["by-docker", "by-podman"]));
    for source in ["docker", "podman"] {
        api.wait_source(source, &["ok"]);
    }
    let scope =
        |command, arguments: &[&str]| String::from_utf8(peer::run(&host, command, arguments).stdout).expect("text");
    let exec = ["-u", "12", "-w", "/proc", "-e", "A=b", "by-podman", "sh", "-c", "echo $(busybox id -u) $PWD $A"];
    assert_eq!(scope("exec", &exec), "12 /proc b\n");
    // podman gives the same time to these lines.
    assert_eq!(scope("logs", &["--timestamps", "by-podman"]).lines().count(), 3);

    docker.kill();
    let source = api.wait_source("docker", &["off"]);
    assert!(source["reason"].as_str().unwrap_or_default().contains("shown as they were at"), "{source}");
    podman.podman(&["rename", "by-podman", "renamed"]);
    api.wait_view("containers", |view| view.has(&["by-docker", "renamed"]));
    podman.podman(&["rm", "--force", "--time=0", "renamed"]);
    api.wait_view("containers", |view| {
        view.has(&["by-docker"])?;
        ensure(view.find("renamed").is_err(), || "the removed container is still on the map".to_owned())
    });
}

#[test]
fn the_podman_of_a_user_names_the_containers_of_this_user() {
    let lab = lab!();
    let host = lab.host("alpha");
    let podman = Podman::start_rootless(&host, 1600);
    podman.run("of-user", &["sleep", "100000"]);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_view("containers", |view| view.has(&["of-user"]));
    peer.api().wait_source("podman-1600", &["ok"]);
    podman.podman(&["kill", "of-user"]);
    peer.api().wait_view("containers?stopped=stopped", |view| view.has(&["of-user"]));
}
