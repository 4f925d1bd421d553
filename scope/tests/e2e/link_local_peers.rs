//! Tests a mesh whose hosts reach each other only at link-local IPv6 addresses.

use testkit::hosts::host::Host;
use testkit::hosts::lab::ip;
use testkit::lab;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer};
use testkit::wait::{ensure, wait_for};

#[test]
fn peers_join_and_respond_to_requests_at_link_local_addresses() {
    let lab = lab!();
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let [alpha, beta, gamma] = &hosts;
    hosts.iter().for_each(allow_only_link_local_peers);
    add_interface(alpha, "fe80::1", "11");
    add_interface(beta, "fe80::2", "12");

    let refusal = peer::run(beta, "launch", &["fe80::1"]);
    let refusal = String::from_utf8_lossy(&refusal.stderr);
    assert!(refusal.contains("fe80::1%eth0"), "an address without a zone: {refusal}");

    let peers = vec![
        Peer::launch(alpha, &["--no-docker"]),
        Peer::launch(beta, &["--no-docker", "[fe80::1%12]:4030"]),
        Peer::launch(gamma, &["--no-docker", "fe80::1%link0"]),
    ];
    wait_for("a message about the missing interface", || {
        ensure(peers[2].output().contains("no network interface link0"), || peers[2].output())
    });
    add_interface(gamma, "fe80::3", "13");
    let mesh = Mesh { peers, hosts: hosts.into() };
    mesh.wait_met();

    // Beta and gamma know each other only from addresses without zones.
    for (api, zone) in mesh.apis().iter().zip(["%11]", "%12]", "%13]"]) {
        wait_for("links to both other peers, in the zone of this host", || {
            let peers = api.json("/api/peers")?["peers"].as_array().cloned().unwrap_or_default();
            assert!(peers.iter().all(|peer| !peer["addresses"].to_string().contains('%')), "{peers:?}");
            let links = peers.iter().filter(|peer| peer["link"].to_string().contains(zone));
            ensure(links.count() == 2, || format!("{peers:?}"))
        });
    }
    for (viewer, host) in [(0, "beta"), (1, "gamma"), (2, "alpha")] {
        mesh.peers[viewer].api().wait_metrics(host);
    }
}

/// The test still reaches the web server at the host's usual address.
#[track_caller]
fn allow_only_link_local_peers(host: &Host) {
    // Otherwise `link0` would respond to ARP for the address of `eth0`.
    host.run("sh", &["-c", "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore"]);
    host.filter_input("iifname eth0 tcp dport 4030 reject with tcp reset");
}

/// Adds the interface `link0` with this address and number, in the lab's network.
#[track_caller]
fn add_interface(host: &Host, address: &str, number: &str) {
    let port = format!("link{number}");
    let init = host.namespaces().init();
    ip(&format!("link add link0 netns {init} index {number} type veth peer name {port}"));
    ip(&format!("link set {port} master lab0 up"));
    host.run("ip", &["link", "set", "link0", "addrgenmode", "none"]);
    host.run("ip", &["address", "add", &format!("{address}/64"), "dev", "link0", "nodad"]);
    host.run("ip", &["link", "set", "link0", "up"]);
}
