//! Addresses on loopback and dummy interfaces, which several hosts or containers can have at the same time.

use topology::ViewKind;

use crate::fixture::{cluster, draw};

/// The edges of all hosts, each as the names of its two processes.
fn edges(text: &str) -> Vec<String> {
    let drawn = draw(&cluster(text), ViewKind::Processes, "t=1s");
    let name = |text: &str| text.split(" (").next().unwrap_or_default().to_owned();
    let edges = drawn.lines().filter_map(|line| line.split_once(" -> "));
    edges.map(|(client, servers)| format!("{} -> {}", name(client), name(servers))).collect()
}

#[test]
fn hosts_that_share_a_virtual_address_are_still_in_one_network() {
    for shared in ["10.0.0.100/32@lo", "10.0.0.100/24@lo:0", "10.0.0.100/32@kube-ipvs0", "10.0.0.100/24@dummy0"] {
        let text = format!(
            "host a 10.0.0.1/24 {shared}
             process 20 curl
             flow 20 -> 10.0.0.2:80
             host b 10.0.0.2/24 {shared}
             process 30 nginx listen 80"
        );
        assert_eq!(edges(&text), ["curl -> nginx"], "{shared}");
    }
}

#[test]
fn an_anycast_address_leads_to_the_own_host_or_to_its_only_owner() {
    let servers = "
        host a 10.0.0.1/24 203.0.113.77/32@lo 2001:db8::77/128@lo
        process 20 near listen 53
        process 21 local
        flow 21 -> 203.0.113.77:53
        host b 10.0.0.2/24 203.0.113.77/32@lo 203.0.113.78/32@lo
        process 30 far listen 53
        host c 10.0.0.3/24
        process 40 both
        process 41 one
        flow 40 -> 203.0.113.77:53
        flow 41 -> 203.0.113.78:53
    ";
    assert_eq!(edges(servers), ["local -> near", "one -> far"]);
}

#[test]
fn a_load_balancer_takes_precedence_over_servers_with_its_address_on_loopback() {
    let text = "
        host a 10.0.0.1/24 10.0.0.100/32
        process 20 balancer listen 80
        host b 10.0.0.2/24 10.0.0.100/32@lo
        process 30 nginx listen 80
        host c 10.0.0.3/24
        process 40 curl
        flow 40 -> 10.0.0.100:80
    ";
    assert_eq!(edges(text), ["curl -> balancer"]);
}

#[test]
fn an_address_on_the_loopback_interface_of_a_container_leads_to_that_container() {
    let text = "
        host a 10.0.0.1/24 203.0.113.77/32@lo
        container web 172.17.0.2 init=20
        process 20 inner in web listen 80
        process 21 curl in web
        process 30 outer listen 80
        process 31 wget
        namespace web 172.17.0.2/16 203.0.113.77/32@lo
        flow 21 -> 203.0.113.77:80
        flow 20:80 <- 203.0.113.77
        flow 31 -> 203.0.113.77:80
    ";
    assert_eq!(edges(text), ["curl -> inner", "wget -> outer"]);
}
