//! The streams of one connection. Both sides can open streams.

use std::error::Error;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::stream::FuturesUnordered;
use futures::{AsyncWriteExt as _, StreamExt as _};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};
use yamux::{ConnectionError, Mode};

use super::socket::{Side, Silence, SilenceLimit};
use super::stream::STREAMS_PER_CONNECTION_MAX;
use crate::swarm::requests::{MonitoredSocket, NetworkLimit, ReceivedData, Socket};
use crate::swarm::{LinkDownReason, RequestStream, link};

/// Maximum content of a Yamux frame. Streams take turns after each frame, so small frames keep a terminal responsive.
const YAMUX_FRAME_BYTES_MAX: usize = 4096;

/// A stream of a session.
pub(super) type SessionStream = Compat<RequestStream>;

/// Asks a session for a new stream.
type StreamCall = oneshot::Sender<SessionStream>;

/// A Yamux session. It moves bytes only while [`Session::accept`] or [`Session::run`] is polled. Dropping it closes the
/// connection and resets all streams.
pub(super) struct Session {
    yamux: Box<yamux::Connection<MonitoredSocket>>,
    received: Arc<ReceivedData>,
    calls: StreamCalls,
}

/// Opens streams on a session from other tasks.
#[derive(Debug)]
pub(super) struct SessionOpener(mpsc::Sender<StreamCall>);

/// The session's end of a [`SessionOpener`].
pub(super) struct StreamCalls {
    queue: mpsc::Receiver<StreamCall>,
    /// A call that waits until Yamux has room for another stream.
    waiting: Option<StreamCall>,
}

impl SessionOpener {
    pub(super) fn new() -> (SessionOpener, StreamCalls) {
        let (calls, queue) = mpsc::channel(STREAMS_PER_CONNECTION_MAX);
        (SessionOpener(calls), StreamCalls { queue, waiting: None })
    }

    /// Opens a stream. The other side learns of it with the first write. `None` if the session has ended.
    pub(super) async fn open(&self) -> Option<SessionStream> {
        let (call, stream) = oneshot::channel();
        self.0.send(call).await.ok()?;
        stream.await.ok()
    }
}

impl Session {
    /// `frame_blocks` limits the memory of unread small frames, for all sessions that share it.
    pub(super) fn new(
        socket: impl Socket + 'static,
        side: Side,
        remote: IpAddr,
        frame_blocks: NetworkLimit,
        calls: StreamCalls,
    ) -> Session {
        let received = ReceivedData::new(remote, frame_blocks);
        let socket = MonitoredSocket::new(Box::new(SilenceLimit::new(socket)), received.clone());
        let mode = if side == Side::Client { Mode::Client } else { Mode::Server };
        Session {
            yamux: Box::new(socket.multiplexed(mode, STREAMS_PER_CONNECTION_MAX, YAMUX_FRAME_BYTES_MAX)),
            received,
            calls,
        }
    }

    /// Opens the stream of the link. Call it before the session runs, so that the other side gets this stream first.
    pub(super) async fn open_first(&mut self) -> Result<SessionStream, LinkDownReason> {
        let mut stream = poll_fn(|cx| self.poll_open(cx)).await?;
        // Yamux announces a stream to the other side with the first frame, even if that is empty.
        stream.write(&[]).await.map_err(|error| link::broken(&error))?;
        Ok(stream)
    }

    /// Waits for the next stream that the other side opens. Cancel safe.
    pub(super) async fn accept(&mut self) -> Result<SessionStream, LinkDownReason> {
        poll_fn(|cx| {
            while self.poll_call(cx)?.is_ready() {}
            let stream = ready!(self.yamux.poll_next_inbound(cx)).unwrap_or(Err(ConnectionError::Closed));
            Poll::Ready(self.wrap(stream))
        })
        .await
    }

    /// Runs until the connection ends. `serve` handles each stream that the other side opens. It must drop the stream at once
    /// if a limit is reached.
    pub(super) async fn run<F: Future<Output = ()>>(mut self, serve: impl Fn(SessionStream) -> F) -> LinkDownReason {
        let mut serving = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = serving.next() => {}
                stream = self.accept() => match stream {
                    // The box keeps the set small while it is empty.
                    Ok(stream) => serving.push(Box::pin(serve(stream))),
                    Err(reason) => return reason,
                },
            }
        }
    }

    /// Responds to the next call for a stream.
    fn poll_call(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), LinkDownReason>> {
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

    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Result<SessionStream, LinkDownReason>> {
        self.yamux.poll_new_outbound(cx).map(|stream| self.wrap(stream))
    }

    fn wrap(&self, stream: Result<yamux::Stream, ConnectionError>) -> Result<SessionStream, LinkDownReason> {
        Ok(RequestStream::new(stream.map_err(down_reason)?, self.received.clone()).compat())
    }
}

fn down_reason(error: ConnectionError) -> LinkDownReason {
    match error {
        ConnectionError::Io(error) | ConnectionError::Decode(yamux::FrameDecodeError::Io(error)) => {
            let is_silence = error.get_ref().is_some_and(<dyn Error + Send + Sync>::is::<Silence>);
            if is_silence { LinkDownReason::Silent } else { link::broken(&error) }
        }
        ConnectionError::Closed => LinkDownReason::Closed,
        error => LinkDownReason::Broken(error.to_string()),
    }
}
