//! Tests of the hub without a network.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use access::{AccessTokenId, Issuer, TokenKey, TokenVerifier};
use gossip::identity::key_conflict::RunStatements;
use gossip::mesh::{PeerLiveness, PeerStatus};
use gossip::wire::message::{Message, OriginHandle};
use gossip::wire::signing::Ed25519;
use gossip::{Epoch, OriginId, PeerId as Origin, ReplicaLimits, Version, wire};
use jiff::Timestamp as LoginTime;
use libp2p_identity::Keypair;
use tokio::sync::watch;
use topology::cluster::ClusterWriter;
use topology::model::fact::{Container, Fact, Host, Process, SourceMode, SourceState, SourceStatus};
use topology::model::graph::FactChange;
use topology::{Cluster, ContainerId, FactKey, HostId, ProcessId};

use super::*;
use probe::SourceId;
use ui::RevokedTokens;

fn hub(limits: ReplicaLimits) -> (Hub, watch::Receiver<Cluster>) {
    let (hub, map) = hub_with_key(limits, &Keypair::generate_ed25519(), 7);
    (hub, map.cluster)
}

/// `run` stands for the random values of a run.
pub(super) fn hub_with_key(limits: ReplicaLimits, key: &Keypair, run: u8) -> (Hub, MapChannels) {
    let origin = OriginId { peer: Origin::try_from(key.public()).expect("an ed25519 key"), epoch: Epoch(1) };
    let addresses = vec!["192.0.2.7:4030".parse().expect("an address")];
    let config = gossip::mesh::Config {
        role: gossip::mesh::Role::Member,
        cluster: gossip::wire::signing::ClusterId::OPEN,
        agent: "scope/test".to_owned(),
        addresses,
        limits,
        forget_after: Duration::from_secs(600),
    };
    let signatures = Arc::new(Ed25519::try_from(key).expect("an ed25519 key"));
    let statements = RunStatements::new(origin.peer, signatures.clone(), run.into());
    let copied_key = CopiedKey::new(statements);
    let mesh = Mesh::new(config, origin, signatures, [run; 32], MESH_TIME_AT_START);
    let status = LocalMeshStatus { open: true, ..LocalMeshStatus::default() };
    let links = NetworkChannels::unconnected();
    let key = TokenKey::new(&[1; 32], Issuer::Host("a".to_owned()));
    let verifier = TokenVerifier::new(&key, Some(([7; 16], operator_key().public())), Vec::new()).expect("a key");
    let revoked_tokens = RevokedTokenSync::new(RevokedTokens::default(), Arc::new(verifier));
    let dial_back = DialBackSync::new(origin.peer, watch::channel(BTreeMap::new()).1, mpsc::channel(1).0);
    let network = HubNetwork { links, status, member: Some(MemberEntries { revoked_tokens, dial_back }) };
    let roster = SharedRoster::new(topology::Timing::REAL, ui::SharedSettings::default());
    let (hub, ends) = Hub::new(mesh, network, PeerMetrics::default(), copied_key, roster);
    (hub, ends.map)
}

/// Signs tokens for all hosts.
fn operator_key() -> TokenKey {
    TokenKey::new(&[2; 32], Issuer::Operator { mesh: [7; 16] })
}

/// Takes the changes of the probes, and publishes all of them, however long the budget needs for this.
fn publish(hub: &mut Hub) {
    let mut now = hub.now();
    loop {
        hub.publish(now);
        let Some(due) = hub.publisher.poll_timeout() else { break };
        now = due;
    }
    hub.send_cluster();
}

fn facts(facts: impl IntoIterator<Item = Fact>) -> BTreeMap<FactKey, Fact> {
    facts.into_iter().map(|fact| (fact.key(), fact)).collect()
}

fn processes(pids: std::ops::Range<u32>) -> ProbeUpdate {
    let process = |pid| Fact::Process(Process::new(ProcessId { pid, start: 1 }));
    ProbeUpdate::Facts(SourceId::Process, facts(pids.map(process)))
}

fn host() -> ProbeUpdate {
    ProbeUpdate::Facts(SourceId::Host, facts([Fact::Host(Host { name: "a".into(), ..Host::default() })]))
}

/// The number of processes on the own map, and in the mesh.
fn process_counts(hub: &Hub) -> (usize, usize) {
    let shown = hub.map.cluster().hosts().map(|(_, entry)| entry.graph.processes.len()).sum();
    let origin = hub.mesh.replica().origin(hub.mesh.origin().peer).expect("our own");
    (shown, origin.iter().filter(|(key, ..)| key.starts_with(b"process/")).count())
}

