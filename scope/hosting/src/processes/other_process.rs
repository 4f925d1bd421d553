//! HTTP connections to another process of the service, and the checks of whether it responds.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::HOST;
use axum::response::Response;
use gossip_net::service::{HandshakeError, TokenSecret, secure_outgoing};
use http1::SendRequest;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, info, warn};

use crate::routes::HEALTH;

/// Pause between two checks.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Time limit for a check. It matters only if a machine is frozen or cut off. The port of a killed process refuses connections at once.
const CHECK_DEADLINE: Duration = Duration::from_millis(2500);

/// Maximum number of unused connections that stay open for later requests.
const IDLE_MAX: usize = 32;

/// An unused connection is not used again after this time. The other process closes it after 75 s.
const IDLE_FOR: Duration = Duration::from_secs(30);

/// Maximum size of the response to a check.
const HEALTH_BYTES_MAX: usize = 1024;

type Connection = SendRequest<Body>;

/// Why a request got no response.
pub(crate) enum NoResponse {
    /// The process is unreachable, so the next one owns its tenants.
    Gone,
    /// Only this request has failed.
    Failed,
}

/// Another process of the service.
pub(crate) struct OtherProcess {
    address: SocketAddr,
    secret: TokenSecret,
    state: watch::Sender<Reachability>,
    /// Unused connections, each with the end of its last request. The newest is the last.
    idle: Mutex<Vec<(Instant, Connection)>>,
    /// Cancelled if the process is no longer listed, or if this process stops.
    end: CancellationToken,
}

enum Reachability {
    NotChecked,
    /// The token is cancelled when the process stops responding. This ends all requests and connections to it.
    Reachable(CancellationToken),
    Unreachable,
}

/// The cause of a failed request or check.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Connect(#[from] std::io::Error),
    #[error("{0}; does it use the same database?")]
    Handshake(#[from] HandshakeError),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    #[error("no response within {CHECK_DEADLINE:?}")]
    Timeout,
}

impl OtherProcess {
    /// Checks the process again and again, until `stop` is cancelled or the guard is dropped.
    pub(super) fn watch(address: SocketAddr, secret: TokenSecret, stop: &CancellationToken) -> (Arc<Self>, DropGuard) {
        let state = watch::Sender::new(Reachability::NotChecked);
        let end = stop.child_token();
        let process = Arc::new(Self { address, secret, state, idle: Mutex::default(), end: end.clone() });
        tokio::spawn(end.clone().run_until_cancelled_owned(process.clone().check_for_ever()));
        (process, end.drop_guard())
    }

    /// Waits for the result of the first check.
    pub(super) async fn checked(&self) {
        _ = self.state.subscribe().wait_for(|state| !matches!(state, Reachability::NotChecked)).await;
    }

    pub(super) fn is_reachable(&self) -> bool {
        matches!(*self.state.borrow(), Reachability::Reachable(_))
    }

    /// A token that is cancelled when the process stops responding. `None` if it does not respond now.
    pub(crate) fn while_reachable(&self) -> Option<CancellationToken> {
        match &*self.state.borrow() {
            Reachability::Reachable(token) => Some(token.clone()),
            Reachability::NotChecked | Reachability::Unreachable => None,
        }
    }

    /// Sends a request that may be sent twice.
    pub(crate) async fn send(self: &Arc<Self>, request: impl Fn() -> Request) -> Result<Response, NoResponse> {
        let reachable = self.while_reachable().ok_or(NoResponse::Gone)?;
        let exchange = self.exchange(self.take_idle(), request, &reachable);
        match reachable.run_until_cancelled(exchange).await.ok_or(NoResponse::Gone)? {
            Ok((response, sender)) => {
                tokio::spawn(self.clone().keep_idle(sender));
                Ok(response)
            }
            Err(SendError::Connect(error)) if error.kind() == ErrorKind::ConnectionRefused => {
                self.set_unreachable(&error.into());
                Err(NoResponse::Gone)
            }
            // A client can cause other failures, for example with too many requests. They must not affect other tenants.
            Err(error) => {
                debug!(process = %self.address, %error, "forwarded request failed");
                Err(NoResponse::Failed)
            }
        }
    }

    /// The checks have a connection of their own. So they work even if no further connection can be opened.
    async fn check_for_ever(self: Arc<Self>) {
        let mut connection = None;
        loop {
            let reachable = self.while_reachable().unwrap_or_else(|| self.end.child_token());
            let checked = timeout(CHECK_DEADLINE, self.check(connection.take(), &reachable)).await;
            match checked.unwrap_or(Err(SendError::Timeout)) {
                Ok(sender) => {
                    connection = Some(sender);
                    self.set_reachable(reachable);
                }
                Err(error) => {
                    reachable.cancel();
                    self.set_unreachable(&error);
                }
            }
            sleep(CHECK_EVERY).await;
        }
    }

    /// Any response shows that the process is alive.
    async fn check(
        &self,
        connection: Option<Connection>,
        reachable: &CancellationToken,
    ) -> Result<Connection, SendError> {
        let request = || Request::get(HEALTH).header(HOST, "localhost").body(Body::empty()).expect("a valid request");
        let (response, connection) = self.exchange(connection, request, reachable).await?;
        // Only a connection whose response was read can be used again.
        _ = axum::body::to_bytes(response.into_body(), HEALTH_BYTES_MAX).await;
        Ok(connection)
    }

    fn set_reachable(&self, token: CancellationToken) {
        // A request has failed during the check if the token is cancelled. The next check decides.
        if !token.is_cancelled() && !self.is_reachable() {
            info!(process = %self.address, "another process of the service responds");
            self.state.send_replace(Reachability::Reachable(token));
        }
    }

    fn set_unreachable(&self, error: &SendError) {
        match self.state.send_replace(Reachability::Unreachable) {
            Reachability::Unreachable => return,
            Reachability::Reachable(token) => token.cancel(),
            Reachability::NotChecked => {}
        }
        warn!(process = %self.address, %error, "another process of the service does not respond; the others take its tenants");
    }

    /// Sends the request on the `open` connection, or on a new one if that fails. `reachable` ends a new connection.
    async fn exchange(
        &self,
        open: Option<Connection>,
        request: impl Fn() -> Request,
        reachable: &CancellationToken,
    ) -> Result<(Response, Connection), SendError> {
        if let Some(mut sender) = open
            && let Ok(response) = sender.send_request(request()).await
        {
            return Ok((response.map(Body::new), sender));
        }
        let socket = TcpStream::connect(self.address).await?;
        socket.set_nodelay(true)?;
        let mut sender = http1::connect(secure_outgoing(socket, &self.secret).await?, reachable.clone()).await?;
        Ok((sender.send_request(request()).await?.map(Body::new), sender))
    }

    /// Keeps a connection for later requests, after its response was read. An upgraded connection never gets ready.
    async fn keep_idle(self: Arc<Self>, mut sender: Connection) {
        if sender.ready().await.is_ok() {
            let mut idle = self.idle.lock();
            if idle.len() < IDLE_MAX {
                idle.push((Instant::now(), sender));
            }
        }
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain(|(since, sender)| since.elapsed() < IDLE_FOR && sender.is_ready());
        idle.pop().map(|(_, sender)| sender)
    }
}
