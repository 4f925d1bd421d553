//! Requests to a Docker daemon. Each request has its own connection.
//!
//! bollard makes the requests that change something. Logs and terminals need the raw connection, and an inspection must keep the fields
//! that bollard does not know. These are a [`DockerRequest`].

use std::time::Duration;

use bollard::errors::Error;
use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker};
use bytes::Bytes;
use host_controls::ControlError;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_TYPE, UPGRADE};
use hyper::upgrade::Upgraded;
use hyper::{Method, Request, Response, StatusCode, Version};
use hyper_util::rt::TokioIo;
use probe::docker::{DockerEndpoint, error_message, exchange, limited_exchange, unversioned_path};
use secrets::masked;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

/// Maximum size of a response that is read at once. The longest ones are descriptions of containers.
const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum size of a response that bollard reads. It has at most an ID or a reason.
const SHORT_RESPONSE_BYTES_MAX: u64 = 64 * 1024;

/// Longest error message that is passed on.
const MESSAGE_BYTES_MAX: usize = 1024;

/// Time limit of requests that the daemon answers at once.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A client of one daemon.
#[derive(Clone, Debug)]
pub(super) struct DockerClient {
    pub(super) endpoint: DockerEndpoint,
    /// The user who runs the daemon without root permissions. `None` if root runs it.
    pub(super) user: Option<u32>,
}

/// A request to the daemon.
pub(super) struct DockerRequest {
    method: Method,
    /// Path and query. Their parts must be safe in a URL.
    path: String,
    body: Option<Value>,
    /// Time limit for the start of the response.
    limit: Duration,
}

impl DockerRequest {
    pub(super) fn new(method: Method, path: String) -> Self {
        Self { method, path, body: None, limit: RESPONSE_TIMEOUT }
    }

    pub(super) fn get(path: String) -> Self {
        Self::new(Method::GET, path)
    }

    pub(super) fn post(path: String) -> Self {
        Self::new(Method::POST, path)
    }

    pub(super) fn body(self, body: Value) -> Self {
        Self { body: Some(body), ..self }
    }

    pub(super) fn limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }
}

impl DockerClient {
    /// A client for [`Self::call`].
    pub(super) fn bollard(&self) -> Docker {
        let client = self.clone();
        let transport = move |request| client.clone().send_for_bollard(request);
        Docker::connect_with_custom_transport(transport, Some("http://docker"), u64::MAX, API_DEFAULT_VERSION)
            .expect("the address is valid")
    }

    /// Waits at most `limit` for a call of [`Self::bollard`].
    pub(super) async fn call<T>(
        &self,
        limit: Duration,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, ControlError> {
        timeout(limit, call).await.map_err(|_| self.silent(limit))?.map_err(|error| match error {
            Error::DockerResponseServerError { status_code, message } => {
                refusal(StatusCode::from_u16(status_code).unwrap_or_default(), message)
            }
            Error::JsonDataError { .. } => self.failed(&"its response is invalid"),
            error => self.failed(&error),
        })
    }

    async fn send_for_bollard(self, request: BollardRequest) -> Result<Response<Incoming>, Error> {
        let path = unversioned_path(&request).parse()?;
        let (mut head, body) = request.into_parts();
        head.uri = path;
        let request =
            Request::from_parts(head, Full::new(body.collect().await.map_err(std::io::Error::other)?.to_bytes()));
        let response = limited_exchange(&self.endpoint, self.user, request, SHORT_RESPONSE_BYTES_MAX).await;
        let response = response.map_err(std::io::Error::other)?;
        // With 304, the container already has the wanted state.
        if response.status().is_success() || response.status() == StatusCode::NOT_MODIFIED {
            return Ok(response);
        }
        Err(Error::DockerResponseServerError {
            status_code: response.status().as_u16(),
            message: message(response).await,
        })
    }

    /// Sends a request, and returns its response if the daemon has done what was asked.
    pub(super) async fn send(&self, request: DockerRequest) -> Result<Response<Incoming>, ControlError> {
        // With HTTP/1.0 the response has no chunks. Docker would put each line of a log into its own chunk.
        self.send_with(request, |http| *http.version_mut() = Version::HTTP_10).await
    }

    /// Sends a request and reads the JSON of its response.
    pub(super) async fn json<T: DeserializeOwned>(&self, request: DockerRequest) -> Result<T, ControlError> {
        let response = self.send(request).await?.into_body();
        let bytes = timeout(RESPONSE_TIMEOUT, http1::read(response, RESPONSE_BYTES_MAX)).await;
        let bytes = bytes.map_err(|_| self.silent(RESPONSE_TIMEOUT))?.map_err(|error| self.failed(&error))?;
        // The text of the error can quote the response, which contains the arguments and variables of a container.
        serde_json::from_slice(&bytes)
            .map_err(|error| self.failed(&format_args!("its response is invalid at column {}", error.column())))
    }

    /// Sends a request after which the connection carries the input and output of a program.
    pub(super) async fn upgrade(&self, request: DockerRequest) -> Result<TokioIo<Upgraded>, ControlError> {
        let response = self.send_with(request, |http| {
            http.headers_mut().insert(CONNECTION, "Upgrade".parse().expect("a valid header"));
            http.headers_mut().insert(UPGRADE, "tcp".parse().expect("a valid header"));
        });
        let connection = hyper::upgrade::on(response.await?).await;
        Ok(TokioIo::new(connection.map_err(|error| self.failed(&error))?))
    }

    async fn send_with(
        &self,
        request: DockerRequest,
        prepare: impl FnOnce(&mut Request<Full<Bytes>>),
    ) -> Result<Response<Incoming>, ControlError> {
        let DockerRequest { method, path, body, limit } = request;
        let body = body.map_or_default(|body| Bytes::from(body.to_string()));
        let http =
            Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json").body(Full::new(body));
        let mut http = http.map_err(|error| self.failed(&error))?;
        prepare(&mut http);
        let response = timeout(limit, exchange(&self.endpoint, self.user, http)).await;
        let response = response.map_err(|_| self.silent(limit))?.map_err(|error| self.failed(&error))?;
        if response.status().is_success() || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response);
        }
        Err(refusal(response.status(), message(response).await))
    }

    fn silent(&self, limit: Duration) -> ControlError {
        let endpoint = &self.endpoint;
        let seconds = limit.as_secs();
        ControlError::Unavailable(format!("the Docker daemon at {endpoint} did not respond within {seconds} s"))
    }

    fn failed(&self, error: &dyn std::fmt::Display) -> ControlError {
        ControlError::Unavailable(format!("the Docker daemon at {} failed: {error}", self.endpoint))
    }
}

/// Converts an HTTP status of the daemon into an error.
fn refusal(status: StatusCode, message: String) -> ControlError {
    match status {
        StatusCode::NOT_FOUND => ControlError::NotFound(message),
        StatusCode::CONFLICT | StatusCode::NOT_IMPLEMENTED => ControlError::NotPossible(message),
        _ => ControlError::Failed(message),
    }
}

/// The daemon's reason for an error. It can contain a part of a command line, so secrets are masked.
async fn message(response: Response<Incoming>) -> String {
    let status = response.status();
    let message = timeout(RESPONSE_TIMEOUT, error_message(response.into_body())).await.unwrap_or_default();
    if message.is_empty() {
        return format!("Docker refused it with status {status}");
    }
    format!("Docker refused it: {}", masked(&message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)]))
}
