//! Acts on a host: `/api/hosts/{host}/…`. The handlers act on this host. Requests for other hosts go to their peers (`forward`).

mod actions;
mod changes;
mod container_states;
mod error;
mod forward;
mod log_search;
mod log_socket;
mod logs;
mod objects;
mod remote_past;
pub(crate) mod routes;
pub(crate) mod settings;
mod signals;
mod terminal;
mod tokens;

use std::sync::Arc;
use std::time::Duration;

use api::control::{Action, Environment, HostRole, Nonce, StillWorking};
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::{FutureExt as _, stream};
use host_controls::{ContainerChange, ControlError, HostAccess, HostControls, Signal, is_host_workload};
use rpc::Rpc;
use serde_json::Value;
use tokio::time::timeout;
use topology::ProcessId;

use changes::RunningChanges;
use container_states::ContainerStates;
use signals::parse_signal;

use crate::auth::audit::AuditedAction;
use crate::auth::{Auth, Caller};
use crate::http::error::{ApiError, RequestError, bad_parameter, quoted};
use crate::http::fair_limit::FairLimit;
use crate::http::fair_queue::FairQueue;
use crate::http::params::{Params, flag, path_parameters};
use crate::http::shared_params::WithSignal;
use crate::server::{MapHosts, Server};
use actions::{container_actions, demo_actions, host_actions, process_actions};
use terminal::TerminalPermits;

/// Time until an unfinished change is answered with the status 202. Stopping a container takes ten seconds if it ignores the signal
/// `TERM`, and longer if it has a longer stop timeout. Proxies and clients usually wait for half a minute.
const RESPONSE_AFTER: Duration = Duration::from_secs(15);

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

/// The state of the routes that act on a host.
pub(crate) struct HostApi {
    server: Arc<Server>,
    auth: Arc<Auth>,
    rpc: Arc<Rpc>,
    /// Acts on the containers and processes of this host.
    host: Arc<dyn HostControls>,
    /// Logs that clients are reading.
    logs: FairLimit,
    /// Compiles patterns and selects lines.
    log_searches: Arc<FairQueue>,
    container_states: ContainerStates,
    /// Changes of containers that have not ended.
    changes: Arc<RunningChanges>,
    terminals: TerminalPermits,
}

impl HostApi {
    pub(crate) fn new(auth: &Arc<Auth>, rpc: &Arc<Rpc>, host: Arc<dyn HostControls>) -> Self {
        Self {
            server: auth.server.clone(),
            auth: auth.clone(),
            rpc: rpc.clone(),
            host,
            logs: FairLimit::new(logs::LOGS_MAX),
            log_searches: Arc::new(FairQueue::new(log_search::WORKERS_MAX)),
            container_states: ContainerStates::default(),
            changes: Arc::default(),
            terminals: TerminalPermits::default(),
        }
    }

    /// The containers of a demo are invented. This peer responds for their hosts, and their logs are no secret.
    fn is_demo(&self) -> bool {
        self.server.hosts == MapHosts::Demo
    }

    /// Checks that the caller has the role `host`, if the ID is that of a unit which needs it.
    async fn check_unit(&self, id: &str, host_access: HostAccess) -> Result<(), ControlError> {
        let Some(refusal) = host_access.err().filter(|_| is_host_workload(id)) else { return Ok(()) };
        let why = self.host.container(id).await?.controls_host;
        why.map_or(Ok(()), |why| Err(ControlError::Forbidden(format!("{why}: {refusal}"))))
    }
}

/// The role of the caller on a host.
#[utoipa::path(get, path = "/api/hosts/{host}/access", responses((status = 200, body = HostRole)))]
pub(crate) async fn access(State(api): State<Arc<HostApi>>, caller: Caller) -> Json<HostRole> {
    Json(HostRole { role: caller.shown_role(&api.auth), limit: api.auth.limit })
}

/// A number for one signed request.
#[utoipa::path(get, path = "/api/hosts/{host}/nonce", responses((status = 200, body = Nonce)))]
pub(crate) async fn nonce(State(api): State<Arc<HostApi>>) -> Json<Nonce> {
    Json(Nonce { nonce: api.auth.nonces.create() })
}

/// The actions that are possible with a host.
#[utoipa::path(get, path = "/api/hosts/{host}/actions", responses((status = 200, body = Vec<Action>)))]
pub(crate) async fn of_host(State(api): State<Arc<HostApi>>, caller: Caller) -> Json<Vec<Action>> {
    Json(host_actions(&api.auth, &caller))
}

/// The actions that are possible with a process.
#[utoipa::path(get, path = "/api/hosts/{host}/processes/{pid}/actions", responses((status = 200, body = Vec<Action>)))]
pub(crate) async fn of_process(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: Result<Path<(String, u32)>, PathRejection>,
) -> Result<Json<Vec<Action>>, ApiError> {
    let (_, pid) = path_parameters(path)?;
    Ok(Json(process_actions(&api.auth, &caller, api.host.process(pid).await?)))
}

