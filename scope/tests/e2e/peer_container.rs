//! Tests `scope launch --container` on hosts with a Docker daemon.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use testkit::command::output;
use testkit::hosts::chain;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{STATE_DIR, binary};
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::podman::Podman;
use testkit::wait::{ensure, holds_for, wait_for};

/// The tested program on the hosts, without its debug information, so that its image is only half as large.
const PROGRAM: &str = "/run/small/scope";

/// Name of the container.
const CONTAINER: &str = "weavescope";

/// Name of the container of an older peer while a newer one starts.
const REPLACED: &str = "weavescope-replaced";

/// Names on the map that belong to a peer itself: its container and its processes.
const PEER: [&str; 3] = [CONTAINER, "scope", "containerd-shim"];

/// The containers of the first test, and the edges between them.
const CONTAINERS: [&str; 6] = ["client", "web", "api", "redis", "remote", "published"];

/// A privileged container gets all capabilities that the kernel knows. runc fails if the machine of the tests lacks one of them. Virtual
/// machines often lack `CAP_SYS_RESOURCE`, so these tests start containers without it.
const LIMITED_RUNC: &str = r#"#!/bin/sh
for argument; do
    [ "$previous" != --bundle ] || sed -i 's/"CAP_SYS_RESOURCE",//g' "$argument/config.json"
    previous=$argument
done
exec runc "$@"
"#;

/// Settings of the Docker daemon to use [`LIMITED_RUNC`].
const LIMITED_SETTINGS: &str =
    r#"{ "runtimes": { "limited": { "path": "/run/limited-runc" } }, "default-runtime": "limited" }"#;

/// Time within which Docker would start the container again, if its restart policy required this.
const RESTART_TIME: Duration = Duration::from_secs(2);

/// The nodes, edges and sources on the map, each as a text. The nodes and edges of the peers themselves are left out.
type Shown = BTreeSet<String>;

#[test]
fn peers_in_containers_show_the_same_map_as_peers_on_the_hosts() {
    let lab = lab!();
    let hosts: Vec<Host> = ["alpha", "beta"].map(|name| boot(&lab, name)).into();
    let [alpha, beta] = [&hosts[0], &hosts[1]].map(Dockerd::start);
    chain::start(&alpha);
    beta.run_server("published", &["--publish", "8080:80"], 80);
    alpha.run_client("remote", &[], &hosts[1].address().to_string(), 8080);

    let mesh = Mesh::launch_on(&hosts, &[]);
    let on_hosts: Vec<_> = mesh.iter().map(|peer| wait_complete(&peer.api())).collect();
    for mut peer in mesh {
        peer.process().signal(Signal::TERM);
        peer.process().wait_exit();
    }

    let seed = hosts[0].address().to_string();
    launch(&hosts[0], PROGRAM, &[]);
    launch(&hosts[1], PROGRAM, &[&seed]);
    for (host, on_host) in hosts.iter().zip(on_hosts) {
        let api = Api::at(host.address());
        wait_for("the same map as without containers", || {
            let shown = shown(&api)?;
            let different: Vec<_> = shown.symmetric_difference(&on_host).collect();
            ensure(different.is_empty(), || format!("{different:#?}"))
        });
        let system = api.view("containers?system=system").expect("the peer responds");
        assert_eq!(system.labels(), [CONTAINER].into(), "the peers are system containers");
    }
}

