//! Terminal sessions over WebSockets.
//!
//! ```text
//! WebSocket ─ messages ─▶ pipe of 64 KiB ─▶ standard input ─┐
//!     ▲                                                     program
//!     └─────── messages ◀── pieces of at most 64 KiB ◀──────┘
//! ```
//!
//! There is no queue for output. The session reads the next piece when the client has taken the last one, so a slow client slows down
//! the program. A browser takes all bytes at once, but the page needs time to draw them. So the page acknowledges the bytes that it
//! has drawn. Its parameter `?window=` limits the number of bytes that are sent but not acknowledged.

mod permits;
mod session;

use std::sync::Arc;
use std::time::Duration;

use api::terminal::{PROTOCOL, TerminalResult};
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, Request, State};
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::http::{HeaderValue, Uri};
use axum::response::Response;
use host_controls::{ExecOptions, TerminalRequest, TerminalSize, TerminalTarget};
use tokio_tungstenite::tungstenite::handshake::server::create_response;
use tracing::debug;

pub(crate) use permits::TerminalPermits;

use crate::auth::audit::AuditedAction;
use crate::auth::token_end::TokenEnd;
use crate::auth::{Caller, credentials};
use crate::host_api::error::HostApiError;
use crate::host_api::{ContainerPath, HostApi, container_id};
use crate::http::error::{ApiError, RequestError, bad_parameter, quoted};
use crate::http::params::{Params, flag, path_parameters};
use crate::http::shared_params::WithTerminal;
use crate::http::source::RequestConnection;
use session::TerminalSession;

/// A session with a terminal ends if it has neither input nor output for this time.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(30 * 60);

/// Size of a terminal if the client names none. Programs for old terminals expect it.
const DEFAULT_SIZE: TerminalSize = TerminalSize { columns: 80, rows: 24 };

/// A terminal with a new command in a container. Needs the role `host` if the container can control the host.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}/exec", responses((status = 101, body = TerminalResult)),
    params(
        WithTerminal,
        ("command" = Option<Vec<String>>, Query, description = "The words of the command. The default is a shell."),
        ("tty" = Option<bool>, Query, description = "Whether the command gets a terminal."),
        ("user" = Option<String>, Query, description = "`USER` or `USER:GROUP`. containerd needs `UID:GID` or `root`."),
        ("workdir" = Option<String>, Query, description = "The directory of the command, an absolute path."),
        ("env" = Option<Vec<String>>, Query, description = "Further variables, each as `NAME=VALUE`."),
    ))]
pub(crate) async fn exec(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
    query: Params,
    request: Request,
) -> Result<Response, ApiError> {
    let command = values(request.uri(), "command")?;
    let options = exec_options(&query, request.uri())?;
    let target = TerminalTarget::Exec { container: container_id(path)?, command, options };
    let wanted = TerminalRequest { target, tty: flag(&query, "tty"), size: size(&query)? };
    open(&api, &caller, wanted, window(&query)?, request)
}

/// A terminal of the main process of a container. Needs the same role as `exec`.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}/attach", responses((status = 101, body = TerminalResult)),
    params(WithTerminal))]
pub(crate) async fn attach(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
    query: Params,
    request: Request,
) -> Result<Response, ApiError> {
    let target = TerminalTarget::Attach(container_id(path)?);
    open(&api, &caller, TerminalRequest { target, tty: true, size: size(&query)? }, window(&query)?, request)
}

/// A terminal with a shell on the host.
#[utoipa::path(get, path = "/api/hosts/{host}/shell", params(WithTerminal), responses((status = 101, body = TerminalResult)))]
pub(crate) async fn shell(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: Result<Path<String>, PathRejection>,
    query: Params,
    request: Request,
) -> Result<Response, ApiError> {
    path_parameters(path)?;
    let wanted = TerminalRequest { target: TerminalTarget::HostShell, tty: true, size: size(&query)? };
    open(&api, &caller, wanted, window(&query)?, request)
}

