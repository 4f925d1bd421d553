//! Takes incoming connections for requests out of libp2p's transport, as soon as their first byte has arrived. So their handshakes
//! do not count towards the limits for the handshakes of links.

use std::net::SocketAddr;

use libp2p::core::ConnectedPoint;
use tokio::sync::mpsc;

use super::HANDSHAKES_MAX;
use crate::swarm::address::socket_address;
use crate::swarm::path::MeshSocket;
use crate::swarm::setup::{HandedOver, REQUEST_PREFACE};

/// Gives incoming connections to the request service.
#[derive(Clone)]
pub(in crate::swarm) struct ConnectionAcceptor(mpsc::Sender<(MeshSocket, SocketAddr)>);

impl ConnectionAcceptor {
    /// The acceptor, and the queue for the request service.
    pub(in crate::swarm) fn new() -> (ConnectionAcceptor, mpsc::Receiver<(MeshSocket, SocketAddr)>) {
        let (accepted, sockets) = mpsc::channel(HANDSHAKES_MAX);
        (ConnectionAcceptor(accepted), sockets)
    }

    /// Takes a new connection if it is for requests, and returns all others unread. A connection for requests is closed if too
    /// many already wait.
    pub(in crate::swarm) async fn filter(
        self,
        socket: MeshSocket,
        endpoint: ConnectedPoint,
    ) -> Result<MeshSocket, HandedOver> {
        let ConnectedPoint::Listener { send_back_addr, .. } = endpoint else { return Ok(socket) };
        if socket.peek().await != Some(REQUEST_PREFACE[0]) {
            return Ok(socket);
        }
        if let Some(address) = socket_address(&send_back_addr) {
            let _ = self.0.try_send((socket, address));
        }
        Err(HandedOver)
    }
}
