//! Opens streams to other peers.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection::{PendingConnection, StreamOpener, StreamRefusal};
use super::dial_back::{DialBackCalls, DialBacks};
use super::dialer::RequestDialer;
use super::handshake::{AuthenticatedConnection, Purpose};
use super::limits::{ConnectionLimits, SharedLimits};
use crate::streams::RequestStream;
use crate::swarm::dial::DialError;
use gossip::PeerId;

/// Maximum time to open a stream. This is enough to try all addresses, unless an old connection was tried first.
const OPEN_MAX: Duration = Duration::from_secs(9);

/// Time for which a peer can still dial back after all its addresses have failed. It begins with the first request that may call.
const DIAL_BACK_MAX: Duration = Duration::from_secs(4);

/// Maximum number of connections. To open another one, the idle connection that was not used for the longest time is
/// closed.
const CONNECTIONS_MAX: usize = 128;

/// Maximum number of addresses that are tried.
const ADDRESSES_MAX: usize = 16;

/// Opens streams to other peers. Clones share their connections.
#[derive(Clone)]
pub struct RequestOpener(Arc<OpenerState>);

struct OpenerState {
    us: PeerId,
    dialer: RequestDialer,
    dial_backs: DialBacks,
    /// Gives the request service the connections on which other peers will open streams.
    to_serve: mpsc::Sender<AuthenticatedConnection>,
    connections: Mutex<HashMap<PeerId, OutgoingConnection>>,
    limits: SharedLimits,
    idle_max: Duration,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// A connection, or the attempt to open one.
struct OutgoingConnection {
    opener: StreamOpener,
    used_at: Instant,
    /// Is cancelled by the first request that may call the peer.
    may_call: CancellationToken,
}

/// Why no stream to a peer could be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestStreamError {
    /// No address leads to the peer.
    #[error("{reason} (addresses: {})", joined(addresses))]
    Unreachable {
        /// The addresses that were tried.
        addresses: Vec<SocketAddr>,
        /// The error of the attempt that got furthest.
        reason: DialError,
    },
    /// The peer or this one has too many open streams.
    #[error("too many requests are open, try again later")]
    Busy,
    /// This peer is shutting down.
    #[error("this peer is shutting down")]
    Stopped,
}

impl RequestOpener {
    pub(super) fn new(
        us: PeerId,
        dialer: RequestDialer,
        to_serve: mpsc::Sender<AuthenticatedConnection>,
        idle_max: Duration,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> RequestOpener {
        RequestOpener(Arc::new(OpenerState {
            us,
            dialer,
            dial_backs: DialBacks::default(),
            to_serve,
            connections: Mutex::default(),
            limits: SharedLimits::new(),
            idle_max,
            tasks,
            stop,
        }))
    }

    /// Opens a stream to a peer, and waits until the peer has accepted it. Needs at most nine seconds.
    ///
    /// Uses the connection of earlier streams if there is one. Otherwise dials the first 16 addresses in quick succession,
    /// until one leads to the peer. If they fail or are silent, also asks the peer to dial back.
    ///
    /// # Errors
    /// See [`RequestStreamError`].
    pub async fn open(&self, peer: PeerId, addresses: Vec<SocketAddr>) -> Result<RequestStream, RequestStreamError> {
        self.open_stream(peer, addresses, true).await
    }

    /// Like [`RequestOpener::open`], but does not ask the peer to dial back. A call reaches all peers of the mesh, so it is too
    /// expensive for regular requests to many peers.
    ///
    /// # Errors
    /// See [`RequestStreamError`].
    pub async fn open_without_call(
        &self,
        peer: PeerId,
        addresses: Vec<SocketAddr>,
    ) -> Result<RequestStream, RequestStreamError> {
        self.open_stream(peer, addresses, false).await
    }

    async fn open_stream(
        &self,
        peer: PeerId,
        mut addresses: Vec<SocketAddr>,
        may_call: bool,
    ) -> Result<RequestStream, RequestStreamError> {
        addresses.truncate(ADDRESSES_MAX);
        let unreachable = |reason| RequestStreamError::Unreachable { addresses: addresses.clone(), reason };
        if peer == self.0.us {
            return Err(unreachable(DialError::Itself));
        }
        let opened = self.0.stop.run_until_cancelled(timeout(OPEN_MAX, self.0.open(peer, &addresses, may_call)));
        match opened.await {
            None => Err(RequestStreamError::Stopped),
            Some(Err(_)) => Err(unreachable(DialError::Timeout)),
            Some(Ok(Ok(stream))) => Ok(stream),
            Some(Ok(Err(StreamRefusal::Busy))) => Err(RequestStreamError::Busy),
            Some(Ok(Err(StreamRefusal::Unreachable(reason) | StreamRefusal::Broken(reason)))) => {
                Err(unreachable(reason))
            }
        }
    }

    /// The peers that should dial this one. The caller must pass each new call to its peer, which responds with
    /// [`RequestOpener::dial_back`]. While no such receiver exists, no peer is called.
    #[must_use]
    pub fn dial_back_calls(&self) -> watch::Receiver<DialBackCalls> {
        self.0.dial_backs.subscribe()
    }

    /// Responds to the call of another peer: dials it, so that it can open streams to this peer. Needs at most nine seconds.
    ///
    /// # Errors
    /// The error of the attempt that got furthest.
    pub async fn dial_back(&self, peer: PeerId, mut addresses: Vec<SocketAddr>) -> Result<(), DialError> {
        addresses.truncate(ADDRESSES_MAX);
        let dialing = self.0.dialer.dial(peer, &addresses, Purpose::DialBack, || {});
        self.serve(timeout(OPEN_MAX, dialing).await.unwrap_or(Err(DialError::Timeout))?);
        Ok(())
    }

    /// Lets the other side of a connection open streams. Closes the connection if too many wait for the service.
    pub(super) fn serve(&self, connection: AuthenticatedConnection) {
        let _ = self.0.to_serve.try_send(connection);
    }

    /// Takes a connection with which another peer responds to a call.
    pub(super) fn take_dialled_back(&self, connection: AuthenticatedConnection) {
        self.0.dial_backs.respond(connection);
    }
}

impl OpenerState {
    async fn open(
        self: &Arc<Self>,
        peer: PeerId,
        addresses: &[SocketAddr],
        may_call: bool,
    ) -> Result<RequestStream, StreamRefusal> {
        let (opener, is_new) = self.connection(peer, addresses, may_call)?;
        match opener.open().await {
            // The connection has just been closed, or the peer has restarted. A new connection may work.
            Err(StreamRefusal::Broken(_)) if !is_new => {
                self.forget(peer, &opener);
                self.connection(peer, addresses, may_call)?.0.open().await
            }
            result => result,
        }
    }

