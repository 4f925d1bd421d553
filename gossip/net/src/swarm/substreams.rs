//! The libp2p protocol `/scope/sync/3`. This module opens and accepts substreams, and reports the connection of each
//! substream. [`link`](super::link) reads and writes the frames.
//!
//! The crate `libp2p-stream` is not used, because it does not report the connection of a substream, and opens
//! substreams on a random connection.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::ReadyUpgrade;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::swarm::behaviour::FromSwarm;
use libp2p::swarm::handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound};
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, NetworkBehaviour, NotifyHandler, Stream,
    StreamProtocol, StreamUpgradeError, SubstreamProtocol, ToSwarm,
};

use gossip::PeerId;

/// Name and version of the protocol between neighbours. A peer with another version is refused.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/scope/sync/3");

/// An event about a substream.
#[derive(Debug)]
pub(super) enum SubstreamEvent {
    /// The substream that we requested is open. We write to it.
    Opened(Stream),
    /// The other side opened a substream. We read from it.
    Accepted(Stream),
    /// The other side does not speak this protocol.
    Unsupported,
    /// Our substream could not be opened.
    Failed(String),
}

/// A [`SubstreamEvent`] with its connection.
#[derive(Debug)]
pub(super) struct ConnectionSubstreamEvent {
    pub(super) connection: ConnectionId,
    pub(super) peer: libp2p::PeerId,
    pub(super) event: SubstreamEvent,
}

/// Opens and accepts substreams.
#[derive(Default)]
pub(super) struct SubstreamBehaviour {
    outputs: VecDeque<ToSwarm<ConnectionSubstreamEvent, OpenSubstream>>,
}

/// Command to the handler of a connection: open our substream.
#[derive(Debug)]
pub(super) struct OpenSubstream;

impl SubstreamBehaviour {
    /// Opens our substream on a connection. Must be called only once for each connection.
    pub(super) fn open(&mut self, peer: PeerId, connection: ConnectionId) {
        let handler = NotifyHandler::One(connection);
        self.outputs.push_back(ToSwarm::NotifyHandler { peer_id: peer.into(), handler, event: OpenSubstream });
    }
}

impl NetworkBehaviour for SubstreamBehaviour {
    type ConnectionHandler = SubstreamHandler;
    type ToSwarm = ConnectionSubstreamEvent;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: libp2p::PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<SubstreamHandler, ConnectionDenied> {
        Ok(SubstreamHandler::default())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: libp2p::PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<SubstreamHandler, ConnectionDenied> {
        Ok(SubstreamHandler::default())
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, peer: libp2p::PeerId, connection: ConnectionId, event: SubstreamEvent) {
        self.outputs.push_back(ToSwarm::GenerateEvent(ConnectionSubstreamEvent { connection, peer, event }));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<ConnectionSubstreamEvent, OpenSubstream>> {
        // No waker is needed, because the driver polls the swarm again after each call that adds an output.
        self.outputs.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// The protocol on one connection.
#[derive(Default)]
pub(super) struct SubstreamHandler {
    open: bool,
    accepted: bool,
    /// At most two events: the substream that the other side opened, and the result of opening our own.
    events: VecDeque<SubstreamEvent>,
}

type Protocol = ReadyUpgrade<StreamProtocol>;

impl ConnectionHandler for SubstreamHandler {
    type FromBehaviour = OpenSubstream;
    type ToBehaviour = SubstreamEvent;
    type InboundProtocol = Protocol;
    type OutboundProtocol = Protocol;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<Protocol> {
        SubstreamProtocol::new(ReadyUpgrade::new(PROTOCOL), ())
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Protocol, (), SubstreamEvent>> {
        if let Some(event) = self.events.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(event));
        }
        if std::mem::take(&mut self.open) {
            let protocol = self.listen_protocol();
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        Poll::Pending
    }

    fn on_behaviour_event(&mut self, OpenSubstream: OpenSubstream) {
        self.open = true;
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Protocol, Protocol>) {
        let event = match event {
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol, .. }) => {
                SubstreamEvent::Opened(protocol)
            }
            // Further substreams are dropped, which resets them.
            ConnectionEvent::FullyNegotiatedInbound(_) if self.accepted => return,
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, .. }) => {
                self.accepted = true;
                SubstreamEvent::Accepted(protocol)
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { error, .. }) => match error {
                StreamUpgradeError::NegotiationFailed => SubstreamEvent::Unsupported,
                error => SubstreamEvent::Failed(error.to_string()),
            },
            _ => return,
        };
        self.events.push_back(event);
    }
}
