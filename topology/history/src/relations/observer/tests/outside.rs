//! Ends outside the cluster, hosts that come and go, and the limits.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use topology::model::fact::FlowKey;

use super::super::recent_ends::CLUSTER_END_KEPT;
use super::super::shares::{CLIENTS_MAX, OTHER_PORTS_MAX, PLACE_KEPT, SERVERS_MAX};
use super::super::waiting::PER_NAMESPACE_MAX;
use super::world::Actor;
use super::*;

fn with_web(mut world: World) -> (World, Actor) {
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    (world, web)
}

fn add_database_host(world: &mut World) {
    world.host("b", 2);
    let db = world.container("b", publishing(service("db", 20, "172.17.2.2"), 15432, 5432));
    world.listen(db, 5432);
}

/// The usage of `count` addresses in an aggregate.
fn aggregated(aggregate: &FlowUsage, count: usize) -> Vec<FlowUsage> {
    let addresses = (0x0b00_0000..).map(|bits| Ipv4Addr::from_bits(bits).into()).take(count);
    addresses.map(|remote| FlowUsage { key: FlowKey { remote, ..aggregate.key }, ..aggregate.clone() }).collect()
}

#[test]
fn a_server_has_the_name_that_arrives_after_its_flow() {
    let (mut world, web) = with_web(World::new());
    let usage = vec![world.connect(web, "203.0.113.1:443"), world.connect(web, "203.0.113.2:443")];
    assert_eq!(world.observe(usage), NOTHING);
    world.look_up(web, "203.0.113.1", &["example.org"]);
    assert_eq!(world.after(RETRY_INTERVAL), ["out shop/web@a > example.org:443 x1"]);
    assert_eq!(world.after(NAME_WAIT), ["out shop/web@a > 203.0.113.2:443 x1"]);
}

#[test]
fn a_name_that_another_container_has_looked_up_is_not_used() {
    let (mut world, web) = with_web(World::new());
    let other = world.container("a", service("other", 20, "172.17.1.3"));
    world.look_up(other, "203.0.113.1", &["example.org"]);
    let usage = world.connect(web, "203.0.113.1:443");
    assert_eq!(world.finally(vec![usage]), ["out shop/web@a > 203.0.113.1:443 x1"]);
}

#[test]
fn an_address_keeps_its_name_if_it_gets_another_one_or_loses_all() {
    let (mut world, web) = with_web(World::new());
    for names in [&["example.org"][..], &["cdn.example.net", "example.org"], &[]] {
        world.look_up(web, "203.0.113.1", names);
        let usage = world.connect(web, "203.0.113.1:443");
        assert_eq!(world.finally(vec![usage]), ["out shop/web@a > example.org:443 x1"], "{names:?}");
    }
}

#[test]
fn a_connection_keeps_its_name_after_a_restart_of_the_peer() {
    let (mut world, web) = with_web(World::new());
    let client = End::of_container("a", &service("web", 9, ""));
    let key = RelationKey { client, server: End::outside("example.org"), protocol: Protocol::Tcp, port: 443 };
    world.observer.recall(&key, Direction::Outgoing, [203, 0, 113, 1].into());
    let usage = world.connect(web, "203.0.113.1:443");
    assert_eq!(world.finally(vec![usage]), ["out shop/web@a > example.org:443 x1"]);
}

#[test]
fn the_servers_in_an_aggregate_have_their_own_names() {
    let (mut world, web) = with_web(World::new());
    let mut usage = aggregated(&world.connect(web.unknown(), "[100::]:443"), 3);
    usage[0].name = Some("example.org".into());
    usage[2].name = Some("example.org".into());
    let want = ["example.org", "example.org", "11.0.0.1"].map(|name| format!("out shop/web@a > {name}:443 x1"));
    assert_eq!(world.finally(usage), want);
}

