//! HTTP between the privileged and the sandboxed process of a peer. Each request has its own pair of Unix sockets.

use std::fmt::Display;

use api::ErrorCode;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::UnixStream;
use tokio::sync::mpsc;

use super::error::ApiError;

/// Maximum size of the argument or the result of a [call](OtherProcess::call). A token fits.
pub(crate) const CALL_BYTES_MAX: usize = 128 * 1024;

/// The connections of one process to the other one.
#[derive(Debug)]
pub struct ProcessLink {
    /// Takes the far end of each new connection, which must reach `accepted` of the other process.
    pub opened: mpsc::Sender<UnixStream>,
    /// The connections that the other process has opened.
    pub accepted: mpsc::Receiver<UnixStream>,
}

/// Sends requests to the other process.
#[derive(Clone, Debug)]
pub(crate) struct OtherProcess(pub(crate) mpsc::Sender<UnixStream>);

impl OtherProcess {
    pub(crate) async fn send(&self, request: Request) -> Result<Response, ApiError> {
        let (own, far) = UnixStream::pair().map_err(unavailable)?;
        self.0.send(far).await.map_err(unavailable)?;
        Ok(http1::send(own, request).await.map_err(unavailable)?.map(Body::new))
    }

    /// Posts a JSON document, and returns that of the response.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        path: &'static str,
        argument: &impl Serialize,
    ) -> Result<T, ApiError> {
        let body = Body::from(serde_json::to_vec(argument).expect("plain data"));
        let request = Request::post(path).header(CONTENT_TYPE, "application/json").body(body).expect("a valid path");
        let (head, body) = self.send(request).await?.into_parts();
        let body = http1::read(body, CALL_BYTES_MAX).await.map_err(unavailable)?;
        if !head.status.is_success() {
            return Err(serde_json::from_slice(&body).map_or_else(unavailable, ApiError));
        }
        serde_json::from_slice(&body).map_err(unavailable)
    }
}

pub(crate) fn unavailable(reason: impl Display) -> ApiError {
    ApiError::new(ErrorCode::Unavailable, &format_args!("the peer is busy or is restarting ({reason}); try again"))
}
