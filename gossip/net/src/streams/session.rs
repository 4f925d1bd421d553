//! The streams of one connection. Both sides can open streams.

use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};
use yamux::{ConnectionError, Mode};

use super::received::{MonitoredSocket, ReceivedData};
use super::silence::SilenceLimit;
use super::{NetworkLimit, RequestStream, Side, Socket};

/// A stream of a session.
pub(crate) type SessionStream = Compat<RequestStream>;

/// Asks a session for a new stream.
type StreamCall = oneshot::Sender<SessionStream>;

/// A Yamux session. It moves bytes only while [`Session::accept`] is polled. Dropping it closes the connection, resets all
/// streams and wakes their readers.
pub(crate) struct Session {
    yamux: Box<yamux::Connection<MonitoredSocket>>,
    received: Arc<ReceivedData>,
    calls: StreamCalls,
}

/// The settings of a [`Session`].
pub(crate) struct SessionConfig {
    pub(crate) side: Side,
    /// The address of the other side.
    pub(crate) remote: IpAddr,
    /// Limits the memory of unread small frames, for all sessions that share it.
    pub(crate) frame_blocks: NetworkLimit,
    /// The limit that the caller sets for open streams. Each has at most 256 KiB of unread data.
    pub(crate) streams_max: usize,
    /// Maximum content of a frame. Streams take turns after each frame.
    pub(crate) frame_bytes_max: usize,
    /// The session fails with [`Silence`](super::Silence) after it has received nothing for this time.
    pub(crate) silence_max: Duration,
}

/// Opens streams on a session from other tasks.
#[derive(Clone, Debug)]
pub(crate) struct SessionOpener(mpsc::Sender<StreamCall>);

/// The session's end of a [`SessionOpener`].
pub(crate) struct StreamCalls {
    queue: mpsc::Receiver<StreamCall>,
    /// A call that waits until Yamux has room for another stream.
    waiting: Option<StreamCall>,
}

impl SessionOpener {
    /// An opener for up to `streams_max` waiting calls. It can be used before the session exists.
    pub(crate) fn new(streams_max: usize) -> (SessionOpener, StreamCalls) {
        let (calls, queue) = mpsc::channel(streams_max);
        (SessionOpener(calls), StreamCalls { queue, waiting: None })
    }

    /// Opens a stream. The other side learns of it with the first write. `None` if the session has ended.
    pub(crate) async fn open(&self) -> Option<SessionStream> {
        let (call, stream) = oneshot::channel();
        self.0.send(call).await.ok()?;
        stream.await.ok()
    }

    /// Whether the session has ended.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    pub(crate) fn is_same(&self, other: &SessionOpener) -> bool {
        self.0.same_channel(&other.0)
    }
}

impl Session {
    pub(crate) fn new(socket: impl Socket + 'static, config: SessionConfig, calls: StreamCalls) -> Session {
        let received = ReceivedData::new(config.remote, config.frame_blocks);
        let socket = SilenceLimit::new(socket, config.silence_max);
        let socket = MonitoredSocket::new(Box::new(socket), received.clone());
        // Yamux closes the whole connection above its limit, and the two sides notice the end of a stream at different times.
        let streams_max = 2 * config.streams_max;
        let mut settings = yamux::Config::default();
        settings.set_max_num_streams(streams_max).set_split_send_size(config.frame_bytes_max);
        // With this value, the receive windows do not grow.
        settings.set_max_connection_receive_window(Some(streams_max * yamux::DEFAULT_CREDIT as usize));
        let mode = match config.side {
            Side::Client => Mode::Client,
            Side::Server => Mode::Server,
        };
        Session { yamux: Box::new(yamux::Connection::new(socket, settings, mode)), received, calls }
    }

    /// Opens a stream, like [`SessionOpener::open`].
    pub(crate) async fn open(&mut self) -> Result<SessionStream, ConnectionError> {
        poll_fn(|cx| self.poll_open(cx)).await
    }

    /// Waits for the next stream that the other side opens. Cancel safe.
    pub(crate) async fn accept(&mut self) -> Result<SessionStream, ConnectionError> {
        poll_fn(|cx| {
            while self.poll_call(cx)?.is_ready() {}
            let stream = ready!(self.yamux.poll_next_inbound(cx)).unwrap_or(Err(ConnectionError::Closed));
            Poll::Ready(self.wrap(stream))
        })
        .await
    }

    /// Whether a [`SessionOpener`] of this session still exists, or a call waits.
    pub(crate) fn has_opener(&self) -> bool {
        !self.calls.queue.is_closed() || !self.calls.queue.is_empty()
    }

    /// Responds to the next call for a stream.
    fn poll_call(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        if self.calls.waiting.is_none() {
            let Some(call) = ready!(self.calls.queue.poll_recv(cx)) else { return Poll::Pending };
            self.calls.waiting = Some(call);
        }
        let stream = ready!(self.poll_open(cx))?;
        if let Some(call) = self.calls.waiting.take() {
            // Fails only if the caller no longer waits. The stream is then dropped.
            let _ = call.send(stream);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Result<SessionStream, ConnectionError>> {
        self.yamux.poll_new_outbound(cx).map(|stream| self.wrap(stream))
    }

    fn wrap(&self, stream: Result<yamux::Stream, ConnectionError>) -> Result<SessionStream, ConnectionError> {
        Ok(RequestStream::new(stream?, self.received.clone()).compat())
    }
}
