//! The client of the peer on this host. It uses the socket in the state directory of the peer, so it needs no token. The peer forwards
//! requests for other hosts.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use hyper::http::request::Builder;
use hyper::upgrade::Upgraded;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::auth::PERSON_HEADER;
use crate::printable::{REASON_COLUMNS_MAX, fitted};
use crate::{Error, ErrorCode};

/// Time limit for the headers of a response, and for its body. The server itself gives up after 30 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);

/// Maximum size of a response. The containers of a thousand hosts need less.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// Maximum size of a response with an error.
const ERROR_BYTES_MAX: usize = 16 << 10;

/// Maximum size of a WebSocket message. The server sends at most 64 KiB of output at once.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// Connects to the peer on this host.
#[derive(Clone, Debug)]
pub struct LocalPeer {
    /// The socket in its state directory.
    pub socket: PathBuf,
    /// The user who runs the command, for the audit log.
    pub person: Option<String>,
}

/// A request to the peer on this host.
#[derive(Clone, Debug)]
pub struct ApiRequest {
    /// The method.
    pub method: Method,
    /// The path with its query.
    pub path: String,
    /// The token. Requests that concern only this host need none.
    pub token: Option<String>,
    /// The wanted media type.
    pub accept: Option<&'static str>,
    /// A JSON document.
    pub body: Option<Vec<u8>>,
}

/// A WebSocket to a peer.
pub type PeerWebSocket = WebSocketStream<TokioIo<Upgraded>>;

/// Why a request has failed. The texts are safe for a terminal.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum ClientError {
    #[error("{message}")]
    Refused { status: StatusCode, code: ErrorCode, message: String },
    #[error("no permission to open {0}: use `sudo scope`")]
    NoPermission(PathBuf),
    #[error("the peer has no socket {0}: it is restarting, or runs with another version of scope")]
    NoSocket(PathBuf),
    #[error("cannot open {0}: {1}")]
    Socket(PathBuf, io::Error),
    #[error("the request is malformed")]
    BadRequest(#[from] hyper::http::Error),
    #[error("the peer does not respond")]
    TimedOut(#[from] tokio::time::error::Elapsed),
    #[error("the peer has closed the connection")]
    Closed(#[from] hyper::Error),
    #[error("the response of {0} is incomplete: {1}")]
    Incomplete(String, http1::BodyError),
    #[error("cannot read the response of {0}: does the running peer have another version than this program?")]
    BadResponse(String, #[source] serde_json::Error),
    #[error("the peer has not opened a WebSocket")]
    NoWebSocket,
}

impl ApiRequest {
    /// A request without a body.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self { method, path: path.into(), token: None, accept: None, body: None }
    }

    /// A `POST` request with a JSON document.
    pub fn post(path: &str, body: &impl Serialize) -> Self {
        let body = serde_json::to_vec(body).expect("the types of requests are plain data");
        Self { body: Some(body), ..Self::new(Method::POST, path) }
    }

    fn into_http(self, mut request: Builder) -> hyper::http::Result<Request<Full<Bytes>>> {
        let bearer = self.token.map(|token| format!("Bearer {token}"));
        let media_type = self.body.is_some().then_some("application/json");
        for (name, value) in [(AUTHORIZATION, bearer.as_deref()), (ACCEPT, self.accept), (CONTENT_TYPE, media_type)] {
            request = value.into_iter().fold(request, |request, value| request.header(&name, value));
        }
        request.method(self.method).uri(self.path).header(HOST, "localhost").body(self.body.unwrap_or_default().into())
    }
}

impl LocalPeer {
    /// Reads a JSON document, see [`Self::json`].
    pub async fn get<T: Deserialize<'static>>(&self, path: &str) -> Result<T, ClientError> {
        self.json(ApiRequest::new(Method::GET, path)).await
    }

    /// Sends a request, and reads the JSON document in its response.
    ///
    /// The body is never freed, because the types of the map have labels of the type `&'static str`, which borrow from it. So this is
    /// for commands, and not for programs that run for a long time.
    pub async fn json<T: Deserialize<'static>>(&self, request: ApiRequest) -> Result<T, ClientError> {
        let path = request.path.clone();
        let body = Vec::from(self.read(request).await?.into_body()).leak();
        serde_json::from_slice(body).map_err(|error| ClientError::BadResponse(path, error))
    }

    /// Sends a request, and reads the whole response.
    pub async fn read(&self, request: ApiRequest) -> Result<Response<Bytes>, ClientError> {
        let path = request.path.clone();
        let (head, body) = self.send(request).await?.into_parts();
        let body = timeout(RESPONSE_TIMEOUT, http1::read(body, RESPONSE_BYTES_MAX)).await?;
        Ok(Response::from_parts(head, body.map_err(|error| ClientError::Incomplete(path, error))?))
    }

    /// Sends a request. The caller reads the body of the response.
    pub async fn send(&self, request: ApiRequest) -> Result<Response<Incoming>, ClientError> {
        self.exchange(request.into_http(Request::builder())?).await
    }

    /// Opens a WebSocket with the sub-protocol `protocol`.
    pub async fn open_websocket(&self, request: ApiRequest, protocol: &str) -> Result<PeerWebSocket, ClientError> {
        let upgrade = Request::builder()
            .header(CONNECTION, "Upgrade")
            .header(UPGRADE, "websocket")
            .header(SEC_WEBSOCKET_VERSION, "13")
            .header(SEC_WEBSOCKET_KEY, generate_key())
            .header(SEC_WEBSOCKET_PROTOCOL, protocol);
        let response = self.exchange(request.into_http(upgrade)?).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(ClientError::NoWebSocket);
        }
        let stream = TokioIo::new(hyper::upgrade::on(response).await?);
        let limits = WebSocketConfig::default()
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_frame_size(Some(MESSAGE_BYTES_MAX));
        Ok(WebSocketStream::from_raw_socket(stream, Role::Client, Some(limits)).await)
    }

    async fn exchange(&self, mut request: Request<Full<Bytes>>) -> Result<Response<Incoming>, ClientError> {
        if let Some(person) = self.person.as_ref().and_then(|person| person.parse().ok()) {
            request.headers_mut().insert(PERSON_HEADER, person);
        }
        let stream = UnixStream::connect(&self.socket).await.map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied => ClientError::NoPermission(self.socket.clone()),
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => ClientError::NoSocket(self.socket.clone()),
            _ => ClientError::Socket(self.socket.clone(), error),
        })?;
        let response = timeout(RESPONSE_TIMEOUT, http1::send(stream, request)).await??;
        let status = response.status();
        if !status.is_client_error() && !status.is_server_error() {
            return Ok(response);
        }
        let body = timeout(RESPONSE_TIMEOUT, http1::read(response.into_body(), ERROR_BYTES_MAX)).await;
        let (code, message) = match body.ok().and_then(|body| serde_json::from_slice(&body.ok()?).ok()) {
            Some(Error { code, message, .. }) => (code, fitted(&message, REASON_COLUMNS_MAX)),
            None => (ErrorCode::Unknown, format!("the request failed with status {status}")),
        };
        Err(ClientError::Refused { status, code, message })
    }
}

/// Encodes a text as one segment of a path, or as one value of a query (RFC 3986, section 2).
#[must_use]
pub fn encoded(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}
