//! Routes that act on this host: `/api/hosts/{host}/…`. Requests for other hosts do not arrive here (`forward`).

pub(crate) mod actions;
mod changes;
mod container_states;
pub(crate) mod forward;
mod log_socket;
pub(crate) mod logs;
mod signals;
pub(crate) mod terminal;
pub(crate) mod weave_scope;

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tokio::time::timeout;
use topology::ProcessId;

pub(crate) use changes::RunningChanges;
pub(crate) use container_states::ContainerStates;
pub(crate) use logs::{MULTIPLEXED, PLAIN_TEXT, logs};
pub(crate) use signals::parse_signal;

use crate::auth::Caller;
use crate::auth::audit::AuditedAction;
use crate::control::{ContainerChange, ControlError, Signal};
use crate::http::error::ApiError;
use crate::map::{Params, path_parameters};
use crate::server::ServerState;
use actions::{Action, container_actions, host_actions, process_actions};

/// Time until an unfinished change is answered with the status 202. Stopping a container takes ten seconds if it ignores the signal
/// `TERM`, and longer if it has a longer stop timeout. Proxies and clients usually wait for half a minute.
const ANSWER_AFTER: Duration = Duration::from_secs(15);

/// Number of the signal that ends a process at once.
const SIGKILL: Signal = Signal(9);

/// Number of the signal that asks a process to end.
const SIGTERM: Signal = Signal(15);

/// Path of a route for a container. The first part is the host.
pub(crate) type ContainerPath = Result<Path<(String, String)>, PathRejection>;

/// The ID of the container in a path.
pub(crate) fn container_id(path: ContainerPath) -> Result<String, ApiError> {
    path_parameters(path).map(|(_, id)| id)
}

/// `GET /api/hosts/{host}/access`.
pub(crate) async fn access(State(server): State<Arc<ServerState>>, caller: Caller) -> Json<Value> {
    Json(json!({ "level": caller.shown_level(&server), "limit": server.logins.limit }))
}

/// `GET /api/hosts/{host}/nonce`.
pub(crate) async fn nonce(State(server): State<Arc<ServerState>>) -> Json<Value> {
    Json(json!({ "nonce": server.logins.nonces.create() }))
}

/// `GET /api/hosts/{host}/actions`.
pub(crate) async fn of_host(State(server): State<Arc<ServerState>>, caller: Caller) -> Json<Vec<Action>> {
    Json(host_actions(&server, &caller))
}

/// `GET /api/hosts/{host}/processes/{pid}/actions`.
pub(crate) async fn of_process(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    path: Result<Path<(String, u32)>, PathRejection>,
) -> Result<Json<Vec<Action>>, ApiError> {
    let (_, pid) = path_parameters(path)?;
    Ok(Json(process_actions(&server, &caller, server.host.process(pid).await?)))
}

/// `GET /api/hosts/{host}/containers/{id}/actions`.
pub(crate) async fn of_container(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<Json<Vec<Action>>, ApiError> {
    let state = server.container_states.get(&*server.host, &container_id(path)?).await?;
    Ok(Json(container_actions(&server, &caller, &state)))
}

/// `GET /api/hosts/{host}/containers/{id}`.
pub(crate) async fn inspect(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<Json<Value>, ApiError> {
    let id = container_id(path)?;
    let action = AuditedAction::new(server.audit.as_ref(), &caller, "inspect", &id);
    Ok(Json(action.record(server.host.inspect(&id).await)?))
}

/// `POST /api/hosts/{host}/containers/{id}/{change}`.
pub(crate) async fn change(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    path: Result<Path<(String, String, String)>, PathRejection>,
    Params(query): Params,
) -> Result<Response, ApiError> {
    let (_, id, name) = path_parameters(path)?;
    let (name, change) = match name.as_str() {
        "start" => ("start", ContainerChange::Start),
        "stop" => ("stop", ContainerChange::Stop),
        "restart" => ("restart", ContainerChange::Restart),
        "pause" => ("pause", ContainerChange::Pause),
        "unpause" => ("unpause", ContainerChange::Unpause),
        "remove" => ("remove", ContainerChange::Remove),
        "kill" => ("kill", ContainerChange::Kill(parse_signal(query.get("signal"), SIGKILL)?)),
        _ => return Err(ApiError::NoRoute(crate::http::error::quoted(&format!("the action {name}")))),
    };
    change_container(&server, &caller, id, name, change).await
}

/// Changes a container. Answers 204, or 202 if the runtime needs longer than [`ANSWER_AFTER`]. The change also continues if the client
/// leaves. Answers 409 while the container has another change.
pub(crate) async fn change_container(
    server: &Arc<ServerState>,
    caller: &Caller,
    id: String,
    name: &'static str,
    change: ContainerChange,
) -> Result<Response, ApiError> {
    let action = AuditedAction::new(server.audit.as_ref(), caller, name, &id);
    let running = match server.changes.begin(&id, name, change) {
        Ok(running) => running,
        Err(refused) => return Ok(action.record(Err(refused))?),
    };
    let acting = server.clone();
    let changed = server.tasks.spawn(async move {
        let result = acting.host.change(&id, change).await;
        acting.container_states.forget(&id);
        drop(running);
        action.record(result)
    });
    match timeout(ANSWER_AFTER, changed).await {
        Ok(Ok(result)) => Ok(result.map(|()| StatusCode::NO_CONTENT.into_response())?),
        Ok(Err(_)) => Err(ControlError::Failed(format!("the peer could not {name} the container")).into()),
        Err(_) => {
            let message = format!("the container runtime still works on this: {name}");
            Ok((StatusCode::ACCEPTED, Json(json!({ "message": message }))).into_response())
        }
    }
}

/// `POST /api/hosts/{host}/processes/{pid}/signal`.
pub(crate) async fn signal(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    path: Result<Path<(String, u32)>, PathRejection>,
    Params(query): Params,
) -> Result<StatusCode, ApiError> {
    let (_, pid) = path_parameters(path)?;
    let signal = parse_signal(query.get("signal"), SIGTERM)?;
    // Without the start time, the signal could reach a newer process with the same pid.
    let started = query.get("started").map(String::as_str).unwrap_or_default();
    let start = started.parse().map_err(|_| ApiError::BadParameter {
        name: "started",
        value: crate::http::error::quoted(started),
        expected: "it is the number `started` from the list of the process's actions",
    })?;
    let action =
        AuditedAction::new(server.audit.as_ref(), &caller, "signal", &format!("{} to process {pid}", signal.0));
    let process = ProcessId { pid, start };
    action.record(server.host.signal(process, signal, caller.host_access(&server)).await)?;
    Ok(StatusCode::NO_CONTENT)
}
