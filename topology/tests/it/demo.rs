//! The cluster that `scope launch --demo` shows.

use std::collections::{BTreeMap, BTreeSet};

use diagnosis::diagnose;
use topology::demo::{Demo, STEP};
use topology::describe::summary::Summary;
use topology::describe::unwatched::Unwatched;
use topology::model::fact::{Container, ContainerState};
use topology::{Cluster, NodeId, Timestamp, View, ViewKind, ViewOptions};

use crate::fixture::NOW;

fn after(demo: &mut Demo, steps: u64) -> Cluster {
    let step = u64::try_from(STEP.as_millis()).expect("a few seconds");
    (1..=steps).for_each(|count| demo.advance(Timestamp(NOW.0 + count * step)));
    demo.cluster()
}

fn containers(cluster: &Cluster) -> impl Iterator<Item = &Container> {
    cluster.hosts().flat_map(|(_, host)| host.graph.containers.values()).map(|container| &**container)
}

#[test]
fn a_demo_has_the_requested_number_of_containers_at_all_times() {
    for count in [1, 10, 50, 300] {
        let mut demo = Demo::new(count, 1, NOW);
        for cluster in [demo.cluster(), after(&mut demo, 20)] {
            assert_eq!(containers(&cluster).count(), count as usize);
        }
    }
}

#[test]
fn equal_arguments_give_equal_demos() {
    let report = |seed| {
        let cluster = after(&mut Demo::new(50, seed, NOW), 100);
        serde_json::to_string(&topology::export::report::report(cluster, NOW)).expect("plain data")
    };
    assert!(report(1) == report(1));
    assert!(report(1) != report(2));
}

#[test]
fn services_are_connected_to_those_that_they_use_and_to_the_internet() {
    let cluster = Demo::new(10, 1, NOW).cluster();
    let mut view = View::new(ViewKind::Containers, ViewOptions::defaults(ViewKind::Containers));
    view.update(&cluster);
    let nodes: BTreeMap<NodeId, Summary> =
        view.nodes().map(|node| (node.id.clone(), Summary::of(node, &cluster, NOW))).collect();
    let name = |id: &NodeId| nodes[id].label.clone();
    let edges: BTreeSet<String> = nodes
        .values()
        .flat_map(|client| {
            client.adjacency.iter().map(move |server| format!("{} > {}", name(&client.id), name(server)))
        })
        .collect();
    let wanted = [
        "The Internet > shop-proxy-1",
        "shop-api-1 > api.stripe.com",
        "shop-api-1 > shop-postgres-1",
        "shop-api-1 > shop-rabbitmq-1",
        "shop-api-1 > shop-redis-1",
        "shop-proxy-1 > shop-api-1",
        "shop-proxy-1 > shop-web-1",
        "shop-proxy-1 > shop-web-2",
        "shop-web-1 > shop-api-1",
        "shop-web-1 > shop-redis-1",
        "shop-web-2 > shop-api-1",
        "shop-web-2 > shop-redis-1",
        "shop-worker-1 > shop-postgres-1",
        "shop-worker-1 > shop-rabbitmq-1",
        "shop-worker-1 > shop-redis-1",
        "shop-worker-2 > shop-postgres-1",
        "shop-worker-2 > shop-rabbitmq-1",
        "shop-worker-2 > shop-redis-1",
    ];
    assert_eq!(edges, wanted.map(str::to_owned).into());
}

#[test]
fn a_demo_has_unwatched_machines() {
    let cluster = Demo::new(50, 1, NOW).cluster();
    let machines = Unwatched::of(&cluster, &BTreeSet::new()).machines;
    assert_eq!(
        machines.iter().map(|machine| machine.name).collect::<Vec<_>>(),
        ["nas.example.org", "ldap.example.org"]
    );
}

#[test]
fn a_demo_begins_healthy_after_one_problem_and_has_an_outage_later() {
    let mut demo = Demo::new(50, 1, NOW);
    let story = [-900, -700, -600, 0, 50, 70, 730].map(|second| {
        demo.advance(Timestamp(NOW.0.saturating_add_signed(second * 1000)));
        let problems = diagnose(&demo.cluster());
        problems.iter().map(|problem| problem.summary.as_str()).collect::<String>()
    });
    let slow = "shop/api responds slowly: 2.2 s instead of 36 ms (p95), since it changed from example.org/shop/api:5.2 to \
                example.org/shop/api:5.3";
    let killed = "shop/search was killed: out of memory (limit 2.0 GB)";
    assert_eq!(story, ["", slow, "", "", "", killed, ""]);
}

#[test]
fn a_crashed_container_stays_among_the_running_ones() {
    for kind in [ViewKind::Containers, ViewKind::Workloads] {
        let mut demo = Demo::new(20, 1, NOW);
        let mut view = View::of(&after(&mut demo, 1), kind, ViewOptions::defaults(kind));
        let before = view.nodes().count();
        let cluster = after(&mut demo, 40);
        assert!(containers(&cluster).any(|container| container.state == ContainerState::Exited(137)));
        view.update(&cluster);
        assert_eq!(view.nodes().count(), before, "{kind:?}");
    }
}
