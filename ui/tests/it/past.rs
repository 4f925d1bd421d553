//! The routes of the map with `timestamp`, on a real recording.

mod map;
mod stored_metrics;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use axum::http::StatusCode;
use history::changes::ChangeStore;
use history::recording::Recording;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio_tungstenite::tungstenite::Error;
use topology::model::fact::{Container, Fact};
use topology::model::graph::FactChange;
use topology::{FactKey, HostId, Timestamp};
use ui::{History, Listeners};

use super::harness::{Served, extra, id, peer};

/// The history files of a test.
pub(crate) struct Stores {
    recording: Arc<Recording>,
    changes: Arc<ChangeStore>,
    _directory: TempDir,
}

/// A time in the recordings of the tests. They start at a full minute in 2025.
fn at(second: u64) -> Timestamp {
    Timestamp((1_750_000_200 + second) * 1000)
}

impl Stores {
    pub(crate) fn new(own: &str) -> Self {
        Self::in_file(own, Path::new("recording.sqlite"))
    }

    fn in_file(own: &str, name: &Path) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let recording = Recording::new(directory.path().join(name), 1 << 24, HostId::new(own).expect("an id"));
        let changes = ChangeStore::new(directory.path().join("changes.sqlite"), 1 << 24, recording.own().clone());
        Self { recording: Arc::new(recording), changes: Arc::new(changes), _directory: directory }
    }

    pub(crate) fn history(&self) -> History {
        History { recording: Some(self.recording.clone()), changes: Some(self.changes.clone()), ..History::default() }
    }

    /// Records the cluster of a server as the state at this second.
    pub(crate) fn record(&self, second: u64, served: &Served) {
        self.recording.observe(at(second), &served.cluster());
        self.recording.commit(at(second)).expect("a writable file");
    }
}

async fn serve(history: History) -> Served {
    Served::start_with(peer().as_str(), None, history, Listeners::from).await
}

/// A server with a recording of 50 s. At 10 s, the container `cache` starts. At 20 s, the stopped container `old` is removed. At 30 s,
/// `cache` is removed. At 40 s, `queue` starts, which still runs.
async fn recorded() -> (Served, Stores) {
    let stores = Stores::new(peer().as_str());
    let mut served = serve(stores.history()).await;
    let remove = |digit| FactChange::Remove(FactKey::Container(id(digit)));
    let Fact::Container(cache) = extra("cache") else { panic!("not a container") };
    let queue = Container { id: id('f'), name: "queue".into(), ..cache.clone() };
    let cache = Container { created_at: at(10), started_at: Some(at(10)), ..cache };
    let start = |container| FactChange::put(Fact::Container(container));
    let mut changes = [start(cache), remove('c'), remove('e'), start(queue)].into_iter();
    for second in (0..=50).step_by(5) {
        if second > 0 && second % 10 == 0 {
            served.write(|writer| writer.apply(&peer(), changes.next()));
        }
        stores.record(second, &served);
    }
    (served, stores)
}

/// The path of a container below a route.
fn container_path(route: &str, digit: char) -> String {
    format!("{route}/containers/{}%3B%3Ccontainer%3E", id(digit))
}

/// The sorted labels of the containers among some summaries.
fn containers<'a>(nodes: impl IntoIterator<Item = &'a Value>) -> String {
    let containers = nodes.into_iter().filter(|node| node["id"].as_str().is_some_and(|id| id.ends_with("<container>")));
    let labels: BTreeSet<_> = containers.filter_map(|node| node["label"].as_str()).collect();
    Vec::from_iter(labels).join(" ")
}

async fn containers_at(served: &Served, query: &str) -> String {
    let response = served.get(&format!("/api/topology/containers?{query}")).await.json();
    containers(response["nodes"].as_object().unwrap_or_else(|| panic!("{response}")).values())
}

fn uptime(node: &Value) -> &Value {
    let rows = node["metadata"].as_array().expect("rows");
    &rows.iter().find(|row| row["id"] == "docker_container_uptime").expect("an uptime")["value"]
}

#[tokio::test]
async fn timestamp_selects_a_moment_and_is_not_an_option() {
    let (served, _stores) = recorded().await;
    let cases = [
        (format!("timestamp={}", at(15)), "cache client old system web"),
        (format!("timestamp={}", at(5)), "client old system web"),
        (format!("timestamp={}", at(25)), "cache client system web"),
        (format!("timestamp={}&stopped=running", at(15)), "cache client web"),
        ("timestamp=".to_owned(), "client queue system web"),
        ("timestamp=2999-01-01T00:00:00Z".to_owned(), "client queue system web"),
    ];
    for (query, want) in cases {
        assert_eq!(containers_at(&served, &query).await, want, "{query}");
    }
    let refused = served.get("/api/topology/containers?timestamp=yesterday").await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert!(refused.json()["error"].as_str().is_some_and(|error| error.contains("10m")), "{refused:?}");
}

#[tokio::test]
async fn all_routes_of_the_map_show_the_past() {
    let (served, _stores) = recorded().await;
    let [client, web] = ['a', 'b'].map(|digit| format!("{}%3B%3Ccontainer%3E", id(digit)));
    let routes = ["topology?", "search/containers?q=cache&", "search/containers/fields?", "report?", "probes?"];
    let edges = ["topology/containers/edges?".to_owned(), format!("edge/{client}/{web}?")];
    for route in routes.map(str::to_owned).into_iter().chain(edges) {
        let recorded = served.get(&format!("/api/{route}timestamp={}", at(15))).await;
        let before = served.get(&format!("/api/{route}timestamp=2020-01-01T00:00:00Z")).await;
        assert_eq!(recorded.status, StatusCode::OK, "{route}");
        assert_ne!(recorded.body, before.body, "{route}");
    }
}

