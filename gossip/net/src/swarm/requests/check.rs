//! The connections of `scope doctor`. They show whether two hosts could be neighbours, but neither learns of the other as a peer.
//!
//! After the [handshake](super::handshake), the side that has dialled sends queries, one after the other. Numbers are big-endian.
//!
//! | query | response |
//! | --- | --- |
//! | 1 | the time, in milliseconds since 1970 (8 bytes) |
//! | 2, a port (2 bytes) | the IP address of the asking host (16 bytes), and the id of the peer at this port there, or zeros (32 bytes) |
//!
//! The second query is that of libp2p's AutoNAT, with the same protection: a peer dials only the IP address from which the
//! query came. So the asking side cannot scan other hosts. The response does not say why a dial failed, but its delay shows
//! whether a firewall drops the packets.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant, SystemTime};

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p_identity::Keypair;
use tokio::time::timeout;

use super::handshake::{self, AuthenticatedConnection, Purpose, broken, in_time};
use crate::swarm::dial::DialError;
use crate::swarm::path;
use crate::swarm::setup::HANDSHAKE_MAX;
use crate::swarm::transport::mesh_noise::MeshNoise;
use gossip::PeerId;
use gossip::identity::secret::ClusterSecret;

const ASK_TIME: u8 = 1;
const ASK_DIAL: u8 = 2;

/// The response to [`ASK_DIAL`] if no peer was reached.
const NOBODY: [u8; 32] = [0; 32];

/// A connection for checks is closed after this time, or after its first [`ASK_DIAL`].
const CHECK_MAX: Duration = HANDSHAKE_MAX.saturating_mul(4);

/// A connection to a peer, for checks. It proves that the peer can be dialled, and that it has the same secret.
pub struct PeerCheck {
    connection: AuthenticatedConnection,
    /// The address of this host on the connection.
    local: SocketAddr,
}

/// A reading of another host's clock.
#[derive(Clone, Copy, Debug)]
pub struct RemoteTime {
    /// Our time when we asked, since 1970.
    pub asked_at: Duration,
    /// The time in the response, since 1970.
    pub response: Duration,
    /// Time between query and response.
    pub round_trip: Duration,
}

impl PeerCheck {
    /// Dials a peer with a new key.
    ///
    /// # Errors
    /// The reason for which a peer with this secret could not dial the address either.
    pub async fn connect(address: SocketAddr, secret: Option<&ClusterSecret>) -> Result<PeerCheck, DialError> {
        let noise = MeshNoise::new(&Keypair::generate_ed25519(), secret);
        PeerCheck::connect_with(noise.map_err(|error| DialError::Other(error.to_string()))?, address).await
    }

    async fn connect_with(noise: MeshNoise, address: SocketAddr) -> Result<PeerCheck, DialError> {
        // All messages are small, so this works on a path that loses large packets.
        let socket = in_time(async { path::connect(address, None).await.map_err(broken) }).await?;
        let local = socket.stream().local_addr().map_err(broken)?;
        Ok(PeerCheck { connection: handshake::initiate(noise, socket, address, Purpose::Check).await?, local })
    }

    /// The peer that has responded.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        self.connection.peer
    }

    /// Whether the peer runs on this host.
    #[must_use]
    pub fn is_on_this_host(&self) -> bool {
        let remote = self.connection.address.ip();
        remote == self.local.ip() || remote.is_loopback()
    }

    /// Reads the clock of the peer.
    ///
    /// # Errors
    /// If the connection breaks, or no response arrives in time.
    pub async fn time(&mut self) -> Result<RemoteTime, DialError> {
        let asked_at = since_1970();
        let start = Instant::now();
        let response = in_time(async { self.ask(&[ASK_TIME]).await.map_err(broken) }).await?;
        Ok(RemoteTime {
            asked_at,
            response: Duration::from_millis(u64::from_be_bytes(response)),
            round_trip: start.elapsed(),
        })
    }

    /// Asks the peer to dial a port of this host. Returns the address that this host has for the peer, and the peer that it has reached
    /// there. Behind an address translation, this can be the peer of another host.
    ///
    /// # Errors
    /// If the connection breaks, or no response arrives in time.
    pub async fn dial_back(mut self, port: u16) -> Result<(IpAddr, Option<PeerId>), DialError> {
        let [high, low] = port.to_be_bytes();
        let response = async {
            let host = Ipv6Addr::from(self.ask::<16>(&[ASK_DIAL, high, low]).await?).to_canonical();
            let reached = receive(&mut self.connection).await?;
            Ok((host, (reached != NOBODY).then(|| PeerId::from_bytes(reached))))
        };
        timeout(CHECK_MAX, response).await.map_err(|_| DialError::Timeout)?.map_err(broken)
    }

    async fn ask<const BYTES: usize>(&mut self, query: &[u8]) -> io::Result<[u8; BYTES]> {
        send(&mut self.connection, query).await?;
        receive(&mut self.connection).await
    }
}

/// Responds to the queries on a connection for checks, until it ends.
pub(super) async fn respond(noise: MeshNoise, mut connection: AuthenticatedConnection) {
    let responses = async {
        loop {
            match receive(&mut connection).await? {
                [ASK_TIME] => {
                    let millis = u64::try_from(since_1970().as_millis()).unwrap_or(u64::MAX);
                    send(&mut connection, &millis.to_be_bytes()).await?;
                }
                [ASK_DIAL] => {
                    let mut address = connection.address;
                    address.set_port(u16::from_be_bytes(receive(&mut connection).await?));
                    let host = match address.ip() {
                        IpAddr::V4(host) => host.to_ipv6_mapped(),
                        IpAddr::V6(host) => host,
                    };
                    send(&mut connection, &host.octets()).await?;
                    let reached = PeerCheck::connect_with(noise, address).await;
                    return send(&mut connection, &reached.map_or(NOBODY, |check| *check.peer().as_bytes())).await;
                }
                _ => return Ok(()),
            }
        }
    };
    // The asking side reports all failures.
    let _ = timeout(CHECK_MAX, responses).await;
}

async fn send(connection: &mut AuthenticatedConnection, bytes: &[u8]) -> io::Result<()> {
    connection.socket.write_all(bytes).await?;
    connection.socket.flush().await
}

async fn receive<const BYTES: usize>(connection: &mut AuthenticatedConnection) -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    connection.socket.read_exact(&mut bytes).await?;
    Ok(bytes)
}

fn since_1970() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
