//! Details of one node.

use std::collections::BTreeSet;

use insta::assert_snapshot;
use topology::cluster::ClusterWriter;
use topology::describe::detail::{Detail, OpenPort};
use topology::model::fact::{Container, ContainerHealth, Fact, Mount};
use topology::model::graph::FactChange;
use topology::{NodeId, ViewKind};

use crate::fixture::{NOW, cluster, container_id, peer};

const HOST: &str = "
    host a 10.0.0.1/24
    container client 172.17.0.2 init=20
    container web 172.17.0.3 image=nginx:1.27 publish=8080:80 init=30
    process 20 curl in client
    process 30 nginx in web listen 80
    process 31 worker in web
    process 40 backup
    flow 20 -> 172.17.0.3:80
    flow 31:80 <- 172.17.0.2
    flow 31:80 <- 198.51.100.7
    flow 31:80 <- 198.51.100.8
    flow 40 -> 203.0.113.5:443
";

/// The parts of a node's details that concern other nodes, one per line.
fn relations(kind: ViewKind, id: &NodeId) -> String {
    let detail = Detail::of(&cluster(HOST), kind, id, NOW).expect("a node of the cluster");
    let mut lines = vec![format!("{}: {}", detail.summary.label, detail.summary.label_minor)];
    lines.extend(detail.summary.parents.iter().map(|parent| format!("in {} {}", parent.topology_id, parent.label)));
    for group in &detail.children {
        let labels: Vec<_> = group.nodes.iter().map(|node| node.label.as_str()).collect();
        lines.push(format!("{}: {}", group.label, labels.join(", ")));
    }
    for table in &detail.connections {
        for connection in &table.connections {
            let cells = connection.metadata.iter().filter(|cell| cell.id != "last_seen");
            let cells: Vec<_> = cells.map(|cell| format!("{}={}", cell.id, cell.value)).collect();
            lines.push(format!("{} {} {}", table.label, connection.label, cells.join(" ")));
        }
    }
    lines.join("\n")
}