#[tokio::test]
async fn ages_are_those_of_the_moment() {
    let (served, _stores) = recorded().await;
    for (second, want) in [(12, "2"), (14, "4")] {
        let path = format!("{}?timestamp={}", container_path("/api/topology", 'e'), at(second));
        let node = &served.get(&path).await.json()["node"];
        assert_eq!(uptime(node), want);
        let nodes = served.get(&format!("/api/topology/containers?timestamp={}", at(second))).await.json();
        assert_eq!(uptime(&nodes["nodes"][format!("{};<container>", id('e'))]), want);
    }
}

#[tokio::test]
async fn an_etag_is_valid_only_for_its_moment() {
    let (served, _stores) = recorded().await;
    let paths = [at(12).to_string(), at(14).to_string(), String::new()];
    let paths = paths.map(|time| format!("/api/topology/containers?timestamp={time}"));
    for path in &paths {
        let response = served.get(path).await;
        let known = [("if-none-match", response.header("etag"))];
        assert_eq!(served.ask("GET", path, &known).await.status, StatusCode::NOT_MODIFIED, "{path}");
        for other in paths.iter().filter(|other| *other != path) {
            assert_eq!(served.ask("GET", other, &known).await.status, StatusCode::OK, "{path} {other}");
        }
    }
}

#[tokio::test]
async fn a_websocket_plays_the_past_forward() {
    let (served, _stores) = recorded().await;
    let path = format!("/api/topology/containers/ws?timestamp={}", at(9));
    let mut socket = served.open(&path, &[]).await.expect("a WebSocket");
    let first = socket.next().await.expect("the whole view");
    assert_eq!(containers(first["add"].as_array().expect("nodes")), "client old system web");
    let added = loop {
        if let Value::Array(added) = socket.next().await.expect("a change")["add"].take() {
            break added;
        }
    };
    assert_eq!(containers(&added), "cache");
    assert!(uptime(&added[0]).as_str().is_some_and(|seconds| seconds.len() <= 2), "{added:?}");
}

#[tokio::test]
async fn the_number_of_playbacks_is_limited_and_shared_fairly() {
    let (served, _stores) = recorded().await;
    let path = format!("/api/topology/containers/ws?timestamp={}", at(41));
    let open = async |client| served.open(&path, &[("x-forwarded-for", client)]).await;
    let mut sockets = Vec::new();
    for _ in 0..4 {
        sockets.push(open("10.0.0.1").await.expect("a place"));
    }
    assert!(matches!(open("10.0.0.1").await, Err(Error::Http(response)) if response.status() == 503));
    let mut other = open("10.0.0.2").await.expect("a place of the first client");
    assert!(other.next().await.is_some());
    while sockets[0].next().await.is_some() {}
}

#[tokio::test]
async fn without_a_recording_the_past_is_an_error_that_names_the_flag() {
    let served = Served::start().await;
    let metrics = container_path("/api/history/metrics", 'a');
    for path in ["/api/topology?timestamp=1m", "/api/history", "/api/history/map", &metrics] {
        let response = served.get(path).await;
        assert_eq!(response.status, StatusCode::CONFLICT, "{path}");
        assert!(response.json()["error"].as_str().is_some_and(|error| error.contains("--history")), "{response:?}");
    }
}

#[tokio::test]
async fn the_overview_has_the_recorded_period_and_the_changes_of_each_step() {
    let (served, _stores) = recorded().await;
    assert_eq!(served.get("/api").await.json()["capabilities"]["historic_reports"], true);
    let overview = served.get(&format!("/api/history?to={}", at(100))).await.json();
    assert_eq!((&overview["from"], &overview["to"]), (&json!(at(0).to_string()), &json!(at(50).to_string())));
    assert_eq!((&overview["problem"], &overview["activity"]["stepSeconds"]), (&Value::Null, &json!(60)));
    assert!(overview["activity"]["changes"][0].as_u64() > Some(0), "{overview}");
    assert_eq!(overview["activity"]["changes"][1], 0);

    let long = served.get("/api/history?from=1970-01-01T00:00:00Z&step=1").await.json();
    assert!(long["activity"]["changes"].as_array().is_some_and(|steps| (1000..=2000).contains(&steps.len())));
    for query in ["step=x", "step=18446744073709551615", "from=1m&to=2m", "to=x"] {
        assert_eq!(served.get(&format!("/api/history?{query}")).await.status, StatusCode::BAD_REQUEST, "{query}");
    }
}

#[tokio::test]
async fn a_file_that_cannot_be_written_is_reported() {
    let (healthy, _stores) = recorded().await;
    let stores = Stores::in_file(peer().as_str(), Path::new("/dev/null/recording.sqlite"));
    let broken = serve(stores.history()).await;
    stores.recording.observe(at(0), &broken.cluster());
    stores.recording.commit(at(0)).expect_err("no directory");
    assert!(broken.get("/api/history").await.json()["problem"].is_string());
    for (served, problem) in [(healthy, 0), (broken, 1)] {
        let text = String::from_utf8(served.get("/metrics").await.body.into()).expect("text");
        assert!(text.contains(&format!("scope_history_problem{{store=\"recording\"}} {problem}\n")), "{text}");
        assert_eq!(text.contains("scope_history_bytes{store=\"recording\"} 0\n"), problem == 1, "{text}");
    }
}