#[test]
fn the_commands_on_the_host_work_for_a_peer_in_a_container() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = Dockerd::start(&host);
    let secret = host.run(binary(), &["secret", "new"]);
    let first = launch(&host, PROGRAM, &["--secret", &secret]);
    let printed = text(&first);
    assert!(printed.contains("http://localhost:4040/") && printed.contains("docker logs weavescope"), "{printed}");
    let known = [docker.engine().inspect(CONTAINER).to_string(), docker.docker(&["logs", CONTAINER])];
    assert!(known.iter().all(|text| !text.contains(&secret)), "Docker's users cannot read the secret: {known:?}");

    for arguments in [&["--container"][..], &["--detach"]] {
        let second = run(&host, "launch", arguments);
        assert_eq!(second.status.code(), Some(1), "{}", text(&second));
        assert!(text(&second).contains("already run"), "{}", text(&second));
    }
    let status = run(&host, "status", &[]);
    assert!(status.status.success() && text(&status).contains("protected by a secret"), "{}", text(&status));
    docker.run("talker", &[], &["sh", "-c", "echo hello; exec sleep 100000"]);
    wait_for("the log of another container", || {
        let logs = text(&run(&host, "logs", &["talker"]));
        ensure(logs.contains("hello"), || logs)
    });
    let exec = run(&host, "exec", &["talker", "--", "sh", "-c", "echo from inside; exit 7"]);
    assert!(exec.status.code() == Some(7) && text(&exec).contains("from inside"), "{}", text(&exec));
    let login = run(&host, "login", &["--token", "--role", "view"]);
    let token = String::from_utf8_lossy(&login.stdout).trim().to_owned();
    let api = Api::at(host.address()).with_token(Some(token));
    api.wait_view("hosts", |view| view.has(&["alpha"]));
    for (name, volume, reason) in [("backup", "/run/scope:/a:ro", "secrets of scope"), ("setup", "/etc:/a", "/etc")] {
        docker.run(name, &["--volume", volume], &["sleep", "100000"]);
        api.wait_view("containers", |view| view.has(&[name]));
        let refused = text(&run(&host, "exec", &[name, "--", "sh", "-c", ":"]));
        assert!(refused.contains(reason), "{name}: {refused}");
    }

    let started_at = || docker.engine().inspect(CONTAINER)["State"]["StartedAt"].clone();
    let before_restart = started_at();
    host.run(
        "sh",
        &["-c", "echo http://127.0.0.1:9/ >/run/targets && echo SCOPE_NOTIFY_FILE=/run/targets >/run/scope/settings"],
    );
    let refusal = text(&run(&host, "restart", &[]));
    assert!(refusal.contains("cannot read /run/targets") && started_at() == before_restart, "{refusal}");
    host.run("rm", &["/run/scope/settings"]);
    let restart = run(&host, "restart", &[]);
    assert!(restart.status.success() && started_at() != before_restart, "{}", text(&restart));
    assert!(api.get("/healthz").is_ok(), "the command returns when the peer works");

    let stop = run(&host, "stop", &[]);
    assert!(stop.status.success() && text(&stop).contains(CONTAINER), "{}", text(&stop));
    holds_for("a stopped container", RESTART_TIME, || {
        let state = &docker.engine().inspect(CONTAINER)["State"];
        ensure(state["Status"] == "exited", || state.to_string())
    });
    assert_ne!(run(&host, "status", &[]).status.code(), Some(0), "no peer runs");
    launch(&host, PROGRAM, &["--secret", &secret]);
}

#[test]
fn podman_alone_is_enough() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let podman = Podman::start(&host);
    podman.run("other", &["sleep", "100000"]);
    let launched = launch(&host, PROGRAM, &[]);
    assert!(text(&launched).contains("podman logs weavescope"), "{}", text(&launched));
    Api::at(host.address()).wait_view("containers?system=all", |view| view.has(&["other", CONTAINER]));
    // `podman-restart.service` starts the containers that this filter finds.
    let after_reboot = ["ps", "--all", "--filter=restart-policy=always", "--format={{.Names}}"];
    assert_eq!(podman.podman(&after_reboot), CONTAINER);

    let newer = newer_program(&host);
    fs::write(host.namespaces().path("/run/services.toml"), "nonsense").expect("a host's own /run is writable");
    let refused = output(command(&host, &newer, "launch").args(["--container", "--services", "/run/services.toml"]));
    assert!(!refused.status.success() && text(&refused).contains("--services"), "the reason: {}", text(&refused));
    Api::at(host.address()).wait_view("containers?system=all", |view| view.has(&["other", CONTAINER]));

    launch(&host, &newer, &[]);
    assert_eq!(podman.podman(&after_reboot), CONTAINER, "a newer program replaces the container");

    let stop = run(&host, "stop", &[]);
    assert!(stop.status.success() && text(&stop).contains(CONTAINER), "{}", text(&stop));
    assert_eq!(podman.podman(&["ps", "--quiet", "--filter", "name=weavescope"]), "");
    podman.podman(&["rm", CONTAINER]);
}

