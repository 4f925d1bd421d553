//! Silent hosts, and hosts with wrong clocks.

use insta::assert_snapshot;
use topology::cluster::ClusterWriter;
use topology::describe::detail::Detail;
use topology::describe::summary::Summary;
use topology::export::report::report;
use topology::model::fact::{Container, ContainerState, Fact, Host, Symptom, SymptomEndpoint, SymptomKind};
use topology::model::graph::FactChange;
use topology::model::metrics::{ContainerMetrics, HostMetrics, MetricBlock};
use topology::view::condition;
use topology::{ClockOffset, Cluster, FactKey, HostLiveness, NodeId, Timestamp, View, ViewKind, ViewOptions};

use crate::fixture::{NOW, container_id, peer, write};

/// Two hosts with connections between them. Both hosts have the image `nginx` and processes named `curl` and `nginx`.
const PAIR: &str = "
    host a 10.0.0.1/24
    container client 10.0.0.11 init=20
    container web 10.0.0.12 image=nginx:1.27 init=30
    process 20 curl in client
    process 30 nginx in web
    flow 20 -> 10.0.0.22:80
    host b 10.0.0.2/24
    container web 10.0.0.22 image=nginx:1.27 init=30
    process 30 nginx in web listen 80
    process 40 curl
    flow 30:80 <- 10.0.0.11
    flow 40 -> 203.0.113.5:443
";

const HOUR_MS: u64 = 3_600_000;

fn ago(ms: u64) -> Timestamp {
    Timestamp(NOW.0 - ms)
}

fn pair(a: HostLiveness, b: HostLiveness) -> Cluster {
    let mut writer = ClusterWriter::default();
    write(&mut writer, PAIR);
    writer.set_life(&peer("a"), a);
    writer.set_life(&peer("b"), b);
    writer.cluster()
}

/// The nodes of a view, one per line. Each line has the label of the node and the labels of the nodes that it connects
/// to. The line of a stale node also has the state and duration of the silence.
fn marked(cluster: &Cluster, kind: ViewKind) -> String {
    let view = View::of(cluster, kind, ViewOptions::default());
    let name = |id: &NodeId| {
        let summary = Summary::of(view.node(id).expect("a node of the view"), cluster, NOW);
        format!("{}/{}", summary.label, summary.label_minor)
    };
    let line = |node: &std::sync::Arc<topology::Node>| {
        let stale = Summary::of(node, cluster, NOW).stale;
        let stale =
            stale.map(|stale| format!(" ({} {} s)", stale.state, stale.since.unwrap_or(NOW).seconds_until(NOW)));
        let targets: Vec<String> = node.adjacency.iter().map(name).collect();
        let arrow = if targets.is_empty() { String::new() } else { format!(" -> {}", targets.join(", ")) };
        format!("{}{}{arrow}", name(&node.id), stale.unwrap_or_default())
    };
    let mut lines: Vec<String> = view.nodes().map(line).collect();
    lines.sort();
    lines.join("\n")
}

