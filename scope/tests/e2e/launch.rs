//! Tests `scope launch` on a host with Docker: the web page, the views and the report.

use rustix::process::Signal;
use rustix::thread::CapabilitySet as Set;
use testkit::hosts::chain;
use testkit::lab;
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::IMAGE;
use testkit::wait::{ensure, wait_for};

#[test]
fn launch_shows_the_containers_of_its_host_and_serves_the_page() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("db1", &[], &["sleep", "100000"]);
    docker.run("db2", &[], &["sleep", "100000"]);
    let peer = Peer::launch(&host, &[]);

    peer.api().wait_view("containers", |view| view.has(&["db1", "db2"]));
    let (status, page) = peer.api().get("/").expect("the page");
    assert_eq!(status, 200);
    assert!(page.len() > 500 && page.contains("<script"), "the page: {page}");
}

#[test]
fn launch_works_although_the_name_of_another_peer_cannot_be_resolved() {
    let lab = lab!();
    let host = lab.host("alpha");
    let peer = Peer::launch(&host, &["noatrealhost.foo"]);
    peer.api().wait_view("hosts", |view| view.has(&["alpha"]));
}

#[test]
fn all_threads_of_a_peer_have_only_the_capabilities_that_its_flags_need() {
    let lab = lab!();
    let all = rustix::thread::capabilities(None).expect("the capabilities of the test").permitted;
    let probes =
        Set::DAC_OVERRIDE | Set::SYS_PTRACE | Set::SYS_ADMIN | Set::NET_ADMIN | Set::NET_BROADCAST | Set::NET_RAW;
    let cases: [(&str, &[&str], Set); 4] = [
        ("alpha", &["--no-ebpf"], probes),
        ("gamma", &["--no-probe"], Set::empty()),
        ("delta", &["--no-probe", "--mesh-addr=0.0.0.0:430"], Set::NET_BIND_SERVICE),
        ("epsilon", &["--controls=host"], all),
    ];
    for (name, flags, want) in cases {
        let host = lab.host(name);
        let mut peer = Peer::launch(&host, flags);
        let want = want | Set::SETUID | Set::SETGID | Set::CHOWN | Set::KILL;
        let set = format!("{:016x}", want.bits());
        let is_locked = u8::from(want != all);
        let privileged =
            status_of_threads(peer.process().pid().expect("a privileged process"), "Cap(Bnd|Eff|Prm)|NoNewPrivs");
        assert_eq!(
            privileged,
            format!("CapBnd: {set} CapEff: {set} CapPrm: {set} NoNewPrivs: {is_locked}"),
            "{flags:?}"
        );
        let set = if name == "delta" { Set::NET_BIND_SERVICE.bits() } else { 0 };
        let sandboxed =
            status_of_threads(peer.sandboxed_pid().expect("a sandboxed process"), "CapPrm|Groups|Seccomp:|Uid");
        assert_eq!(
            sandboxed,
            format!("CapPrm: {set:016x} Groups: Seccomp: 2 Uid: 65524 65524 65524 65524"),
            "{flags:?}"
        );
    }
}

/// The different values of some fields, in one line.
fn status_of_threads(pid: u32, fields: &str) -> String {
    let script = format!("grep -hE '^({fields})' /proc/{pid}/task/*/status | sort -u | xargs");
    let output = std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
fn a_sandboxed_process_that_hangs_is_reported_and_replaced() {
    let lab = lab!();
    let host = lab.host("alpha");
    let peer = Peer::launch(&host, &["--no-ebpf"]);
    let first = peer.sandboxed_pid().expect("a sandboxed process");
    testkit::process::send(first, Signal::STOP).expect("root may send signals");
    let report = String::from_utf8(peer::run(&host, "doctor", &[]).stdout).expect("UTF-8");
    assert!(report.contains("does not respond"), "{report}");
    wait_for("another sandboxed process", || {
        peer.sandboxed_pid().filter(|pid| *pid != first).ok_or_else(|| peer.output())
    });
    wait_for("the facts of the probes", || peer.api().view("hosts")?.has(&["alpha"]));
}

#[test]
fn only_the_sandboxed_process_listens_and_it_lives_as_long_as_its_privileged_process() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut peer = Peer::launch(&host, &["--no-ebpf"]);
    let listeners = || host.run("ss", &["--no-header", "--listening", "--tcp", "--processes"]);
    let sockets = listeners();
    assert!(sockets.contains("\"scope-front\"") && !sockets.contains("\"scope\""), "{sockets}");
    let id = peer.api().json("/api").expect("a response")["id"].clone();

    let first = peer.sandboxed_pid().expect("a sandboxed process");
    testkit::process::send(first, Signal::KILL).expect("root may send signals");
    wait_for("another sandboxed process", || {
        peer.sandboxed_pid().filter(|pid| *pid != first).ok_or_else(|| peer.output())
    });
    peer.wait_serving();
    assert_eq!(peer.api().json("/api").expect("a response")["id"], id);
    wait_for("the facts of the probes", || peer.api().view("hosts")?.has(&["alpha"]));
    assert!(peer.output().contains("SIGKILL"), "{}", peer.output());

    // A stopped sandboxed process cannot end by itself.
    testkit::process::send(peer.sandboxed_pid().expect("a sandboxed process"), Signal::STOP)
        .expect("root may send signals");
    peer.process().signal(Signal::KILL);
    wait_for("the end of the sandboxed process", || listeners().is_empty().then_some(()).ok_or_else(listeners));
}

#[test]
fn the_report_contains_every_kind_of_node_of_a_docker_host() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    chain::start(&docker);
    let peer = Peer::launch(&host, &[]);

    for topology in ["Host", "Process", "Container", "ContainerImage", "Endpoint"] {
        wait_for(&format!("{topology} nodes in the report"), || {
            let report = peer.api().json("/api/report")?;
            let nodes = report[topology]["nodes"].as_object().ok_or("no such topology")?;
            ensure(!nodes.is_empty(), || "none".to_owned())
        });
    }
}

#[test]
fn every_view_of_a_host_shows_its_part_of_the_chain() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    chain::start(&docker);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();

    api.wait_view("containers", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));
    api.wait_view("containers-by-hostname", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));
    let image = IMAGE.split(':').next().expect("`split` returns at least one part");
    api.wait_view("containers-by-image", |view| view.has(&[image]));
    let hosts = api.wait_view("hosts", |view| view.has(&["alpha"]));
    assert_eq!(hosts.labels().len(), 1, "one host: {:?}", hosts.labels());
}