#[test]
fn a_newer_program_replaces_the_container_and_keeps_the_identity_of_the_peer() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = Dockerd::start(&host);
    let api = Api::at(host.address());
    let id = || api.json("/api").expect("the peer responds")["id"].clone();
    launch(&host, PROGRAM, &[]);
    let old_id = id();
    let old = docker.engine().inspect(CONTAINER);

    launch(&host, &newer_program(&host), &[]);
    let new = docker.engine().inspect(CONTAINER);
    assert_ne!(new["Config"]["Image"], old["Config"]["Image"]);
    assert_eq!(id(), old_id, "the identity of the peer");
    assert_eq!(containers_and_images(&docker), [CONTAINER, image(&new)], "the old image was removed");
}

#[test]
fn the_old_peer_runs_again_if_a_newer_one_does_not_work() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = Dockerd::start(&host);
    let secret = host.run(binary(), &["secret", "new"]);
    launch(&host, PROGRAM, &["--secret", &secret]);
    let old = docker.engine().inspect(CONTAINER);

    fs::write(host.namespaces().path("/run/services.toml"), "nonsense").expect("a host's own /run is writable");
    let newer = newer_program(&host);
    let other_secret = host.run(binary(), &["secret", "new"]);
    for flags in [&[][..], &["--secret", &other_secret]] {
        let mut launch = command(&host, &newer, "launch");
        let refused = output(launch.args(["--container", "--services", "/run/services.toml"]).args(flags));
        assert_eq!(refused.status.code(), Some(1), "{}", text(&refused));
        assert!(text(&refused).contains("--services"), "the reason: {}", text(&refused));
        assert_eq!(containers_and_images(&docker), [CONTAINER, image(&old)]);
        assert_eq!(docker.engine().inspect(CONTAINER)["Id"], old["Id"]);
        wait_for("the old peer with its secret", || {
            let status = text(&run(&host, "status", &[]));
            ensure(status.contains("protected by a secret"), || status)
        });
    }
}

#[test]
fn an_interrupted_upgrade_can_be_continued_or_stopped_after_each_step() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = Dockerd::start(&host);
    let newer = newer_program(&host);
    launch(&host, &newer, &[]);
    let new_image = image(&docker.engine().inspect(CONTAINER)).to_owned();
    docker.docker(&["tag", &new_image, "kept"]);
    docker.docker(&["rm", "--force", CONTAINER]);

    let state_dir = format!("--state-dir={STATE_DIR}");
    // This peer ends again and again, because its container has no state directory.
    let options = ["create", "--name", CONTAINER, "--restart=always", "--read-only"];
    let create = [&options[..], &[&new_image, "scope", "launch", &state_dir]].concat();
    let steps: [&[&str]; 4] = [&["rename", CONTAINER, REPLACED], &["stop", REPLACED], &create, &["start", CONTAINER]];
    for done in 1..=steps.len() {
        for must_stop in [false, true] {
            launch(&host, PROGRAM, &[]);
            docker.docker(&["tag", "kept", &new_image]);
            for step in &steps[..done] {
                docker.docker(step);
            }
            let runs = |subcommand| run(&host, subcommand, &[]).status.success();
            assert_eq!(runs("status"), done == 1, "the old peer runs until it is stopped: {done}");
            if must_stop {
                // After the second and the third step, no peer runs, so `scope stop` fails.
                assert_eq!(runs("stop"), [1, 4].contains(&done), "{done}");
                assert_eq!(docker.docker(&["ps", "--quiet"]), "", "{done}");
            }
            launch(&host, &newer, &[]);
            assert!(runs("status"), "{done}");
            assert_eq!(docker.docker(&["ps", "--all", "--format={{.Names}}"]), CONTAINER, "{done}");
            assert!(runs("stop"), "{done}");
        }
    }
}

/// Creates a program that scope takes for a newer version of [`PROGRAM`]. Returns its path on the host.
fn newer_program(host: &Host) -> String {
    let path = "/run/newer-scope";
    let newer = host.namespaces().path(path);
    fs::copy(host.namespaces().path(PROGRAM), &newer).expect("a host's own /run is writable");
    // The kernel ignores additional bytes at the end of a program.
    let mut file = OpenOptions::new().append(true).open(&newer).expect("a new file");
    file.write_all(b"newer").expect("a host's own /run is writable");
    path.to_owned()
}

