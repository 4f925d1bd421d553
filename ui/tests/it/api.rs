//! Routes and responses of the JSON API.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use topology::Timestamp;
use topology::model::fact::Fact;
use topology::model::metrics::{HostMetrics, MetricBlock};
use topology::model::services::{RulePattern, ServiceRule};

use super::harness::{Served, extra, id};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

#[tokio::test]
async fn every_route_responds() {
    let served = Served::start().await;
    let web = format!("/api/topology/containers/{}%3B%3Ccontainer%3E", id('b'));
    let cases: [(&str, &str, u16, &str); 37] = [
        ("GET", "/api", 200, JSON),
        ("GET", "/api/sites", 200, JSON),
        ("GET", "/api/alerts", 200, JSON),
        ("GET", "/api/topology", 200, JSON),
        ("HEAD", "/api/topology", 200, JSON),
        ("GET", "/api/topology/hosts", 200, JSON),
        ("GET", &web, 200, JSON),
        ("GET", "/api/topology/processes-by-name/odd%2Fname%3B%3Cx%3E", 200, JSON),
        ("GET", "/api/topology/processes-by-name/odd/name;%3Cx%3E", 200, JSON),
        ("GET", "/api/topology/hosts/edges", 200, JSON),
        ("GET", "/api/search/containers", 200, JSON),
        ("GET", "/api/search/containers/fields", 200, JSON),
        ("GET", "/api/containers?name=web", 200, JSON),
        ("GET", "/api/problems", 200, JSON),
        ("GET", "/api/screen?hosts=x,,%20", 200, JSON),
        ("GET", "/api/report", 200, JSON),
        ("GET", "/api/unwatched", 200, JSON),
        ("GET", "/api/probes", 200, JSON),
        ("GET", "/api/peers", 200, JSON),
        ("GET", "/healthz", 200, JSON),
        ("GET", "/metrics", 200, TEXT),
        ("GET", "/api/topology/volumes", 404, JSON),
        ("GET", "/api/topology/volumes/x", 404, JSON),
        ("GET", "/api/topology/volumes/ws", 404, JSON),
        ("GET", "/api/topology/volumes/edges", 404, JSON),
        ("GET", "/api/topology/containers/ws", 404, JSON),
        ("GET", "/api/topology/containers/nope", 404, JSON),
        ("GET", "/api/topology/containers/%ff", 400, JSON),
        ("GET", "/api/topology/containers?q=port:x", 400, JSON),
        ("GET", "/api/search/volumes", 404, JSON),
        ("GET", "/api/search/volumes/fields", 404, JSON),
        ("GET", "/api/edge/x", 404, JSON),
        ("GET", "/api/nothing/here", 404, JSON),
        ("GET", "/nothing.js", 404, JSON),
        ("POST", "/api/report", 404, JSON),
        ("POST", "/api/topology", 405, JSON),
        ("DELETE", "/", 405, JSON),
    ];
    for (method, path, status, media_type) in cases {
        let response = served.ask(method, path, &[]).await;
        assert_eq!(
            (response.status.as_u16(), response.header("content-type")),
            (status, media_type),
            "{method} {path}"
        );
        if status >= 400 {
            assert!(response.json()["error"].as_str().is_some_and(|text| !text.is_empty()), "{method} {path}");
        }
    }
}

#[tokio::test]
async fn each_error_has_a_code() {
    let served = Served::start().await;
    let cases = [
        ("GET", "/api/unknown", 404, "no_route"),
        ("GET", "/api/topology/volumes", 404, "not_found"),
        ("DELETE", "/api/peers", 405, "method_not_allowed"),
        ("GET", "/api/topology/hosts?timestamp=soon", 400, "bad_parameter"),
        ("GET", "/api/hosts/%ff/access", 400, "bad_request"),
        ("GET", "/api/history", 409, "no_history"),
        ("GET", "/api/hosts/peer-a/shell", 403, "controls_disabled"),
        ("GET", "/api/hosts/peer-b/actions", 502, "host_unreachable"),
    ];
    for (method, path, status, code) in cases {
        let response = served.ask(method, path, &[]).await;
        assert_eq!((response.status.as_u16(), response.json()["code"].as_str()), (status, Some(code)), "{path}");
    }
}

