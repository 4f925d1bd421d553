//! The start of a connection for requests. The side that has dialled sends [`REQUEST_PREFACE`] and one byte for the [`Purpose`]. The
//! other side responds with the preface. Then both do the same Noise handshake as for a link.
//!
//! After a rotation of the secret, the purpose has the bit [`WITH_OFFER`], and the offered generation follows in two bytes (big-endian).
//! The other side adds one byte to its preface: 1 if it accepts the offer. See [`MeshNoise`].

use std::io;
use std::net::SocketAddr;

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::core::upgrade::{InboundConnectionUpgrade as _, OutboundConnectionUpgrade as _};
use libp2p::noise;

use crate::streams::Socket;
use crate::swarm::dial::{DenialReason, DialError};
use crate::swarm::path::{MeshSocket, read_first_bytes};
use crate::swarm::setup::{HANDSHAKE_MAX, REQUEST_PREFACE, TransportFailure};
use crate::swarm::transport::mesh_noise::MeshNoise;
use gossip::PeerId;

/// Marks a purpose that an offer follows.
const WITH_OFFER: u8 = 0x80;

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

/// A connection with a verified peer.
pub(super) struct AuthenticatedConnection {
    pub(super) peer: PeerId,
    pub(super) address: SocketAddr,
    pub(super) socket: Box<dyn Socket>,
}

/// Does the handshake of the side that has dialled.
pub(super) async fn initiate(
    noise: MeshNoise,
    mut socket: MeshSocket,
    address: SocketAddr,
    purpose: Purpose,
) -> Result<AuthenticatedConnection, DialError> {
    in_time(async {
        let offer = noise.offer().map(u16::to_be_bytes);
        let start = offer.map_or(vec![purpose as u8], |[high, low]| vec![purpose as u8 | WITH_OFFER, high, low]);
        socket.write_all(&[&REQUEST_PREFACE[..], &start].concat()).await.map_err(broken)?;
        read_preface(&mut socket).await?;
        let is_accepted = offer.is_some() && read(&mut socket).await? == [1];
        authenticated(noise.select(is_accepted).upgrade_outbound(socket, "").await, address)
    })
    .await
}

/// Does the handshake of the side that listens.
pub(super) async fn respond(
    noise: MeshNoise,
    mut socket: MeshSocket,
    address: SocketAddr,
) -> Result<(AuthenticatedConnection, Purpose), DialError> {
    in_time(async {
        read_preface(&mut socket).await?;
        let [byte] = read(&mut socket).await?;
        let purpose = [Purpose::Request, Purpose::DialBack, Purpose::Check]
            .into_iter()
            .find(|purpose| *purpose as u8 == byte & !WITH_OFFER);
        let purpose = purpose.ok_or(DialError::NotScope)?;
        let offer = if byte & WITH_OFFER == 0 { None } else { Some(u16::from_be_bytes(read(&mut socket).await?)) };
        let is_accepted = offer.map(|offer| noise.offer() == Some(offer));
        socket.write_all(&[REQUEST_PREFACE, is_accepted.map(u8::from).as_slice()].concat()).await.map_err(broken)?;
        Ok((
            authenticated(noise.select(is_accepted == Some(true)).upgrade_inbound(socket, "").await, address)?,
            purpose,
        ))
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

async fn read<const BYTES: usize>(socket: &mut MeshSocket) -> Result<[u8; BYTES], DialError> {
    let mut bytes = [0; BYTES];
    socket.read_exact(&mut bytes).await.map_err(broken)?;
    Ok(bytes)
}

async fn read_preface(socket: &mut MeshSocket) -> Result<(), DialError> {
    let preface = read_first_bytes(socket).await.map_err(broken)?;
    if preface == *REQUEST_PREFACE { Ok(()) } else { Err(DialError::NotScope) }
}

fn authenticated(
    handshake: Result<(libp2p::PeerId, noise::Output<MeshSocket>), noise::Error>,
    address: SocketAddr,
) -> Result<AuthenticatedConnection, DialError> {
    let (peer, socket) = handshake.map_err(|error| DialError::from_failure(&TransportFailure::of_noise(&error)))?;
    let peer = PeerId::try_from(peer).map_err(|error| DenialReason::Limit(error.to_string()))?;
    Ok(AuthenticatedConnection { peer, address, socket: Box::new(socket) })
}
