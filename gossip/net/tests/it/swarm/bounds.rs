//! Tests that memory is bounded, whatever a neighbour or the consumer of events does.

use bytes::Bytes;
use gossip_net::swarm::{DialError, FRAME_BYTES_MAX, LinkDownReason, NetworkCommand, NetworkEvent};

use super::harness::{SwarmPeer, within};

/// Maximum number of bytes that can wait between a sender and a consumer that does not read: in the event queue, in Yamux's
/// window, in the frames that the link is handling, and in TCP's buffers.
const HELD_BYTES_MAX: usize = 32 * FRAME_BYTES_MAX + (4 << 20) + 2 * FRAME_BYTES_MAX + (8 << 20);

#[tokio::test]
async fn a_neighbour_that_does_not_read_stops_only_the_sender() {
    let (mut a, mut b) = SwarmPeer::pair().await;
    let frame = Bytes::from(vec![1; FRAME_BYTES_MAX / 2]);
    a.send(b.id(), frame.clone()).await;
    let mut given = 1;
    let mut written = 0;
    let mut pings_since = 0;
    // If ten pings get a response and no frame is written in the meantime, the sender is blocked although the link is alive.
    while pings_since < 10 {
        match within("an event", a.swarm.events.recv()).await.unwrap() {
            NetworkEvent::Sent { bytes, .. } => {
                (written, pings_since) = (written + bytes, 0);
                a.send(b.id(), frame.clone()).await;
                given += 1;
            }
            NetworkEvent::Rtt { .. } => pings_since += 1,
            event => panic!("{event:?}"),
        }
        assert!(written < HELD_BYTES_MAX, "{written} bytes were written to a peer that does not read");
    }
    // The driver still executes commands.
    let mut c = SwarmPeer::new().await;
    b.dial(c.address()).await;
    assert_eq!(c.up().await, (b.id(), false));
    // No frame was lost.
    for _ in 0..given {
        let came = b
            .find("a frame", |event| if let NetworkEvent::Received { frame, .. } = event { Some(frame) } else { None });
        assert_eq!(came.await, frame);
    }
}

#[tokio::test]
async fn sending_frames_that_are_too_large_or_too_many_ends_the_link() {
    let cases = [
        vec![Bytes::from(vec![0; FRAME_BYTES_MAX + 1])],
        vec![Bytes::from(vec![0; FRAME_BYTES_MAX]); 64], // all at once, without waiting for `Sent`
    ];
    for frames in cases {
        let (mut a, b) = SwarmPeer::pair().await;
        for frame in frames {
            a.send(b.id(), frame).await;
        }
        let reason =
            a.find("down", |event| if let NetworkEvent::Down { reason, .. } = event { Some(reason) } else { None });
        assert_eq!(reason.await, LinkDownReason::Overrun);
    }
}

#[tokio::test]
async fn a_consumer_that_does_not_read_does_not_stop_the_driver() {
    let mut deaf = SwarmPeer::new().await;
    let nobody = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    for _ in 0..1_000 {
        deaf.dial(nobody).await;
    }
    // Links that go down before the consumer reads cause no events.
    for _ in 0..20 {
        let mut peer = SwarmPeer::new().await;
        peer.dial(deaf.address()).await;
        assert_eq!(peer.up().await, (deaf.id(), true));
        peer.shutdown.cancel();
        within("the end of the driver", peer.swarm.task).await.unwrap();
    }
    let mut last = SwarmPeer::new().await;
    last.dial(deaf.address()).await;
    assert_eq!(last.up().await, (deaf.id(), true));
    let mut failed = 0;
    let mut up = std::collections::BTreeSet::new();
    while !up.contains(&last.id()) {
        match deaf.event().await {
            NetworkEvent::DialFailed { reason, .. } => {
                assert!(matches!(reason, DialError::Refused | DialError::Denied(_)), "{reason:?}");
                failed += 1;
            }
            NetworkEvent::Up { peer, .. } => assert!(up.insert(peer), "up twice"),
            NetworkEvent::Down { peer, .. } => assert!(up.remove(&peer), "down without up"),
            event => panic!("{event:?}"),
        }
    }
    assert!(failed <= 768 + 32, "{failed} failed dials were kept");
    deaf.tell(NetworkCommand::Disconnect { peer: last.id(), ban: None }).await;
    deaf.find("down", |event| matches!(event, NetworkEvent::Down { peer, .. } if peer == last.id()).then_some(()))
        .await;
}

#[tokio::test]
async fn a_dial_causes_one_event_even_if_its_link_ends_before_the_consumer_reads() {
    let mut deaf = SwarmPeer::new().await;
    let nobody = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    // Fills the event channel. Further events then wait in the driver.
    for _ in 0..deaf.swarm.events.max_capacity() {
        deaf.dial(nobody).await;
    }
    within("a full channel", async {
        while deaf.swarm.events.capacity() > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    let mut waiting = std::collections::BTreeSet::new();
    for _ in 0..5 {
        let mut peer = SwarmPeer::new().await;
        deaf.dial(peer.address()).await;
        assert_eq!(peer.up().await, (deaf.id(), false));
        waiting.insert(peer.address());
        peer.shutdown.cancel();
        within("the end of the driver", peer.swarm.task).await.unwrap();
    }
    while !waiting.is_empty() {
        match deaf.event().await {
            NetworkEvent::DialFailed { addresses, .. } if addresses == [nobody] => {}
            NetworkEvent::DialFailed { addresses, .. } => {
                assert!(waiting.remove(&addresses[0]), "{addresses:?} failed twice");
            }
            NetworkEvent::Up { address, dialed: true, .. } => {
                assert!(waiting.remove(&address), "{address} is up again");
            }
            NetworkEvent::Down { .. } => {}
            event => panic!("{event:?}"),
        }
    }
}