#[tokio::test]
async fn the_error_for_an_unknown_topology_lists_the_known_ones() {
    let served = Served::start().await;
    let error = served.get("/api/topology/volumes").await.json()["error"].as_str().expect("text").to_owned();
    assert_eq!(
        error,
        "unknown topology \"volumes\"; the known ones are containers, containers-by-hostname, containers-by-image, hosts, \
         pods, processes, processes-by-name, services, workloads"
    );
}

#[tokio::test]
async fn a_renamed_host_shows_its_new_name_and_responds_under_it() {
    let mut served = Served::start().await;
    served.put(Fact::Host(topology::model::fact::Host { name: "renamed".into(), ..Default::default() }));
    assert_eq!(served.ask("GET", "/api", &[("host", "renamed:4040")]).await.json()["hostname"], "renamed");
}

#[tokio::test]
async fn the_peer_describes_itself() {
    let served = Served::start().await;
    let want = json!({
        "id": "peer-a", "version": "0.1.0", "hostname": "a", "plugins": [], "capabilities": { "historic_reports": false, "changes": true },
        "peers": { "live": 0, "suspect": 0, "gone": 0 }, "openMesh": false, "meshProblems": 0, "embedOrigins": [],
    });
    let mut about = served.get("/api").await.json();
    let time = about["time"].take();
    about.as_object_mut().expect("an object").remove("time");
    assert_eq!(about, want);
    assert!(time.as_str().is_some_and(|time| time.parse::<Timestamp>().is_ok()), "{time}");
    let health = served.get("/healthz").await.json();
    assert_eq!(health, json!({ "status": "ok", "clusterVersion": 2, "hosts": 1 }));
}

#[tokio::test]
async fn the_list_of_topologies_counts_nodes_with_the_given_options() {
    let served = Served::start().await;
    let list = served.get("/api/topology?stopped=both").await.json();
    let row = |entry: &Value| {
        (entry["name"].clone(), entry["url"].clone(), entry["rank"].clone(), entry["hide_if_empty"].clone())
    };
    let rows: Vec<_> = list.as_array().expect("a list").iter().map(row).collect();
    let want = [
        (json!("Containers"), json!("/api/topology/containers"), json!(2), json!(false)),
        (json!("Hosts"), json!("/api/topology/hosts"), json!(4), json!(false)),
        (json!("Pods"), json!("/api/topology/pods"), json!(3), json!(true)),
        (json!("Processes"), json!("/api/topology/processes"), json!(1), json!(true)),
        (json!("Services"), json!("/api/topology/services"), json!(3), json!(true)),
        (json!("Workloads"), json!("/api/topology/workloads"), json!(3), json!(true)),
    ];
    assert_eq!(rows, want);
    let subs: Vec<_> =
        list[0]["sub_topologies"].as_array().expect("subs").iter().map(|sub| sub["name"].clone()).collect();
    assert_eq!(
        (subs, &list[3]["sub_topologies"][0]["name"]),
        (vec![json!("by DNS name"), json!("by image")], &json!("by name"))
    );
    assert_eq!(
        list[0]["options"][1],
        json!({ "id": "stopped", "defaultValue": "running", "selectType": "", "noneLabel": "", "options": [
            { "value": "stopped", "label": "Stopped containers" },
            { "value": "running", "label": "Running containers" },
            { "value": "both", "label": "Both" },
        ] })
    );
    let stats = json!({ "node_count": 3, "nonpseudo_node_count": 3, "edge_count": 1, "filtered_nodes": 1 });
    assert_eq!(list[0]["stats"], stats, "the system container is hidden, the stopped container is not");
    let list = served.get("/api/topology").await.json();
    assert_eq!(list[0]["stats"]["filtered_nodes"], 0, "without options nothing is hidden");
}

