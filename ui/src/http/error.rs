//! Errors of requests. The answer is a status code and `{"error": "…"}`.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::{HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use topology::ViewKind;
use topology::export::diagram::DiagramTooLarge;
use topology::search::SearchError;

use crate::auth::AccessError;
use crate::control::ControlError;
use crate::hosted::InvitationError;
use crate::past::PastError;
use crate::queries::QuestionError;
use crate::rpc::streams::PeerUnreachable;

/// Maximum number of characters of client input that an error message repeats.
const QUOTED_CHARS_MAX: usize = 120;

/// Time after which a client may try again if the server was busy.
const RETRY_AFTER_SECS: &str = "5";

/// Why a request failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ApiError {
    #[error("{0} does not exist; see docs/api.md for all routes")]
    NoRoute(String),
    #[error("method {0} is not allowed here")]
    Method(String),
    #[error("unknown topology {0:?}; the known ones are {known}", known = known())]
    NoTopology(String),
    #[error("no node {id:?} in {topology}", topology = .kind.id())]
    NoNode { kind: ViewKind, id: String },
    #[error("no edge from {from:?} to {to:?} in {topology}", topology = .kind.id())]
    NoEdge { kind: ViewKind, from: String, to: String },
    #[error("the ends of the edge do not determine its topology; add it, for example ?topology=containers")]
    WhichTopology,
    #[error("malformed path: {0}")]
    BadPath(String),
    #[error("t={0:?} is not a duration; write it as 500ms, 1s or 1m30s")]
    BadMetricsInterval(String),
    #[error(transparent)]
    Search(#[from] SearchError),
    #[error(
        "a live view sends all nodes, so q={search:?} is not possible here; /api/search/{topology} tells which of them match",
        topology = .kind.id()
    )]
    SearchedLiveView { kind: ViewKind, search: String },
    #[error(transparent)]
    Diagram(#[from] DiagramTooLarge),
    #[error("the header Host is missing or malformed")]
    BadHost,
    #[error("the header {0} may appear only once")]
    RepeatedHeader(HeaderName),
    #[error(
        "this peer does not answer under the name {0:?}; if the name is right, start the peer with --allow-host and this name"
    )]
    UnknownHost(String),
    #[error(
        "a page from {origin:?} may not open a WebSocket to {own:?}, or change anything there; a proxy in between must keep the \
         header Host, and an HTTPS proxy in a container or on another machine must be named with --trusted-proxy"
    )]
    ForeignOrigin { origin: String, own: String },
    #[error("{0} views with special options are in use, which is the limit; close one or try again later")]
    TooManyViews(usize),
    #[error("{0} WebSockets are open, which is the limit; close one or try again later")]
    TooManySockets(usize),
    #[error("too many requests from your address are in progress; try again later")]
    TooManyRequests,
    #[error("too many large answers are being sent; try again later")]
    TooManyAnswers,
    #[error("{0} peers get the metrics of this host, which is the limit")]
    TooManyGaugeReaders(usize),
    #[error("{0} logs are being read, which is the limit; close one or try again later")]
    TooManyLogs(usize),
    #[error("{host} has {max} open terminals, which is the limit for {for_whom}; close one")]
    TooManyTerminals { host: String, max: usize, for_whom: &'static str },
    #[error("no answer within {0} s")]
    TimedOut(u64),
    #[error("malformed body: {0}")]
    BadBody(String),
    #[error("{name}={value:?} is not valid; {expected}")]
    BadParameter { name: &'static str, value: String, expected: &'static str },
    #[error(
        "this route is a WebSocket with the sub-protocol {0}; a proxy in between must pass on the headers Upgrade and Connection"
    )]
    NeedsWebSocket(&'static str),
    #[error("unknown pipe {0:?}; it has been closed, or nobody has opened it for a minute")]
    NoPipe(String),
    #[error("{0:?} is not the ID of a host")]
    NoHost(String),
    #[error("a peer forwards only requests of its own clients, and this one is for the host {0}")]
    ForwardedTwice(String),
    #[error("{host} closed the connection without an answer: {reason}")]
    NoAnswer { host: String, reason: String },
    #[error(transparent)]
    Unreachable(#[from] PeerUnreachable),
    #[error("{0}{hint}", hint = for_scripts(.0))]
    Access(#[from] AccessError),
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error(transparent)]
    Past(#[from] PastError),
    #[error(transparent)]
    Question(#[from] QuestionError),
}

fn known() -> String {
    ViewKind::ALL.map(ViewKind::id).join(", ")
}

/// A solution for scripts, because they cannot open a link.
fn for_scripts(error: &AccessError) -> &'static str {
    match error {
        AccessError::NeedsLogin { .. } => {
            "; scripts send the header `Authorization: Bearer TOKEN`, with a token from `sudo scope login --token`"
        }
        _ => "",
    }
}

/// The start of a text from a client, short enough for an error message.
pub(crate) fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}

/// The error for a parameter with an invalid value. `expected` says what is valid.
pub(crate) fn bad_parameter(name: &'static str, value: &str, expected: &'static str) -> ApiError {
    ApiError::BadParameter { name, value: quoted(value), expected }
}

impl ApiError {
    fn status(&self) -> StatusCode {
        match self {
            Self::NoRoute(_)
            | Self::NoTopology(_)
            | Self::NoNode { .. }
            | Self::NoEdge { .. }
            | Self::NoPipe(_)
            | Self::NoHost(_)
            | Self::Control(ControlError::NotFound(_)) => StatusCode::NOT_FOUND,
            Self::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::BadPath(_)
            | Self::BadMetricsInterval(_)
            | Self::Search(_)
            | Self::SearchedLiveView { .. }
            | Self::Diagram(_)
            | Self::WhichTopology
            | Self::BadHost
            | Self::BadBody(_)
            | Self::BadParameter { .. }
            | Self::RepeatedHeader(_) => StatusCode::BAD_REQUEST,
            Self::UnknownHost(_) | Self::ForwardedTwice(_) => StatusCode::MISDIRECTED_REQUEST,
            Self::ForeignOrigin { .. } | Self::Control(ControlError::Forbidden(_)) => StatusCode::FORBIDDEN,
            Self::NeedsWebSocket(_) => StatusCode::UPGRADE_REQUIRED,
            Self::TooManyViews(_)
            | Self::TooManySockets(_)
            | Self::TooManyRequests
            | Self::TooManyAnswers
            | Self::TooManyGaugeReaders(_)
            | Self::TooManyLogs(_)
            | Self::TooManyTerminals { .. }
            | Self::TimedOut(_)
            | Self::Control(ControlError::Unavailable(_)) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Unreachable(_) | Self::NoAnswer { .. } => StatusCode::BAD_GATEWAY,
            Self::Control(ControlError::NotPossible(_)) => StatusCode::CONFLICT,
            Self::Control(ControlError::Failed(_)) => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Access(error) => error.status(),
            Self::Invitation(error) => error.status(),
            Self::Past(error) => error.status(),
            Self::Question(error) => error.status(),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = self.status();
        let mut body = json!({ "error": self.to_string() });
        if let Self::Search(error) = &self {
            body["position"] = error.position.into();
        }
        let mut answer = (status, Json(body)).into_response();
        if status == StatusCode::SERVICE_UNAVAILABLE {
            answer.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_SECS));
        }
        if status == StatusCode::UNAUTHORIZED {
            // With this method, browsers do not ask for a password.
            answer.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        answer
    }
}
