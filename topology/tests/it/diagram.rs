//! Diagrams: their text, and what must not change it.

use insta::assert_snapshot;
use topology::cluster::ClusterWriter;
use topology::demo::Demo;
use topology::export::diagram::{Diagram, DiagramTooLarge, EDGES_MAX, Grouping, NODES_MAX};
use topology::model::fact::{Container, Fact};
use topology::model::graph::FactChange;
use topology::{Cluster, Timestamp, View, ViewKind, ViewOptions};

use crate::fixture::{NOW, cluster, container_id, peer};

const SHOP: &str = "
    host a 10.0.0.1/24
    container web1 172.17.0.2 compose=shop/web
    container cache 172.17.0.3
    container eager_turing 172.17.0.4 image=backup:1
    process 10 nginx in web1 listen 80
    process 11 redis in cache listen 6379
    process 12 backup in eager_turing
    flow 10:80 <- 203.0.113.7
    flow 10 -> 172.17.0.3:6379
    flow 10 -> 10.0.0.2:32768
    flow 12 -> 10.0.0.9:2049
    flow 12 -> 10.0.0.9:41000
    flow 12 -> 10.0.0.9:111/udp
    host b 10.0.0.2/24
    container db1 172.17.0.2 compose=shop/db publish=32768:5432
    container cache 172.17.0.3
    process 10 postgres in db1 listen 5432";

/// [`SHOP`] after a new deployment. It has other ids, pids, addresses, generated names and dynamic ports, a further replica, a
/// health check, and another order.
const SHOP_AGAIN: &str = "
    host b 10.0.0.2/24
    container x 172.17.0.7 name=cache
    container db2 172.17.0.8 compose=shop/db publish=32801:5432
    process 77 postgres in db2 listen 5432
    host a 10.0.0.1/24
    container zen_bell 172.17.0.5 image=backup:2
    container y 172.17.0.6 name=cache state=paused
    container web3 172.17.0.7 compose=shop/web
    container web2 172.17.0.8 compose=shop/web
    process 50 backup in zen_bell
    process 51 redis in y listen 6379
    process 52 nginx in web3 listen 80
    process 53 nginx in web2 listen 80
    flow 50 -> 10.0.0.8:111/udp
    flow 50 -> 10.0.0.8:52000
    flow 50 -> 10.0.0.8:2049
    flow 52 -> 127.0.0.1:80
    flow 52 -> 10.0.0.2:32801
    flow 53 -> 172.17.0.6:6379
    flow 53:80 <- 198.51.100.1";

fn diagram(cluster: &Cluster, kind: ViewKind, grouping: Grouping) -> Result<Diagram, DiagramTooLarge> {
    Diagram::of(&View::of(cluster, kind, ViewOptions::defaults(kind)), cluster, None, grouping)
}

fn text(cluster: &Cluster, grouping: Grouping) -> String {
    diagram(cluster, ViewKind::Containers, grouping).expect("a small diagram").text()
}

/// A cluster with the containers `c0`, `c1`, …, which connect to each other.
fn graph(containers: usize, edges: impl IntoIterator<Item = (usize, usize)>) -> Cluster {
    let address = |number: usize| format!("172.17.{}.{}", number / 200, number % 200 + 2);
    let mut text = "host a 10.0.0.1/24\n".to_owned();
    for number in 0..containers {
        text += &format!("container c{number} {}\n", address(number));
        text += &format!("process {} app in c{number} listen 80\n", number + 10);
    }
    text.extend(edges.into_iter().map(|(client, server)| format!("flow {} -> {}:80\n", client + 10, address(server))));
    cluster(&text)
}

