//! Tests hosts that other peers cannot reach at most of their addresses.

use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::Peer;

#[test]
fn peers_behind_forwarded_ports_reach_each_other_at_their_advertised_addresses() {
    let lab = lab!();
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let outer = |host: &Host| format!("{}:14030", host.address());
    let launch = |host: &Host| {
        host.run("sh", &["-c", "ip link add inner up type bridge && ip address add 172.17.0.2/16 dev inner"]);
        let chain = "add table ip router; add chain ip router in { type nat hook prerouting priority -100; }";
        host.run("nft", &[&format!("{chain}; add rule ip router in tcp dport 14030 dnat to 172.17.0.2:4030")]);
        let addresses = ["--mesh-addr", "172.17.0.2", "--advertise-addr", &outer(host), &outer(&hosts[0])];
        Peer::launch(host, &[&["--no-docker"], &addresses[..]].concat())
    };
    check_direct_connection(&Mesh { peers: hosts.iter().map(launch).collect(), hosts: hosts.into() });
}

#[test]
fn peers_reach_each_other_although_all_hosts_have_the_same_service_addresses() {
    let lab = lab!();
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let add = "for n in $(seq 70); do echo address add 10.1.0.$n/32 dev kube-ipvs0; done | ip -batch -";
    for host in &hosts {
        host.run("sh", &["-c", &format!("ip link add kube-ipvs0 up type bridge && {add}")]);
    }
    check_direct_connection(&Mesh::on(hosts.into(), &["--no-docker"]));
}

/// The second and the third peer know each other only through the first one. Metrics need a direct connection.
#[track_caller]
fn check_direct_connection(mesh: &Mesh) {
    mesh.wait_met();
    mesh.peers[1].api().wait_metrics("gamma");
}
