use std::collections::BTreeMap;

use prometheus_client::registry::Registry;
use serde_json::Value;
use tokio::time::{Instant, advance};
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, Host, Process};
use topology::model::graph::FactChange;
use topology::model::metrics::{MetricBlock, ProcessMetrics};
use topology::{FactKey, HostId, ProcessId, Timestamp};

use super::view_task::BACKLOG_MAX;
use super::*;
use crate::PeerAbout;

mod numbered;

const SECOND: Duration = Duration::from_secs(1);

/// A cluster with one host that a test can change, and its live views.
struct Scene {
    writer: ClusterWriter,
    cluster: watch::Sender<Cluster>,
    live: LiveViews,
    metrics: Arc<HttpMetrics>,
}

/// A subscriber and the nodes that it has received.
struct Seen {
    key: LiveViewKey,
    feed: ViewSubscription,
    nodes: BTreeMap<String, Value>,
}

fn peer() -> HostId {
    HostId::new("peer-a").expect("an id")
}

fn pid(pid: u32) -> ProcessId {
    ProcessId { pid, start: 1 }
}

fn every(beat: Duration) -> LiveViewKey {
    LiveViewKey {
        kind: ViewKind::Processes,
        options: ViewOptions::default(),
        format: LiveFormat::WeaveScope,
        metrics_interval: beat,
    }
}

fn id(pid: u32) -> String {
    format!("peer-a;{pid}")
}

impl Scene {
    fn new() -> Self {
        let (cluster, reader) = watch::channel(Cluster::default());
        let about = PeerAbout { id: "peer-a".into(), hostname: "a".into(), version: "1" };
        let metrics = Arc::new(HttpMetrics::new(Registry::default(), &about));
        let live = LiveViews::new(reader, ViewClock::Wall, TaskTracker::new(), metrics.clone(), 1);
        let mut scene = Self { writer: ClusterWriter::default(), cluster, live, metrics };
        scene.put(Fact::Host(Host { name: "a".into(), ..Host::default() }));
        scene
    }

    fn apply(&mut self, change: FactChange) {
        self.writer.apply(&peer(), [change]);
        self.cluster.send_replace(self.writer.cluster());
    }

    fn put(&mut self, fact: Fact) {
        self.apply(FactChange::put(fact));
    }

    fn start(&mut self, number: u32, name: &str) {
        self.put(Fact::Process(Process { name: name.into(), ..Process::new(pid(number)) }));
    }

    fn stop(&mut self, number: u32) {
        self.apply(FactChange::Remove(FactKey::Process(pid(number))));
    }

    /// Publishes new metrics. `rows` contains the pid and the CPU usage of each process, in hundredths of a percent.
    fn measure(&mut self, rows: &[(u32, u32)]) {
        let at = Timestamp(self.writer.cluster().version() * 1000);
        let block = MetricBlock::Processes(ProcessMetrics {
            at,
            pids: rows.iter().map(|(pid, _)| *pid).collect(),
            cpu: rows.iter().map(|(_, cpu)| *cpu).collect(),
            memory_kib: vec![1; rows.len()],
            open_files: vec![1; rows.len()],
        });
        self.writer.add_metrics(&peer(), [block]);
        self.cluster.send_replace(self.writer.cluster());
    }

    async fn follow(&self, key: LiveViewKey) -> Seen {
        let feed = self.live.follow(key, client(1), None).expect("below the limit").await.expect("a subscription");
        let mut seen = Seen { key, nodes: BTreeMap::new(), feed };
        let reset = read(&seen.feed.reset);
        seen.take(&reset);
        seen
    }

    /// The value of the metric whose line starts with `line`.
    fn counted(&self, line: &str) -> Option<u64> {
        let now = crate::server::metrics::CurrentCounts {
            live_views: self.live.views(),
            sockets: 0,
            connections: 0,
            hosts: 0,
            peers: api::peers::LivenessCounts::default(),
            version: 0,
        };
        let text = self.metrics.text(&now);
        text.lines().find_map(|metric| metric.strip_prefix(line)).and_then(|value| value.trim().parse().ok())
    }
}

