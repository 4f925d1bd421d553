//! The TCP transport for libp2p. It dials with its own sockets, because libp2p has no option for the segment size.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Ready, ready};
use libp2p::core::transport::{DialOpts, ListenerId, TransportEvent};
use libp2p::{Multiaddr, Transport, TransportError, tcp};

use super::{MeshSocket, Paths};
use crate::swarm::address::{multiaddr, socket_address};
use crate::swarm::setup::HANDSHAKE_MAX;

/// Dials and accepts TCP connections, and does their path MTU probe.
pub(in crate::swarm) struct PathTransport {
    listeners: tcp::tokio::Transport,
    paths: Paths,
}

impl PathTransport {
    pub(in crate::swarm) fn new(paths: Paths) -> PathTransport {
        PathTransport { listeners: tcp::tokio::Transport::new(tcp::Config::default().nodelay(true)), paths }
    }
}

impl Transport for PathTransport {
    type Output = MeshSocket;
    type Error = io::Error;
    type ListenerUpgrade = BoxFuture<'static, io::Result<MeshSocket>>;
    type Dial = BoxFuture<'static, io::Result<MeshSocket>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.listeners.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.listeners.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, _: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        let valid = socket_address(&address).filter(|address| address.port() != 0 && !address.ip().is_unspecified());
        let address = valid.ok_or(TransportError::MultiaddrNotSupported(address))?;
        let paths = self.paths.clone();
        Ok(in_time(async move { paths.test(paths.connect(address).await?, address).await }).boxed())
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.listeners).poll(cx).map(|event| {
            let paths = self.paths.clone();
            with_remote_zone(event)
                .map_upgrade(|accepted| in_time(async move { paths.respond(accepted.await?.0.into()).await }).boxed())
        })
    }
}

async fn in_time(tested: impl Future<Output = io::Result<MeshSocket>>) -> io::Result<MeshSocket> {
    tokio::time::timeout(HANDSHAKE_MAX, tested).await?
}

type ListenerEvent = TransportEvent<Ready<io::Result<tcp::tokio::TcpStream>>, io::Error>;

/// Restores the zone of an incoming connection from a link-local address. libp2p's listener drops it.
fn with_remote_zone(event: ListenerEvent) -> ListenerEvent {
    let TransportEvent::Incoming { listener_id, upgrade, local_addr, send_back_addr } = event else { return event };
    let accepted = upgrade.into_inner();
    let remote = accepted.as_ref().ok().and_then(|socket| socket.0.peer_addr().ok());
    let send_back_addr = remote.map_or(send_back_addr, multiaddr);
    TransportEvent::Incoming { listener_id, upgrade: ready(accepted), local_addr, send_back_addr }
}
