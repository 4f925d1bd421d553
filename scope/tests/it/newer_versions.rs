//! Tests how a peer treats facts that only a later version knows.

use std::fs::{self, File};
use std::net::SocketAddr;

use gossip::EntryKey;
use gossip_net::swarm::{self, NetworkCommand};
use serde_json::Value;
use testkit::synthetic::host::MeshDriver;
use testkit::synthetic::{in_time, wait_for};
use tokio_util::sync::CancellationToken;
use topology::model::codec;
use topology::model::fact::{Fact, Host};

use crate::command::{launch, run, scope};
use crate::older_versions::mesh;

#[tokio::test]
async fn unknown_kinds_of_facts_are_relayed_and_not_logged() {
    let state = tempfile::tempdir().expect("a directory");
    let log = tempfile::NamedTempFile::new().expect("a file");
    let _peer = launch(state.path(), File::create(&log).expect("our own file"));
    let status =
        || serde_json::from_slice::<Value>(&run(scope("status", state.path()).arg("--json")).stdout).expect("JSON");
    let listen = async || {
        serde_json::from_value(status()["peers"]["mesh"]["listen"][0].take()).map_err(|error| error.to_string())
    };
    let relay = wait_for("the address of the mesh", listen).await;
    // These two do not listen, so only the peer between them can pass facts on.
    let (origin, mut sender) = join(relay, 1).await;
    let (_, mut receiver) = join(relay, 2).await;

    let entry = |key: String, value: Vec<u8>| (EntryKey::new(key.as_bytes()).expect("a short key"), Some(value.into()));
    // Unknown keys, and known keys with unknown values.
    let keys = (0..100).flat_map(|number| [format!("later-kind/{number}"), format!("netns/{number}")]);
    let mut entries: Vec<_> = keys.map(|key| entry(key, b"\xa1\x65later\x01".to_vec())).collect();
    entries.push(entry("host".into(), codec::encode(&Fact::Host(Host { name: "newer".into(), ..Host::default() }))));
    sender.mesh.publish(sender.now(), entries.clone()).expect("the facts fit");
    let has_all = |driver: &MeshDriver| {
        let received = driver.mesh.entries(origin);
        entries.iter().all(|(key, value)| received.iter().any(|entry| entry.key == *key && entry.value == *value))
    };
    let exchange = async {
        while !has_all(&receiver) {
            tokio::join!(sender.perform(), receiver.perform());
            tokio::select! {
                () = sender.next_input() => {}
                () = receiver.next_input() => {}
            }
        }
    };
    in_time("the relayed facts", exchange).await;

    let shows_host =
        async || (status()["probes"][0]["hostname"] == "newer").then_some(()).ok_or_else(|| status().to_string());
    wait_for("the known fact", shows_host).await;
    let log = fs::read_to_string(log).expect("our own file");
    assert!(log.contains("connected") && log.lines().count() < 20 && !log.contains("fact"), "{log}");
}

async fn join(relay: SocketAddr, number: u8) -> (gossip::PeerId, MeshDriver) {
    let config = swarm::Config::with_new_key();
    let mesh = mesh(&config.keypair, number);
    let swarm = swarm::start(config, CancellationToken::new()).await.expect("it needs no port");
    swarm.commands.send(NetworkCommand::Dial { peer: None, addresses: vec![relay] }).await.expect("the driver runs");
    (swarm.peer, MeshDriver::new(mesh, swarm.commands, swarm.events))
}