/// The uncompressed text of a message.
fn text(message: &LiveMessage) -> Vec<u8> {
    match message {
        LiveMessage::WeaveScope(text) => text.parts().flatten().collect(),
        LiveMessage::Numbered(message) => message.text.plain_parts(1000).flatten().collect(),
    }
}

fn read(message: &LiveMessage) -> Value {
    serde_json::from_slice(&text(message)).expect("a message is JSON")
}

fn client(last: u8) -> Client {
    Client::at([10, 0, 0, last].into())
}

fn list<'a>(message: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> {
    message[name].as_array().into_iter().flatten()
}

impl Seen {
    async fn next(&mut self, live: &LiveViews) -> Value {
        let received = self.feed.diffs.recv().await;
        let message = live
            .next_message(self.key, client(1), None, &mut self.feed, received)
            .await
            .expect("the view has not ended");
        let message = read(&message);
        self.take(&message);
        message
    }

    /// Applies a message as a browser does. Fails if a node is added twice, or if an unknown node is changed or removed.
    fn take(&mut self, message: &Value) {
        if message["reset"] == true {
            self.nodes.clear();
        }
        let id = |node: &Value| node["id"].as_str().expect("a node has an id").to_owned();
        for node in list(message, "add") {
            assert_eq!(self.nodes.insert(id(node), node.clone()), None, "added twice: {node}");
        }
        for node in list(message, "update") {
            assert!(self.nodes.insert(id(node), node.clone()).is_some(), "updated but not there: {node}");
        }
        for gone in list(message, "remove") {
            assert!(self.nodes.remove(gone.as_str().expect("an id")).is_some(), "removed but not there: {gone}");
        }
    }

    fn ids(&self) -> Vec<&str> {
        self.nodes.keys().map(String::as_str).collect()
    }

    fn cpu(&self, number: u32) -> f64 {
        self.nodes[&id(number)]["metrics"][0]["value"].as_f64().expect("a value")
    }

