//! Machines that run no peer.

use std::collections::BTreeSet;

use serde_json::json;
use topology::cluster::ClusterWriter;
use topology::describe::unwatched::{MACHINES_MAX, Unwatched};
use topology::model::fact::{Fact, Flow};
use topology::model::graph::FactChange;
use topology::{Cluster, HostLiveness};

use crate::fixture::{NOW, cluster, peer, write};

const HOSTS: &str = "
    host silent 10.0.0.3/24 172.20.0.1/16@docker0
    container far 172.20.0.2
    process 1 app
    flow 1 -> 10.0.0.77:80
    host a 10.0.0.2/24 172.17.0.1/16@docker0 203.0.113.2/24@eth1
    process 1 app listen 80
    process 2 scope listen 4040
";

fn addresses(cluster: &Cluster) -> Vec<String> {
    Unwatched::of(cluster, &BTreeSet::new()).machines.iter().map(|machine| machine.address.to_string()).collect()
}

/// The machines that one flow of the host `a` shows.
fn with_flow(flow: &str, change: fn(&mut Flow)) -> Vec<String> {
    let mut writer = ClusterWriter::default();
    write(&mut writer, &format!("{HOSTS}flow {flow}"));
    writer.set_life(&peer("silent"), HostLiveness::Gone { since: NOW });
    let cluster = writer.cluster();
    let mut flow =
        cluster.host(&peer("a")).and_then(|entry| entry.graph.flows.values().next()).expect("a flow").clone();
    change(&mut flow);
    writer.apply(&peer("a"), [FactChange::put(Fact::Flow(flow))]);
    addresses(&writer.cluster())
}

#[test]
fn an_unwatched_machine_has_its_name_hosts_and_ports() {
    let cluster = cluster(
        "host a 10.0.0.2/24
         process 1 app listen 80
         flow 1 -> 10.0.0.9:5432
         flow 1 -> 10.0.0.1:443
         flow 1 -> 192.168.5.5:22
         name 10.0.0.9 db.lan reverse=nas.lan
         host b 10.0.0.3/24
         container web 172.17.0.2 publish=8080:80
         process 1 web in web listen 80
         flow 1:80 <- 10.0.0.9 via 10.0.0.3:8080",
    );
    let want = json!({ "total": 3, "machines": [
        { "address": "10.0.0.1", "name": "", "network": "10.0.0.0/24", "hosts": ["a"], "serves": [443], "uses": [], "mayBeRouter": true },
        { "address": "10.0.0.9", "name": "nas.lan", "network": "10.0.0.0/24", "hosts": ["a", "b"], "serves": [5432], "uses": [8080] },
        { "address": "192.168.5.5", "name": "", "network": "192.168.0.0/16", "hosts": ["a"], "serves": [22], "uses": [] },
    ]});
    assert_eq!(json!(Unwatched::of(&cluster, &BTreeSet::new())), want);
}

#[test]
fn addresses_that_are_no_unwatched_machines_are_left_out() {
    let cases = [
        ("a silent host", "1 -> 10.0.0.3:80"),
        ("its container", "1 -> 172.20.0.2:80"),
        ("a container that has ended", "1 -> 172.17.0.9:80"),
        ("broadcast", "1 -> 10.0.0.255:9/udp"),
        ("multicast", "1 -> 239.1.1.1:9/udp"),
        ("link-local", "1 -> 169.254.169.254:80"),
        ("loopback", "1 -> 127.0.0.9:80"),
        ("the Internet", "1 -> 198.51.100.1:443"),
        ("a resolver", "1 -> 10.0.0.53:53/udp"),
        ("a router with the first address", "1:80 <- 10.0.0.1"),
        ("a router with the last address", "1:80 <- 10.0.0.254"),
        ("a neighbour with a public address", "1:80 <- 203.0.113.9"),
        ("a viewer of the map", "2:4040 <- 10.0.0.9"),
    ];
    for (case, flow) in cases {
        assert_eq!(with_flow(flow, |_| {}), [""; 0], "{case}");
    }
    assert_eq!(with_flow("1:80 <- 10.0.0.9", |_| {}), ["10.0.0.9"]);
}

#[test]
fn flows_that_can_be_left_from_a_removed_container_show_no_unwatched_machine() {
    assert_eq!(with_flow("1 -> 172.18.0.2:80", |_| {}), ["172.18.0.2"]);
    assert_eq!(with_flow("1 -> 172.18.0.2:80", |flow| flow.remote_has_left = true), [""; 0]);
    assert_eq!(with_flow("1 -> 172.18.0.2:80", |flow| flow.open = false), [""; 0]);
    assert_eq!(with_flow("1 -> 10.0.0.9:80", |flow| flow.open = false), ["10.0.0.9"]);
}

#[test]
fn a_host_with_too_many_unwatched_machines_leaves_room_for_the_others() {
    let flows: String = (2..252).map(|last| format!("flow 1 -> 10.1.0.{last}:80\n")).collect();
    let cluster = cluster(&format!("host a\nprocess 1 scan\n{flows}host b\nprocess 1 app\nflow 1 -> 10.2.0.9:80"));
    let listed = addresses(&cluster);
    assert_eq!((Unwatched::of(&cluster, &BTreeSet::new()).total, listed.len()), (251, MACHINES_MAX));
    assert_eq!(listed.last().map(String::as_str), Some("10.2.0.9"));
}

#[test]
fn containers_in_a_lan_do_not_hide_its_other_machines() {
    let cases = [
        // addresses of the host, address of the container `dns`, whether the machine 10.0.0.9 is found
        ("10.0.0.2/24", "10.0.0.53/24@eth0,macvlan", true),
        ("192.168.1.2/24", "10.0.0.53/24@eth0,macvlan", true),
        ("10.0.0.2/24@vmbr0,default", "10.0.0.53/24", true),
        ("192.168.1.2/24@eth0,default 10.0.0.1/24@br-mail", "10.0.0.53/24", false),
    ];
    for (host, container, is_found) in cases {
        let cluster = cluster(&format!(
            "host a {host}
             container dns 10.0.0.53 init=2
             process 2 dns in dns
             namespace dns {container}
             process 1 backup
             flow 1 -> 10.0.0.9:22"
        ));
        assert_eq!(addresses(&cluster) == ["10.0.0.9"], is_found, "{host}, {container}");
    }
}
