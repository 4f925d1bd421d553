//! The containers that a name means.

use topology::cluster::ClusterWriter;
use topology::describe::names::resolve;
use topology::model::fact::{Container, ContainerState, Fact, Host};
use topology::model::graph::FactChange;
use topology::model::workload::labels;
use topology::search::Search;
use topology::{Cluster, ContainerId, Timestamp, View, ViewKind, ViewOptions};

use crate::fixture::{NOW, peer};

/// Columns: host, ID, name, and the orchestrator with its project and name. A container with an ID that ends with `x` has exited.
const CONTAINERS: &str = "
    db1.example a1 shop-api-1 compose shop api
    db1.example a2 shop-api-2 compose shop api
    db1.example a3 shop-api-run-1f run shop api
    db2 a4 shop-api-1 compose shop api
    db2 b1 blog-api-1 compose blog api
    db2 b2 blog-cache-1 compose blog cache
    db2 c1 cache
    db2 c2 eager_turing
    shop c3 blog-api-1 compose blog api
    db2 d1x mail_smtp.1.old swarm mail mail_smtp
    shop d2 mail_smtp.1.new swarm mail mail_smtp
    db2 e1x app pod prod web-7d4b9c8f6d-x2x5k
    db2 e2 app pod prod web-7d4b9c8f6d-x2x5k
    db2 e3 proxy pod prod web-7d4b9c8f6d-x2x5k
    db2 e4 web-7d4b9c8f6d-x2x5k sandbox prod web-7d4b9c8f6d-x2x5k
    db2 e5 app pod prod web-7d4b9c8f6d-z2z5k
    db2 f1 app pod prod queue-0";

fn cluster() -> Cluster {
    let mut writer = ClusterWriter::default();
    for (number, line) in (1..).zip(CONTAINERS.trim().lines()) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [host, id, name, ref owner @ ..] = words[..] else { panic!("too short: {line}") };
        let compose = |project, service| vec![(labels::COMPOSE_PROJECT, project), (labels::COMPOSE_SERVICE, service)];
        let pod = |namespace, pod, more| vec![(labels::POD_NAMESPACE, namespace), (labels::POD_NAME, pod), more];
        let labels = match *owner {
            ["compose", project, service] => compose(project, service),
            ["run", project, service] => [compose(project, service), vec![(labels::COMPOSE_ONE_OFF, "True")]].concat(),
            ["swarm", stack, service] => vec![(labels::SWARM_STACK, stack), (labels::SWARM_SERVICE, service)],
            ["pod", namespace, pod_name] => pod(namespace, pod_name, (labels::POD_CONTAINER, name)),
            ["sandbox", namespace, pod_name] => pod(namespace, pod_name, labels::POD_SANDBOX),
            _ => Vec::new(),
        };
        let container = Container {
            name: name.into(),
            image: "example.org/team/job:2".into(),
            created_at: Timestamp(number),
            state: if id.ends_with('x') { ContainerState::Exited(1) } else { ContainerState::Running },
            labels: labels.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            ..Container::new(ContainerId::new(&format!("{:0<64}", &id[..2])).expect("an id"))
        };
        let facts = [Fact::Host(Host { name: host.into(), ..Host::default() }), Fact::Container(container)];
        writer.apply(&peer(host), facts.map(FactChange::put));
    }
    writer.cluster()
}

/// Each meaning with the beginnings of the IDs.
fn meanings(cluster: &Cluster, name: &str) -> Vec<String> {
    let text = |meaning: topology::describe::names::NameMatch| {
        let ids: Vec<&str> = meaning.containers.iter().map(|container| &container.id.as_str()[..2]).collect();
        format!("{} {}", meaning.name, ids.join(" "))
    };
    resolve(cluster, name).into_iter().map(text).collect()
}

#[test]
fn a_name_means_a_container_a_workload_or_a_part_of_it() {
    let cases: &[(&str, &[&str])] = &[
        ("shop-api-2", &["db1.example/shop-api-2 a2"]),
        ("/shop-api-2", &["db1.example/shop-api-2 a2"]),
        ("DB1/shop-api-1", &["db1.example/shop-api-1 a1"]),
        ("peer-db2/shop-api-1", &["db2/shop-api-1 a4"]),
        ("shop-api-1", &["db1.example/shop-api-1 a1", "db2/shop-api-1 a4"]),
        ("api", &["blog/api b1 c3", "shop/api a1 a2 a4"]),
        ("shop/api", &["shop/api a1 a2 a4"]), // a host has the name of the project
        ("db1/api", &["db1.example/shop/api a1 a2"]),
        ("db2/shop/api", &["db2/shop/api a4"]),
        ("api-2", &["shop/api-2 a2"]),
        ("db1/shop/api:run", &["db1.example/shop/api:run a3"]),
        ("cache", &["db2/cache c1"]),
        ("blog/cache", &["blog/cache b2"]),
        ("db2/example.org/team/job", &["db2/example.org/team/job c2"]),
        ("mail_smtp", &["mail/smtp d2"]),
        ("mail_smtp.1", &["mail/smtp.1 d2"]),
        ("mail_smtp.1.old", &["mail/smtp.1 d1"]),
        ("prod/web", &["prod/web e2 e3 e5"]),
        ("web-7d4b9c8f6d-x2x5k", &["prod/web-7d4b9c8f6d-x2x5k e2 e3"]),
        ("web-7d4b9c8f6d-x2x5k/app", &["db2/prod/web-7d4b9c8f6d-x2x5k/app e2"]),
        ("app", &["prod/queue/app f1", "prod/web/app e2 e5"]),
        ("e1", &["db2/prod/web-7d4b9c8f6d-x2x5k/app e1"]),
        ("db2/b", &["db2/blog-api-1 b1", "db2/blog-cache-1 b2"]),
        ("db1/cache", &[]),
        ("db2/", &[]),
        ("", &[]),
    ];
    let cluster = cluster();
    for (name, want) in cases {
        assert_eq!(meanings(&cluster, name), *want, "{name}");
    }
}

#[test]
fn each_name_in_a_result_has_one_meaning() {
    let cluster = cluster();
    for meaning in ["api", "app", "smtp", "a", "c", "d", "e"].into_iter().flat_map(|name| resolve(&cluster, name)) {
        assert_eq!(resolve(&cluster, &meaning.name).len(), 1, "{}", meaning.name);
        for container in meaning.containers {
            for name in [container.name, container.place].into_iter().chain(container.workload) {
                assert_eq!(resolve(&cluster, &name).len(), 1, "{name}");
            }
        }
    }
}

#[test]
fn the_search_knows_the_names() {
    let cluster = cluster();
    let view = View::of(&cluster, ViewKind::Containers, ViewOptions::default());
    for (search, want) in [("db1/shop/api", 2), ("\"db2/cache\"", 2), ("api:run", 1), ("prod/web -proxy", 3)] {
        let result = Search::parse(search).expect("a search").find(&view, &cluster, NOW);
        assert_eq!(result.matches.len(), want, "{search}");
    }
}
