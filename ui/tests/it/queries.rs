//! Queries to several hosts, each with a real store of changes.

mod events;

use std::sync::Arc;
use std::time::SystemTime;

use axum::http::StatusCode;
use history::changes::ChangeStore;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use topology::cluster::ClusterWriter;
use topology::model::fact::{Container, Fact, Host};
use topology::model::graph::FactChange;
use topology::{ClockOffset, HostId, HostLiveness, Timestamp};
use ui::History;

use super::harness::{ask_on, id};
use super::hosts::{HostOptions, TestHost, TestMesh};

const MINUTE_MS: u64 = 60_000;

fn now() -> Timestamp {
    let since = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970");
    Timestamp(since.as_millis().try_into().expect("a date of this age"))
}

fn host_id(name: &str) -> HostId {
    HostId::new(&format!("peer-{name}")).expect("an id")
}

fn add_host(writer: &mut ClusterWriter, name: &str) {
    writer.apply(&host_id(name), [FactChange::put(Fact::Host(Host { name: name.into(), ..Host::default() }))]);
}

/// A host with a table that is a minute old.
struct TableHost {
    host: TestHost,
    name: &'static str,
    table: Arc<ChangeStore>,
    /// Milliseconds by which the clock of its table is ahead.
    ahead_ms: u64,
    _directory: TempDir,
}

impl TableHost {
    async fn start(name: &'static str, mesh: &TestMesh, ahead_ms: u64) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let table = Arc::new(ChangeStore::new(directory.path().join("changes.sqlite"), 1 << 24, host_id(name)));
        let history = History { changes: Some(table.clone()), ..History::default() };
        // Other peers need no token. Only the first host has clients.
        let options = HostOptions { history, view_without_login: name == "a", ..HostOptions::default() };
        let mut host = TestHost::start(host_id(name).as_str(), mesh, options).await;
        host.served.write(|writer| add_host(writer, name));
        table.observe(Timestamp(now().0 + ahead_ms - MINUTE_MS), &host.served.cluster());
        Self { host, name, table, ahead_ms, _directory: directory }
    }

    /// Starts a container, and lets the table see it.
    fn run(&mut self, digit: char, name: &str) -> Container {
        let at = Timestamp(now().0 + self.ahead_ms);
        let container =
            Container { name: name.into(), created_at: at, started_at: Some(at), ..Container::new(id(digit)) };
        let fact = FactChange::put(Fact::Container(container.clone()));
        self.host.served.write(|writer| writer.apply(&host_id(self.name), [fact]));
        self.table.observe(at, &self.host.served.cluster());
        self.table.commit().expect("a writable file");
        container
    }

    /// Puts other hosts on the map of this one.
    fn meets(&mut self, names: &[&str]) {
        self.host.served.write(|writer| names.iter().for_each(|name| add_host(writer, name)));
    }

    async fn ask(&self, path: &str) -> Value {
        let response = self.host.served.get(path).await;
        assert_eq!(response.status, StatusCode::OK, "{response:?}");
        response.json()
    }
}

/// A host that gives the same response to all requests. Returns their first lines.
fn scripted(mesh: &TestMesh, name: &str, status: u16, body: &str) -> mpsc::UnboundedReceiver<String> {
    let mut streams = mesh.join(host_id(name).as_str());
    let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let (requests, received) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(mut incoming) = streams.recv().await {
            let mut request = [0; 1024];
            let length = incoming.stream.read(&mut request).await.expect("a request");
            let _ = requests.send(String::from_utf8_lossy(&request[..length]).lines().take(1).collect());
            // The asking peer closes the stream if the response is too long.
            let _ = incoming.stream.write_all(response.as_bytes()).await;
        }
    });
    received
}

fn change_of(host: &str) -> Value {
    json!({ "at": now().to_string(), "kind": "container-created", "subject": { "kind": "container", "name": "x", "host": host } })
}

fn response_with(rows: &[Value]) -> String {
    json!({ "knownSince": "2020-01-01T00:00:00Z", "rows": rows }).to_string()
}

