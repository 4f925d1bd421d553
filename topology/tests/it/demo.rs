//! The cluster that `scope launch --demo` shows.

use std::collections::{BTreeMap, BTreeSet};

use diagnosis::{Severity, diagnose};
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
fn containers_restart_fail_and_are_replaced_and_a_host_is_silent() {
    let mut demo = Demo::new(50, 1, NOW);
    let first = demo.cluster();
    let old: BTreeSet<_> = containers(&first).map(|container| container.id.clone()).collect();
    let [mut restarted, mut replaced, mut failing, mut silent] = [0; 4];
    for _ in 0..300 {
        let cluster = after(&mut demo, 1);
        restarted += containers(&cluster)
            .filter(|container| old.contains(&container.id) && container.restart_count == 1)
            .count();
        replaced += containers(&cluster).filter(|container| !old.contains(&container.id)).count();
        failing += containers(&cluster).filter(|container| container.state == ContainerState::Restarting).count();
        silent += cluster.hosts().filter(|(_, host)| !host.life.is_live()).count();
    }
    assert!([restarted, replaced, failing, silent].iter().all(|count| *count > 0), "{restarted} {replaced} {failing}");
    assert!(silent < 300, "the host comes back");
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
fn a_demo_has_one_critical_problem_at_all_times() {
    let mut demo = Demo::new(50, 1, NOW);
    for cluster in [demo.cluster(), after(&mut demo, 100)] {
        let critical = diagnose(&cluster).into_iter().filter(|problem| problem.severity == Severity::Critical);
        assert_eq!(
            critical.map(|problem| format!("{}. {}.", problem.summary, problem.impact)).collect::<Vec<_>>(),
            ["shop/search was killed: out of memory (limit 2.0 GB). shop/api and shop/scheduler cannot reach it."]
        );
    }
}
