//! Details fetch the addresses in an aggregate from its host.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use topology::cluster::aggregates::aggregate_address;
use topology::model::fact::{Direction, Fact, Flow, FlowKey, FlowOwner, Protocol};
use topology::{Netns, ProcessId, Timestamp};

use super::hosts::{HostOptions, TestHost, TestMesh};

fn aggregate() -> FlowKey {
    let owner = FlowOwner::Process(ProcessId { pid: 3, start: 1 });
    FlowKey {
        owner,
        direction: Direction::Incoming,
        protocol: Protocol::Tcp,
        remote: aggregate_address(None),
        port: 80,
    }
}

/// The addresses and the value of `more` that host b shows for the sum of host a. Host a responds to only one request, with
/// `body`. It is unreachable if there is no body.
async fn shown(body: Option<String>) -> (Vec<Value>, Value) {
    let mesh = TestMesh::default();
    let options = HostOptions { view_without_login: true, ..HostOptions::default() };
    let mut viewer = TestHost::start("peer-b", &mesh, options).await;
    viewer.served.put(Fact::Flow(Flow::new(aggregate(), 2, Netns(3), Timestamp(1))));
    if let Some(body) = body {
        let mut streams = mesh.join("peer-a");
        tokio::spawn(async move {
            let mut stream = streams.recv().await.expect("a stream").stream;
            let _ = stream.read(&mut [0; 1024]).await;
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            // The viewer closes the stream if the response is too long.
            let _ = stream.write_all(response.as_bytes()).await;
        });
    }
    let edge = viewer.served.get("/api/edge/in-theinternet/peer-a%3B3?topology=processes").await.json();
    let relations = edge["relations"].as_array().unwrap_or_else(|| panic!("no edge: {edge}"));
    let address = |relation: &Value| relation.get("address").unwrap_or(&relation["name"]).clone();
    (relations.iter().map(address).collect(), edge["more"].clone())
}

#[tokio::test]
async fn an_edge_shows_the_addresses_of_a_valid_response_and_otherwise_the_aggregate() {
    let content = json!({ "flow": aggregate(), "addresses": [["203.0.113.1", { "opened": 1 }]], "more": 4, "rest": { "opened": 9 } });
    let valid = json!({ "aggregates": [content] }).to_string();
    assert_eq!(shown(Some(valid.clone())).await, (vec![json!("other addresses"), json!("203.0.113.1")], json!(4)));
    for body in [None, Some("<html>".to_owned()), Some(valid + &" ".repeat(2 << 20))] {
        assert_eq!(shown(body).await, (vec![json!("other addresses")], Value::Null));
    }
}
