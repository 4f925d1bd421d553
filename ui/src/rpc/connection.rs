//! HTTP/1.1 to another peer, over a stream of the mesh.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::HOST;
use axum::response::Response;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::time::timeout;
use topology::HostId;
use tracing::debug;

use crate::http::error::{ApiError, quoted};
use crate::rpc::streams::{PeerStreamFuture, PeerUnreachable};
use crate::server::ServerState;
use crate::server::connection::BUFFER_BYTES_MAX;

/// Time limit for opening a stream to another peer.
const OPEN_DEADLINE: Duration = Duration::from_secs(10);

/// Maximum size of an answer with a nonce.
const NONCE_BYTES_MAX: usize = 1024;

/// In a cluster of at most this many hosts, the connections to all of them stay open. In a larger one, each request would need a new
/// call to dial back, and each call reaches all hosts. So a host that cannot be dialled is not called for a poll there.
const CALLED_HOSTS_MAX: usize = 128;

/// An HTTP connection to another peer.
pub(crate) struct PeerConnection<'a> {
    host: &'a HostId,
    sender: SendRequest<Body>,
}

#[derive(Deserialize)]
struct Nonce {
    nonce: String,
}

impl<'a> PeerConnection<'a> {
    pub(crate) async fn open(server: &ServerState, host: &'a HostId) -> Result<Self, ApiError> {
        Self::over(server.peer_streams.open(host), server, host).await
    }

    /// A connection for a request that this peer may send to all hosts, or that all peers may send to this host.
    pub(crate) async fn open_for_poll(server: &ServerState, host: &'a HostId) -> Result<Self, ApiError> {
        let (streams, hosts) = (&server.peer_streams, server.cluster.borrow().hosts().len());
        let stream = if hosts <= CALLED_HOSTS_MAX { streams.open(host) } else { streams.open_without_call(host) };
        Self::over(stream, server, host).await
    }

    /// A connection over a stream that is being opened.
    async fn over(stream: PeerStreamFuture<'_>, server: &ServerState, host: &'a HostId) -> Result<Self, ApiError> {
        let stream = timeout(OPEN_DEADLINE, stream).await.unwrap_or_else(|_| {
            Err(PeerUnreachable(format!("{host} cannot be reached within {} s", OPEN_DEADLINE.as_secs())))
        })?;
        let opened = http1::Builder::new().max_buf_size(BUFFER_BYTES_MAX).handshake(TokioIo::new(stream)).await;
        let (sender, connection) = opened.map_err(|error| no_answer(host, &error))?;
        let stop = server.stop.clone();
        // The task ends when the client or the other peer has closed its connection.
        server.tasks.spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                ended = connection.with_upgrades() => if let Err(error) = ended {
                    debug!(%error, "connection to another peer failed");
                }
            }
        });
        Ok(Self { host, sender })
    }

    pub(crate) async fn send(&mut self, request: Request) -> Result<Response, ApiError> {
        let host = self.host;
        self.sender.ready().await.map_err(|error| no_answer(host, &error))?;
        let answer = self.sender.send_request(request).await.map_err(|error| no_answer(host, &error))?;
        Ok(answer.map(Body::new))
    }

    /// Sends a `GET` request of this peer itself. The other peer lets members of the mesh see the map without a login.
    pub(crate) async fn get(&mut self, path: &str) -> Result<Response, ApiError> {
        let request = Request::get(path).header(HOST, "localhost").body(Body::empty());
        self.send(request.map_err(|error| no_answer(self.host, &error))?).await
    }

    /// Gets a number from the other peer, for a signed request.
    pub(crate) async fn nonce(&mut self) -> Result<String, ApiError> {
        let answer = self.get(&format!("/api/hosts/{}/nonce", self.host)).await?;
        let body = to_bytes(answer.into_body(), NONCE_BYTES_MAX).await;
        let body = body.map_err(|error| no_answer(self.host, &error))?;
        let Nonce { nonce } = serde_json::from_slice(&body).map_err(|error| no_answer(self.host, &error))?;
        Ok(nonce)
    }
}

fn no_answer(host: &HostId, reason: &dyn std::error::Error) -> ApiError {
    ApiError::NoAnswer { host: host.to_string(), reason: quoted(&reason.to_string()) }
}
