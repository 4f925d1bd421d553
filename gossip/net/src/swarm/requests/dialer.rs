//! Dials connections for requests. The swarm does not manage these connections, so they do not count towards its limits of
//! neighbours and dials.

use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryFutureExt as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::handshake::{self, AuthenticatedConnection, Purpose, broken, in_time};
use crate::swarm::dial::DialError;
use crate::swarm::path::{MeshSocket, Paths};
use crate::swarm::transport::mesh_noise::MeshNoise;
use gossip::PeerId;

/// Time after which the next address is dialled, although the previous one has not responded yet. The value is from Happy
/// Eyeballs (RFC 8305).
const HEAD_START: Duration = Duration::from_millis(250);

/// Like [`HEAD_START`], but after an address has accepted the TCP connection. One of the two hosts is then probably busy, and
/// further handshakes would add to its load.
const HEAD_START_OF_HANDSHAKE: Duration = Duration::from_secs(2);

/// Dials other peers.
pub(super) struct RequestDialer {
    pub(super) noise: MeshNoise,
    /// The addresses that this peer listens on.
    pub(super) own_addresses: watch::Receiver<Vec<SocketAddr>>,
    pub(super) paths: Paths,
}

impl RequestDialer {
    /// Dials the addresses of a peer in quick succession, until one works. Calls `on_silence` each time that an address has
    /// used up its head start. If all addresses fail, returns the error of the attempt that got furthest.
    pub(super) async fn dial(
        &self,
        peer: PeerId,
        addresses: &[SocketAddr],
        purpose: Purpose,
        on_silence: impl Fn(),
    ) -> Result<AuthenticatedConnection, DialError> {
        if addresses.is_empty() {
            return Err(DialError::NoAddress);
        }
        // Many hosts have the same addresses, such as the address of Docker's bridge.
        let own = self.own_addresses.borrow().clone();
        let mut addresses = addresses.iter().copied().filter(move |address| !own.contains(address));
        let mut connects = FuturesUnordered::new();
        let mut handshakes = FuturesUnordered::new();
        let mut furthest = None;
        loop {
            if let Some(address) = addresses.next() {
                connects.push(self.connect(address));
            }
            if connects.is_empty() && handshakes.is_empty() {
                return Err(furthest.map_or(DialError::Itself, |(_, reason)| reason));
            }
            let started = Instant::now();
            let failure = loop {
                let head_start = if handshakes.is_empty() { HEAD_START } else { HEAD_START_OF_HANDSHAKE };
                tokio::select! {
                    biased;
                    Some(connected) = connects.next() => match connected {
                        Ok((socket, address)) => handshakes.push(self.initiate(peer, socket, address, purpose)),
                        Err(reason) => break Some(reason),
                    },
                    Some(authenticated) = handshakes.next() => match authenticated {
                        Ok(connection) => return Ok(connection),
                        Err(reason) => break Some(reason),
                    },
                    () = sleep_until(started + head_start) => break None,
                }
            };
            match failure {
                Some(reason) => furthest = furthest.max(Some(ranked(reason))),
                None => on_silence(),
            }
        }
    }

    async fn connect(&self, address: SocketAddr) -> Result<(MeshSocket, SocketAddr), DialError> {
        Ok((in_time(self.paths.connect(address).map_err(broken)).await?, address))
    }

    async fn initiate(
        &self,
        peer: PeerId,
        socket: MeshSocket,
        address: SocketAddr,
        purpose: Purpose,
    ) -> Result<AuthenticatedConnection, DialError> {
        let socket = in_time(self.paths.test(socket, address).map_err(broken)).await?;
        let connection = handshake::initiate(self.noise.clone(), socket, address, purpose).await?;
        if connection.peer == peer { Ok(connection) } else { Err(DialError::WrongPeer { found: connection.peer }) }
    }
}

/// Ranks an error. A response from the wrong peer ranks lowest, because it says little about the wanted peer.
fn ranked(reason: DialError) -> (bool, DialError) {
    (!matches!(reason, DialError::WrongPeer { .. }), reason)
}
