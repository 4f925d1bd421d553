//! The task of one connection for requests. One side opens streams, and the other side accepts them.

use std::future::{pending, poll_fn};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;
use yamux::{ConnectionError, Mode};

use super::IncomingRequestStream;
use super::handshake::AuthenticatedConnection;
use super::limits::{ConnectionLimits, STREAMS_PER_CONNECTION_MAX};
use super::received::{MonitoredSocket, ReceivedData};
use super::stream::{RequestStream, respond};
use crate::swarm::dial::DialError;
use gossip::PeerId;

/// Maximum content of a Yamux frame. This is its default.
const FRAME_BYTES_MAX: usize = 16 * 1024;

/// Silence after which the other side counts as dead. Yamux pings every ten seconds, so one ping may be late.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// Maximum time between two checks of a connection. Each check also lets Yamux send a ping, if one is due.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Maximum time until the other side accepts a stream. If it takes longer, the connection is probably dead.
const ACCEPT_MAX: Duration = Duration::from_secs(3);

/// Why no stream was opened on a connection.
#[derive(Clone, Debug)]
pub(super) enum StreamRefusal {
    /// The peer could not be dialled.
    Unreachable(DialError),
    /// The connection is closed or dead.
    Broken(DialError),
    /// One side has reached a limit.
    Busy,
}

/// Asks the task of an outgoing connection for a stream.
pub(super) struct StreamCall(oneshot::Sender<Result<RequestStream, StreamRefusal>>);

/// Opens streams on an outgoing connection. If all clones are dropped, the connection is closed after its last stream.
#[derive(Clone, Debug)]
pub(super) struct StreamOpener {
    calls: mpsc::Sender<StreamCall>,
    limits: ConnectionLimits,
}

impl StreamOpener {
    /// An opener, and the queue for the task of the connection. The opener can be used before there is a connection.
    pub(super) fn new(limits: ConnectionLimits) -> (StreamOpener, mpsc::Receiver<StreamCall>) {
        let (calls, queue) = mpsc::channel(STREAMS_PER_CONNECTION_MAX);
        (StreamOpener { calls, limits }, queue)
    }

    /// Opens a stream, and waits until the other side has accepted it.
    pub(super) async fn open(&self) -> Result<RequestStream, StreamRefusal> {
        let closed = || StreamRefusal::Broken(DialError::Dropped);
        let (response, stream) = oneshot::channel();
        self.calls.send(StreamCall(response)).await.map_err(|_| closed())?;
        let stream = stream.await.map_err(|_| closed())??;
        timeout(ACCEPT_MAX, stream.until_accepted()).await.unwrap_or(Err(StreamRefusal::Broken(DialError::Timeout)))
    }

    pub(super) fn is_closed(&self) -> bool {
        self.calls.is_closed()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.limits.is_idle()
    }

    pub(super) fn is_same(&self, other: &StreamOpener) -> bool {
        self.calls.same_channel(&other.calls)
    }
}

/// Refuses all calls for streams, because the peer could not be dialled.
pub(super) async fn refuse_calls(mut calls: mpsc::Receiver<StreamCall>, reason: &DialError) {
    calls.close();
    while let Some(StreamCall(response)) = calls.recv().await {
        // Fails only if the caller no longer waits.
        let _ = response.send(Err(StreamRefusal::Unreachable(reason.clone())));
    }
}

/// Which side opens the streams of a connection. This is the side that has dialled, unless it has dialled back.
pub(super) enum ConnectionRole {
    /// This side opens streams. The calls for streams come from this channel.
    Opener(mpsc::Receiver<StreamCall>),
    /// The other side opens streams. They go to this channel.
    Acceptor(mpsc::Sender<IncomingRequestStream>),
}

/// State of the task.
pub(super) struct ConnectionTask {
    peer: PeerId,
    address: SocketAddr,
    yamux: yamux::Connection<MonitoredSocket>,
    role: ConnectionRole,
    limits: ConnectionLimits,
    /// The connection is closed if it has had no stream for this time.
    idle_max: Duration,
    received: Arc<ReceivedData>,
    /// Value of `received` at the last check.
    received_bytes_before: u64,
    heard_at: Instant,
    used_at: Instant,
}