#[test]
fn mermaid_has_a_line_for_each_node_and_edge() {
    assert_snapshot!(text(&cluster(SHOP), Grouping::Project), @r##"
    flowchart LR
      accTitle: Map of containers
      n_the_internet_inbound(["The Internet<br>inbound"])
      n_unknown_hosts_10_0_0_0_24(["Unknown hosts<br>10.0.0.0/24"])
      n_backup_a["backup<br>a"]
      n_cache_a["cache<br>a"]
      n_cache_b["cache<br>b"]
      subgraph g_shop["shop"]
        n_shop_db["db"]
        n_shop_web["web"]
      end
      n_the_internet_inbound -->|"80"| n_shop_web
      n_backup_a -->|"2049, dynamic, 111/udp"| n_unknown_hosts_10_0_0_0_24
      n_shop_web -->|"6379"| n_cache_a
      n_shop_web -->|"5432"| n_shop_db
    "##);
}

#[test]
fn a_diagram_can_have_a_box_for_each_host() {
    assert_snapshot!(text(&cluster(SHOP), Grouping::Host), @r##"
    flowchart LR
      accTitle: Map of containers
      n_the_internet_inbound(["The Internet<br>inbound"])
      n_unknown_hosts_10_0_0_0_24(["Unknown hosts<br>10.0.0.0/24"])
      subgraph g_a["a"]
        n_a_backup["backup"]
        n_a_cache["cache"]
        n_a_web_shop["web<br>shop"]
      end
      subgraph g_b["b"]
        n_b_cache["cache"]
        n_b_db_shop["db<br>shop"]
      end
      n_the_internet_inbound -->|"80"| n_a_web_shop
      n_a_backup -->|"2049, dynamic, 111/udp"| n_unknown_hosts_10_0_0_0_24
      n_a_web_shop -->|"6379"| n_a_cache
      n_a_web_shop -->|"5432"| n_b_db_shop
    "##);
}

#[test]
fn a_new_deployment_of_the_same_services_has_the_same_diagram() {
    let clusters = [SHOP, SHOP_AGAIN].map(cluster);
    for kind in [ViewKind::Containers, ViewKind::ContainersByImage, ViewKind::Processes, ViewKind::Hosts] {
        for grouping in [Grouping::Project, Grouping::Host, Grouping::None] {
            let [before, after] =
                clusters.each_ref().map(|cluster| diagram(cluster, kind, grouping).expect("a small diagram"));
            assert_eq!(before.text(), after.text());
        }
    }
}

/// The seed determines the ids of peers and containers, the metrics, and which containers are replaced.
#[test]
fn other_ids_times_and_metrics_do_not_change_the_diagram_of_a_demo() {
    let clusters = [(1, NOW), (2, Timestamp(NOW.0 + 86_400_000))].map(|(seed, now)| Demo::new(16, seed, now).cluster());
    for kind in ViewKind::ALL {
        let [one, other] =
            clusters.each_ref().map(|cluster| diagram(cluster, kind, Grouping::Project).expect("a small diagram"));
        assert_eq!(one.text(), other.text());
    }
}

#[test]
fn a_new_node_changes_no_other_line() {
    let before = text(&cluster(SHOP), Grouping::Project);
    let after = text(&cluster(&format!("{SHOP}\ncontainer admin")), Grouping::Project);
    let (new, old): (Vec<&str>, Vec<&str>) = after.lines().partition(|line| line.contains("admin"));
    assert_eq!((new.len(), old), (1, before.lines().collect()));
}

#[test]
fn an_edge_shows_a_high_port_only_if_it_is_exposed_and_lists_at_most_six_ports() {
    let ports = |ports: &[u16]| {
        let flows: String = ports.iter().map(|port| format!("\nflow 10 -> 172.17.0.3:{port}")).collect();
        let facts = "host a\ncontainer c 172.17.0.2\ncontainer s 172.17.0.3 publish=1:50051\nprocess 10 app in c";
        let text = text(&cluster(&format!("{facts}{flows}")), Grouping::None);
        text.split('|').nth(1).expect("an edge").replace('"', "")
    };
    assert_eq!(ports(&[50052, 50051, 443, 50053, 80]), "80, 443, 50051, dynamic");
    assert_eq!(ports(&[6, 5, 4, 3, 2, 1]), "1, 2, 3, 4, 5, 6");
    assert_eq!(ports(&[7, 6, 5, 4, 3, 2, 1]), "many ports");
}

/// A cluster with one container for each name. They are services of the project `project`.
fn named(project: &str, names: &[&str]) -> Cluster {
    let container = |(number, name): (usize, &&str)| {
        let labels = [("project", project), ("service", name)];
        let labels = labels.map(|(label, value)| (format!("com.docker.compose.{label}"), value.to_owned())).into();
        FactChange::put(Fact::Container(Container { labels, ..Container::new(container_id("a", &number.to_string())) }))
    };
    let mut writer = ClusterWriter::default();
    writer.apply(&peer("a"), names.iter().enumerate().map(container));
    writer.cluster()
}

#[test]
fn hostile_names_stay_text() {
    let names = [
        "end",
        "End",
        "shape",
        "a.b",
        "a_b",
        "\"] --> x",
        "%%{init: {}}%% #35;",
        "`**a**` _b_",
        "x direction TB",
        "${a} \\",
        "</text><script>&",
        "a\nb\0\u{1b}\u{202e}\u{ffff}",
        "東京",
    ];
    let cluster = named("\"<style>", &names);
    assert_snapshot!(text(&cluster, Grouping::Project), @r##"
    flowchart LR
      accTitle: Map of containers
      subgraph g_style["#34;#60;style#62;"]
        n_style_x["#34;#93;#32;#45;#45;#62;#32;x"]
        n_style_a["#36;#123;a#125;#32;#92;"]
        n_style_init_35["#37;#37;#123;init#58;#32;#123;#125;#125;#37;#37;#32;#35;35#59;"]
        n_style_text_script["#60;#47;text#62;#60;script#62;#38;"]
        n_style_end["End"]
        n_style_a_b["#96;#42;#42;a#42;#42;#96;#32;#95;b#95;"]
        n_style_a_b__2["a.b"]
        n_style_a_b__3["a_b"]
        n_style_a_b__4["a#65533;b#65533;#65533;#65533;#65533;"]
        n_style_end__2["end"]
        n_style_shape["shape"]
        n_style_x_direction_tb["x direction#32;TB"]
        n_style["東京"]
      end
    "##);
}

#[test]
fn a_diagram_that_is_too_large_is_an_error() {
    let of = |cluster| diagram(&cluster, ViewKind::Containers, Grouping::Project);
    assert_eq!(of(graph(NODES_MAX + 1, [])), Err(DiagramTooLarge::Nodes(NODES_MAX + 1)));
    let pairs = (0..80).flat_map(|client| (80..160).map(move |server| (client, server)));
    assert_eq!(of(graph(160, pairs.take(EDGES_MAX + 1))), Err(DiagramTooLarge::Edges(EDGES_MAX + 1)));
}
