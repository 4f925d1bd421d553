//! The exchange of a request and its response with a daemon. The probe and the controls of containers use it. Each request has its own
//! connection.

use std::io;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderValue};
use hyper::{Request, Response};
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_util::either::Either;

use super::endpoint::DockerEndpoint;
use super::{tcp, unix};

/// Longest response that is read for its error message.
const ERROR_BYTES_MAX: usize = 16 * 1024;

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    /// The connection could not be opened.
    #[error(transparent)]
    Connect(#[from] io::Error),
    /// The connection ended before the response did.
    #[error(transparent)]
    Interrupted(#[from] hyper::Error),
}

/// Sends a request whose address is only a path, maybe with a query. `user` is the ID of the user who runs the daemon; `None` if root
/// runs it. The response can have any status.
///
/// # Errors
/// [`ExchangeError`]
pub async fn exchange(
    endpoint: &DockerEndpoint,
    user: Option<u32>,
    request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, ExchangeError> {
    Ok(send(connect(endpoint, user).await?, request).await?)
}

/// Like [`exchange`], but the connection ends after the daemon has sent `bytes_max` bytes. For callers that read without a limit.
///
/// # Errors
/// [`ExchangeError`]
pub async fn limited_exchange(
    endpoint: &DockerEndpoint,
    user: Option<u32>,
    request: Request<Full<Bytes>>,
    bytes_max: u64,
) -> Result<Response<Incoming>, ExchangeError> {
    let (reader, writer) = tokio::io::split(connect(endpoint, user).await?);
    Ok(send(tokio::io::join(reader.take(bytes_max), writer), request).await?)
}

/// Connects to a daemon. `user` is as for [`exchange`].
pub(super) async fn connect(endpoint: &DockerEndpoint, user: Option<u32>) -> io::Result<Either<UnixStream, TcpStream>> {
    Ok(match endpoint {
        DockerEndpoint::Unix(path) => Either::Left(unix::connect(path, user).await?),
        DockerEndpoint::Tcp(address) => Either::Right(tcp::connect(address).await?),
    })
}

/// Like [`exchange`], but over an open connection.
pub(super) async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    mut request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, hyper::Error> {
    request.headers_mut().insert(HOST, HeaderValue::from_static("docker"));
    http1::send(stream, request).await
}

/// The reason for an error, from the daemon or from a proxy; empty if there is none.
pub async fn error_message(response: Incoming) -> String {
    #[derive(Deserialize)]
    struct Reason {
        message: String,
    }
    let response = http1::read(response, ERROR_BYTES_MAX).await.unwrap_or_default();
    if let Ok(Reason { message }) = serde_json::from_slice(&response) {
        return message;
    }
    // A daemon that expects TLS says so in plain text. The web page of a proxy contains no more information than the status of the
    // response, so it is left out.
    let text = String::from_utf8_lossy(&response);
    let line = text.lines().next().unwrap_or_default().trim();
    if line.starts_with('<') { String::new() } else { line.to_owned() }
}
