//! The service's side of the connections of one tenant.

mod admission;
mod streams;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use libp2p_identity::Keypair;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::{Instrument as _, Span, debug};

use super::handshake::{Refusal, send_verdict};
use super::links::{Connection, Links, Registration};
use super::opener::Route;
use super::session;
use super::socket::{Throttle, Throttled};
use super::stream::StreamLimits;
use super::{Authenticated, StreamOpener, UplinkRole};
use crate::streams::{FRAME_BLOCKS_MAX, NetworkLimit, Session, SessionStream, Side, Socket, StreamCalls};
use crate::swarm::{COMMANDS_MAX, LinkDownReason, NetworkCommand, NetworkEvent};

/// A tenant can have as many streams as this number of connections at their limit: 256 requests and 512 circuits.
const BUSY_CONNECTIONS_MAX: usize = 4;

/// The sockets of a tenant are read at most this many times as fast as its streams. Only a flood of bytes that belong to no
/// stream stays at this limit, for example a flood of pings.
const SOCKET_RATE_FACTOR: usize = 4;

/// A limit that was reached is reported for this time. A refused host tries again earlier.
const PROBLEM_SHOWN_FOR: Duration = Duration::from_secs(60);

/// Settings of a tenant.
#[derive(Clone, Debug)]
pub struct TenantNetworkConfig {
    /// The service's key in the mesh of this tenant. Pass the same key to [`authenticate`](super::authenticate).
    pub keypair: Keypair,
    /// Maximum number of connected hosts.
    pub hosts_max: usize,
    /// Maximum number of connected viewers.
    pub viewers_max: usize,
    /// Maximum rate at which the service reads frames, responses to requests, and circuits, of all connections together. The
    /// burst is five seconds. All busy streams get the same share, which is at least 1 KiB/s.
    pub bytes_per_second_max: usize,
}

/// The running network of a tenant.
#[derive(Debug)]
pub struct TenantNetwork {
    /// Commands of the mesh. `Dial` is ignored. All connections are closed when all senders are dropped.
    pub commands: mpsc::Sender<NetworkCommand>,
    /// Events for the mesh. A host causes `PublisherUp`, and a viewer causes `Up`. Links stop reading while this channel is full.
    pub events: mpsc::Receiver<NetworkEvent>,
    /// Takes new connections.
    pub acceptor: TenantAcceptor,
    /// Opens request streams to hosts.
    pub opener: StreamOpener,
}

/// Takes the connections of a tenant.
#[derive(Clone, Debug)]
pub struct TenantAcceptor(Arc<Tenant>);

/// The state that the connections of a tenant share.
#[derive(Debug)]
pub(super) struct Tenant {
    config: TenantNetworkConfig,
    links: Arc<Links>,
    stream_limits: StreamLimits,
    frame_blocks: NetworkLimit,
    /// Streams are throttled one by one, so a busy stream does not delay the other streams of its connection.
    stream_throttle: Arc<Throttle>,
    socket_throttle: Arc<Throttle>,
    /// The span in which the tenant was started. The tasks of its connections log in it.
    span: Span,
    /// The last refusal, and its time.
    problem: Mutex<Option<(String, Instant)>>,
}

/// Starts the network of a tenant, as one task on the current runtime.
#[must_use]
pub fn start_tenant(config: TenantNetworkConfig) -> TenantNetwork {
    let (links, events) = Links::new();
    let (commands, commands_in) = mpsc::channel(COMMANDS_MAX);
    tokio::spawn(links.clone().run(commands_in));
    let tenant = Arc::new(Tenant {
        links,
        stream_limits: StreamLimits::of_connections(BUSY_CONNECTIONS_MAX),
        frame_blocks: NetworkLimit::new(FRAME_BLOCKS_MAX),
        stream_throttle: Throttle::new(config.bytes_per_second_max),
        socket_throttle: Throttle::new(config.bytes_per_second_max.saturating_mul(SOCKET_RATE_FACTOR)),
        span: Span::current(),
        problem: Mutex::default(),
        config,
    });
    let opener = StreamOpener(Route::Direct(tenant.clone()));
    TenantNetwork { commands, events, acceptor: TenantAcceptor(tenant), opener }
}

