//! Tests whether the peer in the container works.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use api::client::{ApiRequest, LocalPeer};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::header::HOST;
use hyper::{Method, Request};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Maximum time of one attempt to reach the peer.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// The route that responds if the peer works.
const HEALTH_ROUTE: &str = "/healthz";

/// The place where a peer responds.
#[derive(Clone, Debug)]
pub(super) enum PeerEndpoint {
    /// The port of its web page. Every user can reach it.
    Page(SocketAddr),
    /// The socket in its state directory, for a peer without a page.
    Socket(LocalPeer),
}

impl PeerEndpoint {
    /// Whether a peer responds here, and soon.
    pub(super) async fn responds(&self) -> bool {
        let attempt = async {
            match self {
                Self::Page(address) => is_serving(*address).await.unwrap_or(false),
                Self::Socket(peer) => peer.send(ApiRequest::new(Method::GET, HEALTH_ROUTE)).await.is_ok(),
            }
        };
        timeout(ATTEMPT_TIMEOUT, attempt).await.unwrap_or(false)
    }
}

/// Whether a peer serves the map at this address. The kernel connects an unspecified address to this machine.
async fn is_serving(address: SocketAddr) -> Result<bool> {
    let stream = TcpStream::connect(address).await?;
    let request = Request::get(HEALTH_ROUTE).header(HOST, "localhost").body(Empty::<Bytes>::new())?;
    Ok(http1::send(stream, request).await?.status().is_success())
}
