//! Tests of aggregates of flows with Internet addresses.

use std::ops::Range;

use super::super::flow_table::{AGGREGATED_KEPT, NAMED_MAX, REGULAR_AFTER};
use super::*;

const NAMED: u32 = NAMED_MAX as u32;

fn client(number: u32) -> IpAddr {
    IpAddr::from((u32::from_be_bytes([203, 0, 0, 0]) + number).to_be_bytes())
}

/// A host for which 203.0.0.0/8 is the Internet.
fn world() -> World {
    let mut world = World::new(EndSource::Ebpf);
    set_cluster(&mut world, &[]);
    world
}

fn set_cluster(world: &mut World, clients: &[u32]) {
    let cluster: Vec<IpAddr> = clients.iter().copied().map(client).collect();
    world.tracker.set_internet_test(Box::new(move |flow, _| {
        matches!(flow.remote, IpAddr::V4(v4) if v4.octets()[0] == 203) && !cluster.contains(&flow.remote)
    }));
}

/// Each client has made `count` short connections to process 8.
fn visits(clients: Range<u32>, count: u64) -> Vec<EndedConnections> {
    clients.map(|number| ended(WEB, &[8, 7], &format!("172.17.0.2:80 < {}:0", client(number)), count)).collect()
}

/// An open connection of a client.
fn socket(pid: u32, number: u32) -> String {
    format!("{pid} 172.17.0.2:80 < {}:5000\n", client(number))
}

impl World {
    fn named(&mut self) -> Vec<IpAddr> {
        self.tracker.external_addresses().into_keys().collect()
    }

    /// The lines of [`World::flows`] that contain `text`, without rates.
    fn lines(&mut self, text: &str) -> Vec<String> {
        let without_rates =
            |line: &str| line.split(' ').filter(|word| !word.ends_with("B/s")).collect::<Vec<_>>().join(" ");
        self.flows().lines().filter(|line| line.contains(text)).map(without_rates).collect()
    }

    /// Open connections and all connections of the published flows.
    fn totals(&mut self) -> (u32, u32) {
        self.flows();
        let metrics = self.tracker.flows.published().unwrap_or_default();
        (metrics.open.iter().sum(), metrics.opened.iter().sum())
    }
}

#[test]
fn a_port_with_few_addresses_looks_as_without_aggregates() {
    let [with, without] = [world(), World::new(EndSource::Ebpf)].map(|mut world| {
        world.round(0.0, &[(WEB, &socket(7, 0))], visits(0..NAMED, 2));
        world.round(5.0, &[], visits(0..NAMED, 1));
        world.flows()
    });
    assert_eq!(with, without);
}

#[test]
fn visitors_are_counted_once_and_change_no_fact() {
    let mut world = world();
    world.round(0.0, &[], visits(0..100, 1));
    assert_eq!(world.named(), (0..NAMED).map(client).collect::<Vec<_>>());
    assert_eq!(world.lines("100::"), ["8.80/from/100::/80 0/68"]);
    assert_eq!(world.totals(), (0, 100));
    let mut changes = Vec::new();
    for second in 1..100 {
        world.tracker.facts_if_changed(Some(HOST));
        world.round(second.into(), &[], visits(second * 100..(second + 1) * 100, 1));
        changes.extend(world.tracker.facts_if_changed(Some(HOST)).map(|_| u64::from(second)));
    }
    assert_eq!(changes, [FADES_AFTER.as_secs(), REMOVED_AFTER.as_secs()], "only the first visitors fade and leave");
    world.expect("8.80/from/100::/80 0/9968 10000+100000B/s");
    world.round(200.0, &[], Vec::new());
    world.expect("");
}

#[test]
fn a_regular_client_is_named_only_if_it_is_much_more_important() {
    let mut world = world();
    for second in (0..REGULAR_AFTER.as_secs() as u32 + 30).step_by(5) {
        let all = [visits(0..1, 9), visits(1..NAMED, 10), visits(50..51, 15), visits(60..61, 30)];
        world.round(second.into(), &[], all.concat());
        let is_replaced = u64::from(second) >= REGULAR_AFTER.as_secs();
        let named: Vec<u32> = if is_replaced { (1..NAMED).chain([60]).collect() } else { (0..NAMED).collect() };
        assert_eq!(world.named(), named.into_iter().map(client).collect::<Vec<_>>(), "after {second} s");
        assert_eq!(world.totals(), (0, (second / 5 + 1) * (9 + 310 + 15 + 30)));
    }
}

