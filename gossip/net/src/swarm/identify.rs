//! libp2p's identify protocol, without zones. The protocol tells each neighbour the address at which this peer sees it. The
//! zone of that address is the number of an interface of this host, and must not leave the host.

use std::task::{Context, Poll};

use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{PeerId, identify};

/// Removes the zone from the address of each connection, and leaves everything else to libp2p.
pub(super) struct Identify(pub(super) identify::Behaviour);

impl NetworkBehaviour for Identify {
    type ConnectionHandler = THandler<identify::Behaviour>;
    type ToSwarm = identify::Event;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_inbound_connection(connection, peer, local, &without_zone(remote))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port_use: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_outbound_connection(connection, peer, &without_zone(remote), role, port_use)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.0.on_swarm_event(event);
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, connection: ConnectionId, event: THandlerOutEvent<Self>) {
        self.0.on_connection_handler_event(peer, connection, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<identify::Event, THandlerInEvent<Self>>> {
        self.0.poll(cx)
    }
}

fn without_zone(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|part| !matches!(part, Protocol::Ip6zone(_))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::address::multiaddr;

    #[test]
    fn a_neighbour_learns_its_address_without_the_zone() {
        let address = multiaddr("[fe80::1%7]:4030".parse().unwrap());
        assert_eq!(without_zone(&address).to_string(), "/ip6/fe80::1/tcp/4030");
    }
}
