//! Why a request for a host failed.

use axum::http::StatusCode;
use rpc::connection::RpcError;

use crate::control::ControlError;
use crate::http::error::ApiError;

/// Why a request did not reach the controls of its host.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HostApiError {
    #[error("{0:?} is not the ID of a host")]
    NoHost(String),
    #[error("unknown pipe {0:?}; it has been closed, or nobody has opened it for a minute")]
    NoPipe(String),
    #[error("a peer forwards only requests of its own clients, and this one is for the host {0}")]
    ForwardedTwice(String),
    #[error(
        "this route is a WebSocket with the sub-protocol {0}; a proxy in between must pass on the headers Upgrade and Connection"
    )]
    NeedsWebSocket(&'static str),
    #[error("{0} logs are being read, which is the limit; close one or try again later")]
    TooManyLogs(usize),
    #[error("{host} has {max} open terminals, which is the limit for {for_whom}; close one")]
    TooManyTerminals { host: String, max: usize, for_whom: &'static str },
}

impl From<HostApiError> for ApiError {
    fn from(error: HostApiError) -> Self {
        let status = match error {
            HostApiError::NoHost(_) | HostApiError::NoPipe(_) => StatusCode::NOT_FOUND,
            HostApiError::ForwardedTwice(_) => StatusCode::MISDIRECTED_REQUEST,
            HostApiError::NeedsWebSocket(_) => StatusCode::UPGRADE_REQUIRED,
            HostApiError::TooManyLogs(_) | HostApiError::TooManyTerminals { .. } => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, &error)
    }
}

impl From<ControlError> for ApiError {
    fn from(error: ControlError) -> Self {
        let status = match error {
            ControlError::NotFound(_) => StatusCode::NOT_FOUND,
            ControlError::Forbidden(_) => StatusCode::FORBIDDEN,
            ControlError::NotPossible(_) => StatusCode::CONFLICT,
            ControlError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            ControlError::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, &error)
    }
}

impl From<RpcError> for ApiError {
    fn from(error: RpcError) -> Self {
        Self::new(StatusCode::BAD_GATEWAY, &error)
    }
}