#[test]
fn the_aggregate_ends_when_few_addresses_remain() {
    let mut world = world();
    world.round(0.0, &[], visits(0..100, 1));
    world.round(40.0, &[], visits(200..201, 1));
    assert!(!world.named().contains(&client(200)));
    world.round(50.0, &[], Vec::new());
    assert_eq!(world.lines(""), ["8.80/from/203.0.0.200/80 0/1"]);
}

#[test]
fn an_address_that_joins_the_cluster_leaves_the_aggregate_with_its_open_connection() {
    let mut world = world();
    world.round(0.0, &[], visits(0..100, 1));
    world.round(1.0, &[(WEB, &(socket(8, 70) + "8 172.17.0.2:80 < 10.1.1.1:5000"))], Vec::new());
    assert_eq!(world.lines("10.1.1.1"), ["8.80/from/10.1.1.1/80 1/1"], "a private address is never aggregated");
    assert_eq!(world.lines("100::"), ["8.80/from/100::/80 1/69"]);
    set_cluster(&mut world, &[70]);
    world.round(2.0, &[], Vec::new());
    assert_eq!(world.lines(".70/"), ["8.80/from/203.0.0.70/80 1/2"]);
    assert_eq!(world.lines("100::"), ["8.80/from/100::/80 0/67"]);
    world.round(3.0, &[(WEB, "")], Vec::new());
    assert_eq!(world.totals(), (0, 102));
}

#[test]
fn aggregates_go_to_the_successor_of_their_process_and_end_with_their_namespace() {
    let mut world = world();
    world.round(0.0, &[], visits(0..100, 1));
    world.round(1.0, &[(WEB, &(socket(8, 70) + &socket(7, 71)))], Vec::new());
    world.end(8);
    world.round(2.0, &[], Vec::new());
    assert_eq!(world.lines("100::"), ["7.70/from/100::/80 2/70"]);
    world.round(3.0, &[(WEB, "")], Vec::new());
    assert_eq!(world.totals(), (0, 102));
    world.namespaces.pop();
    world.round(5.0, &[], Vec::new());
    world.expect("");
    assert_eq!(world.tracker.aggregated_addresses_if_due(world.now()), Some(AggregatedAddresses::default()));
}

#[test]
fn each_published_port_has_its_own_aggregate() {
    let mut world = world();
    world.round(0.0, &[], visits(0..NAMED, 1));
    world.round(1.0, &[(WEB, &(socket(8, 70) + &socket(8, 71)))], Vec::new());
    // Conntrack reports the translations a moment later.
    for (number, port) in [(70, 8080), (71, 8081)] {
        let source = SocketAddr::new(client(number), 5000);
        let destination = SocketAddr::from(([10, 0, 0, 1], port));
        world.nat.entries.push((source, AddressTranslation { source, destination }));
    }
    world.round(5.0, &[(WEB, &(socket(8, 70) + &socket(8, 71)))], Vec::new());
    let want = ["8.80/from/100::1f90/80 1/1 via 10.0.0.1:8080", "8.80/from/100::1f91/80 1/1 via 10.0.0.1:8081"];
    assert_eq!(world.lines("100::"), want);
}

#[test]
fn an_idle_connection_does_not_hide_the_traffic_of_short_ones() {
    let mut world = world();
    world.round(0.0, &[], visits(0..NAMED, 1));
    world.round(5.0, &[(WEB, &socket(8, 70))], Vec::new());
    for second in 6..=15 {
        world.round(second.into(), &[], visits(100 + second..101 + second, 1));
    }
    assert!(world.flows().contains("100::/80 1/11 100+1000B/s"), "{}", world.flows());
}

#[test]
fn the_list_is_limited_and_adds_up_to_the_aggregate() {
    let mut world = world();
    let old = 1000;
    let kept = AGGREGATED_KEPT as u32;
    world.round(0.0, &[], visits(0..old, 1));
    world.round(5.0, &[], [visits(old..old + kept - 1, 1), visits(20_000..20_001, 7)].concat());
    let list = world.tracker.aggregated_addresses_if_due(world.now()).expect("a review has run");
    let [aggregate] = &list.aggregates[..] else { panic!("one aggregate: {list:?}") };
    assert_eq!((aggregate.addresses[0].0, aggregate.addresses[0].1.opened), (client(20_000), 7));
    assert_eq!((aggregate.addresses.len(), aggregate.more), (100, kept - 100), "the oldest addresses are forgotten");
    let listed: u32 = aggregate.addresses.iter().map(|(_, traffic)| traffic.opened).sum();
    assert_eq!(NAMED + listed + aggregate.rest.opened, old + kept + 6);
    assert_eq!(world.totals(), (0, old + kept + 6));
}
