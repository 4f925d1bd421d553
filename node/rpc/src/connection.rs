//! HTTP/1.1 to another peer, over a stream of the mesh.

use std::time::Duration;

use api::control::Nonce;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::HOST;
use axum::response::Response;
use http1::SendRequest;
use tokio::time::timeout;
use topology::HostId;

use crate::streams::{PeerStreamFuture, PeerUnreachable};
use crate::{Rpc, quoted};

/// Time limit for opening a stream to another peer.
const OPEN_DEADLINE: Duration = Duration::from_secs(10);

/// Maximum size of a response with a nonce.
const NONCE_BYTES_MAX: usize = 1024;

/// In a cluster of at most this many hosts, the connections to all of them stay open. In a larger one, each request would need a new
/// call to dial back, and each call reaches all hosts. So a host that cannot be dialled is not called for a poll there.
const CALLED_HOSTS_MAX: usize = 128;

/// Why a request to another peer got no response.
#[derive(Debug, thiserror::Error)]
pub enum RpcError {
    /// No stream could be opened.
    #[error(transparent)]
    Unreachable(#[from] PeerUnreachable),
    /// The stream ended, or its bytes were no response.
    #[error("{host} closed the connection without a response: {reason}")]
    NoResponse {
        /// The peer ID of the host.
        host: String,
        /// The error of the connection.
        reason: String,
    },
}

/// An HTTP connection to another peer.
pub struct PeerConnection<'a> {
    host: &'a HostId,
    sender: SendRequest<Body>,
}

impl<'a> PeerConnection<'a> {
    /// Opens a connection. The host is asked to dial back if it cannot be dialled.
    pub async fn open(rpc: &Rpc, host: &'a HostId) -> Result<Self, RpcError> {
        Self::over(rpc.streams.open(host), rpc, host).await
    }

    /// A connection for a request that this peer may send to all hosts, or that all peers may send to this host.
    pub async fn open_for_poll(rpc: &Rpc, host: &'a HostId) -> Result<Self, RpcError> {
        let streams = &rpc.streams;
        let hosts = rpc.cluster.borrow().hosts().len();
        let stream = if hosts <= CALLED_HOSTS_MAX { streams.open(host) } else { streams.open_without_call(host) };
        Self::over(stream, rpc, host).await
    }

    /// A connection over a stream that is being opened.
    async fn over(stream: PeerStreamFuture<'_>, rpc: &Rpc, host: &'a HostId) -> Result<Self, RpcError> {
        let stream = timeout(OPEN_DEADLINE, stream).await.unwrap_or_else(|_| {
            Err(PeerUnreachable(format!("{host} cannot be reached within {} s", OPEN_DEADLINE.as_secs())))
        })?;
        let sender = http1::connect(stream, rpc.stop.clone()).await.map_err(|error| no_response(host, &error))?;
        Ok(Self { host, sender })
    }

    /// Sends a request, and returns the beginning of its response.
    pub async fn send(&mut self, request: Request) -> Result<Response, RpcError> {
        let host = self.host;
        self.sender.ready().await.map_err(|error| no_response(host, &error))?;
        let response = self.sender.send_request(request).await.map_err(|error| no_response(host, &error))?;
        Ok(response.map(Body::new))
    }

    /// Sends a `GET` request of this peer itself. The other peer lets members of the mesh see the map without a token.
    pub async fn get(&mut self, path: &str) -> Result<Response, RpcError> {
        let request = Request::get(path).header(HOST, "localhost").body(Body::empty());
        self.send(request.map_err(|error| no_response(self.host, &error))?).await
    }

    /// Gets a number from the other peer, for a signed request.
    pub async fn nonce(&mut self) -> Result<Nonce, RpcError> {
        let response = self.get(&format!("/api/hosts/{}/nonce", self.host)).await?;
        let body = to_bytes(response.into_body(), NONCE_BYTES_MAX).await;
        let body = body.map_err(|error| no_response(self.host, &error))?;
        serde_json::from_slice(&body).map_err(|error| no_response(self.host, &error))
    }
}

fn no_response(host: &HostId, reason: &dyn std::error::Error) -> RpcError {
    RpcError::NoResponse { host: host.to_string(), reason: quoted(&reason.to_string()) }
}