/// The actions that are possible with a container. Its state can be a second old.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}/actions", responses((status = 200, body = Vec<Action>)))]
pub(crate) async fn of_container(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<Json<Vec<Action>>, ApiError> {
    let state = api.container_states.get(&*api.host, &container_id(path)?).await?;
    Ok(Json(if api.is_demo() { demo_actions() } else { container_actions(&api.auth, &caller, &state) }))
}

/// Everything that the runtime knows of a container, with masked secrets.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}", responses((status = 200, body = Object)))]
pub(crate) async fn inspect(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<Json<Value>, ApiError> {
    let id = container_id(path)?;
    let action = AuditedAction::new(&api.auth, &caller, "inspect", &id)?;
    Ok(Json(action.record(api.host.inspect(&id).await)?))
}

/// The environment variables of a container, with masked secrets.
///
/// The status is 409 if the host runs with `--show-env names` or `none`.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}/environment", responses((status = 200, body = Environment)))]
pub(crate) async fn environment(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<Json<Environment>, ApiError> {
    let id = container_id(path)?;
    let action = AuditedAction::new(&api.auth, &caller, "environment", &id)?;
    Ok(Json(action.record(api.host.environment(&id).await)?))
}

/// Changes the state of a container.
///
/// After 15 s the status is 202, and the change continues. Until it ends, further changes get 409, except `kill`. Stopping a stopped
/// container and starting a running one succeed.
#[utoipa::path(post, path = "/api/hosts/{host}/containers/{id}/{change}", responses((status = 204), (status = 202, body = StillWorking)),
    params(WithSignal, ("wait" = Option<bool>, Query, description = "The body of a 202 arrives when the change has ended.")))]
pub(crate) async fn change(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: Result<Path<(String, String, String)>, PathRejection>,
    query: Params,
) -> Result<Response, ApiError> {
    let (_, id, name) = path_parameters(path)?;
    let (name, change) = match name.as_str() {
        "start" => ("start", ContainerChange::Start),
        "stop" => ("stop", ContainerChange::Stop),
        "restart" => ("restart", ContainerChange::Restart),
        "pause" => ("pause", ContainerChange::Pause),
        "unpause" => ("unpause", ContainerChange::Unpause),
        "remove" => ("remove", ContainerChange::Remove),
        "kill" => ("kill", ContainerChange::Kill(parse_signal(query.0.get("signal"), SIGKILL)?)),
        _ => return Err(RequestError::NoRoute(quoted(&format!("the action {name}"))).into()),
    };
    change_container(&api, &caller, id, name, change, flag(&query, "wait")).await
}

/// Changes a container. Responds with 204, or 202 if the runtime needs longer than [`RESPONSE_AFTER`]. The change also continues if the client
/// leaves. Responds with 409 while the container has another change. With `waits`, the body of a 202 has the result.
async fn change_container(
    api: &Arc<HostApi>,
    caller: &Caller,
    id: String,
    name: &'static str,
    change: ContainerChange,
    waits: bool,
) -> Result<Response, ApiError> {
    let action = AuditedAction::new(&api.auth, caller, name, &id)?;
    let allowed = api.check_unit(&id, caller.host_access(&api.auth)).await;
    let running = match allowed.and_then(|()| api.changes.begin(&id, name, change)) {
        Ok(running) => running,
        Err(refused) => return Ok(action.record(Err(refused))?),
    };
    let acting = api.clone();
    let changed = api.server.tasks.spawn(async move {
        let result = acting.host.change(&id, change).await;
        acting.container_states.forget(&id);
        drop(running);
        action.record(result)
    });
    let failed = move |_| Err(ControlError::Failed(format!("the peer could not {name} the container")));
    let mut changed = changed.map(move |result| result.unwrap_or_else(failed));
    match timeout(RESPONSE_AFTER, &mut changed).await {
        Ok(result) => Ok(result.map(|()| StatusCode::NO_CONTENT.into_response())?),
        Err(_) if waits => {
            let body = changed.map(move |result| {
                let succeeded = Some(result.is_ok());
                let message = result.map_or_else(|error| error.to_string(), |()| format!("this is done: {name}"));
                serde_json::to_vec(&StillWorking { message, succeeded })
            });
            let body = Body::from_stream(stream::once(body));
            Ok((StatusCode::ACCEPTED, [(CONTENT_TYPE, "application/json")], body).into_response())
        }
        Err(_) => {
            let message = format!("the container runtime still works on this: {name}");
            Ok((StatusCode::ACCEPTED, Json(StillWorking { message, succeeded: None })).into_response())
        }
    }
}

/// Sends a signal to a process. Outside of containers, this needs the role `host`.
#[utoipa::path(post, path = "/api/hosts/{host}/processes/{pid}/signal", responses((status = 204)),
    params(WithSignal, ("started" = u64, Query, description = "From the actions of the process. So a newer process gets no signal.")))]
pub(crate) async fn signal(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: Result<Path<(String, u32)>, PathRejection>,
    Params(query): Params,
) -> Result<StatusCode, ApiError> {
    let (_, pid) = path_parameters(path)?;
    let signal = parse_signal(query.get("signal"), SIGTERM)?;
    // Without the start time, the signal could reach a newer process with the same pid.
    let started = query.get("started").map_or_default(String::as_str);
    let start = started.parse().map_err(|_| {
        bad_parameter("started", started, "it is the number `started` from the list of the process's actions")
    })?;
    let action = AuditedAction::new(&api.auth, &caller, "signal", &format!("{} to process {pid}", signal.0))?;
    let process = ProcessId { pid, start };
    action.record(api.host.signal(process, signal, caller.host_access(&api.auth)).await)?;
    Ok(StatusCode::NO_CONTENT)
}
