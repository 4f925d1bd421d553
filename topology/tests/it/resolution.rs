//! Resolution: the endpoints at the ends of an edge.

use insta::assert_snapshot;
use topology::ViewKind;
use topology::cluster::ClusterWriter;

use crate::fixture::{cluster, draw, write};

fn containers(text: &str) -> String {
    draw(&cluster(text), ViewKind::Containers, "stopped=both&pseudo=show")
}

#[test]
fn a_loopback_address_leads_to_the_clients_own_namespace() {
    let text = "
        host a 10.0.0.1/24
        container web 172.17.0.2 init=20
        container side network=web
        container other 172.17.0.3 init=40
        process 20 nginx in web listen 80
        process 30 curl in side
        process 40 nginx in other listen 80
        process 50 sshd listen 80
        flow 30 -> 127.0.0.1:80
        flow 20:80 <- 127.0.0.1
    ";
    assert_snapshot!(containers(text), @r#"
    other (a) hexagon
    side (a) hexagon -> web (a)
    web (a) hexagon
    "#);
}

#[test]
fn a_published_port_leads_to_its_container_and_the_proxy_is_hidden() {
    let text = "
        host a 10.0.0.1/24 172.17.0.1/16
        container web 172.17.0.2 publish=8080:80 init=20
        container client 172.17.0.3 init=30
        process 20 nginx in web listen 80
        process 30 curl in client
        process 40 docker-proxy listen 8080
        process 50 wget
        flow 50 -> 127.0.0.1:8080
        flow 40:8080 <- 127.0.0.1
        flow 40 -> 172.17.0.2:80
        flow 20:80 <- 172.17.0.1
        flow 30 -> 10.0.0.1:8080
        flow 40:8080 <- 203.0.113.77
    ";
    assert_snapshot!(containers(text), @r#"
    The Internet (Inbound connections) cloud -> web (a)
    Uncontained (a) squares -> web (a)
    client (a) hexagon -> web (a)
    web (a) hexagon
    "#);
    assert_snapshot!(draw(&cluster(text), ViewKind::Processes, "t=1s"), @r#"
    The Internet (Inbound connections) cloud -> nginx (a (web:20))
    curl (a (client:30)) square -> nginx (a (web:20))
    nginx (a (web:20)) square
    wget (a (50)) square -> nginx (a (web:20))
    "#);
}

#[test]
fn a_worker_with_the_connection_takes_precedence_over_the_listening_master() {
    let text = "
        host a 10.0.0.1/24
        container client 172.17.0.2 init=20
        container web 172.17.0.3 init=30
        process 20 nc in client
        process 30 master in web listen 80
        process 31 worker in web
        flow 20 -> 172.17.0.3:80
        flow 31:80 <- 172.17.0.2
    ";
    assert_snapshot!(draw(&cluster(text), ViewKind::Processes, "t=1s"), @r#"
    nc (a (client:20)) square -> worker (a (web:31))
    worker (a (web:31)) square
    "#);
}

#[test]
fn a_published_port_leads_to_the_process_with_the_connections_if_no_process_listens() {
    let text = "
        host a 10.0.0.1/24 172.17.0.1/16
        container once 172.17.0.2 publish=9000:9000 init=30
        process 20 nc
        process 30 nc-l in once
        flow 20 -> 172.17.0.1:9000
        flow 30:9000 <- 172.17.0.1
    ";
    assert_snapshot!(draw(&cluster(text), ViewKind::Processes, "t=1s"), @r#"
    nc (a (20)) square -> nc-l (a (once:30))
    nc-l (a (once:30)) square
    "#);
}

#[test]
fn no_worker_is_picked_if_several_have_connections() {
    let text = "
        host a 10.0.0.1/24
        container web 172.17.0.3 init=30
        process 20 psql
        process 21 psql
        process 30 postgres listen 5432
        process 31 backend
        process 32 backend
        flow 20 -> 127.0.0.1:5432
        flow 21 -> 127.0.0.1:5432
        flow 31:5432 <- 127.0.0.1
        flow 32:5432 <- 127.0.0.1
    ";
    assert_snapshot!(draw(&cluster(text), ViewKind::Processes, "t=1s"), @r#"
    postgres (a (30)) square
    psql (a (20)) square -> postgres (a (30))
    psql (a (21)) square -> postgres (a (30))
    "#);
}

#[test]
fn a_shared_address_belongs_to_the_container_that_used_it() {
    let text = "
        host a 10.0.0.1/24
        container web 172.17.0.2 init=20
        container side network=web
        container api 172.17.0.3 init=40
        process 20 nginx in web
        process 30 agent in side
        process 40 api in api listen 8000
        flow 30 -> 172.17.0.3:8000
        flow 40:8000 <- 172.17.0.2
        flow 40 -> 172.17.0.2:9100
    ";
    assert_snapshot!(containers(text), @r#"
    api (a) hexagon
    side (a) hexagon -> api (a)
    web (a) hexagon
    "#);
}

#[test]
fn a_proxy_makes_no_edge_if_its_port_is_published_on_two_addresses() {
    let text = "
        host a 10.0.0.1/24 10.0.0.2/24
        container one 172.17.0.2 publish=10.0.0.1:8080:80 init=20
        container two 172.17.0.3 publish=10.0.0.2:8080:80 init=30
        process 20 nginx in one listen 80
        process 30 nginx in two listen 80
        process 40 docker-proxy listen 8080
        process 50 wget
        flow 40:8080 <- 203.0.113.77
        flow 50 -> 10.0.0.2:8080
    ";
    assert_snapshot!(containers(text), @r#"
    Uncontained (a) squares -> two (a)
    one (a) hexagon
    two (a) hexagon
    "#);
}

#[test]
fn an_edge_leads_to_the_container_if_the_server_process_is_unknown() {
    let text = "
        host a 10.0.0.1/24
        container client 172.17.0.2
        container web 172.17.0.3
        process 20 nc in client
        flow 20 -> 172.17.0.3:80
        flow net:client -> 172.17.0.3:443
    ";
    assert_snapshot!(containers(text), @r#"
    client (a) hexagon -> web (a)
    web (a) hexagon
    "#);
}

#[test]
fn an_address_of_two_containers_makes_no_edge() {
    let text = "
        host a 10.0.0.1/24 172.17.0.1/16
        container one 172.17.0.2
        container two 172.17.0.2
        process 20 nc
        flow 20 -> 172.17.0.2:80
        flow 20 -> 10.0.0.77:80
        flow 20 -> 169.254.169.254:80
    ";
    assert_snapshot!(containers(text), @r#"
    Uncontained (a) squares -> Unknown hosts (10.0.0.0/24)
    Unknown hosts (10.0.0.0/24) cloud
    one (a) hexagon
    two (a) hexagon
    "#);
}

#[test]
fn ipv6_addresses_are_resolved_like_ipv4_addresses() {
    let text = "
        host a 2001:db8::1/64 fd00::1/64
        container client fd00::2 init=20
        container web fd00::3 init=30
        process 20 nc in client
        process 30 nginx in web listen [::]:80
        flow 20 -> [fd00::3]:80
        flow 30:80 <- fd00::2
        flow 20 -> [2606:4700::1]:443
        flow 20 -> [::1]:80
    ";
    assert_snapshot!(containers(text), @r#"
    The Internet (Outbound connections) cloud
    client (a) hexagon -> web (a), The Internet (Outbound connections)
    web (a) hexagon
    "#);
}

const TWO_HOSTS: &str = "
    host a 10.0.0.1/24 172.17.0.1/16
    container client 172.17.0.2 init=20
    process 20 curl in client
    flow 20 -> 10.0.0.2:8080
    flow 20 -> 10.0.0.2:22
    flow 20 -> 172.17.0.9:80
    host b 10.0.0.2/24 172.17.0.1/16
    container web 172.17.0.2 publish=8080:80 init=30
    container hidden 172.17.0.9 init=40
    process 30 nginx in web listen 80
    process 40 nginx in hidden listen 80
    process 50 sshd listen 22
    flow 30:80 <- 10.0.0.1
    flow 50:22 <- 10.0.0.1
";

#[test]
fn containers_of_another_host_are_found_only_through_the_address_of_that_host() {
    let cluster = cluster(TWO_HOSTS);
    assert_snapshot!(draw(&cluster, ViewKind::Containers, "pseudo=show"), @r#"
    Uncontained (b) squares
    client (a) hexagon -> web (b), Uncontained (b)
    hidden (b) hexagon
    web (b) hexagon
    "#);
    assert_snapshot!(draw(&cluster, ViewKind::Hosts, ""), @r#"
    a circle -> b
    b circle
    "#);
}

#[test]
fn hosts_can_join_in_any_order_and_leave() {
    let (a, b) = TWO_HOSTS.split_at(TWO_HOSTS.find("host b").expect("two hosts"));
    let mut writer = ClusterWriter::default();
    for text in [b, a] {
        write(&mut writer, text);
    }
    let want = draw(&cluster(TWO_HOSTS), ViewKind::Containers, "");
    assert_eq!(draw(&writer.cluster(), ViewKind::Containers, ""), want);
    writer.forget(&crate::fixture::peer("b"));
    assert_snapshot!(draw(&writer.cluster(), ViewKind::Containers, ""), @r#"
    Unknown hosts (10.0.0.0/24) cloud
    client (a) hexagon -> Unknown hosts (10.0.0.0/24)
    "#);
}

#[test]
fn a_client_behind_a_proxy_makes_no_second_edge() {
    let text = "
        host a 10.0.0.1/24
        process 20 curl
        flow 20 -> 10.0.0.2:8080
        host b 10.0.0.2/24 172.17.0.1/16
        container web 172.17.0.2 publish=8080:80 init=30
        process 30 nginx in web listen 80
        process 40 docker-proxy listen 8080
        flow 40:8080 <- 10.0.0.1
        flow 40:8080 <- 203.0.113.77
        flow 40 -> 172.17.0.2:80
        flow 30:80 <- 172.17.0.1
    ";
    assert_snapshot!(draw(&cluster(text), ViewKind::Hosts, ""), @r#"
    The Internet (Inbound connections) cloud -> b
    a circle -> b
    b circle
    "#);
}

#[test]
fn a_flow_over_a_unix_socket_leads_to_the_process_that_listens_now() {
    use topology::model::fact::{Direction, Fact, Flow, FlowKey, FlowOwner, Protocol, UnixListener};
    use topology::model::graph::FactChange;

    let mut writer =
        crate::edges::with_metrics("host a\n container app\n process 1 cli in app\n process 2 db\n process 3 new", "");
    let id = |pid| topology::ProcessId { pid, start: pid.into() };
    let owner = FlowOwner::Process(id(1));
    let address = UnixListener::address_of(7);
    let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Unix, remote: address, port: 0 };
    let listener = |pid| Fact::UnixListener(UnixListener { address, path: "/run/db".into(), owner: id(pid) });
    let steps = [
        (FactChange::put(Fact::Flow(Flow::new(key, 1, topology::Netns(101), crate::fixture::NOW))), ""),
        (FactChange::put(listener(2)), "app/cli@a -> db@a unix 0 at febf::7 [a1||] confirmed"),
        (FactChange::put(listener(3)), "app/cli@a -> new@a unix 0 at febf::7 [a1||] confirmed"),
        (FactChange::Remove(listener(3).key()), ""),
    ];
    for (change, want) in steps {
        writer.apply(&crate::fixture::peer("a"), [change]);
        assert_eq!(crate::fixture::relations(&writer.cluster()), want);
    }
}
