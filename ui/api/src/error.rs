//! The body of a response with a status of 400 or more.

use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The kind of the error, for programs.
    #[serde(default)]
    #[schema(required)]
    pub code: ErrorCode,
    /// The cause and the way out, for people. The text can change.
    #[serde(rename = "error")]
    pub message: String,
    /// For `bad_search`: the number of the character with the mistake, from 1. It is behind the end if the search is incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<usize>,
}

// The comment of each variant is one line, because the reference of the API takes it from here.
/// The kind of an error. A code keeps its name and its status. Later versions can add codes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The path, a header or the body is malformed.
    BadRequest,
    /// A parameter has an invalid value, or a necessary one is missing.
    BadParameter,
    /// The search has a mistake.
    BadSearch,
    /// The request has no token. A value that does not begin with `v4.public.` is not a token of scope.
    TokenRequired,
    /// The token or the login link is not valid here, or was valid only once.
    TokenInvalid,
    /// The token has expired.
    TokenExpired,
    /// The token was revoked.
    TokenRevoked,
    /// The action needs a higher role than the token has.
    RoleTooLow,
    /// The action can control the host. It needs the role `host`, which the token lacks or the host allows to nobody.
    HostRoleRequired,
    /// The host allows the action to nobody.
    ControlsDisabled,
    /// The connection is not encrypted.
    NotEncrypted,
    /// The request comes from a page of another site.
    ForeignOrigin,
    /// The host does not accept the operator key that has signed the request.
    OperatorRefused,
    /// The host or the tenant does not accept this person, or this identity provider.
    SignInRefused,
    /// This client or this kind of server cannot use the route.
    NotAvailableHere,
    /// The route does not exist.
    NoRoute,
    /// The view, node, edge, host, container or process does not exist.
    NotFound,
    /// The route has another method.
    MethodNotAllowed,
    /// The action is not possible in the current state.
    NotPossible,
    /// The peer stores no history.
    NoHistory,
    /// The request is for another host name or another peer.
    Misdirected,
    /// The route is a WebSocket.
    WebsocketRequired,
    /// The client has sent too many invalid tokens.
    TooManyFailures,
    /// The token has done too many actions in a short time.
    RateLimited,
    /// The other host runs a version that cannot do it safely.
    UpgradeRequired,
    /// Another host does not respond.
    HostUnreachable,
    /// A limit of the peer is reached. The request may work later.
    LimitReached,
    /// The peer or the container runtime cannot do it now.
    Unavailable,
    /// The peer or the container runtime has failed.
    Failed,
    /// A client does not know the code. Peers never send this.
    #[default]
    #[serde(other)]
    Unknown,
}

impl ErrorCode {
    /// The status of a response with this code.
    #[must_use]
    pub fn status(self) -> StatusCode {
        match self {
            Self::BadRequest | Self::BadParameter | Self::BadSearch => StatusCode::BAD_REQUEST,
            Self::TokenRequired | Self::TokenInvalid | Self::TokenExpired | Self::TokenRevoked => {
                StatusCode::UNAUTHORIZED
            }
            Self::RoleTooLow
            | Self::HostRoleRequired
            | Self::ControlsDisabled
            | Self::NotEncrypted
            | Self::ForeignOrigin
            | Self::OperatorRefused
            | Self::SignInRefused
            | Self::NotAvailableHere => StatusCode::FORBIDDEN,
            Self::NoRoute | Self::NotFound => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::NotPossible | Self::NoHistory | Self::UpgradeRequired => StatusCode::CONFLICT,
            Self::Misdirected => StatusCode::MISDIRECTED_REQUEST,
            Self::WebsocketRequired => StatusCode::UPGRADE_REQUIRED,
            Self::TooManyFailures | Self::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            Self::HostUnreachable => StatusCode::BAD_GATEWAY,
            Self::LimitReached | Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Failed | Self::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}