fn exec_options(Params(query): &Params, uri: &Uri) -> Result<ExecOptions, ApiError> {
    let [user, workdir] = ["user", "workdir"].map(|name| query.get(name).filter(|value| !value.is_empty()).cloned());
    if let Some(relative) = workdir.as_ref().filter(|path| !path.starts_with('/')) {
        return Err(bad_parameter("workdir", relative, "it is an absolute path"));
    }
    let variable = |text: &String| match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(bad_parameter("env", text, "it is NAME=VALUE")),
    };
    Ok(ExecOptions { user, workdir, variables: values(uri, "env")?.iter().map(variable).collect::<Result<_, _>>()? })
}

/// All values of a parameter.
fn values(uri: &Uri, parameter: &str) -> Result<Vec<String>, ApiError> {
    let pairs = Query::<Vec<(String, String)>>::try_from_uri(uri);
    let Query(pairs) = pairs.map_err(|rejection| RequestError::BadPath(rejection.body_text()))?;
    Ok(pairs.into_iter().filter(|(name, _)| name == parameter).map(|(_, value)| value).collect())
}

fn size(query: &Params) -> Result<TerminalSize, ApiError> {
    let number = |name, default| positive(query, name).map(|number| number.unwrap_or(default));
    Ok(TerminalSize { columns: number("columns", DEFAULT_SIZE.columns)?, rows: number("rows", DEFAULT_SIZE.rows)? })
}

/// Number of bytes that the client can store before it acknowledges them. `None` if it acknowledges nothing.
fn window(query: &Params) -> Result<Option<u64>, ApiError> {
    positive(query, "window")
}

fn positive<T: TryFrom<u64>>(Params(query): &Params, name: &'static str) -> Result<Option<T>, ApiError> {
    let Some(text) = query.get(name) else { return Ok(None) };
    let number = text.parse::<u64>().ok().filter(|number| *number > 0).and_then(|number| number.try_into().ok());
    let bad = || bad_parameter(name, text, "it is a positive number");
    number.ok_or_else(bad).map(Some)
}

/// Opens a WebSocket in the sub-protocol [`PROTOCOL`] for a new session. If the program does not start, the client learns it through
/// the WebSocket.
///
/// Browsers do not tell a page why a WebSocket was refused. So the page sends the same request again without a WebSocket. This request
/// gets the same response, because the server checks last whether a request opens a WebSocket.
fn open(
    api: &Arc<HostApi>,
    caller: &Caller,
    wanted: TerminalRequest,
    window: Option<u64>,
    mut request: Request,
) -> Result<Response, ApiError> {
    let (name, target) = describe(&wanted.target);
    AuditedAction::check_rate(&api.auth, caller, name)?;
    let permit = api.terminals.take(&caller.account(), &api.server.hostname())?;
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    let is_expected = credentials::offers_protocol(request.headers(), PROTOCOL);
    let accepted =
        create_response(&request).ok().filter(|_| is_expected).ok_or(HostApiError::NeedsWebSocket(PROTOCOL))?;
    RequestConnection::of(request.extensions()).write_limit.set(IDLE_MAX);
    let action = AuditedAction::new(&api.auth, caller, name, &target)?;
    let host_access = caller.host_access(&api.auth);
    let token_end = TokenEnd::of(caller, &api.auth);
    let client = caller.client;
    let session = TerminalSession { api: api.clone(), client, wanted, host_access, window, permit, action, token_end };
    api.server.tasks.spawn(async move {
        match upgrade.await {
            Ok(upgraded) => session.run(upgraded).await,
            Err(error) => debug!(%error, "the client left before the WebSocket opened"),
        }
    });
    let mut response = accepted.map(|()| Body::empty());
    response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(PROTOCOL));
    Ok(response)
}

/// The action and its target for the audit file. Arguments of a command can be secret, so the file has only its first word.
fn describe(target: &TerminalTarget) -> (&'static str, String) {
    match target {
        TerminalTarget::Exec { container, command, options } => {
            let user = options.user.as_ref().map_or_default(|user| format!(" as {}", quoted(user)));
            ("exec", format!("{container}{user} {}", command.first().map_or("(shell)", String::as_str)))
        }
        TerminalTarget::Attach(container) => ("attach", container.clone()),
        TerminalTarget::HostShell => ("shell", "this host".to_owned()),
    }
}
