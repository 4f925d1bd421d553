//! One stream of a session.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::io::{AsyncRead as _, AsyncWrite as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;

use super::network_limit::NetworkPermit;
use super::received::ReceivedData;

/// A stream of bytes in both directions over a connection to another peer or the hosted service.
///
/// Shutting down the writing side ends only this direction. Dropping the stream ends both directions, and data that the other
/// side has not received yet may be lost. If the other side drops the stream, or if the connection breaks, reading fails with
/// [`ErrorKind::ConnectionReset`].
///
/// After this side has shut down writing, a dropped stream is not detected. If the other side drops the stream, this
/// side reads a normal end instead of an error. If this side drops the stream, the other side gets no
/// error, and its writes may wait until the connection ends. So a side that has read the end of the data should finish its
/// own response soon, and not wait for an error.
///
/// Up to 256 KiB of data wait to be read. After that, the writer on the other side waits.
#[derive(Debug)]
pub struct RequestStream {
    stream: yamux::Stream,
    received: Arc<ReceivedData>,
    is_shut_down: bool,
    _permits: Option<StreamPermits>,
}

/// The permits of an open stream in the limits of its connection and its network. Dropping them frees them.
#[derive(Debug)]
pub(crate) struct StreamPermits {
    _of_connection: OwnedSemaphorePermit,
    _of_network: NetworkPermit,
}

impl StreamPermits {
    pub(crate) fn new(of_connection: OwnedSemaphorePermit, of_network: NetworkPermit) -> StreamPermits {
        StreamPermits { _of_connection: of_connection, _of_network: of_network }
    }
}

impl RequestStream {
    pub(super) fn new(stream: yamux::Stream, received: Arc<ReceivedData>) -> RequestStream {
        received.opened(stream.id().val());
        RequestStream { stream, received, is_shut_down: false, _permits: None }
    }

    /// Keeps `permits` until the stream is dropped.
    pub(crate) fn with_permits(mut self, permits: StreamPermits) -> RequestStream {
        self._permits = Some(permits);
        self
    }
}

impl Drop for RequestStream {
    fn drop(&mut self) {
        self.received.closed(self.stream.id().val());
    }
}

impl AsyncRead for RequestStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        let bytes = ready!(Pin::new(&mut this.stream).poll_read(cx, buffer.initialize_unfilled()))?;
        // If the other side has only shut down writing, the stream is not closed yet.
        if bytes == 0 && this.stream.is_closed() && !this.is_shut_down {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        buffer.advance(bytes);
        this.received.read(this.stream.id().val(), bytes);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for RequestStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, bytes).map_err(|_| ErrorKind::BrokenPipe.into())
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx).map_err(|_| ErrorKind::BrokenPipe.into())
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.is_shut_down {
            ready!(Pin::new(&mut this.stream).poll_close(cx)).map_err(|_| io::Error::from(ErrorKind::BrokenPipe))?;
            this.is_shut_down = true;
        }
        Poll::Ready(Ok(()))
    }
}
