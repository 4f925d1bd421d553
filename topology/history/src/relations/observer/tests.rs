//! Tests of the observer on small clusters. This file is about ends in the cluster.

mod nodes;
mod outside;
mod world;

use topology::model::fact::{Fact, Process};
use topology::{FactKey, Netns, ProcessId};

use super::ends::{FACTS_WAIT, NAME_WAIT, START_WAIT};
use super::*;
use world::{World, peer, publishing, service};

const NOTHING: [&str; 0] = [];

#[test]
fn both_ends_on_one_host_report_the_same_relation() {
    let mut world = World::new();
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    let db = world.container("a", service("db", 20, "172.17.1.3"));
    world.listen(db, 5432);
    let usage = vec![world.connect(web, "172.17.1.3:5432"), world.accept(db, 5432, "172.17.1.2")];
    let [incoming, outgoing] = &world.sightings(usage)[..] else { panic!("not two sightings") };
    assert_eq!(format!("{} {}", outgoing.key.client, outgoing.key.server), "shop/web shop/db");
    assert_eq!((outgoing.connections, outgoing.bytes_sent, outgoing.bytes_received), (1, 10, 200));
    let address = [172, 17, 1, 2].into();
    assert_eq!(*incoming, Sighting { seen_from: Direction::Incoming, address, ..outgoing.clone() });
}

#[test]
fn a_connection_to_a_new_container_waits_for_its_facts() {
    let mut world = World::new();
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    let usage = world.connect(web, "172.17.1.3:5432");
    assert_eq!(world.observe(vec![usage.clone(), usage]), NOTHING);
    let first_seen = world.now;
    world.container("a", service("db", 20, "172.17.1.3"));
    world.now.0 += 2000;
    let sightings = world.sightings(Vec::new());
    let seen: Vec<_> = sightings
        .iter()
        .map(|sighting| (sighting.key.server.name.as_str(), sighting.connections, sighting.at))
        .collect();
    assert_eq!(seen, [("db", 2, first_seen)]);
}

#[test]
fn a_container_that_starts_at_the_address_of_an_ended_client_is_no_client() {
    let mut world = World::new();
    let db = world.container("a", service("db", 10, "172.17.1.2"));
    let usage = world.accept(db, 5432, "172.17.1.9");
    let next = service("next", 20, "172.17.1.9");
    world.container(
        "a",
        topology::model::fact::Container { state: topology::model::fact::ContainerState::Created, ..next.clone() },
    );
    assert_eq!(world.observe(vec![usage]), [""; 0]);
    let started_at = Some(Timestamp(world.now.0 + 1));
    world.container("a", topology::model::fact::Container { started_at, ..next });
    assert_eq!(world.finally(Vec::new()), ["in unknown client@a > shop/db@a:5432 x1"]);
}

#[test]
fn a_client_whose_start_is_reported_after_its_first_connection_is_known() {
    let mut world = World::new();
    let db = world.container("a", service("db", 10, "172.17.1.2"));
    world.listen(db, 5432);
    let started_at = Some(Timestamp(world.now.0 + 1));
    let web = world.container("a", topology::model::fact::Container { started_at, ..service("web", 20, "172.17.1.3") });
    let usage = vec![world.connect(web, "172.17.1.2:5432"), world.accept(db, 5432, "172.17.1.3")];
    assert_eq!(world.finally(usage), ["out shop/web@a > shop/db@a:5432 x1", "in shop/web@a > shop/db@a:5432 x1"]);
}

#[test]
fn a_usual_client_that_was_just_removed_is_known_only_at_its_usual_port() {
    let mut world = World::new();
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    world.container("a", service("db", 20, "172.17.1.3"));
    let usage = world.connect(web, "172.17.1.3:5432");
    world.observe(vec![usage]);
    world.remove_container(20);
    world.remove_container(10);
    let db = world.container("a", service("db", 30, "172.17.1.4"));
    let usage = [5432, 22].map(|port| world.accept(db, port, "172.17.1.2"));
    let want = ["in shop/web@a > shop/db@a:5432 x1", "in unknown client@a > shop/db@a:22 x1"];
    assert_eq!(world.finally(usage.to_vec()), want);
    world.after(usual_clients::ADDRESS_KEPT);
    assert_eq!(world.finally(usage[..1].to_vec()), ["in unknown client@a > shop/db@a:5432 x1"]);
}

#[test]
fn an_address_that_gets_no_owner_only_counts_as_a_client() {
    let mut world = World::new();
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    let usage = vec![world.connect(web, "172.17.1.9:5432"), world.accept(web, 80, "172.17.1.9")];
    assert_eq!(world.finally(usage), ["in unknown client@a > shop/web@a:80 x1"]);
}

#[test]
fn usage_keeps_its_ends_after_both_containers_were_removed() {
    let mut world = World::new();
    let job = world.container("a", service("job", 10, "172.17.1.2"));
    world.container("a", service("db", 20, "172.17.1.3"));
    let usage = world.connect(job, "172.17.1.3:5432");
    world.observe(Vec::new());
    world.remove_container(20);
    world.remove_container(10);
    world.remove(FactKey::Flow(usage.key));
    world.container("a", service("cache", 30, "172.17.1.3"));
    assert_eq!(world.observe(vec![usage]), ["out shop/job@a > shop/db@a:5432 x1"]);
}

#[test]
fn a_process_whose_container_has_no_fact_yet_is_not_a_program_of_the_host() {
    let mut world = World::new();
    world.container("a", service("db", 20, "172.17.1.3"));
    let container = service("web", 10, "172.17.1.2");
    let web = world.process("a", 10, "app", Netns(10), Some(container.id.clone()));
    let usage = world.connect(web, "172.17.1.3:5432");
    assert_eq!(world.observe(vec![usage]), NOTHING);
    world.container("a", container);
    assert_eq!(world.after(RETRY_INTERVAL), ["out shop/web@a > shop/db@a:5432 x1"]);
}

