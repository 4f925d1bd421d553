//! The API of Weave Scope for controls, so that its clients also work with this server. The controls do the same as the routes in
//! `host_api`.
//!
//! A control that opens a terminal returns the ID of a **pipe**. The client then opens a WebSocket to this pipe. A token with the role
//! `view` is enough for this, because the ID is random, and is valid for only one WebSocket. The ID also contains the host, so that each
//! peer can find the pipe.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use access::Role;
use api::control::StillWorking;
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::auth::{self, Caller};
use crate::control::{ContainerChange, ControlError, TerminalRequest, TerminalSize, TerminalTarget};
use crate::host_api::error::HostApiError;
use crate::host_api::terminal::{self, Framing, TerminalOptions};
use crate::host_api::{HostApi, change_container};
use crate::http::error::{ApiError, RequestError, bad_parameter, quoted};
use crate::http::params::path_parameters;
use crate::server::random::random_bytes;

/// Time in which a client has to open a pipe.
const OPEN_DEADLINE: Duration = Duration::from_secs(60);

/// Maximum number of pipes that nobody has opened yet. If there are more, the oldest one is closed.
const UNOPENED_MAX: usize = 64;

/// The effect of a control.
#[derive(Clone, Copy, Debug)]
enum Control {
    Change(&'static str, ContainerChange),
    Exec,
    Attach,
    HostShell,
    Resize,
}

impl Control {
    fn parse(id: &str) -> Option<Self> {
        Some(match id {
            "docker_start_container" => Self::Change("start", ContainerChange::Start),
            "docker_stop_container" => Self::Change("stop", ContainerChange::Stop),
            "docker_restart_container" => Self::Change("restart", ContainerChange::Restart),
            "docker_pause_container" => Self::Change("pause", ContainerChange::Pause),
            "docker_unpause_container" => Self::Change("unpause", ContainerChange::Unpause),
            "docker_remove_container" => Self::Change("remove", ContainerChange::Remove),
            "docker_exec_container" => Self::Exec,
            "docker_attach_container" => Self::Attach,
            "host_exec" => Self::HostShell,
            "docker_resize_exec_tty" | "host_resize_exec_tty" => Self::Resize,
            _ => return None,
        })
    }

    fn role(self) -> Role {
        match self {
            Self::Change(..) => Role::Lifecycle,
            Self::Exec | Self::Attach => Role::Exec,
            Self::HostShell => Role::Host,
            // Needs the ID of a pipe, which only its owner knows.
            Self::Resize => Role::View,
        }
    }
}

/// Runs one of the `controls` of a node, as in Weave Scope. The role depends on the control.
#[utoipa::path(post, path = "/api/control/{host}/{node}/{control}", responses((status = 200, body = Object), (status = 202, body = StillWorking)),
    params())]
pub(crate) async fn control(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: Result<Path<(String, String, String)>, PathRejection>,
    body: Bytes,
) -> Result<Response, ApiError> {
    let (_, node, name) = path_parameters(path)?;
    let control = Control::parse(&name)
        .ok_or_else(|| ControlError::NotFound(format!("the control {:?} does not exist", quoted(&name))))?;
    caller.check_role(&api.auth, control.role())?;
    let container = || {
        let id = node.strip_suffix(";<container>").map(str::to_owned);
        id.ok_or_else(|| ControlError::NotFound(format!("{:?} is not a container", quoted(&node))))
    };
    let (target, resize) = match control {
        Control::Change(name, change) => {
            let changed = change_container(&api, &caller, container()?, name, change, false).await?;
            return Ok(match change {
                // The runtime still works on the change, and may fail.
                _ if changed.status() != StatusCode::NO_CONTENT => changed,
                ContainerChange::Remove => Json(json!({ "removedNode": node })).into_response(),
                _ => Json(json!({})).into_response(),
            });
        }
        Control::Resize => {
            let arguments: BTreeMap<String, String> =
                serde_json::from_slice(&body).map_err(|error| RequestError::BadBody(error.to_string()))?;
            api.pipes.resize(&arguments)?;
            return Ok(Json(json!({})).into_response());
        }
        Control::Exec => (
            TerminalTarget::Exec { container: container()?, command: Vec::new(), options: Default::default() },
            "docker_resize_exec_tty",
        ),
        Control::Attach => (TerminalTarget::Attach(container()?), "docker_resize_exec_tty"),
        Control::HostShell => (TerminalTarget::HostShell, "host_resize_exec_tty"),
    };
    let pipe = api.pipes.create(&api.server.about.id, caller, target);
    Ok(Json(json!({ "pipe": pipe, "raw_tty": true, "resize_tty_control": resize })).into_response())
}

