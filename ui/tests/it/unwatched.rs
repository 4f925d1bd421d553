//! `/api/unwatched`: the command that adds a machine.

use std::time::Duration;

use api::peers::{LocalPeerReport, MeshReport, PeerReport, ReportedLiveness, ServiceReport};
use serde_json::{Value, json};
use topology::model::fact::{Direction, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress, Protocol};
use topology::{HostId, Netns, ProcessId, Timestamp};

use super::harness::Served;

/// The host `a` has two networks and a bridge, and connects to 192.168.1.9.
async fn start() -> Served {
    let mut served = Served::start().await;
    let networks = [("docker0", "172.17.0.1"), ("eth0", "10.9.0.2"), ("eth1", "192.168.1.2")]
        .map(|(name, address)| InterfaceAddress::new(name, address.parse().expect("an address"), 24));
    served.put(Fact::Host(Host { name: "a".into(), networks: networks.into(), ..Host::default() }));
    let owner = FlowOwner::Process(ProcessId { pid: 2, start: 1 });
    let direction = Direction::Outgoing;
    let remote = [192, 168, 1, 9].into();
    let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port: 5432 };
    served.put(Fact::Flow(Flow::new(key, 2, Netns(2), Timestamp(1))));
    served
}

fn peer(host: &str, addresses: &[&str]) -> PeerReport {
    PeerReport {
        id: HostId::new(&format!("peer-{host}")).expect("an id"),
        host: host.into(),
        addresses: addresses.iter().map(|address| address.parse().expect("an address")).collect(),
        agent: String::new(),
        life: ReportedLiveness::Live,
        silence: Duration::ZERO,
        lag: 0,
        clock_ahead_ms: None,
        link: None,
        epoch: 1,
        version: 1,
        is_self: host == "a",
    }
}

async fn respond(served: &Served, mesh: LocalPeerReport, peers: Vec<PeerReport>) -> Value {
    served.mesh(MeshReport { mesh, peers, ..MeshReport::default() });
    served.get("/api/unwatched").await.json()
}

#[tokio::test]
async fn the_command_names_addresses_that_an_unwatched_machine_can_reach() {
    let served = start().await;
    let own = || peer("a", &["10.9.0.2:4030", "192.168.1.2:4030", "172.17.0.1:4030"]);
    let silent = PeerReport { life: ReportedLiveness::Gone, ..peer("b", &["10.9.0.3:4030"]) };
    let cases = [
        (vec![own(), silent], "sudo scope launch 192.168.1.2"),
        (
            vec![peer("b", &["10.9.0.3:5000"]), peer("c", &["[fd00::3]:5000"]), own()],
            "sudo scope launch 192.168.1.2 10.9.0.3:5000 '[fd00::3]:5000'",
        ),
        (vec![peer("a", &["172.17.0.1:4030", "[fe80::1]:4030", "127.0.0.1:4030"])], ""),
    ];
    let machine = json!({
        "address": "192.168.1.9", "name": "", "network": "192.168.1.0/24", "hosts": ["a"], "serves": [5432], "uses": [],
    });
    for (peers, command) in cases {
        let open = LocalPeerReport { open: true, ..LocalPeerReport::default() };
        assert_eq!(
            respond(&served, open, peers).await,
            json!({ "total": 1, "machines": [machine], "command": command })
        );
    }
}

#[tokio::test]
async fn the_command_for_an_unwatched_machine_names_the_file_of_the_secret_or_token() {
    let served = start().await;
    let with_service = LocalPeerReport { service: Some(ServiceReport::default()), ..LocalPeerReport::default() };
    let cases = [
        (LocalPeerReport::default(), "sudo scope join 10.9.0.2", "join.secret"),
        (with_service, "sudo scope launch --service-token-file service.token", "service.token"),
    ];
    for (mesh, command, file) in cases {
        let response = respond(&served, mesh, vec![peer("a", &["10.9.0.2:4030"])]).await;
        assert_eq!(response["command"], command);
        assert!(response["hint"].as_str().is_some_and(|hint| hint.contains(file)), "{response}");
    }
}

#[tokio::test]
async fn a_peer_without_facts_is_not_an_unwatched_machine() {
    let response = respond(&start().await, LocalPeerReport::default(), vec![peer("b", &["192.168.1.9:4030"])]).await;
    assert_eq!(response["total"], 0);
}
