//! Frames, events and admission.

use std::time::Duration;

use gossip_net::service::UplinkRole::{Publisher, Viewer};
use gossip_net::service::{TenantNetworkConfig, UplinkStatus, check_uplink};
use gossip_net::swarm::{FRAME_BYTES_MAX, LinkDownReason, NetworkCommand, NetworkEvent};

use super::harness::{
    Peer, Service, assert_contains, config, down, failure, limits, next, pattern, received, send, soon,
};

#[tokio::test]
async fn frames_of_all_sizes_travel_in_both_directions() {
    let mut service = Service::start(limits(), None).await;
    let mut host = service.join(Publisher).await;
    assert_eq!(*host.uplink.status.borrow(), UplinkStatus::Connected { clock_ahead: None });
    for frame in [0, 1, 5000, FRAME_BYTES_MAX].map(pattern) {
        send(&host.uplink.commands, service.id, frame.clone()).await;
        assert_eq!(received(&mut service.network.events).await, (host.id, frame.clone().into()));
        send(&service.network.commands, host.id, frame.clone()).await;
        assert_eq!(received(&mut host.uplink.events).await, (service.id, frame.into()));
    }
    let sent = next(&mut service.network.events).await;
    assert!(matches!(sent, NetworkEvent::Sent { bytes, .. } if bytes == 5001 + FRAME_BYTES_MAX), "{sent:?}");
}

#[tokio::test]
async fn a_hundred_hosts_connect_to_one_tenant() {
    let mut service = Service::start(limits(), None).await;
    let url = service.url.replace("localhost", "127.0.0.1");
    let mut hosts = Vec::new();
    // The frames of each round also keep the links alive on a slow machine.
    for _ in 0..10 {
        for _ in 0..10 {
            hosts.push(service.join_with(config(&url, Publisher)).await);
        }
        for host in &mut hosts {
            send(&service.network.commands, host.id, host.id.to_string()).await;
            assert_eq!(received(&mut host.uplink.events).await.1, host.id.to_string());
            send(&host.uplink.commands, service.id, "answer").await;
            assert_eq!(received(&mut service.network.events).await.0, host.id);
        }
    }
    assert_eq!(service.network.acceptor.links(), 100);
}

#[tokio::test]
async fn a_full_tenant_refuses_new_peers_but_takes_a_restarted_one() {
    let mut service = Service::start(TenantNetworkConfig { hosts_max: 1, viewers_max: 1, ..limits() }, None).await;
    let first = config(&service.url, Publisher);
    let host = service.join_with(first.clone()).await;
    let _viewer = service.join(Viewer).await;
    assert_eq!(service.network.acceptor.problem(), None);
    assert_contains(&Peer::start(config(&service.url, Viewer)).failure().await, "full (limit of viewers: 1)");
    assert_contains(&Peer::start(config(&service.url, Publisher)).failure().await, "full (limit of hosts: 1)");
    assert_contains(&service.network.acceptor.problem().unwrap(), "--max-hosts");

    host.uplink.task.abort(); // the connection may still be open at the service
    let _restarted = Peer::start(first);
    assert_eq!(down(&mut service.network.events).await.0, host.id);
    assert_eq!(service.up().await, (host.id, Publisher));
}

#[tokio::test]
async fn of_two_living_hosts_with_one_key_the_older_keeps_the_link() {
    let mut service = Service::start(TenantNetworkConfig { hosts_max: 1, ..limits() }, None).await;
    let config = config(&service.url, Publisher);
    let original = service.join_with(config.clone()).await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3)).await; // the original is clearly older
    tokio::time::resume();
    let mut copy = Peer::start(config);
    // The copy looks like a restart, until the original connects again.
    assert_eq!(down(&mut service.network.events).await, (original.id, LinkDownReason::Replaced));
    assert_eq!(service.up().await, (original.id, Publisher));
    assert_contains(&copy.failure().await, "another machine (127.0.0.1) uses this peer's key");
    assert_contains(&service.network.acceptor.problem().unwrap(), "state directory was copied");
    let conflict = loop {
        if let NetworkEvent::SameKey { conflict, .. } = next(&mut copy.uplink.events).await {
            break conflict;
        }
    };
    assert!(!conflict.keeps_key());
    while service.network.events.try_recv().is_ok() {}
    send(&original.uplink.commands, service.id, "still here").await;
    assert_eq!(received(&mut service.network.events).await.1, "still here");
}

