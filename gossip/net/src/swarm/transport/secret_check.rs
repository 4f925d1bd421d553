//! The Noise handshake of a link, changed so that both sides learn whether their secrets differ.
//!
//! With different secrets, the side that has dialled cannot decrypt the second message. libp2p then closes the connection. But a
//! peer also closes it if the dial took too long, or if another address responded first. The listener could not tell these cases
//! apart. So the side that has dialled sends an invalid third message before it closes the connection.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::io::{AsyncRead, AsyncWrite};
use futures::{AsyncWriteExt as _, FutureExt as _};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use libp2p::noise;
use parking_lot::{Mutex, MutexGuard};

/// A Noise message of one byte, after its length. Every valid message is longer.
const INVALID_MESSAGE: [u8; 3] = [0, 1, 0];

/// The handshake. If the secrets differ, it fails on both sides with [`ErrorKind::InvalidData`].
#[derive(Clone)]
pub(crate) struct SecretCheck(pub(crate) noise::Config);

impl UpgradeInfo for SecretCheck {
    type Info = <noise::Config as UpgradeInfo>::Info;
    type InfoIter = <noise::Config as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.protocol_info()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for SecretCheck {
    type Output = (libp2p::PeerId, noise::Output<SharedSocket<C>>);
    type Error = noise::Error;
    type Future = BoxFuture<'static, Result<Self::Output, noise::Error>>;

    fn upgrade_inbound(self, socket: C, protocol: Self::Info) -> Self::Future {
        self.0.upgrade_inbound(SharedSocket::new(socket), protocol)
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for SecretCheck {
    type Output = (libp2p::PeerId, noise::Output<SharedSocket<C>>);
    type Error = noise::Error;
    type Future = BoxFuture<'static, Result<Self::Output, noise::Error>>;

    fn upgrade_outbound(self, socket: C, protocol: Self::Info) -> Self::Future {
        let mut socket = SharedSocket::new(socket);
        let handshake = self.0.upgrade_outbound(SharedSocket(socket.0.clone()), protocol);
        async move {
            match handshake.await {
                Err(noise::Error::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                    // The choice of the protocol has failed, not Noise. libp2p would panic if the socket were used again.
                    if socket.lock().has_failed {
                        return Err(io::Error::from(ErrorKind::InvalidData).into());
                    }
                    // Fails only if the other side has closed the connection.
                    let _ = socket.write_all(&INVALID_MESSAGE).await.and(socket.flush().await);
                    Err(error.into())
                }
                result => result,
            }
        }
        .boxed()
    }
}

/// A socket with several owners. libp2p's handshake drops its socket when it fails.
pub(crate) struct SharedSocket<C>(Arc<Mutex<SocketState<C>>>);

struct SocketState<C> {
    socket: C,
    /// Whether the last read has failed.
    has_failed: bool,
}

impl<C> SharedSocket<C> {
    fn new(socket: C) -> SharedSocket<C> {
        SharedSocket(Arc::new(Mutex::new(SocketState { socket, has_failed: false })))
    }

    fn lock(&self) -> MutexGuard<'_, SocketState<C>> {
        self.0.lock()
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for SharedSocket<C> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut state = self.lock();
        let read = Pin::new(&mut state.socket).poll_read(cx, buffer);
        state.has_failed = matches!(read, Poll::Ready(Err(_)));
        read
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for SharedSocket<C> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.lock().socket).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().socket).poll_flush(cx)
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().socket).poll_close(cx)
    }
}
