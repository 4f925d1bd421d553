//! Aggregates of flows with Internet addresses.

use std::sync::Arc;

use topology::cluster::ClusterWriter;
use topology::cluster::aggregates::{
    AggregateContent, AggregatedAddresses, AggregatedTraffic, FetchedAddresses, LISTED_PER_AGGREGATE_MAX, is_aggregate,
};
use topology::describe::detail::{Detail, EdgeDetail};
use topology::{Cluster, NodeId, View, ViewKind, ViewOptions};

use super::fixture::{NOW, cluster, container_id, draw, peer, write};

/// The aggregate has 10 open connections, and the named address has 20.
const SERVER: &str = "
    host a 10.0.0.1/24
    container web 172.17.0.2 init=20
    process 20 nginx in web listen 80
    flow 20:80 <- 100::1f90 via 10.0.0.1:8080
    flow 20:80 <- 203.0.113.1 via 10.0.0.1:8080";

fn content(cluster: &Cluster) -> AggregateContent {
    let mut flows = cluster.host(&peer("a")).expect("a host").graph.flows.values().map(|flow| flow.key);
    let traffic = |open| AggregatedTraffic { open, opened: open, ..AggregatedTraffic::default() };
    let flow = flows.find(|key| is_aggregate(key.remote)).expect("an aggregate");
    AggregateContent { flow, addresses: vec![([203, 0, 113, 2].into(), traffic(3))], more: 5, rest: traffic(7) }
}

#[test]
fn aggregates_lead_to_the_internet_even_if_a_host_or_a_rule_claims_their_address() {
    let text = format!("{SERVER}\n flow 20 -> [100::]:443\n service ::/0 All\n host b 100::1f90/64 100::/64");
    let drawn = draw(&cluster(&text), ViewKind::Hosts, "");
    let lines: Vec<&str> = drawn.lines().filter(|line| line.contains("->")).collect();
    assert!(
        matches!(lines[..], [from, to] if from.starts_with("The Internet") && to.contains("-> The Internet")),
        "{drawn}"
    );
}

#[test]
fn fetched_addresses_replace_their_aggregate_in_details() {
    let cluster = cluster(SERVER);
    let view = View::of(&cluster, ViewKind::Containers, ViewOptions::default());
    let web = NodeId::Container(container_id("a", "web"));
    let list = Arc::new(AggregatedAddresses { aggregates: vec![content(&cluster)] });
    let cases: [(FetchedAddresses, &[&str], usize); 2] = [
        (FetchedAddresses::new(), &["8080 20 203.0.113.1", "8080 10 other addresses"], 0),
        ([(peer("a"), list)].into(), &["8080 20 203.0.113.1", "8080 3 203.0.113.2", "8080 7 other addresses"], 5),
    ];
    for (fetched, want, more) in cases {
        let detail = Detail::of_view(&view, &cluster, &web, NOW, &fetched).expect("a container");
        let rows = detail.connections[0].connections.iter().map(|row| {
            let cells = row.metadata.iter().filter(|cell| ["port", "count", "remote", "name"].contains(&cell.id));
            cells.map(|cell| cell.value.as_str()).collect::<Vec<_>>().join(" ")
        });
        assert_eq!(rows.collect::<Vec<_>>(), want);
        assert_eq!((detail.connections[0].more, detail.aggregating_hosts), (more, [peer("a")].into()));

        let edge = EdgeDetail::of_view(&view, &cluster, &NodeId::InternetIn, &web, &fetched).expect("an edge");
        let open: u32 = edge.relations.iter().filter_map(|relation| relation.traffic.totals.open).sum();
        assert_eq!((edge.traffic.totals.open, open, edge.relations.len(), edge.more), (Some(30), 30, want.len(), more));
    }
}

#[test]
fn an_aggregate_with_too_many_addresses_is_dropped() {
    let valid = content(&cluster(SERVER));
    let long = AggregateContent { addresses: vec![valid.addresses[0]; LISTED_PER_AGGREGATE_MAX + 1], ..valid.clone() };
    assert_eq!(AggregatedAddresses { aggregates: vec![long, valid.clone()] }.bounded().aggregates, [valid]);
}

#[test]
fn addresses_of_the_cluster_and_of_services_are_not_the_internet() {
    let mut writer = ClusterWriter::default();
    write(
        &mut writer,
        "host a 198.51.100.1/24\n process 1 x\n flow 1 -> 8.8.8.8:53 as 192.0.2.7\n service 203.0.113.0/24 Office",
    );
    let internet = writer.cluster().internet().clone();
    let contains = |address: &str, names: &[&str]| internet.contains(address.parse().expect("an address"), names);
    for address in ["198.51.100.1", "198.51.100.9", "192.0.2.7", "203.0.113.5", "10.1.1.1", "127.0.0.1", "fe80::1"] {
        assert!(!contains(address, &[]), "{address}");
    }
    assert!(contains("192.0.2.8", &["example.org"]) && contains("2001:db8::1", &[]));
    assert!(!contains("192.0.2.8", &["api.github.com"]));

    write(&mut writer, "host b 10.0.0.2/24");
    assert!(Arc::ptr_eq(&internet, writer.cluster().internet()), "private addresses change nothing");
    writer.forget(&peer("a"));
    assert!(writer.cluster().internet().contains([198, 51, 100, 1].into(), &[]));
}
