//! Tests `scope doctor` in each situation that it should explain.

use std::fs;
use std::process::{Command, Output};

use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer, binary};
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::dns_server::BindDnsServer;
use testkit::wait::{ensure, wait_for};

use crate::clock::launch_skewed;
use crate::identity::copy_identity;

/// The result of `scope doctor`.
struct Diagnosis {
    text: String,
    has_passed: bool,
}

impl Diagnosis {
    /// Checks this host and the network.
    fn of(host: &Host, arguments: &[&str]) -> Self {
        peer::run(host, "doctor", arguments).into()
    }

    /// Checks only the network, which is quicker.
    fn of_network(host: &Host, arguments: &[&str]) -> Self {
        Self::of(host, &[&["--no-probe"], arguments].concat())
    }

    /// Asserts that a line begins with this verdict and subject, and contains `words`.
    #[track_caller]
    fn says(&self, verdict: &str, subject: &str, words: &str) -> &Self {
        let start = format!("  {verdict:<4}  {subject} ");
        let is_there = self.text.lines().any(|line| line.starts_with(&start) && line.contains(words));
        assert!(is_there, "no line `{start}… {words}` in:\n{}", self.text);
        assert!(verdict != "FAIL" || !self.has_passed, "exit code 0 after:\n{}", self.text);
        self
    }

    #[track_caller]
    fn passes(&self) -> &Self {
        assert!(self.has_passed, "{}", self.text);
        self
    }
}

impl From<Output> for Diagnosis {
    fn from(Output { status, stdout, stderr }: Output) -> Self {
        Self { text: String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned(), has_passed: status.success() }
    }
}

#[test]
fn a_working_host_passes_all_checks_and_does_not_join_the_mesh() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let _dockerd = Dockerd::start(&here);
    let other = Peer::without_probes(&there, &[]);
    let address = there.address().to_string();
    let diagnosis = Diagnosis::of(&here, &["--no-dns", &address]);
    for subject in ["user", "state", "page port", "process", "ebpf", "conntrack", "docker", "mesh port"] {
        diagnosis.passes().says("ok", subject, "");
    }
    assert!(!diagnosis.text.contains("cri-o"), "{}", diagnosis.text);
    for subject in ["way there", "way back", "MTU", "clock"] {
        diagnosis.says("ok", subject, &address);
    }
    assert_eq!(other.api().members().map(|members| members.len()), Ok(1));
    assert!(!here.namespaces().path(peer::STATE_DIR).exists(), "the doctor changes nothing");
}

#[test]
fn without_a_peer_argument_the_peers_of_the_running_peer_are_checked() {
    let lab = lab!();
    let mesh = Mesh::launch(&lab, &["alpha", "beta"], &["--no-docker", "--no-dns", "--no-ebpf"]);
    mesh.wait_met();
    mesh.peers[1].api().wait_member("alpha");
    Diagnosis::of(&mesh.hosts[1], &["--no-dns"])
        .says("ok", "mesh port", "the peer of this host listens")
        .says("-", "ebpf", "--no-ebpf")
        .says("ok", "way back", &mesh.hosts[0].address().to_string());
}

#[test]
fn the_flags_of_the_running_peer_apply() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let secret = here.run(binary(), &["secret", "new"]);
    let address = there.address().to_string();
    fs::write(here.namespaces().path("/run/join.secret"), &secret).expect("/run has room");
    let _other = Peer::without_probes(&there, &["--secret", &secret]);
    let flags = ["--secret-file", "/run/join.secret", "--advertise-addr", "192.0.2.1", &address, "fe80::1%typo"];
    let _own = Peer::without_probes(&here, &flags);
    for host in [&here, &there] {
        let path = host.namespaces().path(&format!("{}/run.json", peer::STATE_DIR));
        let run = wait_for("the run file", || fs::read_to_string(&path).map_err(|error| error.to_string()));
        assert!(!run.contains(&secret), "{run}");
    }
    Diagnosis::of(&here, &[]).says("FAIL", "name", "typo").says("ok", "secret", &address).says(
        "warn",
        "way back",
        "cannot test 192.0.2.1:4030",
    );
}

#[test]
fn a_closed_port_is_found_in_each_direction() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let address = there.address().to_string();
    let check = || Diagnosis::of_network(&here, &["--no-dns", &address]);
    check().says("FAIL", "way there", "start `scope launch` there");
    let _other = Peer::without_probes(&there, &[]);
    here.drop_incoming_mesh_connections();
    check().says("ok", "way there", "").says("FAIL", "way back", "open TCP port 4030");
    there.drop_incoming_mesh_connections();
    check().says("FAIL", "way there", "open TCP port 4030");
    Diagnosis::of_network(&here, &["--no-dns", &format!("{address}:4040")]).says("FAIL", "way there", "check the port");
}

#[test]
fn a_path_that_drops_large_packets_is_found_in_each_direction() {
    let lab = lab!();
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let _peers = [&hosts[1], &hosts[2]].map(|host| Peer::without_probes(host, &[]));
    for (dropping, other) in [(&hosts[1], &hosts[1]), (&hosts[0], &hosts[2])] {
        dropping.filter_input("meta l4proto tcp meta length > 1300 drop");
        let address = other.address().to_string();
        Diagnosis::of_network(&hosts[0], &["--no-dns", &address])
            .says("FAIL", "MTU", &address)
            .says("ok", "way back", "");
    }
}