    /// The connection to a peer. If there is none, starts to dial the peer, and returns `true` as the second value.
    fn connection(
        self: &Arc<Self>,
        peer: PeerId,
        addresses: &[SocketAddr],
        may_call: bool,
    ) -> Result<(StreamOpener, bool), StreamRefusal> {
        let now = Instant::now();
        let join = |connection: &mut OutgoingConnection| {
            connection.used_at = now;
            if may_call {
                connection.may_call.cancel();
            }
            connection.opener.clone()
        };
        let mut connections = self.connections();
        connections.retain(|_, connection| !connection.opener.is_closed());
        if let Some(connection) = connections.get_mut(&peer) {
            return Ok((join(connection), false));
        }
        if connections.len() >= CONNECTIONS_MAX {
            let unused = connections
                .iter()
                .filter(|(_, connection)| connection.opener.is_idle())
                .min_by_key(|(_, connection)| connection.used_at);
            let unused = unused.map(|(peer, _)| *peer).ok_or(StreamRefusal::Busy)?;
            connections.remove(&unused);
        }
        let limits = ConnectionLimits::new(self.limits.clone());
        let (opener, pending) = StreamOpener::new(limits);
        let mut connection = OutgoingConnection { opener, used_at: now, may_call: CancellationToken::new() };
        let opener = join(&mut connection);
        self.tasks.spawn(self.clone().run_connection(peer, addresses.to_vec(), connection.may_call.clone(), pending));
        connections.insert(peer, connection);
        Ok((opener, true))
    }

    /// Connects to a peer, and then runs the connection until it is no longer needed.
    async fn run_connection(
        self: Arc<Self>,
        peer: PeerId,
        addresses: Vec<SocketAddr>,
        may_call: CancellationToken,
        pending: PendingConnection,
    ) {
        match self.stop.run_until_cancelled(self.connect(peer, &addresses, &may_call)).await {
            Some(Ok(connection)) => pending.connected(connection, self.idle_max).run(self.stop.clone()).await,
            Some(Err(reason)) => pending.failed(reason),
            None => {}
        }
    }

    /// Dials a peer, and returns the first connection. If a request allows it, also asks the peer to dial back. This happens when the
    /// dial fails or gets no response, or at once if the peer had to dial back the last time.
    async fn connect(
        &self,
        peer: PeerId,
        addresses: &[SocketAddr],
        may_call: &CancellationToken,
    ) -> Result<AuthenticatedConnection, DialError> {
        let allowed_at = OnceLock::new();
        let has_failed = CancellationToken::new();
        let dialing = self.dialer.dial(peer, addresses, Purpose::Request, || has_failed.cancel());
        if !self.dial_backs.are_carried() || self.dialer.own_addresses.borrow().is_empty() {
            return dialing.await;
        }
        let mut dialled_back = pin!(async {
            may_call.cancelled().await;
            allowed_at.get_or_init(Instant::now);
            if !self.dial_backs.has_dialled_back(peer) {
                has_failed.cancelled().await;
            }
            self.dial_backs.call(peer).await
        });
        let dialled = tokio::select! {
            connection = &mut dialled_back => return Ok(connection),
            dialled = dialing => dialled,
        };
        match dialled {
            Ok(connection) => {
                self.dial_backs.forget(peer);
                Ok(connection)
            }
            Err(reason) if !may_call.is_cancelled() => Err(reason),
            Err(reason) => {
                has_failed.cancel();
                let deadline = *allowed_at.get_or_init(Instant::now) + DIAL_BACK_MAX;
                timeout_at(deadline, dialled_back).await.map_err(|_| reason)
            }
        }
    }

    /// Forgets a connection that accepts no more streams. Its open streams continue.
    fn forget(&self, peer: PeerId, opener: &StreamOpener) {
        let mut connections = self.connections();
        if connections.get(&peer).is_some_and(|connection| connection.opener.is_same(opener)) {
            connections.remove(&peer);
        }
    }

    fn connections(&self) -> MutexGuard<'_, HashMap<PeerId, OutgoingConnection>> {
        self.connections.lock()
    }
}

impl fmt::Debug for RequestOpener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestOpener").field("connections", &self.0.connections().len()).finish_non_exhaustive()
    }
}

fn joined(addresses: &[SocketAddr]) -> String {
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    addresses.join(", ")
}
