//! Pods, workloads and Services, and the choice among the sets of objects.

use topology::cluster::ClusterWriter;
use topology::model::fact::{
    CompleteSet, Fact, Member, Object, ObjectKind, Protocol, ServicePort, ServiceSpec, WatchOffer,
};
use topology::model::graph::FactChange;
use topology::{ClusterId, Timestamp, View, ViewKind, ViewOptions};

use crate::fixture::{NOW, draw, peer, write};

/// A node of a cluster with a pod of `client` and one of `web`. All clusters use the same addresses.
fn node(writer: &mut ClusterWriter, host: &str, cluster: &str, number: u8, flows: &str) {
    let pod = |name: &str, last: u8| {
        let labels = format!(
            "pod=shop/{name}-7d4b9c8f6d-{}{number}xz cluster={cluster}",
            if cluster == "one" { "bb" } else { "cc" }
        );
        format!(
            "container {name}-sandbox 10.1.{number}.{last} sandbox=yes init={last}0 {labels}
            container {name} network={name}-sandbox {labels}
            process {last}0 pause in {name}-sandbox"
        )
    };
    write(
        writer,
        &format!("host {host} 10.0.0.{}/24\n{}\n{}\n{flows}", host.as_bytes()[0], pod("client", 2), pod("web", 3)),
    );
    let member = Member { cluster: id(cluster), node: host.into(), offer: WatchOffer::Standby, stale_since: None };
    writer.apply(&peer(host), [FactChange::put(Fact::Member(member))]);
}

fn id(cluster: &str) -> ClusterId {
    ClusterId::new(cluster).expect("an id")
}

fn object(cluster: &str, namespace: &str, name: &str, kind: ObjectKind) -> Fact {
    Fact::Object(Object::new(&id(cluster), namespace, name, kind))
}

fn deployment(cluster: &str, name: &str, desired: u32) -> Fact {
    object(
        cluster,
        "shop",
        name,
        ObjectKind::Workload { controller: "Deployment".into(), desired: Some(desired), ready: 1 },
    )
}

fn service(name: &str, target: u16) -> Fact {
    let port =
        ServicePort { name: String::new(), protocol: Protocol::Tcp, port: 80, target: Some(target), node_port: None };
    let spec =
        ServiceSpec { ports: vec![port], ready: Some(2), backends: vec!["web".into()], ..ServiceSpec::default() };
    object("one", "shop", name, ObjectKind::Service(spec.into()))
}

fn complete(cluster: &str) -> Fact {
    Fact::CompleteSet(CompleteSet { cluster: id(cluster), stale_since: None })
}

fn publish(writer: &mut ClusterWriter, host: &str, facts: impl IntoIterator<Item = Fact>) {
    writer.apply(&peer(host), facts.into_iter().map(FactChange::put));
}

#[test]
fn a_connection_without_a_process_is_an_edge_in_each_view() {
    let mut writer = ClusterWriter::default();
    node(&mut writer, "a", "one", 4, "flow net:client -> 10.1.5.3:8080");
    node(&mut writer, "b", "one", 5, "");
    publish(
        &mut writer,
        "b",
        [deployment("one", "web", 3), service("admin", 9090), service("front", 8080), complete("one")],
    );
    let cases = [
        (ViewKind::Containers, "client (a) hexagon -> web (b)"),
        (ViewKind::Pods, "client-7d4b9c8f6d-bb4xz (Running) heptagon -> web-7d4b9c8f6d-bb5xz (Running)"),
        (ViewKind::Workloads, "client (2 of 2 ready) octagons -> web (1 of 3 ready)"),
        (ViewKind::Services, "client (2 of 2 ready) octagons -> front (2 endpoints)"),
    ];
    for (kind, wanted) in cases {
        let drawn = draw(&writer.cluster(), kind, "stopped=running");
        assert_eq!(Vec::from_iter(drawn.lines().filter(|line| line.contains("->"))), [wanted], "{drawn}");
    }
}

#[test]
fn two_clusters_with_equal_names_and_addresses_stay_apart() {
    let mut writer = ClusterWriter::default();
    node(&mut writer, "a", "one", 4, "flow net:client -> 10.1.5.3:8080");
    node(&mut writer, "b", "one", 5, "");
    node(&mut writer, "c", "two", 5, "");
    publish(&mut writer, "a", [deployment("one", "web", 3), complete("one")]);
    publish(&mut writer, "c", [deployment("two", "web", 7), complete("two")]);
    let wanted = [
        "client (1 of 1 ready) octagon",
        "client (2 of 2 ready) octagons -> web (1 of 3 ready)",
        "web (1 of 3 ready) octagons",
        "web (1 of 7 ready) octagons",
    ];
    assert_eq!(draw(&writer.cluster(), ViewKind::Workloads, "stopped=running"), wanted.join("\n"));
}

