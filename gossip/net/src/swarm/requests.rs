//! Streams of bytes between any two peers. They carry requests, for example to stop a container on another host.
//!
//! A peer opens a connection to another one when it needs the first stream, and closes it some time after the last stream has
//! ended. These connections are separate from those for replication, so neither their number nor a slow reader affects
//! replication. They use the same port and the same keys, but begin with other bytes, see [`handshake`].
//!
//! If the other peer cannot be dialled, it is asked to [dial back](dial_back). So a request works if one of the two peers can
//! dial the other one.
//!
//! ```text
//!  RequestOpener::open ──▶ ConnectionTask ══ TCP, Noise, Yamux ══ ConnectionTask ──▶ IncomingRequestStream
//!                          opens streams                          accepts streams
//! ```

mod check;
mod connection;
mod dial_back;
mod dialer;
mod handover;
mod handshake;
mod limits;
mod opener;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::debug;

pub use check::{PeerCheck, RemoteTime};
use connection::ConnectionTask;
pub use dial_back::{DialBackCall, DialBackCalls};
use dialer::RequestDialer;
pub(super) use handover::ConnectionAcceptor;
use handshake::{AuthenticatedConnection, Purpose};
use limits::{ConnectionLimits, STREAMS_MAX, SharedLimits};
pub use opener::{RequestOpener, RequestStreamError};

use super::path::{MeshSocket, Paths};
use super::{Config, SwarmStartError};
use crate::streams::{NetworkLimit, RequestStream};
use crate::swarm::transport::mesh_noise::MeshNoise;
use gossip::PeerId;

/// Maximum number of pending handshakes of connections that other peers have dialled.
const HANDSHAKES_MAX: usize = 256;

/// Maximum number of connections on which other peers open streams.
const CONNECTIONS_MAX: usize = 128;

/// A stream that another peer has opened.
#[derive(Debug)]
pub struct IncomingRequestStream {
    /// The peer. It has proven that it has the private key of this id.
    pub peer: PeerId,
    /// Remote address of the connection. If the peer has dialled, the port is not the one on which it listens.
    pub address: SocketAddr,
    /// The stream.
    pub stream: RequestStream,
}

/// Accepts connections for requests.
pub(super) struct RequestService {
    noise: MeshNoise,
    /// Connections that other peers have dialled, before their handshake.
    sockets: mpsc::Receiver<(MeshSocket, SocketAddr)>,
    /// Connections on which other peers will open streams, whichever side has dialled.
    connections: mpsc::Receiver<AuthenticatedConnection>,
    opener: RequestOpener,
    incoming: mpsc::Sender<IncomingRequestStream>,
    idle_max: Duration,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// The parts of the request service.
pub(super) struct RequestParts {
    pub(super) service: RequestService,
    /// Takes connections from libp2p's transport.
    pub(super) acceptor: ConnectionAcceptor,
    pub(super) opener: RequestOpener,
    pub(super) incoming: mpsc::Receiver<IncomingRequestStream>,
}

impl RequestService {
    /// A service that ends when `stop` is cancelled. `own_addresses` are the addresses that this peer listens on.
    pub(super) fn create(
        config: &Config,
        us: PeerId,
        own_addresses: watch::Receiver<Vec<SocketAddr>>,
        paths: Paths,
        stop: CancellationToken,
    ) -> Result<RequestParts, SwarmStartError> {
        let noise = MeshNoise::new(&config.keypair, config.secret.as_ref())
            .map_err(|error| SwarmStartError::Noise(error.to_string()))?;
        let (acceptor, sockets) = ConnectionAcceptor::new();
        let (to_serve, connections) = mpsc::channel(CONNECTIONS_MAX);
        // There is room for all streams that can be open at the same time, so a burst of requests is not refused.
        let (incoming_out, incoming) = mpsc::channel(STREAMS_MAX);
        let tasks = TaskTracker::new();
        let idle_max = config.request_idle_max;
        let dialer = RequestDialer { noise: noise.clone(), own_addresses, paths };
        let opener = RequestOpener::new(us, dialer, to_serve, idle_max, tasks.clone(), stop.clone());
        let service = RequestService {
            noise,
            sockets,
            connections,
            opener: opener.clone(),
            incoming: incoming_out,
            idle_max,
            tasks,
            stop,
        };
        Ok(RequestParts { service, acceptor, opener, incoming })
    }

    /// Runs until the service is stopped and all its connections are closed.
    pub(super) async fn run(mut self) {
        let handshakes = NetworkLimit::new(HANDSHAKES_MAX);
        let connections = NetworkLimit::new(CONNECTIONS_MAX);
        let limits = SharedLimits::new();
        loop {
            tokio::select! {
                () = self.stop.cancelled() => break,
                Some((socket, address)) = self.sockets.recv() => self.authenticate(socket, address, &handshakes),
                Some(connection) = self.connections.recv() => self.serve(connection, &connections, &limits),
            }
        }
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Starts the handshake of a connection that another peer has dialled.
    fn authenticate(&self, socket: MeshSocket, address: SocketAddr, handshakes: &NetworkLimit) {
        let Some(permit) = handshakes.take(address.ip()) else {
            return debug!(%address, "connection for requests refused: too many handshakes are pending");
        };
        let noise = self.noise.clone();
        let opener = self.opener.clone();
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(async move {
            match handshake::respond(noise.clone(), socket, address).await {
                Ok((connection, Purpose::Request)) => opener.serve(connection),
                Ok((connection, Purpose::DialBack)) => opener.take_dialled_back(connection),
                Ok((connection, Purpose::Check)) => check::respond(noise, connection).await,
                Err(reason) => debug!(%address, %reason, "incoming connection for requests failed"),
            }
            drop(permit);
        }));
    }

    /// Starts to accept the streams of a connection.
    fn serve(&self, connection: AuthenticatedConnection, connections: &NetworkLimit, limits: &SharedLimits) {
        let Some(permit) = connections.take(connection.address.ip()) else {
            return debug!(address = %connection.address, "connection for requests refused: too many are open");
        };
        let limits = ConnectionLimits::new(limits.clone());
        let task = ConnectionTask::accepting(connection, self.incoming.clone(), limits, self.idle_max);
        let stop = self.stop.clone();
        self.tasks.spawn(async move {
            task.run(stop).await;
            drop(permit);
        });
    }
}