/// Name of a container's image.
fn image(container: &Value) -> &str {
    container["Config"]["Image"].as_str().expect("a container has an image")
}

/// The names of all containers, and of all images of scope.
fn containers_and_images(docker: &Dockerd) -> Vec<String> {
    let containers = docker.docker(&["ps", "--all", "--format={{.Names}}"]);
    let images = docker.docker(&["images", "--format={{.Repository}}:{{.Tag}}", "localhost/scope"]);
    containers.lines().chain(images.lines()).map(str::to_owned).collect()
}

#[test]
fn the_container_is_privileged_only_if_a_shell_of_the_host_is_allowed() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = start_limited_docker(&host);
    fs::write(host.namespaces().path("/run/services.toml"), "").expect("a host's own /run is writable");
    for controls in ["exec", "host"] {
        let flags = ["--services", "/run/services.toml", "--controls", controls];
        launch(&host, PROGRAM, &flags);
        let settings = &docker.engine().inspect(CONTAINER)["HostConfig"];
        assert_eq!(settings["Privileged"], controls == "host");
        Api::at(host.address()).wait_view("hosts", |view| view.has(&["alpha"]));
        docker.docker(&["rm", "--force", CONTAINER]);
    }
}

#[test]
fn a_shell_of_the_host_is_possible_if_the_container_is_privileged() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let _docker = start_limited_docker(&host);
    launch(&host, PROGRAM, &["--controls", "host"]);
    let api = Api::at(host.address());
    api.wait_view("hosts", |view| view.has(&["alpha"]));
    let namespaces = host.run("readlink", &["/proc/1/ns/mnt"]);
    let mut shell = command(&host, PROGRAM, "exec");
    let mut shell = shell.args(["--interactive", "alpha/"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let shell = shell.as_mut().expect("nsenter was found");
    let mut input = shell.stdin.take().expect("a pipe");
    input.write_all(b"readlink /proc/self/ns/mnt; tty; exit\n").expect("the shell reads");
    let mut printed = String::new();
    std::io::Read::read_to_string(&mut shell.stdout.take().expect("a pipe"), &mut printed).expect("text");
    shell.wait().expect("a child of this test");
    assert!(printed.contains(&namespaces), "{printed:?} contains {namespaces}");
    assert!(printed.contains("/dev/pts/"), "programs of the host know the terminal: {printed:?}");
}

#[test]
fn a_container_without_the_right_options_says_which_are_missing() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = Dockerd::start(&host);
    launch(&host, PROGRAM, &[]);
    let image = docker.engine().inspect(CONTAINER)["Config"]["Image"].as_str().expect("a name").to_owned();
    docker.docker(&["rm", "--force", CONTAINER]);
    // Columns: the options of the container, the missing option.
    let cases: [(&[&str], &str); 5] = [
        (&["--read-only"], "--volume=/var/lib/scope:/var/lib/scope"),
        (&[], "--pid=host"),
        (&["--pid=host", "--cap-add=SYS_PTRACE"], "--network=host"),
        (&["--pid=host", "--network=host"], "--cap-add=SYS_PTRACE"),
        (&["--pid=host", "--network=host", "--cap-add=SYS_PTRACE", "--cgroupns=private"], "--cgroupns=host"),
    ];
    for (options, missing) in cases {
        let run = [&["run", "--detach", "--name=incomplete"], options, &[&image, "scope", "launch"]].concat();
        docker.docker(&run);
        wait_for(missing, || {
            let mut logs = host.namespaces().command("docker");
            let log = text(&output(logs.args(["logs", "incomplete"])));
            ensure(log.contains(missing), || log)
        });
        docker.docker(&["rm", "--force", "incomplete"]);
    }
}

#[test]
fn a_peer_in_a_container_finds_the_new_socket_of_a_daemon_that_has_started_again() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let mut docker = Dockerd::start(&host);
    launch(&host, PROGRAM, &["--docker-host", "unix:///run/docker.sock"]);
    let api = Api::at(host.address());
    api.wait_source("docker", &["ok"]);
    docker.kill();
    api.wait_source("docker", &["degraded", "off"]);
    docker.serve();
    docker.run("later", &[], &["sleep", "100000"]);
    api.wait_view("containers", |view| view.has(&["later"]));
}

