//! Tests of a peer that cannot have a stream to each host.

use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::to_bytes;
use rpc::connection::PeerConnection;
use rpc::metrics::{LINGER, SEARCH_WAIT};
use serde_json::{Value, json};
use topology::model::fact::{Container, ContainerState, Fact, Host};
use topology::model::graph::FactChange;
use topology::model::metrics::{ContainerMetrics, MetricSummary, TOP_ROWS};
use topology::{ContainerId, Timestamp};

use super::*;
use crate::server::clock::now;

/// Number of containers on the host `b`. Its container `n` uses `n` hundredths of a percent, but container 1 uses 90 %.
const CONTAINERS: u32 = 2 * TOP_ROWS as u32 + 10;

/// A host that can be reached only if it dials back.
const HIDDEN: &str = "hidden";

const HOT: &str = "/api/search/containers?q=cpu%3E50";

/// A viewer of idle hosts and of the host `b`, and a client of the viewer.
struct Mesh {
    viewer: Peer,
    client: Peer,
    /// Number of streams that the viewer has opened.
    opened: Arc<AtomicUsize>,
}

struct Hosts {
    b: Network,
    others: Network,
    opened: Arc<AtomicUsize>,
}

impl PeerStreams for Hosts {
    fn open(&self, host: &HostId) -> PeerStreamFuture<'_> {
        self.opened.fetch_add(1, Ordering::Relaxed);
        if host.as_str() == "b" { self.b.open(host) } else { self.others.open(host) }
    }

    fn open_without_call(&self, host: &HostId) -> PeerStreamFuture<'_> {
        if host.as_str() == HIDDEN { Box::pin(std::future::pending()) } else { self.open(host) }
    }
}

fn container_id(number: u32) -> ContainerId {
    ContainerId::new(&format!("{number:016x}{:048x}", 0)).expect("an id")
}

/// The host `b`. Its container 1 has just become busy.
fn b() -> Network {
    let b = Peer::start("b", Network::Refusing);
    let containers = ContainerMetrics {
        containers: (0..CONTAINERS).map(u64::from).collect(),
        cpu: (0..CONTAINERS).map(|number| if number == 1 { 9000 } else { number }).collect(),
        memory_kib: (0..CONTAINERS).map(u64::from).collect(),
        ..ContainerMetrics::default()
    };
    b.write(|writer| writer.add_metrics(&host("b"), [block(9000), MetricBlock::Containers(containers)]));
    b.network()
}

impl Mesh {
    /// All summaries are quiet and 20 s old. The viewer learns of `b` when the other hosts have all streams.
    async fn start(idle_hosts: usize, b: Network) -> Self {
        let idle = Peer::start("idle", Network::Refusing);
        idle.write(|writer| writer.add_metrics(&host("idle"), [block(0)]));
        let opened = Arc::new(AtomicUsize::new(0));
        let viewer = Peer::start("a", Hosts { b, others: idle.network(), opened: opened.clone() });
        let summary = MetricSummary { at: Timestamp(now().0 - 20_000), ..MetricSummary::default() };
        let facts = || [Fact::Host(Host::default()), Fact::Summary(summary)].map(FactChange::put);
        viewer
            .write(|writer| (0..idle_hosts).for_each(|number| writer.apply(&host(&format!("idle{number}")), facts())));
        fetch_for_response(&viewer.features.map.metrics, &[]).await;
        let running = |number| Container { state: ContainerState::Running, ..Container::new(container_id(number)) };
        let containers = (0..CONTAINERS).map(|number| FactChange::put(Fact::Container(running(number))));
        viewer.write(|writer| writer.apply(&host("b"), containers.chain(facts())));
        Self { client: Peer::start("client", viewer.network()), viewer, opened }
    }

