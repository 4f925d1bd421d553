//! Why a request for a host failed.

use api::ErrorCode;
use host_controls::ControlError;
use rpc::connection::RpcError;

use crate::http::error::ApiError;

/// Why a request did not reach the controls of its host.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HostApiError {
    #[error("{0:?} is not the ID of a host")]
    NoHost(String),
    #[error("no host has shown its history: a peer stores it unless it runs with --history 0")]
    NoRecording,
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
        let code = match error {
            HostApiError::NoHost(_) => ErrorCode::NotFound,
            HostApiError::NoRecording => ErrorCode::NoHistory,
            HostApiError::ForwardedTwice(_) => ErrorCode::Misdirected,
            HostApiError::NeedsWebSocket(_) => ErrorCode::WebsocketRequired,
            HostApiError::TooManyLogs(_) | HostApiError::TooManyTerminals { .. } => ErrorCode::LimitReached,
        };
        Self::new(code, &error)
    }
}

impl From<ControlError> for ApiError {
    fn from(error: ControlError) -> Self {
        let code = match error {
            ControlError::NotFound(_) => ErrorCode::NotFound,
            ControlError::Forbidden(_) => ErrorCode::HostRoleRequired,
            ControlError::NotPossible(_) => ErrorCode::NotPossible,
            ControlError::Unavailable(_) => ErrorCode::Unavailable,
            ControlError::Failed(_) => ErrorCode::Failed,
        };
        Self::new(code, &error)
    }
}

impl From<RpcError> for ApiError {
    fn from(error: RpcError) -> Self {
        Self::new(ErrorCode::HostUnreachable, &error)
    }
}
