//! HTTP connections to another process of the service, and the checks of whether it answers.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::HOST;
use axum::response::Response;
use gossip_net::service::{HandshakeError, TokenSecret, secure_outgoing};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{info, warn};

use crate::lock;
use crate::routes::HEALTH;

/// Pause between two checks.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Time limit for a check. It matters only if a machine is frozen or cut off. The port of a killed process refuses connections at once.
const CHECK_DEADLINE: Duration = Duration::from_millis(2500);

/// Maximum number of unused connections that stay open for later requests.
const IDLE_MAX: usize = 32;

/// An unused connection is not used again after this time. The other process closes it after ten seconds.
const IDLE_FOR: Duration = Duration::from_secs(5);

/// Another process of the service.
pub(crate) struct OtherProcess {
    address: SocketAddr,
    secret: TokenSecret,
    state: watch::Sender<Reachability>,
    /// Unused connections, each with the end of its last request. The newest is the last.
    idle: Mutex<Vec<(Instant, SendRequest<Body>)>>,
    /// Cancelled if the process is no longer listed, or if this process stops.
    end: CancellationToken,
}

enum Reachability {
    NotChecked,
    /// The token is cancelled when the process stops answering. This ends all requests and connections to it.
    Reachable(CancellationToken),
    Unreachable,
}

/// Why another process did not answer.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Connect(#[from] std::io::Error),
    #[error("{0}; does it use the same database?")]
    Handshake(#[from] HandshakeError),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    #[error("no answer within {CHECK_DEADLINE:?}")]
    Timeout,
}

impl OtherProcess {
    /// Checks the process again and again, until `stop` is cancelled or the guard is dropped.
    pub(super) fn watch(address: SocketAddr, secret: TokenSecret, stop: &CancellationToken) -> (Arc<Self>, DropGuard) {
        let (state, end) = (watch::Sender::new(Reachability::NotChecked), stop.child_token());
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

    /// A token that is cancelled when the process stops answering. `None` if it does not answer now.
    pub(crate) fn while_reachable(&self) -> Option<CancellationToken> {
        match &*self.state.borrow() {
            Reachability::Reachable(token) => Some(token.clone()),
            Reachability::NotChecked | Reachability::Unreachable => None,
        }
    }

    /// Sends a request that may be sent twice. `None` if the process does not answer. It then counts as unreachable until a check works.
    pub(crate) async fn send(self: &Arc<Self>, request: impl Fn() -> Request) -> Option<Response> {
        let reachable = self.while_reachable()?;
        let answer = reachable.run_until_cancelled(self.exchange(request, &reachable)).await?;
        answer.inspect_err(|error| self.set_unreachable(error)).ok()
    }

    async fn check_for_ever(self: Arc<Self>) {
        let request = || Request::get(HEALTH).header(HOST, "localhost").body(Body::empty()).expect("a valid request");
        loop {
            let reachable = self.while_reachable().unwrap_or_else(|| self.end.child_token());
            let answer = timeout(CHECK_DEADLINE, self.exchange(request, &reachable)).await;
            match answer.unwrap_or(Err(SendError::Timeout)) {
                Ok(answer) => {
                    self.set_reachable(reachable);
                    // Only a connection whose answer was read can be used again.
                    _ = timeout(CHECK_DEADLINE, axum::body::to_bytes(answer.into_body(), 1024)).await;
                }
                Err(error) => {
                    reachable.cancel();
                    self.set_unreachable(&error);
                }
            }
            sleep(CHECK_EVERY).await;
        }
    }

    fn set_reachable(&self, token: CancellationToken) {
        // A request has failed during the check if the token is cancelled. The next check decides.
        if !token.is_cancelled() && !self.is_reachable() {
            info!(process = %self.address, "another process of the service answers");
            self.state.send_replace(Reachability::Reachable(token));
        }
    }

    fn set_unreachable(&self, error: &SendError) {
        match self.state.send_replace(Reachability::Unreachable) {
            Reachability::Unreachable => return,
            Reachability::Reachable(token) => token.cancel(),
            Reachability::NotChecked => {}
        }
        warn!(process = %self.address, %error, "another process of the service does not answer; the others take its tenants");
    }

    /// Sends the request on an unused connection, or on a new one if that fails. `reachable` ends a new connection.
    async fn exchange(
        self: &Arc<Self>,
        request: impl Fn() -> Request,
        reachable: &CancellationToken,
    ) -> Result<Response, SendError> {
        if let Some(sender) = self.take_idle()
            && let Ok(answer) = self.send_on(sender, request()).await
        {
            return Ok(answer);
        }
        let socket = TcpStream::connect(self.address).await?;
        socket.set_nodelay(true)?;
        let (sender, connection) = http1::handshake(TokioIo::new(secure_outgoing(socket, &self.secret).await?)).await?;
        tokio::spawn(reachable.clone().run_until_cancelled_owned(connection.with_upgrades()));
        Ok(self.send_on(sender, request()).await?)
    }

    async fn send_on(self: &Arc<Self>, mut sender: SendRequest<Body>, request: Request) -> hyper::Result<Response> {
        let answer = sender.send_request(request).await?;
        let this = self.clone();
        // The connection is ready after the answer was read. An upgraded connection never is.
        tokio::spawn(async move {
            if sender.ready().await.is_ok() {
                let mut idle = lock(&this.idle);
                if idle.len() < IDLE_MAX {
                    idle.push((Instant::now(), sender));
                }
            }
        });
        Ok(answer.map(Body::new))
    }

    fn take_idle(&self) -> Option<SendRequest<Body>> {
        let mut idle = lock(&self.idle);
        idle.retain(|(since, sender)| since.elapsed() < IDLE_FOR && sender.is_ready());
        idle.pop().map(|(_, sender)| sender)
    }
}
