//! Tests of links: they come up, carry frames, stay up, and go down.

use std::time::Duration;

use bytes::Bytes;
use gossip_net::swarm::{DialError, FRAME_BYTES_MAX, LinkDownReason, NetworkCommand, NetworkEvent};

use super::harness::{CuttableConnection, SwarmPeer, config, within};

#[tokio::test]
async fn frames_of_any_size_arrive_whole_and_in_order() {
    let (mut a, mut b) = SwarmPeer::pair().await;
    let frames: Vec<Bytes> = [0, 1, 100, 70_000, 3, 16_384, 0, FRAME_BYTES_MAX, 5]
        .into_iter()
        .enumerate()
        .map(|(i, bytes)| Bytes::from(vec![i as u8; bytes]))
        .collect();
    for frame in &frames {
        a.send(b.id(), frame.clone()).await;
    }
    for want in &frames {
        match b.event().await {
            NetworkEvent::Received { from, frame } => {
                assert_eq!((from, frame.len(), &frame), (a.id(), want.len(), want));
            }
            event => panic!("{event:?}"),
        }
    }
    let total: usize = frames.iter().map(Bytes::len).sum();
    let mut sent = 0;
    while sent < total {
        sent +=
            a.find("sent", |event| if let NetworkEvent::Sent { bytes, .. } = event { Some(bytes) } else { None }).await;
    }
    assert_eq!(sent, total, "`Sent` reports the length of all frames");
}

/// If the streams in both directions are full, they must not wait for each other, see
/// <https://github.com/libp2p/rust-libp2p/issues/5410>.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sending_much_data_in_both_directions_does_not_deadlock() {
    for frame_bytes in [64 * 1024, FRAME_BYTES_MAX] {
        let (mut a, mut b) = SwarmPeer::pair().await;
        let to_a = a.id();
        let to_b = b.id();
        let (sent, came) = within("the data", async {
            tokio::join!(
                exchange(&mut a, to_b, frame_bytes, BULK_BYTES),
                exchange(&mut b, to_a, frame_bytes, BULK_BYTES)
            )
        })
        .await;
        assert_eq!((sent, came), (BULK_BYTES, BULK_BYTES));
    }
}

const BULK_BYTES: usize = 64 << 20;

/// Sends frames in the same way as the mesh: if too many bytes are not written yet, it waits before it sends the next frame.
/// Returns the number of bytes received.
async fn exchange(peer: &mut SwarmPeer, to: gossip::PeerId, frame_bytes: usize, bytes: usize) -> usize {
    let frame = Bytes::from(vec![7; frame_bytes]);
    let mut given = 0;
    let mut written = 0;
    let mut came = 0;
    while written < bytes || came < bytes {
        while given < bytes && given - written < FRAME_BYTES_MAX {
            peer.send(to, frame.clone()).await;
            given += frame.len();
        }
        match peer.swarm.events.recv().await.unwrap() {
            NetworkEvent::Sent { bytes, .. } => written += bytes,
            NetworkEvent::Received { frame, .. } => came += frame.len(),
            NetworkEvent::Rtt { .. } => {}
            event => panic!("{event:?}"),
        }
    }
    came
}

#[tokio::test]
async fn peers_that_dial_each_other_at_once_get_one_link() {
    for round in 0..20 {
        let mut a = SwarmPeer::new().await;
        let mut b = SwarmPeer::new().await;
        let to_a = a.address();
        let to_b = b.address();
        // Dial with and without the peer's id. In some rounds one side dials twice, as it does for a name with several
        // addresses.
        let peer = (round % 2 == 0).then_some(b.id());
        a.tell(NetworkCommand::Dial { peer, addresses: vec![to_b] }).await;
        b.dial(to_a).await;
        if round % 3 == 0 {
            b.dial(to_a).await;
        }
        let is_up = |event| if let NetworkEvent::Up { peer, .. } = event { Some(peer) } else { None };
        assert_eq!((a.find("up", is_up).await, b.find("up", is_up).await), (b.id(), a.id()), "round {round}");
        a.send(b.id(), "from a").await;
        b.send(a.id(), "from b").await;
        for peer in [&mut a, &mut b] {
            let only_dials = |event| match event {
                NetworkEvent::Received { frame, .. } => Some(frame),
                NetworkEvent::DialFailed { .. } | NetworkEvent::Rtt { .. } | NetworkEvent::Sent { .. } => None,
                event => panic!("round {round}: {event:?}"),
            };
            assert!(peer.find("a frame", only_dials).await.starts_with(b"from "));
            let mut pings = 0;
            let quiet_after = |event| match event {
                NetworkEvent::Rtt { .. } => (pings += 1, (pings == 10).then_some(())).1,
                NetworkEvent::DialFailed { .. } | NetworkEvent::Sent { .. } => None,
                event => panic!("round {round}: {event:?}"),
            };
            peer.find("ten pings", quiet_after).await;
        }
    }
}

#[tokio::test]
async fn a_frame_that_was_made_before_a_link_began_is_not_sent_on_it() {
    let (a, mut b) = SwarmPeer::pair().await;
    for (frame, links_seen) in [("for an earlier link", 0), ("for this link", 1)] {
        a.tell(gossip_net::swarm::NetworkCommand::Send { to: b.id(), frame: frame.into(), links_seen }).await;
    }
    let received = |event| if let NetworkEvent::Received { frame, .. } = event { Some(frame) } else { None };
    assert_eq!(b.find("a frame", received).await, "for this link");
}