#[tokio::test]
async fn options_work_as_in_weave_scope() {
    let served = Served::start().await;
    let cases = [
        // Without any parameter nothing is filtered. The defaults do not apply.
        ("", "client old system web"),
        // With any parameter, the defaults apply to all missing options.
        ("?t=5s", "client web"),
        ("?unknown=", "client web"),
        ("?stopped=both", "client old web"),
        ("?stopped=stopped", "old"),
        ("?system=system", "system"),
        // An unknown value disables the filter of its option.
        ("?system=show", "client system web"),
        ("?system=show&stopped=nonsense", "client old system web"),
        ("?unheard=of", "client web"),
        ("?%zz=%ff", "client web"),
    ];
    for (query, want) in cases {
        let body = served.get(&format!("/api/topology/containers{query}")).await.json();
        let nodes = body["nodes"].as_object().expect("nodes by id");
        let labels: BTreeSet<_> = nodes.values().filter_map(|node| node["label"].as_str()).collect();
        assert_eq!(labels, want.split(' ').collect(), "{query}");
        assert!(nodes.iter().all(|(id, node)| node["id"] == **id), "nodes are keyed by their IDs");
    }
}

#[tokio::test]
async fn a_search_leaves_out_all_other_nodes() {
    let served = Served::start().await;
    let cases = [
        // `q` does not count as a parameter: without others, it searches all nodes.
        ("?q=", "client old system web", 0),
        ("?q=nginx", "old web", 2),
        ("?q=nginx%20-old", "web", 3),
        ("?q=nginx&stopped=running", "web", 1),
    ];
    for (query, want, hidden) in cases {
        let body = served.get(&format!("/api/topology/containers{query}")).await.json();
        let nodes = body["nodes"].as_object().expect("nodes by id").values();
        let labels: BTreeSet<_> = nodes.filter_map(|node| node["label"].as_str()).collect();
        assert_eq!((labels, &body["hidden"]), (want.split(' ').collect(), &json!(hidden)), "{query}");
        let list = served.get(&format!("/api/topology{query}")).await.json();
        assert_eq!(list[0]["stats"]["node_count"], want.split(' ').count(), "{query}");
    }
    let edges = async |query: &str| {
        let body = served.get(&format!("/api/topology/containers/edges{query}")).await.json();
        (body["edges"].as_array().map(Vec::len), body["hidden"].clone())
    };
    assert_eq!(edges("").await, (Some(1), Value::Null));
    assert_eq!(edges("?q=client%20or%20web").await, (Some(1), json!(0)));
    assert_eq!(edges("?q=client").await, (Some(0), json!(1)));
}

#[tokio::test]
async fn a_search_says_which_nodes_match_and_why() {
    let mut served = Served::start().await;
    let path = "/api/search/containers?q=nginx%20-old&stopped=both";
    let first = served.get(path).await;
    let web = format!("{};<container>", id('b'));
    assert_eq!(first.json(), json!({ "matches": { web: ["image: nginx:1"] }, "hidden": 2 }));
    // A page asks again after each change of the map. It gets only new results.
    let etag = [("if-none-match", first.header("etag"))];
    served.measure(MetricBlock::Host(HostMetrics::default()));
    assert_eq!(served.ask("GET", path, &etag).await.status, StatusCode::NOT_MODIFIED);
    served.put(extra("nginx-proxy"));
    assert_eq!(served.ask("GET", path, &etag).await.status, StatusCode::OK);
}

#[tokio::test]
async fn an_error_in_a_search_has_its_position() {
    let served = Served::start().await;
    for path in ["/api/search/hosts", "/api/topology", "/api/topology/hosts", "/api/topology/hosts/edges"] {
        let response = served.get(&format!("{path}?q=web%20port:x")).await;
        let error = "the search has an error at character 10: a number is needed here, for example port:443";
        assert_eq!(
            (response.status, response.json()),
            (StatusCode::BAD_REQUEST, json!({ "code": "bad_search", "error": error, "position": 10 }))
        );
    }
}

#[tokio::test]
async fn a_search_can_be_completed_with_fields_and_their_values() {
    let served = Served::start().await;
    let fields = served.get("/api/search/containers/fields").await.json();
    let image = fields.as_array().expect("a list").iter().find(|field| field["name"] == "image");
    let want = json!({
        "name": "image", "example": "image:nginx", "description": "image of the container, with its tag",
        "values": ["nginx:1", "busybox", "weaveworks/weave:2"],
    });
    assert_eq!(image, Some(&want));
}

