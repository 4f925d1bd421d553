//! The start of a connection for requests. The side that has dialled sends [`PREFACE`] and one byte for the [`Purpose`]. The
//! other side responds with the preface. Then both do the same Noise handshake as for a link.

use std::io;
use std::net::SocketAddr;

use futures::io::{AsyncRead, AsyncWrite};
use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::core::upgrade::{InboundConnectionUpgrade as _, OutboundConnectionUpgrade as _};
use libp2p::noise;

use crate::swarm::dial::{DenialReason, DialError};
use crate::swarm::path::MeshSocket;
use crate::swarm::setup::{HANDSHAKE_MAX, TransportFailure};
use gossip::PeerId;

/// The first bytes in each direction. The connection of a link begins with another byte, 0x13.
pub(super) const PREFACE: &[u8; 16] = b"/scope/request/1";

/// Why a peer has dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It wants to open streams.
    Request = 1,
    /// The other side wants to open streams, and has asked for this connection.
    DialBack = 2,
    /// It is `scope doctor`, see [`check`](super::check).
    Check = 3,
}

/// The bytes of an authenticated and encrypted connection.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// A connection with a verified peer.
pub(super) struct AuthenticatedConnection {
    pub(super) peer: PeerId,
    pub(super) address: SocketAddr,
    pub(super) socket: Box<dyn Socket>,
}

/// Does the handshake of the side that has dialled.
pub(super) async fn initiate(
    noise: noise::Config,
    mut socket: MeshSocket,
    address: SocketAddr,
    purpose: Purpose,
) -> Result<AuthenticatedConnection, DialError> {
    in_time(async {
        socket.write_all(&[&PREFACE[..], &[purpose as u8]].concat()).await.map_err(broken)?;
        read_preface(&mut socket).await?;
        authenticated(noise.upgrade_outbound(socket, "").await, address)
    })
    .await
}

/// Does the handshake of the side that listens.
pub(super) async fn respond(
    noise: noise::Config,
    mut socket: MeshSocket,
    address: SocketAddr,
) -> Result<(AuthenticatedConnection, Purpose), DialError> {
    in_time(async {
        read_preface(&mut socket).await?;
        let mut byte = [0];
        socket.read_exact(&mut byte).await.map_err(broken)?;
        let purpose = [Purpose::Request, Purpose::DialBack, Purpose::Check].into_iter().find(|it| [*it as u8] == byte);
        let purpose = purpose.ok_or(DialError::NotScope)?;
        socket.write_all(PREFACE).await.map_err(broken)?;
        Ok((authenticated(noise.upgrade_inbound(socket, "").await, address)?, purpose))
    })
    .await
}

/// Ends one step of setting up a connection after [`HANDSHAKE_MAX`].
pub(super) async fn in_time<T>(step: impl Future<Output = Result<T, DialError>>) -> Result<T, DialError> {
    tokio::time::timeout(HANDSHAKE_MAX, step).await.unwrap_or(Err(DialError::Timeout))
}

pub(super) fn broken(error: io::Error) -> DialError {
    DialError::from_failure(&TransportFailure::Tcp(error))
}

async fn read_preface(socket: &mut MeshSocket) -> Result<(), DialError> {
    let mut preface = [0; PREFACE.len()];
    socket.read_exact(&mut preface).await.map_err(broken)?;
    if preface == *PREFACE { Ok(()) } else { Err(DialError::NotScope) }
}

fn authenticated(
    handshake: Result<(libp2p::PeerId, noise::Output<MeshSocket>), noise::Error>,
    address: SocketAddr,
) -> Result<AuthenticatedConnection, DialError> {
    let (peer, socket) = handshake.map_err(|error| DialError::from_failure(&TransportFailure::of_noise(&error)))?;
    let peer = PeerId::try_from(peer).map_err(|error| DenialReason::Limit(error.to_string()))?;
    Ok(AuthenticatedConnection { peer, address, socket: Box::new(socket) })
}
