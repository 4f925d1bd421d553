//! `/api/history/map`.

use std::collections::BTreeMap;

use flate2::read::GzDecoder;

use super::*;

/// A client that applies the messages, as the page does.
#[derive(Default)]
struct Page {
    position: String,
    nodes: BTreeMap<u64, Value>,
}

impl Page {
    /// Requests a map and applies the message. Returns the message.
    async fn go(&mut self, served: &Served, time: Timestamp, more: &str) -> Value {
        let message =
            served.get(&format!("/api/history/map?timestamp={time}&since={}{more}", self.position)).await.json();
        self.position = message["position"].as_str().unwrap_or_else(|| panic!("{message}")).to_owned();
        let list = |name: &str| message[name].as_array().cloned().unwrap_or_default();
        self.nodes.retain(|key, _| message["reset"] != true && !list("removed").contains(&json!(key)));
        self.nodes.extend(list("nodes").into_iter().map(|node| (node["key"].as_u64().expect("a key"), node)));
        message
    }

    fn containers(&self) -> String {
        containers(self.nodes.values())
    }
}

#[tokio::test]
async fn a_client_gets_only_the_difference_in_both_directions() {
    let (served, _stores) = recorded().await;
    let mut page = Page::default();
    let first = page.go(&served, at(5), "").await;
    assert_eq!(
        (&first["reset"], &first["recorded"], &first["time"]),
        (&json!(true), &json!(true), &first["timestamp"])
    );
    assert_eq!(page.containers(), "client web");
    for (second, sent, want) in
        [(45, "queue", "client queue web"), (15, "cache", "cache client web"), (5, "", "client web")]
    {
        let message = page.go(&served, at(second), "").await;
        assert_eq!((&message["reset"], &message["timestamp"]), (&Value::Null, &json!(at(second).to_string())));
        assert_eq!(containers(message["nodes"].as_array().into_iter().flatten()), sent);
        assert_eq!(page.containers(), want);
    }
    let other_options = page.go(&served, at(5), "&stopped=both").await;
    assert_eq!((&other_options["reset"], page.containers().as_str()), (&json!(true), "client old web"));
}

#[tokio::test]
async fn the_metrics_of_edges_can_follow_the_structure() {
    let (served, _stores) = recorded().await;
    let mut page = Page::default();
    let structure = page.go(&served, at(5), "&only=structure").await;
    assert_eq!((page.containers().as_str(), &structure["edges"]), ("client web", &Value::Null));
    let metrics = page.go(&served, at(5), "").await;
    assert_eq!((&metrics["nodes"], &metrics["edges"]["ports"]), (&Value::Null, &json!([[80]])));
}

#[tokio::test]
async fn a_page_can_follow_two_moments() {
    let (served, _stores) = recorded().await;
    let mut one = Page::default();
    let mut other = Page::default();
    one.go(&served, at(5), "").await;
    other.go(&served, at(6), "").await;
    assert_eq!(one.go(&served, at(15), "").await["reset"], Value::Null);
    assert_eq!(other.go(&served, at(45), "").await["reset"], Value::Null);
    assert_eq!([one.containers(), other.containers()], ["cache client web", "client queue web"]);
}

#[tokio::test]
async fn a_move_skips_changes_that_the_options_hide() {
    let (served, _stores) = recorded().await;
    let mut page = Page::default();
    let mut time = at(5);
    // The change at 20 s removes a stopped container.
    let moves = [
        ("later", 10, false, "cache client web"),
        ("later", 30, false, "client web"),
        ("later", 40, false, "client queue web"),
        ("later", 40, true, "client queue web"),
        ("earlier", 30, false, "client web"),
        ("earlier", 10, false, "cache client web"),
    ];
    for (direction, second, is_at_end, want) in moves {
        let message = page.go(&served, time, &format!("&move={direction}")).await;
        time = message["timestamp"].as_str().and_then(|time| time.parse().ok()).expect("a time");
        assert_eq!((time, message["atEnd"] == true, page.containers().as_str()), (at(second), is_at_end, want));
    }
    let message = page.go(&served, time, "&move=later&stopped=both").await;
    assert_eq!(message["timestamp"], at(20).to_string());
    assert_eq!(served.get("/api/history/map?move=up").await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn steps_back_show_the_right_moments_between_other_requests() {
    let (served, _stores) = recorded().await;
    let mut page = Page::default();
    // The page asks for the metrics after each step.
    let requests = [
        (45, "&move=earlier&only=structure", 40, "client queue web"),
        (40, "", 40, "client queue web"),
        (40, "&move=earlier&only=structure", 30, "client web"),
        (30, "&move=later&only=structure", 40, "client queue web"),
        (40, "&move=earlier&only=structure", 30, "client web"),
        (15, "", 15, "cache client web"),
        (35, "&move=earlier&only=structure", 30, "client web"),
        (30, "&move=earlier&only=structure", 10, "cache client web"),
        (10, "", 10, "cache client web"),
    ];
    for (from, more, to, want) in requests {
        let message = page.go(&served, at(from), more).await;
        assert_eq!(
            (&message["timestamp"], page.containers().as_str()),
            (&json!(at(to).to_string()), want),
            "{from}{more}"
        );
        assert_eq!(containers_at(&served, &format!("timestamp={}&stopped=running", at(to))).await, want);
    }
}

#[tokio::test]
async fn other_requests_after_a_step_back_use_the_same_replay() {
    let (served, _stores) = recorded().await;
    let replay_at = async |second| {
        let response = served.get(&format!("/api/report?timestamp={}", at(second))).await;
        response.header("etag").split('-').nth(1).expect("the number of the replay").to_owned()
    };
    let first = replay_at(35).await;
    // This step also looks at the change at 20 s, which is far from the next request.
    let step = Page::default().go(&served, at(35), "&move=earlier&topology=containers&stopped=running").await;
    assert_eq!((&step["timestamp"], replay_at(35).await), (&json!(at(30).to_string()), first));
}

#[tokio::test]
async fn a_map_is_compressed_once_if_the_client_accepts_gzip() {
    let (served, _stores) = recorded().await;
    let path = format!("/api/history/map?timestamp={}", at(5));
    let plain = served.get(&path).await.json();
    for (accept, want) in [("gzip, br", "gzip"), ("gzip;q=0", ""), ("gzip; Q=0", ""), ("identity", "")] {
        let response = served.ask("GET", &path, &[("accept-encoding", accept)]).await;
        assert_eq!(response.header("content-encoding"), want, "{accept}");
        assert!(response.header("vary").eq_ignore_ascii_case("accept-encoding"), "{accept}");
        let body = &response.body[..];
        let message: serde_json::Result<Value> =
            if want.is_empty() { serde_json::from_slice(body) } else { serde_json::from_reader(GzDecoder::new(body)) };
        assert_eq!(message.expect("JSON")["nodes"].as_array().map(Vec::len), plain["nodes"].as_array().map(Vec::len));
    }
}

#[tokio::test]
async fn before_the_recording_a_host_is_unknown() {
    let (served, _stores) = recorded().await;
    let mut page = Page::default();
    let message = page.go(&served, Timestamp(at(0).0 - 60_000), "&topology=hosts").await;
    assert_eq!(
        (&message["recorded"], &message["unknownHosts"]),
        (&json!(false), &json!([{ "id": "peer-a", "name": "a" }]))
    );
    assert!(page.nodes.values().any(|node| node["label"] == "a"), "{message}");
}
