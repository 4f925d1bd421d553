//! The stream of numbered differences: WebSockets and server-sent events.

use std::io::Read as _;

use axum::body::{Body, BodyDataStream};
use axum::http::StatusCode;
use flate2::read::{DeflateDecoder, GzDecoder};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::Message;

use super::harness::{Served, Socket, extra};

/// The next message of a WebSocket.
async fn next(socket: &mut Socket) -> Value {
    loop {
        match socket.0.next().await.expect("an open WebSocket").expect("a message") {
            Message::Binary(message) => {
                let mut text = Vec::new();
                DeflateDecoder::new(&*message).read_to_end(&mut text).expect("a complete stream");
                return serde_json::from_slice(&text).expect("JSON");
            }
            Message::Ping(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

fn labels(message: &Value) -> Vec<&str> {
    let nodes = message["nodes"].as_array().into_iter().flatten();
    let mut labels: Vec<_> = nodes.map(|node| node["label"].as_str().expect("a label")).collect();
    labels.sort_unstable();
    labels
}

/// Server-sent events.
struct Events {
    body: BodyDataStream,
    received: Vec<u8>,
    is_compressed: bool,
}

impl Events {
    async fn open(served: &Served, headers: &[(&str, &str)]) -> Self {
        let response = served.begin("/api/live?t=1s", headers).await;
        assert_eq!(
            (response.status(), &response.headers()["content-type"]),
            (StatusCode::OK, &"text/event-stream".parse().expect("ASCII"))
        );
        let is_compressed = response.headers().get("content-encoding").is_some_and(|encoding| encoding == "gzip");
        Self { body: Body::new(response.into_body()).into_data_stream(), received: Vec::new(), is_compressed }
    }

    /// Position and message of event number `number`, from 0.
    async fn read(&mut self, number: usize) -> (String, Value) {
        loop {
            let mut text = self.received.clone();
            if self.is_compressed {
                text.clear();
                // The stream has no end yet, so this reads all that there is and then fails.
                let _ = GzDecoder::new(&*self.received).read_to_end(&mut text);
            }
            let text = String::from_utf8(text).expect("UTF-8");
            let mut events: Vec<&str> = text.split("\n\n").collect();
            events.pop(); // the last one is incomplete
            if let Some(event) = events.get(number) {
                let (position, data) = event.split_once('\n').expect("two lines");
                let [position, data] =
                    [(position, "id: "), (data, "data: ")].map(|(line, name)| line.strip_prefix(name).expect(name));
                return (position.to_owned(), serde_json::from_str(data).expect("JSON"));
            }
            self.received.extend(self.body.next().await.expect("more events").expect("an open connection"));
        }
    }
}

#[tokio::test]
async fn a_socket_gets_the_view_then_the_changes_and_can_continue_after_a_break() {
    let mut served = Served::start().await;
    let mut socket = served.open("/api/live?topology=containers&t=1s", &[]).await.expect("a socket");
    let whole = next(&mut socket).await;
    assert_eq!((labels(&whole), &whole["reset"]), (vec!["client", "web"], &json!(true)));
    let key = |label: &str| {
        let mut nodes = whole["nodes"].as_array().into_iter().flatten();
        nodes.find(|node| node["label"] == label).expect("a container")["key"].clone()
    };
    assert_eq!(
        (&whole["edges"]["sources"], &whole["edges"]["targets"], &whole["edges"]["fading"]),
        (&json!([key("client")]), &json!([key("web")]), &json!([false]))
    );
    assert_eq!(whole["edges"]["ports"], json!([[80]]));
    served.put(extra("redis"));
    let added = next(&mut socket).await;
    assert_eq!((labels(&added), added.get("reset")), (vec!["redis"], None));

    drop(socket);
    served.put(extra("valkey"));
    let position = added["position"].as_str().expect("a position");
    let mut socket = served.open(&format!("/api/live?t=1s&since={position}"), &[]).await.expect("a socket");
    let missed = next(&mut socket).await;
    assert_eq!((labels(&missed), missed.get("reset")), (vec!["valkey"], None));
}

#[tokio::test]
async fn events_have_the_same_messages_as_sockets_compressed_or_not() {
    let mut served = Served::start().await;
    let mut socket = served.open("/api/live?t=1s", &[]).await.expect("a socket");
    let mut all = [Events::open(&served, &[]).await, Events::open(&served, &[("accept-encoding", "gzip")]).await];
    assert_eq!(all.each_ref().map(|events| events.is_compressed), [false, true]);
    for number in 0..3 {
        let message = next(&mut socket).await;
        for events in &mut all {
            let (position, same) = events.read(number).await;
            assert_eq!(message["position"], position);
            assert_eq!(
                ["nodes", "metrics"].map(|field| &message[field]),
                ["nodes", "metrics"].map(|field| &same[field])
            );
        }
        served.put(extra(&format!("redis-{number}")));
    }
    let text = String::from_utf8(served.get("/metrics").await.body.to_vec()).expect("text");
    for line in ["scope_live_views 1", "scope_websockets 3"] {
        assert!(text.lines().any(|other| other == line), "{line} in {text}");
    }

    let (position, _) = all[0].read(2).await;
    drop(all);
    assert_eq!(labels(&next(&mut socket).await), ["redis-2"]);
    let (_, missed) = Events::open(&served, &[("last-event-id", &position)]).await.read(0).await;
    assert_eq!((labels(&missed), missed.get("reset")), (vec!["redis-2"], None));
}

#[tokio::test]
async fn bad_requests_are_refused() {
    let served = Served::start().await;
    for (query, status) in [("topology=volumes", 404), ("t=soon", 400)] {
        assert_eq!(served.get(&format!("/api/live?{query}")).await.status.as_u16(), status, "{query}");
    }
}
