//! The responses have the form that clients of Weave Scope expect.

use serde_json::{Value, json};
use topology::cluster::ClusterWriter;
use topology::describe::detail::Detail;
use topology::describe::summary::Summary;
use topology::model::fact::{Container, Fact, Host, Image};
use topology::model::graph::FactChange;
use topology::model::metrics::{MetricBlock, ProcessMetrics};
use topology::{Cluster, ImageId, NodeId, Timestamp, View, ViewKind, ViewOptions};

use crate::edges::with_metrics;
use crate::fixture::{NOW, container_id, peer};

const HOSTS: &str = "
    host a 10.0.0.1/24 172.17.0.1/16@docker0 192.168.0.1/24@eth1
    container client 172.17.0.2 state=paused
    container web 172.17.0.3 image=nginx:1.27 publish=8080:80
    process 20 curl in client
    process 30 nginx in web listen 80
    flow 20 -> 172.17.0.3:80
    flow 30:80 <- 172.17.0.2
    flow 30:80 <- 198.51.100.7
    flow 20 -> 203.0.113.5:443
    host b 10.0.0.2/24
    container web image=nginx:1.26
";

fn image() -> Image {
    let id = ImageId::new("2dcb").expect("an id");
    let labels = [("maintainer".into(), "me".into())].into();
    Image { tags: vec!["nginx:1.27".into()], size_bytes: 276_000_000, labels, ..Image::new(id) }
}

/// The hosts, without the fact of [`image`].
fn writer() -> ClusterWriter {
    let mut writer = with_metrics(HOSTS, "a 1 open=2 ended=73\n a 2 open=2 ended=70");
    let graph = writer.cluster().host(&peer("a")).expect("a host").graph.clone();
    let web = Container {
        image_id: Some(image().id),
        started_at: Some(Timestamp(NOW.0 - 24 * 60_000)),
        env: [("MODE".into(), Some("test".into())), ("TOKEN".into(), None)].into(),
        runtime: "docker".into(),
        ..(**graph.containers.get(&container_id("a", "web")).expect("a container")).clone()
    };
    let host = Host { cpus: 4, os: "Debian 13".into(), ..(*graph.host).clone() };
    writer.apply(&peer("a"), [Fact::Container(web), Fact::Host(host)].map(FactChange::put));
    let block = |(age_ms, cpu): (u64, u32)| {
        let at = Timestamp(NOW.0 - age_ms);
        MetricBlock::Processes(ProcessMetrics { at, pids: vec![30], cpu: vec![cpu], ..ProcessMetrics::default() })
    };
    writer.add_metrics(&peer("a"), [(60_000, 100), (10_000, 200), (0, 300)].map(block));
    writer
}

fn cluster() -> Cluster {
    let mut writer = writer();
    writer.apply(&peer("a"), [FactChange::put(Fact::Image(image()))]);
    writer.cluster()
}

fn web() -> NodeId {
    NodeId::Container(container_id("a", "web"))
}

fn summary(kind: ViewKind, id: &NodeId) -> Summary {
    let cluster = cluster();
    Summary::of(View::of(&cluster, kind, ViewOptions::default()).node(id).expect("a node"), &cluster, NOW)
}

fn value<'a>(summary: &'a Summary, id: &str) -> &'a str {
    summary.metadata.iter().find(|row| row.id == id).map_or("", |row| &row.value)
}

fn table(summary: &Summary, id: &str) -> Vec<String> {
    let rows = summary.tables.iter().filter(|table| table.id == id).flat_map(|table| &table.rows);
    rows.map(|row| format!("{}={}", row.entries.label.trim(), row.entries.value)).collect()
}

#[test]
fn a_summary_has_no_empty_fields() {
    let json = json!(summary(ViewKind::Containers, &NodeId::InternetOut));
    let mut fields: Vec<&String> = json.as_object().expect("an object").keys().collect();
    fields.sort();
    assert_eq!(fields, ["id", "label", "labelMinor", "pseudo", "rank", "shape"]);
}

#[test]
fn rows_have_the_values_of_weave_scope() {
    let web = summary(ViewKind::Containers, &web());
    assert_eq!(value(&web, "docker_container_state_human"), "Running");
    assert_eq!(value(&web, "docker_container_ports"), "10.0.0.1:8080->80/tcp, 192.168.0.1:8080->80/tcp");
    assert_eq!(table(&web, "image_table"), ["ID=2dcb", "Name=nginx", "Tag=1.27", "Size=263 MB", "Virtual size=263 MB"]);
    let client = summary(ViewKind::Containers, &NodeId::Container(container_id("a", "client")));
    assert_eq!(value(&client, "docker_container_state_human"), "Paused");
    let host = summary(ViewKind::Hosts, &NodeId::Host(peer("a")));
    assert_eq!([value(&host, "os"), value(&host, "os_release")], ["linux", "Debian 13"]);
}

