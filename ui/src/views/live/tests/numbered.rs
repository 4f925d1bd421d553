//! Tests of the numbered differences of `/api/live`.

use super::*;

/// A client that applies messages as docs/reference/api.md describes.
#[derive(Debug, Default)]
struct StreamClient {
    position: Option<StatePosition>,
    /// Summaries by key.
    nodes: BTreeMap<u64, Value>,
    /// Values by metric and key.
    metrics: BTreeMap<(String, u64), Value>,
}

fn stream() -> LiveViewKey {
    LiveViewKey { format: LiveFormat::Numbered, ..every(SECOND) }
}

fn keys(message: &Value, name: &str) -> impl Iterator<Item = u64> {
    list(message, name).map(|key| key.as_u64().expect("a key"))
}

impl StreamClient {
    fn take(&mut self, message: &LiveMessage) -> Value {
        self.position = message.position();
        let message = read(message);
        assert_eq!(message["position"], self.position.expect("a position").to_string());
        if message["reset"] == true {
            (self.nodes, self.metrics) = Default::default();
        }
        for key in keys(&message, "removed") {
            self.nodes.remove(&key);
            self.metrics.retain(|(_, node), _| *node != key);
        }
        for node in list(&message, "nodes") {
            let key = node["key"].as_u64().expect("a key");
            self.metrics.retain(|(_, node), _| *node != key);
            self.nodes.insert(key, node.clone());
        }
        for column in list(&message, "metrics") {
            let id = column["id"].as_str().expect("an id");
            for (key, value) in keys(column, "keys").zip(list(column, "values")) {
                assert!(self.nodes.contains_key(&key), "a value without a node: {message}");
                self.metrics.insert((id.to_owned(), key), value.clone());
            }
        }
        message
    }

    async fn subscribe(&mut self, scene: &Scene) -> (ViewSubscription, Value) {
        let feed = scene.live.follow(stream(), client(1), self.position).expect("below the limit");
        let feed = feed.await.expect("a subscription");
        let first = self.take(&feed.reset);
        (feed, first)
    }

    async fn next(&mut self, scene: &Scene, feed: &mut ViewSubscription) -> Value {
        let received = feed.diffs.recv().await;
        let message = scene.live.next_message(stream(), client(1), self.position, feed, received).await;
        self.take(&message.expect("the view has not ended"))
    }

    fn labels(&self) -> Vec<&str> {
        let mut labels: Vec<_> = self.nodes.values().map(|node| node["label"].as_str().expect("a label")).collect();
        labels.sort_unstable();
        labels
    }

    /// CPU usage by label.
    fn cpu(&self) -> BTreeMap<&str, f64> {
        let value =
            |key: &u64| self.metrics[&("process_cpu_usage_percent".to_owned(), *key)].as_f64().expect("a value");
        self.nodes.iter().map(|(key, node)| (node["label"].as_str().expect("a label"), value(key))).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_changed_metric_sends_only_its_value() {
    let mut scene = Scene::new();
    ["api", "db", "web"].into_iter().zip(1..).for_each(|(name, number)| scene.start(number, name));
    scene.measure(&[(1, 100), (2, 200), (3, 300)]);
    let mut seen = StreamClient::default();
    let (mut feed, first) = seen.subscribe(&scene).await;
    assert_eq!((&first["reset"], seen.cpu()), (&true.into(), [("api", 1.0), ("db", 2.0), ("web", 3.0)].into()));

    scene.measure(&[(1, 100), (2, 4321), (3, 300)]);
    let message = seen.next(&scene, &mut feed).await;
    assert_eq!((&message["nodes"], &message["removed"], message.get("reset")), (&Value::Null, &Value::Null, None));
    let [column] = message["metrics"].as_array().expect("columns").as_slice() else { panic!("{message}") };
    assert_eq!(column["values"].to_string(), "[43.2]");
    assert_eq!(seen.cpu(), [("api", 1.0), ("db", 43.2), ("web", 3.0)].into());
}

#[tokio::test(start_paused = true)]
async fn a_client_that_returns_gets_only_what_it_lacks() {
    let mut scene = Scene::new();
    ["init", "web", "db"].into_iter().zip(1..).for_each(|(name, number)| scene.start(number, name));
    let mut seen = StreamClient::default();
    drop(seen.subscribe(&scene).await);
    // Nobody watches now. Metrics do not change.
    scene.stop(2);
    scene.start(4, "cache");
    advance(SECOND * 20).await;
    let (mut feed, missed) = seen.subscribe(&scene).await;
    assert_eq!((missed.get("reset"), list(&missed, "nodes").count(), keys(&missed, "removed").count()), (None, 1, 1));
    assert_eq!(seen.labels(), ["cache", "db", "init"]);
    scene.start(5, "new");
    seen.next(&scene, &mut feed).await;
    assert_eq!(seen.labels(), ["cache", "db", "init", "new"]);

    drop(feed);
    let left = Instant::now();
    scene.live.tasks.close();
    scene.live.tasks.wait().await;
    assert_eq!((left.elapsed(), scene.live.views()), (SECOND * 30, 0), "the view ends when nobody returns");
    let (_feed, whole) = seen.subscribe(&scene).await;
    assert_eq!((&whole["reset"], seen.nodes.len()), (&true.into(), 4));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_falls_behind_gets_only_what_it_lacks() {
    let mut scene = Scene::new();
    scene.start(1, "init");
    let mut slow = StreamClient::default();
    let mut quick = StreamClient::default();
    let (mut slow_feed, _) = slow.subscribe(&scene).await;
    let (mut quick_feed, _) = quick.subscribe(&scene).await;
    for number in 2..=u32::try_from(BACKLOG_MAX).expect("small") + 5 {
        scene.start(number, "new");
        quick.next(&scene, &mut quick_feed).await;
    }
    let missed = slow.next(&scene, &mut slow_feed).await;
    assert_eq!((missed.get("reset"), &slow.nodes), (None, &quick.nodes));
}

#[tokio::test(start_paused = true)]
async fn clients_that_join_leave_and_return_end_with_the_same_state() {
    let mut scene = Scene::new();
    let mut all: Vec<(StreamClient, Option<ViewSubscription>)> = Vec::new();
    for step in 0..120_u32 {
        match step % 5 {
            0 | 1 => scene.start(step, "new"),
            2 => scene.stop(step - 1),
            3 => scene.start(step - 3, "renamed"),
            _ => scene.measure(&[(step - 4, step * 10)]),
        }
        if step % 10 == 0 {
            all.push((StreamClient::default(), None));
        }
        for (number, (seen, feed)) in (0..).zip(&mut all) {
            match feed {
                Some(_) if (step + number) % 7 == 0 => *feed = None,
                Some(feed) => {
                    while !feed.diffs.is_empty() {
                        seen.next(&scene, feed).await;
                    }
                }
                None => *feed = Some(seen.subscribe(&scene).await.0),
            }
        }
        advance(Duration::from_millis(u64::from(step % 3) * 400)).await;
    }
    advance(SECOND * 2).await;
    let mut last = StreamClient::default();
    let _feed = last.subscribe(&scene).await;
    assert_eq!(last.nodes.len(), 24);
    for (seen, _) in &mut all {
        drop(seen.subscribe(&scene).await);
        assert_eq!((&seen.nodes, &seen.metrics), (&last.nodes, &last.metrics));
    }
}
