//! The task of one connection for requests. One side opens streams, and the other side accepts them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use gossip::PeerId;
use tokio::sync::{SetOnce, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;
use yamux::ConnectionError;

use super::IncomingRequestStream;
use super::handshake::AuthenticatedConnection;
use super::limits::{ConnectionLimits, STREAMS_PER_CONNECTION_MAX};
use crate::streams::{
    RequestStream, Response, Session, SessionConfig, SessionOpener, SessionStream, Side, StreamCalls, ask, respond,
};
use crate::swarm::dial::DialError;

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

/// Opens streams on an outgoing connection. If all clones are dropped, the connection is closed after its last stream.
#[derive(Clone, Debug)]
pub(super) struct StreamOpener {
    session: SessionOpener,
    limits: ConnectionLimits,
    dialled: DialResult,
}

/// An outgoing connection while the peer is dialled. Its [`StreamOpener`] waits for the result.
pub(super) struct PendingConnection {
    calls: StreamCalls,
    limits: ConnectionLimits,
    dialled: DialResult,
}

/// The address of the peer, or why it could not be dialled.
type DialResult = Arc<SetOnce<Result<IpAddr, DialError>>>;

impl StreamOpener {
    pub(super) fn new(limits: ConnectionLimits) -> (StreamOpener, PendingConnection) {
        let (session, calls) = SessionOpener::new(STREAMS_PER_CONNECTION_MAX);
        let dialled = DialResult::default();
        let pending = PendingConnection { calls, limits: limits.clone(), dialled: dialled.clone() };
        (StreamOpener { session, limits, dialled }, pending)
    }

    /// Opens a stream, and waits until the other side has accepted it.
    pub(super) async fn open(&self) -> Result<RequestStream, StreamRefusal> {
        let remote = self.dialled.wait().await.clone().map_err(StreamRefusal::Unreachable)?;
        let permits = self.limits.take(remote).ok_or(StreamRefusal::Busy)?;
        let mut stream = self.session.open().await.ok_or(StreamRefusal::Broken(DialError::Dropped))?;
        match timeout(ACCEPT_MAX, ask(&mut stream, &[])).await {
            Ok(Ok(Some(Response::Accepted))) => Ok(stream.into_inner().with_permits(permits)),
            Ok(Ok(Some(Response::Busy))) => Err(StreamRefusal::Busy),
            Ok(Ok(_)) => Err(StreamRefusal::Broken(DialError::NotScope)),
            Ok(Err(_)) => Err(StreamRefusal::Broken(DialError::Dropped)),
            Err(_) => Err(StreamRefusal::Broken(DialError::Timeout)),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.session.is_closed()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.limits.is_idle()
    }

    pub(super) fn is_same(&self, other: &StreamOpener) -> bool {
        self.session.is_same(&other.session)
    }
}

impl PendingConnection {
    /// The task of the connection. It is closed if it has had no stream for `idle_max`.
    pub(super) fn connected(self, connection: AuthenticatedConnection, idle_max: Duration) -> ConnectionTask {
        self.dialled.set(Ok(connection.address.ip())).expect("only `self` sets the result");
        ConnectionTask::new(connection, ConnectionRole::Opener, self.calls, self.limits, idle_max)
    }

    /// Refuses all streams, because the peer could not be dialled.
    pub(super) fn failed(self, reason: DialError) {
        self.dialled.set(Err(reason)).expect("only `self` sets the result");
    }
}

/// Which side opens the streams of a connection. This is the side that has dialled, unless it has dialled back.
enum ConnectionRole {
    /// This side opens streams.
    Opener,
    /// The other side opens streams. They go to this channel.
    Acceptor(mpsc::Sender<IncomingRequestStream>),
}

/// State of the task.
pub(super) struct ConnectionTask {
    peer: PeerId,
    address: SocketAddr,
    session: Session,
    role: ConnectionRole,
    limits: ConnectionLimits,
    /// The connection is closed if it has had no stream for this time.
    idle_max: Duration,
    used_at: Instant,
}

impl ConnectionTask {
    /// The task of a connection on which the other side opens streams. They go to `incoming`.
    pub(super) fn accepting(
        connection: AuthenticatedConnection,
        incoming: mpsc::Sender<IncomingRequestStream>,
        limits: ConnectionLimits,
        idle_max: Duration,
    ) -> ConnectionTask {
        let (_, no_calls) = SessionOpener::new(1);
        // The side that opens streams should close an idle connection. If this side closed it while the other side
        // opens a stream, the stream would fail. So this side waits longer.
        let idle_max = idle_max.saturating_mul(2);
        ConnectionTask::new(connection, ConnectionRole::Acceptor(incoming), no_calls, limits, idle_max)
    }

    fn new(
        AuthenticatedConnection { peer, address, socket }: AuthenticatedConnection,
        role: ConnectionRole,
        calls: StreamCalls,
        limits: ConnectionLimits,
        idle_max: Duration,
    ) -> ConnectionTask {
        let config = SessionConfig {
            side: if matches!(role, ConnectionRole::Opener) { Side::Client } else { Side::Server },
            remote: address.ip(),
            frame_blocks: limits.shared.frame_blocks.clone(),
            streams_max: STREAMS_PER_CONNECTION_MAX,
            frame_bytes_max: FRAME_BYTES_MAX,
            silence_max: SILENCE_MAX,
        };
        let session = Session::new(socket, config, calls);
        ConnectionTask { peer, address, session, role, limits, idle_max, used_at: Instant::now() }
    }

    /// Runs until `stop` is cancelled, or until the connection is idle or broken. Then closes the connection and ends all its
    /// streams.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        debug!(peer = %self.peer, address = %self.address, "connection for requests opened");
        let result = stop.run_until_cancelled(self.run_until_idle()).await;
        debug!(peer = %self.peer, address = %self.address, ?result, "connection for requests closed");
    }

    async fn run_until_idle(&mut self) -> Result<(), ConnectionError> {
        let interval = (self.idle_max / 10).clamp(Duration::from_millis(10), CHECK_INTERVAL_MAX);
        let mut ticker = tokio::time::interval(interval);
        loop {
            tokio::select! {
                stream = self.session.accept() => self.accept(stream?),
                now = ticker.tick() => if !self.is_needed(now) {
                    return Ok(());
                },
            }
        }
    }

    /// Accepts a stream that the other side has opened. Refuses it if a limit is reached.
    fn accept(&self, mut stream: SessionStream) {
        let ConnectionRole::Acceptor(incoming) = &self.role else { return };
        let (Some(permits), Ok(room)) = (self.limits.take(self.address.ip()), incoming.try_reserve()) else {
            debug!(peer = %self.peer, "request refused: too many are open");
            return respond(&mut stream, Response::Busy);
        };
        respond(&mut stream, Response::Accepted);
        let stream = stream.into_inner().with_permits(permits);
        room.send(IncomingRequestStream { peer: self.peer, address: self.address, stream });
    }

    /// Whether the connection has streams, or had some recently and can get more.
    fn is_needed(&mut self, now: Instant) -> bool {
        if self.limits.was_used() {
            self.used_at = now;
        }
        let is_abandoned = matches!(self.role, ConnectionRole::Opener) && !self.session.has_opener();
        let idle_max = if is_abandoned { Duration::ZERO } else { self.idle_max };
        now.duration_since(self.used_at) <= idle_max
    }
}