fn list<'a>(response: &'a Value, field: &str) -> &'a [Value] {
    response[field].as_array().unwrap_or_else(|| panic!("no {field} in {response}"))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// The subject of a change, as `host/name`.
fn subject(change: &Value) -> String {
    format!("{}/{}", text(&change["subject"]["host"]), text(&change["subject"]["name"]))
}

fn created(response: &Value) -> Vec<String> {
    list(response, "changes").iter().filter(|change| change["kind"] == "container-created").map(subject).collect()
}

#[tokio::test]
async fn the_changes_of_all_hosts_are_merged_by_our_clock_and_have_their_nodes() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let mut b = TableHost::start("b", &mesh, 60 * MINUTE_MS).await;
    let queue = b.run('1', "queue");
    a.run('2', "cache");
    a.meets(&["b"]);
    a.host.served.write(|writer| {
        writer.set_clock(&host_id("b"), ClockOffset { ahead_ms: 3_600_000 });
        writer.apply(&host_id("b"), [FactChange::put(Fact::Container(queue))]);
    });
    let response = a.ask(&format!("/api/changes?since=10m&until={}&topology=containers", Timestamp(now().0 + 1))).await;
    assert_eq!(created(&response), ["a/cache", "b/queue"], "{response}");
    assert_eq!(
        (&response["hosts"], &response["silentHosts"], &response["problems"]),
        (&json!(2), &json!([]), &json!([]))
    );
    assert!(text(&response["knownSince"]).parse::<Timestamp>().expect("a time") < now(), "{response}");
    let of_queue = list(&response, "changes").iter().find(|change| subject(change) == "b/queue").expect("a change");
    assert_eq!(
        of_queue["nodes"],
        json!({ "subject": [format!("{};<container>", id('1'))], "client": [], "server": [] })
    );
    assert_eq!(created(&a.ask("/api/changes?host=b").await), ["b/queue"]);
}

#[tokio::test]
async fn the_parameters_of_a_query_are_checked() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let _b = TableHost::start("b", &mesh, 0).await;
    a.meets(&["b"]);
    let response = a.ask("/api/changes?only=new-outside").await;
    assert_eq!((list(&response, "changes").len(), &response["hosts"]), (0, &json!(2)), "{response}");
    assert_eq!(a.ask("/api").await["capabilities"]["changes"], true);
    let wrong = [
        ("changes?only=x", 400),
        ("changes?since=x", 400),
        ("changes?since=1m&until=5m", 400),
        ("changes?since=2999-01-01T00:00:00Z", 400),
        ("changes?topology=x", 404),
        ("changes?host=x", 404),
    ];
    for (path, status) in wrong {
        assert_eq!(a.host.served.get(&format!("/api/{path}")).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn a_host_without_a_recording_reports_the_state_of_its_table() {
    let mesh = TestMesh::default();
    let a = TableHost::start("a", &mesh, 0).await;
    let history = a.ask("/api/history").await;
    assert_eq!((&history["bytesMax"], &history["changeStore"]["bytesMax"]), (&json!(0), &json!(1 << 24)), "{history}");
}

#[tokio::test]
async fn each_host_without_a_response_is_named_with_its_reason() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let _bare = TestHost::start("peer-bare", &mesh, HostOptions::default()).await;
    let mut to_gone = scripted(&mesh, "gone", 200, &response_with(&[]));
    scripted(&mesh, "html", 200, "<html>");
    scripted(&mesh, "huge", 200, &(response_with(&[]) + &" ".repeat(5 << 20)));
    scripted(&mesh, "old", 404, "{}");
    a.meets(&["away", "bare", "gone", "html", "huge", "old"]);
    a.host.served.write(|writer| writer.set_life(&host_id("gone"), HostLiveness::Gone { since: now() }));
    let response = a.ask("/api/changes").await;
    let wanted = [
        ("away", "does not respond at"),
        ("bare", "keeps no store of changes"),
        ("gone", "lost contact"),
        ("html", "malformed"),
        ("huge", "too large"),
        ("old", "status 404"),
    ];
    assert_eq!((list(&response, "silentHosts").len(), &response["hosts"]), (wanted.len(), &json!(1)), "{response}");
    for (host, (name, reason)) in list(&response, "silentHosts").iter().zip(wanted) {
        assert!(host["name"] == name && text(&host["reason"]).contains(reason), "{host}");
    }
    assert!(to_gone.try_recv().is_err(), "nobody waits for a host that is gone");
}

#[tokio::test]
async fn the_wait_for_a_host_ends_when_the_mesh_loses_it() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let mut streams = mesh.join("peer-mute");
    a.meets(&["mute"]);
    let stream = TcpStream::connect(a.host.served.address).await.expect("the server listens");
    let asked = tokio::spawn(ask_on(stream, "GET", "/api/changes", &[("host", "a")], ""));
    let _unanswered = streams.recv().await.expect("a request");
    a.host.served.write(|writer| writer.set_life(&host_id("mute"), HostLiveness::Suspect { since: now() }));
    let response = asked.await.expect("a response").json();
    assert_eq!(response["silentHosts"][0]["reason"], "the other hosts have lost contact with it", "{response}");
}

