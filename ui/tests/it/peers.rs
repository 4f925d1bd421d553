//! The API's responses about the mesh and about other hosts.

use std::time::Duration;

use api::peers::{
    DiscoveryNameReport, LinkDirection, LocalPeerReport, MeshReport, PeerLinkReport, PeerReport, ReportedLiveness,
};
use axum::http::StatusCode;
use serde_json::{Value, json};
use topology::model::fact::{Fact, Host};
use topology::model::graph::FactChange;
use topology::{HostId, Timestamp};

use super::harness::{Served, peer};

/// 2026-11-22T09:30:00Z.
const AT: Timestamp = Timestamp(1_795_339_800_000);

fn other(host: &str, life: ReportedLiveness, ago_s: u64) -> PeerReport {
    PeerReport {
        id: id(host),
        host: host.into(),
        addresses: vec!["192.0.2.7:4030".parse().expect("an address")],
        agent: "scope/0.1.0".into(),
        life,
        silence: Duration::from_secs(ago_s),
        lag: 0,
        clock_ahead_ms: None,
        link: None,
        epoch: 3,
        version: 41,
        is_self: false,
    }
}

fn id(host: &str) -> HostId {
    HostId::new(&format!("peer-{host}")).expect("an id")
}

/// A mesh of five hosts. Two of them do not respond.
fn cut() -> MeshReport {
    let link = PeerLinkReport {
        address: "[2001:db8::7]:4030".parse().expect("an address"),
        direction: LinkDirection::Outgoing,
        rtt: Some(Duration::from_nanos(1_234_567)),
        bytes_in: 10,
        bytes_out: 20,
    };
    MeshReport {
        at: AT,
        mesh: LocalPeerReport {
            open: true,
            listen: vec!["0.0.0.0:4030".parse().expect("an address")],
            epoch: 2,
            version: 7,
            waiting_changes: 12,
            waiting: Duration::from_millis(1500),
            problems: vec!["another machine uses this peer's key".into()],
            service: None,
        },
        discovery: vec![DiscoveryNameReport {
            name: "scope.weave.local".into(),
            state: "no such name".into(),
            addresses: Vec::new(),
        }],
        peers: vec![
            other("e", ReportedLiveness::Gone, 120),
            other("d", ReportedLiveness::Suspect, 12),
            other("c", ReportedLiveness::Live, 1),
            PeerReport { link: Some(link), lag: 2, ..other("b", ReportedLiveness::Live, 0) },
            PeerReport { is_self: true, ..other("a", ReportedLiveness::Live, 0) },
        ],
    }
}

#[tokio::test]
async fn peers_are_sorted_with_the_local_one_first_then_by_liveness() {
    let served = Served::start().await;
    served.mesh(cut());
    let response = served.get("/api/peers").await.json();
    assert_eq!(response["time"], "2026-11-22T09:30:00Z");
    assert_eq!(
        response["mesh"],
        json!({ "open": true, "listen": ["0.0.0.0:4030"], "epoch": 2, "version": 7, "waitingChanges": 12, "waitingMs": 1500,
                "problems": ["another machine uses this peer's key"] })
    );
    assert_eq!(
        response["discovery"],
        json!([{ "name": "scope.weave.local", "state": "no such name", "addresses": [] }])
    );
    let row = |peer: &Value| (peer["host"].clone(), peer["life"].clone(), peer["lastHeardMs"].clone());
    let rows: Vec<_> = response["peers"].as_array().expect("a list").iter().map(row).collect();
    let want =
        [("a", "live", 0), ("b", "live", 0), ("c", "live", 1000), ("d", "suspect", 12_000), ("e", "gone", 120_000)];
    assert_eq!(rows, want.map(|(host, life, ms)| (json!(host), json!(life), json!(ms))));
    assert_eq!(
        response["peers"][1],
        json!({
            "id": "peer-b", "host": "b", "addresses": ["192.0.2.7:4030"], "agent": "scope/0.1.0", "life": "live",
            "lastHeardMs": 0, "lag": 2, "clockAheadMs": null, "epoch": 3, "version": 41, "isSelf": false,
            "link": { "address": "[2001:db8::7]:4030", "direction": "outgoing", "rttMs": 1.235, "bytesIn": 10, "bytesOut": 20 },
        })
    );
    assert_eq!((&response["peers"][0]["isSelf"], &response["peers"][0]["link"]), (&json!(true), &Value::Null));
    let about = served.get("/api").await.json();
    assert_eq!(about["peers"], json!({ "live": 3, "suspect": 1, "gone": 1 }));
    assert_eq!((&about["openMesh"], &about["meshProblems"]), (&json!(true), &json!(1)));
    let metrics = String::from_utf8(served.get("/metrics").await.body.to_vec()).expect("text");
    for line in ["scope_peers{life=\"live\"} 3", "scope_peers{life=\"suspect\"} 1", "scope_peers{life=\"gone\"} 1"] {
        assert!(metrics.lines().any(|other| other == line), "{line} in {metrics}");
    }
}

