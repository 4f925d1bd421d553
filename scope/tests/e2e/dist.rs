//! Tests the program that `make dist` builds. `make test` skips these tests, because the build takes long. `make test-dist` runs
//! them.

use std::fs;
use std::path::PathBuf;

use testkit::lab;
use testkit::logs::built_by;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;

#[test]
fn the_program_needs_no_other_file_and_finds_docker_by_name() {
    let lab = lab!();
    let host = lab.host("alpha");
    let settings = r#"{ "hosts": ["unix:///var/run/docker.sock", "tcp://127.0.0.1:2375"] }"#;
    let docker = Dockerd::start_with(&host, settings);
    docker.run("web", &[], &["sleep", "100000"]);
    let program = host.namespaces().path("/run/empty/scope");
    fs::create_dir(program.parent().expect("a directory")).expect("a host's own /run is writable");
    fs::copy(released(), &program).expect("/run has room");
    let version = host.run("chroot", &["/run/empty", "/scope", "version"]);
    assert!(version.contains("page, ebpf, static"), "{version}");

    let peer = Peer::launch_program(&host, "/run/empty/scope", &["--docker-host", "tcp://localhost:2375"]);
    peer.api().wait_view("containers", |view| view.has(&["web"]));
}

#[test]
fn the_image_runs_the_program() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/Dockerfile");
    let program = released();
    let context = program.parent().expect("a directory").to_string_lossy();
    docker.docker(&["build", "--tag", "scope", "--file", file, &context]);
    assert!(docker.docker(&["run", "--rm", "scope", "version"]).contains("static"));
}

fn released() -> PathBuf {
    built_by("make dist", "dist/scope")
}
