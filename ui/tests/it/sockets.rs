//! WebSockets: access, messages and limits.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use futures_util::SinkExt;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::harness::{Served, Socket, extra, id};

const CONTAINERS: &str = "/api/topology/containers/ws";

fn labels(nodes: &Value) -> Vec<&str> {
    let mut labels: Vec<_> = nodes.as_array().into_iter().flatten().filter_map(|node| node["label"].as_str()).collect();
    labels.sort_unstable();
    labels
}

fn refusal(opened: Result<Socket, Error>) -> (StatusCode, String) {
    match opened {
        Err(Error::Http(response)) => {
            let body = response.body().clone().unwrap_or_default();
            (response.status(), String::from_utf8(body).expect("text"))
        }
        Err(error) => panic!("{error}"),
        Ok(_) => (StatusCode::SWITCHING_PROTOCOLS, String::new()),
    }
}

#[tokio::test]
async fn a_socket_gets_the_view_and_then_the_changes() {
    let mut served = Served::start().await;
    let mut socket = served.open(&format!("{CONTAINERS}?t=1s"), &[]).await.expect("a socket");
    let reset = socket.next().await.expect("the view");
    assert_eq!((labels(&reset["add"]), &reset["reset"]), (vec!["client", "web"], &json!(true)));
    assert_eq!((&reset["update"], &reset["remove"]), (&Value::Null, &Value::Null));
    served.put(extra("redis"));
    let diff = socket.next().await.expect("a diff");
    assert_eq!((labels(&diff["add"]), diff.get("reset")), (vec!["redis"], None));
    served.put(extra("valkey"));
    let diff = socket.next().await.expect("a diff");
    assert_eq!((&diff["add"], labels(&diff["update"])), (&Value::Null, vec!["valkey"]));
    assert_eq!(diff["update"][0]["id"], format!("{};<container>", id('e')));
}

#[tokio::test]
async fn a_search_on_a_socket_is_refused() {
    let served = Served::start().await;
    for path in [CONTAINERS, "/api/live"] {
        let (status, error) = refusal(served.open(&format!("{path}?q=web"), &[]).await);
        assert_eq!(status, StatusCode::BAD_REQUEST);
        assert!(error.contains("/api/search/containers"), "{error}");
    }
}

/// Applies messages until there is a container `last`. Returns the label of each node by ID.
async fn follow_until(socket: &mut Socket, last: &str) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let mut nodes = BTreeMap::new();
    while !nodes.values().any(|label| label == last) {
        let diff = socket.next().await.expect("a diff");
        if diff["reset"] == true {
            nodes.clear();
        }
        for node in ["add", "update"].into_iter().flat_map(|list| diff[list].as_array().into_iter().flatten()) {
            nodes.insert(text(&node["id"]), text(&node["label"]));
        }
        for gone in diff["remove"].as_array().into_iter().flatten() {
            nodes.remove(gone.as_str().expect("an id"));
        }
    }
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn clients_on_many_threads_end_with_the_same_nodes() {
    let mut served = Served::start().await;
    let mut readers = Vec::new();
    for step in 0..200 {
        served.put(extra(&format!("redis-{step}")));
        if step % 10 == 0 {
            let query = ["t=5s", "t=1s", "stopped=running"][step / 10 % 3];
            let mut socket = served.open(&format!("{CONTAINERS}?{query}"), &[]).await.expect("a socket");
            readers.push(tokio::spawn(async move { follow_until(&mut socket, "last").await }));
            assert_eq!(served.get("/api/topology/containers?t=1s").await.status, StatusCode::OK);
        }
    }
    served.put(extra("last"));
    let body = served.get("/api/topology/containers?t=1s").await.json();
    let nodes = body["nodes"].as_object().expect("nodes by id").iter();
    let want: BTreeMap<_, _> =
        nodes.map(|(id, node)| (id.clone(), node["label"].as_str().expect("text").to_owned())).collect();
    for reader in readers {
        assert_eq!(reader.await.expect("no panic"), want);
    }
}

