//! Tests which containers need the role `host`. The peers have the default limit, `exec`.

use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::peer::{Peer, binary, run};
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::podman::Podman;

const SLEEP: [&str; 2] = ["sleep", "100000"];

/// The output of the command of [`check`], if it may run.
const ALLOWED: &str = "allowed";

const STATE: &str = "secrets of scope in /run/scope";
const SECRET: &str = "secrets of scope in /run/secret";

#[test]
fn docker_containers_that_reach_secrets_or_system_files_need_the_role_host() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = launch(&host);
    for (volume, options) in [
        ("bound", ["-otype=none", "-oo=bind", "-odevice=/run/scope"]),
        ("layers", ["-otype=overlay", "-oo=lowerdir=/run/scope:/run/data", "-odevice=overlay"]),
    ] {
        docker.docker(&[&["volume", "create", volume], &options[..]].concat());
    }
    let runtime_files = format!("-v{}/containers:/a", docker.docker(&["info", "--format={{.DockerRootDir}}"]));
    let cases: &[(&str, &[&str], &str)] = &[
        ("data", &["-v/run/data:/a", "-vplain:/b", "-v/etc/passwd:/c:ro", "-v/run/scope-other:/d"], ALLOWED),
        ("network", &["--network=host", "--tty", "--device=/dev/null:/a", "-v/sys:/b:ro"], ALLOWED),
        ("state", &["-v/run/scope:/a:ro"], STATE),
        ("socket", &["-v/run/scope/control.sock:/a:ro"], STATE),
        ("parent", &["-v/run/my keys:/a:ro"], SECRET),
        ("file", &["-v/run/secret:/a:ro"], SECRET),
        ("removed-link", &["-v/run/link:/a:ro"], STATE),
        ("above-bind", &["-v/run/outer:/a:ro"], STATE),
        ("volume", &["-vbound:/a:ro"], STATE),
        ("overlay", &["-vlayers:/a:ro"], STATE),
        ("inherited", &["--volumes-from=state"], STATE),
        ("sidecar", &["--pid=container:state"], STATE),
        ("admin", &["--cap-add=SYS_ADMIN"], "has capabilities"),
        ("debugger", &["--pid=container:admin", "--cap-add=SYS_PTRACE"], "shares its processes"),
        ("containerd", &["-v/run/docker/containerd:/a:ro"], "socket of the container runtime"),
        ("runtime", &[&runtime_files], "files of the container runtime"),
        ("settings", &["-v/etc/passwd:/a"], "write to /etc"),
        ("programs", &["-v/usr/local:/a"], "write to /usr"),
        ("processes", &["-v/proc:/a:ro"], "use /proc"),
        ("kernel", &["--security-opt=systempaths=unconfined"], "settings of the kernel"),
        ("disk", &["--device=/run/disk:/a:r"], "open a disk"),
        ("rule", &["--device-cgroup-rule=b 240:* rm"], "open a disk"),
    ];
    for (name, options, _) in cases {
        docker.run(name, options, &SLEEP);
    }
    host.run("rm", &["/run/link"]);
    for (name, _, want) in cases {
        check(&host, &peer, name, want);
    }
}

#[test]
fn podman_containers_that_reach_secrets_need_the_role_host() {
    let lab = lab!();
    let host = lab.host("alpha");
    let podman = Podman::start(&host);
    let peer = launch(&host);
    for (name, option, want) in [("data", "-v/run/data:/a", ALLOWED), ("link", "-v/run/link:/a:ro", STATE)] {
        podman.run_with(name, &[option], &SLEEP);
        check(&host, &peer, name, want);
    }
}

/// Starts a peer with a secret, and creates other paths to its files.
fn launch(host: &Host) -> Peer {
    host.run(binary(), &["secret", "new", "/run/my keys"]);
    host.run("ln", &["-s", "../run/my keys/join.secret", "/run/secret"]);
    let peer = Peer::launch(host, &["--secret-file=/run/secret", "--view-without-login"]);
    host.run("mkdir", &["-p", "/run/data", "/run/outer/inner"]);
    host.run("mount", &["--bind", "/run/scope", "/run/outer/inner"]);
    host.run("ln", &["-s", "/run/scope", "/run/link"]);
    host.run("mknod", &["/run/disk", "b", "240", "0"]);
    peer
}

fn check(host: &Host, peer: &Peer, container: &str, want: &str) {
    peer.api().wait_view("containers", |view| view.has(&[container]));
    let exec = run(host, "exec", &[container, "--", "sh", "-c", &format!("echo {ALLOWED}")]);
    let printed = String::from_utf8_lossy(if want == ALLOWED { &exec.stdout } else { &exec.stderr });
    assert!(printed.contains(want), "{container}: {exec:?}");
}
