//! Why the service refuses a request before a tenant gets it.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use gossip_net::service::{REFUSAL_HEADER, ServiceUrl};

/// Why a request is refused. Each text says what to do about it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("this address does not exist; the map of a tenant is at /t/NAME/")]
    NoRoute,
    #[error("this service has no tenant with this name; it may have been renamed or removed")]
    UnknownName,
    #[error(
        "the service does not know this token: its tenant was removed, it is newer than a restored backup, or it belongs to another \
         service; ask for a new token"
    )]
    UnknownToken,
    #[error("this token was revoked; ask for a new one, from `scope tenant token NAME`, and restart scope with it")]
    RevokedToken,
    #[error("this address is a WebSocket; a proxy in between must pass on the headers Upgrade and Connection")]
    NeedsWebSocket,
    #[error("this service accepts only encrypted connections, at {0}; hosts need a token with this address")]
    NeedsHttps(ServiceUrl),
    #[error(
        "this tenant sends more than {0} requests a second, which is its limit; send fewer, or ask for a higher limit"
    )]
    TooManyRequests(u32),
    #[error("the process of the service that owns this tenant did not respond; try again")]
    NoResponse,
    #[error("this tenant is moving to another process of the service; try again")]
    Moving,
    #[error("the processes of the service pass this request around; each must have its own --process-addr")]
    Loop,
}

impl Refusal {
    fn status(&self) -> StatusCode {
        match self {
            Self::NoRoute | Self::UnknownName | Self::UnknownToken => StatusCode::NOT_FOUND,
            Self::RevokedToken | Self::NeedsHttps(_) => StatusCode::FORBIDDEN,
            Self::NeedsWebSocket => StatusCode::UPGRADE_REQUIRED,
            Self::TooManyRequests(_) => StatusCode::TOO_MANY_REQUESTS,
            Self::NoResponse | Self::Moving => StatusCode::SERVICE_UNAVAILABLE,
            Self::Loop => StatusCode::LOOP_DETECTED,
        }
    }

    /// The response for a host. The header tells it that the text does not come from a proxy.
    pub(crate) fn for_host(self) -> Response {
        (self.status(), [(REFUSAL_HEADER, "1")], self.to_string()).into_response()
    }
}

/// The response for a browser or a script, in the form of all errors of the API.
impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.status(), Json(serde_json::json!({ "error": self.to_string() }))).into_response()
    }
}