#[tokio::test]
async fn a_host_gets_only_its_share_and_cannot_speak_for_others() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let names: Vec<String> = (0..998).map(|number| format!("h{number}")).collect();
    names.iter().for_each(|name| drop(scripted(&mesh, name, 200, &response_with(&[change_of(name)]))));
    let mut greedy = vec![change_of("a")];
    greedy.resize(25, change_of("greedy"));
    let mut requests = scripted(&mesh, "greedy", 200, &response_with(&greedy));
    a.meets(&names.iter().map(String::as_str).chain(["greedy"]).collect::<Vec<_>>());
    let (response, same) = tokio::join!(a.ask("/api/changes"), a.ask("/api/changes?unknown=1"));
    assert_eq!((&response["hosts"], &response["omitted"]), (&json!(1000), &json!(15)));
    let count = |wanted: &str| created(&response).iter().filter(|subject| *subject == wanted).count();
    assert_eq!((count("a/x"), count("greedy/x"), count("h997/x")), (0, 10, 1));
    assert!(response == same && requests.try_recv().is_ok_and(|request| request.contains("&rows=10 ")));
    assert!(requests.try_recv().is_err(), "both clients share one response");
}

#[tokio::test]
async fn both_ends_of_a_connection_inside_a_host_get_its_name() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let end = |host| change_of(host)["subject"].take();
    let at = now().to_string();
    let new = |client: Value, server: Value| {
        let connection = json!({ "client": client, "server": server, "protocol": "tcp", "port": 1 });
        json!({ "at": at, "kind": "connection-new", "subject": end("a"), "connection": connection })
    };
    let outside = json!({ "kind": "outside", "name": "10.0.0.9" });
    scripted(
        &mesh,
        "x",
        200,
        &response_with(&[new(end("a"), end("a")), new(end("a"), end("b")), new(outside, end("b"))]),
    );
    a.meets(&["x"]);
    let response = a.ask("/api/changes?host=x").await;
    let hosts = list(&response, "changes")
        .iter()
        .map(|row| ["client", "server"].map(|end| row["connection"][end]["host"].as_str().unwrap_or_default()));
    assert_eq!(Vec::from_iter(hosts), [["x", "x"], ["x", "b"], ["", "x"]]);
}

#[tokio::test]
async fn a_peer_gets_only_the_history_of_the_host_that_it_asks() {
    let mesh = TestMesh::default();
    let _a = TableHost::start("a", &mesh, 0).await;
    let status = async |path: &str| {
        let stream = mesh.open(&host_id("b"), "peer-a").await.expect("a stream");
        ask_on(stream, "GET", &format!("/api/{path}"), &[("host", "a")], "").await.status
    };
    assert_eq!(status("hosts/peer-a/history/changes").await, StatusCode::OK);
    let recording = ["history", "history/map", "history/metrics/hosts/x"];
    let moments = ["report?timestamp=1m", "topology/hosts?timestamp=1m", "live?topology=hosts&timestamp=1m"];
    for path in ["changes", "events"].into_iter().chain(recording).chain(moments) {
        assert_eq!(status(path).await, StatusCode::FORBIDDEN, "{path}");
    }
}
