//! The stream of changes.

use access::Role;
use axum::body::{Body, BodyDataStream};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use topology::{HostLiveness, Timestamp};

use super::{TableHost, host_id, now, scripted, subject};
use crate::hosts::{MESH, TestMesh, bearer, login, operator_key};

/// A client of `/api/events`.
struct Events {
    body: BodyDataStream,
    text: String,
    last_id: String,
}

impl Events {
    async fn open(host: &TableHost, headers: &[(&str, &str)]) -> Self {
        let response = host.host.served.begin("/api/events", &[headers, &[("accept-encoding", "gzip")]].concat()).await;
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        assert!(!response.headers().contains_key("content-encoding"), "compression would delay the events");
        Self { body: Body::new(response.into_body()).into_data_stream(), text: String::new(), last_id: String::new() }
    }

    /// The next event in short words, such as `a/web` or `b silent`. `None` at the end of the stream.
    async fn next(&mut self) -> Option<String> {
        loop {
            let Some(end) = self.text.find("\n\n") else {
                self.text.push_str(std::str::from_utf8(&self.body.next().await?.ok()?).expect("text"));
                continue;
            };
            let event: String = self.text.drain(..end + 2).collect();
            let field = |prefix: &str| event.lines().find_map(|line| line.strip_prefix(prefix));
            if let Some(id) = field("id: ") {
                id.clone_into(&mut self.last_id);
            }
            let data: Value = serde_json::from_str(field("data: ").unwrap_or("null")).expect("JSON");
            match field("event: ") {
                Some("change") if data["kind"] == "container-created" => return Some(subject(&data)),
                Some("change") | None => {}
                Some("host") => return Some(format!("{} {}", data["name"].as_str()?, data["state"].as_str()?)),
                Some(other) => return Some(format!("{other} {}", data["missed"])),
            }
        }
    }

    async fn expect(&mut self, wanted: &str) {
        assert_eq!(self.next().await.as_deref(), Some(wanted));
    }
}

#[tokio::test]
async fn no_event_is_lost_or_doubled_if_a_host_is_late_or_silent_or_a_client_reconnects() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let mut b = TableHost::start("b", &mesh, 0).await;
    let before = b.run('1', "before").created_at;
    while now() <= before {
        tokio::task::yield_now().await;
    }
    let mut events = Events::open(&a, &[]).await;
    a.run('2', "first");
    events.expect("a/first").await;
    b.run('3', "second");
    a.meets(&["b"]);
    events.expect("b/second").await;

    a.host.served.write(|writer| writer.set_life(&host_id("b"), HostLiveness::Gone { since: Timestamp(0) }));
    events.expect("b silent").await;
    let last_id = events.last_id.clone();
    drop(events);
    b.run('4', "third");
    let mut other = Events::open(&a, &[]).await;
    other.expect("b silent").await;
    a.host.served.write(|writer| writer.set_life(&host_id("b"), HostLiveness::Live));
    other.expect("b responding").await;
    other.expect("b/third").await;

    let mut events = Events::open(&a, &[("last-event-id", &last_id)]).await;
    events.expect("b responding").await;
    events.expect("b/third").await;
    a.host.served.stop.cancel();
    assert_eq!(events.next().await, None);
}

#[tokio::test]
async fn all_clients_share_the_polls_of_a_host_which_cannot_speak_for_others() {
    let mesh = TestMesh::default();
    let mut a = TableHost::start("a", &mesh, 0).await;
    let batch = json!({ "position": 9, "changes": [super::change_of("a")], "missed": 1 });
    let mut requests = scripted(&mesh, "x", 200, &batch.to_string());
    let clients = [Events::open(&a, &[]).await, Events::open(&a, &[]).await];
    a.meets(&["x"]);
    for mut events in clients {
        events.expect("gap 1").await;
        events.expect("x/x").await;
    }
    for wanted in ["events?since=", "events?after=9 "] {
        let request = requests.recv().await.expect("a poll");
        assert!(request.contains(wanted), "{request}");
    }
}

#[tokio::test]
async fn the_stream_ends_with_its_token() {
    let a = TableHost::start("a", &TestMesh::default(), 0).await;
    let login = login(Role::View);
    let mut events = Events::open(&a, &[("authorization", &bearer(&operator_key(MESH).sign(&login)))]).await;
    let revoked = a.host.ask_as_root("POST", "/api/logins/revoked", &json!({ "id": login.id.to_string() })).await;
    assert_eq!(revoked.status, 204);
    assert_eq!(events.next().await, None);
}
