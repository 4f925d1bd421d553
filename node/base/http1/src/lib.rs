//! An HTTP/1.1 client over a stream that the caller has opened: a socket, a TLS session or a stream of the mesh.
//!
//! The caller sets the header `Host` and the time limits. A connection ends when its sender and its last response are dropped.
#![forbid(unsafe_code)]

use std::error::Error;

use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1::Builder;
pub use hyper::client::conn::http1::SendRequest;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

/// Maximum size of the headers of a response, and of the part of a body that waits in memory.
const BUFFER_BYTES_MAX: usize = 32 * 1024;

/// The error of a body.
pub type BodyError = Box<dyn Error + Send + Sync>;

/// Starts a connection for several requests. Cancelling `stop` ends it, unless it was upgraded.
pub async fn connect<B: Body<Data: Send, Error: Into<BodyError>> + Send + 'static>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    stop: CancellationToken,
) -> hyper::Result<SendRequest<B>> {
    // Some proxies recognise only `Host`, and not `host`.
    let mut builder = Builder::new();
    builder.title_case_headers(true).max_buf_size(BUFFER_BYTES_MAX);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(stop.run_until_cancelled_owned(async {
        // The response or its body reports the error too.
        if let Err(error) = connection.with_upgrades().await {
            tracing::debug!(%error, "HTTP connection failed");
        }
    }));
    Ok(sender)
}

/// Sends one request on its own connection. The response can have any status, and can be an upgrade.
pub async fn send<B: Body<Data: Send, Error: Into<BodyError>> + Send + 'static>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<B>,
) -> hyper::Result<Response<Incoming>> {
    connect(stream, CancellationToken::new()).await?.send_request(request).await
}

/// Reads a whole body.
///
/// # Errors
/// If it ends too early, or has more than `bytes_max`.
pub async fn read(body: impl Body<Error: Into<BodyError>>, bytes_max: usize) -> Result<Bytes, BodyError> {
    Ok(Limited::new(body, bytes_max).collect().await?.to_bytes())
}
