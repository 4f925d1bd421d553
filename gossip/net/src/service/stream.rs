//! Requests and circuits: their limits, their first bytes, and their encryption.
//!
//! | a stream from | begins with |
//! | --- | --- |
//! | a viewer to the service | the peer id of a host |
//! | the service to a host | one byte for the [`StreamKind`] |
//!
//! The other side responds with a [`Response`].

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use gossip::PeerId;
use libp2p_identity::Keypair;
use service_token::derive;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::compat::TokioAsyncReadCompatExt as _;

use super::handshake::in_time;
use super::socket::encrypt;
use super::{HandshakeError, OpenError, TenantId, TokenSecret};
use crate::streams::{self, Response, SessionStream, Side, Socket};

/// Maximum number of the service's own streams to one host. This is the limit between two normal peers.
const REQUESTS_PER_CONNECTION_MAX: usize = 64;

/// Maximum number of circuits of one viewer, and to one host. A viewer needs up to 64 for metrics. Terminals and logs need one each.
const CIRCUITS_PER_CONNECTION_MAX: usize = 128;

/// Maximum number of requests and circuits of a connection together.
pub(super) const STREAMS_PER_CONNECTION_MAX: usize = REQUESTS_PER_CONNECTION_MAX + CIRCUITS_PER_CONNECTION_MAX;

/// Maximum content of a Noise message in a [`ServiceStream`].
const MESSAGE_BYTES_MAX: usize = 16 * 1024;

/// A stream of bytes in both directions. Shutdown and drop work as for a [`RequestStream`](crate::swarm::RequestStream).
///
/// As with TLS, the last written bytes may stay in a buffer until the stream is flushed or shut down.
pub struct ServiceStream {
    socket: Box<dyn Socket>,
    _permits: Vec<StreamPermit>,
}

/// A stream that the service or a viewer has opened to this host.
#[derive(Debug)]
pub struct IncomingStream {
    /// The service or the viewer. It has proven that it has the private key of this id.
    pub peer: PeerId,
    /// Remote address of this host's connection: the address of the service, or of the proxy.
    pub address: SocketAddr,
    /// The stream.
    pub stream: ServiceStream,
}

/// The two kinds of streams to a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamKind {
    /// The service is at the other end.
    Request = 1,
    /// A viewer is at the other end.
    Circuit = 2,
}

/// A separate limit for each kind of stream. So the browsers of the service and the viewers cannot block each other.
#[derive(Debug)]
pub(super) struct StreamLimits {
    requests: Arc<Semaphore>,
    circuits: Arc<Semaphore>,
}

/// The permit of an open stream in a limit. Dropping it frees the permit.
pub(super) type StreamPermit = OwnedSemaphorePermit;

impl StreamLimits {
    /// The limits of this number of connections together.
    pub(super) fn of_connections(connections: usize) -> StreamLimits {
        let limit = |max| Arc::new(Semaphore::new(connections * max));
        StreamLimits { requests: limit(REQUESTS_PER_CONNECTION_MAX), circuits: limit(CIRCUITS_PER_CONNECTION_MAX) }
    }

    pub(super) fn take(&self, kind: StreamKind) -> Result<StreamPermit, OpenError> {
        let limit = if kind == StreamKind::Request { &self.requests } else { &self.circuits };
        limit.clone().try_acquire_owned().map_err(|_| OpenError::Busy)
    }
}

/// Sends the first bytes of a new stream, and waits until the other side has accepted it.
pub(super) async fn ask(stream: &mut SessionStream, first_bytes: &[u8]) -> Result<(), OpenError> {
    match streams::ask(stream, first_bytes).await {
        Ok(Some(Response::Accepted)) => Ok(()),
        Ok(Some(Response::Busy)) => Err(OpenError::Busy),
        Ok(Some(Response::TimedOut)) => Err(OpenError::NoResponse),
        Ok(Some(Response::NotConnected) | None) | Err(_) => Err(OpenError::NotConnected),
    }
}

/// Tells the other side whether its new stream is accepted.
pub(super) fn respond(stream: &mut SessionStream, refusal: Option<&OpenError>) {
    let response = match refusal {
        None => Response::Accepted,
        Some(OpenError::Busy) => Response::Busy,
        Some(OpenError::NoResponse) => Response::TimedOut,
        Some(_) => Response::NotConnected,
    };
    streams::respond(stream, response);
}

/// Does the Noise handshake inside a circuit, without a time limit. Returns the verified id of the other end.
///
/// The prologue contains the tenant and no secret, because the viewer and the host can have different tokens.
pub(super) async fn encrypt_circuit(
    stream: SessionStream,
    permit: StreamPermit,
    side: Side,
    keypair: &Keypair,
    tenant: TenantId,
) -> Result<(PeerId, ServiceStream), HandshakeError> {
    let prologue = derive(&tenant.0, b"scope circuit prologue 1");
    let (peer, socket) = encrypt(stream, side, keypair, prologue, MESSAGE_BYTES_MAX).await?;
    Ok((peer, ServiceStream::new(socket, vec![permit])))
}

/// Encrypts a connection that this process of the service has opened to another one.
///
/// # Errors
/// [`HandshakeError::Secret`] if the other process has another secret. Other errors after at most 15 s.
pub async fn secure_outgoing(socket: TcpStream, secret: &TokenSecret) -> Result<ServiceStream, HandshakeError> {
    secure_process(socket, Side::Client, secret).await
}

/// The other side of [`secure_outgoing`].
///
/// # Errors
/// As for [`secure_outgoing`].
pub async fn secure_incoming(socket: TcpStream, secret: &TokenSecret) -> Result<ServiceStream, HandshakeError> {
    secure_process(socket, Side::Server, secret).await
}

async fn secure_process(socket: TcpStream, side: Side, secret: &TokenSecret) -> Result<ServiceStream, HandshakeError> {
    socket.set_nodelay(true)?;
    let keypair = Keypair::generate_ed25519();
    let prologue = derive(&secret.0, b"scope process prologue 1");
    let (_, socket) = Box::pin(in_time(encrypt(socket.compat(), side, &keypair, prologue, MESSAGE_BYTES_MAX))).await?;
    Ok(ServiceStream::new(socket, Vec::new()))
}

impl ServiceStream {
    pub(super) fn new(socket: Box<dyn Socket>, permits: Vec<StreamPermit>) -> ServiceStream {
        ServiceStream { socket, _permits: permits }
    }

    fn socket(self: Pin<&mut Self>) -> Pin<&mut dyn Socket> {
        Pin::new(&mut *self.get_mut().socket)
    }
}

impl AsyncRead for ServiceStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if buffer.remaining() > 0 {
            let read = ready!(self.socket().poll_read(cx, buffer.initialize_unfilled()))?;
            buffer.advance(read);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ServiceStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(self.as_mut().socket().poll_write(cx, bytes))?;
        // Noise sends nothing before a flush. If the flush must wait, the next write or flush continues it.
        let _ = self.socket().poll_flush(cx)?;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket().poll_close(cx)
    }
}

impl fmt::Debug for ServiceStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceStream").finish_non_exhaustive()
    }
}
