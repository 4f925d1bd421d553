//! Noise with messages of limited size.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::io::{AsyncRead, AsyncWrite};
use gossip::PeerId;
use libp2p::core::upgrade::{InboundConnectionUpgrade as _, OutboundConnectionUpgrade as _};
use libp2p::noise;
use libp2p_identity::Keypair;

use crate::service::HandshakeError;
use crate::streams::{Side, Socket};
use crate::swarm::transport::secret_check::SecretCheck;

/// Does the Noise handshake, without a time limit. Returns the verified id of the other side, and the encrypted socket.
pub(in crate::service) async fn encrypt(
    socket: impl Socket + 'static,
    side: Side,
    keypair: &Keypair,
    prologue: [u8; 32],
    message_bytes_max: usize,
) -> Result<(PeerId, Box<dyn Socket>), HandshakeError> {
    let handshake = SecretCheck(noise::Config::new(keypair).map_err(failed)?.with_prologue(prologue.to_vec()));
    let handshake = match side {
        Side::Client => handshake.upgrade_outbound(socket, ""),
        Side::Server => handshake.upgrade_inbound(socket, ""),
    };
    let (peer, socket) = handshake.await.map_err(failed)?;
    let peer = PeerId::try_from(peer).map_err(|error| HandshakeError::Broken(error.to_string()))?;
    Ok((peer, Box::new(SmallMessages { socket, message_bytes_max, unflushed_bytes: 0 })))
}

fn failed(error: noise::Error) -> HandshakeError {
    match error {
        noise::Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => HandshakeError::Secret,
        noise::Error::Io(error) => error.into(),
        error => HandshakeError::Broken(error.to_string()),
    }
}

/// Flushes after `message_bytes_max` bytes. libp2p's Noise ends a message at each flush. Otherwise it makes messages of
/// 64 KiB, queues 128 KiB of them, and never shrinks its buffers.
struct SmallMessages<S> {
    socket: S,
    message_bytes_max: usize,
    unflushed_bytes: usize,
}

impl<S: Socket> AsyncRead for SmallMessages<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl<S: Socket> AsyncWrite for SmallMessages<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.unflushed_bytes == self.message_bytes_max {
            ready!(self.as_mut().poll_flush(cx))?;
        }
        let length = bytes.len().min(self.message_bytes_max - self.unflushed_bytes);
        let written = ready!(Pin::new(&mut self.socket).poll_write(cx, &bytes[..length]))?;
        self.unflushed_bytes += written;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.socket).poll_flush(cx))?;
        self.unflushed_bytes = 0;
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}
