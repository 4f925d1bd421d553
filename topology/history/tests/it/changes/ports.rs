//! Open ports, and their changes.

use topology::Netns;
use topology::describe::ports::HostPort;
use topology::model::fact::{Fact, Listener, ListenerKey, Protocol};

use super::peer::{MINUTE, Peer, SECOND, START, own, publish};

#[test]
fn each_port_is_one_change_with_its_owner_and_its_reach() {
    let mut peer = Peer::started();
    let web = peer.run_with("web", "nginx:1", |container| {
        ["0.0.0.0:8080", "[::]:8080"].iter().for_each(|at| publish(container, at, 80));
    });
    peer.run_with("admin", "app:1", |container| publish(container, "127.0.0.1:9000", 90));
    let [proxy, redis, exporter, dig] = ["docker-proxy", "redis", "exporter", "dig"].map(|name| peer.spawn(name));
    for at in ["0.0.0.0:80", "[::]:80", "127.0.0.1:81", "0.0.0.0:53/udp", "127.0.0.11:34567"] {
        peer.listen(&web, at);
    }
    peer.listen(&proxy, "0.0.0.0:8080");
    peer.listen(&proxy, "[::]:8080");
    peer.listen(&redis, "127.0.0.1:8080/udp");
    peer.listen(&exporter, "172.17.0.1:9100");
    peer.listen(&dig, "0.0.0.0:45678/udp");
    peer.pass(MINUTE);

    let mut opened = peer.changes_since(START);
    opened.retain(|change| change.starts_with("PortOpened"));
    opened.sort();
    let want = [
        "PortOpened admin: 90/tcp, reachable from container networks, published at 9000",
        "PortOpened exporter: 9100/tcp, reachable from container networks",
        "PortOpened redis: 8080/udp, reachable from its host",
        "PortOpened web: 53/udp, reachable from container networks",
        "PortOpened web: 80/tcp, reachable from other machines, published at 8080",
        "PortOpened web: 81/tcp, reachable from its container",
    ];
    assert_eq!(opened, want);
}

#[test]
fn the_sockets_of_dns_queries_are_no_open_ports() {
    let mut peer = Peer::started();
    let resolver = peer.spawn("resolver");
    for port in [1024, 13484, 30801, 45678] {
        let socket = peer.listen(&resolver, &format!("0.0.0.0:{port}/udp"));
        peer.pass(10 * SECOND);
        peer.remove(&socket);
    }
    peer.pass(MINUTE);
    assert_eq!(peer.changes_since(START), [""; 0]);
}

#[test]
fn a_port_that_opens_moves_and_closes_is_a_change_unless_it_comes_back_soon() {
    let mut peer = Peer::started();
    let redis = peer.spawn("redis");
    let mut key = topology::FactKey::Host;
    let opened = peer.changes_of(|peer| key = peer.listen(&redis, "127.0.0.1:6379"));
    assert_eq!(opened, ["PortOpened redis: 6379/tcp, reachable from its host"]);

    let mut move_to = |peer: &mut Peer, at| {
        peer.changes_of(|peer| {
            peer.remove(&key);
            peer.pass(2 * SECOND);
            key = peer.listen(&redis, at);
        })
    };
    assert_eq!(move_to(&mut peer, "127.0.0.1:6379"), [""; 0]);
    assert_eq!(move_to(&mut peer, "0.0.0.0:6379"), ["PortOpened redis: 6379/tcp, now reachable from other machines"]);
    assert_eq!(move_to(&mut peer, "[::1]:6379"), ["PortClosed redis: 6379/tcp, now only reachable from its host"]);
    assert_eq!(peer.changes_of(|peer| peer.remove(&key)), ["PortClosed redis: 6379/tcp, was reachable from its host"]);
}

#[test]
fn a_port_of_the_kernel_says_that_its_clients_are_unknown() {
    let mut peer = Peer::started();
    let key = ListenerKey { netns: Netns(1), protocol: Protocol::Udp, address: [0, 0, 0, 0].into(), port: 4789 };
    peer.put(Fact::Listener(Listener { key, v6_only: false, owners: Vec::new() }));
    let cluster = peer.writer.cluster();
    let ports = HostPort::all(&cluster.host(&own()).unwrap().graph);
    assert_eq!(ports[0].blind_spot(), Some("scope does not see tunnels of the kernel"));
}
