//! Tests network paths that silently lose large packets, as a tunnel with a small MTU does.

use std::io::{self, Write};
use std::net::IpAddr;

use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::lab::v6;
use testkit::lab;
use testkit::peers::api::{View, label};
use testkit::peers::closed_mesh::{self, control};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{Peer, run};
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

use crate::queries::wait_line;

/// The facts of this number of processes need large packets.
const MANY: usize = 150;

const MESSAGE: &str = "responds, but large packets are lost on the way: check the MTU";

const PROCESSES: &str = "processes?unconnected=show";

#[test]
fn peers_work_on_a_path_that_loses_large_packets_and_report_it_until_it_is_repaired() {
    let lab = lab!();
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    hosts.iter().for_each(|host| lose_incoming_packets(host, 1300));
    let _processes = many_processes(&hosts[1]);
    let mesh = Mesh::on(hosts.into(), &["--no-docker"]);
    mesh.wait_met();
    mesh.peers[0].api().wait_view(PROCESSES, has_many);
    for (here, other) in [(0, 1), (1, 0)] {
        wait_report(&mesh.peers[here], mesh.hosts[other].address().into());
    }
    let status = run(&mesh.hosts[0], "status", &[]);
    assert!(String::from_utf8_lossy(&status.stdout).contains(MESSAGE), "{status:?}");
    wait_line(&mesh.hosts[0], "problems", &[], &["WARNING", "beta loses large packets"]);

    mesh.hosts.iter().for_each(Host::remove_firewall);
    for peer in &mesh.peers {
        wait_for("the end of the report", || {
            let problems = problems(peer)?;
            ensure(!problems.contains("MTU"), || problems)
        });
        assert_eq!(peer.output().matches(MESSAGE).count(), 1, "{}", peer.output());
    }
}

#[test]
fn a_link_over_ipv6_recovers_if_one_direction_begins_to_lose_large_packets() {
    let lab = lab!();
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    let addresses = [v6(2), v6(3)].map(|ip| format!("[{ip}]:4030"));
    let peers = [
        Peer::launch(&hosts[0], &["--no-docker", "--mesh-addr", &addresses[0]]),
        Peer::launch(&hosts[1], &["--no-docker", "--mesh-addr", &addresses[1], &addresses[0]]),
    ];
    peers[1].api().wait_member("alpha");

    lose_incoming_packets(&hosts[1], 700);
    let _processes = many_processes(&hosts[0]);
    wait_for("the new processes on the other map", || has_many(&peers[1].api().view(PROCESSES)?));
    wait_report(&peers[1], v6(2).into());
}

#[test]
fn the_first_request_on_a_path_that_loses_large_packets_gets_a_long_response() {
    let lab = lab!();
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    let alpha = hosts[0].namespaces().clone();
    let mesh = closed_mesh::launch_with(&alpha, hosts.into(), &["--controls", "host"]);
    // This does not look at the map, so the peers have no connection for requests yet.
    mesh.peers[0].api().wait_member("beta");

    mesh.hosts.iter().for_each(|host| lose_incoming_packets(host, 1400));
    let (input, mut keyboard) = io::pipe().expect("a pipe");
    keyboard.write_all(b"seq 20000; exit\n").expect("the pipe has room");
    let shell = output(control(&alpha, &["exec"], &["--interactive", "--tty", "beta/"]).stdin(input));
    let [printed, errors] = [&shell.stdout, &shell.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(shell.status.success() && printed.contains("19999"), "{}: {errors}", shell.status);
}

/// Runs `tail` [`MANY`] times.
fn many_processes(host: &Host) -> Process {
    let mut shell = host.namespaces().command("sh");
    shell.args(["-c", &format!("for _ in $(seq {MANY}); do tail -f /dev/null & done; wait")]);
    Process::spawn(shell)
}

/// Drops the packets of the mesh that have at least this length. Segmentation offload is on, so the rule also drops segments
/// that the sender has joined.
#[track_caller]
fn lose_incoming_packets(host: &Host, bytes: usize) {
    for port in ["sport", "dport"] {
        host.filter_input(&format!("tcp {port} 4030 meta length >= {bytes} drop"));
    }
}

fn has_many(processes: &View) -> Result<(), String> {
    let count = processes.nodes.values().filter(|node| label(node) == "tail").count();
    ensure(count == MANY, || format!("only {count}"))
}

#[track_caller]
fn wait_report(peer: &Peer, other: IpAddr) {
    wait_for("the report of the path", || {
        let problems = problems(peer)?;
        ensure(problems.contains(&format!("{other} {MESSAGE}")), || problems)
    });
}

fn problems(peer: &Peer) -> Result<String, String> {
    Ok(peer.api().json("/api/peers")?["mesh"]["problems"].to_string())
}