#[tokio::test]
async fn sockets_respect_the_options_of_their_query() {
    let served = Served::start().await;
    let cases = [
        ("", "client old system web"),
        ("?stopped=both", "client old web"),
        ("?stopped=both&t=500ms", "client old web"),
    ];
    for (query, want) in cases {
        let mut socket = served.open(&format!("{CONTAINERS}{query}"), &[]).await.expect("a socket");
        let reset = socket.next().await.expect("the view");
        assert_eq!(labels(&reset["add"]).join(" "), want, "{query}");
    }
}

#[tokio::test]
async fn two_sockets_of_one_view_share_one_rendering() {
    let served = Served::start().await;
    let mut sockets = Vec::new();
    for _ in 0..2 {
        let mut socket = served.open(&format!("{CONTAINERS}?t=1s"), &[]).await.expect("a socket");
        sockets.push((socket.next().await, socket));
    }
    assert_eq!(sockets[0].0, sockets[1].0);
    let text = String::from_utf8(served.get("/metrics").await.body.to_vec()).expect("text");
    for line in ["scope_view_updates_total{topology=\"containers\"} 1", "scope_live_views 1", "scope_websockets 2"] {
        assert!(text.lines().any(|other| other == line), "{line} in {text}");
    }
}

#[tokio::test]
async fn pages_of_other_origins_cannot_open_sockets() {
    let served = Served::start().await;
    let own = format!("http://{}", served.address);
    let cases = [
        (vec![], StatusCode::SWITCHING_PROTOCOLS),
        (vec![("origin", &*own)], StatusCode::SWITCHING_PROTOCOLS),
        (vec![("origin", "http://evil.example")], StatusCode::FORBIDDEN),
        (vec![("origin", "null")], StatusCode::FORBIDDEN),
        // Clients can send any value in `x-forwarded-host`, so it must not count.
        (vec![("origin", "http://evil.example"), ("x-forwarded-host", "evil.example")], StatusCode::FORBIDDEN),
    ];
    for (headers, want) in cases {
        let (status, body) = refusal(served.open(CONTAINERS, &headers).await);
        assert_eq!(status, want, "{headers:?}");
        assert_eq!(body.contains("must keep the header Host"), status == StatusCode::FORBIDDEN, "{body}");
    }
}

#[tokio::test]
async fn bad_requests_are_refused_before_the_socket_opens() {
    let served = Served::start().await;
    let cases = [
        ("/api/topology/volumes/ws", 404, "unknown topology"),
        ("/api/topology/hosts/ws?t=soon", 400, "not a duration"),
    ];
    for (path, status, why) in cases {
        let (got, body) = refusal(served.open(path, &[]).await);
        assert_eq!(got.as_u16(), status, "{path}");
        assert!(body.contains(why), "{body}");
    }
}

#[tokio::test]
async fn one_client_cannot_use_up_the_sockets() {
    let served = Served::start().await;
    // The server trusts `x-forwarded-for` in requests from this machine, because they may come from a proxy.
    let from = |client| [("x-forwarded-for", client)];
    let mut sockets = Vec::new();
    for _ in 0..256 {
        sockets.push(served.open(CONTAINERS, &from("192.0.2.1")).await.expect("a socket"));
    }
    let (status, body) = refusal(served.open(CONTAINERS, &from("192.0.2.1")).await);
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(body.contains("256 WebSockets"), "{body}");
    let mut other = served.open(CONTAINERS, &from("192.0.2.2")).await.expect("room for another client");
    assert_eq!(other.next().await.expect("the view")["reset"], true);
    sockets[0].next().await.expect("the view");
    assert_eq!(sockets[0].next().await, None, "the oldest one is closed");
}

#[tokio::test]
async fn messages_from_clients_are_ignored_unless_they_are_too_long() {
    let mut served = Served::start().await;
    let mut socket = served.open(CONTAINERS, &[]).await.expect("a socket");
    socket.next().await.expect("the view");
    socket.0.send(Message::text("hello")).await.expect("sent");
    socket.0.send(Message::binary(vec![0; 4096])).await.expect("sent");
    served.put(extra("redis"));
    assert_eq!(labels(&socket.next().await.expect("a diff")["add"]), ["redis"]);
    socket.0.send(Message::text("x".repeat(4097))).await.expect("sent");
    assert_eq!(socket.next().await, None);
}
