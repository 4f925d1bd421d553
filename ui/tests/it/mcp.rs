//! The access to `/mcp`, and the results of its tools. `ui/web/e2e/mcp.mjs` uses the official client.

use access::Role;
use axum::http::StatusCode;
use serde_json::{Value, json};
use topology::model::fact::{
    Container, Fact, FailingEdge, Failure, Host, Site, SiteSource, Symptom, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::FactChange;
use topology::{ContainerId, HostId, HostLiveness, Timestamp};

use crate::harness::{Response, Served, id, peer};
use crate::hosts::{HostOptions, TestHost, TestMesh, WEB, bearer};

async fn send(served: &Served, headers: &[(&str, &str)], tool: &str, arguments: Value) -> Response {
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": tool, "arguments": arguments } });
    let usual = [("content-type", "application/json"), ("accept", "application/json")];
    served.send("POST", "/mcp", &[&usual, headers].concat(), &call.to_string()).await
}

/// The document that a tool has returned, or its error.
fn result(response: &Response) -> Result<Value, String> {
    let result = &response.json()["result"];
    let text = result["content"][0]["text"].as_str().unwrap_or_else(|| panic!("{response:?}"));
    if result["isError"] == true { Err(text.to_owned()) } else { Ok(serde_json::from_str(text).expect("JSON")) }
}

#[tokio::test]
async fn an_agent_needs_what_any_other_client_needs() {
    let mut host = TestHost::start("peer-a", &TestMesh::default(), HostOptions::default()).await;
    host.served.put(Fact::Container(Container {
        name: "shop".into(),
        ..Container::new(ContainerId::new(WEB).expect("an ID"))
    }));
    let [view, logs] = [Role::View, Role::Logs].map(|role| bearer(&host.session(role)));
    let read_log =
        async |headers: &[(&str, &str)]| send(&host.served, headers, "logs", json!({ "name": "shop" })).await;

    let refusals = [
        (vec![], StatusCode::UNAUTHORIZED),
        (vec![("authorization", &*logs), ("origin", "http://evil.example")], StatusCode::FORBIDDEN),
        (vec![("authorization", &*logs), ("host", "evil.example")], StatusCode::MISDIRECTED_REQUEST),
        // A proxy says that the token has crossed the network without encryption.
        (vec![("authorization", &*logs), ("x-forwarded-for", "10.0.0.9")], StatusCode::FORBIDDEN),
    ];
    for (headers, status) in refusals {
        assert_eq!(read_log(&headers).await.status, status, "{headers:?}");
    }
    let refusal = result(&read_log(&[("authorization", &view)]).await).expect_err("the role is too low");
    assert!(refusal.contains("logs"), "{refusal}");
    assert_eq!(host.fake.take_actions(), [""; 0]);

    let read = result(&read_log(&[("authorization", &logs)]).await).expect("the role is enough");
    assert_eq!(read["logs"][0]["untrustedLogLines"], json!(["started", "no <b>disk</b>"]));
    assert!(host.audit_in("audit.reads.log").iter().any(|[_, action, target, _]| action == "logs" && target == WEB));
}

#[tokio::test]
async fn the_tools_lead_from_a_search_to_details_and_name_silent_hosts() {
    let mut served = Served::start().await;
    let lost = HostId::new("peer-b").expect("an ID");
    served.write(|writer| {
        writer.apply(&lost, [FactChange::put(Fact::Host(Host { name: "b".into(), ..Host::default() }))]);
        let site = Site::new("tcp://db:1".to_owned(), SiteSource::Given, Timestamp(1));
        writer.apply(&lost, [FactChange::put(Fact::Site(site))]);
        writer.set_life(&lost, HostLiveness::Gone { since: Timestamp(1) });
    });
    let call = async |tool, arguments| result(&send(&served, &[], tool, arguments).await);

    let found = call("search", json!({ "query": "used-by:client" })).await.expect("a valid search");
    assert_eq!((&found["found"][0]["name"], &found["silentHosts"]), (&json!("web"), &json!(["b"])));
    let details = call("details", json!({ "name": found["found"][0]["id"] })).await.expect("an ID of a search");
    assert_eq!(details["incoming-connections"][0]["with"], "client");
    assert_eq!(call("sites", json!({})).await.expect("sites")["sites"][0]["url"], "tcp://db:1");
    let edges = call("edges", json!({ "name": "web" })).await.expect("edges");
    assert_eq!((&edges["edges"][0]["client"], &edges["edges"][0]["ports"]), (&json!("client"), &json!([80])));
    let hosts = call("search", json!({ "kind": "hosts", "query": "-is:stale" })).await.expect("a valid search");
    assert_eq!(hosts["found"][0]["name"], "a");
    assert_eq!(call("details", json!({ "name": "a" })).await.expect("a host")["id"], hosts["found"][0]["id"]);
    call("problems", json!({ "reference": "", "since": null })).await.expect("empty arguments are ignored");

    for (tool, arguments, hint) in [
        ("search", json!({ "query": "cpu >" }), "for example"),
        ("details", json!({ "name": "../x?y;<container>" }), "../x?y;<container>"),
        ("edges", json!({ "name": "nothing" }), "`search` finds"),
        ("problems", json!({ "reference": "unknown" }), "no outage"),
        ("problems", json!({ "when": "now" }), "`since`"),
    ] {
        let error = call(tool, arguments).await.expect_err("a mistake");
        assert!(error.contains(hint), "{error}");
    }
}

#[tokio::test]
async fn a_container_its_workload_and_its_host_have_the_same_failing_connection() {
    let mut served = Served::start().await;
    let [client, server] = [("a/client", 'a'), ("a/web", 'b')].map(|(name, digit)| SymptomEndpoint {
        name: name.into(),
        host: Some(peer()),
        container: Some(id(digit)),
    });
    let edge = FailingEdge {
        failure: Failure::Refused,
        destination: "10.0.0.3:81".into(),
        server,
        server_host: "a".into(),
        is_host_lost: false,
        has_worked: true,
        lost: Vec::new(),
    };
    served.put(Fact::Symptom(Symptom::new(1, client, SymptomKind::Failing(edge.into()), Timestamp(1))));
    let call = async |tool, arguments| result(&send(&served, &[], tool, arguments).await).expect("a valid call");

    for (kind, query) in [("containers", "client"), ("workloads", "client"), ("hosts", "")] {
        let found = call("search", json!({ "kind": kind, "query": query })).await;
        let details = call("details", json!({ "name": found["found"][0]["id"] })).await;
        assert_eq!(details["failingConnections"][0]["destination"], "10.0.0.3:81", "{kind}: {details}");
    }
    assert_eq!(call("details", json!({ "name": "old" })).await["failingConnections"], json!([]));
}