#[test]
fn another_secret_or_a_missing_one_is_found() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let [right, wrong] = [(); 2].map(|()| here.run(binary(), &["secret", "new"]));
    let _other = Peer::without_probes(&there, &["--secret", &right]);
    let address = there.address().to_string();
    Diagnosis::of_network(&here, &["--no-dns", &address]).says("FAIL", "secret", "this check has none");
    Diagnosis::of_network(&here, &["--no-dns", "--secret", &wrong, &address]).says("FAIL", "secret", "secrets differ");
    Diagnosis::of_network(&here, &["--no-dns", "--secret", &right, &address]).passes().says("ok", "secret", "same");
    // The doctor finds the secret that the peer has kept.
    Diagnosis::of(&there, &["--no-dns"]).says("ok", "mesh port", "the peer of this host");
    Diagnosis::of(&there, &["--no-dns", "--secret", &wrong]).says("FAIL", "mesh port", "same --secret-file");
}

#[test]
fn the_way_back_leads_to_the_port_that_the_running_peer_advertises() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let advertised = format!("{}:14030", here.address());
    let own = Peer::without_probes(&here, &["--advertise-addr", &advertised]);
    let _other = Peer::without_probes(&there, &[]);
    wait_for("the advertised address", || {
        let report = own.api().json("/api/peers")?.to_string();
        ensure(report.contains(&advertised), || report)
    });
    // Nothing forwards the port.
    Diagnosis::of_network(&here, &["--no-dns", &there.address().to_string()]).says("FAIL", "way back", "port 14030");
}

#[test]
fn a_copied_key_is_found_before_the_peer_starts() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let _original = Peer::without_probes(&there, &[]);
    copy_identity(&there, &here);
    Diagnosis::of_network(&here, &["--no-dns", &there.address().to_string()]).says("warn", "key", "was copied");
}

#[test]
fn a_wrong_clock_is_found() {
    let lab = lab!();
    let [here, there] = ["alpha", "beta"].map(|name| lab.host(name));
    let _other = launch_skewed(&there, -86_400, &there.address().to_string());
    Diagnosis::of_network(&here, &["--no-dns", &there.address().to_string()]).says("FAIL", "clock", "24 h behind");
}

#[test]
fn names_that_do_not_resolve_are_found() {
    let lab = lab!();
    let dns = BindDnsServer::start(&lab);
    let here = lab.host("alpha");
    let server = dns.address().to_string();
    fs::write(here.namespaces().path("/run/resolv.conf"), format!("nameserver {server}\n")).expect("/run has room");
    here.run("mount", &["--bind", "/run/resolv.conf", "/etc/resolv.conf"]);
    Diagnosis::of_network(&here, &[]).passes().says("-", "name", "scope.weave.local");
    Diagnosis::of_network(&here, &["--dns-server", &server, "typo.weave.local", "ns1.weave.local"])
        .says("FAIL", "name", "--dns-update-key-file")
        .says("FAIL", "name", "typo.weave.local")
        .says("ok", "name", &server);
}

#[test]
fn missing_permissions_kernel_features_and_runtime_sockets_are_found() {
    let lab = lab!();
    let here = lab.host("alpha");
    let _dockerd = Dockerd::start(&here);
    // Other users cannot always reach the directory of the build.
    fs::copy(binary(), here.namespaces().path("/run/scope-copy")).expect("/run has room");
    let run = |mut command: Command| {
        Diagnosis::from(output(command.args(["/run/scope-copy", "doctor", "--no-dns", "--state-dir", "/run/state"])))
    };
    let with = |options: &[&str]| {
        let mut command = here.namespaces().command("setpriv");
        command.args(options);
        run(command)
    };
    with(&["--reuid=65534", "--regid=65534", "--clear-groups"])
        .says("FAIL", "user", "sudo")
        .says("FAIL", "state", "--state-dir")
        .says("FAIL", "docker", "");
    with(&["--bounding-set=-sys_admin,-bpf,-perfmon,-net_admin"]).says("ok", "user", "").says("FAIL", "ebpf", "").says(
        "FAIL",
        "conntrack",
        "",
    );
    Diagnosis::of(&here, &["--no-dns", "--docker-host", "unix:///run/typo.sock"]).says(
        "FAIL",
        "docker",
        "/run/typo.sock",
    );
}

#[test]
fn ports_that_another_program_uses_are_found() {
    let lab = lab!();
    let here = lab.host("alpha");
    // The page of this peer is the other program.
    let _other = Peer::without_probes(&here, &[]);
    let mut command = here.namespaces().command(binary());
    command.args(["doctor", "--no-probe", "--no-dns", "--state-dir", "/run/second", "--mesh-addr", "0.0.0.0:4040"]);
    Diagnosis::from(output(&mut command)).says("FAIL", "page port", "--http-addr").says(
        "FAIL",
        "mesh port",
        "--mesh-addr",
    );
}
