//! The channels between a mesh and the driver of its links. All drivers have the same events and commands.

use std::time::Duration;

use gossip::mesh::{DisconnectReason, Input, Output};
use gossip_net::swarm::{DialError, NetworkCommand, NetworkEvent};
use tokio::sync::mpsc;

/// Time for which the driver refuses a peer that violated the protocol.
const BAN: Duration = Duration::from_secs(60);

/// The channels to a driver. The driver closes all links when this value is dropped.
#[derive(Debug)]
pub(crate) struct Links {
    events: mpsc::Receiver<NetworkEvent>,
    commands: mpsc::Sender<NetworkCommand>,
    /// Number of links of which the mesh has learned.
    links_seen: u64,
}

impl Links {
    pub(crate) fn new(events: mpsc::Receiver<NetworkEvent>, commands: mpsc::Sender<NetworkCommand>) -> Self {
        Self { events, commands, links_seen: 0 }
    }

    /// Waits for an event. `None` if the driver has ended. Cancel safe.
    pub(crate) async fn event(&mut self) -> Option<NetworkEvent> {
        self.events.recv().await
    }

    /// The next event, without waiting.
    pub(crate) fn try_event(&mut self) -> Option<NetworkEvent> {
        self.events.try_recv().ok()
    }

    /// Converts an event to an input for the mesh. `None` if the mesh does not need it.
    pub(crate) fn input(&mut self, event: NetworkEvent) -> Option<Input> {
        match event {
            NetworkEvent::Up { peer, address, dialed } => {
                self.links_seen += 1;
                Some(Input::Up { peer, address, dialed })
            }
            NetworkEvent::PublisherUp { peer, address } => {
                self.links_seen += 1;
                Some(Input::PublisherUp { peer, address })
            }
            NetworkEvent::Down { peer, .. } => Some(Input::Down { peer }),
            NetworkEvent::Received { from, frame } => Some(Input::Received { from, frame }),
            NetworkEvent::Sent { to, bytes } => Some(Input::Sent { to, bytes }),
            NetworkEvent::Rtt { peer, rtt } => Some(Input::Rtt { peer, rtt }),
            NetworkEvent::DialFailed { peer, addresses, reason } => {
                Some(Input::DialFailed { peer, addresses, itself: matches!(reason, DialError::Itself) })
            }
            NetworkEvent::SameKey { .. } => Some(Input::Tick), // wakes the hub
            NetworkEvent::HandshakeFailed { .. } | NetworkEvent::OtherVersion { .. } => None,
        }
    }

    /// Converts an output of the mesh to a command for the driver. `None` if the output is for the hub.
    pub(crate) fn command(&self, output: Output) -> Option<NetworkCommand> {
        match output {
            Output::Dial { peer, addresses } => Some(NetworkCommand::Dial { peer, addresses }),
            Output::Send { to, frame } => Some(NetworkCommand::Send { to, frame, links_seen: self.links_seen }),
            Output::Disconnect { peer, why } => {
                let ban = match why {
                    DisconnectReason::Unwanted => None,
                    DisconnectReason::Misbehaved(_) => Some(BAN),
                };
                Some(NetworkCommand::Disconnect { peer, ban })
            }
            Output::Changed { .. } | Output::Life { .. } | Output::Forgotten { .. } | Output::Superseded { .. } => None,
        }
    }

    /// Sends a command to the driver. Does nothing once the driver has ended.
    pub(crate) async fn send(&self, command: NetworkCommand) {
        _ = self.commands.send(command).await;
    }

    /// Like [`Links::send`], but drops the command if the queue is full.
    pub(super) fn try_send(&self, command: NetworkCommand) {
        _ = self.commands.try_send(command);
    }
}