#[test]
fn after_the_start_a_host_that_is_not_known_yet_is_no_outside_destination() {
    let (mut world, web) = with_web(World::starting());
    let usage = vec![world.connect(web, "10.0.0.2:15432"), world.connect(web, "10.0.0.3:53")];
    assert_eq!([world.observe(usage), world.after(START_WAIT)].concat(), NOTHING);
    add_database_host(&mut world);
    assert_eq!(world.after(RETRY_INTERVAL), ["out shop/web@a > shop/db@b:5432 via 15432 x1"]);
    assert_eq!(world.after(START_WAIT), ["out shop/web@a > 10.0.0.3:53 x1"]);
}

#[test]
fn the_server_on_a_forgotten_host_keeps_its_name_for_a_while() {
    let (mut world, web) = with_web(World::new());
    add_database_host(&mut world);
    let old = world.connect(web, "10.0.0.2:15432");
    world.observe(vec![old.clone()]);
    world.writer.forget(&peer("b"));
    assert_eq!(world.finally(vec![old]), ["out shop/web@a > shop/db@b:5432 via 15432 x1"]);
    let new = world.connect(web, "10.0.0.2:15432");
    assert_eq!(world.finally(vec![new.clone()]), ["out shop/web@a > shop/db@b:5432 x1"]);
    world.after(CLUSTER_END_KEPT);
    assert_eq!(world.finally(vec![new]), ["out shop/web@a > 10.0.0.2:15432 x1"]);
}

#[test]
fn usage_waits_no_longer_if_the_clock_is_set_back() {
    let (mut world, web) = with_web(World::new());
    let usage = world.connect(web, "203.0.113.1:443");
    world.observe(vec![usage]);
    world.now = Timestamp(1000);
    assert_eq!(world.observe(Vec::new()), NOTHING);
    assert_eq!(world.after(NAME_WAIT).len(), 1);
}

#[test]
fn the_clients_of_a_public_server_do_not_push_out_its_other_relations() {
    let (mut world, web) = with_web(World::new());
    let aggregate = world.accept(web, 443, "100::");
    let sightings = world.sightings(aggregated(&aggregate, 10_000));
    assert_eq!(sightings.len(), CLIENTS_MAX + 1);
    assert_eq!(sightings.iter().map(|sighting| sighting.connections).sum::<u64>(), 10_000);

    world.container("a", service("monitor", 20, "172.17.1.3"));
    let late = world.accept(web, 443, "203.0.113.1");
    let others = ["172.17.1.3", "10.0.0.7", "11.0.0.5"].map(|from| world.accept(web, 443, from));
    let want = ["shop/monitor@a", "11.0.0.5", "other addresses", "10.0.0.7"];
    let usage = others.into_iter().chain([late.clone()]).collect();
    assert_eq!(world.finally(usage), want.map(|client| format!("in {client} > shop/web@a:443 x1")));
    world.after(PLACE_KEPT);
    assert_eq!(world.observe(vec![late]), ["in 203.0.113.1 > shop/web@a:443 x1"]);
}

#[test]
fn a_port_scan_has_a_limited_number_of_relations() {
    let (mut world, web) = with_web(World::new());
    let usage = (1..=1200).map(|port| world.connect(web, &format!("203.0.113.1:{port}"))).collect();
    world.sightings(usage);
    world.now.0 += 60_000;
    let sightings = world.sightings(Vec::new());
    let relations: BTreeSet<_> = sightings.iter().map(|sighting| &sighting.key).collect();
    assert_eq!(relations.len(), SERVERS_MAX + OTHER_PORTS_MAX + 1);
    assert_eq!(sightings.iter().map(|sighting| sighting.connections).sum::<u64>(), 1200);
}

#[test]
fn a_busy_container_leaves_room_for_others_to_wait() {
    let (mut world, web) = with_web(World::starting());
    let job = world.container("a", service("job", 20, "172.17.1.3"));
    let usage = aggregated(&world.connect(web, "[100::]:443"), PER_NAMESPACE_MAX + 5);
    let usage = usage.into_iter().chain([world.connect(job, "203.0.113.1:443")]).collect();
    assert_eq!((world.observe(usage).len(), world.observer.dropped()), (0, 5));
    assert!(world.after(START_WAIT).contains(&"out shop/job@a > 203.0.113.1:443 x1".to_owned()));
}
