//! Yamux with a smaller limit on memory. libp2p's own adapter for Yamux allows a receive window of 1 GiB for each
//! connection, and this limit cannot be configured. A neighbour can make the window grow to this size by delaying its
//! responses to Yamux's pings. If we then read slowly, the neighbour can fill the window and use up our memory.

use std::collections::VecDeque;
use std::iter;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures::io::{AsyncRead, AsyncWrite};
use libp2p::core::UpgradeInfo;
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use tokio::time::Sleep;
use yamux::{ConnectionError, Mode};

/// Name of the multiplexer.
const PROTOCOL: &str = "/yamux/1.0.0";

/// Maximum number of substreams of a connection, opened by either side. The protocols identify, ping and sync together need
/// at most eight at a time.
const STREAMS_MAX: usize = 16;

/// Initial receive window of a substream, as in the Yamux specification.
const WINDOW_BYTES_MIN: usize = yamux::DEFAULT_CREDIT as usize;

/// The receive windows of a connection can grow by this number of bytes in total. A growth of 2 MiB allows 20 MB/s at a
/// round trip time of 100 ms.
const WINDOW_BYTES_GROWTH: usize = 2 << 20;

/// Timeout for closing a connection cleanly. If the neighbour is gone, TCP notices its absence only after minutes.
/// Without this timeout, closing could take minutes too.
const CLOSE_MAX: Duration = Duration::from_millis(250);

/// Upgrades an authenticated connection to one that carries substreams.
#[derive(Clone)]
pub(super) struct Yamux;

impl Yamux {
    pub(super) fn over<C: AsyncRead + AsyncWrite + Unpin>(socket: C, mode: Mode) -> Muxer<C> {
        let mut config = yamux::Config::default();
        config.set_max_num_streams(STREAMS_MAX);
        config.set_max_connection_receive_window(Some(STREAMS_MAX * WINDOW_BYTES_MIN + WINDOW_BYTES_GROWTH));
        let connection = yamux::Connection::new(socket, config, mode);
        Muxer { connection, accepted: VecDeque::new(), acceptor: None, closing: None }
    }
}

impl UpgradeInfo for Yamux {
    type Info = &'static str;
    type InfoIter = iter::Once<&'static str>;

    fn protocol_info(&self) -> Self::InfoIter {
        iter::once(PROTOCOL)
    }
}

/// A connection that carries substreams.
pub(super) struct Muxer<C> {
    connection: yamux::Connection<C>,
    /// Substreams that the other side opened and that libp2p has not taken yet. At most [`STREAMS_MAX`].
    accepted: VecDeque<yamux::Stream>,
    acceptor: Option<Waker>,
    closing: Option<Pin<Box<Sleep>>>,
}

impl<C: AsyncRead + AsyncWrite + Unpin> Muxer<C> {
    /// Reads and writes pending data. Yamux does this only while it is polled for new substreams.
    fn drive(&mut self, cx: &mut Context<'_>) -> Result<(), ConnectionError> {
        while let Poll::Ready(stream) = self.connection.poll_next_inbound(cx) {
            self.accepted.push_back(stream.ok_or(ConnectionError::Closed)??);
            if let Some(acceptor) = self.acceptor.take() {
                acceptor.wake();
            }
        }
        Ok(())
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> StreamMuxer for Muxer<C> {
    type Substream = yamux::Stream;
    type Error = ConnectionError;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<yamux::Stream, ConnectionError>> {
        if self.accepted.is_empty() {
            self.drive(cx)?;
        }
        match self.accepted.pop_front() {
            Some(stream) => Poll::Ready(Ok(stream)),
            None => {
                self.acceptor = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<yamux::Stream, ConnectionError>> {
        self.connection.poll_new_outbound(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        if let Poll::Ready(closed) = self.connection.poll_close(cx) {
            return Poll::Ready(closed);
        }
        let patience = self.closing.get_or_insert_with(|| Box::pin(tokio::time::sleep(CLOSE_MAX)));
        ready!(patience.as_mut().poll(cx));
        Poll::Ready(Ok(()))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        self.drive(cx)?;
        Poll::Pending
    }
}
