//! Decides which connections to accept. A peer needs an ed25519 key, and the number of neighbours is limited. There are also
//! limits for each remote host: how many of our neighbours may have its address, and how many of its handshakes may be
//! pending. Without the limits for each host, one host could create many keys, and use up the connections that other hosts
//! need.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr};
use std::task::{Context, Poll};

use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::swarm::behaviour::FromSwarm;
use libp2p::swarm::dummy::ConnectionHandler;
use libp2p::swarm::{ConnectionDenied, ConnectionId, NetworkBehaviour, ToSwarm};

use super::address::socket_address;
use super::dial::DenialReason;
use gossip::PeerId;
use limits::network;

/// Maximum number of pending handshakes with one remote host. A handshake takes only milliseconds. A host with more pending
/// handshakes probably tries to lock out other hosts.
const HANDSHAKES_PER_HOST_MAX: usize = 16;

/// Maximum number of neighbours in one [`network`]. Loopback addresses are not limited. A peer chooses at
/// most 8 neighbours. All of them may be in one IPv6 network or behind one IPv4 address, so the limit is not lower than 8.
const LINKS_PER_NETWORK_MAX: usize = 16;

/// Denies connections that exceed a limit.
pub(super) struct AdmissionBehaviour {
    links_max: usize,
    /// The neighbours, each with the [`network`] of its first connection.
    peers: HashMap<libp2p::PeerId, IpAddr>,
    /// The pending incoming handshakes, each with the [`network`] of its remote host. Their number is bounded by the limit
    /// of pending connections.
    handshakes: HashMap<ConnectionId, IpAddr>,
}

impl AdmissionBehaviour {
    pub(super) fn new(links_max: usize) -> AdmissionBehaviour {
        AdmissionBehaviour { links_max, peers: HashMap::new(), handshakes: HashMap::new() }
    }

    fn admit(&self, peer: libp2p::PeerId, remote: &Multiaddr) -> Result<ConnectionHandler, ConnectionDenied> {
        PeerId::try_from(peer).map_err(ConnectionDenied::new)?;
        if self.peers.contains_key(&peer) {
            return Ok(ConnectionHandler);
        }
        if self.peers.len() >= self.links_max {
            return Err(ConnectionDenied::new(DenialReason::LinksMax(self.links_max)));
        }
        if let Some(host) =
            socket_address(remote).map(|address| network(address.ip())).filter(|host| !host.is_loopback())
            && self.peers.values().filter(|other| **other == host).count() >= LINKS_PER_NETWORK_MAX
        {
            let text = format!("there are already {LINKS_PER_NETWORK_MAX} neighbours at {host}");
            return Err(ConnectionDenied::new(DenialReason::Limit(text)));
        }
        Ok(ConnectionHandler)
    }

    fn admit_handshake(&mut self, connection: ConnectionId, host: IpAddr) -> Result<(), ConnectionDenied> {
        let host = network(host);
        if self.handshakes.values().filter(|other| **other == host).count() >= HANDSHAKES_PER_HOST_MAX {
            let text = format!("{HANDSHAKES_PER_HOST_MAX} handshakes with {host} are already pending");
            return Err(ConnectionDenied::new(DenialReason::Limit(text)));
        }
        self.handshakes.insert(connection, host);
        Ok(())
    }
}

impl NetworkBehaviour for AdmissionBehaviour {
    type ConnectionHandler = ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        socket_address(remote).map_or(Ok(()), |remote| self.admit_handshake(connection, remote.ip()))
    }

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: libp2p::PeerId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<ConnectionHandler, ConnectionDenied> {
        self.handshakes.remove(&connection);
        self.admit(peer, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: libp2p::PeerId,
        remote: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<ConnectionHandler, ConnectionDenied> {
        self.admit(peer, remote)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(established) => {
                let host =
                    socket_address(established.endpoint.get_remote_address()).map(|address| network(address.ip()));
                self.peers.entry(established.peer_id).or_insert(host.unwrap_or(Ipv4Addr::UNSPECIFIED.into()));
            }
            FromSwarm::ConnectionClosed(closed) if closed.remaining_established == 0 => {
                self.peers.remove(&closed.peer_id);
            }
            FromSwarm::ListenFailure(failure) => {
                self.handshakes.remove(&failure.connection_id);
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, _: libp2p::PeerId, _: ConnectionId, never: Infallible) {
        match never {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Infallible, Infallible>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use libp2p::core::ConnectedPoint;
    use libp2p::swarm::behaviour::ConnectionEstablished;

    use super::*;
    use crate::swarm::address::multiaddr;

    #[test]
    fn the_number_of_neighbours_of_one_host_is_limited() {
        let mut admission = AdmissionBehaviour::new(64);
        let key = || libp2p_identity::Keypair::generate_ed25519().public().to_peer_id();
        let known = key();
        assert!(connect(&mut admission, known, "10.0.0.3"));
        let cases = [
            ("10.0.0.1", 20, LINKS_PER_NETWORK_MAX),
            ("::ffff:10.0.0.1", 1, 0),
            ("10.0.0.2", 1, 1),
            ("2001:db8::1", 20, LINKS_PER_NETWORK_MAX),
            ("2001:db8::ffff:2", 1, 0),
            ("127.0.0.1", 20, 20),
            ("::1", 20, 10), // then there are `links_max` neighbours
        ];
        for (host, keys, want) in cases {
            let admitted = (0..keys).filter(|_| connect(&mut admission, key(), host)).count();
            assert_eq!(admitted, want, "{host}");
        }
        assert!(connect(&mut admission, known, "10.0.0.1"), "a known neighbour may connect again from any address");
    }

    fn connect(admission: &mut AdmissionBehaviour, peer: libp2p::PeerId, host: &str) -> bool {
        let address = multiaddr((host.parse::<IpAddr>().unwrap(), 4030).into());
        let role_override = Endpoint::Dialer;
        let port_use = PortUse::New;
        let is_admitted = admission.admit(peer, &address).is_ok();
        if is_admitted {
            admission.on_swarm_event(FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id: peer,
                connection_id: ConnectionId::new_unchecked(1),
                endpoint: &ConnectedPoint::Dialer { address, role_override, port_use },
                failed_addresses: &[],
                other_established: 0,
            }));
        }
        is_admitted
    }

    #[test]
    fn the_number_of_pending_handshakes_of_one_host_is_limited() {
        let mut admission = AdmissionBehaviour::new(1);
        let mut next = 0;
        let mut admit = |admission: &mut AdmissionBehaviour, host: &str| {
            next += 1;
            admission.admit_handshake(ConnectionId::new_unchecked(next), host.parse().unwrap()).is_ok()
        };
        for host in ["10.0.0.1", "2001:db8::1"] {
            let admitted = (0..100).filter(|_| admit(&mut admission, host)).count();
            assert_eq!(admitted, HANDSHAKES_PER_HOST_MAX, "{host}");
        }
        let cases = [
            ("10.0.0.1", false),
            ("::ffff:10.0.0.1", false),
            ("10.0.0.2", true),
            ("2001:db8::ffff:2", false),
            ("2001:db8:0:1::1", true),
        ];
        for (host, want) in cases {
            assert_eq!(admit(&mut admission, host), want, "{host}");
        }
        admission.handshakes.remove(&ConnectionId::new_unchecked(1));
        assert!(admit(&mut admission, "10.0.0.1"));
    }
}
