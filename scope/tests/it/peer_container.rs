//! Tests the requests with which `scope launch --container` creates the container.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::command::{run, said, scope};
use crate::fake_docker::FakeDocker;

/// An address of this machine that nobody uses.
fn free_address() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    listener.local_addr().expect("a bound socket")
}

fn launch(docker: &FakeDocker, state_dir: &Path, address: SocketAddr) -> Command {
    let mut command = scope("launch", state_dir);
    command.args(["--container", "--http-addr", &address.to_string()]).env_remove("DOCKER_HOST");
    command.arg(format!("--docker-host=unix://{}", docker.socket().display()));
    command
}

#[test]
fn the_container_gets_the_host_and_only_the_needed_capabilities() {
    let address = free_address();
    let directory = tempfile::tempdir().expect("a directory");
    let docker = FakeDocker::start(address, json!({ "SecurityOptions": ["name=seccomp,profile=default"] }));
    let state_dir = directory.path().join("state");
    let mut command = launch(&docker, &state_dir, address);
    let secret =
        Command::new(env!("CARGO_BIN_EXE_scope")).args(["secret", "new"]).output().expect("cargo has built scope");
    let secret = String::from_utf8(secret.stdout).expect("a secret").trim().to_owned();
    let output = run(command.env("SCOPE_SECRET", &secret).env("SCOPE_LOG", "debug").arg("db1"));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));

    let requests = docker.requests();
    let targets: Vec<_> =
        requests.iter().map(|request| request.target.split(['?']).next().unwrap_or_default()).collect();
    let image = targets[3].trim_start_matches("GET /images/").trim_end_matches("/json");
    let look_up = format!("GET /images/{image}/json");
    let expected = [
        "GET /info",
        "GET /containers/weavescope/json",
        "GET /containers/weavescope-replaced/json",
        &look_up,
        "POST /images/create",
        "POST /containers/create",
        "POST /containers/weavescope/start",
    ];
    assert_eq!(targets[..expected.len()], expected);
    assert!(image.starts_with("localhost/scope:"), "{image}");
    let program = fs::read(env!("CARGO_BIN_EXE_scope")).expect("cargo has built scope");
    let mut archive = tar::Archive::new(&requests[4].body[..]);
    let packed = archive.entries().expect("an archive").map(|entry| entry.expect("a complete entry"));
    let packed = packed.filter(|entry| entry.path().is_ok_and(|path| path == Path::new("usr/bin/scope")));
    assert_eq!(packed.map(|entry| entry.size()).collect::<Vec<_>>(), [program.len() as u64]);

    let socket = docker.socket().display().to_string();
    let state_dir = state_dir.display().to_string();
    let secret_file = format!("{state_dir}/container-{}.secret", image.trim_start_matches("localhost/scope:"));
    let mut capabilities = vec![
        "CHOWN",
        "DAC_OVERRIDE",
        "KILL",
        "SETGID",
        "SETUID",
        "NET_BROADCAST",
        "NET_ADMIN",
        "NET_RAW",
        "SYS_PTRACE",
        "SYS_ADMIN",
    ];
    capabilities.extend(node::probe::connections::ebpf::needs_locked_memory().then_some("SYS_RESOURCE"));
    let expected = json!({
        "Image": image,
        "Cmd": [
            "/usr/bin/scope", "launch", format!("--state-dir={state_dir}"), format!("--secret-file={secret_file}"),
            format!("--http-addr={address}"), format!("--docker-host=unix://{socket}"), "db1",
        ],
        "Env": ["SCOPE_LOG=debug"],
        "HostConfig": {
            "NetworkMode": "host",
            "PidMode": "host",
            "UTSMode": "host",
            "UsernsMode": "host",
            "CgroupnsMode": "host",
            "RestartPolicy": { "Name": "unless-stopped" },
            "ReadonlyRootfs": true,
            "Privileged": false,
            "SecurityOpt": ["apparmor=unconfined", "label=disable"],
            "CapDrop": ["ALL"],
            "CapAdd": capabilities,
            "Binds": [format!("{state_dir}:{state_dir}"), "/sys/fs/cgroup:/sys/fs/cgroup:ro"],
            "Mounts": (["/etc/hosts", &socket].map(
                |path| json!({ "Type": "bind", "Source": path, "Target": path, "ReadOnly": true })
            )),
        },
    });
    assert_eq!(serde_json::from_slice::<Value>(&requests[5].body).expect("JSON"), expected);
    let stored = fs::read_to_string(secret_file).expect("the secret for the container");
    assert_eq!(stored, secret);
}

#[test]
fn a_container_that_cannot_start_is_removed() {
    let directory = tempfile::tempdir().expect("a directory");
    let used = TcpListener::bind("127.0.0.1:0");
    let used = used.expect("a free port");
    let docker = FakeDocker::start(used.local_addr().expect("a bound socket"), json!({}));
    let output = run(&mut launch(&docker, directory.path(), free_address()));
    assert_eq!(output.status.code(), Some(1));
    assert!(said(&output).contains("cannot start the container"), "{}", said(&output));
    let requests = docker.requests();
    assert!(requests.iter().any(|request| request.target.starts_with("DELETE /containers/a?")), "{}", said(&output));
}

#[test]
fn a_runtime_without_root_permissions_is_refused() {
    let address = free_address();
    let directory = tempfile::tempdir().expect("a directory");
    let docker = FakeDocker::start(address, json!({ "SecurityOptions": ["name=seccomp", "name=rootless"] }));
    let output = run(&mut launch(&docker, directory.path(), address));
    assert_eq!(output.status.code(), Some(1));
    assert!(said(&output).contains("without root permissions"), "{}", said(&output));
    assert_eq!(docker.requests().len(), 1);
}

#[test]
fn every_reason_why_no_container_can_start_has_a_solution() {
    let directory = tempfile::tempdir().expect("a directory");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let used = listener.local_addr().expect("a bound socket").to_string();
    let docker = FakeDocker::start(free_address(), json!({}));
    let socket = format!("unix://{}", docker.socket().display());
    let cases: [(&[&str], &str); 5] = [
        (&["--docker-host", "unix:///missing/docker.sock"], "--docker-host"),
        (&["--docker-host", "tcp://10.0.0.1:2375"], "unix:///PATH"),
        (&["--docker-host", &socket, "--http-addr", &used], "--http-addr"),
        (&["--docker-host", &socket, "--http-addr", ":0"], "--http-addr"),
        (&["--docker-host", &socket, "--secret-file", "/missing/join.secret"], "/missing/join.secret does not exist"),
    ];
    for (arguments, solution) in cases {
        let output = run(scope("launch", directory.path()).arg("--container").args(arguments));
        assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", said(&output));
        assert!(said(&output).contains(solution), "{arguments:?}: {}", said(&output));
    }
    assert!(docker.requests().iter().all(|request| request.target.starts_with("GET ")), "nothing was changed");
}
