//! Queue of events that the consumer has not taken yet. With this queue, the driver never waits for the consumer.

use std::collections::VecDeque;

use super::NetworkEvent;
use gossip::PeerId;

/// Maximum number of dials whose result is not reported yet: running dials, and failed dials in the queue. Further dials are
/// dropped.
pub(super) const DIALS_MAX: usize = 768;

/// Maximum number of failed incoming handshakes and incompatible peers in the queue. Further ones are not reported.
const REFUSED_PEERS_MAX: usize = 16;

/// Events in the order in which they happened. The length of the queue is limited:
///
/// - It contains at most [`DIALS_MAX`] failed dials, and [`REFUSED_PEERS_MAX`] failed handshakes and incompatible peers.
/// - It contains at most one `Down` and one `Up` event for each peer. If a link ends before the consumer has received its `Up`
///   event, neither event is reported.
/// - A round trip time is added only if the queue is empty.
#[derive(Debug, Default)]
pub(super) struct EventOutbox {
    events: VecDeque<NetworkEvent>,
    dials: usize,
    refused_peers: usize,
}

impl EventOutbox {
    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Number of failed dials in the queue.
    pub(super) fn dials(&self) -> usize {
        self.dials
    }

    pub(super) fn push(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::HandshakeFailed { .. } | NetworkEvent::OtherVersion { .. } | NetworkEvent::SameKey { .. } => {
                if self.refused_peers >= REFUSED_PEERS_MAX {
                    return;
                }
                self.refused_peers += 1;
            }
            NetworkEvent::DialFailed { .. } => self.dials += 1,
            _ => {}
        }
        self.events.push_back(event);
    }

    pub(super) fn pop(&mut self) -> Option<NetworkEvent> {
        let event = self.events.pop_front()?;
        match event {
            NetworkEvent::HandshakeFailed { .. } | NetworkEvent::OtherVersion { .. } | NetworkEvent::SameKey { .. } => {
                self.refused_peers -= 1;
            }
            NetworkEvent::DialFailed { .. } => self.dials -= 1,
            _ => {}
        }
        Some(event)
    }

    /// Removes the `Up` event of a peer from the queue, so that the consumer never receives it.
    pub(super) fn retract_up(&mut self, of: PeerId) {
        self.events.retain(|event| !matches!(event, NetworkEvent::Up { peer, .. } if *peer == of));
    }
}