#[test]
fn a_container_shows_parents_and_processes_and_connections() {
    assert_snapshot!(relations(ViewKind::Containers, &NodeId::Container(container_id("a", "web"))), @r#"
    web: a
    in containers-by-image nginx
    in hosts a
    Processes: nginx, worker
    Inbound client port=80 count=20 open=20 confirmed=both ends first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=30 open=30 remote=198.51.100.7 confirmed=one end first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=40 open=40 remote=198.51.100.8 confirmed=one end first_seen=2027-01-15T08:00:00Z
    "#);
}

#[test]
fn a_process_has_a_container_and_an_image_and_a_host_as_parents() {
    assert_snapshot!(relations(ViewKind::Processes, &NodeId::Process(peer("a"), 31)), @r#"
    worker: a (web:31)
    in containers web
    in containers-by-image nginx
    in hosts a
    Inbound curl port=80 count=20 open=20 confirmed=both ends first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=30 open=30 remote=198.51.100.7 confirmed=one end first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=40 open=40 remote=198.51.100.8 confirmed=one end first_seen=2027-01-15T08:00:00Z
    "#);
}

#[test]
fn a_host_has_its_containers_processes_and_images() {
    assert_snapshot!(relations(ViewKind::Hosts, &NodeId::Host(peer("a"))), @r#"
    a: 
    Containers: client, web
    Processes: backup, curl, nginx, worker
    Container images: busybox, nginx
    Inbound a port=80 count=20 open=20 confirmed=both ends first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=30 open=30 remote=198.51.100.7 confirmed=one end first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=40 open=40 remote=198.51.100.8 confirmed=one end first_seen=2027-01-15T08:00:00Z
    Outbound a port=80 count=20 open=20 confirmed=both ends first_seen=2027-01-15T08:00:00Z
    Outbound The Internet port=443 count=50 open=50 remote=203.0.113.5 confirmed=one end first_seen=2027-01-15T08:00:00Z
    "#);
}

#[test]
fn groups_and_pseudo_nodes_have_members_and_connections() {
    assert_snapshot!(relations(ViewKind::ContainersByImage, &NodeId::ImageName("nginx".into())), @r#"
    nginx: 1 container
    in hosts a
    Containers: web
    Processes: nginx, worker
    Inbound busybox port=80 count=20 open=20 confirmed=both ends first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=30 open=30 remote=198.51.100.7 confirmed=one end first_seen=2027-01-15T08:00:00Z
    Inbound The Internet port=80 count=40 open=40 remote=198.51.100.8 confirmed=one end first_seen=2027-01-15T08:00:00Z
    "#);
    assert_snapshot!(relations(ViewKind::Containers, &NodeId::Uncontained(peer("a"))), @r#"
    Uncontained: a
    Processes: backup
    Outbound The Internet port=443 count=50 open=50 remote=203.0.113.5 confirmed=one end first_seen=2027-01-15T08:00:00Z
    "#);
    assert_snapshot!(relations(ViewKind::Containers, &NodeId::InternetIn), @r#"
    The Internet: Inbound connections
    Outbound web port=80 count=30 open=30 remote=198.51.100.7 confirmed=one end first_seen=2027-01-15T08:00:00Z
    Outbound web port=80 count=40 open=40 remote=198.51.100.8 confirmed=one end first_seen=2027-01-15T08:00:00Z
    "#);
}

#[test]
fn a_container_shows_its_health_its_orchestrator_its_network_and_its_mounts() {
    let [vpn, web] =
        ["vpn", "web"].map(|name| Container { name: name.into(), ..Container::new(container_id("a", name)) });
    let labels = [
        ("io.kubernetes.pod.name", "web-0"),
        ("io.kubernetes.pod.namespace", "shop"),
        ("com.docker.stack.namespace", "store"),
        ("com.docker.swarm.service.name", "store_web"),
    ];
    let mount = |target: &str, kind: &str, source: &str, read_only| Mount {
        target: target.into(),
        kind: kind.into(),
        source: source.into(),
        read_only,
    };
    let web = Container {
        health: Some(ContainerHealth::Unhealthy),
        oom_killed: true,
        network_mode: format!("container:{}", vpn.id),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        mounts: vec![mount("/data", "volume", "data", false), mount("/etc/web", "bind", "/srv/web", true)],
        runtime: "podman".into(),
        user: Some(1000),
        ..web
    };
    let mut writer = ClusterWriter::default();
    writer.apply(&peer("a"), [&vpn, &web].map(|container| FactChange::put(Fact::Container(container.clone()))));
    let id = NodeId::Container(web.id);
    let summary = Detail::of(&writer.cluster(), ViewKind::Containers, &id, NOW).expect("a container").summary;
    let rows: Vec<String> = summary.metadata.iter().map(|row| format!("{}: {}", row.label, row.value)).collect();
    let want = [
        "Namespace: shop",
        "Pod: web-0",
        "Stack: store",
        "Service: store_web",
        "State: Running",
        "Health: unhealthy",
        "Restart #: 0",
        "Network of: vpn",
    ];
    assert_eq!(rows[..want.len()], want);
    assert_eq!(rows.last().map(String::as_str), Some("Runtime: podman of user 1000"));
    let mounts = summary.tables[0].rows.iter().map(|row| (row.entries.label.as_str(), row.entries.value.as_str()));
    assert_eq!(mounts.collect::<Vec<_>>(), [("/data", "volume data"), ("/etc/web", "/srv/web, read-only")]);
}

#[test]
fn an_id_is_the_same_after_it_was_printed_and_parsed() {
    let id = NodeId::Container(container_id("a", "web"));
    assert_eq!(NodeId::parse(ViewKind::Containers, &id.to_string()), Some(id));
    let ids = [NodeId::Process(peer("a"), 31), NodeId::Uncontained(peer("a")), NodeId::InternetOut];
    for id in ids {
        assert_eq!(NodeId::parse(ViewKind::Processes, &id.to_string()), Some(id));
    }
}

#[test]
fn an_unknown_id_has_no_node() {
    for text in ["", "x", ";<host>", "peer-a;x", "a;b;<container>"] {
        assert_eq!(NodeId::parse(ViewKind::Containers, text), None, "{text:?}");
    }
    let gone = NodeId::Process(peer("a"), 99);
    assert_eq!(Detail::of(&cluster(HOST), ViewKind::Processes, &gone, NOW), None);
}

#[test]
fn some_ids_show_which_view_they_belong_to() {
    let cases = [
        ("peer-a;<host>", Some(ViewKind::Hosts)),
        ("4f5e;<container>", Some(ViewKind::Containers)),
        ("nginx;<container_image>", Some(ViewKind::ContainersByImage)),
        ("peer-a;4711", Some(ViewKind::Processes)),
        ("pseudo:uncontained:peer-a", Some(ViewKind::Containers)),
        ("peer-a;x", None),
        ("nginx", None),
        ("in-theinternet", None),
        ("service-db", None),
        ("", None),
    ];
    for (text, want) in cases {
        assert_eq!(NodeId::kind_of(text), want, "{text:?}");
    }
}

#[test]
fn a_summary_has_the_json_format_of_weave_scope() {
    let id = NodeId::Container(container_id("a", "web"));
    let detail = Detail::of(&cluster(HOST), ViewKind::Containers, &id, NOW).expect("a container");
    let json = serde_json::to_value(&detail.summary).expect("plain data");
    insta::assert_json_snapshot!(json, @r#"
    {
      "id": "612f776562000000000000000000000000000000000000000000000000000000;<container>",
      "label": "web",
      "labelMinor": "a",
      "metadata": [
        {
          "id": "docker_image_tag",
          "label": "Image tag",
          "priority": 1.0,
          "value": "1.27"
        },
        {
          "id": "docker_image_name",
          "label": "Image name",
          "priority": 2.0,
          "value": "nginx"
        },
        {
          "id": "docker_container_state_human",
          "label": "State",
          "priority": 4.0,
          "value": "Running"
        },
        {
          "dataType": "number",
          "id": "docker_container_restart_count",
          "label": "Restart #",
          "priority": 6.0,
          "value": "0"
        },
        {
          "id": "docker_container_networks",
          "label": "Networks",
          "priority": 7.0,
          "value": "bridge"
        },
        {
          "dataType": "ip",
          "id": "docker_container_ips",
          "label": "IPs",
          "priority": 8.0,
          "value": "172.17.0.3"
        },
        {
          "id": "docker_container_ports",
          "label": "Ports",
          "priority": 9.0,
          "value": "10.0.0.1:8080->80/tcp"
        },
        {
          "id": "docker_container_id",
          "label": "ID",
          "priority": 11.0,
          "truncate": 12,
          "value": "612f776562000000000000000000000000000000000000000000000000000000"
        }
      ],
      "metrics": [
        {
          "first": "1970-01-01T00:00:00Z",
          "format": "percent",
          "id": "docker_cpu_total_usage",
          "label": "CPU",
          "last": "1970-01-01T00:00:00Z",
          "max": 100.0,
          "min": 0.0,
          "priority": 1.0,
          "samples": [],
          "value": 0.0,
          "valueEmpty": true
        },
        {
          "first": "1970-01-01T00:00:00Z",
          "format": "filesize",
          "id": "docker_memory_usage",
          "label": "Memory",
          "last": "1970-01-01T00:00:00Z",
          "max": 1073741824.0,
          "min": 0.0,
          "priority": 2.0,
          "samples": [],
          "unlimited": true,
          "value": 0.0,
          "valueEmpty": true
        },
        {
          "first": "1970-01-01T00:00:00Z",
          "format": "rate",
          "id": "docker_network_received",
          "label": "Network in",
          "last": "1970-01-01T00:00:00Z",
          "max": 0.0,
          "min": 0.0,
          "priority": 3.0,
          "samples": [],
          "value": 0.0,
          "valueEmpty": true
        },
        {
          "first": "1970-01-01T00:00:00Z",
          "format": "rate",
          "id": "docker_network_sent",
          "label": "Network out",
          "last": "1970-01-01T00:00:00Z",
          "max": 0.0,
          "min": 0.0,
          "priority": 4.0,
          "samples": [],
          "value": 0.0,
          "valueEmpty": true
        },
        {
          "first": "1970-01-01T00:00:00Z",
          "format": "rate",
          "id": "docker_disk_read",
          "label": "Disk read",
          "last": "1970-01-01T00:00:00Z",
          "max": 0.0,
          "min": 0.0,
          "priority": 5.0,
          "samples": [],
          "value": 0.0,
          "valueEmpty": true
        },
        {
          "first": "1970-01-01T00:00:00Z",
          "format": "rate",
          "id": "docker_disk_written",
          "label": "Disk written",
          "last": "1970-01-01T00:00:00Z",
          "max": 0.0,
          "min": 0.0,
          "priority": 6.0,
          "samples": [],
          "value": 0.0,
          "valueEmpty": true
        }
      ],
      "parents": [
        {
          "id": "nginx;<container_image>",
          "label": "nginx",
          "topologyId": "containers-by-image"
        },
        {
          "id": "peer-a;<host>",
          "label": "a",
          "topologyId": "hosts"
        }
      ],
      "rank": "nginx",
      "shape": "hexagon",
      "tables": [
        {
          "id": "image_table",
          "label": "Image",
          "rows": [
            {
              "entries": {
                "label": " Name",
                "value": "nginx"
              },
              "id": "image_table Name"
            },
            {
              "entries": {
                "label": " Tag",
                "value": "1.27"
              },
              "id": "image_table Tag"
            }
          ],
          "type": "property-list"
        }
      ]
    }
    "#);
}

#[test]
fn open_ports_show_who_listens_and_where_they_are_published() {
    let cluster = cluster(
        "
        host a 10.0.0.1/24
        container web 172.17.0.3 publish=8080:80 init=30
        process 30 nginx in web listen 80
        process 31 metrics in web listen 127.0.0.1:9100
        process 40 sshd listen 22
        process 41 resolver listen udp/53
        process 42 docker-proxy listen 8080
        ",
    );
    let ports = |kind, id| {
        let detail = Detail::of(&cluster, kind, &id, NOW).expect("a node of the cluster");
        let line = |port: &OpenPort| {
            let join = |texts: &BTreeSet<String>| texts.iter().map(String::as_str).collect::<Vec<_>>().join(",");
            let [at, published, programs] = [&port.addresses, &port.published, &port.programs].map(join);
            format!("{}/{} {programs} at {at} published [{published}]", port.port, port.protocol.as_str())
        };
        detail.ports.iter().map(line).collect::<Vec<_>>().join("\n")
    };
    assert_snapshot!(ports(ViewKind::Containers, NodeId::Container(container_id("a", "web"))), @r"
    80/tcp nginx at 0.0.0.0 published [0.0.0.0:8080]
    9100/tcp metrics at 127.0.0.1 published []
    ");
    assert_snapshot!(ports(ViewKind::Hosts, NodeId::Host(peer("a"))), @r"
    22/tcp sshd at 0.0.0.0 published []
    53/udp resolver at 0.0.0.0 published []
    80/tcp nginx at 0.0.0.0 published [0.0.0.0:8080]
    ");
    assert_snapshot!(ports(ViewKind::Processes, NodeId::Process(peer("a"), 42)), @"8080/tcp docker-proxy at 0.0.0.0 published []");
}

#[test]
fn the_details_say_how_many_open_ports_are_not_listed() {
    let servers: Vec<String> = (1..=1003).map(|port| format!("process {port} server listen {port}")).collect();
    let cluster = cluster(&format!("host a 10.0.0.1/24 \n {}", servers.join("\n")));
    let detail = Detail::of(&cluster, ViewKind::Hosts, &NodeId::Host(peer("a")), NOW).expect("a host");
    assert!(detail.summary.metadata.iter().any(|row| row.value == "1000 are listed, and 3 more are open"));
}

#[test]
fn a_client_reads_the_id_of_each_node() {
    let names = ["web", "a;007", "a;<host>", "in-theinternet", "service-x", "pseudo:uncontained:x", "name:x"];
    let groups = names.into_iter().flat_map(|name| [NodeId::ImageName(name.into()), NodeId::Hostname(name.into())]);
    for id in groups.chain([NodeId::InternetIn, NodeId::Service("a;b".into())]) {
        let read: NodeId =
            serde_json::from_value(serde_json::json!(id)).unwrap_or_else(|error| panic!("{id}: {error}"));
        assert_eq!(read.to_string(), id.to_string());
    }
}

#[test]
fn a_port_is_reachable_through_a_shared_namespace_and_in_a_lan() {
    let cluster = cluster(
        "
        host a 10.0.0.1/24 172.17.0.1/16@docker0
        container vpn 172.17.0.3 publish=8080:80 init=30
        process 30 vpn in vpn
        container app network=vpn init=31
        process 31 app in app listen 80 listen 81
        flow 31:80 <- 10.0.0.9 via 10.0.0.1:8080
        container dns 10.0.0.53 init=40
        process 40 dns in dns listen 53
        namespace dns 10.0.0.53/24@eth0,macvlan
        ",
    );
    let detail = |name| {
        Detail::of(&cluster, ViewKind::Containers, &NodeId::Container(container_id("a", name)), NOW).expect("a node")
    };
    let line = |port: &OpenPort| format!("{} {:?} {:?}", port.port, port.published, port.reachable);
    let ports = |name| detail(name).ports.iter().map(line).collect::<Vec<_>>();
    assert_eq!(ports("app"), [r#"80 {"0.0.0.0:8080"} Network"#, "81 {} ContainerNetworks"]);
    assert_eq!(ports("dns"), ["53 {} Network"]);
    assert_eq!(ports("vpn"), [""; 0]);
    let cells = &detail("app").connections[0].connections[0].metadata;
    let cell = |id| cells.iter().find(|cell| cell.id == id).map(|cell| cell.value.as_str());
    assert_eq!([cell("port"), cell("server_port")], [Some("8080"), Some("80")]);
}