#[test]
fn facts_that_do_not_fit_into_the_mesh_are_on_the_own_map_and_are_published_later() {
    // The peer record, the host and the status take three entries.
    let limits = ReplicaLimits { entries_per_origin_max: 11, ..ReplicaLimits::default() };
    let (mut hub, cluster) = hub(limits);
    let ok = SourceStatus { state: SourceState::Ok, mode: SourceMode::None, reason: String::new() };
    hub.local_facts.take(ProbeUpdate::Status(SourceId::Host, ok));
    hub.local_facts.take(host());
    let steps = [
        // columns: pids, processes on the own map and in the mesh, whether the status reports missing facts
        (0..5, (5, 5), false),
        (0..40, (40, 8), true),
        (4..50, (46, 8), true), // four published processes have ended, and others take their place
        (47..50, (3, 3), false),
    ];
    for (pids, want, is_incomplete) in steps {
        hub.local_facts.take(processes(pids.clone()));
        publish(&mut hub);
        let is_reported = cluster.borrow().hosts().any(|(_, entry)| entry.graph.status.sources.contains_key("facts"));
        assert_eq!((process_counts(&hub), is_reported), (want, is_incomplete), "{pids:?}");
    }
}

#[test]
fn only_a_fact_that_is_too_long_is_left_out() {
    let (mut hub, _cluster) = hub(ReplicaLimits::default());
    let mut long = Process::new(ProcessId { pid: 7, start: 1 });
    for (bytes, want) in [(1, 2), (codec::VALUE_BYTES_MAX, 1), (1, 2)] {
        long.name = "x".repeat(bytes);
        let other = Process::new(ProcessId { pid: 8, start: 1 });
        hub.local_facts
            .take(ProbeUpdate::Facts(SourceId::Process, facts([Fact::Process(long.clone()), Fact::Process(other)])));
        publish(&mut hub);
        assert_eq!(process_counts(&hub), (2, want), "{bytes} bytes");
    }
}

#[test]
fn a_new_run_joins_when_its_facts_are_complete_or_after_a_time_limit() {
    let (mut hub, _cluster) = hub(ReplicaLimits::default());
    hub.awaits_first_facts = true;
    let mut privileged =
        crate::privileged::FactMerger::new(HostId::new("a").unwrap(), [SourceId::Docker, SourceId::Connections]);
    let status = |source, mode: SourceMode| {
        let status = SourceStatus { state: SourceState::Off, mode, reason: String::new() };
        ProbeUpdate::Status(source, status)
    };
    let container = |source, digit: &str| {
        let id = ContainerId::new(&digit.repeat(64)).expect("an id");
        ProbeUpdate::Facts(source, facts([Fact::Container(Container::new(id))]))
    };
    let steps = [
        // columns: an update, whether the hub still waits
        (status(SourceId::Docker, SourceMode::Absent), true),
        (status(SourceId::Connections, SourceMode::Starting), true),
        (container(SourceId::Process, "a"), true),
        (status(SourceId::Connections, "".into()), true),
        (container(SourceId::Podman, "a"), false),
        (container(SourceId::Process, "b"), false),
    ];
    for (step, (update, waits)) in steps.into_iter().enumerate() {
        hub.take_host_changes(privileged.take([update]));
        let end = hub.joins_at(MESH_TIME_AT_START);
        assert_eq!(end.is_some(), waits, "step {step}");
        assert_eq!(end.and_then(|end| hub.joins_at(end)), None);
    }
}

#[test]
fn a_peer_without_facts_is_no_host() {
    let (mut hub, cluster) = hub(ReplicaLimits::default());
    let [silent, other] = ["silent", "other"].map(|name| HostId::new(name).expect("a short name"));
    hub.map.apply(&silent, Vec::new());
    hub.map.apply(&other, vec![FactChange::put(Fact::Host(Host::default()))]);
    publish(&mut hub);
    assert_eq!(cluster.borrow().hosts().map(|(peer, _)| peer.clone()).collect::<Vec<_>>(), [other]);
}

#[test]
fn tombstones_of_ended_processes_are_removed() {
    let limits = ReplicaLimits { tombstones_per_origin_max: 64, ..ReplicaLimits::default() };
    let (mut hub, _cluster) = hub(limits);
    for generation in 0..200 {
        hub.local_facts.take(processes(generation * 10..generation * 10 + 10));
        publish(&mut hub);
    }
    let origin = hub.mesh.replica().origin(hub.mesh.origin().peer).expect("our own");
    assert_eq!(process_counts(&hub), (10, 10));
    assert!(origin.tombstones() <= 64, "{} tombstones", origin.tombstones());
}