#[test]
fn a_compact_summary_has_nothing_that_only_weave_scope_needs() {
    let cluster = cluster();
    let compact = |kind, id: &NodeId| {
        Summary::compact(View::of(&cluster, kind, ViewOptions::default()).node(id).expect("a node"), &cluster, NOW)
    };
    let web = compact(ViewKind::Containers, &web());
    assert_eq!(value(&web, "docker_container_state_human"), "Running");
    assert_eq!(value(&web, "docker_container_ports"), "0.0.0.0:8080->80/tcp");
    assert!(table(&web, "image_table").is_empty());
    let group = compact(ViewKind::ContainersByImage, &NodeId::ImageName("nginx".into()));
    assert!(group.metadata.is_empty() && group.parents.is_empty() && group.tables.is_empty(), "{group:?}");
}

#[test]
fn an_image_has_its_number_of_containers_its_hosts_and_its_labels() {
    let mut writer = writer();
    let id = NodeId::ImageName("nginx".into());
    let mut view = View::of(&writer.cluster(), ViewKind::ContainersByImage, ViewOptions::default());
    writer.apply(&peer("a"), [FactChange::put(Fact::Image(image()))]);
    let cluster = writer.cluster();
    view.update(&cluster);
    let nginx = Summary::of(view.node(&id).expect("a node"), &cluster, NOW);
    assert_eq!(value(&nginx, "container"), "2");
    assert_eq!(nginx.parents.iter().map(|parent| &parent.label).collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(table(&nginx, "docker_image_label_"), ["maintainer=me"]);
}

#[test]
fn a_metric_has_the_range_of_weave_scope() {
    let id = NodeId::Process(peer("a"), 30);
    let range = |summary: &Summary| json!([summary.metrics[0].min, summary.metrics[0].max]);
    assert_eq!(range(&summary(ViewKind::Processes, &id)), json!([2.0, 400.0]));
    let detail = Detail::of(&cluster(), ViewKind::Processes, &id, NOW).expect("a process");
    assert_eq!(range(&detail.summary), json!([1.0, 400.0]));
}

#[test]
fn the_count_of_connections_includes_those_that_ended_recently() {
    let detail = Detail::of(&cluster(), ViewKind::Containers, &web(), NOW).expect("a container");
    let cells = detail.connections[0].connections[0].metadata.iter().map(|cell| (cell.id, cell.value.as_str()));
    assert_eq!(cells.take(3).collect::<Vec<_>>(), [("port", "80"), ("count", "75"), ("open", "2")]);
}

#[test]
fn a_report_has_the_keys_sets_and_templates_of_weave_scope() {
    let report = json!(topology::export::report::report(cluster(), NOW));
    let web = format!("/Container/nodes/{}", web());
    let cases = [
        (format!("{web}/latest/host_node_id/value"), json!("peer-a;<host>")),
        (format!("{web}/latest/docker_image_id/value"), json!("2dcb")),
        (format!("{web}/latest/docker_env_MODE/value"), json!("test")),
        (format!("{web}/latest/docker_env_TOKEN/value"), json!("***")),
        (format!("{web}/sets/docker_container_ips"), json!(["172.17.0.3"])),
    ];
    let others = [
        ("/Process/nodes/peer-a;30/latest/docker_container_id/value", json!(container_id("a", "web"))),
        ("/Process/nodes/peer-a;30/parents/container_image", json!(["nginx;<container_image>"])),
        ("/ContainerImage/nodes/2dcb;<container_image>/latest/docker_image_tag/value", json!("1.27")),
        ("/Host/nodes/peer-b;<host>/sets/local_networks", json!(["10.0.0.2/24"])),
        ("/Container/metadata_templates/docker_container_ports/from", json!("sets")),
        ("/Container/table_templates/docker_env_/prefix", json!("docker_env_")),
        (
            "/Host/metric_templates/load1",
            json!({"id": "load1", "label": "Load (1m)", "group": "load", "priority": 11.0}),
        ),
        (
            "/Process/metadata_templates/pid",
            json!({"id": "pid", "label": "PID", "dataType": "number", "priority": 1.0, "from": "latest"}),
        ),
    ];
    for (path, want) in cases.into_iter().chain(others.map(|(path, want)| (path.to_owned(), want))) {
        assert_eq!(report.pointer(&path), Some(&want), "{path}");
    }
}

#[test]
fn endpoints_in_a_report_lead_from_clients_to_servers() {
    let report = json!(topology::export::report::report(cluster(), NOW));
    let nodes = report["Endpoint"]["nodes"].as_object().expect("nodes");
    let name = |id: &str| nodes[id]["latest"]["pid"]["value"].as_str().unwrap_or(id).to_owned();
    let mut edges = Vec::new();
    for (id, node) in nodes {
        let targets = node["adjacency"].as_array().into_iter().flatten().filter_map(Value::as_str);
        edges.extend(targets.map(|target| format!("{} > {}", name(id), name(target))));
    }
    edges.sort();
    assert_eq!(edges, ["20 > 30", "20 > ;203.0.113.5;443", ";198.51.100.7; > 30"]);
}
