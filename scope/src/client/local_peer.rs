//! HTTP client of the peer that runs on this host. It uses the socket in the peer's state directory, so it works
//! without a login. The peer forwards requests for other hosts.

use std::future::Future;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use http_body_util::{BodyExt, Collected, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderValue, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use hyper::upgrade::Upgraded;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use node::CONTROL_SOCKET;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::args::RunningPeerArgs;
use crate::output::printable::{escaped, shortened};

/// Maximum time until an answer begins. The server itself gives up after 30 s.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(35);

/// Maximum size of an answer in bytes. The containers of a thousand hosts need less.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// Maximum size of an error's answer in bytes.
const ERROR_BYTES_MAX: usize = 16 << 10;

/// Maximum width of an error message from another host.
const ERROR_COLUMNS_MAX: usize = 1000;

/// Maximum size of a WebSocket message in bytes. The server sends at most 64 KiB of output at once.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// Connects to the peer on this host.
#[derive(Clone, Debug)]
pub(crate) struct LocalPeer {
    socket: PathBuf,
}

/// A request to the peer on this host. The peer forwards requests for other hosts.
#[derive(Clone, Debug)]
pub(crate) struct ApiRequest {
    pub(crate) method: Method,
    /// The path with its query.
    pub(crate) path: String,
    /// Token for the header `Authorization`. Requests that concern only this host need none.
    pub(crate) token: Option<String>,
    /// The wanted media type.
    pub(crate) accept: Option<&'static str>,
    pub(crate) body: Option<Value>,
}

/// A WebSocket to a peer.
pub(crate) type PeerWebSocket = WebSocketStream<TokioIo<Upgraded>>;

/// An answer with an error status.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct RefusedRequest {
    pub(crate) status: StatusCode,
    /// The reason, as a sentence from the host that refused the request. Control characters are already escaped.
    message: String,
}

impl ApiRequest {
    pub(crate) fn new(method: Method, path: impl Into<String>) -> Self {
        Self { method, path: path.into(), token: None, accept: None, body: None }
    }

    fn into_http(self) -> Result<Request<Full<Bytes>>> {
        let mut request = Request::builder().method(self.method).uri(self.path).header(HOST, "localhost");
        if let Some(token) = self.token {
            let mut value = HeaderValue::try_from(format!("Bearer {token}")).context("the token is malformed")?;
            value.set_sensitive(true);
            request = request.header(AUTHORIZATION, value);
        }
        if let Some(accept) = self.accept {
            request = request.header(ACCEPT, accept);
        }
        if self.body.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let body = self.body.map(|body| body.to_string()).unwrap_or_default();
        request.body(Full::from(body)).context("the request is malformed")
    }
}

impl LocalPeer {
    /// Finds the running peer.
    ///
    /// # Errors
    /// If no peer runs, or if it belongs to another user.
    pub(crate) fn find(running: &RunningPeerArgs) -> Result<Self> {
        running.find()?;
        Ok(Self::in_state_dir(&running.state_dir()?))
    }

    /// The peer with this state directory.
    pub(crate) fn in_state_dir(state_dir: &Path) -> Self {
        Self { socket: state_dir.join(CONTROL_SOCKET) }
    }

    /// Whether this user may open the socket.
    pub(crate) fn is_accessible(&self) -> bool {
        rustix::fs::access(&self.socket, rustix::fs::Access::WRITE_OK).is_ok()
    }