    async fn get(&self, path: &str) -> Value {
        let viewer = host("a");
        let mut connection = PeerConnection::open(&self.client.features.rpc, &viewer).await.expect("a connection");
        let response = connection.get(path).await.expect("a response");
        serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.expect("a body")).expect("JSON")
    }

    /// Number of streams that were opened since the last call.
    fn take_opened(&self) -> usize {
        self.opened.swap(0, Ordering::Relaxed)
    }

    fn streams(&self) -> usize {
        self.viewer.features.server.cluster.borrow().hosts().filter(|(_, entry)| entry.has_metrics()).count()
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_finds_a_busy_container_on_one_of_a_thousand_quiet_hosts_and_then_nothing_is_sent() {
    let mesh = Mesh::start(999, b()).await;
    for path in ["/api/search/containers?q=web", "/api/search/containers?q=load:1", "/api/search/hosts?q=cpu:50"] {
        mesh.get(path).await;
    }
    assert_eq!(mesh.take_opened(), HOSTS_MAX, "these searches need no top entries");

    let started = Instant::now();
    let matches = json!({ format!("{};<container>", container_id(1)): ["cpu: 90%"] });
    assert_eq!(mesh.get(HOT).await, json!({ "matches": matches, "hidden": CONTAINERS - 1, "isCondition": true }));
    assert_eq!((mesh.take_opened(), started.elapsed().as_secs()), (1000 - HOSTS_MAX, 2), "the hosts take turns");
    mesh.get(HOT).await;
    assert_eq!((mesh.take_opened(), mesh.streams()), (0, HOSTS_MAX), "searches share the responses");

    sleep(LINGER + Duration::from_secs(2)).await;
    assert!(mesh.take_opened() <= 1000 - HOSTS_MAX, "each host is asked once in 30 s");
    sleep(LINGER * 4).await;
    assert_eq!((mesh.take_opened(), mesh.viewer.metrics_of_b().is_top()), (0, false));
}

#[tokio::test(start_paused = true)]
async fn a_search_says_if_nodes_outside_the_top_entries_could_match() {
    let mesh = Mesh::start(HOSTS_MAX, b()).await;
    let cut = json!("the result may be incomplete: 1 host sent only the highest values");
    let cases = [
        // search, whether it is complete
        ("cpu%3E0.5", true),
        ("cpu%3E0.2", false),
        ("cpu%3C1", false),
        ("-(web+or+cpu%3E0.2)", false),
        ("memory%3E50KB", true),
        ("memory%3E20KB", false),
    ];
    for (search, is_complete) in cases {
        for route in ["topology/containers", "topology/containers/edges", "search/containers-by-image"] {
            let response = mesh.get(&format!("/api/{route}?q={search}")).await;
            assert_eq!(response.get("incomplete"), (!is_complete).then_some(&cut), "{route}, {search}: {response}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_waits_only_briefly_for_a_host_that_fails_and_says_so() {
    for b in [Network::Refusing, Network::Dropping, Network::Response(vec![0; 20_000])] {
        let mesh = Mesh::start(HOSTS_MAX, b).await;
        let started = Instant::now();
        assert_eq!(mesh.get(HOT).await["incomplete"], "the result may be incomplete: 1 host sent no metrics");
        assert!(started.elapsed() < SEARCH_WAIT);
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_is_asked_to_dial_back_for_its_top_entries_only_in_a_small_cluster() {
    for (idle_hosts, want) in [(HOSTS_MAX, true), (2 * HOSTS_MAX, false)] {
        let mesh = Mesh::start(idle_hosts, b()).await;
        mesh.viewer.write(|writer| writer.apply(&host(HIDDEN), []));
        mesh.get(HOT).await;
        let is_top =
            mesh.viewer.features.server.cluster.borrow().host(&host(HIDDEN)).map(|entry| entry.metrics.is_top());
        assert_eq!(is_top, Some(want), "{idle_hosts} idle hosts");
    }
}

#[tokio::test(start_paused = true)]
async fn a_live_view_of_containers_or_hosts_has_the_top_entries_of_all_hosts() {
    for (kind, want) in
        [(ViewKind::ProcessesByName, None), (ViewKind::Hosts, Some(9000)), (ViewKind::Containers, Some(9000))]
    {
        let Mesh { viewer, .. } = Mesh::start(499, b()).await;
        let options = ViewOptions::default();
        let metrics_interval = Duration::from_secs(2);
        let key = LiveViewKey { kind, options, format: LiveFormat::Numbered, metrics_interval };
        let _subscription =
            viewer.features.map.live.follow(key, Client::LOCAL_SOCKET, None).expect("a free permit").await;
        sleep(LINGER * 2).await;
        let cpu = viewer.metrics_of_b().container(&container_id(1), |block| &block.cpu).next_back();
        assert_eq!(cpu.map(|(_, cpu)| cpu), want, "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn opened_details_get_a_stream_instead_of_the_top_entries() {
    let mesh = Mesh::start(HOSTS_MAX, b()).await;
    mesh.get(HOT).await;
    let details = mesh.get(&format!("/api/topology/containers/{}%3B%3Ccontainer%3E", container_id(2))).await;
    assert_eq!(details["node"]["metrics"][0]["value"], 0.02, "it is no top entry");
    sleep(LINGER / 2).await;
    assert_eq!((mesh.streams(), mesh.viewer.cpu_of_b()), (HOSTS_MAX, vec![9000]));
}

#[tokio::test(start_paused = true)]
async fn the_hosts_on_a_screen_get_the_streams_and_a_closer_view_wins() {
    let mesh = Mesh::start(2 * HOSTS_MAX, b()).await;
    let others: Vec<_> = (0..HOSTS_MAX).map(|number| format!("idle{number}")).collect();
    let whole_map = format!("/api/screen?hosts={}", others.join(","));
    for (path, has_stream) in [(&*whole_map, false), ("/api/screen?hosts=b,unknown", true), (&whole_map, true)] {
        mesh.get(path).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!((mesh.streams(), !mesh.viewer.cpu_of_b().is_empty()), (HOSTS_MAX, has_stream), "{path}");
    }
    sleep(LINGER / 2).await;
    let response = mesh.get(&whole_map).await;
    assert_eq!(response["summaryHosts"], HOSTS_MAX + 1);
    assert!(response["summaryAgeSeconds"].as_u64() >= Some(20), "{response}");
    mesh.viewer.wait(|| mesh.viewer.cpu_of_b().is_empty()).await;
}
