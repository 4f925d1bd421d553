//! Tests the Debian package, the service, and the installation over SSH.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use testkit::command::succeed;
use testkit::hosts::host::Host;
use testkit::hosts::systemd::Systemd;
use testkit::lab;
use testkit::logs::Log;
use testkit::peers::api::Api;
use testkit::peers::peer::{Peer, binary};
use testkit::process::Process;
use testkit::wait::wait_for;

/// Where dpkg stores its own files.
const OF_DPKG: &str = "/var/lib/dpkg/";

#[test]
fn the_package_starts_nothing_by_itself_and_leaves_nothing_behind() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = Systemd::boot(&host);
    let api = Api::at(host.address());
    let directory = tempfile::tempdir().expect("a directory");
    let package = package(directory.path());
    fs::copy(package, systemd.path("/tmp/scope.deb")).expect("the file system of the host has room");

    // Images of containers often have this file. It forbids all restarts of services by packages.
    let policy = "printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d";
    systemd.run("sh", &["-c", policy]);
    let before = systemd.changed_files();
    // The triggers of other packages, such as the index of all manual pages, take longer than the rest of this test.
    let dpkg = |action: &str, package: &str| systemd.run("dpkg", &["--no-triggers", action, package]);
    dpkg("--install", "/tmp/scope.deb");
    assert!(systemd.run("zcat", &["/usr/share/man/man1/scope-launch.1.gz"]).contains("SCOPE_PEERS"));
    assert!(api.get("/healthz").is_err(), "the package starts nothing");
    systemd.run("systemd-analyze", &["verify", "--man=no", "scope.service"]);
    systemd.run("systemctl", &["enable", "--now", "scope"]);
    assert!(api.get("/healthz").is_ok(), "the command returns when the peer serves the map");
    let process = || systemd.run("systemctl", &["show", "--property=MainPID", "scope"]);
    let before_upgrade = process();
    dpkg("--install", "/tmp/scope.deb");
    assert_eq!(process(), before_upgrade, "the administrator can forbid restarts");
    systemd.run("rm", &["/usr/sbin/policy-rc.d"]);
    dpkg("--install", "/tmp/scope.deb");
    assert_ne!(process(), before_upgrade, "an upgrade restarts the service");
    systemd.run("systemctl", &["mask", "scope"]);
    let refusal = systemd.run("sh", &["-c", "! scope install --yes 2>&1"]);
    assert!(refusal.contains("systemctl unmask scope"), "{refusal}");
    systemd.run("systemctl", &["unmask", "scope"]);
    systemd.run("scope", &["install", "--yes"]);
    api.wait_view("hosts", |view| view.has(&["alpha"]));

    dpkg("--purge", "scope");
    assert!(api.get("/healthz").is_err(), "the peer is stopped");
    assert_eq!(systemd.run("find", &["/etc/systemd/system", "-name", "scope*"]), "", "the service is removed");
    let mut left = systemd.changed_files();
    left.retain(|file| !before.contains(file) && !file.starts_with(OF_DPKG));
    assert!(left.is_empty(), "files are left: {left:?}");
}

#[test]
fn an_installed_service_runs_with_few_permissions_and_all_sources() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = Systemd::boot(&host);
    let api = Api::at(host.address());
    fs::copy(binary(), systemd.path("/usr/local/bin/scope")).expect("the file system of the host has room");
    assert!(systemd.run("scope", &["install", "--print", "db1"]).contains("SCOPE_PEERS=db1"));

    let printed = systemd.run("scope", &["install", "--yes", "127.0.0.1"]);
    assert!(printed.contains("NoNewPrivileges=yes"), "people see the service: {printed}");
    api.wait_view("hosts", |view| view.has(&["alpha"]));
    for name in ["connections", "ebpf", "host", "names", "process"] {
        api.wait_source(name, &["ok"]);
    }
    assert_eq!(systemd.run("systemctl", &["is-enabled", "scope"]), "enabled");
    assert!(systemd.run("scope", &["status"]).contains("alpha"));

    systemd.run("scope", &["uninstall", "--yes"]);
    assert!(api.get("/healthz").is_err(), "the peer is stopped");
    assert!(!systemd.path("/etc/systemd/system/scope.service").exists());
}