    /// Reads a JSON document.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.json(ApiRequest::new(Method::GET, path)).await
    }

    /// Sends a JSON document and reads the answer.
    pub(crate) async fn post<T: DeserializeOwned>(&self, path: &str, body: Value) -> Result<T> {
        self.json(ApiRequest { body: Some(body), ..ApiRequest::new(Method::POST, path) }).await
    }

    /// Sends a request and reads the answer, which is a JSON document.
    pub(crate) async fn json<T: DeserializeOwned>(&self, request: ApiRequest) -> Result<T> {
        let path = request.path.clone();
        serde_json::from_slice(&self.bytes(request).await?).with_context(|| {
            format!("cannot read the answer of {path}: does the running peer have another version than this program?")
        })
    }

    /// Sends a request and reads the whole answer.
    pub(crate) async fn bytes(&self, request: ApiRequest) -> Result<Bytes> {
        Ok(self.whole_answer(request).await?.into_body())
    }

    /// Like [`Self::bytes`], with the headers.
    pub(crate) async fn whole_answer(&self, request: ApiRequest) -> Result<Response<Bytes>> {
        let path = request.path.clone();
        let (head, body) = self.send(request).await?.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX);
        let body = timeout(ANSWER_TIMEOUT, body.collect()).await.context("the peer stopped answering")?;
        let body = body.map_err(|error| anyhow!("the answer of {path} is incomplete: {error}"))?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    /// Sends a request. The caller reads the body of the answer.
    ///
    /// # Errors
    /// [`RefusedRequest`] if the answer has an error status. Another error if there is no answer.
    pub(crate) async fn send(&self, request: ApiRequest) -> Result<Response<Incoming>> {
        self.exchange(request.into_http()?).await
    }

    /// Opens a WebSocket with the sub-protocol `protocol`.
    ///
    /// # Errors
    /// As for [`LocalPeer::send`].
    pub(crate) async fn open_websocket(&self, request: ApiRequest, protocol: &'static str) -> Result<PeerWebSocket> {
        let mut request = request.into_http()?;
        let key = HeaderValue::try_from(generate_key()).expect("base64 is ASCII");
        let headers = [
            (CONNECTION, HeaderValue::from_static("Upgrade")),
            (UPGRADE, HeaderValue::from_static("websocket")),
            (SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13")),
            (SEC_WEBSOCKET_KEY, key),
            (SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(protocol)),
        ];
        request.headers_mut().extend(headers);
        let answer = self.exchange(request).await?;
        ensure!(answer.status() == StatusCode::SWITCHING_PROTOCOLS, "the peer has not opened a WebSocket");
        let stream = hyper::upgrade::on(answer).await.context("the peer has closed the connection")?;
        let limits = WebSocketConfig::default()
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_frame_size(Some(MESSAGE_BYTES_MAX));
        Ok(WebSocketStream::from_raw_socket(TokioIo::new(stream), Role::Client, Some(limits)).await)
    }

    async fn exchange(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        let stream = self.connect().await?;
        let answer = http1::send(stream, request);
        let answer = timeout(ANSWER_TIMEOUT, answer).await.context("the peer does not answer")?;
        let answer = answer.context("the peer has closed the connection")?;
        if answer.status().is_client_error() || answer.status().is_server_error() {
            return Err(RefusedRequest::read(answer).await.into());
        }
        Ok(answer)
    }

    async fn connect(&self) -> Result<UnixStream> {
        UnixStream::connect(&self.socket).await.map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied => anyhow!("no permission to open {}: use `sudo scope`", self.socket.display()),
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                anyhow!("the peer has no socket {}: does it run with another version of scope?", self.socket.display())
            }
            _ => anyhow!("cannot open {}: {error}", self.socket.display()),
        })
    }
}

impl RefusedRequest {
    async fn read(answer: Response<Incoming>) -> Self {
        #[derive(Deserialize)]
        struct Answer {
            error: String,
        }
        let status = answer.status();
        let body = timeout(ANSWER_TIMEOUT, Limited::new(answer.into_body(), ERROR_BYTES_MAX).collect()).await;
        let body = body.ok().and_then(Result::ok).map(Collected::to_bytes);
        let told = body.and_then(|body| serde_json::from_slice::<Answer>(&body).ok());
        let message = told.map_or_else(|| format!("the request failed with status {status}"), |answer| answer.error);
        Self { status, message: shortened(&escaped(&message), ERROR_COLUMNS_MAX) }
    }
}

/// Runs the work of a command. Does not wait for threads that are blocked, for example because they read from a
/// terminal.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    result
}