#[tokio::test]
async fn a_check_joins_nothing_and_replaces_no_link() {
    let mut service = Service::start(TenantNetworkConfig { hosts_max: 1, ..limits() }, None).await;
    let own = config(&service.url, Publisher);
    let host = service.join_with(own.clone()).await;
    assert_eq!(check_uplink(own).await, UplinkStatus::Connected { clock_ahead: None });
    assert_contains(&failure(check_uplink(config(&service.url, Publisher)).await), "the tenant is full");
    send(&host.uplink.commands, service.id, "same link").await;
    assert_eq!(received(&mut service.network.events).await.1, "same link");
}

#[tokio::test]
async fn a_host_connects_again_after_the_tenant_has_restarted() {
    let mut service = Service::start(limits(), None).await;
    let mut host = service.join(Publisher).await;
    let old = service.id;
    service.restart();
    assert_eq!(down(&mut host.uplink.events).await, (old, LinkDownReason::Closed));
    assert_eq!(host.up().await, service.id);
    assert_eq!(service.up().await, (host.id, Publisher));
}

#[tokio::test]
async fn a_frame_for_an_earlier_link_is_not_sent_on_a_later_one() {
    let mut service = Service::start(limits(), None).await;
    let _viewer = service.join(Viewer).await;
    let mut host = service.join(Publisher).await;
    service.network.commands.send(NetworkCommand::Disconnect { peer: host.id, ban: None }).await.unwrap();
    assert_eq!(down(&mut service.network.events).await, (host.id, LinkDownReason::Asked));
    assert_eq!(down(&mut host.uplink.events).await.1, LinkDownReason::Closed);
    service.up().await;
    host.up().await;
    for (frame, links_seen) in [("old", 2), ("new", 3)] {
        let command = NetworkCommand::Send { to: host.id, frame: frame.into(), links_seen };
        service.network.commands.send(command).await.unwrap();
    }
    assert_eq!(received(&mut host.uplink.events).await.1, "new");
}

#[tokio::test]
async fn a_banned_peer_is_refused() {
    let mut service = Service::start(limits(), None).await;
    let mut host = service.join(Publisher).await;
    let ban = Some(Duration::from_secs(3600));
    service.network.commands.send(NetworkCommand::Disconnect { peer: host.id, ban }).await.unwrap();
    assert_contains(&host.failure().await, "violated the protocol");
}

#[tokio::test]
async fn a_host_that_has_banned_the_service_stays_away() {
    let mut service = Service::start(limits(), None).await;
    let mut banning = service.join(Publisher).await;
    let other = service.join(Publisher).await;
    let disconnect = |ban| NetworkCommand::Disconnect { peer: service.id, ban };
    banning.uplink.commands.send(disconnect(Some(Duration::from_secs(3600)))).await.unwrap();
    assert_eq!(down(&mut banning.uplink.events).await.1, LinkDownReason::Asked);
    assert_eq!(down(&mut service.network.events).await.0, banning.id);
    // Two pauses of the other host are longer than the first pause without a ban.
    let Peer { id, uplink: mut other } = other;
    for _ in 0..2 {
        other.commands.send(NetworkCommand::Disconnect { peer: service.id, ban: None }).await.unwrap();
        assert_eq!(down(&mut service.network.events).await.0, id);
        assert_eq!(service.up().await.0, id);
        down(&mut other.events).await;
        assert!(matches!(next(&mut other.events).await, NetworkEvent::Up { .. }));
    }
}

#[tokio::test]
async fn dropping_the_future_of_serve_ends_the_link() {
    let mut service = Service::start(limits(), None).await;
    let mut host = service.join(Publisher).await;
    service.drop_connections();
    assert_eq!(down(&mut service.network.events).await, (host.id, LinkDownReason::Asked));
    assert_eq!(down(&mut host.uplink.events).await.1, LinkDownReason::Closed);
}

#[tokio::test]
async fn a_host_that_ends_delivers_its_last_frame() {
    let mut service = Service::start(limits(), None).await;
    let Peer { id, uplink } = service.join(Publisher).await;
    send(&uplink.commands, service.id, "goodbye").await;
    drop((uplink.commands, uplink.events));
    assert_eq!(received(&mut service.network.events).await.1, "goodbye");
    assert_eq!(down(&mut service.network.events).await, (id, LinkDownReason::Closed));
    soon(uplink.task).await.unwrap();
    assert_eq!(service.network.acceptor.links(), 0);
}