#[tokio::test]
async fn an_idle_link_stays_up() {
    let config = || gossip_net::swarm::Config { silence_max: Duration::from_secs(1), ..config() };
    let mut a = SwarmPeer::with(config()).await;
    let mut b = SwarmPeer::with(config()).await;
    a.link(&mut b).await;
    // 60 pings at intervals of 20 ms take longer than `silence_max`.
    a.stays_quiet(60).await;
    b.stays_quiet(60).await;
}

#[tokio::test]
async fn the_exit_of_a_peer_is_noticed_at_once_and_it_can_reconnect() {
    let (mut a, mut b) = SwarmPeer::pair().await;
    b.shutdown.cancel();
    within("the end of the driver", &mut b.swarm.task).await.unwrap();
    assert!(matches!(a.event().await, NetworkEvent::Down { peer, reason: LinkDownReason::Closed } if peer == b.id()));
    let mut again = SwarmPeer::new().await;
    again.link(&mut a).await;
    drop(again.swarm.commands);
    within("the end of a driver without command senders", again.swarm.task).await.unwrap();
    assert!(matches!(a.event().await, NetworkEvent::Down { reason: LinkDownReason::Closed, .. }));
}

#[tokio::test]
async fn a_disconnect_command_ends_the_link_on_both_sides() {
    let (mut a, mut b) = SwarmPeer::pair().await;
    a.tell(NetworkCommand::Disconnect { peer: b.id(), ban: None }).await;
    assert!(matches!(a.event().await, NetworkEvent::Down { reason: LinkDownReason::Asked, .. }));
    assert!(matches!(b.event().await, NetworkEvent::Down { reason: LinkDownReason::Closed, .. }));
    b.link(&mut a).await;
}

#[tokio::test]
async fn a_closed_connection_is_noticed_at_once_on_both_sides() {
    let mut a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let cable = CuttableConnection::to(b.address()).await;
    a.dial(cable.address).await;
    assert_eq!((a.up().await, b.up().await), ((b.id(), true), (a.id(), false)));
    drop(cable); // closes its sockets, as the system does for a process that is killed
    for peer in [&mut a, &mut b] {
        assert!(matches!(peer.event().await, NetworkEvent::Down { reason: LinkDownReason::Closed, .. }));
    }
    a.link(&mut b).await;
}

#[tokio::test]
async fn a_cut_cable_is_noticed_on_both_sides() {
    let config = || gossip_net::swarm::Config { silence_max: Duration::from_millis(500), ..config() };
    let mut a = SwarmPeer::with(config()).await;
    let mut b = SwarmPeer::with(config()).await;
    let cable = CuttableConnection::to(b.address()).await;
    a.dial(cable.address).await;
    assert_eq!((a.up().await, b.up().await), ((b.id(), true), (a.id(), false)));
    cable.cut();
    for peer in [&mut a, &mut b] {
        assert!(matches!(peer.event().await, NetworkEvent::Down { reason: LinkDownReason::Silent, .. }));
    }
    // The side that was dialled can set up a new link over another path.
    b.link(&mut a).await;
}

#[tokio::test]
async fn a_peer_that_reconnects_before_its_silence_is_noticed_gets_a_new_link() {
    let config = || gossip_net::swarm::Config { silence_max: Duration::from_secs(2), ..config() };
    for dead_side_dials in [true, false] {
        let mut a = SwarmPeer::with(config()).await;
        let mut b = SwarmPeer::with(config()).await;
        let cable = CuttableConnection::to(b.address()).await;
        a.dial(cable.address).await;
        assert_eq!((a.up().await, b.up().await), ((b.id(), true), (a.id(), false)));
        cable.cut();
        let (from, to) = if dead_side_dials { (&a, &b) } else { (&b, &a) };
        from.dial(to.address()).await;
        for peer in [&mut a, &mut b] {
            let down = |event| matches!(event, NetworkEvent::Down { .. }).then_some(());
            peer.find("down", down).await;
            let up = |event| matches!(event, NetworkEvent::Up { .. }).then_some(());
            peer.find("up again", up).await;
        }
    }
}

#[tokio::test]
async fn many_peers_that_join_at_once_all_get_a_link_after_some_retries() {
    let mut hub = SwarmPeer::new().await;
    let mut others = Vec::new();
    for _ in 0..40 {
        let other = SwarmPeer::new().await;
        other.dial(hub.address()).await;
        others.push(other);
    }
    for other in &mut others {
        // All peers have the same IP address here, and the number of pending handshakes with one address is limited. So some
        // dials fail at first.
        while let NetworkEvent::DialFailed { reason, .. } = other.event().await {
            assert_eq!(reason, DialError::Dropped);
            other.dial(hub.address()).await;
        }
    }
    let mut up = std::collections::BTreeSet::new();
    while up.len() < others.len() {
        assert!(up.insert(hub.up().await.0));
    }
}

#[tokio::test]
async fn a_dead_neighbour_does_not_prevent_the_shutdown() {
    let mut a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let cable = CuttableConnection::to(b.address()).await;
    a.dial(cable.address).await;
    assert_eq!((a.up().await, b.up().await), ((b.id(), true), (a.id(), false)));
    cable.cut();
    a.shutdown.cancel();
    within("the end of the driver", &mut a.swarm.task).await.unwrap();
    // The side that was dialled must be able to shut down too.
    b.shutdown.cancel();
    within("the end of the driver", &mut b.swarm.task).await.unwrap();
}
