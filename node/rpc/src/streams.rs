//! Streams to other peers. The crate `node` connects this module to the mesh.

use std::net::SocketAddr;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};
use topology::HostId;

/// A stream of bytes in both directions.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// The result of [`PeerStreams::open`].
pub type PeerStreamFuture<'a> = Pin<Box<dyn Future<Output = Result<Box<dyn ByteStream>, PeerUnreachable>> + Send + 'a>>;

/// Opens streams to other peers. Each stream carries HTTP/1.1.
pub trait PeerStreams: Send + Sync + 'static {
    /// Opens a stream to a peer. Needs at most ten seconds.
    fn open(&self, peer: &HostId) -> PeerStreamFuture<'_>;

    /// Like [`PeerStreams::open`], but does not ask the peer to dial back. So it causes no traffic in the mesh.
    fn open_without_call(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        self.open(peer)
    }
}

/// Why no stream to a peer could be opened. The text names the host and the addresses that were tried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PeerUnreachable(pub String);

/// A stream that another peer has opened.
pub struct IncomingStream {
    /// The peer. Its key is verified.
    pub peer: HostId,
    /// Address of the peer.
    pub address: SocketAddr,
    /// The bytes.
    pub stream: Box<dyn ByteStream>,
}