#[tokio::test]
async fn edges_point_from_client_to_server() {
    let served = Served::start().await;
    let body = served.get("/api/topology/containers").await.json();
    let [client, web] = [id('a'), id('b')].map(|id| format!("{id};<container>"));
    assert_eq!(body["nodes"][&client]["adjacency"], json!([web]));
}

#[tokio::test]
async fn a_node_has_details_even_if_options_hide_it() {
    let served = Served::start().await;
    let old = format!("{};<container>", id('c'));
    let response = served.get(&format!("/api/topology/containers/{}%3B%3Ccontainer%3E?stopped=running", id('c'))).await;
    let node = &response.json()["node"];
    assert_eq!((&node["id"], &node["label"]), (&json!(old), &json!("old")));
}

#[tokio::test]
async fn probes_report_the_state_of_their_sources() {
    let served = Served::start().await;
    let source = json!({ "name": "docker", "state": "degraded", "mode": "poll", "reason": "no events", "cpuPercent": 0.75, "lost": 3 });
    let want = json!([{
        "id": "peer-a", "hostname": "a", "version": "0.1.0", "lastSeen": "2026-11-22T09:30:00Z", "sources": [source],
    }]);
    assert_eq!(served.get("/api/probes").await.json(), want);
    assert_eq!(served.get("/api/probes?sparse").await.json(), json!(true));
    assert_eq!(served.get("/api/probes?sparse=true").await.json(), json!(true));
}

#[tokio::test]
async fn rejected_service_rules_are_listed_with_the_sources() {
    let mut served = Served::start().await;
    let bad = ServiceRule { pattern: RulePattern::Suffix("..".into()), name: None, icon: None, group: None };
    served.put(Fact::Services(vec![bad]));
    let probes = served.get("/api/probes").await.json();
    let source = &probes[0]["sources"][1];
    assert_eq!(
        (&source["name"], &source["state"], &source["mode"]),
        (&json!("services"), &json!("degraded"), &json!("rules"))
    );
    let reason = source["reason"].as_str().unwrap_or_default();
    assert!(reason.starts_with("one of this host's rules is not used: rule 1: \"..\" is not a suffix"), "{reason}");
}

#[tokio::test]
async fn unchanged_responses_are_not_sent_again() {
    let mut served = Served::start().await;
    for path in ["/api/topology/containers?stopped=both", "/api/report"] {
        let first = served.get(path).await;
        let etag = first.header("etag").to_owned();
        assert!(etag.starts_with("W/\""), "{path}: {etag}");
        let again = served.ask("GET", path, &[("if-none-match", &etag)]).await;
        assert_eq!((again.status, again.body.len()), (StatusCode::NOT_MODIFIED, 0), "{path}");
        assert_eq!((again.header("etag"), again.header("cache-control")), (&*etag, "no-store"), "{path}");
        served.put(extra(path));
        let changed = served.ask("GET", path, &[("if-none-match", &etag)]).await;
        assert_eq!(changed.status, StatusCode::OK, "{path}");
        assert_ne!(changed.header("etag"), etag, "{path}");
    }
}

#[tokio::test]
async fn responses_are_compressed_if_the_client_supports_it() {
    let served = Served::start().await;
    let plain = served.get("/api/topology/containers").await;
    assert_eq!(plain.header("content-encoding"), "");
    for (accept, want) in [("gzip", "gzip"), ("gzip, deflate, br", "gzip"), ("identity", "")] {
        let response = served.ask("GET", "/api/topology/containers", &[("accept-encoding", accept)]).await;
        assert_eq!(response.header("content-encoding"), want, "{accept}");
        assert_eq!(response.body.len() < plain.body.len(), !want.is_empty(), "{accept}");
        assert!(response.header("vary").eq_ignore_ascii_case("accept-encoding"), "{accept}");
    }
}