#[test]
fn nodes_of_a_silent_host_are_marked_and_keep_their_edges() {
    let cluster = pair(HostLiveness::Live, HostLiveness::Gone { since: ago(180_000) });
    assert_snapshot!(marked(&cluster, ViewKind::Hosts), @r"
    The Internet/Outbound connections (gone 180 s)
    a/ -> b/
    b/ (gone 180 s) -> The Internet/Outbound connections
    ");
    assert_snapshot!(marked(&cluster, ViewKind::Containers), @r"
    The Internet/Outbound connections (gone 180 s)
    Uncontained/b (gone 180 s) -> The Internet/Outbound connections
    client/a -> web/b
    web/a
    web/b (gone 180 s)
    ");
}

#[test]
fn a_group_is_stale_if_all_hosts_that_know_it_are_silent() {
    let suspect = HostLiveness::Suspect { since: ago(9000) };
    let gone = HostLiveness::Gone { since: ago(60_000) };
    let cases = [
        // liveness of host a, liveness of host b, expected line of the group
        (HostLiveness::Live, HostLiveness::Live, "curl/2 processes -> nginx/2 processes"),
        (gone, HostLiveness::Live, "curl/2 processes -> nginx/2 processes"),
        (HostLiveness::Live, suspect, "curl/2 processes -> nginx/2 processes"),
        (suspect, gone, "curl/2 processes (suspect 9 s) -> nginx/2 processes"),
        (gone, HostLiveness::Gone { since: ago(30_000) }, "curl/2 processes (gone 30 s) -> nginx/2 processes"),
    ];
    for (a, b, want) in cases {
        let drawn = marked(&pair(a, b), ViewKind::ProcessesByName);
        let line = drawn.lines().find(|line| line.starts_with("curl")).expect("a group");
        assert!(line.starts_with(want), "{a:?} {b:?}: {line}");
    }
}

#[test]
fn the_live_host_takes_precedence_if_two_report_a_container() {
    let id = container_id("a", "web");
    let on = |host: &str, state| {
        let container = Container { name: host.into(), state, ..Container::new(id.clone()) };
        [
            FactChange::put(Fact::Host(Host { name: host.into(), ..Host::default() })),
            FactChange::put(Fact::Container(container)),
        ]
    };
    let mut writer = ClusterWriter::default();
    writer.apply(&peer("a"), on("a", ContainerState::Exited(1)));
    writer.apply(&peer("b"), on("b", ContainerState::Running));
    for (life, want) in [(HostLiveness::Live, "a"), (HostLiveness::Suspect { since: ago(1) }, "b")] {
        writer.set_life(&peer("a"), life);
        let cluster = writer.cluster();
        let view = View::of(&cluster, ViewKind::Containers, ViewOptions::default());
        let node = view.node(&NodeId::Container(id.clone())).expect("a container");
        assert_eq!((Summary::of(node, &cluster, NOW).label.as_str(), node.life), (want, HostLiveness::Live));
    }
}

#[test]
fn hosts_with_the_same_name_stay_separate() {
    let named = |_| [FactChange::put(Fact::Host(Host { name: "twin".into(), ..Host::default() }))];
    let mut writer = ClusterWriter::default();
    for host in ["a", "b"] {
        writer.apply(&peer(host), named(host));
    }
    writer.set_life(&peer("b"), HostLiveness::Suspect { since: ago(4000) });
    assert_snapshot!(marked(&writer.cluster(), ViewKind::Hosts), @r"
    twin/
    twin/ (suspect 4 s)
    ");
}

#[test]
fn liveness_can_be_set_before_the_first_facts() {
    let life = HostLiveness::Gone { since: ago(1) };
    let mut writer = ClusterWriter::default();
    writer.set_life(&peer("a"), life);
    assert_eq!(writer.cluster().hosts().len(), 0, "it has no facts yet");
    write(&mut writer, "host a 10.0.0.1/24");
    let of = |writer: &mut ClusterWriter| writer.cluster().host(&peer("a")).map(|entry| entry.life);
    assert_eq!(of(&mut writer), Some(life));
    writer.apply(&peer("a"), [FactChange::Remove(FactKey::Host)]);
    assert_eq!(of(&mut writer), Some(life));
    writer.forget(&peer("a"));
    write(&mut writer, "host a 10.0.0.1/24");
    assert_eq!(of(&mut writer), Some(HostLiveness::Live), "forgetting a host resets its liveness");
}

/// A host whose clock is `ahead_ms` milliseconds ahead of this peer's clock. It booted and started a container an hour
/// ago, and has sent metrics three times.
fn off(ahead_ms: i64) -> ClusterWriter {
    let theirs = |ours: u64| Timestamp(ours.saturating_add_signed(ahead_ms));
    let started = theirs(NOW.0 - HOUR_MS);
    let container = Container {
        state: ContainerState::Running,
        started_at: Some(started),
        created_at: started,
        ..Container::new(container_id("a", "web"))
    };
    let host = Host { name: "a".into(), booted_at: started, ..Host::default() };
    let mut writer = ClusterWriter::default();
    writer.apply(&peer("a"), [FactChange::put(Fact::Host(host)), FactChange::put(Fact::Container(container.clone()))]);
    for ours in [NOW.0 - 4000, NOW.0 - 2000, NOW.0] {
        let metrics = MetricBlock::Host(HostMetrics { at: theirs(ours), cpu: 100, ..HostMetrics::default() });
        let row = ContainerMetrics {
            at: theirs(ours),
            containers: vec![container.id.prefix()],
            cpu: vec![100],
            ..ContainerMetrics::default()
        };
        writer.add_metrics(&peer("a"), [metrics, MetricBlock::Containers(row)]);
    }
    writer.set_clock(&peer("a"), ClockOffset { ahead_ms });
    writer
}

/// The uptimes of the host and of its container, the time when the container was created, and the ages of the newest
/// samples of both, in seconds.
fn times(cluster: &Cluster, now: Timestamp) -> (String, String, String, [u64; 2]) {
    let detail = |kind, id| Detail::of(cluster, kind, &id, now).expect("a node").summary;
    let host = detail(ViewKind::Hosts, NodeId::Host(peer("a")));
    let container = detail(ViewKind::Containers, NodeId::Container(container_id("a", "web")));
    let row =
        |summary: &Summary, id: &str| summary.metadata.iter().find(|row| row.id == id).expect("a row").value.clone();
    let age = |summary: &Summary| {
        let samples = summary.metrics[0].samples.as_ref().expect("details have samples");
        samples.last().expect("three samples").date.seconds_until(now)
    };
    (
        row(&host, "uptime"),
        row(&container, "docker_container_uptime"),
        row(&container, "docker_container_created"),
        [age(&host), age(&container)],
    )
}

#[test]
fn times_are_correct_if_the_clock_of_a_host_is_wrong() {
    for ahead_ms in [0, 3_600_000, -3_600_000, 120_000] {
        let cluster = off(ahead_ms).cluster();
        let want = ("3600".into(), "3600".into(), ago(HOUR_MS).to_string(), [0, 0]);
        assert_eq!(times(&cluster, NOW), want, "{ahead_ms} ms ahead");
    }
}

#[test]
fn a_new_clock_offset_updates_the_nodes_of_its_host() {
    let mut writer = ClusterWriter::default();
    write(&mut writer, PAIR);
    let mut view = View::of(&writer.cluster(), ViewKind::Hosts, ViewOptions::default());
    for (ahead_ms, want) in [(3000, vec![NodeId::Host(peer("b"))]), (3100, Vec::new())] {
        writer.set_clock(&peer("b"), ClockOffset { ahead_ms });
        let updated = view.update(&writer.cluster()).updated;
        assert_eq!(updated.iter().map(|node| node.id.clone()).collect::<Vec<_>>(), want, "{ahead_ms} ms ahead");
    }
}

#[test]
fn a_fault_of_a_host_is_a_trouble_of_its_node() {
    let mut writer = ClusterWriter::default();
    write(&mut writer, PAIR);
    let mut view = View::of(&writer.cluster(), ViewKind::Hosts, ViewOptions::default());
    let subject = SymptomEndpoint::outside("b".to_owned());
    let kind = SymptomKind::WrongClock;
    let symptom = Symptom::new(1, subject, kind, NOW);
    writer.apply(&peer("b"), [FactChange::put(Fact::Symptom(symptom))]);
    let updated = view.update(&writer.cluster()).updated;
    let troubles = updated.iter().flat_map(|node| condition::troubles(&node.subject));
    assert_eq!(Vec::from_iter(troubles), ["wrong clock"]);
}

#[test]
fn a_silent_host_has_no_current_metrics_and_its_uptime_does_not_grow() {
    let mut writer = off(3_600_000);
    writer.set_life(&peer("a"), HostLiveness::Gone { since: NOW });
    let cluster = writer.cluster();
    let later = Timestamp(NOW.0 + 300_000);
    assert_eq!(times(&cluster, later), ("3600".into(), "3600".into(), ago(HOUR_MS).to_string(), [300, 300]));
    let view = View::of(&cluster, ViewKind::Hosts, ViewOptions::default());
    let metrics = view.nodes().flat_map(|node| Summary::metrics_of(node, &cluster));
    assert!(metrics.into_iter().all(|row| row.value_empty && row.value == 0.0), "no values");
}

#[test]
fn an_address_of_two_hosts_belongs_to_the_live_one() {
    const TWINS: &str = "
        host a 10.0.0.1/24
        process 20 curl
        flow 20 -> 10.0.0.2:80
        host b 10.0.0.2/24
        process 30 old listen 80
        host c 10.0.0.2/24
        process 40 new listen 80
    ";
    let silent = HostLiveness::Suspect { since: ago(1) };
    let mut writer = ClusterWriter::default();
    write(&mut writer, TWINS);
    // The host whose liveness changes, its new liveness, and the process that `curl` is then connected to.
    let steps = [
        ("c", HostLiveness::Live, None),
        ("b", silent, Some("new")),
        ("b", HostLiveness::Gone { since: ago(1) }, Some("new")),
        ("c", silent, None),
        ("b", HostLiveness::Live, Some("old")),
        ("c", HostLiveness::Live, None),
    ];
    for (step, (host, life, want)) in steps.into_iter().enumerate() {
        writer.set_life(&peer(host), life);
        let drawn = marked(&writer.cluster(), ViewKind::ProcessesByName);
        let edge = drawn.lines().find_map(|line| line.strip_prefix("curl/1 process -> "));
        assert_eq!(edge.map(|to| to.split('/').next().unwrap_or_default()), want, "step {step}: {drawn}");
    }
    writer.forget(&peer("c"));
    assert!(marked(&writer.cluster(), ViewKind::ProcessesByName).contains("-> old"), "the other host is forgotten");
}

#[test]
fn only_live_hosts_count_connections() {
    let gone = HostLiveness::Gone { since: ago(1) };
    let cases = [
        // liveness of host a, liveness of host b, expected number of connections
        (HostLiveness::Live, HostLiveness::Live, Some("10")),
        (gone, HostLiveness::Live, Some("10")),
        (gone, gone, None),
    ];
    for (a, b, want) in cases {
        let cluster = pair(a, b);
        let id = NodeId::Container(container_id("b", "web"));
        let detail = Detail::of(&cluster, ViewKind::Containers, &id, NOW).expect("a container");
        let [inbound] = &detail.connections[..] else { panic!("one table: {:?}", detail.connections) };
        let count = inbound.connections[0].metadata.iter().find(|cell| cell.id == "count");
        assert_eq!(count.map(|cell| cell.value.as_str()), want, "{a:?} {b:?}");
    }
}

#[test]
fn children_and_report_nodes_of_a_silent_host_are_marked_too() {
    let cluster = pair(HostLiveness::Suspect { since: ago(7000) }, HostLiveness::Live);
    for (host, want) in [("a", true), ("b", false)] {
        let detail = Detail::of(&cluster, ViewKind::Hosts, &NodeId::Host(peer(host)), NOW).expect("a host");
        let mut nodes = detail.children.iter().flat_map(|group| &group.nodes);
        assert!(nodes.all(|node| node.stale.is_some() == want), "{host}");
    }
    let report = serde_json::to_value(report(cluster.clone(), NOW)).expect("JSON");
    for topology in ["Host", "Container", "Process", "Endpoint"] {
        let nodes = report[topology]["nodes"].as_object().expect("nodes by id");
        let stale = nodes.values().filter(|node| node["stale"]["state"] == "suspect").count();
        assert!(stale > 0 && stale < nodes.len(), "{topology}: {stale} of {}", nodes.len());
    }
}