#[test]
fn a_neighbour_that_announces_too_many_peers_is_a_problem() {
    let limits = ReplicaLimits { origins_max: 40, ..ReplicaLimits::default() };
    let (mut hub, map) = hub_with_key(limits, &Keypair::generate_ed25519(), 7);
    let origin = |number| OriginId { peer: Origin::from_bytes([number; 32]), epoch: Epoch(1) };
    let neighbour = origin(100);
    let name = |number| Message::Name {
        handle: OriginHandle(u32::from(number) - 10),
        origin: origin(number),
        version: Version(1),
        silent_ms: 0,
    };
    // Columns: number of announced peers; whether this is a problem.
    for (announced, is_problem) in [(6, false), (39, true)] {
        let mut frame = Vec::new();
        wire::encode(&Message::Hello { origin: neighbour, keep: true }, &mut frame);
        (10..10 + announced).map(name).for_each(|message| wire::encode(&message, &mut frame));
        let now = hub.now();
        let address = "192.0.2.9:4030".parse().expect("an address");
        hub.mesh.handle(now, Input::Up { peer: neighbour.peer, address, dialed: false });
        hub.mesh.handle(now, Input::Received { from: neighbour.peer, frame: frame.into() });
        hub.report();
        let problems = map.peers.borrow().mesh.problems.clone();
        assert_eq!(problems.iter().any(|problem| problem.contains("192.0.2.9 announces")), is_problem, "{problems:?}");
        hub.mesh.handle(now, Input::Down { peer: neighbour.peer });
    }
}

#[test]
fn a_closed_peer_that_only_showed_the_map_is_no_silent_host() {
    let (hub, _cluster) = hub(ReplicaLimits::default());
    // Columns: liveness of a peer; whether it has published facts; whether it is reported.
    let cases = [
        (PeerLiveness::Live, true, true),
        (PeerLiveness::Live, false, true),
        (PeerLiveness::Suspect, true, true),
        (PeerLiveness::Suspect, false, false),
        (PeerLiveness::Gone, true, true),
        (PeerLiveness::Gone, false, false),
    ];
    for (life, has_facts, want) in cases {
        let peer = PeerStatus {
            origin: OriginId { peer: Origin::from_bytes([8; 32]), epoch: Epoch(1) },
            version: Version(1),
            lag: 0,
            life,
            silent: Duration::ZERO,
            agent: String::new(),
            addresses: Vec::new(),
            link: None,
        };
        let id = HostId::new("b").expect("a short name");
        let mut writer = ClusterWriter::default();
        if has_facts {
            writer.apply(&id, [FactChange::put(Fact::Host(Host::default()))]);
        }
        let peers = &[peer][..];
        let ids = &[id][..];
        let report = hub.mesh_status.report(Timestamp(0), (peers, ids), &writer.cluster());
        assert_eq!(report.peers.len() == 1, want, "{life:?}, {has_facts}");
    }
}

#[test]
fn revoked_tokens_reach_other_peers_and_are_passed_on() {
    let statement = operator_key().sign(&RevokedTokens::statement(AccessTokenId(5), LoginTime::MAX));
    let change = gossip::EntryChange {
        version: Version(1),
        key: gossip::EntryKey::new(b"revoked-login/5").expect("a short key"),
        value: Some(statement.clone().into()),
    };
    let (mut hub, cluster) = hub(ReplicaLimits::default());
    hub.take_changes(Origin::from_bytes([8; 32]), std::slice::from_ref(&change));
    hub.publish_revoked_tokens();
    let published = hub.mesh.replica().origin(hub.mesh.origin().peer).expect("this peer");
    assert_eq!(published.get(change.key.as_bytes()), Some(statement.as_bytes()));
    assert_eq!(cluster.borrow().hosts().count(), 0, "a peer that only revokes tokens is no host of the map");
}

#[test]
fn a_peer_learns_the_loss_of_another_host_but_not_its_own() {
    let (mut hub, _cluster) = hub(ReplicaLimits::default());
    let (own, other) = (hub.mesh.origin().peer, Origin::from_bytes([9; 32]));
    let shared = hub.roster.roster.clone();
    let mut theirs = crate::sandboxed::roster::Roster::default();
    let gone = topology::HostLiveness::Gone { since: shared.now().at };
    for peer in [own, other] {
        theirs.see(&crate::shared::host_id(peer), gone, Some(topology::model::fact::Expected::default()), shared.now());
    }
    let changes = Vec::from_iter(theirs.lost().map(|(host, record)| gossip::EntryChange {
        version: Version(1),
        key: gossip::EntryKey::new(format!("lost-host/{host}").as_bytes()).expect("a short key"),
        value: Some(crate::shared::state_files::json(record).into()),
    }));
    hub.take_changes(Origin::from_bytes([8; 32]), &changes);
    assert_eq!([own, other].map(|peer| shared.lock().life(&crate::shared::host_id(peer))), [None, Some(gone)]);
}
