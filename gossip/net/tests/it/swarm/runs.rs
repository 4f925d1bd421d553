//! Tests of several runs with one key.

use std::time::Duration;

use gossip_net::swarm::{Config, NetworkEvent};

use super::harness::{SwarmPeer, config};

#[tokio::test]
async fn a_run_that_dials_another_run_with_its_key_gets_the_same_conflict_as_that_run() {
    let settings = config();
    let mut first = SwarmPeer::with(settings.clone()).await;
    let mut second = SwarmPeer::with(settings).await;
    second.dial(first.address()).await;
    let conflict = |event| if let NetworkEvent::SameKey { conflict, .. } = event { Some(conflict) } else { None };
    let one = first.find("a conflict", conflict).await;
    let other = second.find("a conflict", conflict).await;
    assert_eq!((one.own, one.other), (other.other, other.own));
}

#[tokio::test]
async fn a_new_run_gets_the_link_of_an_earlier_run_that_has_not_closed_it() {
    let patient = || Config { silence_max: Duration::from_secs(3600), ..config() };
    // The peer with the smaller id picks the connection.
    let mut settings = [patient(), patient()];
    settings.sort_by_key(|setting| gossip::PeerId::try_from(setting.keypair.public()).unwrap());
    for (stays, returns) in [(0, 1), (1, 0)] {
        let mut peer = SwarmPeer::with(settings[stays].clone()).await;
        let mut earlier = SwarmPeer::with(settings[returns].clone()).await;
        earlier.link(&mut peer).await;
        let mut later = SwarmPeer::with(settings[returns].clone()).await;
        later.dial(peer.address()).await;
        assert_eq!(later.up().await, (peer.id(), true));
    }
}