    fn is_idle(&self) -> bool {
        self.feed.diffs.is_empty()
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_gets_the_view_and_then_the_changes() {
    let mut scene = Scene::new();
    scene.start(1, "init");
    let mut seen = scene.follow(every(SECOND)).await;
    let reset = read(&scene.follow(every(SECOND)).await.feed.reset);
    assert_eq!((&reset["reset"], &reset["update"], &reset["remove"]), (&true.into(), &Value::Null, &Value::Null));
    assert_eq!(seen.ids(), [id(1)]);

    let asked = Instant::now();
    scene.start(2, "web");
    let diff = seen.next(&scene.live).await;
    assert_eq!(asked.elapsed(), Duration::ZERO, "the first change is sent at once");
    assert_eq!((diff.get("reset"), &diff["update"], &diff["remove"]), (None, &Value::Null, &Value::Null));
    assert_eq!(seen.ids(), [id(1), id(2)]);

    advance(SECOND).await;
    scene.stop(1);
    let diff = seen.next(&scene.live).await;
    assert_eq!((&diff["add"], &diff["remove"]), (&Value::Null, &[id(1)].as_slice().into()));
    assert_eq!(seen.ids(), [id(2)]);
}

#[tokio::test(start_paused = true)]
async fn an_empty_view_is_null_not_an_empty_list() {
    let scene = Scene::new();
    let seen = scene.follow(every(SECOND)).await;
    assert_eq!(
        String::from_utf8_lossy(&text(&seen.feed.reset)),
        r#"{"add":null,"update":null,"remove":null,"reset":true}"#
    );
}

#[tokio::test(start_paused = true)]
async fn changes_shortly_after_a_message_are_combined() {
    let mut scene = Scene::new();
    let mut seen = scene.follow(every(SECOND)).await;
    let started = Instant::now();
    scene.start(1, "first");
    seen.next(&scene.live).await;
    for number in 2..10 {
        scene.start(number, "more");
        tokio::task::yield_now().await;
    }
    assert!(seen.is_idle(), "nothing is sent within the batch interval");
    let diff = seen.next(&scene.live).await;
    assert_eq!((started.elapsed().as_millis(), list(&diff, "add").count()), (20, 8));
}

#[tokio::test(start_paused = true)]
async fn changed_metrics_are_sent_once_per_metrics_interval() {
    for beat in [Duration::from_millis(200), SECOND, Duration::from_secs(5)] {
        let mut scene = Scene::new();
        scene.start(1, "busy");
        scene.start(2, "idle");
        scene.measure(&[(1, 100), (2, 0)]);
        let mut seen = scene.follow(every(beat)).await;
        let started = Instant::now();
        for cpu in [200, 300, 400] {
            scene.measure(&[(1, cpu), (2, 0)]);
            tokio::task::yield_now().await;
        }
        let diff = seen.next(&scene.live).await;
        assert_eq!(started.elapsed().as_millis(), beat.as_millis(), "one message per interval");
        let updated: Vec<_> = list(&diff, "update").map(|node| node["id"].clone()).collect();
        assert_eq!((updated, &diff["add"]), (vec![id(1).into()], &Value::Null));
        assert!((seen.cpu(1) - 4.0).abs() < f64::EPSILON, "the newest value");

        scene.measure(&[(1, 400), (2, 0)]);
        advance(beat * 3).await;
        tokio::task::yield_now().await;
        assert!(seen.is_idle(), "unchanged values are not sent again");
    }
}

#[tokio::test(start_paused = true)]
async fn old_and_new_subscribers_get_the_same_metrics() {
    let mut scene = Scene::new();
    scene.start(1, "busy");
    scene.measure(&[(1, 100)]);
    let mut first = scene.follow(every(SECOND)).await;
    scene.measure(&[(1, 900)]);
    scene.start(2, "new");
    first.next(&scene.live).await;
    let mut second = scene.follow(every(SECOND)).await;
    assert!((first.cpu(1) - 1.0).abs() < f64::EPSILON && (second.cpu(1) - 9.0).abs() < f64::EPSILON);
    scene.measure(&[(1, 100)]);
    for seen in [&mut first, &mut second] {
        seen.next(&scene.live).await;
        assert!((seen.cpu(1) - 1.0).abs() < f64::EPSILON);
    }
}

#[tokio::test(start_paused = true)]
async fn subscribers_of_one_view_share_its_task_and_its_messages() {
    let mut scene = Scene::new();
    scene.start(1, "init");
    let mut all = Vec::new();
    for _ in 0..20 {
        all.push(scene.follow(every(SECOND)).await);
    }
    assert_eq!(scene.live.views(), 1);
    scene.start(2, "web");
    let mut messages = Vec::new();
    for seen in &mut all {
        messages.push(seen.feed.diffs.recv().await.expect("a diff"));
    }
    let shares_text = |pair: &[LiveMessage]| match pair {
        [LiveMessage::WeaveScope(one), LiveMessage::WeaveScope(other)] => one.shares_text_with(other),
        _ => false,
    };
    assert!(messages.windows(2).all(shares_text), "all get the same message");
    let updates = scene.counted("scope_view_updates_total{topology=\"processes\"}");
    let resets = scene.counted("scope_diffs_total{kind=\"reset\"}");
    let diffs = scene.counted("scope_diffs_total{kind=\"structure\"}");
    assert_eq!((updates, resets, diffs), (Some(2), Some(1), Some(1)), "rendered once, updated once");
}

#[tokio::test(start_paused = true)]
async fn subscribers_that_join_at_different_times_end_with_the_same_nodes() {
    let mut scene = Scene::new();
    let mut all = Vec::new();
    for step in 0..60_u32 {
        match step % 4 {
            0 | 1 => scene.start(step, "new"),
            2 => scene.stop(step - 1),
            _ => scene.start(step - 3, "renamed"),
        }
        if step % 5 == 0 {
            all.push(scene.follow(every(SECOND)).await);
        }
        for seen in &mut all {
            while !seen.is_idle() {
                seen.next(&scene.live).await;
            }
        }
        advance(Duration::from_millis(u64::from(step % 3) * 15)).await;
    }
    scene.start(999, "last");
    for seen in &mut all {
        while !seen.nodes.contains_key(&id(999)) {
            seen.next(&scene.live).await;
        }
    }
    let last = scene.follow(every(SECOND)).await;
    let left: Vec<_> = (0..60).step_by(4).chain([999]).map(id).collect();
    assert_eq!(last.nodes.keys().collect::<std::collections::BTreeSet<_>>(), left.iter().collect());
    for seen in &all {
        assert_eq!(seen.nodes, last.nodes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_that_falls_behind_gets_a_new_snapshot() {
    let mut scene = Scene::new();
    let mut slow = scene.follow(every(SECOND)).await;
    let mut quick = scene.follow(every(SECOND)).await;
    let count = u32::try_from(BACKLOG_MAX).expect("small") + 5;
    for number in 0..count {
        scene.start(number, "new");
        quick.next(&scene.live).await;
    }
    let message = slow.next(&scene.live).await;
    assert_eq!((message["reset"].clone(), slow.nodes.len()), (true.into(), quick.nodes.len()));
    assert_eq!(scene.counted("scope_lagged_sockets_total"), Some(1));
    scene.start(count, "after");
    assert_eq!(slow.next(&scene.live).await, quick.next(&scene.live).await);
}

#[tokio::test(start_paused = true)]
async fn a_view_without_subscribers_ends() {
    let scene = Scene::new();
    let first = scene.follow(every(SECOND)).await;
    let second = scene.follow(every(SECOND)).await;
    drop(first);
    tokio::task::yield_now().await;
    assert_eq!(scene.live.views(), 1);
    drop(second);
    scene.live.tasks.close();
    scene.live.tasks.wait().await;
    assert_eq!(scene.live.views(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_large_message_is_sent_in_parts_with_the_same_content() {
    let mut scene = Scene::new();
    let mut seen = scene.follow(every(SECOND)).await;
    for (from, to, name) in [(0, 500, "new"), (0, 400, "renamed"), (100, 700, "mixed")] {
        (from..to).for_each(|number| scene.start(number, name));
        seen.next(&scene.live).await;
    }
    (0..600).for_each(|number| scene.stop(number));
    seen.next(&scene.live).await;
    let reset = scene.follow(every(SECOND)).await;
    assert_eq!((seen.nodes.len(), &seen.nodes), (100, &reset.nodes));
    assert!(reset.feed.reset.frames().1.len() > 1);
}

#[tokio::test(start_paused = true)]
async fn one_client_cannot_use_up_the_live_views() {
    let scene = Scene::new();
    let options = ViewOptions { hide_uncontained: true, ..ViewOptions::default() };
    let key = |number: usize| LiveViewKey {
        kind: ViewKind::Containers,
        options,
        format: LiveFormat::WeaveScope,
        metrics_interval: Duration::from_millis(u64::try_from(number).expect("small") + 1),
    };
    let mut all = Vec::new();
    for number in 0..CUSTOM_VIEWS_MAX {
        all.push(scene.follow(key(number)).await);
    }
    let refused = scene.live.follow(key(CUSTOM_VIEWS_MAX), client(1), None).err();
    assert_eq!(refused, Some(ViewError::TooManyViews(CUSTOM_VIEWS_MAX).into()));
    assert!(scene.live.follow(key(0), client(1), None).is_ok(), "an existing view accepts more subscribers");
    assert!(scene.live.follow(every(SECOND), client(1), None).is_ok(), "default options always work");
    let other = scene.live.follow(key(CUSTOM_VIEWS_MAX), client(2), None).expect("room for another client").await;
    other.expect("a subscription");
    // The oldest view of the first client ends.
    while all[0].feed.diffs.recv().await.is_ok() {}
    assert_eq!(scene.live.views(), CUSTOM_VIEWS_MAX);
}

#[tokio::test(start_paused = true)]
async fn live_views_end_with_the_cluster() {
    let Scene { cluster, live, .. } = Scene::new();
    let feed = live.follow(every(SECOND), client(1), None).expect("below the limit").await;
    drop(cluster);
    let mut feed = feed.expect("a subscription");
    assert_eq!(feed.diffs.recv().await.err(), Some(RecvError::Closed));
}
