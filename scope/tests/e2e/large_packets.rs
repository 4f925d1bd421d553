//! Tests network paths that silently lose large packets, as a tunnel with a small MTU does.

use std::net::IpAddr;
use std::time::Duration;

use crate::harness::host::Host;
use crate::harness::lab::{lab, v6};
use crate::harness::mesh::{MEET_BOUND, Mesh};
use crate::harness::peer::{Peer, run};
use crate::harness::process::Process;
use crate::harness::wait::{ensure, wait_for};

/// Longest wait for a link to fall silent, or for the next check of a path, on a busy machine.
const NOTICE_BOUND: Duration = Duration::from_secs(90);

const MESSAGE: &str = "answers, but large packets are lost on the way: check the MTU";

const PROCESSES: &str = "processes?unconnected=show";

#[test]
fn peers_work_on_a_path_that_loses_large_packets_and_report_it_until_it_is_repaired() {
    let lab = lab!();
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    hosts.iter().for_each(|host| lose_incoming_packets(host, 1300));
    let mesh = Mesh::on(hosts.into(), &["--no-docker"]);
    mesh.wait_met(MEET_BOUND);
    wait_gauges(&mesh.peers[0], "beta");
    for (here, other) in [(0, 1), (1, 0)] {
        wait_report(&mesh.peers[here], mesh.hosts[other].address().into());
    }
    let status = run(&mesh.hosts[0], "status", &[]);
    assert!(String::from_utf8_lossy(&status.stdout).contains(MESSAGE), "{status:?}");

    mesh.hosts.iter().for_each(|host| _ = host.run("nft", &["delete table inet tunnel"]));
    for peer in &mesh.peers {
        wait_for("the end of the report", NOTICE_BOUND, || {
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
    let peers = vec![
        Peer::launch(&hosts[0], &["--no-docker", "--mesh-addr", &addresses[0]]),
        Peer::launch(&hosts[1], &["--no-docker", "--mesh-addr", &addresses[1], &addresses[0]]),
    ];
    let mesh = Mesh { peers, hosts: hosts.into() };
    mesh.wait_met(MEET_BOUND);

    lose_incoming_packets(&mesh.hosts[1], 700);
    // The facts of these processes need a large packet.
    let _processes: Vec<_> =
        (0..30).map(|n| Process::applet(&mesh.hosts[0], &["sleep", &format!("9{n}999")])).collect();
    wait_gauges(&mesh.peers[1], "alpha");
    wait_for("the new processes on the other map", NOTICE_BOUND, || {
        mesh.peers[1].api().view(PROCESSES)?.has(&["sleep"])
    });
    wait_report(&mesh.peers[1], v6(2).into());
}

/// Drops the packets of the mesh that have at least this length. Segmentation offload is on, so the rule also drops segments
/// that the sender has joined.
#[track_caller]
fn lose_incoming_packets(host: &Host, bytes: usize) {
    host.run("nft", &["add table inet tunnel"]);
    host.run("nft", &["add chain inet tunnel input { type filter hook input priority 0; }"]);
    for port in ["sport", "dport"] {
        host.run("nft", &[&format!("add rule inet tunnel input tcp {port} 4030 meta length >= {bytes} drop")]);
    }
}

/// Looks at the map until the gauges of `host` have arrived. They use a stream for requests.
#[track_caller]
pub(crate) fn wait_gauges(viewer: &Peer, host: &str) {
    let api = viewer.api();
    wait_for("the gauges of the other host", NOTICE_BOUND, || {
        api.view(PROCESSES)?;
        ensure(api.source_of(host, "process")?["cpuPercent"].is_number(), || "no gauges".to_owned())
    });
}

#[track_caller]
fn wait_report(peer: &Peer, other: IpAddr) {
    wait_for("the report of the path", NOTICE_BOUND, || {
        let problems = problems(peer)?;
        ensure(problems.contains(&format!("{other} {MESSAGE}")), || problems)
    });
}

fn problems(peer: &Peer) -> Result<String, String> {
    Ok(peer.api().json("/api/peers")?["mesh"]["problems"].to_string())
}