#[tokio::test]
async fn only_known_host_names_are_served() {
    let served = Served::start().await;
    let ask = async |path: &str, host: &str| {
        let mut stream = TcpStream::connect(served.address).await.expect("the server listens");
        let request = format!("GET {path} HTTP/1.1\r\n{host}connection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        response
    };
    let cases = [
        // columns: path, lines with the host, status
        ("/api", "host: a:4040\r\n", 200),
        ("/api", "host: localhost\r\n", 200),
        ("/api", "host: evil.example\r\n", 421),
        ("/", "host: evil.example\r\n", 421),
        ("/api/topology/hosts/ws", "host: evil.example\r\n", 421),
        ("http://evil.example/api", "host: a\r\n", 421),
        ("/healthz", "host: evil.example\r\n", 200),
        ("/metrics", "host: evil.example\r\n", 200),
        ("/api", "host: a\r\nhost: a\r\n", 400),
        ("/api", "", 400),
    ];
    for (path, host, want) in cases {
        let response = ask(path, host).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {want}")), "{path} {host:?}: {response}");
        assert_eq!(response.contains("--allow-host"), want == 421 || path == "/metrics", "{path} {host:?}: {response}");
        assert!(!response.contains("scope_problems"), "{path} {host:?}: {response}");
    }
}

#[tokio::test]
async fn every_response_has_security_headers() {
    let served = Served::start().await;
    for path in ["/", "/api", "/api/nothing", "/metrics", "/api/topology/containers"] {
        let response = served.get(path).await;
        let csp = response.header("content-security-policy");
        assert!(csp.contains("default-src 'self'") && csp.contains("frame-ancestors 'none'"), "{path}: {csp}");
        assert!(!csp.contains("unsafe"), "{path}: {csp}");
        assert_eq!(
            (response.header("x-content-type-options"), response.header("referrer-policy")),
            ("nosniff", "no-referrer")
        );
        let caching = if path == "/" { "no-cache" } else { "no-store" };
        assert_eq!(response.header("cache-control"), caching, "{path}");
    }
}

#[tokio::test]
async fn metrics_count_requests_by_route() {
    let served = Served::start().await;
    served.get("/api/topology/containers/nope").await;
    served.ask("BREW", "/api", &[]).await;
    let text = String::from_utf8(served.get("/metrics").await.body.to_vec()).expect("text");
    let node = r#"scope_request_duration_seconds_count{method="GET",route="/api/topology/{t}/{*id}",status_code="404",ws="false"} 1"#;
    let odd = r#"scope_request_duration_seconds_count{method="other",route="/api",status_code="405",ws="false"} 1"#;
    for line in [
        node,
        odd,
        "scope_hosts 1",
        "scope_build_info{version=\"0.1.0\"} 1",
        "# TYPE scope_cluster_changes_total counter",
    ] {
        assert!(text.lines().any(|other| other == line), "{line} in {text}");
    }
}

#[tokio::test]
async fn polling_an_unchanged_cluster_renders_nothing() {
    let mut served = Served::start().await;
    for _ in 0..5 {
        served.get("/api/topology").await;
        served.get("/api/topology/hosts").await;
    }
    assert_eq!(updates(&served, "hosts").await, Some(1));
    served.put(extra("redis"));
    served.get("/api/topology/hosts").await;
    assert_eq!(updates(&served, "hosts").await, Some(2));
}

#[tokio::test]
async fn details_use_the_cached_view() {
    let served = Served::start().await;
    let of = |digit| format!("/api/topology/containers/{}%3B%3Ccontainer%3E", id(digit));
    for digit in ['a', 'b', 'a'] {
        assert_eq!(served.get(&of(digit)).await.status, StatusCode::OK);
        assert_eq!(updates(&served, "containers").await, Some(1));
    }
}

/// Number of times a view was rendered or updated.
async fn updates(served: &Served, topology: &str) -> Option<u32> {
    let text = String::from_utf8(served.get("/metrics").await.body.to_vec()).expect("text");
    let name = format!("scope_view_updates_total{{topology=\"{topology}\"}} ");
    let line = text.lines().find_map(|line| line.strip_prefix(&name));
    line.and_then(|count| count.parse().ok())
}