impl TenantAcceptor {
    /// Admits a peer, or tells it why not. Returns when the connection has ended. Dropping the future closes the connection.
    ///
    /// A peer that is already connected replaces its old connection, even if the tenant is full.
    pub async fn serve(&self, connection: Authenticated, address: SocketAddr) {
        let Authenticated { peer, hello, socket } = connection;
        let (connection, calls) = Connection::new(peer, address, hello);
        let _guard = EndOnDrop(connection.clone());
        // A task of its own can still report the end of the link after this future is dropped.
        let _ = tokio::spawn(self.0.clone().serve(connection, socket, calls).instrument(self.0.span.clone())).await;
    }

    /// Number of connected hosts and viewers.
    #[must_use]
    pub fn links(&self) -> usize {
        self.0.links.table().connections().len()
    }

    /// A text for people about a limit that was reached in the last minute.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let is_recent = |at: Instant| at.elapsed() < PROBLEM_SHOWN_FOR;
        let refusal = self.0.problem.lock().clone();
        refusal.filter(|(_, at)| is_recent(*at)).map(|(text, _)| text).or_else(|| {
            self.0.stream_throttle.limited_at().filter(|at| is_recent(*at))?;
            let limit = self.0.config.bytes_per_second_max;
            Some(format!("the hosts send more than the limit of {limit} bytes per second: facts and logs are delayed"))
        })
    }
}

impl Tenant {
    async fn serve(self: Arc<Tenant>, connection: Arc<Connection>, socket: Box<dyn Socket>, calls: StreamCalls) {
        let Connection { peer, address, .. } = *connection;
        // The box frees the memory of the first steps while the connection lives on.
        let Some((registration, session, stream)) = Box::pin(self.start(&connection, socket, calls)).await else {
            return;
        };
        let up = match connection.hello.role {
            UplinkRole::Publisher => NetworkEvent::PublisherUp { peer, address },
            UplinkRole::Viewer => NetworkEvent::Up { peer, address, dialed: false },
        };
        let stream = Box::new(Throttled::new(stream, &self.stream_throttle));
        let session = Box::pin(session::serve(session, |stream| self.serve_stream(&connection, stream)));
        let reason = registration.run(up, stream, session).await;
        debug!(%peer, %address, %reason, "connection ended");
    }

    /// Sends the verdict. If the peer joins, returns its session and the stream of its link.
    async fn start(
        &self,
        connection: &Arc<Connection>,
        mut socket: Box<dyn Socket>,
        calls: StreamCalls,
    ) -> Option<(Registration, Session, SessionStream)> {
        let admission = self.admit(connection)?;
        let verdict = admission.as_ref().map(|_| ()).map_err(Refusal::clone);
        send_verdict(&mut socket, &verdict).await.ok()?;
        let registration = admission.ok()??;
        let socket = Throttled::new(socket, &self.socket_throttle);
        let config = session::config(Side::Server, connection.address.ip(), self.frame_blocks.clone());
        let mut session = Session::new(socket, config, calls);
        let stream = session::open_link(&mut session).await?;
        Some((registration, session, stream))
    }

    /// Registers a connection, unless it is only a check. `None` if the tenant has ended. The peer then connects again soon.
    fn admit(&self, connection: &Arc<Connection>) -> Option<Result<Option<Registration>, Refusal>> {
        if connection.hello.is_check {
            return Some(admission::evaluate(&self.config, &self.links.table(), connection).map(|()| None));
        }
        let admission = self.links.register(connection, |table| admission::evaluate(&self.config, table, connection));
        if let Err(refusal) = &admission {
            self.report(admission::problem(connection, refusal));
        }
        Some(admission.transpose()?.map(Some))
    }

    fn report(&self, problem: String) {
        debug!(problem, "limit reached");
        *self.problem.lock() = Some((problem, Instant::now()));
    }
}

/// Ends a connection when it is dropped.
struct EndOnDrop(Arc<Connection>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.end(LinkDownReason::Asked);
    }
}