#[test]
fn a_peer_on_a_read_only_file_system_runs_and_says_what_it_loses() {
    let lab = lab!();
    let host = lab.host("alpha");
    host.run("mount", &["-t", "tmpfs", "-o", "ro", "tmpfs", "/var/lib"]);
    let mut command = host.namespaces().command(binary());
    command.args(["launch", "--no-docker"]);
    let mut peer = Peer::start(&host, command);
    peer.wait_serving();
    assert!(peer.output().contains("/var/lib/scope is read-only"), "{}", peer.output());
    assert!(host.run(binary(), &["status"]).contains("alpha"), "other commands find the peer");
}

#[test]
fn the_script_installs_scope_on_several_hosts_over_ssh() {
    let lab = lab!();
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    let keys = tempfile::tempdir().expect("a directory");
    let path = |name: &str| keys.path().join(name).to_string_lossy().into_owned();
    succeed(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", &path("key")]));
    succeed(Command::new(binary()).args(["secret", "new", &path("scope")]));
    let _servers = hosts.each_ref().map(|host| ssh_server(host, keys.path()));

    let options = "-F none -l root -o BatchMode=yes -o LogLevel=ERROR -o StrictHostKeyChecking=no";
    let addresses = hosts.each_ref().map(|host| host.address().to_string());
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/install.sh"));
    script.args(["--secret-file", &path("scope/join.secret")]).args(&addresses).env("SCOPE", binary());
    script.env("SSH", format!("ssh {options} -o UserKnownHostsFile=/dev/null -i {}", path("key")));
    succeed(&mut script);

    let login = ["login", "--key", &path("scope/operator.key"), "--role", "view", "--token"];
    let token = succeed(Command::new(binary()).args(login));
    for host in &hosts {
        let api = Api::at(host.address()).with_token(Some(token.clone()));
        api.wait_view("hosts", |view| view.has(&["alpha", "beta"]));
    }
}

/// Builds the Debian package of the tested program in an empty directory, and returns its path.
fn package(directory: &Path) -> PathBuf {
    let program = directory.join("scope");
    succeed(Command::new("strip").arg("-o").arg(&program).arg(binary()));
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/package.sh"));
    // Compression would take most of the time of the test.
    succeed(script.arg(&program).arg(directory).arg("-Znone"));
    let mut files = fs::read_dir(directory).expect("a directory").flatten().map(|file| file.path());
    files.find(|file| file.extension().is_some_and(|extension| extension == "deb")).expect("a package")
}

/// Starts an SSH server on a host, which accepts the key `key` in the directory `keys`. The host gets its own copy of the directories
/// to which the server and the script write.
fn ssh_server(host: &Host, keys: &Path) -> (Process, Log) {
    for (number, directory) in ["/etc", "/root", "/usr/local"].into_iter().enumerate() {
        overlay(host, directory, directory, &format!("/run/changes{number}"));
    }
    // If scope has run on this machine, a copy of `/var/lib` would give all hosts the same key.
    host.run("mount", &["-t", "tmpfs", "-o", "mode=755", "tmpfs", "/var/lib"]);
    // The copy of `/etc` hides the host's own `resolv.conf`, so that file is mounted again.
    host.run("mount", &["--bind", "/run/resolv.conf", "/etc/resolv.conf"]);
    host.run("mkdir", &["--parents", "--mode=700", "/root/.ssh"]);
    fs::copy(keys.join("key.pub"), host.namespaces().path("/root/.ssh/authorized_keys")).expect("/run has room");
    host.run("dropbearkey", &["-t", "ed25519", "-f", "/run/ssh-host.key"]);
    let log = Log::create(&format!("dropbear-{}", host.namespaces().name()));
    let mut command = host.namespaces().command("dropbear");
    // The server runs in the foreground, logs to standard error and accepts no passwords. A larger receive window makes the copy of
    // the program faster.
    command.args(["-F", "-E", "-s", "-W", "1000000", "-P", "/run/dropbear.pid", "-r", "/run/ssh-host.key"]);
    command.stdout(log.writer()).stderr(log.writer());
    let server = Process::spawn(command);
    let address = (host.address(), 22);
    wait_for("an SSH server", || std::net::TcpStream::connect(address).map(drop).map_err(|error| error.to_string()));
    (server, log)
}

/// Mounts a writable copy of `directory` at `target`. Changed files go to `changes`, which must be below the host's `/run`.
fn overlay(host: &Host, directory: &str, target: &str, changes: &str) {
    let work = format!("{changes}.work");
    host.run("mkdir", &["--parents", target, changes, &work]);
    let options = format!("lowerdir={directory},upperdir={changes},workdir={work}");
    host.run("mount", &["-t", "overlay", "-o", &options, "overlay", target]);
}