#[test]
fn a_peer_that_cannot_start_in_a_container_is_removed_and_its_reason_shown() {
    let lab = lab!();
    let host = boot(&lab, "alpha");
    let docker = Dockerd::start(&host);
    fs::write(host.namespaces().path("/run/services.toml"), "nonsense").expect("a host's own /run is writable");
    let refused = run(&host, "launch", &["--container", "--services", "/run/services.toml"]);
    assert_eq!(refused.status.code(), Some(1), "{}", text(&refused));
    assert!(text(&refused).contains("--services"), "{}", text(&refused));
    assert_eq!(docker.docker(&["ps", "--all", "--quiet"]), "", "no container is left");
}

/// Starts a host with [`PROGRAM`].
fn boot(lab: &Lab, name: &str) -> Host {
    let host = lab.host(name);
    host.run("mkdir", &["/run/small"]);
    host.run("strip", &["-o", PROGRAM, binary()]);
    host
}

/// Starts a Docker daemon that can start privileged containers even if the machine lacks `CAP_SYS_RESOURCE`.
fn start_limited_docker(host: &Host) -> Dockerd {
    let runc = host.namespaces().path("/run/limited-runc");
    fs::write(&runc, LIMITED_RUNC).expect("a host's own /run is writable");
    fs::set_permissions(&runc, Permissions::from_mode(0o755)).expect("a new file");
    Dockerd::start_with(host, LIMITED_SETTINGS)
}

/// Runs `PROGRAM launch --container` on a host until its peer serves the map.
#[track_caller]
fn launch(host: &Host, program: &str, arguments: &[&str]) -> Output {
    let output = output(command(host, program, "launch").arg("--container").args(arguments));
    assert!(output.status.success(), "{}", text(&output));
    output
}

/// Runs `scope SUBCOMMAND` on a host to its end.
#[track_caller]
fn run(host: &Host, subcommand: &str, arguments: &[&str]) -> Output {
    output(command(host, PROGRAM, subcommand).args(arguments))
}

fn command(host: &Host, program: &str, subcommand: &str) -> Command {
    let mut command = host.namespaces().command(program);
    command.args([subcommand, "--state-dir", STATE_DIR]);
    command
}

/// Waits until the map shows all containers, all edges between them, and the status of all sources. Returns what it shows.
#[track_caller]
fn wait_complete(api: &Api) -> Shown {
    let edges = [&chain::EDGES[..], &[("remote", "published")]].concat();
    api.wait_view("containers", |view| view.has_exactly(&CONTAINERS, &edges));
    wait_for("all sources", || {
        let shown = shown(api)?;
        let sources: Vec<_> = shown.iter().filter(|line| line.starts_with("source")).collect();
        // A source without a mode does not work yet.
        let is_complete =
            sources.len() >= 14 && !sources.iter().any(|line| line.ends_with("\"\"") || line.ends_with("\"starting\""));
        ensure(is_complete, || format!("{sources:#?}"))?;
        Ok(shown)
    })
}

fn shown(api: &Api) -> Result<Shown, String> {
    let mut shown = Shown::new();
    for topology in ["containers", "processes?unconnected=show"] {
        let view = api.view(topology)?;
        let own: Vec<_> = view.labels().into_iter().filter(|label| !PEER.contains(label)).collect();
        let edges = view.edges_among(&own).into_iter().map(|(from, to)| format!("{topology}: {from} → {to}"));
        shown.extend(own.iter().map(|label| format!("{topology}: {label}")).chain(edges));
    }
    for host in api.json("/api/probes")?.as_array().into_iter().flatten() {
        let sources = host["sources"].as_array().into_iter().flatten();
        shown.extend(sources.map(|source| {
            format!("source {} of {}: {} {}", source["name"], host["hostname"], source["state"], source["mode"])
        }));
    }
    Ok(shown)
}

fn text(output: &Output) -> String {
    format!("{}: {}{}", output.status, String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}