/// A pipe that exists.
#[derive(Debug)]
struct Pipe {
    created: Instant,
    /// The program to start when the client opens the pipe. `None` if the client has opened it.
    unopened: Option<(Caller, TerminalTarget)>,
    size: watch::Sender<TerminalSize>,
    end: CancellationToken,
}

impl Pipe {
    fn is_unopened(&self) -> bool {
        self.unopened.is_some()
    }

    /// Whether nobody can use the pipe any more.
    fn has_ended(&self) -> bool {
        match self.unopened {
            Some(_) => self.created.elapsed() >= OPEN_DEADLINE,
            // Only the session has a receiver of `size`. It drops the receiver when it ends.
            None => self.size.is_closed(),
        }
    }
}

/// All pipes of this host, by their ID.
#[derive(Debug, Default)]
pub(crate) struct Pipes(Mutex<HashMap<String, Pipe>>);

/// The host of a pipe.
pub(crate) fn host_of_pipe(id: &str) -> Option<&str> {
    id.rsplit_once('.').map(|(host, _)| host)
}

impl Pipes {
    /// A new pipe. Returns its ID.
    fn create(&self, host: &str, caller: Caller, target: TerminalTarget) -> String {
        let id = format!("{host}.{}", HEXLOWER.encode(&random_bytes::<16>()));
        let mut pipes = self.0.lock();
        pipes.retain(|_, pipe| !pipe.has_ended());
        if pipes.values().filter(|pipe| pipe.is_unopened()).count() >= UNOPENED_MAX {
            let unopened = pipes.iter().filter(|(_, pipe)| pipe.is_unopened());
            let oldest = unopened.min_by_key(|(_, pipe)| pipe.created).map(|(id, _)| id.clone());
            oldest.map(|id| pipes.remove(&id));
        }
        let size = watch::Sender::new(terminal::DEFAULT_SIZE);
        let pipe =
            Pipe { created: Instant::now(), unopened: Some((caller, target)), size, end: CancellationToken::new() };
        pipes.insert(id.clone(), pipe);
        id
    }

    /// Marks a pipe as open. Returns who created it, and what to start.
    fn open(&self, id: &str) -> Result<(Caller, TerminalRequest, TerminalOptions), ApiError> {
        let mut pipes = self.0.lock();
        let pipe = pipes.get_mut(id).filter(|pipe| !pipe.has_ended());
        let opened = pipe.and_then(|pipe| {
            let (caller, target) = pipe.unopened.take()?;
            let options = TerminalOptions {
                framing: Framing::Raw,
                window: None,
                resized: pipe.size.clone(),
                size: pipe.size.subscribe(),
                end: pipe.end.clone(),
            };
            Some((caller, TerminalRequest { target, tty: true, size: *pipe.size.borrow() }, options))
        });
        opened.ok_or_else(|| HostApiError::NoPipe(quoted(id)).into())
    }

