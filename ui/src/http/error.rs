//! Errors of requests. Each feature converts its own errors into [`ApiError`].

use std::fmt::Display;

use api::ErrorCode;
use axum::Json;
use axum::http::header::{HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
pub(crate) use rpc::quoted;

/// Time after which a client may try again if the server was busy.
const RETRY_AFTER_SECS: &str = "5";

/// The response to a failed request.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub(crate) struct ApiError(pub(crate) api::Error);

impl ApiError {
    pub(crate) fn new(code: ErrorCode, message: &dyn Display) -> Self {
        Self(api::Error { code, message: message.to_string(), position: None })
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = self.0.code.status();
        let mut response = (status, Json(&self.0)).into_response();
        // For the audit log.
        response.extensions_mut().insert(self.0);
        if status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_SECS));
        }
        if status == StatusCode::UNAUTHORIZED {
            // With this method, browsers do not ask for a password.
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

/// Errors that any route can have.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("{0} does not exist; see /api/openapi.json for all routes")]
    NoRoute(String),
    #[error("method {0} is not allowed here")]
    Method(String),
    #[error("malformed path: {0}")]
    BadPath(String),
    #[error("the header Host is missing or malformed")]
    BadHost,
    #[error("malformed body: {0}")]
    BadBody(String),
    #[error("{name}={value:?} is not valid; {expected}")]
    BadParameter { name: &'static str, value: String, expected: &'static str },
    #[error("the header {0} may appear only once")]
    RepeatedHeader(HeaderName),
    #[error(
        "this peer does not respond under the name {0:?}; if the name is right, start the peer with --allow-host and this name"
    )]
    UnknownHost(String),
    #[error(
        "a page from {origin:?} may not open a WebSocket to {own:?}, or change anything there; a proxy in between must keep the \
         header Host, and an HTTPS proxy in a container or on another machine must be named with --trusted-proxy"
    )]
    ForeignOrigin { origin: String, own: String },
    #[error("{0} WebSockets are open, which is the limit; close one or try again later")]
    TooManySockets(usize),
    #[error("too many requests from your address are in progress; try again later")]
    TooManyRequests,
    #[error("too many large responses are being sent; try again later")]
    TooManyResponses,
    #[error("no response within {0} s")]
    TimedOut(u64),
}

impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        let code = match error {
            RequestError::NoRoute(_) => ErrorCode::NoRoute,
            RequestError::Method(_) => ErrorCode::MethodNotAllowed,
            RequestError::BadPath(_)
            | RequestError::BadHost
            | RequestError::BadBody(_)
            | RequestError::RepeatedHeader(_) => ErrorCode::BadRequest,
            RequestError::BadParameter { .. } => ErrorCode::BadParameter,
            RequestError::UnknownHost(_) => ErrorCode::Misdirected,
            RequestError::ForeignOrigin { .. } => ErrorCode::ForeignOrigin,
            RequestError::TooManySockets(_) | RequestError::TooManyRequests | RequestError::TooManyResponses => {
                ErrorCode::LimitReached
            }
            RequestError::TimedOut(_) => ErrorCode::Unavailable,
        };
        Self::new(code, &error)
    }
}

/// The error for a parameter with an invalid value. `expected` says what is valid.
pub(crate) fn bad_parameter(name: &'static str, value: &str, expected: &'static str) -> ApiError {
    RequestError::BadParameter { name, value: quoted(value), expected }.into()
}

/// Any other path: 404.
pub(crate) async fn missing(uri: Uri) -> ApiError {
    RequestError::NoRoute(quoted(uri.path())).into()
}