#[test]
fn a_short_process_is_an_end_on_the_host_and_a_program_in_a_container() {
    let mut world = World::new();
    let shell = world.program("a", 5, "bash");
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    world.container("a", service("db", 20, "172.17.1.3"));
    let curl = |actor| FlowUsage { program: Some("curl".into()), ..world.connect(actor, "172.17.1.3:80") };
    let usage = [shell, shell.unknown(), web.unknown()].map(curl).into();
    let sightings = world.sightings(usage);
    let seen: Vec<_> = sightings
        .iter()
        .map(|sighting| (&*sighting.key.client.name, &*sighting.program, sighting.connections))
        .collect();
    assert_eq!(seen, [("web", "curl", 1), ("curl", "curl", 2)]);
}

#[test]
fn the_server_on_a_host_is_the_program_that_listens() {
    let mut world = World::new();
    let listener = world.program("a", 5, "sshd");
    let session = world.program("a", 6, "sshd-session");
    let client = world.program("a", 7, "ssh");
    world.listen(listener, 22);
    let usage = vec![world.connect(client, "127.0.0.1:22"), world.accept(session, 22, "127.0.0.1")];
    assert_eq!(world.observe(usage), ["in ssh@a > sshd@a:22 x1", "out ssh@a > sshd@a:22 x1"]);
}

#[test]
fn a_health_check_over_loopback_has_its_container_at_both_ends() {
    let mut world = World::new();
    let web = world.container("a", service("web", 10, "172.17.1.2"));
    world.listen(web, 80);
    let usage = vec![world.connect(web.unknown(), "127.0.0.1:80"), world.accept(web, 80, "127.0.0.1")];
    assert_eq!(world.observe(usage), ["in shop/web@a > shop/web@a:80 x1", "out shop/web@a > shop/web@a:80 x1"]);
}

#[test]
fn connections_through_a_docker_proxy_count_once_for_its_container() {
    let mut world = World::new();
    let web = world.container("a", publishing(service("web", 10, "172.17.1.2"), 8080, 80));
    let proxy = world.program("a", 5, "docker-proxy");
    let curl = world.program("a", 6, "curl");
    world.listen(web, 80);
    world.listen(proxy, 8080);
    let usage = vec![
        world.connect(curl, "127.0.0.1:8080"),
        world.accept(proxy, 8080, "127.0.0.1"),
        world.accept(proxy, 8080, "203.0.113.9"),
        world.connect(proxy, "172.17.1.2:80"),
        world.accept(web, 80, "172.17.1.1"),
    ];
    let want = [
        "in curl@a > shop/web@a:80 via 8080 x1",
        "out curl@a > shop/web@a:80 via 8080 x1",
        "in 203.0.113.9 > shop/web@a:80 via 8080 x1",
    ];
    assert_eq!(world.finally(usage), want);
}

#[test]
fn a_server_finds_its_clients_behind_the_address_of_their_host() {
    let mut world = World::new();
    let db = world.program("a", 5, "postgres");
    world.listen(db, 5432);
    world.host("b", 2);
    let usage = world.accept(db, 5432, "10.0.0.2");
    assert_eq!(world.observe(vec![usage.clone()]), NOTHING);
    let web = world.container("b", service("web", 10, "172.17.2.2"));
    world.connect(web, "10.0.0.1:5432");
    assert_eq!(world.after(RETRY_INTERVAL), ["in shop/web@b > postgres@a:5432 x1"]);

    let job = world.container("b", service("job", 20, "172.17.2.3"));
    world.connect(job, "10.0.0.1:5432");
    let want = [
        "in shop/job@b > postgres@a:5432 x0",
        "in shop/web@b > postgres@a:5432 x0",
        "in several clients on b@b > postgres@a:5432 x1",
    ];
    assert_eq!(world.observe(vec![usage]), want);
}

#[test]
fn a_server_waits_for_the_flows_of_a_host_that_has_just_appeared() {
    let mut world = World::starting();
    let db = world.program("a", 5, "postgres");
    world.listen(db, 5432);
    let usage = world.accept(db, 5432, "10.0.0.2");
    assert_eq!([world.observe(vec![usage]), world.after(START_WAIT)].concat(), NOTHING);
    world.host("b", 2);
    assert_eq!(world.after(RETRY_INTERVAL), NOTHING);
    let web = world.container("b", service("web", 10, "172.17.2.2"));
    world.connect(web, "10.0.0.1:5432");
    assert_eq!(world.after(RETRY_INTERVAL), ["in shop/web@b > postgres@a:5432 x1"]);
}

#[test]
fn an_unknown_process_in_a_pod_counts_for_its_workload() {
    let mut world = World::new();
    let labels = [("io.kubernetes.pod.namespace", "prod"), ("io.kubernetes.pod.name", "web-7d4b9c8f6d-x2x5k")];
    let labels = labels.map(|(label, value)| (label.to_owned(), value.to_owned()));
    let [sandbox, app] = [(10, "172.17.1.2"), (11, "")].map(|(pid, address)| topology::model::fact::Container {
        labels: labels.clone().into(),
        ..service("", pid, address)
    });
    let pod = world.container("a", sandbox);
    let netns = Some(pod.netns);
    let container = Some(app.id.clone());
    world.put("a", Fact::Container(app));
    world.put("a", Fact::Process(Process { netns, container, ..Process::new(ProcessId { pid: 11, start: 0 }) }));
    let usage = world.connect(pod.unknown(), "203.0.113.9:443");
    assert_eq!(world.finally(vec![usage]), ["out prod/web@a > 203.0.113.9:443 x1"]);
}