impl ConnectionTask {
    pub(super) fn new(
        connection: AuthenticatedConnection,
        role: ConnectionRole,
        limits: ConnectionLimits,
        idle_max: Duration,
    ) -> ConnectionTask {
        let AuthenticatedConnection { peer, address, socket } = connection;
        let (mode, idle_max) = match role {
            ConnectionRole::Opener(_) => (Mode::Client, idle_max),
            // The side that opens streams should close an idle connection. If this side closed it while the other side
            // opens a stream, the stream would fail. So this side waits longer.
            ConnectionRole::Acceptor(_) => (Mode::Server, idle_max.saturating_mul(2)),
        };
        let received = ReceivedData::new(address.ip(), limits.shared.frame_blocks.clone());
        let socket = MonitoredSocket::new(socket, received.clone());
        let now = Instant::now();
        ConnectionTask {
            peer,
            address,
            yamux: socket.multiplexed(mode, STREAMS_PER_CONNECTION_MAX, FRAME_BYTES_MAX),
            role,
            limits,
            idle_max,
            received,
            received_bytes_before: 0,
            heard_at: now,
            used_at: now,
        }
    }

    /// Runs until `stop` is cancelled, or until the connection is idle or broken. Then closes the connection and ends all its
    /// streams.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        let (peer, address) = (self.peer, self.address);
        debug!(%peer, %address, "connection for requests opened");
        let reason = stop.run_until_cancelled(self.run_until_closed()).await;
        // Do not close the connection with Yamux's own function, because that would not wake the readers of open
        // streams. Dropping the connection wakes them.
        drop(self);
        debug!(%peer, %address, ?reason, "connection for requests closed");
    }

    async fn run_until_closed(&mut self) -> Option<ConnectionError> {
        let interval = (self.idle_max / 10).clamp(Duration::from_millis(10), CHECK_INTERVAL_MAX);
        let mut ticker = tokio::time::interval(interval);
        loop {
            tokio::select! {
                stream = poll_fn(|cx| self.yamux.poll_next_inbound(cx)) => match stream {
                    Some(Ok(stream)) => self.accept(stream),
                    Some(Err(error)) => return Some(error),
                    None => return None,
                },
                call = next_call(&mut self.role) => if let Err(error) = self.open(call).await {
                    return Some(error);
                },
                now = ticker.tick() => if !self.is_needed(now) {
                    return None;
                },
            }
        }
    }

    /// Opens a stream.
    async fn open(&mut self, StreamCall(response): StreamCall) -> Result<(), ConnectionError> {
        let stream = match self.limits.take(self.address.ip()) {
            // Yamux has no reason to wait here, because there are only a few streams.
            Some(permit) => {
                let stream = poll_fn(|cx| self.yamux.poll_new_outbound(cx)).await?;
                Ok(RequestStream::new(stream, self.received.clone()).with_permit(permit))
            }
            None => Err(StreamRefusal::Busy),
        };
        self.used_at = Instant::now();
        // Fails only if the caller no longer waits. The stream is then dropped.
        let _ = response.send(stream);
        Ok(())
    }

    /// Accepts a stream that the other side has opened. Refuses it if a limit is reached.
    fn accept(&mut self, mut stream: yamux::Stream) {
        let ConnectionRole::Acceptor(incoming) = &self.role else { return };
        let (Some(permit), Ok(room)) = (self.limits.take(self.address.ip()), incoming.try_reserve()) else {
            debug!(peer = %self.peer, "request refused: too many are open");
            return respond(&mut stream, false);
        };
        self.used_at = Instant::now();
        respond(&mut stream, true);
        let stream = RequestStream::new(stream, self.received.clone()).with_permit(permit);
        room.send(IncomingRequestStream { peer: self.peer, address: self.address, stream });
    }

    /// Whether the connection has streams or had some recently, and the other side is alive.
    fn is_needed(&mut self, now: Instant) -> bool {
        let received_bytes = self.received.bytes();
        if std::mem::replace(&mut self.received_bytes_before, received_bytes) != received_bytes {
            self.heard_at = now;
        }
        if !self.limits.is_idle() {
            self.used_at = now;
        }
        // If all openers were dropped, nobody can open streams on this connection any more.
        let is_abandoned = matches!(&self.role, ConnectionRole::Opener(calls) if calls.is_closed() && calls.is_empty());
        let idle_max = if is_abandoned { Duration::ZERO } else { self.idle_max };
        now.duration_since(self.used_at) <= idle_max && now.duration_since(self.heard_at) < SILENCE_MAX
    }
}

/// The next call for a stream. Waits for ever if this side only accepts streams, or if all openers were dropped.
async fn next_call(role: &mut ConnectionRole) -> StreamCall {
    match role {
        ConnectionRole::Opener(calls) => match calls.recv().await {
            Some(call) => call,
            None => pending().await,
        },
        ConnectionRole::Acceptor(_) => pending().await,
    }
}
