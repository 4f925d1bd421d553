//! A stream between two peers.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::io::{AsyncRead as _, AsyncWrite as _};
use futures::{AsyncWriteExt as _, FutureExt as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::connection::StreamRefusal;
use super::limits::StreamPermit;
use super::received::ReceivedData;
use crate::swarm::dial::DialError;

/// The first byte that the accepting side sends on a stream, if it accepts the stream.
pub(super) const ACCEPTED: u8 = 1;

/// The first byte that the accepting side sends on a stream, if a limit is reached. The stream then ends.
const BUSY: u8 = 2;

/// A stream of bytes in both directions between this peer and another one.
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
    _permit: Option<StreamPermit>,
}

impl RequestStream {
    pub(crate) fn new(stream: yamux::Stream, received: Arc<ReceivedData>) -> RequestStream {
        received.opened(stream.id().val());
        RequestStream { stream, received, is_shut_down: false, _permit: None }
    }

    /// Keeps `permit` until the stream is dropped.
    pub(super) fn with_permit(mut self, permit: StreamPermit) -> RequestStream {
        self._permit = Some(permit);
        self
    }

    /// Waits until the other side has accepted the stream.
    pub(super) async fn until_accepted(mut self) -> Result<RequestStream, StreamRefusal> {
        let broken = |_| StreamRefusal::Broken(DialError::Dropped);
        // Yamux announces a stream to the other side with the first frame, even if that is empty.
        self.stream.write(&[]).await.map_err(broken)?;
        let mut response = [0];
        let mut buffer = ReadBuf::new(&mut response);
        poll_fn(|cx| Pin::new(&mut self).poll_read(cx, &mut buffer)).await.map_err(broken)?;
        match buffer.filled() {
            [ACCEPTED] => Ok(self),
            [BUSY] => Err(StreamRefusal::Busy),
            _ => Err(StreamRefusal::Broken(DialError::NotScope)),
        }
    }
}

/// Responds to a stream that the other side has opened. The first write on a stream never waits.
pub(super) fn respond(stream: &mut yamux::Stream, is_accepted: bool) {
    let response = if is_accepted { ACCEPTED } else { BUSY };
    let _ = stream.write(&[response]).now_or_never();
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
