//! Tests of discovery, with a real DNS server and a fake weaveDNS.

mod bind;
mod peer;
mod weave;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use gossip_net::discovery::dns::{self, WeaveConfig};
use gossip_net::discovery::{
    self, Config, DiscoveryStatus, DnsUpdateError, LookupError, LookupOutcome, MeshAddresses, RegistrationStatus,
    WeaveError,
};
use hyper::Method;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use bind::BindServer;
use peer::{DiscoveryPeer, at, set, within};
use weave::WeaveApi;

const MESH: &str = "scope.weave.local";
const SERVICE: &str = "_scope._tcp.scope.weave.local";

#[tokio::test]
async fn peers_are_found_while_they_run_and_remove_their_own_records_at_exit() {
    let bind = BindServer::start("");
    let first = DiscoveryPeer::start(
        registering(&bind, bind::KEY),
        local(&["10.0.0.5:4030", "[2001:db8::5]:4030", "127.0.0.1:4030"]),
    );
    let second = DiscoveryPeer::start(registering(&bind, bind::KEY), local(&["10.0.0.6:4031"]));
    first.registered(&["10.0.0.5:4030", "[2001:db8::5]:4030"]).await;
    second.registered(&["10.0.0.6:4031"]).await;

    assert_eq!(bind.dig(MESH, "A"), ["10.0.0.5", "10.0.0.6"]);
    assert_eq!(bind.dig(MESH, "AAAA"), ["2001:db8::5"]);
    assert_eq!(
        bind.dig(SERVICE, "SRV"),
        [
            "0 0 4030 10-0-0-5.scope.weave.local.",
            "0 0 4030 2001-0db8-0000-0000-0000-0000-0000-0005.scope.weave.local.",
            "0 0 4031 10-0-0-6.scope.weave.local.",
        ]
    );
    let seeker = DiscoveryPeer::start(seeking(&bind, MESH), MeshAddresses::default());
    assert_eq!(seeker.resolved().await, set(&["10.0.0.5:4030", "[2001:db8::5]:4030", "10.0.0.6:4031"]));

    assert_eq!(first.stop().await.dns, RegistrationStatus::Withdrawn);
    assert_eq!(bind.dig(MESH, "A"), ["10.0.0.6"]);
    assert_eq!(bind.dig(MESH, "AAAA"), [""; 0]);
    assert_eq!(bind.dig(SERVICE, "SRV"), ["0 0 4031 10-0-0-6.scope.weave.local."]);
    assert_eq!(bind.dig("10-0-0-5.scope.weave.local", "A"), [""; 0]);
    let late = DiscoveryPeer::start(seeking(&bind, MESH), MeshAddresses::default());
    assert_eq!(late.resolved().await, set(&["10.0.0.6:4031"]));
    assert!(second.resolved().await.contains(&at("10.0.0.6:4031")), "a peer also finds its own records");

    assert_eq!(second.stop().await.dns, RegistrationStatus::Withdrawn);
    assert_eq!(bind.dig(MESH, "ANY"), [""; 0]);
}

#[test]
fn the_status_lists_the_names_before_the_first_lookup_starts() {
    let config = Config { peers: vec!["192.0.2.1".parse().expect("an address")], dns: None };
    let (status, reader) = watch::channel(DiscoveryStatus::default());
    let found = mpsc::channel(1).0;
    let view = watch::channel(MeshAddresses::default()).1;
    let _not_polled =
        discovery::run(config, limits::UntrustedAddresses::default(), found, view, status, CancellationToken::new());
    assert_eq!(reader.borrow().names.len(), 1);
}