    /// Changes the size of a pipe's terminal.
    fn resize(&self, arguments: &BTreeMap<String, String>) -> Result<(), ApiError> {
        let number = |name| {
            let text = arguments.get(name).map(String::as_str).unwrap_or_default();
            let bad = || bad_parameter(name, text, "it is a positive number");
            text.parse::<u16>().ok().filter(|number| *number > 0).ok_or_else(bad)
        };
        let size = TerminalSize { columns: number("width")?, rows: number("height")? };
        let id = arguments.get("pipeID").map(String::as_str).unwrap_or_default();
        let pipes = self.0.lock();
        let pipe = pipes.get(id).filter(|pipe| !pipe.has_ended()).ok_or_else(|| HostApiError::NoPipe(quoted(id)))?;
        pipe.size.send_replace(size);
        Ok(())
    }
}

/// A WebSocket with the input and output of a control. It can be opened once, within a minute.
#[utoipa::path(get, path = "/api/pipe/{pipe}", responses((status = 101)))]
pub(crate) async fn open_pipe(
    State(api): State<Arc<HostApi>>,
    path: Result<Path<String>, PathRejection>,
    request: Request,
) -> Result<Response, ApiError> {
    let id = path_parameters(path)?;
    let (parts, body) = request.into_parts();
    auth::check_privacy(&api.auth, &parts)?;
    let (caller, wanted, options) = api.pipes.open(&id)?;
    terminal::start(&api, &caller, wanted, options, Request::from_parts(parts, body))
}

/// Whether a pipe exists.
#[utoipa::path(get, path = "/api/pipe/{pipe}/check", responses((status = 204)))]
pub(crate) async fn check_pipe(
    State(api): State<Arc<HostApi>>,
    path: Result<Path<String>, PathRejection>,
) -> Result<StatusCode, ApiError> {
    let id = path_parameters(path)?;
    let exists = api.pipes.0.lock().get(&id).is_some_and(|pipe| !pipe.has_ended());
    if exists { Ok(StatusCode::NO_CONTENT) } else { Err(HostApiError::NoPipe(quoted(&id)).into()) }
}

/// Ends the terminal of a pipe.
#[utoipa::path(method(delete, post), path = "/api/pipe/{pipe}", responses((status = 204)))]
pub(crate) async fn close_pipe(
    State(api): State<Arc<HostApi>>,
    path: Result<Path<String>, PathRejection>,
) -> Result<StatusCode, ApiError> {
    let id = path_parameters(path)?;
    let pipe = api.pipes.0.lock().remove(&id).ok_or_else(|| HostApiError::NoPipe(quoted(&id)))?;
    pipe.end.cancel();
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use topology::cluster::ClusterWriter;
    use topology::describe::detail::Detail;
    use topology::model::fact::{Container, ContainerState, Fact, Host};
    use topology::model::graph::FactChange;
    use topology::{ContainerId, HostId, NodeId, Timestamp, ViewKind};

    use super::*;

    #[test]
    fn the_controls_in_the_details_of_nodes_are_known() {
        let peer = HostId::new("peer-a").expect("an id");
        let id = ContainerId::new(&"a".repeat(64)).expect("an id");
        let states = [
            ContainerState::Created,
            ContainerState::Running,
            ContainerState::Paused,
            ContainerState::Restarting,
            ContainerState::Exited(0),
            ContainerState::Dead,
        ];
        for state in states {
            let container = Container { state, runtime: "docker".into(), ..Container::new(id.clone()) };
            let mut writer = ClusterWriter::default();
            writer.apply(&peer, [Fact::Host(Host::default()), Fact::Container(container)].map(FactChange::put));
            let nodes =
                [(ViewKind::Hosts, NodeId::Host(peer.clone())), (ViewKind::Containers, NodeId::Container(id.clone()))];
            for (kind, node) in nodes {
                let detail = Detail::of(&writer.cluster(), kind, &node, Timestamp(0)).expect("a node");
                assert!(!detail.controls.is_empty(), "{state:?}");
                for control in detail.controls {
                    assert!(Control::parse(control.control.id).is_some(), "{control:?}");
                }
            }
        }
    }
}
