//! Tests sources that fail and recover.

use serde_json::Value;
use testkit::hosts::lab::OUTSIDE;
use testkit::hosts::sockets::Awaited;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::peer;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, wait_for};

use super::check::{container_edges, edge_between};
use super::mode::Mode;
use super::rows::visits;
use super::world::{World, run_server};

/// The kernel's type information (BTF). The eBPF program cannot be loaded without it.
const BTF: &str = "/sys/kernel/btf";

/// Number of datagrams. Each datagram is a new flow, and the peer can store all of them.
const STORM_FLOWS: &str = "60000";

/// Corresponds to integration tests 313 and 315 of Weave Scope. Weave Scope did not use eBPF again after the second failure,
/// but `scope` tries again.
#[test]
fn a_peer_without_btf_reports_it_and_loads_ebpf_when_btf_appears_313_315() {
    let lab = lab!();
    let world = World::with_docker(&lab, &["alpha"]);
    let host = &world.hosts[0];
    let docker = world.docker();
    run_server(docker, "server", &[], 80);
    let to = format!("{}:80", docker.address("server", "bridge", "IPAddress"));
    docker.run("client", &[], &visits(&to));
    host.run("mount", &["-t", "tmpfs", "tmpfs", BTF]);

    let peers = world.launch(Mode::Full);
    let api = peers[0].api();
    let source = api.wait_source("ebpf", &["off", "degraded"]);
    let reason = source["reason"].as_str().unwrap_or_default();
    assert!(reason.contains(BTF), "the reason contains the missing path: {source}");
    let status = peer::run(host, "status", &[]);
    let status = String::from_utf8_lossy(&status.stdout).into_owned();
    assert!(status.contains(reason), "`scope status` shows the reason: {status}");
    wait_for("the edge without eBPF", || {
        let edge = edge_between(&api, &world, "client", "server")?;
        ensure(!is_seen_by_ebpf(&edge), || edge.to_string())
    });

    host.run("umount", &[BTF]);
    api.wait_source("ebpf", &["ok"]);
    wait_for("the edge with eBPF", || {
        let edge = edge_between(&api, &world, "client", "server")?;
        ensure(is_seen_by_ebpf(&edge), || edge.to_string())
    });
}

fn is_seen_by_ebpf(edge: &Value) -> bool {
    edge["seenBy"].as_array().is_some_and(|seen| seen.iter().any(|by| by == "eBPF"))
}

#[test]
fn a_new_udp_edge_appears_during_a_flood_of_flows() {
    let lab = lab!();
    let world = World::with_docker(&lab, &["alpha"]);
    let host = &world.hosts[0];
    let docker = world.docker();
    docker.run("server", &[], &["traffic", "serve-udp", "53"]);
    docker.wait_socket("server", Awaited::Datagrams(53));
    ask(docker, "early");
    let peers = world.launch(Mode::Full);
    let api = peers[0].api();
    api.wait_source("conntrack", &["ok"]);
    wait_for("the edge of the first client", || has_exactly(&api, &world, &["early"]));

    let mut storm = Process::applet(host, &["traffic", "storm", &format!("{OUTSIDE}:9"), STORM_FLOWS]);
    assert!(storm.wait_exit().success(), "the storm ended without an error");
    ask(docker, "late");
    wait_for("the right edges", || has_exactly(&api, &world, &["early", "late"]));
}

/// Starts a container that sends datagrams to `server` from an unconnected socket.
#[track_caller]
fn ask(docker: &Dockerd, name: &str) {
    let to = format!("{}:53", docker.address("server", "bridge", "IPAddress"));
    docker.run(name, &[], &["traffic", "ask", &to, "unconnected"]);
}

/// Checks that the map has the edges from these clients to `server`, and no others.
fn has_exactly(api: &Api, world: &World, clients: &[&str]) -> Result<(), String> {
    let edges = container_edges(&api.view("containers?pseudo=show")?, world);
    let wanted = clients.iter().map(|client| ((*client).to_owned(), "server".to_owned())).collect();
    ensure(edges == wanted, || format!("{edges:?}"))
}