/// `scope status` also reads the response as a `MeshReport`.
#[tokio::test]
async fn the_response_can_be_read_as_a_report_again() {
    let served = Served::start().await;
    served.mesh(cut());
    let read: MeshReport = serde_json::from_slice(&served.get("/api/peers").await.body).expect("a report");
    let mut want = cut();
    want.peers.reverse(); // sorted, with the local peer first
    want.peers[1].link.as_mut().expect("a link").rtt = Some(Duration::from_micros(1235));
    assert_eq!(read, want);
}

#[tokio::test]
async fn an_unchanged_mesh_is_not_sent_again() {
    let served = Served::start().await;
    served.mesh(cut());
    let etag = served.get("/api/peers").await.header("etag").to_owned();
    let again = async |etag: &str| served.ask("GET", "/api/peers", &[("if-none-match", etag)]).await;
    let same = again(&etag).await;
    assert_eq!((same.status, same.body.len(), same.header("etag")), (StatusCode::NOT_MODIFIED, 0, &*etag));
    served.mesh(MeshReport { at: Timestamp(AT.0 + 1000), ..cut() });
    assert_eq!(again(&etag).await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_host_was_last_seen_at_its_last_sign_of_life_in_the_mesh() {
    let mut served = Served::start().await;
    served.mesh(cut());
    let host = |name: &str| FactChange::put(Fact::Host(Host { name: name.into(), ..Host::default() }));
    served.write(|writer| ["d", "x"].iter().for_each(|name| writer.apply(&id(name), [host(name)])));
    let probes = served.get("/api/probes").await.json();
    let seen: Vec<_> =
        probes.as_array().expect("a list").iter().map(|probe| (&probe["hostname"], &probe["lastSeen"])).collect();
    let want = [
        (json!("a"), json!("2026-11-22T09:30:00Z")),
        (json!("d"), json!("2026-11-22T09:29:48Z")),
        (json!("x"), Value::Null), // unknown to the mesh, and without metrics
    ];
    assert_eq!(seen, want.iter().map(|(name, at)| (name, at)).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_silent_host_stays_and_is_marked_as_stale_at_once() {
    let mut served = Served::start().await;
    let mut socket = served.open("/api/topology/containers/ws", &[]).await.expect("open");
    let first = socket.next().await.expect("a reset");
    let all = first["add"].as_array().expect("nodes").len();
    assert!(first["add"].as_array().expect("nodes").iter().all(|node| node.get("stale").is_none()));
    let life = topology::HostLiveness::Suspect { since: AT };
    served.write(|writer| writer.set_life(&peer(), life));
    let diff = socket.next().await.expect("a diff");
    let stale: Vec<_> = diff["update"].as_array().expect("nodes").iter().map(|node| &node["stale"]).collect();
    assert_eq!(stale, vec![&json!({ "state": "suspect", "since": "2026-11-22T09:30:00Z" }); all]);
    assert_eq!((&diff["add"], &diff["remove"]), (&Value::Null, &Value::Null));
    let host = served.get("/api/topology/hosts/peer-a%3B%3Chost%3E").await.json();
    assert_eq!(
        (&host["node"]["stale"]["state"], &host["node"]["metrics"][0]["valueEmpty"]),
        (&json!("suspect"), &json!(true))
    );
    served.write(|writer| writer.set_life(&peer(), topology::HostLiveness::Live));
    let diff = socket.next().await.expect("a diff");
    assert!(diff["update"].as_array().expect("nodes").iter().all(|node| node.get("stale").is_none()));
}
