//! Open ports, and their changes.

use history::relations::{OpenPort, ROWS_MAX};
use topology::model::fact::{Direction, Fact, Listener, ListenerKey, Protocol, SourceState};
use topology::{Netns, Timestamp};

use super::peer::{HOUR, MINUTE, Peer, SECOND, START, publish};

pub(super) fn ports(peer: &mut Peer, since: Timestamp) -> Vec<OpenPort> {
    peer.table.ports(since, &peer.writer.cluster(), ROWS_MAX).unwrap().rows
}

#[test]
fn each_port_has_one_row_with_its_owner_and_its_reach() {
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

    let text = |port: &OpenPort| {
        format!(
            "{} {} {} {:?} {:?} {:?}",
            port.owner, port.program, port.port, port.addresses, port.published, port.reachable
        )
    };
    let want = [
        "web nginx 80 [0.0.0.0, ::] [0.0.0.0:8080, [::]:8080] Network",
        "web nginx 53 [0.0.0.0] [] ContainerNetworks",
        "admin  90 [] [127.0.0.1:9000] ContainerNetworks",
        "exporter exporter 9100 [172.17.0.1] [] ContainerNetworks",
        "redis redis 8080 [127.0.0.1] [] Host",
        "web nginx 81 [127.0.0.1] [] Container",
    ];
    assert_eq!(ports(&mut peer, START).iter().map(text).collect::<Vec<_>>(), want);
    assert_eq!(peer.changes_since(START).iter().filter(|change| change.starts_with("PortOpened")).count(), want.len());
}

#[test]
fn the_sockets_of_dns_queries_are_no_open_ports() {
    let mut peer = Peer::started();
    let resolver = peer.spawn("resolver");
    for port in [1024, 13484, 30801, 45678] {
        let socket = peer.listen(&resolver, &format!("0.0.0.0:{port}/udp"));
        peer.pass(10 * SECOND);
        assert_eq!(ports(&mut peer, START), []);
        peer.remove(&socket);
    }
    peer.pass(MINUTE);
    assert_eq!(peer.changes_since(START), [""; 0]);
}

#[test]
fn a_port_lists_its_clients_of_the_period() {
    let mut peer = Peer::started();
    let [web, backup, db] = ["web", "backup", "db"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.connect(&backup, &db, 5432);
    peer.pass(HOUR / 2);
    let since = peer.now;
    for _ in 0..2 {
        peer.connect(&web, &db, 5432);
        peer.pass(MINUTE);
    }
    let mut users = |since| {
        let users = ports(&mut peer, since).remove(0).users;
        users.iter().map(|user| format!("{} {}", user.client, user.connections)).collect::<Vec<_>>()
    };
    assert_eq!(users(START), ["web 2", "backup 1"]);
    assert_eq!(users(since), ["web 2"]);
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
    peer.pass(MINUTE);
    assert_eq!(ports(&mut peer, START)[0].blind_spot.as_deref(), Some("scope does not see tunnels of the kernel"));
}

#[test]
fn a_port_is_published_needlessly_only_if_all_clients_of_the_period_are_known_to_connect_directly() {
    let mut peer = Peer::started();
    let run = |peer: &mut Peer, name, port: u16| {
        let server = peer.run_with(name, "app:1", |container| publish(container, &format!("0.0.0.0:{port}"), 80));
        peer.listen(&server, "0.0.0.0:80");
        server
    };
    let [_, direct, visited, dialled] =
        [("idle", 81), ("direct", 82), ("visited", 83), ("dialled", 84)].map(|(name, port)| run(&mut peer, name, port));
    let client = peer.run("client", "app:1");
    peer.pass(MINUTE);
    let since = peer.now;
    peer.connect(&client, &direct, 80);
    peer.flow(&visited, Direction::Incoming, [10, 0, 0, 9].into(), 80);
    peer.connect(&client, &dialled, 80);
    peer.usage.iter_mut().rev().take(2).for_each(|usage| usage.via = "10.0.0.1:84".parse().ok());
    peer.pass(MINUTE);
    run(&mut peer, "young", 85);
    peer.pass(MINUTE);

    let needless = |peer: &mut Peer, since| {
        let needless = ports(peer, since).into_iter().filter(|port| port.is_needlessly_published);
        needless.map(|port| port.owner.name).collect::<Vec<_>>()
    };
    assert_eq!(needless(&mut peer, since), [""; 0], "without eBPF, short connections can be missing");
    peer.set_docker(SourceState::Ok);
    assert_eq!(needless(&mut peer, since), ["direct", "idle"]);
    assert_eq!(needless(&mut peer, Timestamp(START.0 - HOUR)), [""; 0]);
}
