//! Handles libp2p's events.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use libp2p::core::ConnectedPoint;
use libp2p::core::transport::ListenerId;
use libp2p::swarm::{ConnectionError, ConnectionId, ListenError, SwarmEvent};
use libp2p::{identify, ping};
use tracing::{debug, warn};

use super::{ADDRESSES_MAX, Driver};
use crate::swarm::address::socket_address;
use crate::swarm::behaviour::{BehaviourEvent, run_id};
use crate::swarm::dial::{DenialReason, DialError, is_request_connection};
use crate::swarm::link::LinkDownReason;
use crate::swarm::neighbour::{LinkState, NeighbourConnection};
use crate::swarm::{NetworkEvent, substreams};
use gossip::PeerId;

/// Maximum number of characters of a remote agent that are reported. The host's name in it has up to 64.
const AGENT_CHARACTERS_MAX: usize = 128;

impl Driver {
    pub(super) fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour_event(event),
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.on_established(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                self.on_closed(peer_id, connection_id, cause);
            }
            SwarmEvent::OutgoingConnectionError { connection_id, error, .. } => {
                if let Some(attempt) = self.attempts.remove(&connection_id) {
                    self.dial_failed(attempt, DialError::from_swarm(error));
                }
            }
            SwarmEvent::IncomingConnectionError { send_back_addr, error, .. } => {
                if let Some(address) = socket_address(&send_back_addr) {
                    self.on_failed_handshake(address, &error);
                }
            }
            SwarmEvent::NewListenAddr { listener_id, address } => {
                let Some(address) = socket_address(&address) else { return };
                if let Some(listener) = self.listeners.iter_mut().find(|listener| listener.id == listener_id) {
                    listener.address.set_port(address.port());
                }
                self.addresses.send_modify(|addresses| learn(addresses, address));
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                let Some(address) = socket_address(&address) else { return };
                self.addresses.send_modify(|addresses| addresses.retain(|other| *other != address));
            }
            SwarmEvent::ListenerClosed { listener_id, reason: Err(error), .. }
            | SwarmEvent::ListenerError { listener_id, error } => self.on_listener_error(listener_id, &error),
            _ => {}
        }
    }

    fn on_behaviour_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Sync(substreams::ConnectionSubstreamEvent { connection, peer, event }) => {
                if let Ok(peer) = PeerId::try_from(peer) {
                    self.on_sync_event(peer, connection, event);
                }
            }
            BehaviourEvent::Ping(ping::Event { peer, connection, result }) => match (PeerId::try_from(peer), result) {
                (Ok(peer), Ok(rtt)) => self.on_pong(peer, connection, rtt),
                // A failed ping needs no action here, because the silence check notices a dead connection earlier.
                (peer, result) => debug!(?peer, ?result, "ping"),
            },
            BehaviourEvent::Identify(identify::Event::Received { connection_id, peer_id, info }) => {
                if let Ok(peer) = PeerId::try_from(peer_id) {
                    debug!(%peer, agent = ?info.agent_version, "identified");
                    self.on_run(peer, connection_id, run_id(&info.protocol_version));
                    if !info.protocols.contains(&substreams::PROTOCOL) {
                        self.on_other_version(peer, connection_id, &info.agent_version);
                    }
                }
            }
            BehaviourEvent::Identify(_) => {}
        }
    }

    fn on_established(&mut self, peer: libp2p::PeerId, id: ConnectionId, endpoint: &ConnectedPoint) {
        let (Ok(peer), Some(address)) = (PeerId::try_from(peer), socket_address(endpoint.get_remote_address())) else {
            self.swarm.close_connection(id);
            return;
        };
        let now = Instant::now();
        let dialed = endpoint.is_dialer();
        debug!(%peer, %address, dialed, "connected");
        if self.is_linked(&peer)
            && let Some(attempt) = self.attempts.remove(&id)
        {
            self.dial_failed(attempt, DialError::AlreadyUp { found: peer });
        }
        self.neighbours.entry(peer).or_default().connections.push(NeighbourConnection {
            id,
            address,
            dialed,
            since: now,
            received_at: now,
            inbound: None,
            outbound: None,
            closing: None,
            run: None,
        });
        self.settle(peer);
    }

    fn on_closed(&mut self, peer: libp2p::PeerId, id: ConnectionId, cause: Option<ConnectionError>) {
        let Ok(peer) = PeerId::try_from(peer) else { return };
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        let Some(connection) = neighbour.remove(id) else { return };
        debug!(%peer, address = %connection.address, ?cause, "disconnected");
        if neighbour.chosen == Some(id) {
            self.end_link(peer, LinkDownReason::from_cause(cause));
        }
        if let Some(attempt) = self.attempts.remove(&id) {
            let reason = if self.is_linked(&peer) {
                DialError::AlreadyUp { found: peer }
            } else {
                connection.closing.unwrap_or(DialError::Dropped)
            };
            self.dial_failed(attempt, reason);
        }
        self.settle(peer);
    }

    fn on_sync_event(&mut self, peer: PeerId, id: ConnectionId, event: substreams::SubstreamEvent) {
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        let Some(connection) = neighbour.connection(id) else { return };
        match event {
            substreams::SubstreamEvent::Opened(stream) => connection.outbound = Some(stream),
            substreams::SubstreamEvent::Accepted(stream) => {
                connection.inbound = Some(stream);
                // If the other peer has the smaller id, it picks the connection. Its new substream means that it has
                // picked this connection. So the previously picked connection is dead, even if we have not noticed that
                // yet.
                if peer < self.us
                    && let Some(before) = neighbour.chosen.filter(|before| *before != id)
                {
                    self.end_link(peer, LinkDownReason::Closed);
                    self.close_connection(peer, before, DialError::Dropped);
                }
            }
            // The connection stays open, so that the peer can tell its version. Nothing uses the connection, so it is closed later.
            substreams::SubstreamEvent::Unsupported => debug!(%peer, "the peer has another version"),
            substreams::SubstreamEvent::Failed(reason) => self.close_connection(peer, id, DialError::Other(reason)),
        }
        self.settle(peer);
    }

    /// Notes which run of the peer is at the other end of a connection, and closes the connections of its earlier runs.
    fn on_run(&mut self, peer: PeerId, id: ConnectionId, run: Option<u64>) {
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        let Some(connection) = neighbour.connection(id) else { return };
        connection.run = connection.run.or(run);
        let chosen = neighbour.chosen;
        for replaced in neighbour.of_replaced_runs() {
            if chosen == Some(replaced) {
                self.end_link(peer, LinkDownReason::Replaced);
            }
            self.close_connection(peer, replaced, DialError::Dropped);
        }
        self.settle(peer);
    }

    fn on_pong(&mut self, peer: PeerId, id: ConnectionId, rtt: Duration) {
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        let is_link = neighbour.chosen == Some(id) && matches!(neighbour.link, LinkState::Running(_));
        let Some(connection) = neighbour.connection(id) else { return };
        connection.received_at = Instant::now();
        if is_link && self.outbox.is_empty() {
            self.outbox.push(NetworkEvent::Rtt { peer, rtt });
        }
    }

    fn on_failed_handshake(&mut self, address: SocketAddr, error: &ListenError) {
        if matches!(error, ListenError::Transport(error) if is_request_connection(error)) {
            return;
        }
        debug!(%address, ?error, "incoming connection failed");
        let error = match error {
            ListenError::Transport(error) => error,
            ListenError::Denied { cause } => return self.warn_about_memory(&DenialReason::from_cause(cause)),
            _ => return,
        };
        let reason = DialError::from_transport(error);
        if let DialError::SameKey(conflict) = reason {
            return self.outbox.push(NetworkEvent::SameKey { address, conflict });
        }
        if matches!(reason, DialError::Secret | DialError::Untrusted(_))
            && self.complaints.is_due(address.ip(), Instant::now())
        {
            // The consumer logs an untrusted client, unless the same peer joins with another address.
            if reason == DialError::Secret {
                warn!(%address, "a peer at this address cannot join: {reason}");
            }
            self.outbox.push(NetworkEvent::HandshakeFailed { address, reason });
        }
    }

    /// Reports a peer that has the right secret, but another version of the protocol.
    fn on_other_version(&mut self, peer: PeerId, id: ConnectionId, agent: &str) {
        let connection = self.neighbours.get_mut(&peer).and_then(|neighbour| neighbour.connection(id));
        let Some(&mut NeighbourConnection { address, .. }) = connection else { return };
        if self.complaints.is_due(address.ip(), Instant::now()) {
            let agent: String = agent.chars().take(AGENT_CHARACTERS_MAX).collect();
            warn!(%address, agent, "a peer at this address has an incompatible version: upgrade the older one");
            self.outbox.push(NetworkEvent::OtherVersion { address, agent });
        }
    }

    fn on_listener_error(&mut self, id: ListenerId, error: &std::io::Error) {
        let Some(listener) = self.listeners.iter().find(|listener| listener.id == id) else { return };
        if self.complaints.is_due(listener.address.ip(), Instant::now()) {
            warn!(address = %listener.address, %error, "cannot accept connections on this address (--mesh-addr)");
        }
    }
}

fn learn(addresses: &mut Vec<SocketAddr>, address: SocketAddr) {
    if addresses.len() < ADDRESSES_MAX && !addresses.contains(&address) {
        addresses.push(address);
        addresses.sort_unstable();
    }
}