#[test]
fn readers_keep_the_last_complete_set_for_an_hour() {
    let mut writer = ClusterWriter::default();
    write(&mut writer, "host a\nhost b");
    let mut view = View::new(ViewKind::Workloads, ViewOptions::default());
    let mut shown = |writer: &mut ClusterWriter, minutes: u64| {
        writer.set_time(Timestamp(NOW.0 + minutes * 60_000));
        let cluster = writer.cluster();
        view.update(&cluster);
        let names = Vec::from_iter(view.nodes().filter(|node| !node.id.is_pseudo()).map(|node| node.id.to_string()));
        (names.join(" ").replace(";<workload>", ""), cluster.objects().get("one").map(|set| set.stale_since.is_some()))
    };
    let [old, new] = ["old", "new"].map(|name| deployment("one", name, 1));
    publish(&mut writer, "a", [old.clone()]);
    assert_eq!(shown(&mut writer, 0), (String::new(), None), "an incomplete set");
    publish(&mut writer, "a", [complete("one")]);
    assert_eq!(shown(&mut writer, 0), ("one/shop/old".into(), Some(false)));

    writer.apply(&peer("a"), [complete("one"), old].map(|fact| FactChange::Remove(fact.key())));
    publish(&mut writer, "b", [new]);
    assert_eq!(shown(&mut writer, 0), ("one/shop/old".into(), Some(true)), "during a takeover");
    publish(&mut writer, "b", [complete("one")]);
    assert_eq!(shown(&mut writer, 1), ("one/shop/new".into(), Some(false)));

    writer.apply(&peer("b"), [FactChange::Remove(complete("one").key())]);
    assert_eq!(shown(&mut writer, 1), ("one/shop/new".into(), Some(true)));
    assert_eq!(shown(&mut writer, 60), ("one/shop/new".into(), Some(true)));
    assert_eq!(shown(&mut writer, 62), (String::new(), None));
}

#[test]
fn a_filter_does_not_change_the_replicas_of_a_shown_workload() {
    let mut writer = ClusterWriter::default();
    write(&mut writer, "host a\ncontainer one compose=shop/web\nhost b\ncontainer two compose=shop/web state=exited");
    assert_eq!(draw(&writer.cluster(), ViewKind::Workloads, "stopped=running"), "web (1 of 2 ready) octagons");
}

#[test]
fn an_edge_leads_to_the_service_that_the_client_has_used() {
    let at = |name, address: &[[u8; 4]]| {
        let mut fact = service(name, 8080);
        if let Fact::Object(Object { kind: ObjectKind::Service(spec), .. }) = &mut fact {
            spec.addresses = address.iter().map(|address| (*address).into()).collect();
        }
        fact
    };
    // columns: the end of the client's flow, the server on the map
    for (flow, wanted) in [("8080 via 10.2.0.2:80", "writer"), ("8080", "headless"), ("9090", "web")] {
        let mut writer = ClusterWriter::default();
        node(&mut writer, "a", "one", 4, &format!("flow net:client -> 10.1.5.3:{flow}"));
        node(&mut writer, "b", "one", 5, "flow net:web:8080 <- 10.1.4.2");
        let services = [at("headless", &[]), at("reader", &[[10, 2, 0, 1]]), at("writer", &[[10, 2, 0, 2]])];
        publish(&mut writer, "b", services.into_iter().chain([deployment("one", "web", 2), complete("one")]));
        let drawn = draw(&writer.cluster(), ViewKind::Services, "stopped=running");
        let servers = Vec::from_iter(drawn.lines().filter_map(|line| line.split_once(" -> ")).map(|(_, to)| to));
        assert!(matches!(servers[..], [only] if only.starts_with(wanted) && !only.contains(',')), "{flow}: {drawn}");
    }
}

#[test]
fn a_peer_cannot_pile_up_withdrawn_sets() {
    let mut writer = ClusterWriter::default();
    write(&mut writer, "host a");
    for cluster in (0..10).map(|number| number.to_string()) {
        publish(&mut writer, "a", [complete(&cluster)]);
        writer.set_time(NOW);
        writer.apply(&peer("a"), [FactChange::Remove(complete(&cluster).key())]);
    }
    assert_eq!(writer.cluster().objects().iter().count(), Member::PER_HOST_MAX);
}