#[tokio::test]
async fn a_peer_with_a_new_address_removes_its_old_records() {
    let bind = BindServer::start("");
    let peer = DiscoveryPeer::start(registering(&bind, bind::KEY), MeshAddresses::default());
    peer.view(local(&["10.0.0.5:4030", "10.0.0.6:4030"]));
    peer.registered(&["10.0.0.5:4030", "10.0.0.6:4030"]).await;
    peer.view(local(&["10.0.0.6:4030", "10.0.0.7:4030"]));
    peer.registered(&["10.0.0.6:4030", "10.0.0.7:4030"]).await;
    assert_eq!(bind.dig(MESH, "A"), ["10.0.0.6", "10.0.0.7"]);
    assert_eq!(bind.dig(SERVICE, "SRV").len(), 2);
    peer.view(MeshAddresses::default());
    peer.status(|status| status.dns == RegistrationStatus::Pending).await;
    assert_eq!(bind.dig(MESH, "A"), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn surviving_peers_remove_only_the_records_of_dead_peers() {
    let bind = BindServer::start("");
    let all = ["10.0.0.5:4030", "10.0.0.6:4030", "10.0.0.6:4031", "10.0.0.7:4030"];
    let mut peers = Vec::new();
    for address in all {
        let peer = DiscoveryPeer::start(registering(&bind, bind::KEY), local(&[address]));
        peer.registered(&[address]).await;
        peers.push(peer);
    }
    assert_eq!(bind.dig(MESH, "A"), ["10.0.0.5", "10.0.0.6", "10.0.0.7"]);

    // One of the two peers at 10.0.0.6 crashes, and also the only peer at 10.0.0.7.
    let gone = ["10.0.0.6:4031", "10.0.0.7:4030"];
    for dead in peers.split_off(2) {
        dead.kill().await;
    }
    for survivor in &peers {
        survivor.change_view(|view| {
            view.live = set(&all[..2]);
            // A peer does not remove its own records, even if other peers think that it is dead.
            view.gone = set(&gone).into_iter().chain(view.local.clone()).collect();
        });
    }
    within("the records of dead peers are still in DNS", || {
        let services = ["0 0 4030 10-0-0-5.scope.weave.local.", "0 0 4030 10-0-0-6.scope.weave.local."];
        bind.dig(MESH, "A") == ["10.0.0.5", "10.0.0.6"]
            && bind.dig(SERVICE, "SRV") == services
            && bind.dig("10-0-0-7.scope.weave.local", "A").is_empty()
    })
    .await;
    let seeker = DiscoveryPeer::start(seeking(&bind, MESH), MeshAddresses::default());
    assert_eq!(seeker.resolved().await, set(&all[..2]));
}

#[tokio::test]
async fn a_failed_registration_reports_the_reason_and_does_not_stop_lookups() {
    type Want = fn(&DnsUpdateError) -> bool;
    let bind = BindServer::start("");
    let nobody = unused_address();
    let key = || Some(bind::KEY);
    let cases: [(&str, SocketAddr, Option<&str>, Want); 5] = [
        (MESH, bind.address(), Some(bind::KEY_WITH_WRONG_SECRET), |e| matches!(e, DnsUpdateError::WrongSecret { .. })),
        (MESH, bind.address(), Some(bind::KEY_NOBODY_KNOWS), |e| matches!(e, DnsUpdateError::UnknownKey { .. })),
        (MESH, bind.address(), Some(bind::KEY_WITHOUT_RIGHTS), |e| matches!(e, DnsUpdateError::Refused { .. })),
        ("scope.example.com", bind.address(), key(), |e| matches!(e, DnsUpdateError::NoZone { .. })),
        (MESH, nobody, key(), |e| matches!(e, DnsUpdateError::Unreachable { .. })),
    ];
    for (name, server, key, want) in cases {
        let mut dns = asking(server, name);
        dns.update_key = key.map(|key| key.parse().unwrap());
        let config = Config { peers: vec!["10.0.0.9".parse().unwrap()], dns: Some(dns) };
        let mut peer = DiscoveryPeer::start(config, local(&["10.0.0.5:4030"]));
        let status = peer.status(|status| matches!(status.dns, RegistrationStatus::Failed(_))).await;
        let RegistrationStatus::Failed(error) = status.dns else { unreachable!() };
        assert!(want(&error), "{name} at {server}: {error:?}");
        assert!(error.to_string().contains(&server.to_string()), "{error}");
        assert_eq!(peer.found().await, set(&["10.0.0.9:4030"]), "lookups continue");
        peer.stop().await;
    }
    assert_eq!(bind.dig(MESH, "A"), [""; 0]);
}

#[tokio::test]
async fn a_server_that_allows_no_more_records_is_reported() {
    let bind = BindServer::start("max-records-per-type 2;");
    let addresses = ["10.0.0.5:4030", "10.0.0.6:4030", "10.0.0.7:4030"];
    let peer = DiscoveryPeer::start(registering(&bind, bind::KEY), local(&addresses));
    let status = peer.status(|status| matches!(status.dns, RegistrationStatus::Failed(_))).await;
    assert!(status.dns.to_string().contains("max-records-per-type"), "{}", status.dns);
    peer.view(local(&addresses[..2]));
    peer.registered(&addresses[..2]).await;
}

#[tokio::test]
async fn a_peer_without_a_key_registers_nothing() {
    let bind = BindServer::start("");
    let peer = DiscoveryPeer::start(seeking(&bind, MESH), local(&["10.0.0.5:4030"]));
    let status = peer.status(|status| status.names[0].outcome != LookupOutcome::Pending).await;
    assert_eq!(status.dns, RegistrationStatus::Off);
    assert_eq!(peer.stop().await.dns, RegistrationStatus::Off);
    assert_eq!(bind.dig(MESH, "A"), [""; 0]);
}

#[tokio::test]
async fn a_name_that_is_registered_later_is_found() {
    let bind = BindServer::start("");
    let mut seeker = DiscoveryPeer::start(seeking(&bind, MESH), MeshAddresses::default());
    let status = seeker.status(|status| status.names[0].outcome != LookupOutcome::Pending).await;
    let unknown = matches!(&status.names[0].outcome, LookupOutcome::Failed { error, .. } if error.is_unknown_name());
    assert!(unknown && status.names[0].is_mesh, "{status:?}");
    assert!(status.names[0].next_lookup.is_some());
    let peer = DiscoveryPeer::start(registering(&bind, bind::KEY), local(&["10.0.0.5:4030"]));
    peer.registered(&["10.0.0.5:4030"]).await;
    assert_eq!(seeker.found().await, set(&["10.0.0.5:4030"]));
}

#[tokio::test]
async fn every_address_of_a_peers_name_is_found() {
    let bind = BindServer::start("");
    let mut config = seeking(&bind, MESH);
    config.peers = ["db1.weave.local:4031", "nowhere.weave.local", "alias.weave.local", "10.0.0.8", "localhost:7"]
        .map(|peer| peer.parse().unwrap())
        .to_vec();
    let mut peer = DiscoveryPeer::start(config, MeshAddresses::default());
    let mut found = BTreeSet::new();
    let want = set(&[
        "10.0.0.9:4031",
        "[2001:db8::9]:4031",
        "10.0.0.9:4030",
        "[2001:db8::9]:4030",
        "10.0.0.8:4030",
        "127.0.0.1:7",
    ]);
    while !found.is_superset(&want) {
        found.extend(peer.found().await);
    }
    let status = peer.status(|status| matches!(status.names[1].outcome, LookupOutcome::Failed { .. })).await;
    let names: Vec<_> = status.names.iter().map(|name| name.name.as_str()).collect();
    assert_eq!(
        names[..4],
        ["db1.weave.local:4031", "nowhere.weave.local:4030", "alias.weave.local:4030", "10.0.0.8:4030"]
    );
    assert_eq!(status.names[3].outcome, LookupOutcome::Literal);
    peer.stop().await;
}

/// A server that does not recurse answers only with the alias if its target is in another zone.
#[tokio::test]
async fn an_alias_is_followed_into_another_zone_but_not_in_a_circle() {
    let bind = BindServer::start("");
    let peer = DiscoveryPeer::start(seeking(&bind, "far.weave.local"), MeshAddresses::default());
    assert_eq!(peer.resolved().await, set(&["10.0.0.53:4030"]));

    let peer = DiscoveryPeer::start(seeking(&bind, "circle.weave.local"), MeshAddresses::default());
    let status = peer.status(|status| matches!(status.names[0].outcome, LookupOutcome::Failed { .. })).await;
    assert!(format!("{:?}", status.names[0].outcome).contains("too many aliases"), "{status:?}");
}

#[tokio::test]
async fn an_answer_that_is_too_large_for_udp_is_complete() {
    let bind = BindServer::start("");
    let peer = DiscoveryPeer::start(seeking(&bind, "many.local"), MeshAddresses::default());
    let found = peer.resolved().await;
    assert_eq!(found.len(), bind::MANY);
}

#[tokio::test]
async fn srv_records_define_ports_and_other_addresses_get_the_default_port() {
    let want = set(&["10.0.0.9:4032", "[2001:db8::9]:4032", "10.0.0.20:4040"]);
    for options in ["", "minimal-responses yes;"] {
        let bind = BindServer::start(options);
        let mut config = seeking(&bind, "other.weave.local");
        config.dns.as_mut().unwrap().port = 4040;
        let peer = DiscoveryPeer::start(config, MeshAddresses::default());
        assert_eq!(peer.resolved().await, want, "{options:?}");
    }
}

#[tokio::test]
async fn weave_dns_is_asked_if_no_other_server_knows_the_name() {
    let bind = BindServer::start("");
    let mut dns = asking(unused_address(), "other.weave.local");
    dns.weave = Some(WeaveConfig { dns: bind.address(), ..WeaveConfig::new(String::new()) });
    let peer = DiscoveryPeer::start(Config { peers: Vec::new(), dns: Some(dns) }, MeshAddresses::default());
    assert!(peer.resolved().await.contains(&at("10.0.0.20:4030")));
}

#[tokio::test]
async fn a_peer_is_registered_in_weave_dns_until_its_exit() {
    let bind = BindServer::start("");
    // This weaveDNS refuses to delete entries. The refusal must not prevent new registrations.
    let mut weave = WeaveApi::start(|method| if method == Method::DELETE { 404 } else { 204 }).await;
    let peer = DiscoveryPeer::start(telling(&bind, weave.address()), local(&["10.0.0.5:4030", "[2001:db8::5]:4030"]));
    assert_eq!(weave.request().await, "PUT /name/12D3KooW/10.0.0.5 fqdn=scope.weave.local.");
    peer.status(|status| matches!(status.weave, RegistrationStatus::Done { .. })).await;

    peer.view(local(&["10.0.0.6:4030"]));
    assert_eq!(weave.request().await, "PUT /name/12D3KooW/10.0.0.6 fqdn=scope.weave.local.");
    assert_eq!(weave.request().await, "DELETE /name/12D3KooW/10.0.0.5 ");
    peer.status(
        |status| matches!(&status.weave, RegistrationStatus::Done { addresses, .. } if addresses[0] == at("10.0.0.6:4030")),
    )
    .await;

    assert_eq!(peer.stop().await.weave, RegistrationStatus::Withdrawn);
    assert_eq!(weave.request().await, "DELETE /name/12D3KooW/10.0.0.6 ");
}

#[tokio::test]
async fn an_absent_or_refusing_weave_dns_is_reported() {
    let bind = BindServer::start("");
    let failing = WeaveApi::start(|_| 500).await;
    let absent = unused_address();
    let refusing = failing.address();
    let cases = [
        (absent, WeaveError::Absent { server: absent }),
        (refusing, WeaveError::Refused { server: refusing, status: 500 }),
    ];
    for (server, want) in cases {
        let peer = DiscoveryPeer::start(telling(&bind, server), local(&["10.0.0.5:4030"]));
        let status = peer.status(|status| matches!(status.weave, RegistrationStatus::Failed(_))).await;
        assert_eq!(status.weave, RegistrationStatus::Failed(want));
        peer.stop().await;
    }
}

#[tokio::test]
async fn the_error_of_an_unreachable_server_contains_its_address() {
    let server = unused_address();
    let peer =
        DiscoveryPeer::start(Config { peers: Vec::new(), dns: Some(asking(server, MESH)) }, MeshAddresses::default());
    let status = peer.status(|status| status.names[0].outcome != LookupOutcome::Pending).await;
    let LookupOutcome::Failed { error, failures: 1 } = &status.names[0].outcome else { panic!("{status:?}") };
    assert!(matches!(error, LookupError::NoAnswer { .. } | LookupError::Failed { .. }), "{error:?}");
    assert!(error.to_string().contains(&server.to_string()), "{error}");
}

/// Settings to look up the name of a mesh. Only `server` is asked.
fn asking(server: SocketAddr, name: &str) -> dns::Config {
    let defaults = dns::Config::new("id".to_owned());
    dns::Config { name: name.parse().unwrap(), server: Some(server), weave: None, ..defaults }
}

fn seeking(bind: &BindServer, name: &str) -> Config {
    Config { peers: Vec::new(), dns: Some(asking(bind.address(), name)) }
}

fn registering(bind: &BindServer, key: &str) -> Config {
    let mut config = seeking(bind, MESH);
    config.dns.as_mut().unwrap().update_key = Some(key.parse().unwrap());
    config
}

fn telling(bind: &BindServer, weave: SocketAddr) -> Config {
    let mut config = seeking(bind, MESH);
    let weave = WeaveConfig { dns: bind.address(), http: weave, id: "12D3KooW".to_owned() };
    config.dns.as_mut().unwrap().weave = Some(weave);
    config
}

fn local(addresses: &[&str]) -> MeshAddresses {
    MeshAddresses { local: set(addresses), ..MeshAddresses::default() }
}

/// An address on which nothing listens.
fn unused_address() -> SocketAddr {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap()
}
